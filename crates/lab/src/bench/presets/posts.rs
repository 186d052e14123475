//! `quorate-lab bench posts`: loads on `poa` and `bft` groups, of which each way compares some in one run.
//!
//! What the nodes have acknowledged is counted afterwards, in the verified ledger.

mod load;
mod search;
mod ways;

use std::time::Duration;

use quorate_cli::error::Result;
use quorate_cli::output::{Report, spinner};
use serde::Serialize;
use serde_json::json;

use self::ways::{Offer, Requests, Setup};
use crate::args::{PostsArgs, PostsWay};
use crate::bench::report::{Figures, command};
use crate::bench::subject::network::Network;
use crate::bench::workload::maps::put;

const COLUMNS: [&str; 9] = [
    "way",
    "run",
    "under way",
    "per second",
    "p50, ms",
    "p99, ms",
    "CPU time, us",
    "bytes written; in pages; sent",
    "result",
];

/// The result of one measurement.
#[derive(Clone, Copy, Default, Serialize)]
struct Run {
    under_way: Option<usize>,
    per_second: f64,
    p50_ms: f64,
    p99_ms: f64,
    /// Processor time and bytes for each post or write, and each producer.
    cpu_us: f64,
    passed: f64,
    written: f64,
    sent: f64,
    /// Acknowledged posts or writes, those of them that the verified ledger lacks, and checked receipts.
    posts: usize,
    lost: usize,
    receipts: usize,
    /// What an idle node uses during the whole measurement.
    core_percent: f64,
    disk_bytes: f64,
}

impl Run {
    fn row(&self, way: PostsWay, name: &str, kills_all: bool, result: &str) -> String {
        let Self { per_second, p50_ms, p99_ms, cpu_us, passed, written, sent, .. } = self;
        let latencies = format!("{p50_ms:.0} | {p99_ms:.0}");
        let measured = match way {
            PostsWay::Idle => " |  |  |  | ".to_owned(),
            _ if kills_all => format!("{per_second:.0} |  |  |  | "),
            PostsWay::Lone => format!(" | {latencies} |  | "),
            _ => format!(
                "{per_second:.0} | {latencies} | {cpu_us:.1} | {passed:.0}; {written:.0}; {sent:.0}"
            ),
        };
        let under_way = self.under_way.map(|most| most.to_string()).unwrap_or_default();
        format!("{} | {name} | {under_way} | {measured} | {result}", way.name())
    }
}

async fn measure(network: &mut Network, setup: &Setup<'_>, length: Duration) -> Result<Run> {
    let Some(requests) = setup.requests else { return load::idle(network, length).await };
    let mut load =
        async |offer, length| load::measure(network, setup, requests, offer, length).await;
    if let Some(offer) = setup.offer {
        return load(offer, length).await;
    }
    let first = if requests == Requests::Single { 2048 } else { 8192 };
    search::best(first, length, async |most, length| load(Offer::UnderWay(most), length).await)
        .await
}

pub async fn run(args: &PostsArgs) -> Result<Report> {
    let settings = Vec::from_iter(args.settings.iter().map(|(key, value)| (&**key, &**value)));
    let ways =
        Vec::from_iter(args.ways.iter().map(|way| (*way, ways::setups(*way, args, &settings))));
    let mut plan: Vec<(Setup, Vec<Run>)> = Vec::new();
    for (_, setup) in ways.iter().flat_map(|(_, setups)| setups) {
        let can_run = !setup.is_earlier || args.against.is_some();
        if can_run && plan.iter().all(|(known, _)| known != setup) {
            plan.push((*setup, Vec::new()));
        }
    }
    for round in 1..=args.rounds {
        let bar = spinner(&format!("round {round} of {}", args.rounds));
        // A map takes long to fill, so its loads share their nodes. All others get new ones.
        for shared in plan.chunk_by_mut(|(a, _), (b, _)| a.site == b.site && a.keys.min(b.keys) > 0)
        {
            let mut network = shared[0].0.site.start().await?;
            network.fill(shared[0].0.keys, &put).await?;
            for (setup, rounds) in shared {
                rounds.push(measure(&mut network, setup, Duration::from_secs(args.seconds)).await?);
            }
        }
        // The order alternates, so that a drift of the machine's speed affects all alike.
        plan.reverse();
        bar.finish_and_clear();
    }
    for (_, rounds) in &mut plan {
        rounds.sort_by(|a, b| a.per_second.total_cmp(&b.per_second));
    }
    let median = |setup| {
        let found = plan.iter().find(|(known, _)| known == setup);
        found.map(|(_, rounds)| &rounds[rounds.len() / 2])
    };
    let (mut rows, mut all) = (Vec::new(), Vec::new());
    for (way, setups) in &ways {
        for (place, (name, setup)) in setups.iter().enumerate() {
            let Some(figures) = median(setup) else { continue };
            let first = median(&setups[0].1).filter(|_| place > 0);
            let mut result = ways::result(*way, args, setup, figures, first);
            if setup.offer.is_none() && figures.p99_ms >= search::BOUND_MS {
                result += " (no load had a p99 under 1 s)";
            }
            all.push(json!({ "way": way.name(), "run": name, "figures": figures }));
            rows.push(figures.row(*way, name, setup.kills_all, &result));
        }
    }
    let section = format!("{}-{}", args.ways[0].name(), args.protocol);
    let figures = Figures::of(json!({ "runs": all })).table(COLUMNS, rows);
    figures.publish(args.write.as_deref(), &section, &command())
}
