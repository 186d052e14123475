//! Finds the commits of the states' files by the times of these files, which works with every release.

use std::cell::RefCell;
use std::convert::Infallible;
use std::ops::Range;
use std::path::PathBuf;
use std::time::{Duration, SystemTime};

use tokio::time::{Instant, sleep};

const POLL: Duration = Duration::from_millis(100);
/// A commit counts for so long after its last write, because its sync does not change the file's time.
const SYNC: Duration = Duration::from_secs(1);
/// A write that comes within this time after a commit belongs to it.
const GAP: Duration = Duration::from_secs(2);

/// The times during which any node has committed. Commits that overlap count as one.
#[derive(Default)]
pub struct Commits(RefCell<Vec<Range<Instant>>>);

/// When a file in these directories was last written; `None` if they have no file.
pub fn last_write(dirs: &[PathBuf]) -> Option<SystemTime> {
    let files = dirs.iter().filter_map(|dir| dir.read_dir().ok()).flatten();
    files.filter_map(|file| file.ok()?.metadata().ok()?.modified().ok()).max()
}

impl Commits {
    pub async fn follow(&self, dirs: &[PathBuf]) -> Infallible {
        let mut known = last_write(dirs);
        loop {
            sleep(POLL).await;
            let newest = last_write(dirs);
            if newest > known {
                known = newest;
                self.note_write(Instant::now());
            }
        }
    }

    fn note_write(&self, seen: Instant) {
        let mut spans = self.0.borrow_mut();
        match spans.last_mut() {
            Some(last) if seen < last.end + GAP => last.end = seen + SYNC,
            _ => spans.push(seen - POLL..seen + SYNC),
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
    fn close_writes_are_one_commit_which_touches_each_task_that_is_under_way() {
        let (zero, commits) = (Instant::now(), Commits::default());
        let at = |seconds| zero + Duration::from_secs(seconds);
        for second in [10, 12, 13, 30] {
            commits.note_write(at(second));
        }
        assert_eq!(commits.count(), 2);
        let tasks = [(1, 9), (9, 11), (9, 20), (15, 29)];
        let touched = tasks.map(|(due, ended)| commits.overlap(&(at(due)..at(ended))));
        assert_eq!(touched, [false, true, true, false]);
    }
}
