//! Stops and kills of a state whose commits another thread writes.

use std::time::Duration;

use quorate_crypto::hash::Digest;
use quorate_ledger::encoding::ids::BlockId;
use quorate_ledger::state::{State, WriteSet};

use super::*;

/// Bytes that each block writes. A state has eight such values.
const VALUE: usize = 48 << 10;
/// A cache in which that state has a file, and is not short of memory.
const TIGHT: u64 = 768 << 10;
/// A cache in which it is small.
const AMPLE: u64 = 1 << 30;
const LONG: Duration = Duration::from_secs(3600);

struct Member {
    cache: Arc<Cache>,
    folder: Closer,
    state: State,
    head: u64,
}

impl Member {
    fn start(disk: &MemDisk, cache: u64) -> Self {
        let cache = Cache::new(cache);
        let keys = (&SymmetricKey([1; 32]), &mut ChaCha8Rng::seed_from_u64(1));
        let folder = StateFolder::new(|| disk.clone(), &cache, keys, true);
        let kept = folder.recover(|_| true).expect("the disk works");
        let (head, mut state) = kept.map(|kept| (kept.block.0.0, kept.state)).unwrap_or_default();
        state.set_files(Some(folder.clone()));
        Self { cache, folder: Closer(folder), state, head }
    }

    fn keep(&mut self) {
        self.state.keep(None, (BlockId(self.head), Digest::default()), &[]).expect("written");
    }

    fn execute(&mut self, blocks: u64) {
        for _ in 0..blocks {
            self.keep();
            self.head += 1;
            let mut writes = WriteSet::new();
            writes.put("m", [self.head as u8 % 8], vec![self.head as u8; VALUE]).expect("it fits");
            self.state.apply(&writes);
        }
    }

    fn stop(&mut self, within: Duration) {
        self.cache.stop_by(Instant::now() + within);
        self.state.announce_stop();
        self.keep();
    }
}

#[test]
fn a_start_after_a_stop_has_the_last_block_and_a_small_state_runs_without_its_file() {
    for cache in [TIGHT, AMPLE] {
        let disk = MemDisk::default();
        let mut first = Member::start(&disk, cache);
        first.execute(30);
        first.stop(LONG);
        let digest = first.state.digest();
        drop(first);
        let mut second = Member::start(&disk, cache);
        assert_eq!((second.head, second.state.digest()), (30, digest));
        assert_eq!(second.state.has_file(), cache == TIGHT);
        let before = disk.changes();
        second.stop(LONG);
        assert_eq!(disk.changes(), before, "an unchanged state needs no commit");
    }
}

#[test]
fn a_stop_waits_for_no_commit_beyond_its_deadline_and_the_commit_before_stays() {
    let disk = MemDisk::default();
    let mut first = Member::start(&disk, TIGHT);
    first.execute(30);
    first.stop(LONG);
    drop(first);
    let mut second = Member::start(&disk, TIGHT);
    second.execute(1);
    let (release, released) = std::sync::mpsc::channel();
    second.folder.0.begin(Box::new(move || released.recv().expect("the stop has returned")));
    second.stop(Duration::from_millis(10));
    release.send(()).expect("the commit still runs");
    drop(second);
    assert_eq!(Member::start(&disk, TIGHT).head, 30);
}

#[test]
#[ignore = "slow"]
fn a_stop_does_not_rewrite_a_small_state_to_save_a_start_little_work() {
    let disk = MemDisk::default();
    let mut first = Member::start(&disk, AMPLE);
    let mut writes = WriteSet::new();
    (0..36).for_each(|key| writes.put("large", [key], vec![key; 1 << 20]).expect("it fits"));
    first.state.apply(&writes);
    first.execute(1);
    first.stop(LONG);
    drop(first);
    // Both backlogs exceed 1 MiB, but only the second exceeds a 32nd of the state.
    for (blocks, head) in [(22, 1), (26, 27)] {
        let mut member = Member::start(&disk, AMPLE);
        assert_eq!(member.head, 1);
        member.execute(blocks);
        member.stop(LONG);
        drop(member);
        assert_eq!(Member::start(&disk, AMPLE).head, head);
    }
}

#[test]
fn a_running_commit_keeps_its_pace_at_one_snapshot_and_hurries_at_the_second() {
    let disk = MemDisk::default();
    let mut member = Member::start(&disk, 8 << 20);
    let mut writes = WriteSet::new();
    (0..4).for_each(|key| writes.put("large", [key], vec![key; 1 << 20]).expect("it fits"));
    member.state.apply(&writes);
    member.keep();
    let folder = Arc::clone(&member.folder.0);
    folder.wait();
    member.execute(1);

    let slow_disk = folder.disk.write();
    member.state.add_backlog(1 << 30);
    member.keep();
    let urgencies = [(); 2].map(|()| {
        member.state.demand_commit();
        member.keep();
        folder.pace.urgency()
    });
    drop(slow_disk);
    assert_eq!(urgencies, [Some(0), Some(quorate_ledger::state::file::URGENT)]);

    member.head = 2;
    for _ in 0..2 {
        folder.wait();
        member.keep();
    }
    assert_eq!(folder.pace.urgency(), None, "one further commit has met both demands");
    assert_eq!(Member::start(&disk.copy(), 8 << 20).head, 2);
}

/// Overwritten rows take no further memory, so only the backlog holds this group back.
#[test]
fn a_start_after_a_kill_executes_at_most_two_backlogs_again() {
    let disk = MemDisk::default();
    let mut member = Member::start(&disk, TIGHT);
    let backlog = member.folder.0.allowance() / 3 * 8 / VALUE as u64 + 1;
    for _ in 0..4 {
        member.execute(3 * backlog);
        let again = member.head - Member::start(&disk.copy(), TIGHT).head;
        assert!(again <= 2 * backlog, "{again} blocks, and a backlog has {backlog}");
    }
}
