//! KEEP-10 in histories that random seeds seldom produce.

use std::time::Duration;

use quorate_ledger::encoding::ids::{Address, BlockId};
use quorate_ledger::governance::detached::{
    Blob, BlobIndex as _, CONFIRMED, ERASED_VALUES, Erasure, Manifest, Series, readers_digest,
};
use quorate_ledger::state::WriteSet;
use quorate_replica::detached::{
    Changes, Env, Holder, Keeper, Origin, Refused, Task, Unshareable, Validity, WantedCopy,
};
use quorate_storage::blobs::{BlobStore, Space};

use super::chain::{Acknowledged, Chain, MAP};
use crate::detached::{LIFETIME, STORAGE_KEY, Upload};
use crate::disk::FaultyDisk;

pub(super) const WRITER: Address = [1; 20];
pub(super) const READER: Address = [2; 20];
const THIRD: Address = [3; 20];
pub(super) const START: i64 = 1_000;

/// An upload for all members after block 1.
pub(super) fn value(salt: u8) -> Acknowledged {
    let series = Series::new(MAP, b"bill", WRITER);
    let manifest = Manifest::of([salt; 32], b"400");
    let upload = Upload {
        key: b"bill".to_vec(),
        series,
        readers: Vec::new(),
        bytes: b"400"[..].into(),
        manifest: manifest.clone(),
        request: 0,
        is_abandoned: false,
    };
    let readers = readers_digest(&[]);
    let bytes = b"400".to_vec();
    let blob = Blob { series, readers, after: 1, until: START + LIFETIME, manifest, bytes };
    Acknowledged { upload, blob }
}

pub(super) fn store_with(blob: &Blob) -> BlobStore {
    let store = BlobStore::open(FaultyDisk::new(0), &STORAGE_KEY, Space::new(0), [0; 32]);
    let store = store.expect("it opens");
    store.put(&[(blob.clone(), 0)]).expect("stored");
    store
}

pub(super) fn keeper(env: &Env<'_>, key: Address, chain: &Chain) -> Keeper {
    let holder = Holder { key, former_keys: Vec::new(), lifetime: LIFETIME };
    Keeper::new(env, holder, chain.last().clone(), false)
}

fn wanted(blob: &Blob, until: i64, is_retry: bool) -> WantedCopy {
    let commitment = blob.manifest.commitment();
    WantedCopy { id: blob.id(), commitment, until, is_retry, is_source_erased: false }
}

/// Writes a value for the writer and the reader. Returns its blob, and an unwritten copy for all members at the same key.
fn write_and_share(chain: &mut Chain) -> (Blob, Blob) {
    let mut original = value(1);
    let copy = Blob { after: 2, ..original.blob.clone() };
    original.upload.readers = vec![WRITER, READER];
    original.blob.readers = readers_digest(&original.upload.readers);
    assert!(chain.write(START, &original));
    (original.blob, copy)
}

/// Orders the first erasure of the group, which erases only the version with this blob (DET-8).
fn erase_version(chain: &mut Chain, blob: &Blob) {
    let block = chain.head().next();
    let time = START * 1_000_000_000;
    let erasure = Erasure { series: blob.series, block, number: 1, eraser: WRITER, time };
    let (key, row) = erasure.encode_for(&blob.manifest.commitment());
    let mut writes = WriteSet::new();
    writes.put(ERASED_VALUES, &key[..], row).expect("a row");
    writes.put(CONFIRMED, &b""[..], 1_u64.to_be_bytes().to_vec()).expect("a row");
    chain.append(START, writes);
}

#[test]
fn no_retry_extends_a_copy_whose_source_is_erased() {
    let mut chain = Chain::new(&[WRITER, READER], START);
    let copy = value(1);
    let store = store_with(&copy.blob);
    let env = Env { blobs: &store, now: Duration::ZERO, clock: START };
    let retry = |chain: &Chain, now, is_source_erased| {
        let retried = WantedCopy { is_source_erased, ..wanted(&copy.blob, now + LIFETIME, true) };
        keeper(&env, WRITER, chain).plan_copy(&env, &retried).map(|plan| plan.until)
    };
    let expiry = copy.blob.until;
    assert_eq!(retry(&chain, expiry, false), Ok(expiry + LIFETIME));
    for now in START..=expiry {
        assert_eq!(retry(&chain, now, true), Ok(expiry));
    }
    assert_eq!(retry(&chain, expiry + 1, true), Err(Unshareable::Expired));

    // The retry of a write that is on the ledger needs its first reference, before and after the store marks the blob.
    assert!(chain.write(START, &copy));
    assert_eq!(retry(&chain, expiry + LIFETIME, true), Ok(expiry));
    store.name(&[copy.blob.id()]).expect("named");
    assert_eq!(retry(&chain, expiry + LIFETIME, true), Ok(expiry));

    store.destroy(&[copy.blob.id()]).expect("the node has lost its files");
    assert_eq!(retry(&chain, START, true), Err(Unshareable::Expired));
}

#[test]
fn the_erasure_of_a_version_destroys_its_unwritten_copy_on_each_node() {
    // The third member holds only the copy, and never confirms this erasure.
    for (account, restarts) in [(READER, false), (READER, true), (THIRD, false), (THIRD, true)] {
        let mut chain = Chain::new(&[WRITER, READER, THIRD], START);
        let (original, copy) = write_and_share(&mut chain);
        let store = store_with(&copy);
        store.put(&[(value(2).blob, 0)]).expect("another upload for the key");
        let env = Env { blobs: &store, now: Duration::ZERO, clock: START };
        let mut node = keeper(&env, account, &chain);
        assert!(node.holds(&env, &copy.id()));

        erase_version(&mut chain, &original);
        if restarts {
            node = keeper(&env, account, &chain);
        } else {
            let mut changes = Changes::default();
            changes.add(&chain.writes(BlockId(2), chain.head())[0].1);
            node.follow(&env, chain.last().clone(), &changes);
        }
        let destroy = Task::Destroy(vec![copy.id()]);
        assert!(node.poll(&env).tasks.contains(&destroy));
        store.destroy(&[copy.id()]).expect("destroyed");
        node.finish(&env, &destroy, Ok(()));
        assert!(node.holds(&env, &value(2).blob.id()));

        let again = [Blob { after: chain.head().0, ..copy }];
        assert_eq!(node.admit(&env, Origin::Peer(WRITER), &again).err(), Some(Refused::Outdated));
    }
}

#[test]
fn a_lagging_reader_confirms_only_after_it_has_destroyed_the_copy_that_it_was_storing() {
    let mut chain = Chain::new(&[WRITER, READER], START);
    let (original, copy) = write_and_share(&mut chain);
    let store = store_with(&value(2).blob);
    let env = Env { blobs: &store, now: Duration::ZERO, clock: START };
    let mut reader = keeper(&env, READER, &chain);
    erase_version(&mut chain, &original);
    let admitted = reader.admit(&env, Origin::Peer(WRITER), std::slice::from_ref(&copy));
    let lease = admitted.expect("the reader has not seen the erasure");

    reader.follow(&env, chain.last().clone(), &Changes::default());
    assert!(reader.poll(&env).tasks.contains(&Task::CatchUp));
    reader.finish(&env, &Task::CatchUp, Ok(()));
    assert!(!reader.poll(&env).tasks.contains(&Task::Confirm(1)));

    store.put(&[(copy.clone(), 0)]).expect("stored");
    reader.release(&env, lease);
    let destroy = Task::Destroy(vec![copy.id()]);
    let tasks = reader.poll(&env).tasks;
    assert!(tasks.contains(&destroy) && !tasks.contains(&Task::Confirm(1)));
    store.destroy(&[copy.id()]).expect("destroyed");
    reader.finish(&env, &destroy, Ok(()));
    assert!(reader.poll(&env).tasks.contains(&Task::Confirm(1)));
}

#[test]
fn a_reader_that_is_behind_does_not_promise_an_upload_that_an_erasure_has_ended() {
    let mut chain = Chain::new(&[WRITER, READER], START);
    let unwritten = value(1).blob;
    assert!(chain.write(START, &value(2)));
    let store = store_with(&unwritten);
    let env = Env { blobs: &store, now: Duration::ZERO, clock: START };
    let mut reader = keeper(&env, READER, &chain);

    assert!(chain.erase(START, unwritten.series));
    let again = [Blob { after: chain.head().0, ..unwritten.clone() }];
    assert_eq!(reader.admit(&env, Origin::Peer(WRITER), &again).err(), Some(Refused::NotNow));

    reader.follow(&env, chain.last().clone(), &Changes::default());
    let destroy = Task::Destroy(vec![unwritten.id()]);
    assert!(reader.poll(&env).tasks.contains(&destroy));
    store.destroy(&[unwritten.id()]).expect("destroyed");
    reader.finish(&env, &destroy, Ok(()));
    assert!(reader.admit(&env, Origin::Peer(WRITER), &again).is_ok());
}

#[test]
fn a_copy_of_a_written_blob_gets_a_reference_that_its_erasure_ends() {
    let mut chain = Chain::new(&[WRITER, READER], START);
    let first = value(1);
    assert!(chain.write(START, &first));
    chain.append(START, WriteSet::new());
    let store = store_with(&first.blob);
    store.name(&[first.blob.id()]).expect("named");
    let env = Env { blobs: &store, now: Duration::ZERO, clock: START };
    let plan = |chain: &Chain, until, is_retry| {
        keeper(&env, WRITER, chain).plan_copy(&env, &wanted(&first.blob, until, is_retry))
    };
    let stored = first.blob.until;
    let late = stored + LIFETIME;
    assert_eq!(plan(&chain, stored + 1, false), Ok(Validity { after: 1, until: stored }));
    assert_eq!(plan(&chain, late, true), Ok(Validity { after: 1, until: stored }));
    assert_eq!(plan(&chain, late, false), Ok(Validity { after: 1, until: late }));

    store.destroy(&[first.blob.id()]).expect("the node has lost its files");
    assert_eq!(plan(&chain, late, false), Ok(Validity { after: 1, until: late }));
    assert!(chain.erase(START, first.blob.series));
    assert_eq!(plan(&chain, late, false), Err(Unshareable::ErasedEntry));
}

#[test]
fn a_reader_accepts_a_lost_share_again_unless_an_erasure_covers_its_dropped_copy() {
    for is_erased in [false, true] {
        let mut chain = Chain::new(&[WRITER, READER], START);
        assert!(chain.write(START, &value(2)));
        let copy = value(1).blob;
        let copy = Blob { after: 9, ..copy };
        let store = store_with(&copy);
        store.name(&[copy.id()]).expect("named in a dropped block");
        if is_erased {
            assert!(chain.erase(START + 1, copy.series));
        }
        let env = Env { blobs: &store, now: Duration::ZERO, clock: START + 5 };
        let caught_up = || {
            let mut reader = keeper(&env, READER, &chain);
            assert!(reader.poll(&env).tasks.contains(&Task::CatchUp));
            reader.finish(&env, &Task::CatchUp, Ok(()));
            reader
        };
        let mut reader = caught_up();
        let again = Blob { after: chain.head().0, until: copy.until + 5, ..copy.clone() };
        let mut admit =
            |blob: &Blob| reader.admit(&env, Origin::Peer(WRITER), std::slice::from_ref(blob));
        let ahead = Blob { after: again.after + 1, ..again.clone() };
        let endless = Blob { until: i64::MAX, ..again.clone() };
        assert_eq!([admit(&ahead).err(), admit(&endless).err()], [Some(Refused::NotNow); 2]);
        let admitted = admit(&again);
        if is_erased {
            assert_eq!(admitted.err(), Some(Refused::NotNow));
            continue;
        }
        store.put(&[(again.clone(), 0)]).expect("stored");
        reader.release(&env, admitted.expect("no erasure covers the copy"));
        for reader in [reader, caught_up()] {
            assert_eq!(Vec::from_iter(reader.dropped().map(|it| it.until)), [again.until]);
        }
    }
}

#[test]
fn a_dropped_copy_serves_only_until_its_first_expiry() {
    let mut chain = Chain::new(&[WRITER, READER], START);
    let copy = value(1);
    assert!(chain.write(START, &copy));
    chain.cut(BlockId(1));
    let store = store_with(&copy.blob);
    store.name(&[copy.blob.id()]).expect("named");
    let plan = |clock| {
        let env = Env { blobs: &store, now: Duration::ZERO, clock };
        let mut writer = keeper(&env, WRITER, &chain);
        assert!(writer.poll(&env).tasks.contains(&Task::CatchUp));
        writer.finish(&env, &Task::CatchUp, Ok(()));
        writer.plan_copy(&env, &wanted(&copy.blob, clock + LIFETIME, false))
    };
    let until = copy.blob.until;
    assert_eq!(plan(until), Ok(Validity { after: 1, until }));
    assert_eq!(plan(until + 1), Err(Unshareable::Dropped));
    assert!(store.has(&copy.blob.id()));
}
