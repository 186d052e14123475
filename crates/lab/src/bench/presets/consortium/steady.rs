//! `quorate-lab bench consortium --steady`: keyed writes of 1 KB at a fixed rate, through the commits of the state's file.
//!
//! The map has a rule and two indexes. Each run starts the nodes again, so the first write to a key reads the file,
//! and stops them afterwards, so their commits cannot disturb the next system's run. The file is in the page cache, as it
//! is after a restart without a reboot.

use std::collections::BTreeMap;
use std::path::Path;
use std::time::Duration;

use quorate_cli::cluster::{Consortium, NodeProcess};
use quorate_cli::error::Result;
use quorate_cli::output::{Report, print_note};
use quorate_client::answers::rules::IndexChange;
use quorate_client::calls::consortium::ProposalOptions;
use serde::Serialize;
use serde_json::json;
use tokio::time::Instant;

use super::SYSTEMS;
use super::subject::{AT_REST, COMMITTED, MAP, RULE};
use crate::args::ConsortiumBenchArgs;
use crate::bench::generator::{Load, Outcome, Pace, Target, Window};
use crate::bench::measured::{Latencies, median, ms, turns};
use crate::bench::presets::purchasing::commits::Commits;
use crate::bench::process_usage::{cpu_of, memory, written_bytes};
use crate::bench::report::{Figures, command};
use crate::bench::subject::etcd::{self, Etcd};
use crate::bench::subject::network::{Network, Site};
use crate::bench::subject::{page_cache, rest};
use crate::bench::wire::{Pool, Request};
use crate::bench::workload::Workload;
use crate::bench::workload::maps::{Writes, key, path_in};

const COLUMNS: [&str; 5] =
    ["figure", SYSTEMS[0], SYSTEMS[1], "this program / the earlier release", SYSTEMS[2]];
/// The most writes in flight. A further write waits, which counts as its latency.
const CLIENTS: usize = 2000;
/// The number of values in a request that fills the map; so many fit into one transaction.
const FILLED_AT_ONCE: usize = 200;
/// The number of callers that fill a map.
const FILLERS: usize = 8;
/// The number of callers that fill etcd with single puts.
const ETCD_FILLERS: usize = 256;

/// A JSON value of 1,000 bytes, with one of four states and one of 1,000 buyers.
fn order(number: u64) -> String {
    let qty = rand::random_range(100_000..1_000_000);
    let status = rand::random_range(0..4);
    let buyer = number % 1000;
    let note = rand::random::<u128>();
    format!(
        r#"{{"qty":{qty},"status":"state {status}","buyer":"firm {buyer:03}","note":"{note:0938x}"}}"#
    )
}

/// The result of one run.
#[derive(Serialize)]
struct Run {
    p50_ms: f64,
    p99_ms: f64,
    /// For each second, the median latency of the writes that were due in it.
    seconds_ms: Vec<f64>,
    worst_second_ms: f64,
    /// The CPU time and the disk writes of one node for one write.
    cpu_us: f64,
    disk_bytes: f64,
    /// The highest resident memory of any node.
    memory_mb: f64,
    start_ms: f64,
    commits: f64,
    failed: f64,
}

type Figure = (&'static str, fn(&Run) -> f64);

const FIGURES: [Figure; 9] = [
    ("p50, ms", |run| run.p50_ms),
    ("p99, ms", |run| run.p99_ms),
    ("p50 of the worst second, ms", |run| run.worst_second_ms),
    ("CPU time of a node for each write, us", |run| run.cpu_us),
    ("disk bytes of a node for each write", |run| run.disk_bytes),
    ("highest memory of a node, MB", |run| run.memory_mb),
    ("start of all nodes, ms", |run| run.start_ms),
    ("commits of the state", |run| run.commits),
    ("failed writes", |run| run.failed),
];

/// The size and the pace of the load.
#[derive(Clone, Copy)]
struct Steady {
    keys: u64,
    rate: f64,
    length: Duration,
}

impl Steady {
    /// Writes random keys, of which a fifth are new. `request` makes the write for the key with a number.
    async fn offer(self, target: Target, request: impl Fn(u64) -> Request) -> Result<Run> {
        let pids = target.pids.clone();
        let written = || pids.iter().map(|pid| written_bytes(*pid)).sum::<Result<u64>>();
        let load = Load::closed(target, CLIENTS, Window::Drained(self.length));
        let load = Load { pace: Pace::Arrivals(self.rate), ..load };
        let task = async |servers: &[Pool], number: u64| {
            let write = request(rand::random_range(0..self.keys * 5 / 4));
            servers[number as usize % servers.len()].call(&write).await?;
            Ok(())
        };
        let cpu_before = cpu_of(&pids)?;
        let written_before = written()?;
        let began = Instant::now();
        let commits = Commits::default();
        let outcomes = tokio::select! {
            outcomes = load.run_tasks(task, || false) => outcomes,
            never = commits.follow(&pids) => match never {},
        };
        let node_writes = (outcomes.len() * pids.len()).max(1) as f64;
        let mut latencies = Latencies::default();
        outcomes.iter().for_each(|outcome| latencies.push(outcome.latency()));
        let peaks = pids.iter().map(|pid| memory(*pid).map(|(_, peak)| peak));
        let peak = peaks.collect::<Result<Vec<_>>>()?.into_iter().max().unwrap_or_default();
        let seconds_ms = seconds_ms(began, &outcomes);
        Ok(Run {
            p50_ms: latencies.ms(0.5).unwrap_or_default(),
            p99_ms: latencies.ms(0.99).unwrap_or_default(),
            worst_second_ms: seconds_ms.iter().copied().fold(0.0, f64::max),
            seconds_ms,
            cpu_us: (cpu_of(&pids)? - cpu_before) * 1e6 / node_writes,
            disk_bytes: (written()? - written_before) as f64 / node_writes,
            memory_mb: peak as f64 / 1e6,
            start_ms: f64::NAN,
            commits: commits.count() as f64,
            failed: outcomes.iter().filter(|outcome| outcome.failure.is_some()).count() as f64,
        })
    }

    /// Returns a filled consortium whose nodes are stopped.
    async fn consortium(self, program: Option<&Path>, nodes: usize) -> Result<Network> {
        let mut network = Site { program, groups: 0, ..Site::new("bft", nodes) }.start().await?;
        let firms = network.found().await?;
        let founder = &firms.partners[0];
        let options = ProposalOptions::default();
        for field in ["buyer", "status"] {
            let field = Some(field.to_owned());
            let change = IndexChange { map: MAP.to_owned(), field, remove: false };
            let act = founder.change_index(&firms.id, &change, &options).await?;
            firms.approve(&Consortium::id_of(act.answer.proposed)?, None).await?;
        }
        let put = |number| {
            json!({ "op": "put", "map": MAP, "key": key(number), "value": order(number) })
                .to_string()
        };
        let writes = Writes { query: COMMITTED, ..Writes::new(&firms.id, FILLED_AT_ONCE, &put) };
        network.load(writes.each(0..self.keys), FILLERS, Window::Whole).await?;
        let act = founder.set_rule(&firms.id, (MAP, ""), Some(RULE), &options).await?;
        firms.approve(&Consortium::id_of(act.answer.proposed)?, None).await?;
        network.cluster.stop().await?;
        Ok(network)
    }

    async fn on_consortium(self, network: &mut Network) -> Result<Run> {
        for node in network.cluster.nodes() {
            page_cache::load(&network.dir(node.name()).join(quorate_storage::states::DIR))?;
        }
        let began = Instant::now();
        network.cluster.nodes_mut().iter_mut().try_for_each(NodeProcess::start)?;
        network.cluster.ready().await?;
        let start_ms = ms(began.elapsed());
        network.idle().await?;
        rest(&network.pids(), AT_REST).await?;
        let put = |number| {
            let path = path_in(network.id(), MAP, number) + COMMITTED;
            Request::idempotent("PUT", &path, &order(number))
        };
        let run = self.offer(network.target(), put).await?;
        network.cluster.stop().await?;
        Ok(Run { start_ms, ..run })
    }

    async fn on_etcd(self, program: &Path) -> Result<Run> {
        let etcd = Etcd::start(program, Duration::from_secs(1), None).await?;
        let put =
            |number| etcd::put([(key(number).as_str(), order(number).as_bytes())].into_iter());
        let leader = etcd.target().only(etcd.leader().await?);
        let fill = Workload::new(1, put).times(self.keys);
        Load::closed(leader, ETCD_FILLERS, Window::Whole).run(&fill).await?;
        rest(&etcd.target().pids, AT_REST).await?;
        self.offer(etcd.target(), put).await
    }
}

fn seconds_ms(began: Instant, outcomes: &[Outcome]) -> Vec<f64> {
    let mut seconds = BTreeMap::<u64, Vec<f64>>::new();
    for outcome in outcomes {
        seconds.entry((outcome.due - began).as_secs()).or_default().push(ms(outcome.latency()));
    }
    seconds.into_values().filter_map(median).collect()
}

pub async fn run(args: &ConsortiumBenchArgs, rate: u32) -> Result<Report> {
    // Each write in flight has a connection.
    quorate_node::open_files::raise_limit();
    let length = Duration::from_secs(args.seconds);
    let steady = Steady { keys: args.keys, rate: rate.into(), length };
    let mut networks = Vec::new();
    for program in std::iter::once(None).chain(args.against.as_deref().map(Some)) {
        print_note(&format!("{}: writing {} keys", SYSTEMS[networks.len()], args.keys));
        networks.push(steady.consortium(program, args.nodes.into()).await?);
    }
    let mut runs: [Vec<Run>; 3] = Default::default();
    for place in turns(args.rounds.into(), networks.len()) {
        print_note(&format!("{}: {rate} writes per second for {} s", SYSTEMS[place], args.seconds));
        runs[place].push(steady.on_consortium(&mut networks[place]).await?);
    }
    if let Some(program) = &args.etcd {
        print_note(&format!("etcd {}: the same load, once", Etcd::version(program)?));
        runs[2].push(steady.on_etcd(program).await?);
    }

    let shown = |value: f64, digits: usize| match value.is_finite() {
        true => format!("{value:.digits$}"),
        false => "-".to_owned(),
    };
    let rows = FIGURES.map(|(name, figure)| {
        let middle = |runs: &Vec<Run>| median(runs.iter().map(figure).collect());
        let [own, earlier, etcd] = runs.each_ref().map(|it| middle(it).unwrap_or(f64::NAN));
        let cells = [shown(own, 1), shown(earlier, 1), shown(own / earlier, 2), shown(etcd, 1)];
        format!("{name} | {}", cells.join(" | "))
    });
    let [own, earlier, etcd] = &runs;
    let figures = Figures::of(json!({ "runs": own, "earlier": earlier, "etcd": etcd }));
    figures.table(COLUMNS, rows).publish(args.write.as_deref(), "steady", &command())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_order_has_1000_bytes() {
        assert_eq!(order(1234).len(), 1000);
    }

    #[test]
    fn a_second_has_the_median_of_its_writes_and_not_the_slowest() {
        let began = Instant::now();
        let outcome = |(due, took): (u64, u64)| {
            let due = began + Duration::from_millis(due);
            Outcome { number: 0, due, ended: due + Duration::from_millis(took), failure: None }
        };
        let writes = [(0, 5), (10, 900), (20, 5), (1000, 40), (1500, 60), (1900, 50)];
        let seconds = seconds_ms(began, &writes.map(outcome));
        assert_eq!(Vec::from_iter(seconds.into_iter().map(f64::round)), [5.0, 50.0]);
    }
}
