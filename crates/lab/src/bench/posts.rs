//! `quorate bench posts`: each way to post, with this program and an earlier one by turns.
//!
//! Each measurement has a new group of its own. Its posts are counted afterwards, in the verified ledger.

mod audit;
mod load;

use std::path::Path;
use std::time::Duration;

use quorate_cli::args::{PostsArgs, PostsWay};
use quorate_cli::cluster::Cluster;
use quorate_cli::error::Result;
use quorate_cli::output::{Report, spinner};
use quorate_client::calls::quorum::ChangeOptions;
use serde::Serialize;
use serde_json::json;

use self::load::{Load, Requests};
use super::document::write_section;
use super::figures::{command_line, human_table, markdown_table, median};
use super::load::form_group;

/// The epoch interval of new groups, in milliseconds.
const INTERVAL: u64 = 500;
const COLUMNS: [&str; 8] = [
    "way",
    "program",
    "posts per second",
    "p50, ms",
    "p99, ms",
    "processor time, us",
    "written; sent",
    "ratio",
];

/// What one measurement does.
#[derive(Clone, Copy, PartialEq, Eq)]
struct Setup {
    is_earlier: bool,
    format: u8,
    /// `ledger.batch_signatures`.
    shares_signatures: bool,
    requests: Requests,
}

impl Setup {
    /// The earlier program's best for the same purpose, and this program.
    const fn of(way: PostsWay, in_a_request: usize) -> [Self; 2] {
        let (format, shares_signatures, requests) = match way {
            PostsWay::Many => (5, false, Requests::Lines(in_a_request)),
            PostsWay::Single => (5, true, Requests::Single),
            PostsWay::Format4 => (4, true, Requests::Single),
            PostsWay::Light => (5, false, Requests::Signed),
            PostsWay::Lone => (5, false, Requests::Lone),
        };
        let ours = Self { is_earlier: false, format, shares_signatures, requests };
        let earlier = Self { is_earlier: true, format: 4, ..ours };
        match way {
            PostsWay::Many => {
                [Self { shares_signatures: true, requests: Requests::Single, ..earlier }, ours]
            }
            _ => [earlier, ours],
        }
    }
}

/// The result of one measurement. Costs are for each post and producer.
#[derive(Clone, Copy, Default, Serialize)]
struct Figures {
    per_second: f64,
    p50_ms: f64,
    p99_ms: f64,
    cpu_us: f64,
    /// Bytes over the payload's.
    written: f64,
    sent: f64,
    /// Posts in the verified ledger, and the receipts that were checked.
    posts: f64,
    receipts: f64,
}

impl Figures {
    fn median(rounds: &[Self]) -> Self {
        let of = |figure: fn(&Self) -> f64| {
            median(rounds.iter().map(figure).collect()).unwrap_or_default()
        };
        Self {
            per_second: of(|it| it.per_second),
            p50_ms: of(|it| it.p50_ms),
            p99_ms: of(|it| it.p99_ms),
            cpu_us: of(|it| it.cpu_us),
            written: of(|it| it.written),
            sent: of(|it| it.sent),
            posts: of(|it| it.posts),
            receipts: of(|it| it.receipts),
        }
    }

    fn row(&self, way: PostsWay, program: &str, earlier: Option<&Self>) -> [String; 8] {
        let is_lone = way == PostsWay::Lone;
        let compared = |it: &Self| if is_lone { it.p50_ms } else { it.per_second };
        let ratio = earlier.map(|earlier| format!("{:.2}", compared(self) / compared(earlier)));
        let loaded = |text: String| if is_lone { String::new() } else { text };
        [
            way.words().to_owned(),
            program.to_owned(),
            loaded(format!("{:.0}", self.per_second)),
            format!("{:.0}", self.p50_ms),
            format!("{:.0}", self.p99_ms),
            loaded(format!("{:.1}", self.cpu_us)),
            loaded(format!("{:.1}; {:.1}", self.written, self.sent)),
            ratio.unwrap_or_default(),
        ]
    }
}

async fn measure(program: &Path, setup: Setup, args: &PostsArgs) -> Result<Figures> {
    let mut cluster = Cluster::new(program, None)?;
    cluster.set_log("warn");
    let setting = setup.shares_signatures.then_some(("ledger.batch_signatures", "true"));
    cluster.set_settings(setting.as_slice());
    cluster.start_peers(args.nodes.into()).await?;
    let options = ChangeOptions { block_format: Some(setup.format), ..ChangeOptions::default() };
    let group = form_group(&cluster, &args.protocol, args.nodes.into(), INTERVAL, &options).await?;
    let load = Load {
        requests: setup.requests,
        size: args.size,
        length: Duration::from_secs(args.seconds),
        wait: Duration::from_millis(args.wait),
    };
    let run = load.run(&cluster, &group).await?;
    let figures = audit::figures(&group, run, args.size).await?;
    cluster.stop().await?;
    Ok(figures)
}

/// Runs the benchmark.
///
/// # Errors
/// If a node does not start or refuses a post, or if the verified ledger lacks an acknowledged one.
pub async fn run(args: &PostsArgs) -> Result<Report> {
    let ours = quorate_cli::programs::product()?;
    let pairs = args.ways.iter().map(|way| (*way, Setup::of(*way, args.in_a_request.into())));
    let mut plan: Vec<(Setup, &Path, Vec<Figures>)> = Vec::new();
    for setup in pairs.clone().flat_map(|(_, setups)| setups) {
        let program = if setup.is_earlier { args.against.as_deref() } else { Some(&*ours) };
        if let Some(program) = program.filter(|_| plan.iter().all(|(known, ..)| *known != setup)) {
            plan.push((setup, program, Vec::new()));
        }
    }
    for round in 1..=args.rounds {
        let bar = spinner(&format!("round {round} of {}", args.rounds));
        for (setup, program, rounds) in &mut plan {
            rounds.push(measure(program, *setup, args).await?);
        }
        // The order alternates, so that a drift of the machine's speed affects all alike.
        plan.reverse();
        bar.finish_and_clear();
    }
    let of = |setup| {
        let found = plan.iter().find(|(known, ..)| *known == setup);
        found.map(|(.., rounds)| Figures::median(rounds))
    };
    let (mut rows, mut all) = (Vec::new(), Vec::new());
    for (way, setups) in pairs {
        let [earlier, ours] = setups.map(of);
        rows.extend(earlier.map(|earlier| earlier.row(way, "earlier", None)));
        rows.extend(ours.map(|ours| ours.row(way, "this", earlier.as_ref())));
        all.push(json!({ "way": way.words(), "earlier": earlier, "this": ours }));
    }
    if let Some(path) = &args.write {
        let text = format!("`{}`\n\n{}", command_line(), markdown_table(COLUMNS, &rows));
        write_section(path, &format!("posts-{}", args.protocol), &text)?;
    }
    Ok(Report::new(json!({ "ways": all }), human_table(COLUMNS, &rows)))
}
