//! The tables of `bench purchasing`. A figure that a run has not found is `null` in the JSON.

use serde_json::json;

use super::orders::{STATES, Task};
use super::search::Search;
use super::trial::{Trial, quantile};
use crate::bench::report::{Figures, shown};

/// The name in the JSON, the label, and the tasks that count.
type Kind = (&'static str, &'static str, fn(Task) -> bool);

const KINDS: [Kind; 3] = [
    ("step", "a step", Task::is_step),
    ("read", "a proved read", |task| task == Task::Read),
    ("page", "a proved page", |task| task == Task::Page),
];

/// Each list has this program first, and then the earlier one if there is one.
pub struct Results {
    pub searches: Vec<Search>,
    /// The loads at the highest rates that were steady through a commit.
    pub held: Vec<Option<Trial>>,
    /// The orders a second of `turns` and `long`.
    pub half: f64,
    pub turns: Vec<Vec<Trial>>,
    /// This program's load that has waited for a commit.
    pub long: Option<Trial>,
}

/// Sets a field to one or two values with their ratio, and returns the row that shows them.
fn compare(
    figures: &mut Figures,
    (path, label): (&str, &str),
    values: impl IntoIterator<Item = Option<f64>>,
) -> String {
    let mut values = values.into_iter();
    let (value, against) = (values.next().flatten(), values.next().flatten());
    let ratio = value.zip(against).map(|(value, against)| value / against);
    figures.set(path, json!({ "value": value, "against": against, "ratio": ratio }));
    format!("{label} | {} | {} | {}", shown(value, 0), shown(against, 0), shown(ratio, 2))
}

fn latency(trials: &[Trial], kind: fn(Task) -> bool, in_commit: bool, share: f64) -> Option<f64> {
    let outcomes = trials.iter().flat_map(|trial| {
        trial.offered(kind).filter(move |it| trial.meets_commit(it) == in_commit)
    });
    quantile(outcomes, share)
}

fn transactions(orders: f64) -> f64 {
    orders * STATES.len() as f64
}

impl Results {
    pub fn figures(&self) -> Figures {
        let mut figures = Figures::default();
        let (programs, commits) = (self.programs(&mut figures), self.commits(&mut figures));
        let summary = self.summary(&mut figures);
        figures
            .table(["figure", "this program", "the earlier release", "ratio"], programs)
            .table(["this program", "during a commit", "outside one", "ratio"], commits)
            .paragraph(summary)
    }

    fn programs(&self, figures: &mut Figures) -> Vec<String> {
        let steady = self.searches.iter().map(|it| it.steady.map(transactions));
        let unsteady = self.searches.iter().map(|it| it.unsteady.map(transactions));
        let held = || self.held.iter().map(Option::as_ref);
        let done = held().map(|it| Some(transactions(it?.orders_per_second())));
        let p99 = held().map(|it| quantile(it?.offered(Task::is_step), 0.99));
        let mut rows = vec![
            compare(figures, ("steady", "highest steady rate, transactions a second"), steady),
            compare(figures, ("unsteady", "lowest rate that was not steady"), unsteady),
            compare(figures, ("held", "highest rate that is steady through a commit"), done),
            compare(figures, ("held_p99_ms", "p99 of a step in that load, ms"), p99),
        ];
        for (name, label, kind) in KINDS {
            for (percentile, share) in [("p50", 0.5), ("p99", 0.99)] {
                let path = format!("{name}.{percentile}_ms");
                let label = format!("{percentile} of {label} outside commits, ms");
                let values = self.turns.iter().map(|turns| latency(turns, kind, false, share));
                rows.push(compare(figures, (&path, &label), values));
            }
        }
        rows
    }

    fn commits(&self, figures: &mut Figures) -> Vec<String> {
        let mut rows = Vec::new();
        for (name, label, kind) in KINDS {
            let (path, label) = (format!("{name}.commit_p99_ms"), format!("p99 of {label}, ms"));
            let p99 = |in_commit| latency(self.long.as_slice(), kind, in_commit, 0.99);
            rows.push(compare(figures, (&path, &label), [p99(true), p99(false)]));
        }
        rows
    }

    fn summary(&self, figures: &mut Figures) -> String {
        let trials = || self.turns.iter().flatten().chain(&self.long);
        let (rate, failed) = (transactions(self.half), trials().flat_map(Trial::failures).count());
        let commits = self.long.as_ref().map_or(0, |long| long.commits.count());
        figures.set("latencies_at", rate);
        figures.set("failed", failed);
        figures.set("watched", trials().map(|trial| trial.watched).sum::<usize>());
        figures.set("commits", commits);
        let waited = match &self.long {
            Some(long) => format!(
                "Commits of the state's file in a load of {} s: {commits}, which took {:.1} s.",
                (long.window.end - long.window.start).as_secs(),
                long.commits.length().as_secs_f64(),
            ),
            None => "No load has waited for a commit: --stock is too small for a file, or --commit-wait is 0.".to_owned(),
        };
        format!(
            "All latencies are for {rate:.0} transactions a second, at which {failed} tasks failed. {waited}"
        )
    }
}
