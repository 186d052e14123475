//! Spreads a commit over time, so that it leaves the processors and the disk to its group.
//!
//! A commit earns CPU time at a small constant rate, and in proportion to the group's progress towards its next commit. It
//! rests whenever it has used more than it has earned. Its load is therefore even from the first row to the last, although
//! the cost of a row or a page varies tenfold with the page cache. Elapsed time would be a worse measure of its work,
//! because on a busy machine it is mostly the wait for a CPU.
//!
//! Between the rests, short-lived threads of low priority do the work. The commit's own thread keeps its priority, and takes
//! the work back when the group needs the commit, because a process without privileges cannot raise a priority again.

use std::thread::{self, ThreadId};
use std::time::{Duration, Instant};

use parking_lot::{Condvar, Mutex, MutexGuard};
use quorate_ledger::state::file::URGENT;

use crate::background::{self, BUSY};

/// The CPU time that a commit of 64 MiB usually takes. A commit earns it at a steady rate while its urgency rises.
const USUAL_COST: Duration = Duration::from_millis(1500);
/// On a slow machine a commit earns as much as the previous one used, up to this time. Without the bound, one very large
/// commit would leave the next one unpaced.
const MOST_COST: Duration = Duration::from_secs(6);
/// The length of a rest. A commit earns one or two milliseconds in it, so it works in slices of that length.
const REST: Duration = Duration::from_millis(20);

/// A commit that is being written.
struct Running {
    began: Instant,
    /// The CPU seconds that it earns in each second.
    cpu_share: f64,
    /// The CPU time that it earns by its urgency.
    expected_cost: Duration,
    /// The CPU time that its threads have used while it could yield.
    used: Duration,
    /// The thread that works on it now.
    thread: Option<ThreadId>,
    /// That thread's CPU time at its last step, if the commit could yield then.
    thread_time: Option<Duration>,
    /// Bytes that the group has changed meanwhile.
    changes: u64,
    last_change: Instant,
    urgency: u32,
    /// Whether another thread waits for it.
    is_awaited: bool,
    /// Its rests, and the time that its threads of low priority have spent without a CPU.
    rested: Duration,
}

impl Running {
    /// The group counts as busy at first, because it reports its first change only after its next block.
    const fn new(now: Instant, cpu_share: f64, expected_cost: Duration) -> Self {
        Self {
            began: now,
            cpu_share,
            expected_cost,
            used: Duration::ZERO,
            thread: None,
            thread_time: None,
            changes: 0,
            last_change: now,
            urgency: 0,
            is_awaited: false,
            rested: Duration::ZERO,
        }
    }

    /// Whether the group is busy, and does not need the commit yet.
    fn can_yield(&self, now: Instant) -> bool {
        now < self.last_change + BUSY && !self.is_awaited && self.urgency < URGENT
    }

    fn must_rest(&self, now: Instant) -> bool {
        self.can_yield(now) && self.used > self.earned(now)
    }

    /// The urgency must be below [`URGENT`].
    fn earned(&self, now: Instant) -> Duration {
        let urgency = f64::from(self.urgency) / f64::from(URGENT);
        // This is almost linear up to two thirds, and has no bound, so a commit of any cost ends before it is urgent.
        let progress = urgency / (1.0 - urgency.powi(8));
        (now - self.began).mul_f64(self.cpu_share) + self.expected_cost.mul_f64(progress)
    }
}

/// What the thread of a folder's commit shares with the group.
#[derive(Default)]
pub(super) struct Pace {
    running: Mutex<Option<Running>>,
    /// The CPU time of the previous commit.
    last_cost: Mutex<Duration>,
    changed: Condvar,
}

/// Tells the waiting threads that a commit has ended, also by a panic.
struct Ending<'a>(&'a Pace);

impl Drop for Ending<'_> {
    fn drop(&mut self) {
        if let Some(ended) = self.0.running.lock().take() {
            *self.0.last_cost.lock() = ended.used;
        }
        self.0.changed.notify_all();
    }
}

impl Pace {
    /// Notes that a thread is about to call [`Self::run`].
    pub(super) fn announce(&self) {
        let expected_cost = (*self.last_cost.lock()).clamp(USUAL_COST, MOST_COST);
        let running = Running::new(Instant::now(), background::cpu_share(), expected_cost);
        *self.running.lock() = Some(running);
    }

    /// Runs the announced commit on this thread. Returns how long it has taken without its rests.
    pub(super) fn run(&self, commit: impl FnOnce()) -> Duration {
        let _ending = Ending(self);
        let began = Instant::now();
        self.take_over();
        commit();
        began.elapsed().saturating_sub(self.rested())
    }

    pub(super) fn is_running(&self) -> bool {
        self.running.lock().is_some()
    }

    fn rested(&self) -> Duration {
        self.running.lock().as_ref().map_or(Duration::ZERO, |running| running.rested)
    }

    /// Makes this thread the one that works on the commit.
    fn take_over(&self) {
        if let Some(running) = &mut *self.running.lock() {
            running.thread = Some(thread::current().id());
            running.thread_time = None;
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
            self.step();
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

    /// Counts this thread's CPU time, and rests until the commit has earned it. Each thread that commits to a file calls it
    /// often, and holds no lock that a read needs.
    pub(super) fn step(&self) {
        let mut guard = self.running.lock();
        let Some(running) = &mut *guard else { return };
        if running.thread != Some(thread::current().id()) {
            // redb has one writer at a time, so this thread may have to wait for the commit.
            drop(guard);
            return self.hurry();
        }
        let before = running.thread_time.take();
        if !running.can_yield(Instant::now()) {
            return;
        }
        let thread_time = MutexGuard::unlocked(&mut guard, background::cpu_time);
        if let Some(running) = &mut *guard {
            running.used += thread_time.saturating_sub(before.unwrap_or(thread_time));
            running.thread_time = Some(thread_time);
        }
        while guard.as_ref().is_some_and(|running| running.must_rest(Instant::now())) {
            let began = Instant::now();
            self.changed.wait_for(&mut guard, REST);
            if let Some(running) = &mut *guard {
                running.rested += began.elapsed();
            }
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
            running.last_change = Instant::now() + Duration::from_hours(24);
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
                running.last_change = Instant::now();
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

    const COST: Duration = Duration::from_secs(2);

    #[test]
    fn a_commit_rests_only_for_a_busy_group_that_does_not_need_it_yet() {
        let now = Instant::now();
        let ahead = || Running { used: COST, ..Running::new(now, 0.0, COST) };
        assert!(ahead().must_rest(now), "it rests before the group has reported a change");
        assert!(!ahead().must_rest(now + BUSY));
        assert!(!Running { urgency: URGENT, ..ahead() }.must_rest(now));
        assert!(!Running { is_awaited: true, ..ahead() }.must_rest(now));
        assert!(!Running { used: Duration::ZERO, ..ahead() }.must_rest(now));
    }

    #[test]
    fn a_commit_earns_cpu_time_evenly_and_without_bound_just_before_it_is_urgent() {
        let now = Instant::now();
        let earned = |urgency| Running { urgency, ..Running::new(now, 0.0, COST) }.earned(now);
        for tenth in 0..6 {
            let gained = earned((tenth + 1) * URGENT / 10) - earned(tenth * URGENT / 10);
            assert!((COST / 11..COST / 9).contains(&gained), "{tenth}: {gained:?}");
        }
        assert!(earned(URGENT - 1) > 1000 * COST);
    }

    #[test]
    fn a_commit_ends_also_beside_a_group_that_changes_little() {
        let now = Instant::now();
        assert_eq!(Running::new(now, 0.25, COST).earned(now + 4 * COST), COST);
    }

    #[test]
    fn a_commit_expects_to_cost_as_much_as_the_previous_one_within_bounds() {
        let pace = Pace::default();
        let commit = |cost| {
            pace.announce();
            let mut expected = Duration::ZERO;
            pace.run(|| {
                let mut guard = pace.running.lock();
                let running = guard.as_mut().expect("it runs");
                expected = running.expected_cost;
                running.used = cost;
            });
            expected
        };
        let expected = [2 * USUAL_COST, 2 * MOST_COST, Duration::ZERO, Duration::ZERO].map(commit);
        assert_eq!(expected, [USUAL_COST, 2 * USUAL_COST, MOST_COST, USUAL_COST]);
    }

    #[test]
    fn cpu_time_counts_only_while_the_commit_can_yield() {
        const WORK: Duration = Duration::from_millis(5);
        beside_busy_group(|pace| {
            let used_after_work = |urgency| {
                pace.set_urgency(0, urgency);
                let steps = std::iter::once_with(|| {
                    pace.step();
                    let began = background::cpu_time();
                    while background::cpu_time() < began + WORK {}
                    pace.step();
                    Ok::<_, ()>(())
                });
                assert_eq!(pace.perform(steps), Ok(()));
                pace.running.lock().as_ref().expect("it runs").used
            };
            assert_eq!(used_after_work(URGENT), Duration::ZERO);
            // The commit still yields, but it never rests.
            assert!(used_after_work(URGENT - 1) >= WORK);
        });
    }

    #[cfg(target_os = "linux")]
    #[test]
    fn the_steps_of_a_commit_that_can_yield_run_at_low_priority() {
        let priority = || rustix::process::getpriority_process(None);
        let own = priority();
        beside_busy_group(|pace| {
            pace.set_urgency(0, URGENT - 1);
            let steps = std::iter::once_with(|| match priority() {
                Ok(background::NICE) => Ok(()),
                other => Err(other),
            });
            assert_eq!(pace.perform(steps), Ok(()));
        });
        assert_eq!(priority(), own);
    }

    #[test]
    fn a_second_writer_ends_the_rests() {
        let pace = Pace::default();
        pace.announce();
        pace.run(|| {
            pace.step();
            assert!(!pace.is_awaited());
            thread::scope(|scope| drop(scope.spawn(|| pace.step())));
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
                    pace.step();
                    Ok::<_, ()>(())
                });
                assert_eq!(pace.perform(steps), Ok(()));
                pace.step();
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
