//! Spreads a commit over time, so that it leaves the processors and the disk to its group.
//!
//! The commit's thread rests between short slices of work. A low priority would not do: the group may have to wait for the
//! commit, and a process without privileges cannot raise a priority again.

use std::thread::{self, ThreadId};
use std::time::{Duration, Instant};

use parking_lot::{Condvar, Mutex};
use quorate_ledger::state::file::URGENT;

/// How long a commit works between two rests: about one time slice of the scheduler.
const SLICE: Duration = Duration::from_millis(3);
/// A commit without urgency rests so many times as long as it has worked. Waits for a processor or the disk count as
/// work, so it takes less of a busy machine.
const REST: u32 = 7;
/// Bounds the rest after a slow sync.
const LONGEST_REST: Duration = Duration::from_millis(200);
/// A commit does not rest for a group whose state has not changed for so long.
const IDLE: Duration = Duration::from_secs(1);

/// A commit that is being written.
#[derive(Default)]
struct Running {
    /// Its thread, and the end of its last rest.
    slice: Option<(ThreadId, Instant)>,
    /// Bytes that the group has changed meanwhile.
    changes: u64,
    last_change: Option<Instant>,
    urgency: u32,
    /// Whether another thread waits for it.
    is_awaited: bool,
    rested: Duration,
}

impl Running {
    fn rest_after(&self, worked: Duration, now: Instant) -> Duration {
        if self.is_awaited || self.last_change.is_none_or(|last| now >= last + IDLE) {
            return Duration::ZERO;
        }
        (worked * REST * URGENT.saturating_sub(self.urgency) / URGENT).min(LONGEST_REST)
    }
}

/// What the thread of a folder's commit shares with the group.
#[derive(Default)]
pub(super) struct Pace {
    running: Mutex<Option<Running>>,
    changed: Condvar,
}

/// Tells the waiting threads that a commit has ended, also by a panic.
struct Ending<'a>(&'a Pace);

impl Drop for Ending<'_> {
    fn drop(&mut self) {
        *self.0.running.lock() = None;
        self.0.changed.notify_all();
    }
}

impl Pace {
    /// Notes that a thread is about to call [`Self::run`].
    pub(super) fn announce(&self) {
        *self.running.lock() = Some(Running::default());
    }

    /// Runs the announced commit on this thread. Returns how long it has taken without its rests.
    pub(super) fn run(&self, commit: impl FnOnce()) -> Duration {
        let _ending = Ending(self);
        let began = Instant::now();
        if let Some(running) = &mut *self.running.lock() {
            running.slice = Some((thread::current().id(), began));
        }
        commit();
        let rested = self.running.lock().as_ref().map(|running| running.rested);
        began.elapsed().saturating_sub(rested.unwrap_or_default())
    }

    /// Rests if a slice is over. Each thread that writes to a file calls it often, and holds no lock that a read needs.
    pub(super) fn step(&self) {
        let mut guard = self.running.lock();
        let Some(running) = &mut *guard else { return };
        let me = thread::current().id();
        let Some((_, since)) = running.slice.filter(|(thread, _)| *thread == me) else {
            // redb has one writer at a time, so this thread may have to wait for the commit.
            drop(guard);
            return self.hurry();
        };
        let now = Instant::now();
        if now < since + SLICE {
            return;
        }
        let rest = running.rest_after(now - since, now);
        if !rest.is_zero() {
            self.changed.wait_for(&mut guard, rest);
        }
        if let Some(running) = &mut *guard {
            running.rested += now.elapsed();
            running.slice = Some((me, Instant::now()));
        }
    }

    pub(super) fn set_urgency(&self, changes: u64, urgency: u32) {
        if let Some(running) = &mut *self.running.lock() {
            running.urgency = urgency;
            if std::mem::replace(&mut running.changes, changes) != changes {
                running.last_change = Some(Instant::now());
            }
        }
    }

    /// Ends all rests of the running commit.
    pub(super) fn hurry(&self) {
        if let Some(running) = &mut *self.running.lock() {
            running.is_awaited = true;
        }
        self.changed.notify_all();
    }

    /// Waits for the running commit. Returns `false` once the deadline has passed.
    pub(super) fn wait_until(&self, deadline: Instant) -> bool {
        self.hurry();
        let mut running = self.running.lock();
        self.changed.wait_while_until(&mut running, |running| running.is_some(), deadline);
        running.is_none() && Instant::now() < deadline
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_commit_rests_only_for_a_busy_group_that_does_not_need_it_yet() {
        let now = Instant::now();
        let busy = |urgency| Running { last_change: Some(now), urgency, ..Running::default() };
        let rests = [0, URGENT / 2, URGENT].map(|urgency| busy(urgency).rest_after(SLICE, now));
        assert_eq!(rests, [SLICE * REST, SLICE * REST / 2, Duration::ZERO]);
        assert!(busy(0).rest_after(SLICE, now + IDLE).is_zero());
        assert!(Running { is_awaited: true, ..busy(0) }.rest_after(SLICE, now).is_zero());
    }

    #[test]
    fn a_second_writer_ends_the_rests() {
        let pace = Pace::default();
        let is_awaited = || pace.running.lock().as_ref().is_some_and(|it| it.is_awaited);
        pace.announce();
        pace.run(|| {
            pace.step();
            assert!(!is_awaited());
            thread::scope(|scope| drop(scope.spawn(|| pace.step())));
            assert!(is_awaited());
        });
    }
}
