//! Reads that fail or lie, damaged files, and the wrong key.

use quorate_crypto::cipher::SymmetricKey;
use quorate_ledger::governance::detached::{Condition, PIECE};

use super::{LARGE, Sample, ids, is_blank, open, seed};
use crate::blobs::{BlobStore, BlobStoreError, Census, Space};
use crate::disk::Disk as _;
use crate::testing::{BadRead, MemDisk};

/// A small and a large blob that are named, and two that are not, in the first four slots.
fn filled(large: usize) -> (MemDisk, [Sample; 4]) {
    let samples =
        [Sample::new(0, 20), Sample::new(1, large), Sample::new(2, 20), Sample::new(3, LARGE)];
    let disk = MemDisk::default();
    let store = open(&disk);
    samples.iter().for_each(|sample| sample.upload(&store).expect("stored"));
    store.name(&ids(&samples[..2])).expect("named");
    (disk, samples)
}

/// Flips a bit in each of these slots. A second call undoes the first.
fn flip(disk: &MemDisk, slots: &[usize]) {
    disk.tamper("slots-512", |bytes| slots.iter().for_each(|slot| bytes[slot * 512 + 40] ^= 1));
}

fn longest_file(disk: &MemDisk) -> String {
    disk.files().into_iter().max_by_key(|(_, bytes)| bytes.len()).expect("a file").0
}

#[test]
fn one_bad_read_at_any_call_changes_nothing() {
    let (original, samples) = filled(LARGE);
    let use_all = |disk: &MemDisk| {
        let store = open(disk);
        assert_eq!(store.sweep(), Ok(Vec::new()));
        assert_eq!(store.check_all(), Ok(Vec::new()));
        assert!(samples.iter().all(|sample| sample.is_in(&store)));
        assert_eq!(samples.each_ref().map(|it| it.is_named(&store)), [true, true, false, false]);
        assert!(disk.files() == original.files());
        disk.reads()
    };
    for read in 0..use_all(&original.copy()) {
        for kind in [BadRead::Error, BadRead::Garbage, BadRead::Zeros] {
            let disk = original.copy();
            disk.bad_reads(read..read + 1, kind);
            use_all(&disk);
        }
    }
}

#[test]
fn a_disk_that_reads_badly_for_a_while_loses_nothing() {
    let (original, samples) = filled(LARGE);
    for first in 0..20 {
        for kind in [BadRead::Error, BadRead::Garbage] {
            let disk = original.copy();
            disk.bad_reads(first..10_000, kind);
            let store = open(&disk);
            store.check_all().expect("damage is no error");
            disk.bad_reads(0..0, kind);
            store.sweep().expect("the disk works");
            assert_eq!(store.check_all(), Ok(Vec::new()));
            assert!(samples.iter().all(|it| it.is_in(&store)), "{kind:?} from read {first}");
        }
    }
}

#[test]
fn a_named_blob_with_a_damaged_slot_is_reported_kept_repaired_and_erased() {
    let (disk, samples) = filled(LARGE);
    flip(&disk, &[0, 1]);
    let before = disk.files();
    let store = open(&disk);
    assert_eq!(store.sweep(), Ok(Vec::new()));
    assert_eq!(store.read(&samples[0].id).err(), Some(BlobStoreError::Damaged));
    assert_eq!(store.census(), Census { whole: 2, incomplete: 0, damaged: 2 });
    assert!(disk.files() == before);

    let erased = disk.copy();
    open(&erased).destroy(&ids(&samples)).expect("destroyed");
    assert!(is_blank(&erased));

    // The large blob needs only its header, because the mark has the key of its pieces.
    for sample in &samples[..2] {
        sample.put(&store).expect("repaired");
        let reopened = open(&disk.copy());
        assert!(sample.is_in(&reopened) && sample.is_named(&reopened));
    }
}

#[test]
fn an_unidentified_slot_and_its_file_stay_until_an_erasure() {
    let (disk, samples) = filled(LARGE);
    flip(&disk, &[3]);
    let before = disk.files();
    let store = open(&disk);
    assert_eq!((store.unidentified(), samples[3].condition(&store)), (1, None));
    disk.bad_reads(0..2, BadRead::Error);
    store.sweep().expect_err("the disk does not say what the slot has");
    assert!(disk.files() == before);

    let erased = disk.copy();
    let eraser = open(&erased);
    eraser.destroy(&ids(&samples)).and_then(|()| eraser.sweep()).expect("erased");
    assert!(is_blank(&erased));

    flip(&disk, &[3]);
    assert_eq!(store.sweep(), Ok(vec![samples[3].id]));
    assert!(samples[3].is_in(&store));
}

#[test]
fn a_damaged_mark_is_written_again() {
    let (disk, samples) = filled(LARGE);
    disk.tamper("slots-512.named", |bytes| bytes[40] ^= 1);
    assert!(samples[0].is_named(&open(&disk)));
    flip(&disk, &[0]);
    assert_eq!(samples[0].condition(&open(&disk)), Some(Condition::DamagedHeader));
}

#[test]
fn a_repair_takes_only_the_damaged_piece() {
    let (disk, [_, sample, ..]) = filled(PIECE + 9);
    let store = open(&disk);
    disk.tamper(&longest_file(&disk), |bytes| bytes[PIECE + 20] ^= 1);
    assert_eq!(store.check(&sample.id), Ok(Condition::DamagedPieces));
    assert_eq!(store.receive(&sample.id).expect("opened").lacking(), [1]);
    sample.receive(&store).expect("repaired");

    disk.lose(&longest_file(&disk));
    assert!(!sample.is_in(&store));
    sample.receive(&store).expect("repaired");
    assert!(sample.is_in(&open(&disk)));
}

#[test]
fn the_wrong_key_opens_nothing_and_changes_nothing() {
    let (disk, _) = filled(LARGE);
    let changes = disk.changes();
    let opened = BlobStore::open(disk.clone(), &SymmetricKey([9; 32]), Space::new(0), seed());
    assert_eq!((opened.err(), disk.changes()), (Some(BlobStoreError::WrongKey), changes));
}

#[test]
fn a_copy_has_the_marks_and_all_readable_bytes_and_counts_the_rest() {
    let (disk, samples) = filled(PIECE + 9);
    let store = open(&disk);
    flip(&disk, &[0]);
    disk.tamper(&longest_file(&disk), |bytes| bytes[20] ^= 1);
    let mut second = MemDisk::default();
    let copied = store.copy(seed(), |path, bytes| {
        // The records move while the copy is made.
        let end = second.len(path).unwrap_or_default();
        let until = 200 + second.changes().cast_signed();
        samples[2..].iter().for_each(|sample| sample.until(until).put(&store).expect("prolonged"));
        second.write(path, end, bytes).map_err(std::io::Error::other)
    });
    assert_eq!(copied.expect("copied"), Census { whole: 2, incomplete: 0, damaged: 2 });

    let copy = open(&second);
    assert_eq!(samples.each_ref().map(|it| it.is_in(&copy)), [false, false, true, true]);
    assert_eq!(samples.each_ref().map(|it| it.is_named(&copy)), [true, true, false, false]);
    assert_eq!(copy.receive(&samples[1].id).expect("opened").lacking(), [0]);
}
