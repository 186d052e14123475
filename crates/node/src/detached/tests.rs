//! The shelf on a real disk.

use std::fs;
use std::path::Path;

use quorate_crypto::cipher::SymmetricKey;
use quorate_crypto::hash::Digest;
use quorate_ledger::governance::detached::{Manifest, PIECE, Series};

use super::DetachedError;
use super::shelf::{Record, Shelf};
use super::wire::{Id, Parcel, is_large};
use crate::limits::{MAX_SLOT_VALUE, MAX_UNNAMED_BYTES};

fn open(dir: &Path) -> Shelf {
    Shelf::open(&dir.join("detached/group"), SymmetricKey([1; 32])).expect("it opens")
}

fn parcel(key: u8, value: &[u8]) -> Parcel {
    let bytes = if is_large(value.len() as u64) { Vec::new() } else { value.to_vec() };
    let (series, manifest) =
        (Series::new("m", &[key], [2; 20]), Manifest::of(rand::random(), value));
    Parcel { series, readers: Digest::default(), after: 5, until: 100, manifest, bytes }
}

fn add(shelf: &Shelf, parcel: &Parcel) -> Result<Id, DetachedError> {
    let id = parcel.id();
    shelf.add(vec![(id, Record::new(parcel.clone(), 0))], false, |_, _| true).map(|()| id)
}

fn upload(shelf: &Shelf, key: u8, value: &[u8]) -> Id {
    let parcel = parcel(key, value);
    if !parcel.is_large() {
        return add(shelf, &parcel).expect("stored");
    }
    let (file, id) = (shelf.new_file().expect("a file"), parcel.id());
    for (at, piece) in (0..).zip(value.chunks(PIECE)) {
        file.pieces.write(at, piece.to_vec()).expect("written");
    }
    shelf.adopt(file, (parcel, 0), |_, _| true).expect("stored");
    id
}

/// The bytes of all files that are not zero.
fn traces(dir: &Path) -> usize {
    let files = fs::read_dir(dir.join("detached/group")).expect("a directory").flatten();
    files
        .flat_map(|file| fs::read(file.path()).expect("readable"))
        .filter(|byte| *byte != 0)
        .count()
}

#[test]
fn values_of_each_size_outlast_a_restart_and_leave_only_zeros_after_their_end() {
    let dir = tempfile::tempdir().expect("a directory");
    let slot = MAX_SLOT_VALUE as usize;
    let values = [0, 1, 300, 4_000, slot, slot + 1, PIECE, 2 * PIECE + 9].map(|size| vec![7; size]);
    let shelf = open(dir.path());
    let ids = Vec::from_iter((0..).zip(&values).map(|(key, value)| upload(&shelf, key, value)));
    std::mem::forget(shelf.new_file().expect("an upload that a crash ends"));

    let shelf = open(dir.path());
    for (id, value) in ids.iter().zip(&values) {
        let Parcel { manifest, mut bytes, .. } =
            shelf.record(id).expect("read").expect("there").parcel;
        if let Some(file) = shelf.pieces(id).expect("opened") {
            let pieces = (0..manifest.pieces()).map(|at| file.read(at, manifest.length_of(at)));
            bytes = pieces.flatten().flatten().collect();
        }
        assert!(shelf.name(id) && bytes == *value, "{}", value.len());
    }
    shelf.destroy(&ids).expect("destroyed");
    assert_eq!((traces(dir.path()), shelf.totals()), (0, Default::default()));
}

#[test]
fn a_damaged_slot_costs_only_its_own_value() {
    let dir = tempfile::tempdir().expect("a directory");
    let shelf = open(dir.path());
    let ids = [0, 1, 2].map(|key| upload(&shelf, key, b"12.50"));
    let path = dir.path().join("detached/group/slots-512");
    let mut bytes = fs::read(&path).expect("readable");
    bytes[20] ^= 1;
    fs::write(&path, &bytes[..3 * 512 - 1]).expect("written");
    assert_eq!(ids.map(|id| open(dir.path()).has(&id)), [false, true, false]);
    assert_eq!(ids.map(|id| shelf.record(&id).expect("read").is_some()), [false, true, false]);
}

#[test]
fn the_file_of_a_damaged_slot_does_not_outlast_an_erasure() {
    let dir = tempfile::tempdir().expect("a directory");
    let shelf = open(dir.path());
    let id = upload(&shelf, 0, &vec![1; PIECE]);
    fs::write(dir.path().join("detached/group/slots-512"), [1; 512]).expect("damaged");
    shelf.destroy(&[id]).expect("destroyed");
    assert_eq!(traces(dir.path()), 0);
}

#[test]
fn a_writer_has_a_bounded_allowance_which_naming_and_expiry_free() {
    let dir = tempfile::tempdir().expect("a directory");
    let (shelf, value) = (open(dir.path()), vec![0; 64 * PIECE]);
    let first = parcel(0, &value);
    let next = |until: i64| Parcel { readers: Digest(rand::random()), until, ..first.clone() };
    let fitting = (MAX_UNNAMED_BYTES / value.len() as u64) as i64;
    let ids = Vec::from_iter((0..fitting).map(|until| add(&shelf, &next(until)).expect("room")));
    assert_eq!(add(&shelf, &next(0)), Err(DetachedError::TooManyUploads));
    let other = Series { writer: [3; 20], ..first.series };
    assert!(add(&shelf, &Parcel { series: other, ..next(100) }).is_ok());

    shelf.name(&ids[0]);
    assert_eq!(shelf.expired(2), ids[1..2]);
    shelf.destroy(&shelf.expired(2)).expect("destroyed");
    assert_eq!([0; 3].map(|_| add(&shelf, &next(100)).is_ok()), [true, true, false]);
}

#[test]
fn an_erasure_takes_earlier_uploads_and_a_repetition_prolongs_one() {
    let dir = tempfile::tempdir().expect("a directory");
    let shelf = open(dir.path());
    let (earlier, later) = (parcel(0, b"1"), Parcel { after: 6, ..parcel(0, b"2") });
    let ids = [&earlier, &later, &Parcel { until: 200, ..later.clone() }]
        .map(|it| add(&shelf, it).expect("stored"));
    shelf.erase(&[], &[(earlier.series, 6)]).expect("erased");
    let shelf = open(dir.path());
    assert_eq!(ids.map(|id| shelf.has(&id)), [false, true, true]);
    assert_eq!((shelf.expired(200), shelf.expired(201)), (vec![], vec![ids[1]]));
    shelf.destroy(&ids).expect("destroyed");
    assert_eq!(traces(dir.path()), 0);
}
