//! `quorate-lab bench memory`: a state that is larger than the memory, and what its file costs in speed.

mod cap;
mod node;

use std::time::Duration;

use quorate_cli::error::Result;
use quorate_cli::output::{Report, print_note, spinner};
use serde_json::json;

use self::cap::Cgroup;
use self::node::Node;
use crate::args::{MemoryArgs, MemoryPart};
use crate::bench::measured::{median, turns};
use crate::bench::report::{Figures, cells, command};
use crate::bench::subject::network::Site;

/// The length of the writes before a kill under load.
const BEFORE_KILL: Duration = Duration::from_secs(3);

pub async fn run(args: &MemoryArgs) -> Result<Report> {
    let (part, columns, rows) = match args.part {
        MemoryPart::Large => {
            ("large", ["figure", "a tenth of the keys", "all keys", "ratio"], large(args).await?)
        }
        MemoryPart::Speed => (
            "speed",
            ["state", "keys", "writes per second", "reads per second"],
            speed(args).await?,
        ),
    };
    let cells = Vec::from_iter(rows.iter().map(|row| Vec::from_iter(cells(row))));
    let figures = Figures::of(json!({ "columns": columns, "rows": cells })).table(columns, &rows);
    figures.publish(args.write.as_deref(), &format!("memory-{part}-{}", args.protocol), &command())
}

/// The name of a figure, and its value.
type Figure = (&'static str, f64);

fn shown(value: f64) -> String {
    if value < 10.0 { format!("{value:.2}") } else { format!("{value:.0}") }
}

/// Lets the state grow to so many keys, and measures it. A run takes long, so each figure is printed at once.
async fn measure(node: &mut Node, keys: u64, length: Duration) -> Result<Vec<Figure>> {
    let mut figures = Vec::new();
    let mut note = |name, value| {
        print_note(&format!("{name}: {}", shown(value)));
        figures.push((name, value));
    };
    note("keys", keys as f64);
    note("new keys per second", node.fill(keys).await?);
    node.rest().await?;
    note("random writes per second", node.write(length).await?);
    note("random reads per second", node.read(0, length).await?);
    if let Some(ms) = node.prove().await? {
        note("proof of a value, ms", ms);
    }
    note("peak memory under these loads, MB", node.network.memory("p1")?.1 as f64 / 1e6);
    node.write(BEFORE_KILL).await?;
    note("start after a kill under load, ms", node.restart().await?.ms);
    let [whole, bare] = node.kill_at_rest().await?;
    note("start after a kill at rest, ms", bare.ms);
    note("the same with the default keystore, ms", whole.ms);
    note("memory after a start, MB", bare.memory_mb);
    node.disk().into_iter().for_each(|(name, size)| note(name, size));
    Ok(figures)
}

async fn large(args: &MemoryArgs) -> Result<Vec<String>> {
    // The cgroups outlive the node, since the system removes only those without processes.
    let cgroups = Vec::from_iter((0..2).filter_map(|_| Cgroup::new(args.cap * 1_000_000)));
    let [first, second] = [0, 1].map(|n| cgroups.get(n).map(Cgroup::wrapper).unwrap_or_default());
    let (cap, length) = (format!("{}MB", args.cap), Duration::from_secs(args.seconds));
    let limit = cgroups.is_empty().then_some(("memory.limit", &*cap));
    let site = Site { settings: limit.as_slice(), wrapper: &first, ..Site::new(&args.protocol, 1) };
    let mut node = Node::start(site).await?;
    let tenth = measure(&mut node, args.keys / 10, length).await?;
    let all = measure(&mut node, args.keys, length).await?;
    let pairs = tenth.into_iter().zip(all).filter(|((_, tenth), _)| *tenth > 0.0);
    let mut rows = Vec::from_iter(pairs.map(|((name, tenth), (_, all))| {
        format!("{name} | {} | {} | {:.2}", shown(tenth), shown(all), all / tenth)
    }));
    let _bar = spinner("joining a second node");
    let by = if limit.is_some() { "`memory.limit`" } else { "a cgroup" };
    rows.extend([
        format!("a second node joins and catches up, s |  | {:.0} | ", node.join(&second).await?),
        format!("its random reads per second |  | {} | ", shown(node.read(1, length).await?)),
        format!("its peak memory, MB |  | {:.0} | ", node.network.memory("p2")?.1 as f64 / 1e6),
        format!("cap of each node |  | {} MB, by {by} | ", args.cap),
    ]);
    node.network.cluster.stop().await?;
    Ok(rows)
}

/// One node of `speed`.
struct Run {
    name: &'static str,
    keys: u64,
    /// The place of the run with which it is compared.
    base: Option<usize>,
    node: Node,
    rates: [Vec<f64>; 2],
}

/// The median and the range of the rounds' ratios. The machine's speed differs less within a round than between two.
fn compared(rates: &[f64], base: &[f64]) -> String {
    let mut ratios = Vec::from_iter(rates.iter().zip(base).map(|(rate, base)| rate / base));
    ratios.sort_by(f64::total_cmp);
    let (least, most) = (ratios[0], ratios[ratios.len() - 1]);
    format!(
        " ({:.2} of the row above; {least:.2} to {most:.2})",
        median(ratios).unwrap_or_default()
    )
}

async fn speed(args: &MemoryArgs) -> Result<Vec<String>> {
    let length = Duration::from_secs(args.seconds);
    let mut runs: Vec<Run> = Vec::new();
    let bar = spinner("writing all keys");
    // A key takes about 1.5 KB of the cache, and a state gets its file at half of that.
    for (name, keys_per_mb, caches) in [
        ("without a file", 1000, 24),
        ("in the cache and a file", 10_000, 24),
        ("ten times the cache", 10_000, 1),
    ] {
        let keys = args.cache * keys_per_mb;
        let cache = format!("{}MB", args.cache * caches);
        let base = (caches == 1).then(|| runs.len() - 1);
        let settings = &[("memory.cache", &*cache)];
        let mut node = Node::start(Site { settings, ..Site::new(&args.protocol, 1) }).await?;
        node.fill(keys).await?;
        node.rest().await?;
        runs.push(Run { name, keys, base, node, rates: Default::default() });
    }
    bar.set_message("load");
    for place in turns(args.rounds.into(), runs.len()) {
        let Run { node, rates: [writes, reads], .. } = &mut runs[place];
        writes.push(node.write(length).await?);
        node.rest().await?;
        reads.push(node.read(0, length / 3).await?);
        node.rest().await?;
    }
    let rows = Vec::from_iter(runs.iter().map(|run| {
        let [writes, reads] = [0, 1].map(|kind| {
            let rate = median(run.rates[kind].clone()).unwrap_or_default();
            let ratio = run.base.map(|base| compared(&run.rates[kind], &runs[base].rates[kind]));
            format!("{rate:.0}{}", ratio.unwrap_or_default())
        });
        format!("{} | {} | {writes} | {reads}", run.name, run.keys)
    }));
    for run in &mut runs {
        run.node.network.cluster.stop().await?;
    }
    Ok(rows)
}
