//! Decides when time alone makes a commit due.
//!
//! A commit rewrites two pages for each changed key, which costs more than executing its write. So a busy group commits
//! rarely, and many writes share a page. A group that pauses commits at once, and a start has nothing to execute again.
//! After a long commit it waits in proportion, so that a load in bursts does not pay for one with each burst.

use std::time::{Duration, Instant};

/// The shortest time between two commits that time makes due.
const SHORTEST: Duration = Duration::from_secs(5);
/// The longest time that changes wait while the group takes turns.
const LONGEST: Duration = Duration::from_secs(300);
/// Commits that a pause makes due take at most one part in so many of the time.
const SHARE: u32 = 20;
/// A group pauses when its state has not changed for so long.
const PAUSE: Duration = Duration::from_secs(2);

pub(super) struct Schedule {
    committed: Instant,
    /// How long that commit has taken without its rests.
    took: Duration,
    /// The time of the last question, and its bytes.
    asked: (Instant, u64),
    changed: Instant,
}

impl Schedule {
    pub(super) const fn after_commit(now: Instant) -> Self {
        Self { committed: now, took: Duration::ZERO, asked: (now, 0), changed: now }
    }

    /// Call it when the commit is on the disk.
    pub(super) const fn finish(&mut self, took: Duration) {
        self.took = took;
    }

    /// Call it before each turn, with the bytes of the changes since the last commit.
    pub(super) fn is_due(&mut self, now: Instant, uncommitted: u64) -> bool {
        let (last_turn, before) = std::mem::replace(&mut self.asked, (now, uncommitted));
        if uncommitted != before {
            self.changed = last_turn;
        }
        let after_pause = (self.took * SHARE).clamp(SHORTEST, LONGEST);
        now >= self.committed + if now >= self.changed + PAUSE { after_pause } else { LONGEST }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_busy_group_commits_rarely_and_one_that_pauses_at_its_next_turn() {
        let start = Instant::now();
        let at = |seconds| start + Duration::from_secs(seconds);
        let mut busy = Schedule::after_commit(start);
        assert_eq!((1..).find(|second| busy.is_due(at(*second), *second)), Some(300));
        let mut pausing = Schedule::after_commit(start);
        assert!(!pausing.is_due(at(1), 10) && !pausing.is_due(at(4), 20));
        assert!(pausing.is_due(at(9), 30));
    }

    #[test]
    fn bursts_share_a_commit_that_takes_long() {
        let start = Instant::now();
        let at = |seconds| start + Duration::from_secs(seconds);
        let mut bursts = Schedule::after_commit(start);
        bursts.finish(Duration::from_secs(4));
        assert_eq!((1..).find(|burst| bursts.is_due(at(10 * *burst), *burst)), Some(8));
    }
}
