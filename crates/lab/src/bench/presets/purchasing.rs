//! `quorate-lab bench purchasing`: the load of the purchasing example, in an open loop.
//!
//! This program and an earlier one take each load by turns, because the speed of a machine drifts.
//! docs/develop/benchmarks.md describes the method.

pub(super) mod commits;
mod figures;
mod firms;
mod orders;
mod search;
mod trial;
mod watchers;

use std::time::Duration;

use quorate_cli::error::Result;
use quorate_cli::output::{Report, print_note};
use tokio::time::{Instant, timeout};

use self::commits::Commits;
use self::figures::Results;
use self::firms::Firms;
use self::orders::{TASKS_OF_AN_ORDER, Task};
use self::search::Search;
use self::trial::{DEADLINE, Trial, written};
use self::watchers::Watchers;
use crate::args::PurchasingBenchArgs;
use crate::bench::generator::{Load, Pace, Window};
use crate::bench::measured::turns;
use crate::bench::report::command;
use crate::bench::subject::rest;
use crate::bench::wire::Pool;

const PROGRAMS: [&str; 2] = ["this program", "the earlier release"];
/// The clients of the closed loop with whose rate a search begins.
const CLOSED_CLIENTS: usize = 256;
/// The most tasks under way in an open loop. A further task waits, which counts as its latency.
const OPEN_CLIENTS: usize = 2000;
/// A load begins when all nodes together use less than this share of a core, or after [`LONGEST_REST`].
const AT_REST: f64 = 0.25;
const LONGEST_REST: Duration = Duration::from_secs(30);

struct Bench {
    /// In the order of [`PROGRAMS`].
    consortia: Vec<Firms>,
    /// The length of a trial of the search. The other loads take multiples of it.
    unit: Duration,
    began: Instant,
}

impl Bench {
    fn say(&self, program: usize, text: &str) {
        print_note(&format!(
            "{:4} s  {}: {text}",
            self.began.elapsed().as_secs(),
            PROGRAMS[program]
        ));
    }

    /// Offers so many orders a second, or with `None` runs a closed loop. A load that is longer than four units ends
    /// once it contains a whole commit.
    async fn offer(&self, program: usize, rate: Option<f64>, length: Duration) -> Trial {
        let Firms { network, orders } = &self.consortia[program];
        // The nodes of the other program count, too, because they share the machine.
        let pids = Vec::from_iter(self.consortia.iter().flat_map(|it| it.network.pids()));
        let watchers = Watchers::open(network).await;
        if !matches!(timeout(LONGEST_REST, rest(&pids, AT_REST)).await, Ok(Ok(()))) {
            print_note("warning: the nodes have not become idle");
        }

        let mut load = Load::closed(network.target(), CLOSED_CLIENTS, Window::Drained(length));
        if let Some(rate) = rate {
            load.pace = Pace::Arrivals(rate * TASKS_OF_AN_ORDER);
            load.clients = OPEN_CLIENTS;
        }
        let (began, commits) = (Instant::now(), Commits::default());
        let task =
            async |nodes: &[Pool], number: u64| orders.perform(nodes, Task::of(number)).await;
        // The pause before the load may have caused a commit in its first unit.
        let is_enough =
            || began.elapsed() > 4 * self.unit && commits.has_whole_one_after(began + self.unit);
        // A load that waits for a commit must not end with one of the other program.
        let committing = if length > 4 * self.unit { network.pids() } else { pids };
        let outcomes = tokio::select! {
            outcomes = load.run_tasks(task, is_enough) => outcomes,
            never = commits.follow(&committing) => match never {},
        };
        let window = began + self.unit / 4..Instant::now().min(began + length);
        let watched = watchers.close(written(&outcomes), DEADLINE).await;

        let trial = Trial { window, outcomes, commits, watched };
        let offered =
            rate.map_or_else(|| "closed loop".to_owned(), |it| format!("{it:.1} offered"));
        self.say(program, &format!("{offered}, {trial}"));
        trial
    }

    /// A commit would decide a short trial by chance, so a trial that fails beside one is repeated once.
    async fn is_steady(&self, program: usize, rate: f64) -> bool {
        let mut trial = self.offer(program, Some(rate), self.unit).await;
        if trial.flaw().is_some() && trial.commits.count() > 0 {
            trial = self.offer(program, Some(rate), self.unit).await;
        }
        trial.flaw().is_none()
    }

    async fn search(&self) -> Vec<Search> {
        let mut searches = Vec::new();
        for program in 0..self.consortia.len() {
            let closed = self.offer(program, None, self.unit * 2 / 3).await;
            searches.push(Search::around(closed.orders_per_second().max(10.0)));
        }
        while searches.iter().any(|search| search.next_rate().is_some()) {
            for (program, search) in searches.iter_mut().enumerate() {
                if let Some(rate) = search.next_rate() {
                    search.note(rate, self.is_steady(program, rate).await);
                }
            }
        }
        searches
    }

    async fn by_turns(&self, rate: f64) -> Vec<Vec<Trial>> {
        let mut trials = Vec::from_iter(self.consortia.iter().map(|_| Vec::new()));
        for program in turns(2, trials.len()) {
            trials[program].push(self.offer(program, Some(rate), self.unit * 3 / 2).await);
        }
        trials
    }

    /// Loads a program until it has committed the file of its state, if it has such a file.
    async fn until_commit(&self, program: usize, rate: f64, limit: Duration) -> Option<Trial> {
        if limit.is_zero() || !self.consortia[program].has_state_file() {
            return None;
        }
        self.say(program, &format!("waiting up to {} s for a commit under load", limit.as_secs()));
        Some(self.offer(program, Some(rate), limit.max(self.unit)).await)
    }

    /// Searches for each program's highest rate that is steady in a load with a whole commit, which short trials
    /// avoid. Returns the trial at that rate.
    async fn hold(&self, between_commits: &[Search], limit: Duration) -> Vec<Option<Trial>> {
        let mut searches = Vec::from_iter(between_commits.iter().map(Search::through_commits));
        let mut held = Vec::from_iter(searches.iter().map(|_| None));
        while searches.iter().flatten().any(|search| search.next_rate().is_some()) {
            for (program, slot) in searches.iter_mut().enumerate() {
                let Some(search) = slot else { continue };
                let Some(rate) = search.next_rate() else { continue };
                match self.until_commit(program, rate, limit).await {
                    Some(trial) if trial.flaw().is_some() => search.note(rate, false),
                    Some(trial) if trial.commits.has_whole_one_in(&trial.window) => {
                        search.note(rate, true);
                        held[program] = Some(trial);
                    }
                    // A load without a whole commit shows nothing, and a further one would be no longer.
                    _ => *slot = None,
                }
            }
        }
        held
    }
}

pub async fn run(args: &PurchasingBenchArgs) -> Result<Report> {
    // Each task under way has a connection.
    quorate_node::open_files::raise_limit();
    let unit = Duration::from_secs(args.seconds);
    let mut bench = Bench { consortia: Vec::new(), unit, began: Instant::now() };
    for program in std::iter::once(None).chain(args.against.as_deref().map(Some)) {
        bench.say(bench.consortia.len(), &format!("writing a stock of {} orders", args.stock));
        bench.consortia.push(Firms::stocked(program, args.stock).await?);
    }
    let searches = bench.search().await;
    let half = searches.last().expect("this program has a search").half();
    let turns = bench.by_turns(half).await;
    let limit = Duration::from_secs(args.commit_wait);
    let held = bench.hold(&searches, limit).await;
    bench.consortia.truncate(1);
    let long = bench.until_commit(0, half, limit).await;
    let results = Results { searches, held, half, turns, long };
    results.figures().publish(args.write.as_deref(), "purchasing", &command())
}
