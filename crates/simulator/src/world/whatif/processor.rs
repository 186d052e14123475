//! Shares the cores of one machine fairly among the threads that have work.
//!
//! A *pool* is a set of threads with one queue of jobs. All running jobs advance at the same speed, which falls when
//! there are more of them than cores. Callers give and get microseconds. Costs and inner times are nanoseconds, so that
//! short jobs add up without rounding.

use std::collections::{BTreeMap, VecDeque};

struct Pool<J> {
    /// The jobs that wait for a thread, with their costs.
    queue: VecDeque<(u64, J)>,
    /// Number of threads.
    width: usize,
    /// Number of threads that have a job.
    active: usize,
    /// The core time of its finished jobs.
    used: u64,
}

struct Running<J> {
    pool: usize,
    job: J,
    /// [`Processor::core_time`] when the job began.
    began: u64,
}

/// Some cores and the threads that they run.
pub(super) struct Processor<J> {
    cores: usize,
    /// The duration of work while all cores are busy, as a multiple of that on a single busy core.
    crowded: f64,
    pools: Vec<Pool<J>>,
    /// By the value of `progress` at which a job ends, and by its number.
    running: BTreeMap<(u64, u64), Running<J>>,
    /// Number of jobs that have begun.
    jobs: u64,
    finished: Vec<J>,
    /// The time up to which the jobs have run.
    now: u64,
    /// The work that a thread would have done if it had never been idle.
    progress: u64,
    /// The core time that such a thread would have used.
    core_time: u64,
    /// The earliest time, in microseconds, at which the caller will come for finished jobs.
    alarm: u64,
}

impl<J> Processor<J> {
    /// A processor with one pool for each number of threads in `widths`. `crowded_percent` is the duration of work
    /// while all cores are busy, in percent of that on a single busy core.
    pub fn new(
        cores: usize,
        crowded_percent: u64,
        widths: impl IntoIterator<Item = usize>,
    ) -> Self {
        let pool = |width| Pool { queue: VecDeque::new(), width, active: 0, used: 0 };
        Self {
            cores,
            crowded: crowded_percent.max(100) as f64 / 100.0,
            pools: widths.into_iter().map(pool).collect(),
            running: BTreeMap::new(),
            jobs: 0,
            finished: Vec::new(),
            now: 0,
            progress: 0,
            core_time: 0,
            alarm: u64::MAX,
        }
    }

    /// The core time that each pool has used so far.
    pub fn used(&self) -> impl Iterator<Item = u64> {
        self.pools.iter().map(|pool| pool.used)
    }

    /// Gives a pool a job. It costs `wake` more if all threads of the pool are asleep.
    pub fn push(&mut self, now: u64, pool: usize, (cost, wake): (u64, u64), job: J) {
        self.run_until(now * 1_000);
        let cost = if self.pools[pool].active == 0 { cost + wake } else { cost };
        self.pools[pool].queue.push_back((cost, job));
        self.begin_next(pool);
    }

    /// Takes the jobs that have ended, in their order.
    pub fn take_finished(&mut self, now: u64) -> Vec<J> {
        self.run_until(now * 1_000);
        if self.alarm <= now {
            self.alarm = u64::MAX;
        }
        std::mem::take(&mut self.finished)
    }

    /// When the caller must next call [`Self::take_finished`]. `None` if a time that it has been told is early enough.
    pub fn new_alarm(&mut self) -> Option<u64> {
        let end = if self.finished.is_empty() { self.next_end()? } else { self.now };
        let alarm = end.div_ceil(1_000);
        (alarm < self.alarm).then(|| {
            self.alarm = alarm;
            alarm
        })
    }

    fn begin_next(&mut self, at: usize) {
        let pool = &mut self.pools[at];
        if pool.active < pool.width
            && let Some((cost, job)) = pool.queue.pop_front()
        {
            pool.active += 1;
            self.jobs += 1;
            let running = Running { pool: at, job, began: self.core_time };
            self.running.insert((self.progress + cost, self.jobs), running);
        }
    }

    /// The share of a core that each running job has, and the work that it does in a nanosecond.
    fn share_and_speed(&self) -> (f64, f64) {
        let threads = self.running.len().max(1);
        let busy = threads.min(self.cores);
        let share = busy as f64 / threads as f64;
        let others = (busy - 1) as f64 / (self.cores - 1).max(1) as f64;
        (share, share / (1.0 + (self.crowded - 1.0) * others))
    }

    fn next_end(&self) -> Option<u64> {
        let ((end, _), _) = self.running.first_key_value()?;
        let (_, speed) = self.share_and_speed();
        Some(self.now + (end.saturating_sub(self.progress) as f64 / speed).round() as u64)
    }

    fn run_until(&mut self, time: u64) {
        while let Some(end) = self.next_end().filter(|end| *end <= time) {
            self.pass_until(end);
            let (_, Running { pool, job, began }) = self.running.pop_first().expect("it ends next");
            self.pools[pool].used += self.core_time - began;
            self.pools[pool].active -= 1;
            self.finished.push(job);
            self.begin_next(pool);
        }
        self.pass_until(time);
    }

    /// Lets time pass in which no job ends.
    fn pass_until(&mut self, time: u64) {
        let ((share, speed), passed) = (self.share_and_speed(), (time - self.now) as f64);
        self.core_time += (passed * share).round() as u64;
        self.progress += (passed * speed).round() as u64;
        self.now = time;
    }
}

#[cfg(test)]
mod tests {
    use super::Processor;

    /// Pushes jobs (microseconds, pool, nanoseconds, name), and returns their names and end times in the order in which
    /// they end.
    fn ends(processor: &mut Processor<char>, jobs: &[(u64, usize, u64, char)]) -> Vec<(char, u64)> {
        let (mut jobs, mut alarms, mut done) = (jobs.iter().peekable(), Vec::new(), Vec::new());
        loop {
            alarms.extend(processor.new_alarm());
            let alarm = alarms.last().copied().unwrap_or(u64::MAX);
            if let Some(&(now, pool, cost, name)) = jobs.next_if(|(now, ..)| *now <= alarm) {
                processor.push(now, pool, (cost, 0), name);
                continue;
            }
            let Some(now) = alarms.pop() else { return done };
            done.extend(processor.take_finished(now).into_iter().map(|name| (name, now)));
            alarms.extend(processor.new_alarm());
            alarms.sort_unstable_by(|a, b| b.cmp(a));
        }
    }

    const MS: u64 = 1_000_000;

    #[test]
    fn threads_of_a_pool_work_side_by_side_as_far_as_cores_reach() {
        let jobs = [(0, 0, MS, 'a'), (0, 0, MS, 'b'), (0, 1, MS, 'c'), (0, 1, MS, 'd')];
        let mut two = Processor::new(2, 100, [1, 2]);
        assert_eq!(ends(&mut two, &jobs), [('a', 1_500), ('c', 1_500), ('d', 1_500), ('b', 2_500)]);
        assert_eq!(two.used().collect::<Vec<_>>(), [2 * MS, 2 * MS]);
    }

    #[test]
    fn work_takes_longer_while_other_cores_are_busy() {
        let two = || Processor::new(2, 200, [1, 1]);
        let together = ends(&mut two(), &[(0, 0, 2 * MS, 'a'), (0, 1, 2 * MS, 'b')]);
        assert_eq!(together, [('a', 4_000), ('b', 4_000)]);
        let in_turn = ends(&mut two(), &[(0, 0, 2 * MS, 'a'), (0, 0, 2 * MS, 'b')]);
        assert_eq!(in_turn, [('a', 2_000), ('b', 4_000)]);
    }

    #[test]
    fn a_long_job_lets_others_in_between() {
        let jobs = [(0, 0, 10 * MS, 'l'), (5_000, 1, MS, 's')];
        assert_eq!(ends(&mut Processor::new(1, 100, [1, 1]), &jobs), [('s', 7_000), ('l', 11_000)]);
    }

    #[test]
    fn what_is_below_a_microsecond_is_not_lost() {
        let done = ends(&mut Processor::new(1, 100, [1]), &[(0, 0, 300, 'x'); 1_000]);
        assert_eq!(done.last(), Some(&('x', 300)));
    }

    #[test]
    fn only_the_job_that_wakes_a_pool_pays_for_that() {
        let mut one = Processor::new(1, 100, [1]);
        ['a', 'b'].into_iter().for_each(|name| one.push(0, 0, (MS, MS), name));
        assert_eq!(ends(&mut one, &[]), [('a', 2_000), ('b', 3_000)]);
    }
}
