//! `quorate bench memory`: a state that is larger than the memory, and what its file costs in speed.

mod cap;
mod subject;

use std::path::Path;
use std::time::Duration;

use quorate_cli::args::{MemoryArgs, MemoryPart};
use quorate_cli::error::Result;
use quorate_cli::output::{Report, print_note, spinner};
use serde_json::json;

use self::subject::Subject;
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

/// The name of a figure, and its value.
type Figure = (&'static str, f64);

fn shown(value: f64) -> String {
    if value < 10.0 { format!("{value:.2}") } else { format!("{value:.0}") }
}

/// Lets the state grow to so many keys, and measures it. A run takes long, so each figure is printed at once.
async fn measure(subject: &mut Subject, keys: u64, length: Duration) -> Result<Vec<Figure>> {
    let mut figures = Vec::new();
    let mut note = |name, value| {
        print_note(&format!("{name}: {}", shown(value)));
        figures.push((name, value));
    };
    note("keys", keys as f64);
    note("new keys per second", subject.fill(keys).await?);
    subject.rest().await?;
    note("random writes per second", subject.write(length).await?);
    note("random reads per second", subject.read("p1", length).await?);
    if let Some(ms) = subject.prove().await? {
        note("proof of a value, ms", ms);
    }
    note("peak memory under these loads, MB", subject.memory_mb("p1")?.1);
    note("start after a kill under load, ms", subject.kill_under_load().await?.ms);
    let [whole, bare] = subject.kill_at_rest().await?;
    note("start after a kill at rest, ms", bare.ms);
    note("the same with the default keystore, ms", whole.ms);
    note("memory after a start, MB", bare.memory_mb);
    let names = [
        "ledger / written values",
        "`writes_` files / written values",
        "state's file / present values",
        "stored states / present values",
    ];
    let sizes = names.into_iter().zip(subject.disk());
    sizes.for_each(|(name, size)| note(name, size));
    Ok(figures)
}

async fn large(program: &Path, args: &MemoryArgs) -> Result<Vec<[String; 4]>> {
    let length = Duration::from_secs(args.seconds);
    let mut subject = Subject::start(program, &args.protocol, Some(args.cap), &[]).await?;
    let tenth = measure(&mut subject, args.keys / 10, length).await?;
    let all = measure(&mut subject, args.keys, length).await?;
    let pairs = tenth.into_iter().zip(all).filter(|((_, tenth), _)| *tenth > 0.0);
    let mut rows = Vec::from_iter(pairs.map(|((name, tenth), (_, all))| {
        [name.to_owned(), shown(tenth), shown(all), format!("{:.2}", all / tenth)]
    }));
    let _bar = spinner("joining a second node");
    let seconds = subject.join().await?;
    for (name, value) in [
        ("a second node joins and catches up, s", format!("{seconds:.0}")),
        ("its random reads per second", shown(subject.read("p2", length).await?)),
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

async fn speed(program: &Path, args: &MemoryArgs) -> Result<Vec<[String; 4]>> {
    let length = Duration::from_secs(args.seconds);
    let mut runs: Vec<Run> = Vec::new();
    let bar = spinner("writing all keys");
    // A key takes about 1.5 KB of the cache, and a state gets its file at half of that.
    for (state, keys_per_mb, caches) in [
        ("without a file", 1000, 24),
        ("in the cache and a file", 10_000, 24),
        ("ten times the cache", 10_000, 1),
    ] {
        let (keys, fits) = (args.cache * keys_per_mb, caches > 1);
        let cache = format!("{}MB", args.cache * caches);
        let earlier = args.against.as_deref().filter(|_| fits);
        let base = if fits { earlier.map(|_| runs.len()) } else { Some(runs.len() - 1) };
        let setting = [("memory.cache", cache.as_str())];
        let earlier = earlier.map(|it| (it, &[][..], "earlier program", None));
        for (program, settings, name, base) in
            earlier.into_iter().chain([(program, &setting[..], state, base)])
        {
            let mut subject = Subject::start(program, &args.protocol, None, settings).await?;
            subject.fill(keys).await?;
            subject.rest().await?;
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
            subject.rest().await?;
            reads.push(subject.read("p1", length / 3).await?);
            subject.rest().await?;
        }
        // The order alternates, so that a drift of the machine's speed affects all alike.
        order.reverse();
    }
    let rows = Vec::from_iter(runs.iter().map(|run| {
        let [writes, reads] = [0, 1].map(|kind| {
            let rate = median(run.rates[kind].clone()).unwrap_or_default();
            let ratio = run.base.map(|base| compared(&run.rates[kind], &runs[base].rates[kind]));
            format!("{rate:.0}{}", ratio.unwrap_or_default())
        });
        [run.name.clone(), run.keys.to_string(), writes, reads]
    }));
    for run in &mut runs {
        run.subject.stop().await?;
    }
    Ok(rows)
}
