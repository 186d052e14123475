//! redb's readers write pages while a commit does.

use std::sync::mpsc::channel;
use std::thread;
use std::time::Duration;

use parking_lot::RwLock;
use rand_chacha::ChaCha8Rng;
use rand_core::SeedableRng as _;
use redb::StorageBackend as _;

use super::*;
use crate::testing::MemDisk;

/// Room for so many gathered pages.
const ROOM: u64 = 8;

fn open(disk: &MemDisk) -> Backend {
    disk.clone().create_dir_all(DIR).expect("a directory");
    let handle = || -> SharedDisk { Arc::new(RwLock::new(Some(Box::new(disk.clone())))) };
    let sealer = Sealer::new(&SymmetricKey([1; 32]), &mut ChaCha8Rng::seed_from_u64(1));
    let path = format!("{DIR}/0");
    let room = (ROOM * PAGE) as usize;
    let pages = Pages::open([handle(), handle()], Arc::new(sealer), Arc::default(), path, room);
    Backend(Arc::new(pages.expect("it opens")))
}

fn write(backend: &Backend, page: u64, byte: u8) {
    backend.write(page * PAGE, &[byte; PAGE as usize]).expect("written");
}

fn read(backend: &Backend, page: u64) -> u8 {
    let mut found = [0; PAGE as usize];
    backend.read(page * PAGE, &mut found).expect("the page is there");
    found[0]
}

/// A page that a flush discards keeps its earlier version on the disk, whose seal is valid. So nothing would notice the
/// loss, and a stored key could read as absent.
#[test]
fn a_reader_waits_for_a_flush_only_to_replace_a_page_of_its_run_and_no_page_is_lost() {
    let backend = &open(&MemDisk::default());
    write(backend, 1, 1);
    backend.0.flush().expect("written");
    write(backend, 5, 1);
    let slow_disk = backend.0.disk.write();
    let has_overtaken = thread::scope(|scope| {
        scope.spawn(|| backend.0.flush().expect("written"));
        while !backend.0.refused.is_locked() {
            thread::yield_now();
        }
        let (written, was_written) = channel();
        scope.spawn(move || {
            write(backend, 1, 2);
            let _ = written.send(());
            write(backend, 5, 2);
            let _ = written.send(());
        });
        let other_page = was_written.recv_timeout(Duration::from_secs(60));
        // A busy machine can only hide the bug.
        let has_overtaken = was_written.recv_timeout(Duration::from_millis(100)).is_ok();
        drop(slow_disk);
        assert_eq!(other_page, Ok(()), "a page outside the run has waited for the disk");
        has_overtaken
    });
    backend.0.flush().expect("written");
    assert_eq!([read(backend, 1), read(backend, 5)], [2, 2]);
    assert!(!has_overtaken);
}

#[test]
fn a_reader_writes_only_the_pages_in_its_way_and_leaves_a_commit_its_rests() {
    let backend = open(&MemDisk::default());
    let Pages { pace, sealer, .. } = &*backend.0;
    pace.announce();
    pace.run(|| {
        (1..=ROOM).for_each(|page| write(&backend, 2 * page, 1));
        let reader = || [6, 99].into_iter().for_each(|page| write(&backend, page, 2));
        thread::scope(|scope| drop(scope.spawn(reader)));
        assert_eq!(sealer.sealed.load(Relaxed), 2, "the replaced page, and one to make room");
        assert!(!pace.is_awaited());
    });
    assert_eq!([2, 4, 6, 99].map(|page| read(&backend, page)), [1, 1, 2, 2]);
}
