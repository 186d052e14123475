//! `quorate bench memory`: a state that is larger than the memory, and what its file costs in speed.

mod cap;
mod subject;

use std::path::Path;
use std::time::Duration;

use quorate_cli::args::{MemoryArgs, MemoryPart};
use quorate_cli::error::Result;
use quorate_cli::output::{Report, spinner};
use serde_json::json;

use self::subject::{Start, Subject};
use super::document::write_section;
use super::figures::{command_line, human_table, markdown_table, median};

/// Runs the benchmark.
///
/// # Errors
/// If a node ends, refuses a request for long, or gives a wrong value or proof.
pub async fn run(args: &MemoryArgs) -> Result<Report> {
    let program = quorate_cli::programs::product()?;
    match args.part {
        MemoryPart::Large => {
            let rows = large(&program, args).await?;
            report(args, "large", ["figure", "a tenth of the keys", "all keys", "ratio"], &rows)
        }
        MemoryPart::Speed => {
            let rows = speed(&program, args).await?;
            report(args, "speed", ["state", "keys", "writes per second", "reads per second"], &rows)
        }
    }
}

fn report(args: &MemoryArgs, part: &str, head: [&str; 4], rows: &[[String; 4]]) -> Result<Report> {
    if let Some(path) = &args.write {
        let text = format!("`{}`\n\n{}", command_line(), markdown_table(head, rows));
        write_section(path, &format!("memory-{part}-{}", args.protocol), &text)?;
    }
    Ok(Report::new(json!({ "columns": head, "rows": rows }), human_table(head, rows)))
}

const LARGE_FIGURES: [&str; 10] = [
    "keys",
    "new keys per second",
    "random writes per second",
    "random reads per second",
    "proof of a value, ms",
    "peak memory under these loads, MB",
    "start after a kill under load, ms",
    "start after a kill at rest, ms",
    "memory after that start, MB",
    "disk / values: ledger; `writes_`; state file; stored states",
];

async fn large(program: &Path, args: &MemoryArgs) -> Result<Vec<[String; 4]>> {
    let length = Duration::from_secs(args.seconds);
    let mut subject = Subject::start(program, &args.protocol, Some(args.cap), &[]).await?;
    let mut columns = Vec::new();
    for keys in [args.keys / 10, args.keys] {
        let _bar = spinner(&format!("{keys} keys"));
        let filled = subject.fill(keys).await?;
        let (writes, reads) = (subject.write(length).await?, subject.read(length).await?);
        let (proof_ms, peak_mb) = (subject.prove().await?, subject.memory_mb("p1")?.1);
        let killed = subject.kill_under_load().await?;
        let Start { ms, memory_mb } = subject.kill_at_rest().await?;
        let figures =
            [keys as f64, filled, writes, reads, proof_ms, peak_mb, killed.ms, ms, memory_mb];
        let shown = |it: f64| if it < 10.0 { format!("{it:.1}") } else { format!("{it:.0}") };
        let disk = subject.disk().map(|it| format!("{it:.2}")).join("; ");
        columns.push(Vec::from_iter(
            figures.map(|it| (shown(it), it)).into_iter().chain([(disk, 0.0)]),
        ));
    }
    let cells = LARGE_FIGURES.iter().zip(columns[0].iter().zip(&columns[1]));
    let mut rows = Vec::from_iter(cells.map(|(name, (tenth, all))| {
        let ratio = if tenth.1 > 0.0 { format!("{:.2}", all.1 / tenth.1) } else { String::new() };
        [(*name).to_owned(), tenth.0.clone(), all.0.clone(), ratio]
    }));
    let _bar = spinner("joining a second node");
    let seconds = subject.join().await?;
    for (name, value) in [
        ("a second node joins and answers reads, s", format!("{seconds:.0}")),
        ("its peak memory, MB", format!("{:.0}", subject.memory_mb("p2")?.1)),
        ("cap of each node", subject.cap()),
    ] {
        rows.push([name.to_owned(), String::new(), value, String::new()]);
    }
    subject.stop().await?;
    Ok(rows)
}

/// One node of `speed`.
struct Run {
    name: String,
    keys: u64,
    /// The place of the run with which it is compared.
    base: Option<usize>,
    subject: Subject,
    rates: [Vec<f64>; 2],
}

async fn speed(program: &Path, args: &MemoryArgs) -> Result<Vec<[String; 4]>> {
    let (cache, length) = (format!("{}MB", args.cache), Duration::from_secs(args.seconds));
    let mut runs: Vec<Run> = Vec::new();
    let bar = spinner("writing all keys");
    // A key takes about 1.5 KB of the cache, and a state gets its file at half of that.
    for (state, keys_per_mb) in
        [("without a file", 200), ("in the cache and a file", 500), ("ten times the cache", 10_000)]
    {
        let (keys, fits) = (args.cache * keys_per_mb, keys_per_mb < 1000);
        let earlier = args.against.as_deref().filter(|_| fits);
        let base = if fits { earlier.map(|_| runs.len()) } else { Some(runs.len() - 1) };
        let setting = [("memory.cache", cache.as_str())];
        let earlier = earlier.map(|it| (it, &[][..], "earlier program", None));
        for (program, settings, name, base) in
            earlier.into_iter().chain([(program, &setting[..], state, base)])
        {
            let mut subject = Subject::start(program, &args.protocol, None, settings).await?;
            subject.fill(keys).await?;
            runs.push(Run {
                name: name.to_owned(),
                keys,
                base,
                subject,
                rates: Default::default(),
            });
        }
    }
    bar.set_message("load");
    let mut order = Vec::from_iter(0..runs.len());
    for _ in 0..args.rounds {
        for place in &order {
            let Run { subject, rates: [writes, reads], .. } = &mut runs[*place];
            writes.push(subject.write(length).await?);
            // The reads also give the node time to end its commit, which would slow the next one.
            reads.push(subject.read(length).await?);
        }
        // The order alternates, so that a drift of the machine's speed affects all alike.
        order.reverse();
    }
    let rate = |run: &Run, kind: usize| median(run.rates[kind].clone()).unwrap_or_default();
    let rows = Vec::from_iter(runs.iter().map(|run| {
        let [writes, reads] = [0, 1].map(|kind| {
            let ratio = run.base.map(|base| rate(run, kind) / rate(&runs[base], kind));
            let ratio = ratio.map(|ratio| format!(" ({ratio:.2} of the row above)"));
            format!("{:.0}{}", rate(run, kind), ratio.unwrap_or_default())
        });
        [run.name.clone(), run.keys.to_string(), writes, reads]
    }));
    for run in &mut runs {
        run.subject.stop().await?;
    }
    Ok(rows)
}
