mod blocks;
mod ordered;
mod stops;

use std::path::Path;

use rand_chacha::ChaCha8Rng;
use rand_core::SeedableRng as _;
use redb::StorageBackend as _;

use super::gathered::RUN;
use super::pages::MOST_UNSYNCED;
use super::*;
use crate::disk::RealDisk;
use crate::testing::{Fault, MemDisk};

const ROWS: u32 = 8000;
/// No two rows that are so far apart share a page.
const APART: usize = 8;

fn open(dir: &Path) -> Arc<File> {
    open_on(|| RealDisk::existing(dir))
}

fn open_on<D: Disk + Sync>(disk: impl Fn() -> D) -> Arc<File> {
    let keys = (&SymmetricKey([1; 32]), &mut ChaCha8Rng::seed_from_u64(1));
    let folder = StateFolder::new(disk, &Cache::new(32 << 20), keys, false);
    File::open(&folder, folder.next_number().expect("a directory"), false).expect("it opens")
}

fn fill(put: Put<'_>, step: usize, byte: u8) {
    (0..ROWS).step_by(step).for_each(|row| put(&row.to_be_bytes(), Some(&[byte; 1000])));
}

#[test]
fn a_commit_that_exceeds_the_buffer_writes_each_page_once() {
    let dir = tempfile::tempdir().expect("a directory");
    let file = open(dir.path());
    file.write(&mut |put| fill(put, 1, 1)).expect("written");
    let before = file.folder.sealer.sealed.load(Relaxed);
    file.write(&mut |put| fill(put, APART, 2)).expect("written");
    let pages = file.folder.sealer.sealed.load(Relaxed) - before;
    assert!(pages < u64::from(ROWS) / APART as u64 * 5 / 4, "{pages}");
}

#[test]
fn a_kill_between_the_pieces_of_a_commit_leaves_the_commit_before() {
    let dir = tempfile::tempdir().expect("a directory");
    let rows_after_a_kill = |byte: u8| {
        let copy = tempfile::tempdir().expect("a directory");
        std::fs::create_dir(copy.path().join(DIR)).expect("a directory");
        for name in [path(0), seals_of(&path(0))] {
            std::fs::copy(dir.path().join(&name), copy.path().join(&name)).expect("copied");
        }
        let rows = open(copy.path()).content().expect("a commit").range(&[], &[0xff]);
        rows.filter(|(_, value)| value[0] == byte).count()
    };
    let file = open(dir.path());
    file.write(&mut |put| fill(put, 1, 1)).expect("written");
    // The first round grows the file, and later ones use freed pages.
    for byte in 2..5 {
        let mut interrupted = |put: Put<'_>| {
            fill(put, 1, byte);
            assert_eq!(rows_after_a_kill(byte - 1), ROWS as usize);
        };
        file.write(&mut interrupted).expect("written");
    }
}

#[test]
fn a_commit_that_yields_to_its_group_at_first_is_whole_after_a_power_loss() {
    let disk = MemDisk::default();
    let file = open_on(|| disk.clone());
    let pace = &file.folder.pace;
    pace.announce();
    pace.keep_busy();
    // The commit still yields, but it never rests.
    pace.set_urgency(0, quorate_ledger::state::file::URGENT - 1);
    let mut hurried_midway = |put: Put<'_>| {
        for row in 0..ROWS {
            put(&row.to_be_bytes(), Some(&[1; 1000]));
            if row == ROWS / 2 {
                assert!(pace.can_yield());
                pace.hurry();
            }
        }
    };
    pace.run(|| file.write(&mut hurried_midway).expect("written"));
    disk.crash(&mut rand_chacha::ChaCha20Rng::seed_from_u64(1));
    let after = disk.copy();
    let rows = open_on(|| after.clone()).content().expect("a commit").range(&[], &[0xff]);
    assert_eq!(rows.filter(|(_, value)| value[..] == [1; 1000]).count(), ROWS as usize);
}

#[test]
fn a_long_commit_leaves_the_device_little_to_write_at_once() {
    let (disk, mut most) = (MemDisk::default(), 0);
    let file = open_on(|| disk.clone());
    let mut watched = |put: Put<'_>| {
        for row in 0..ROWS {
            put(&row.to_be_bytes(), Some(&[1; 1000]));
            most = most.max(disk.unsynced(&path(0)));
        }
    };
    file.write(&mut watched).expect("written");
    assert!((MOST_UNSYNCED / 2..=MOST_UNSYNCED + 2 * RUN).contains(&most), "{most}");
}

#[test]
fn neighbours_share_a_write_and_each_page_is_read_as_it_was_last_written() {
    let disk = MemDisk::default();
    let file = open_on(|| disk.clone());
    let backend = Backend(Arc::clone(&file.pages));
    let page = |unit: u64, units: u64| vec![unit as u8; (units * PAGE) as usize];
    let write = |(unit, units)| backend.write(unit * PAGE, &page(unit, units)).expect("written");
    let is_read = |(unit, units): (u64, u64)| {
        let mut found = page(0, units);
        backend.read(unit * PAGE, &mut found).is_ok() && found == page(unit, units)
    };
    file.pages.flush().expect("written");
    let before = disk.changes();
    let pages = [(105, 1), (102, 2), (101, 1), (104, 1)];
    pages.into_iter().for_each(write);
    assert!(pages.into_iter().all(is_read));
    file.pages.flush().expect("written");
    assert_eq!(disk.changes() - before, 2, "the pages, and their seals");
    assert!(pages.into_iter().all(is_read));

    write((105, 1));
    write((104, 2));
    file.pages.flush().expect("written");
    assert!(is_read((104, 2)));
}

/// Linux reports a lost write once, so a later sync would succeed without these pages.
#[test]
fn no_commit_ends_after_a_sync_within_it_has_failed() {
    let disk = MemDisk::default();
    let file = open_on(|| disk.clone());
    let backend = Backend(Arc::clone(&file.pages));
    backend.write(PAGE, &vec![1; MOST_UNSYNCED]).expect("written");
    backend.write(PAGE, &[2; PAGE as usize]).expect("it overlaps, so the first page is written");
    disk.fault(0, Fault::Error);
    assert!(file.pages.flush().is_err());
    assert!(backend.sync_data().is_err());
}

#[test]
fn a_long_commit_that_fills_the_disk_stays_readable_and_ends_once_there_is_room() {
    let rows_of = |file: &Arc<File>, byte: u8| {
        let rows = Arc::clone(file).content().expect("a commit").range(&[], &[0xff]);
        rows.filter(|(_, value)| value[0] == byte).count()
    };
    // A page and its seal are two writes, and the disk can refuse either.
    for refused in [path(0), seals_of(&path(0))] {
        let disk = MemDisk::default();
        let after_a_kill = || {
            let copy = disk.copy();
            open_on(|| copy.clone())
        };
        let file = open_on(|| disk.clone());
        file.write(&mut |put| fill(put, 1, 1)).expect("written");
        let mut filling = |put: Put<'_>| {
            fill(put, 1, 2);
            disk.full_for(&refused);
            fill(put, 1, 3);
        };
        file.write(&mut filling).expect("it waits in memory");
        assert!(!file.is_writable());
        assert_eq!([rows_of(&file, 3), rows_of(&after_a_kill(), 1)], [ROWS as usize; 2]);

        disk.full_for("another file");
        assert!(file.is_writable());
        assert_eq!(disk.unsynced(&path(0)), 0);
        assert_eq!(rows_of(&after_a_kill(), 3), ROWS as usize);
    }
}

#[test]
fn a_start_gives_the_space_of_deleted_rows_back() {
    use quorate_ledger::state::{State, WriteSet};
    let dir = tempfile::tempdir().expect("a directory");
    let folder = || {
        let keys = (&SymmetricKey([1; 32]), &mut ChaCha8Rng::seed_from_u64(1));
        StateFolder::new(|| RealDisk::existing(dir.path()), &Cache::new(4 << 20), keys, false)
    };
    let length = || dir.path().join(path(0)).metadata().expect("the file").len();
    let (first, mut state) = (folder(), State::new());
    state.set_files(Some(first.clone()));
    for deletes in [false, true] {
        let mut writes = WriteSet::new();
        for key in (0..2 * ROWS).map(u32::to_be_bytes) {
            match deletes && key[3] != 0 {
                true => writes.delete("m", key).expect("it fits"),
                false => writes.put("m", key, vec![1; 1000]).expect("it fits"),
            }
        }
        state.apply(&writes);
        state.demand_commit();
        state.keep(None, Default::default(), &[]).expect("written");
    }
    let (digest, before) = (state.digest(), length());
    first.close();
    for _ in 0..2 {
        let next = folder();
        let kept = next.recover(|_| true).expect("the disk works").expect("a whole state");
        assert_eq!(kept.state.digest(), digest);
        assert!(length() < before / 4, "{} of {before}", length());
        next.close();
    }
}
