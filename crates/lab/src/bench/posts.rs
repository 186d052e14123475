//! `quorate bench posts`: loads on `poa` and `bft` groups, of which each way compares some in one run.
//!
//! What the nodes have acknowledged is counted afterwards, in the verified ledger.

mod audit;
mod load;
mod requests;
mod search;
mod ways;

use std::time::Duration;

use quorate_cli::args::{PostsArgs, PostsWay};
use quorate_cli::cluster::{Cluster, Group};
use quorate_cli::error::Result;
use quorate_cli::output::{Report, spinner};
use quorate_client::calls::quorum::ChangeOptions;
use serde::Serialize;
use serde_json::json;
use tokio::time::sleep;

use self::load::{Load, Pace, Usage};
use self::requests::Requests;
use self::ways::{Setup, Site};
use super::document::write_section;
use super::figures::{command_line, failed, human_table, markdown_table};
use super::lines::Lines;
use super::load::form_groups;
use super::state::network::{fill, put};

/// The epoch interval of new groups, in milliseconds.
const INTERVAL: u64 = 500;
/// The time in which new groups begin to rest.
const SETTLE: Duration = Duration::from_secs(5);
const COLUMNS: [&str; 9] = [
    "way",
    "run",
    "under way",
    "per second",
    "p50, ms",
    "p99, ms",
    "processor time, us",
    "bytes written; in pages; sent",
    "result",
];

/// The result of one measurement.
#[derive(Clone, Copy, Default, Serialize)]
struct Figures {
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

impl Figures {
    fn row(&self, way: PostsWay, run: String, result: String) -> [String; 9] {
        let timed = !matches!(way, PostsWay::Idle | PostsWay::Killed);
        let loaded = timed && way != PostsWay::Lone;
        let shown = |is_shown: bool, text: String| if is_shown { text } else { String::new() };
        [
            way.name(),
            run,
            self.under_way.map(|most| most.to_string()).unwrap_or_default(),
            shown(loaded || way == PostsWay::Killed, format!("{:.0}", self.per_second)),
            shown(timed, format!("{:.0}", self.p50_ms)),
            shown(timed, format!("{:.0}", self.p99_ms)),
            shown(loaded, format!("{:.1}", self.cpu_us)),
            shown(loaded, format!("{:.0}; {:.0}; {:.0}", self.passed, self.written, self.sent)),
            result,
        ]
    }
}

/// The running nodes of a [`Site`].
struct Nodes {
    cluster: Cluster,
    /// The first group.
    group: Group,
    lines: Option<Lines>,
}

impl Nodes {
    async fn start(site: Site, args: &PostsArgs) -> Result<Self> {
        let earlier = args.against.clone().filter(|_| site.is_earlier);
        let program = earlier.map_or_else(quorate_cli::programs::product, Ok)?;
        let mut cluster = Cluster::new(&program, None)?;
        cluster.set_log("warn");
        let setting = site.shares_signatures.then_some(("ledger.batch_signatures", "true"));
        cluster.set_settings(setting.as_slice());
        let lines = match site.line {
            Some(line) => Some(Lines::start_peers(&mut cluster, site.nodes, line).await?),
            None => cluster.start_peers(site.nodes).await.map(|()| None)?,
        };
        let options = ChangeOptions { block_format: Some(site.format), ..ChangeOptions::default() };
        let groups =
            form_groups(&cluster, site.groups, &args.protocol, site.nodes, INTERVAL, &options);
        let group = groups.await?.swap_remove(0);
        fill(&group, site.keys, put).await?;
        Ok(Self { cluster, group, lines })
    }

    async fn measure(&mut self, setup: Setup, args: &PostsArgs) -> Result<Figures> {
        let length = Duration::from_secs(args.seconds);
        let Some(requests) = setup.requests else { return self.idle(length).await };
        let (size, keys, kills_all) = (args.size, setup.site.keys, setup.kills_all);
        let load = |pace, length| Load { requests, pace, size, keys, length, kills_all };
        if let Some(pace) = setup.pace {
            return self.load(load(pace, length)).await;
        }
        let first = if requests == Requests::Single { 2048 } else { 8192 };
        let run = async |most, length| self.load(load(Pace::UnderWay(most), length)).await;
        search::best(first, length, run).await
    }

    async fn load(&mut self, load: Load) -> Result<Figures> {
        let carried = || self.lines.as_ref().map(Lines::take_carried);
        carried();
        let run = load.run(&mut self.cluster, &self.group).await?;
        if carried().is_some_and(|carried| carried < run.usage.sent / 100 * 95) {
            return Err(failed("two nodes have found each other without a line").hint("try again"));
        }
        let figures @ Figures { lost, posts, .. } = audit::figures(&self.group, &load, run).await?;
        if lost > 0 {
            return Err(failed(format!("the ledger lacks {lost} of {posts} acknowledged posts")));
        }
        Ok(figures)
    }

    async fn idle(&self, length: Duration) -> Result<Figures> {
        sleep(SETTLE).await;
        let before = Usage::of_processes(&self.cluster)?;
        sleep(length).await;
        let (used, nodes) =
            (Usage::of_processes(&self.cluster)?.since(before), self.group.members.len());
        Ok(Figures {
            core_percent: 100.0 * used.cpu_seconds / length.as_secs_f64() / nodes as f64,
            disk_bytes: used.written as f64 / nodes as f64,
            ..Figures::default()
        })
    }
}

/// Runs the benchmark.
///
/// # Errors
/// If a node does not start or refuses a post, or if the verified ledger lacks an acknowledged one.
pub async fn run(args: &PostsArgs) -> Result<Report> {
    let ways = Vec::from_iter(args.ways.iter().map(|way| (*way, ways::setups(*way, args))));
    let mut plan: Vec<(Setup, Vec<Figures>)> = Vec::new();
    for (_, setup) in ways.iter().flat_map(|(_, setups)| setups) {
        let can_run = !setup.site.is_earlier || args.against.is_some();
        if can_run && plan.iter().all(|(known, _)| known != setup) {
            plan.push((*setup, Vec::new()));
        }
    }
    for round in 1..=args.rounds {
        let bar = spinner(&format!("round {round} of {}", args.rounds));
        // A map takes long to fill, so its loads share their nodes. All others get new ones.
        for shared in plan.chunk_by_mut(|(a, _), (b, _)| a.site == b.site && a.site.keys > 0) {
            let mut nodes = Nodes::start(shared[0].0.site, args).await?;
            for (setup, rounds) in shared {
                rounds.push(nodes.measure(*setup, args).await?);
            }
        }
        // The order alternates, so that a drift of the machine's speed affects all alike.
        plan.reverse();
        bar.finish_and_clear();
    }
    for (_, rounds) in &mut plan {
        rounds.sort_by(|a, b| a.per_second.total_cmp(&b.per_second));
    }
    let median = |setup: &Setup| {
        let found = plan.iter().find(|(known, _)| known == setup);
        found.map(|(_, rounds)| &rounds[rounds.len() / 2])
    };
    let (mut rows, mut all) = (Vec::new(), Vec::new());
    for (way, setups) in &ways {
        for (place, (name, setup)) in setups.iter().enumerate() {
            let Some(figures) = median(setup) else { continue };
            let first = median(&setups[0].1).filter(|_| place > 0);
            let mut result = ways::result(*way, args, setup.site, figures, first);
            if setup.pace.is_none() && figures.p99_ms >= search::BOUND_MS {
                result += " (no load had a p99 under 1 s)";
            }
            all.push(json!({ "way": way.name(), "run": name, "figures": figures }));
            rows.push(figures.row(*way, name.clone(), result));
        }
    }
    if let Some(path) = &args.write {
        let text = format!("`{}`\n\n{}", command_line(), markdown_table(COLUMNS, &rows));
        write_section(path, &format!("{}-{}", args.ways[0].name(), args.protocol), &text)?;
    }
    Ok(Report::new(json!({ "runs": all }), human_table(COLUMNS, &rows)))
}
