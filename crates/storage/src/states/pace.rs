//! Spreads a commit over time, so that it leaves the processors and the disk to its group.
//!
//! The commit's thread rests after each slice of bytes. Elapsed time would be a worse measure of its work, because on a busy
//! machine it is mostly the wait for a CPU.
//!
//! Between the rests, short-lived threads of low priority do the work. The commit's own thread keeps its priority, and takes
//! the work back when the group needs the commit, because a process without privileges cannot raise a priority again.

use std::thread::{self, ThreadId};
use std::time::{Duration, Instant};

use parking_lot::{Condvar, Mutex};
use quorate_ledger::state::file::URGENT;

use crate::background;

/// Bytes that a commit writes between two rests. They take about a millisecond of CPU time.
const SLICE: usize = 384 << 10;
/// The rest after a slice, for a commit without urgency. It shrinks with the square of the time that is left. Under a
/// steady load a commit then uses more than half of the time until the next one, and its costly beginning is slowest.
const REST: Duration = Duration::from_millis(40);
/// Bounds the rest after many bytes at once, so that the commit follows a rising urgency.
const LONGEST_REST: Duration = Duration::from_millis(200);
/// A commit does not rest for a group whose state has not changed for so long.
const IDLE: Duration = Duration::from_secs(1);

/// A commit that is being written.
#[derive(Default)]
struct Running {
    /// The thread that works on it now.
    thread: Option<ThreadId>,
    /// Bytes that it has written since its last rest.
    written: usize,
    /// Bytes that the group has changed meanwhile.
    changes: u64,
    last_change: Option<Instant>,
    urgency: u32,
    /// Whether another thread waits for it.
    is_awaited: bool,
    /// Its rests, and the time that its threads of low priority have spent without a CPU.
    rested: Duration,
}

impl Running {
    /// Whether the group is busy, and does not need the commit yet.
    fn can_yield(&self, now: Instant) -> bool {
        let is_busy = self.last_change.is_some_and(|at| now < at + IDLE);
        is_busy && !self.is_awaited && self.urgency < URGENT
    }

    /// Counts written bytes, and returns the rest that is due.
    fn rest_after(&mut self, bytes: usize, now: impl FnOnce() -> Instant) -> Duration {
        self.written += bytes;
        let slices = u32::try_from(self.written / SLICE).unwrap_or(u32::MAX);
        self.written %= SLICE;
        if slices == 0 || self.is_awaited || self.last_change.is_none_or(|at| now() >= at + IDLE) {
            return Duration::ZERO;
        }
        let left = URGENT.saturating_sub(self.urgency);
        (REST * slices * left.pow(2) / URGENT.pow(2)).min(LONGEST_REST)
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
        self.take_over();
        commit();
        began.elapsed().saturating_sub(self.rested())
    }

    fn rested(&self) -> Duration {
        self.running.lock().as_ref().map_or(Duration::ZERO, |running| running.rested)
    }

    /// Makes this thread the one that works on the commit.
    fn take_over(&self) {
        if let Some(running) = &mut *self.running.lock() {
            running.thread = Some(thread::current().id());
        }
    }

    /// Whether this thread works on a commit that can yield to its group.
    pub(super) fn can_yield(&self) -> bool {
        self.running.lock().as_ref().is_some_and(|running| {
            running.thread == Some(thread::current().id()) && running.can_yield(Instant::now())
        })
    }

    /// Performs all `steps`, up to the first that fails. A thread of low priority performs them for as long as the commit can
    /// yield, and this thread performs the rest. Each step must be short, because the group may have to wait for one.
    pub(super) fn perform<E: Send>(
        &self,
        steps: impl Iterator<Item = Result<(), E>> + Send,
    ) -> Result<(), E> {
        let mut steps = steps.fuse();
        if self.can_yield() {
            let began = Instant::now();
            let rested = self.rested();
            let outcome = background::run("pages", || {
                self.take_over();
                std::iter::from_fn(|| self.can_yield().then(|| steps.next())?).collect()
            });
            self.take_over();
            let (result, cpu_time) = outcome.unwrap_or((Ok(()), Duration::ZERO));
            // Otherwise the commit would seem expensive, and the schedule would postpone the next one.
            if let Some(running) = &mut *self.running.lock() {
                running.rested = rested + began.elapsed().saturating_sub(cpu_time);
            }
            result?;
        }
        steps.collect()
    }

    /// Counts written bytes, and rests if a slice is full. Each thread that commits to a file calls it often, and holds no
    /// lock that a read needs.
    pub(super) fn step(&self, bytes: usize) {
        let mut guard = self.running.lock();
        let Some(running) = &mut *guard else { return };
        if running.thread != Some(thread::current().id()) {
            // redb has one writer at a time, so this thread may have to wait for the commit.
            drop(guard);
            return self.hurry();
        }
        let rest = running.rest_after(bytes, Instant::now);
        if rest.is_zero() {
            return;
        }
        let began = Instant::now();
        self.changed.wait_for(&mut guard, rest);
        if let Some(running) = &mut *guard {
            running.rested += began.elapsed();
        }
    }

    /// Whether the rests of the running commit have ended.
    #[cfg(test)]
    pub(super) fn is_awaited(&self) -> bool {
        self.running.lock().as_ref().is_some_and(|it| it.is_awaited)
    }

    /// Makes the group count as busy for the rest of the running commit, however slow the machine is.
    #[cfg(test)]
    pub(super) fn keep_busy(&self) {
        if let Some(running) = &mut *self.running.lock() {
            running.last_change = Some(Instant::now() + Duration::from_hours(24));
        }
    }

    /// The urgency of the running commit.
    #[cfg(test)]
    pub(super) fn urgency(&self) -> Option<u32> {
        self.running.lock().as_ref().map(|it| it.urgency)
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
        let rests = [0, URGENT / 2, URGENT].map(|urgency| busy(urgency).rest_after(SLICE, || now));
        assert_eq!(rests, [REST, REST / 4, Duration::ZERO]);
        assert!(busy(0).rest_after(SLICE, || now + IDLE).is_zero());
        assert!(Running { is_awaited: true, ..busy(0) }.rest_after(SLICE, || now).is_zero());
    }

    #[test]
    fn rests_depend_on_the_bytes_and_not_on_how_long_they_took() {
        let now = Instant::now();
        let mut running = Running { last_change: Some(now), ..Running::default() };
        let rests = [SLICE / 2, SLICE / 2, 3 * SLICE, 1000 * SLICE]
            .map(|bytes| running.rest_after(bytes, || now + IDLE / 2));
        assert_eq!(rests, [Duration::ZERO, REST, 3 * REST, LONGEST_REST]);
    }

    #[test]
    fn a_second_writer_ends_the_rests() {
        let pace = Pace::default();
        pace.announce();
        pace.run(|| {
            pace.step(1);
            assert!(!pace.is_awaited());
            thread::scope(|scope| drop(scope.spawn(|| pace.step(1))));
            assert!(pace.is_awaited());
        });
    }

    /// Runs `commit` as the commit of a busy group.
    fn beside_busy_group(commit: impl FnOnce(&Pace)) {
        let pace = Pace::default();
        pace.announce();
        pace.keep_busy();
        pace.run(|| commit(&pace));
    }

    #[test]
    fn the_commits_own_thread_takes_over_after_the_step_in_which_the_group_needs_it() {
        let needs: [fn(&Pace); 2] = [Pace::hurry, |pace| pace.set_urgency(0, URGENT)];
        for need in needs {
            beside_busy_group(|pace| {
                let own = thread::current().id();
                let mut on_own_thread = Vec::new();
                let steps = (0..4).map(|step| {
                    on_own_thread.push(thread::current().id() == own);
                    if step == 1 {
                        need(pace);
                    }
                    Ok::<_, ()>(())
                });
                assert_eq!(pace.perform(steps), Ok(()));
                assert_eq!(on_own_thread, [false, false, true, true]);
            });
        }
    }

    #[test]
    fn the_thread_of_low_priority_is_no_second_writer_and_a_second_writer_gets_none() {
        beside_busy_group(|pace| {
            let write = || {
                let own = thread::current().id();
                let mut is_on_own_thread = false;
                let steps = std::iter::once_with(|| {
                    is_on_own_thread = thread::current().id() == own;
                    pace.step(1);
                    Ok::<_, ()>(())
                });
                assert_eq!(pace.perform(steps), Ok(()));
                pace.step(1);
                is_on_own_thread
            };
            assert!(!write());
            assert!(!pace.is_awaited());
            thread::scope(|scope| drop(scope.spawn(|| assert!(write()))));
            assert!(pace.is_awaited());
        });
    }

    #[test]
    fn time_that_the_thread_of_low_priority_spends_without_a_cpu_counts_as_rest() {
        beside_busy_group(|pace| {
            let steps = std::iter::once_with(|| {
                thread::sleep(Duration::from_millis(20));
                Ok::<_, ()>(())
            });
            assert_eq!(pace.perform(steps), Ok(()));
            assert!(!pace.rested().is_zero());
        });
    }

    #[test]
    fn a_failed_step_is_the_last_and_a_panic_keeps_its_message() {
        beside_busy_group(|pace| {
            let mut steps = [Ok(()), Err("full"), Ok(())].into_iter();
            assert_eq!(pace.perform(&mut steps), Err("full"));
            assert_eq!(steps.len(), 1);

            let lost = || -> Result<(), ()> { std::panic::resume_unwind(Box::new("lost")) };
            let perform = std::panic::AssertUnwindSafe(|| pace.perform(std::iter::once_with(lost)));
            let panic = std::panic::catch_unwind(perform).expect_err("it is passed on");
            assert_eq!(panic.downcast_ref(), Some(&"lost"));
        });
    }
}
