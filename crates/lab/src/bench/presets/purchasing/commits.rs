//! Finds the commits of the states' files. A node starts a thread for each.

use std::cell::RefCell;
use std::collections::HashMap;
use std::convert::Infallible;
use std::ops::Range;
use std::path::PathBuf;
use std::time::Duration;

use tokio::time::{Instant, sleep};

/// The name that `quorate_storage::states` gives that thread.
const THREAD: &str = "state";
const POLL: Duration = Duration::from_millis(250);
/// Commits within this time count as one, because the nodes do not begin at the same moment.
const GAP: Duration = Duration::from_secs(2);

/// The times during which any node has committed.
#[derive(Default)]
pub struct Commits(RefCell<Vec<Range<Instant>>>);

/// How often each thread, by its folder, has had another name than [`THREAD`]. Reading all names at each poll would take
/// processor time from the nodes.
#[derive(Default)]
struct OtherThreads(HashMap<PathBuf, u8>);

impl OtherThreads {
    /// A new thread has its parent's name until it runs, so one look is not enough.
    const LOOKS: u8 = 3;

    fn finds_commit(&mut self, pids: &[u32]) -> bool {
        let (earlier, mut is_committing) = (std::mem::take(&mut self.0), false);
        let lists =
            pids.iter().filter_map(|pid| std::fs::read_dir(format!("/proc/{pid}/task")).ok());
        for thread in lists.flatten().flatten().map(|entry| entry.path()) {
            let looks = earlier.get(&thread).copied().unwrap_or_default();
            let name = || std::fs::read_to_string(thread.join("comm"));
            if looks < Self::LOOKS && name().is_ok_and(|name| name.trim() == THREAD) {
                is_committing = true;
            } else {
                self.0.insert(thread, looks.saturating_add(1));
            }
        }
        is_committing
    }
}

impl Commits {
    pub async fn follow(&self, pids: &[u32]) -> Infallible {
        let mut threads = OtherThreads::default();
        loop {
            if threads.finds_commit(pids) {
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

    /// Whether a commit has begun and ended within this time.
    pub fn has_whole_one_in(&self, time: &Range<Instant>) -> bool {
        self.0.borrow().iter().any(|span| time.start < span.start && span.end + GAP < time.end)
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
    fn a_commit_is_found_at_each_poll_while_its_thread_runs() {
        let (mut threads, pids) = (OtherThreads::default(), [std::process::id()]);
        threads.finds_commit(&pids);
        let polls = move || (0..=2 * OtherThreads::LOOKS).all(|_| threads.finds_commit(&pids));
        let commit = std::thread::Builder::new().name(THREAD.to_owned()).spawn(polls);
        assert!(commit.expect("a thread starts").join().expect("it ends"));
    }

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
        let loads = [(5, 20), (11, 20), (5, 14), (20, 31)];
        let whole = loads.map(|(began, ended)| commits.has_whole_one_in(&(at(began)..at(ended))));
        assert_eq!(whole, [true, false, false, false]);
    }
}
