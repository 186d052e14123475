//! Finds the commits of the states' files. A node starts a thread for each, also in release 0.5.0.

use std::cell::RefCell;
use std::convert::Infallible;
use std::ops::Range;
use std::time::Duration;

use tokio::time::{Instant, sleep};

use crate::bench::process_usage::named_threads_ns;

/// The name that `quorate_storage::states` gives that thread.
const THREAD: &str = "state";
const POLL: Duration = Duration::from_millis(250);
/// Commits within this time count as one, because the nodes do not begin at the same moment.
const GAP: Duration = Duration::from_secs(2);

/// The times during which any node has committed.
#[derive(Default)]
pub struct Commits(RefCell<Vec<Range<Instant>>>);

fn is_committing(pid: u32) -> bool {
    named_threads_ns(pid, |name| name == THREAD).is_ok_and(|ns| ns > 0)
}

impl Commits {
    pub async fn follow(&self, pids: &[u32]) -> Infallible {
        loop {
            if pids.iter().copied().any(is_committing) {
                self.note(Instant::now());
            }
            sleep(POLL).await;
        }
    }

    fn note(&self, seen: Instant) {
        let mut spans = self.0.borrow_mut();
        match spans.last_mut() {
            Some(last) if seen < last.end + GAP => last.end = seen + POLL,
            _ => spans.push(seen - POLL..seen + POLL),
        }
    }

    /// Whether the newest commit has begun after this moment, and has ended.
    pub fn has_whole_one_after(&self, moment: Instant) -> bool {
        let spans = self.0.borrow();
        spans.last().is_some_and(|last| last.start > moment && last.end + GAP < Instant::now())
    }

    pub fn overlap(&self, time: &Range<Instant>) -> bool {
        self.0.borrow().iter().any(|span| span.start < time.end && time.start < span.end)
    }

    pub fn count(&self) -> usize {
        self.0.borrow().len()
    }

    pub fn length(&self) -> Duration {
        self.0.borrow().iter().map(|span| span.end - span.start).sum()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn close_sightings_are_one_commit_which_touches_each_task_that_is_under_way() {
        let (zero, commits) = (Instant::now(), Commits::default());
        let at = |seconds| zero + Duration::from_secs(seconds);
        for second in [10, 12, 13, 30] {
            commits.note(at(second));
        }
        assert_eq!(commits.count(), 2);
        let tasks = [(1, 9), (9, 11), (9, 20), (15, 29)];
        let touched = tasks.map(|(due, ended)| commits.overlap(&(at(due)..at(ended))));
        assert_eq!(touched, [false, true, true, false]);
    }
}
