//! The result of one load, and the definition of a steady one.

use std::fmt;
use std::ops::Range;
use std::time::Duration;

use tokio::time::Instant;

use super::commits::Commits;
use super::orders::{TASKS_OF_AN_ORDER, Task};
use crate::bench::generator::Outcome;
use crate::bench::measured::{Latencies, ms};
use crate::bench::report::shown;

/// Under a steady load, 99 % of the steps and of the reads succeed within this time, and watchers lag by no more.
pub const DEADLINE: Duration = Duration::from_secs(2);

pub struct Trial {
    /// The time after the warm-up in which tasks became due.
    pub window: Range<Instant>,
    pub outcomes: Vec<Outcome>,
    pub commits: Commits,
    /// The writes that the slowest watcher had got, [`DEADLINE`] after the last answer at the latest.
    pub watched: usize,
}

/// The number of steps that have succeeded.
pub fn written(outcomes: &[Outcome]) -> usize {
    outcomes.iter().filter(|it| it.failure.is_none() && Task::of(it.number).is_step()).count()
}

/// A quantile of the latencies of some tasks, in milliseconds.
pub fn quantile<'a>(outcomes: impl Iterator<Item = &'a Outcome>, share: f64) -> Option<f64> {
    let mut latencies = Latencies::default();
    outcomes.for_each(|it| latencies.push(it.latency()));
    latencies.ms(share)
}

impl Trial {
    /// The tasks of some kinds that became due in the window.
    pub fn offered(&self, is_wanted: fn(Task) -> bool) -> impl Iterator<Item = &Outcome> {
        let in_window = self.outcomes.iter().filter(|it| self.window.contains(&it.due));
        in_window.filter(move |it| is_wanted(Task::of(it.number)))
    }

    pub fn meets_commit(&self, outcome: &Outcome) -> bool {
        self.commits.overlap(&(outcome.due..outcome.ended))
    }

    pub fn failures(&self) -> impl Iterator<Item = &str> {
        self.outcomes.iter().filter_map(|it| it.failure.as_deref())
    }

    /// The number of tasks that have succeeded in the window.
    fn finished(&self) -> usize {
        let in_window = self.outcomes.iter().filter(|it| self.window.contains(&it.ended));
        in_window.filter(|it| it.failure.is_none()).count()
    }

    pub fn orders_per_second(&self) -> f64 {
        let seconds = (self.window.end - self.window.start).as_secs_f64();
        self.finished() as f64 / TASKS_OF_AN_ORDER / seconds
    }

    /// Why the load was not steady; `None` if it was.
    pub fn flaw(&self) -> Option<&'static str> {
        let is_late = |is_wanted: fn(Task) -> bool| {
            quantile(self.offered(is_wanted), 0.99).is_none_or(|p99| p99 > ms(DEADLINE))
        };
        if is_late(Task::is_step) || is_late(|task| !task.is_step()) {
            Some("tasks are late or fail")
        } else if 100 * self.finished() < 95 * self.offered(|_| true).count() {
            Some("the backlog grows")
        } else if 100 * self.watched < 99 * written(&self.outcomes) {
            Some("a watcher lags")
        } else {
            None
        }
    }
}

impl fmt::Display for Trial {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let times = |is_wanted: fn(Task) -> bool| {
            [0.5, 0.99].map(|share| shown(quantile(self.offered(is_wanted), share), 0)).join("/")
        };
        let (steps, reads) = (times(Task::is_step), times(|task| task == Task::Read));
        write!(f, "{:.1} orders a second done; ", self.orders_per_second())?;
        write!(f, "p50/p99 of steps {steps} ms, of reads {reads} ms; ")?;
        write!(f, "commits: {}; {}", self.commits.count(), self.flaw().unwrap_or("steady"))?;
        if let Some(first) = self.failures().next() {
            write!(f, "; {} failed, the first by: {first}", self.failures().count())?;
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Ten seconds with a task in each millisecond, which takes so many milliseconds.
    fn trial(takes: fn(u64) -> u64) -> Trial {
        let zero = Instant::now();
        let at = |ms| zero + Duration::from_millis(ms);
        let outcomes = Vec::from_iter((0..10_000).map(|number| Outcome {
            number,
            due: at(number),
            ended: at(number + takes(number)),
            failure: None,
        }));
        let watched = written(&outcomes);
        Trial { window: at(2500)..at(10_000), outcomes, commits: Commits::default(), watched }
    }

    #[test]
    fn a_load_is_steady_only_if_the_nodes_keep_up_with_all_of_it() {
        assert_eq!(trial(|_| 1500).flaw(), None);
        assert_eq!(trial(|_| 2100).flaw(), Some("tasks are late or fail"));
        assert_eq!(trial(|number| number / 10).flaw(), Some("the backlog grows"));
        assert_eq!(Trial { watched: 4000, ..trial(|_| 10) }.flaw(), Some("a watcher lags"));
        let mut refusing = trial(|_| 10);
        for outcome in refusing.outcomes.iter_mut().step_by(50) {
            outcome.failure = Some("the pool is full".to_owned());
        }
        assert_eq!(refusing.flaw(), Some("tasks are late or fail"));
    }
}
