//! The ring on a real disk, with entries that hold arbitrary bytes.

use std::fs;
use std::path::Path;

use quorate_consensus::core::{Durable as _, Record};
use quorate_consensus::image::Saver;
use quorate_ledger::encoding::ids::BlockId;
use quorate_replica::incident::{Form, copy_segment};
use quorate_storage::disk::RealDisk;
use quorate_storage::store::{GroupStore, Options};
use rand_core::{Rng as _, SeedableRng as _};

use super::*;
use crate::data_dir::group_dir;
use crate::incident::ledger::{HOLD, decoder};
use crate::incident::segments::{self, files_of};

const KEY: SymmetricKey = SymmetricKey([7; 32]);

fn group(number: u128) -> Subject {
    GroupId(uuid::Uuid::from_u128(number)).into()
}

fn ring(dir: &Path, max_size: u64) -> Ring {
    let incident = IncidentConfig { max_size, ..IncidentConfig::default() };
    let config = NodeConfig { data_dir: dir.to_owned(), incident, ..NodeConfig::default() };
    Ring::start(&config).expect("a thread")
}

fn entry(kind: Kind, bytes: usize) -> Entry {
    Entry { kind, image: Saver::of(&Arc::<[u8]>::from(vec![b'x'; bytes])) }
}

fn start() -> Vec<Entry> {
    vec![entry(Kind::Start, 10), entry(Kind::Memory, 100)]
}

fn turn(bytes: usize) -> Vec<Entry> {
    vec![entry(Kind::Outline, bytes)]
}

/// How many turns each segment of a group has.
fn turns(dir: &Path, group: Subject, key: &SymmetricKey) -> Vec<u64> {
    let count = |(_, path): (u64, PathBuf)| {
        let Ok(mut entries) = segments::read(&path, key) else { return 0 };
        copy_segment(&mut entries, Form::Secrets, &mut |_| None, &mut std::io::sink())
            .expect("written")
    };
    files_of(dir, &group).into_iter().map(count).collect()
}

#[test]
fn a_segment_is_sealed_and_a_torn_one_has_its_whole_turns() {
    let dir = tempfile::tempdir().expect("a directory");
    let (dir, first) = (dir.path(), ring(dir.path(), 8 << 20));
    let mut sink = first.sink(group(1), &KEY).expect("it records");
    assert!(sink.append(start()));
    for _ in 0..3 {
        assert!(sink.append(turn(100)));
        first.flush();
    }
    drop(first);
    let path = &files_of(dir, &group(1))[0].1;
    let file = fs::read(path).expect("a file");
    assert!(!file.windows(8).any(|bytes| bytes == b"xxxxxxxx"));
    assert_eq!(turns(dir, group(1), &SymmetricKey([8; 32])), [0]);
    let mut found = Vec::new();
    for cut in 0..=file.len() {
        // After a loss of power the end of a file may also be zeros.
        let [cut_off, zeroed] = [0, 5000].map(|zeros| {
            fs::write(path, [&file[..cut], &vec![0; zeros]].concat()).expect("written");
            turns(dir, group(1), &KEY)[0]
        });
        assert!(zeroed >= cut_off, "{cut}");
        found.push(cut_off);
    }
    found.dedup();
    assert_eq!(found, [0, 1, 2, 3]);

    fs::write(path, &file[..file.len() - 1]).expect("written");
    let second = ring(dir, 8 << 20);
    let mut sink = second.sink(group(1), &KEY).expect("it records");
    assert!(sink.append(start()) && sink.append(turn(600_000)));
    second.flush();
    assert_eq!(turns(dir, group(1), &KEY), [2, 1]);
    let chain = Subject { chain: "store".parse().ok(), ..group(1) };
    assert!(second.sink(chain.clone(), &KEY).expect("it records").append(start()));
    second.flush();
    assert_eq!(segments::recorded(dir), [group(1), chain]);
    second.remove(group(1).group);
    assert_eq!(segments::recorded(dir), []);
}

#[test]
fn small_and_large_entries_of_two_groups_keep_their_order() {
    let dir = tempfile::tempdir().expect("a directory");
    let (dir, ring) = (dir.path(), ring(dir.path(), 64 << 20));
    let mut sinks = [1, 2].map(|n| (ring.sink(group(n), &KEY).expect("it records"), Vec::new()));
    for round in 0..2 {
        for size in [0, 5, 200_000, 300_000, 7, 2000] {
            for (number, (sink, sent)) in sinks.iter_mut().enumerate() {
                let entries = if round + size == 0 { start() } else { turn(size + number) };
                entries.iter().for_each(|entry| entry.write(sent).expect("written"));
                assert!(sink.append(entries));
            }
        }
        // The second round gets the buffers of the first.
        ring.flush();
    }
    for (number, (_, sent)) in (1..).zip(sinks) {
        let mut entries =
            segments::read(&files_of(dir, &group(number))[0].1, &KEY).expect("a file");
        let mut stored = Vec::new();
        copy_segment(&mut entries, Form::Secrets, &mut |_| None, &mut stored).expect("written");
        assert!(stored == sent);
    }
}

#[test]
fn the_ring_keeps_its_size_and_a_busy_group_does_not_push_out_a_quiet_one() {
    let dir = tempfile::tempdir().expect("a directory");
    let (dir, limit) = (dir.path(), 1 << 20);
    let mut segments = Segments::open(dir);
    let mut append = |number, entries: Vec<Entry>| {
        let mut batch = Batch::default();
        batch.extend(entries, None);
        let result = segments.append((&group(number), &KEY), &batch, limit);
        let files = [1, 2].into_iter().flat_map(|number| files_of(dir, &group(number)));
        let bytes: u64 = files.map(|(_, path)| fs::metadata(path).expect("a file").len()).sum();
        assert!(bytes == segments.bytes() && bytes <= limit, "{bytes}");
        result.is_ok()
    };
    for _ in 0..2 {
        assert!(append(1, start()) && append(1, turn(1000)));
    }
    for _ in 0..20 {
        assert!(append(2, start()) && append(2, turn(100_000)) && append(2, turn(100_000)));
    }
    assert_eq!(turns(dir, group(1), &KEY), [1, 1]);
    assert_eq!(turns(dir, group(2), &KEY), [2; 5]);
    assert!(!append(2, turn(2 << 20)), "larger than the ring");
    assert!(!append(2, turn(1)), "a turn does not follow a lost one");
    assert!(append(2, start()));

    let hour = Duration::from_secs(3600);
    segments.expire(Instant::now(), hour);
    assert_ne!(segments.bytes(), 0);
    segments.expire(Instant::now() + hour, hour);
    assert_eq!((segments.bytes(), files_of(dir, &group(1)).len()), (0, 0));
}

#[test]
fn a_failed_write_ends_the_segment_and_a_start_begins_the_next() {
    let dir = tempfile::tempdir().expect("a directory");
    let (dir, ring) = (dir.path(), ring(dir.path(), 8 << 20));
    let mut sink = ring.sink(group(1), &KEY).expect("it records");
    assert!(sink.append(start()));
    ring.flush();
    fs::remove_dir_all(dir.join(segments::DIR)).expect("removed");
    assert!(sink.append(turn(1)));
    ring.flush();
    assert!(!sink.append(turn(1)));
    assert!(sink.append(start()) && sink.append(turn(1)));
    ring.flush();
    assert_eq!(turns(dir, group(1), &KEY), [1]);
}

#[test]
fn a_sink_refuses_turns_instead_of_waiting_for_a_slow_thread() {
    let dir = tempfile::tempdir().expect("a directory");
    let ring = ring(dir.path(), 8 << 20);
    let mut sink = ring.sink(group(1), &KEY).expect("it records");
    // Without its thread, the ring is as slow as it can be.
    ring.stop();
    ring.shared.queue.lock().closed = false;
    assert!(sink.append(start()));
    let taken = (0..100).take_while(|_| sink.append(turn(1 << 20))).count();
    assert_eq!(taken as u64, MAX_RING_BACKLOG >> 20);
}

#[test]
fn a_node_that_records_nothing_removes_earlier_recordings() {
    let dir = tempfile::tempdir().expect("a directory");
    let first = ring(dir.path(), 8 << 20);
    assert!(first.sink(group(1), &KEY).expect("it records").append(start()));
    drop(first);
    assert_eq!(files_of(dir.path(), &group(1)).len(), 1);
    let second = ring(dir.path(), 0);
    assert!(second.sink(group(1), &KEY).is_none());
    second.flush();
    assert_eq!(files_of(dir.path(), &group(1)), []);
}

fn random(seed: u64) -> Arc<[u8]> {
    let mut bytes = vec![0; 100_000];
    rand_chacha::ChaCha20Rng::seed_from_u64(seed).fill_bytes(&mut bytes);
    bytes.into()
}

fn causes(trx: &Arc<[u8]>) -> Entry {
    Entry { kind: Kind::Causes, image: Saver::of(trx) }
}

#[test]
fn the_ring_names_what_the_ledger_has_and_a_copy_has_it_again() {
    let dir = tempfile::tempdir().expect("a directory");
    let (dir, ring) = (dir.path(), ring(dir.path(), 64 << 20));
    let disk = RealDisk::open(group_dir(dir, group(1).group)).expect("a directory");
    let options = Options::new(KEY, rand_chacha::ChaCha20Rng::seed_from_u64(0), |_| Vec::new());
    let mut store =
        GroupStore::open(disk, Options { chunk_size: 250_000, ..options }).expect("new").0;
    let mut sink = ring.sink(group(1), &KEY).expect("it records");
    // What a copy has with the ledger, and without it.
    let (mut whole, mut without) = (Vec::new(), Vec::new());
    let mut append = |sink: &mut dyn Sink, entries: Vec<Entry>, is_named: bool| {
        for entry in &entries {
            entry.write(&mut whole).expect("written");
            let lost = Entry { kind: Kind::Causes, image: Saver::default() };
            let is_lost = is_named && entry.kind == Kind::Causes;
            (if is_lost { &lost } else { entry }).write(&mut without).expect("written");
        }
        assert!(sink.append(entries));
    };
    append(&mut *sink, start(), false);
    for id in 1..=10 {
        let bytes: Arc<[u8]> = [&b"header"[..], &random(id)[3..]].concat().into();
        let block =
            Record::Block { id: BlockId(id), bytes: Arc::clone(&bytes), trx_ids: Vec::new() };
        store.append(&[block]).expect("stored");
        sink.filed(vec![(id, bytes)]);
        // No block has the trx of the fifth turn.
        let trx = random(if id == 5 { 0 } else { id });
        append(&mut *sink, vec![causes(&trx), entry(Kind::Outline, 9)], id != 5);
    }
    ring.flush();
    let path = &files_of(dir, &group(1))[0].1;
    assert!(fs::metadata(path).expect("a file").len() < 110_000);
    let copy = || {
        let (mut entries, mut copy) = (segments::read(path, &KEY).expect("a file"), Vec::new());
        let turns =
            copy_segment(&mut entries, Form::Secrets, &mut decoder(dir, &[], &group(1)), &mut copy);
        assert_eq!(turns.expect("written"), 10);
        copy
    };
    assert!(copy() == whole);
    fs::remove_dir_all(group_dir(dir, group(1).group)).expect("removed");
    assert!(copy() == without);
}

#[test]
fn a_snapshot_does_not_wait_for_a_block() {
    let snapshot = quorate_ledger::state::blob::Blob::from(&random(1)[..]);
    let snapshot = Entry { kind: Kind::Causes, image: Saver::of(&snapshot) };
    let mut batch = Batch::default();
    batch.extend(vec![snapshot, causes(&random(2))], Some(Vec::new()));
    assert_eq!((batch.size() / 100_000, batch.take_late().0.len()), (1, 1));
}

#[test]
fn causes_wait_for_their_block_in_their_order_and_for_a_limited_time() {
    let (began, mut held) = (Instant::now(), Held::default());
    let released = |held: &mut Held, now| {
        let mut batch = Batch::default();
        held.release(now, false, &mut batch);
        (batch.named() / 100_000, batch.size() / 100_000)
    };
    held.extend(began, ([1, 2, 3].map(|seed| causes(&random(seed))).into(), Vec::new()));
    assert_eq!(released(&mut held, began), (0, 0));
    held.extend(began, (Vec::new(), vec![(7, random(1)), (8, random(3))]));
    assert_eq!(released(&mut held, began), (1, 0));
    assert_eq!(released(&mut held, began + HOLD), (1, 1));
    assert_eq!(held.bytes(), 0);
}

#[test]
fn causes_that_wait_stay_in_their_segment() {
    let dir = tempfile::tempdir().expect("a directory");
    let (dir, ring) = (dir.path(), ring(dir.path(), 64 << 20));
    let mut sink = ring.sink(group(1), &KEY).expect("it records");
    let mut sent = [Vec::new(), Vec::new()];
    for (seed, sent) in (0..).zip(&mut sent) {
        for entries in [start(), vec![causes(&random(seed)), entry(Kind::Outline, 9)]] {
            entries.iter().for_each(|entry| entry.write(sent).expect("written"));
            sink.filed(vec![(1, random(9))]);
            assert!(sink.append(entries));
        }
    }
    drop(ring);
    let copies = files_of(dir, &group(1)).into_iter().map(|(_, path)| {
        let (mut entries, mut copy) = (segments::read(&path, &KEY).expect("a file"), Vec::new());
        copy_segment(&mut entries, Form::Secrets, &mut decoder(dir, &[], &group(1)), &mut copy)
            .expect("written");
        copy
    });
    assert!(copies.eq(sent));
}
