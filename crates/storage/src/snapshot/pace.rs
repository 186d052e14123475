//! Spreads a large snapshot over time, so that it leaves the CPUs to its group.
//!
//! All members store a snapshot after the same block, and commit their state at the same time. A low priority alone would
//! still give that work a large share of each machine, because a group's threads often wait for each other. The snapshot
//! therefore works only between commits, and at about their rate.

use std::time::{Duration, Instant};

use crate::background::BUSY;
use crate::states::Commits;

/// A state with fewer bytes is stored at full speed, which takes about half a second of CPU time.
pub(crate) const LEAST_PACED: u64 = 64 << 20;

/// Between commits, a snapshot writes at least so many bytes for each byte of blocks that the ledger gains. The next one is
/// due after about half the state's bytes at the earliest, so a group without commits never overtakes this one.
const LEAD: u64 = 4;

/// A snapshot is paced during at most so many commits that begin after it. Its copy of the state keeps old rows in memory, and
/// prevents the state's file from reusing any page, so each commit makes the file grow.
const MOST_COMMITS: u64 = 2;

/// What the thread of a snapshot knows about its group.
#[derive(Debug)]
pub(super) struct Pace {
    /// The share of a CPU that the snapshot may always use.
    cpu_share: f64,
    /// Bytes of blocks that the ledger has gained between commits since the snapshot began.
    appended: u64,
    last_append: Instant,
    /// How many commits of the state had begun before the snapshot.
    commits_before: u64,
    is_committing: bool,
    is_hurried: bool,
}

impl Pace {
    /// The pace for a state of `size` bytes.
    pub(super) const fn new(now: Instant, cpu_share: f64, size: u64, commits_before: u64) -> Self {
        Self {
            cpu_share,
            appended: 0,
            last_append: now,
            commits_before,
            is_committing: false,
            is_hurried: size < LEAST_PACED,
        }
    }

    /// Notes that the ledger has gained blocks of so many `bytes`.
    pub(super) const fn note_blocks(&mut self, now: Instant, bytes: u64, commits: Commits) {
        self.is_hurried |= commits.begun > self.commits_before + MOST_COMMITS;
        self.is_committing = commits.is_running;
        if !commits.is_running {
            self.appended += bytes;
        }
        self.last_append = now;
    }

    /// Ends all rests.
    pub(super) const fn hurry(&mut self) {
        self.is_hurried = true;
    }

    #[cfg(test)]
    pub(super) const fn is_hurried(&self) -> bool {
        self.is_hurried
    }

    fn can_yield(&self, now: Instant) -> bool {
        !self.is_hurried && now < self.last_append + BUSY
    }

    /// Whether the snapshot has to wait for the end of a commit.
    pub(super) fn yields_to_commit(&self, now: Instant) -> bool {
        self.is_committing && self.can_yield(now)
    }

    /// The rest after work of `cpu_time`, for a snapshot that has written `written` bytes so far.
    pub(super) fn rest(&self, now: Instant, written: u64, cpu_time: Duration) -> Duration {
        let is_behind = written < self.appended.saturating_mul(LEAD);
        if !self.can_yield(now) || is_behind {
            return Duration::ZERO;
        }
        // A longer rest would delay the snapshot when the group needs it or becomes idle.
        cpu_time.mul_f64(1.0 / self.cpu_share - 1.0).min(BUSY)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const WORK: Duration = Duration::from_millis(10);

    #[test]
    fn a_large_snapshot_keeps_to_its_share_while_it_is_ahead_of_the_ledger() {
        let now = Instant::now();
        let mut pace = Pace::new(now, 0.25, LEAST_PACED, 0);
        pace.note_blocks(now, 100, Commits::default());
        assert_eq!(pace.rest(now, 100 * LEAD, WORK), 3 * WORK);
        assert_eq!(pace.rest(now, 100 * LEAD, 1000 * WORK), BUSY);
        assert_eq!(pace.rest(now, 100 * LEAD - 1, WORK), Duration::ZERO);
    }

    #[test]
    fn a_snapshot_hurries_before_a_third_commit_makes_the_file_grow() {
        let now = Instant::now();
        let mut pace = Pace::new(now, 0.25, LEAST_PACED, 7);
        pace.note_blocks(now, 0, Commits { begun: 9, is_running: true });
        assert!(!pace.is_hurried());
        pace.note_blocks(now, 0, Commits { begun: 10, is_running: true });
        assert!(pace.is_hurried() && !pace.yields_to_commit(now));
    }

    #[test]
    fn a_snapshot_waits_for_the_commit_of_a_busy_group_and_does_not_catch_up_afterwards() {
        let now = Instant::now();
        let mut pace = Pace::new(now, 0.25, LEAST_PACED, 0);
        pace.note_blocks(now, 1000, Commits { begun: 1, is_running: true });
        assert!(pace.yields_to_commit(now));
        assert!(!pace.yields_to_commit(now + BUSY));
        pace.note_blocks(now, 1, Commits { begun: 1, is_running: false });
        assert!(!pace.yields_to_commit(now));
        assert_eq!(pace.rest(now, LEAD, WORK), 3 * WORK);
    }

    #[test]
    fn a_snapshot_runs_at_full_speed_if_it_is_small_or_hurried_or_its_group_is_idle() {
        let now = Instant::now();
        assert!(Pace::new(now, 0.25, LEAST_PACED - 1, 0).rest(now, 1, WORK).is_zero());
        let mut pace = Pace::new(now, 0.25, LEAST_PACED, 0);
        assert!(pace.rest(now + BUSY, 1, WORK).is_zero());
        pace.hurry();
        assert!(pace.rest(now, 1, WORK).is_zero());
    }
}
