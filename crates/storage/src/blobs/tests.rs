//! The blob store on a disk that works.

mod crash;
mod damage;
mod space;

use std::os::unix::fs::PermissionsExt as _;
use std::sync::atomic::{AtomicU64, Ordering};

use quorate_crypto::cipher::{GcmKey, SymmetricKey};
use quorate_crypto::hash::{Digest, Hasher, sha256};
use quorate_ledger::encoding::codec::Writer;
use quorate_ledger::encoding::limits::MAX_SMALL_BLOB;
use quorate_ledger::governance::detached::{
    Blob, BlobId, BlobIndex as _, CarriedOut, Condition, Manifest, PIECE, Series, is_large,
};

use super::error::Result;
use super::{BlobStore, BlobStoreError, RESTORED, Space, Totals};
use crate::disk::{Disk as _, RealDisk, SharedDisk};
use crate::testing::{MemDisk, rng};

const KEY: SymmetricKey = SymmetricKey([1; 32]);
/// The least size of a blob that has a file.
const LARGE: usize = MAX_SMALL_BLOB as usize + 1;

fn seed() -> [u8; 32] {
    static OPENED: AtomicU64 = AtomicU64::new(0);
    sha256(&OPENED.fetch_add(1, Ordering::Relaxed).to_be_bytes()).0
}

fn open_with(disk: impl SharedDisk, space: &Space) -> BlobStore {
    BlobStore::open(disk, &KEY, space.clone(), seed()).expect("it opens")
}

fn open(disk: &MemDisk) -> BlobStore {
    open_with(disk.clone(), &Space::new(0))
}

/// Whether no file has anything but zeros.
fn is_blank(disk: &MemDisk) -> bool {
    disk.files()
        .iter()
        .all(|(name, bytes)| name.starts_with("slots-") && bytes.iter().all(|byte| *byte == 0))
}

#[derive(Clone)]
struct Sample {
    id: BlobId,
    blob: Blob,
    value: Vec<u8>,
}

impl Sample {
    fn new(key: u8, size: usize) -> Self {
        let value = vec![key; size];
        let blob = Blob {
            series: Series::new("m", &[key], [2; 20]),
            readers: Digest::default(),
            after: 5,
            until: 100,
            manifest: Manifest::of([key; 32], &value),
            bytes: if is_large(size as u64) { Vec::new() } else { value.clone() },
        };
        Self { id: blob.id(), blob, value }
    }

    fn until(&self, until: i64) -> Self {
        Self { blob: Blob { until, ..self.blob.clone() }, ..self.clone() }
    }

    fn piece(&self, piece: u32) -> Vec<u8> {
        self.value.chunks(PIECE).nth(piece as usize).expect("a piece").to_vec()
    }

    fn put(&self, store: &BlobStore) -> Result<()> {
        store.put(&[(self.blob.clone(), 7)])
    }

    /// Stores it as its writer's node does.
    fn upload(&self, store: &BlobStore) -> Result<()> {
        if !self.blob.is_large() {
            return self.put(store);
        }
        let mut file = store.new_file(self.id.size)?;
        for piece in self.value.chunks(PIECE) {
            file = file.append(piece.to_vec())?;
        }
        store.adopt(file, &self.blob, 7)
    }

    /// Stores it as a reader's node does.
    fn receive(&self, store: &BlobStore) -> Result<()> {
        self.put(store)?;
        if !self.blob.is_large() {
            return Ok(());
        }
        let incoming = store.receive(&self.id)?;
        for piece in incoming.lacking() {
            incoming.write(piece, self.piece(piece))?;
        }
        incoming.complete()
    }

    /// Whether the store says that it has the value, and gives its bytes.
    fn is_in(&self, store: &BlobStore) -> bool {
        let Ok(pieces) = store.pieces(&self.id) else { return false };
        (0..self.blob.manifest.pieces()).all(|at| pieces.read(at) == Ok(Some(self.piece(at))))
            && store.has(&self.id)
    }

    fn condition(&self, store: &BlobStore) -> Option<Condition> {
        store.info(&self.id).map(|info| info.condition)
    }

    fn is_named(&self, store: &BlobStore) -> bool {
        store.info(&self.id).is_some_and(|info| info.is_named)
    }
}

fn ids(samples: &[Sample]) -> Vec<BlobId> {
    samples.iter().map(|sample| sample.id).collect()
}

#[test]
fn values_of_each_size_outlast_a_crash_and_leave_only_zeros_after_their_end() {
    let sizes = [0, 1, 300, 4_000, LARGE - 1, LARGE, PIECE, 2 * PIECE + 9];
    let samples = Vec::from_iter((0..).zip(sizes).map(|(key, size)| Sample::new(key, size)));
    let disk = MemDisk::default();
    let store = open(&disk);
    samples.iter().for_each(|sample| sample.upload(&store).expect("stored"));
    store.name(&ids(&samples[2..])).expect("named");
    let unfinished = store.new_file(0).and_then(|file| file.append(vec![1; 9])).expect("written");
    store.close();
    drop(unfinished);
    assert_eq!(samples[0].put(&store), Err(BlobStoreError::Closed));
    disk.clone().sync_dir("").expect("the upload's file stays");
    disk.crash(&mut rng(0));

    let store = open(&disk);
    assert!(samples.iter().all(|sample| sample.is_in(&store)));
    let bytes = sizes[2..].iter().sum::<usize>() as u64;
    assert_eq!(store.totals(), Totals { values: 6, bytes, unnamed_bytes: 1 });
    assert_eq!(store.requested(samples[3].id.series, 7), [samples[3].id]);
    store.destroy(&ids(&samples)).expect("destroyed");
    assert!(is_blank(&disk));
    assert_eq!(store.totals(), Totals::default());
}

#[test]
fn a_repeated_upload_prolongs_a_blob_and_does_not_move_it_behind_an_erasure() {
    let disk = MemDisk::default();
    let store = open(&disk);
    let sample = Sample::new(1, LARGE);
    sample.upload(&store).expect("stored");
    let repeated = [200, 150].map(|until| (Blob { after: 9, until, ..sample.blob.clone() }, 0));
    store.put(&repeated).expect("prolonged");
    sample.upload(&store).expect("it is there");

    let store = open(&disk);
    assert_eq!(
        store.info(&sample.id).map(|it| (it.after, it.until, it.is_named)),
        Some((5, 200, false))
    );
    sample.until(0).put(&store).expect("named");
    assert!(sample.is_in(&store) && sample.is_named(&open(&disk)));
}

#[test]
fn only_a_new_request_prolongs_a_named_blob_and_its_retry_finds_it() {
    let disk = MemDisk::default();
    let store = open(&disk);
    let sample = Sample::new(1, LARGE);
    sample.upload(&store).and_then(|()| store.name(&[sample.id])).expect("named");
    for (until, request) in [(200, 8), (300, 8), (400, 0), (150, 9)] {
        store.put(&[(sample.until(until).blob, request)]).expect("stored");
    }

    let store = open(&disk);
    assert_eq!(store.info(&sample.id).map(|it| it.until), Some(200));
    assert_eq!(store.requested(sample.id.series, 8), [sample.id]);
    assert!(sample.is_in(&store) && sample.is_named(&store));
}

#[test]
fn the_record_of_erasures_is_durable_and_replaces_the_one_before() {
    let disk = MemDisk::default();
    assert_eq!(open(&disk).carried_out(), None);
    for record in [CarriedOut { time: 9, number: 4 }, CarriedOut { time: 8, number: 2 }] {
        open(&disk).set_carried_out(record).expect("recorded");
        disk.crash(&mut rng(0));
        assert_eq!(open(&disk).carried_out(), Some(record));
    }
}

#[test]
fn a_transfer_takes_only_the_right_pieces_and_goes_on_after_a_restart() {
    let disk = MemDisk::default();
    let store = open(&disk);
    let sample = Sample::new(1, PIECE + 3);
    sample.put(&store).expect("stored");
    let incoming = store.receive(&sample.id).expect("opened");
    assert_eq!(incoming.write(1, vec![2; 3]), Err(BlobStoreError::WrongBytes));
    incoming.write(1, sample.piece(1)).expect("written");
    assert_eq!(incoming.complete(), Err(BlobStoreError::Incomplete));

    let store = open(&disk);
    assert_eq!(store.check(&sample.id), Ok(Condition::Incomplete));
    assert_eq!(store.receive(&sample.id).expect("opened").lacking(), [0]);
    sample.receive(&store).expect("received");
    assert!(sample.is_in(&open(&disk)));
}

#[test]
fn the_handle_of_a_destroyed_blob_writes_nothing_and_holds_no_space() {
    let disk = MemDisk::default();
    let space = Space::new(0);
    let store = open_with(disk.clone(), &space);
    let sample = Sample::new(1, LARGE);
    sample.put(&store).expect("stored");
    let incoming = store.receive(&sample.id).expect("opened");
    store.destroy(&[sample.id]).expect("destroyed");
    assert_eq!(incoming.write(0, sample.piece(0)), Err(BlobStoreError::Missing));
    assert!(is_blank(&disk) && space.reserved() == 0);

    sample.put(&store).expect("stored again");
    assert_eq!(incoming.write(0, sample.piece(0)), Err(BlobStoreError::Missing));
    assert_eq!(incoming.complete(), Err(BlobStoreError::Missing));
}

#[test]
fn threads_that_store_the_same_blobs_leave_one_copy_of_each() {
    let disk = MemDisk::default();
    let store = open(&disk);
    let samples = Vec::from_iter((0..20).map(|key| Sample::new(key, usize::from(key) * 5_000)));
    let store_all = |until: i64| {
        for sample in &samples {
            sample.until(until).receive(&store).expect("stored");
            assert!(sample.is_in(&store));
        }
    };
    std::thread::scope(|scope| {
        for until in 100..104 {
            scope.spawn(move || store_all(until));
        }
    });
    assert!(samples.iter().all(|it| store.info(&it.id).is_some_and(|info| info.until == 103)));
    store.destroy(&ids(&samples)).expect("destroyed");
    assert!(is_blank(&disk));
}

#[test]
fn the_first_write_makes_a_directory_that_only_its_owner_opens() {
    let root = tempfile::tempdir().expect("a directory");
    let dir = root.path().join("detached/group");
    let store = open_with(RealDisk::private(&dir), &Space::new(0));
    let sample = Sample::new(1, LARGE);
    store.destroy(&[sample.id]).and_then(|()| store.sweep()).expect("there is nothing to do");
    assert!(!root.path().join("detached").exists());

    sample.upload(&store).expect("stored");
    assert_eq!(dir.metadata().expect("it exists").permissions().mode() & 0o777, 0o700);
    for file in dir.read_dir().expect("it exists") {
        let mode = file.and_then(|it| it.metadata()).expect("a file").permissions().mode();
        assert_eq!(mode & 0o777, 0o600);
    }
}

/// Writes a blob of at most one piece into a slot of 512 bytes, as release 0.5.0 does.
fn write_as_0_5_0(disk: &mut MemDisk, slot: u8, sample: &Sample, ending: &str) {
    let mut record = Writer::new();
    sample.blob.write(&mut record);
    record.u64(0);
    if sample.blob.is_large() {
        let key = SymmetricKey([slot; 32]);
        record.raw(key.as_bytes());
        let name =
            Hasher::new("quorate.detached-file.v1").field(key.as_bytes()).finish().to_string();
        let mut piece = sample.value.clone();
        let tag = GcmKey::new(&key).seal_in_place([0; 12], &[], &mut piece);
        piece.extend(tag);
        disk.write(&format!("{}{ending}", &name[..32]), 0, &piece).expect("written");
    }
    let record = record.finish();
    let mut text = [&(record.len() as u32).to_be_bytes()[..], &record].concat();
    text.resize(512 - 28, 0);
    let key = Hasher::new("quorate.detached-slots.v1").field(KEY.as_bytes()).finish();
    let tag = GcmKey::new(&SymmetricKey(key.0)).seal_in_place([slot; 12], &[], &mut text);
    let sealed = [&[slot; 12][..], &text, &tag].concat();
    disk.write("slots-512", u64::from(slot) * 512, &sealed).expect("written");
}

#[test]
fn the_files_of_release_0_5_0_open_whole_also_after_a_return_to_it() {
    let mut disk = MemDisk::default();
    let samples = [Sample::new(1, 20).until(0), Sample::new(2, LARGE), Sample::new(3, LARGE)];
    write_as_0_5_0(&mut disk, 0, &samples[0], "");
    write_as_0_5_0(&mut disk, 2, &samples[1], "");
    write_as_0_5_0(&mut disk, 3, &samples[2], ".part");
    disk.write(RESTORED, 0, &[]).expect("written");

    let changes = disk.changes();
    let reader = BlobStore::read_only(disk.clone(), &KEY).expect("it opens");
    assert_eq!(reader.check_all(), Ok(Vec::new()));
    assert_eq!(reader.destroy(&ids(&samples)), Err(BlobStoreError::ReadOnly));
    assert_eq!((reader.census().whole, disk.changes()), (3, changes));

    let store = open(&disk);
    assert_eq!(store.check(&samples[2].id), Ok(Condition::Whole));
    assert!(store.is_restored() && samples.iter().all(|sample| sample.is_in(&store)));
    assert_eq!(samples.each_ref().map(|sample| sample.is_named(&store)), [true, false, false]);
    store.clear_restored().expect("removed");
    disk.crash(&mut rng(0));

    // That release erases the first blob and uses its slot again, but leaves the mark.
    let later = Sample::new(4, 20);
    write_as_0_5_0(&mut disk, 0, &later, "");
    let store = open(&disk);
    assert!(later.is_in(&store) && !later.is_named(&store) && !store.is_restored());
    assert_eq!(samples[0].condition(&store), None);
}
