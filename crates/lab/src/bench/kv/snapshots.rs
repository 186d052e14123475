//! Measures the throughput that snapshots cost. The load alternates between two groups with the
//! same keys, one of which takes no snapshots.

use std::path::Path;
use std::time::Duration;

use quorate_cli::args::KvArgs;
use quorate_cli::error::Result;
use quorate_cli::output::{Report, table};
use serde::Serialize;
use tokio::time::sleep;

use super::generator::{LoadTarget, Measured, closed_loop};
use super::{Bench, System, cpu};

/// A group counts as idle when its nodes together use less than this fraction of a core.
const IDLE: f64 = 0.2;

/// A group under load.
struct LoadedGroup {
    system: System,
    target: LoadTarget,
    measured: Vec<Measured>,
}

/// The results for one number of clients.
#[derive(Debug, Serialize)]
struct Row {
    clients: usize,
    with: Writes,
    without: Writes,
    /// Share of the writes per second that snapshots cost, in percent.
    lost_percent: f64,
}

/// The writes to one group, pooled over all rounds. A median would hide snapshots, since not every
/// round has one.
#[derive(Debug, Serialize)]
struct Writes {
    per_second: f64,
    p99_ms: f64,
    longest_ms: f64,
}

/// Runs the benchmark.
pub async fn run(bench: Bench<'_>, dir: &Path) -> Result<Report> {
    let mut args = bench.args.clone();
    args.settings.push(("service.snapshots.tx_count".to_owned(), "0".to_owned()));
    let mut with = LoadedGroup::start(&bench, &dir.join("with")).await?;
    let mut without =
        LoadedGroup::start(&Bench { args: &args, ..bench }, &dir.join("without")).await?;
    let mut rows = Vec::new();
    for &clients in &args.clients {
        for _ in 0..args.rounds {
            for group in [&mut with, &mut without] {
                bench.bar.set_message(format!("writes by {clients}"));
                group.load(clients, Duration::from_secs(args.seconds)).await?;
                bench.bar.inc(1);
            }
        }
        rows.push(Row::new(clients, &with.take(), &without.take()));
    }
    with.system.stop().await?;
    without.system.stop().await?;
    bench.bar.finish_and_clear();
    Ok(Report::new(serde_json::json!({ "keys": args.keys, "rows": rows }), human(&args, &rows)))
}

impl LoadedGroup {
    /// Starts a group and writes all keys.
    async fn start(bench: &Bench<'_>, dir: &Path) -> Result<Self> {
        let mut system = System::start(bench, dir).await?;
        let leader = system.leader().await?;
        let at = system.endpoints()?[leader];
        let (requests, _) = bench.requests(&system, at);
        bench.fill(&system, at, &requests).await?;
        let target = LoadTarget { to: vec![at], wire: system.wire(), requests };
        Ok(Self { system, target, measured: Vec::new() })
    }

    /// Measures writes, then waits until the group is idle.
    async fn load(&mut self, clients: usize, length: Duration) -> Result<()> {
        self.measured.push(closed_loop(&self.target, clients, length).await?);
        let pids = self.system.pids();
        loop {
            let before = cpu(&pids)?;
            sleep(Duration::from_secs(1)).await;
            if cpu(&pids)? - before < IDLE {
                return Ok(());
            }
        }
    }

    fn take(&mut self) -> Vec<Measured> {
        std::mem::take(&mut self.measured)
    }
}

impl Row {
    fn new(clients: usize, with: &[Measured], without: &[Measured]) -> Self {
        let (with, without) = (Writes::of(with), Writes::of(without));
        let lost_percent = 100.0 * (1.0 - with.per_second / without.per_second);
        Self { clients, with, without, lost_percent }
    }
}

impl Writes {
    fn of(rounds: &[Measured]) -> Self {
        let mut all = Measured::default();
        for round in rounds {
            all.seconds += round.seconds;
            all.latencies_us.extend(&round.latencies_us);
        }
        all.latencies_us.sort_unstable();
        Self {
            per_second: all.rate(),
            p99_ms: all.quantile_ms(0.99),
            longest_ms: all.quantile_ms(1.0),
        }
    }
}

fn human(args: &KvArgs, rows: &[Row]) -> String {
    let mut human = table(["clients", "snapshots", "writes per second", "p99 ms", "longest ms"]);
    for Row { clients, with, without, .. } in rows {
        for (name, writes) in [("yes", with), ("no", without)] {
            human.add_row([
                clients.to_string(),
                name.to_owned(),
                format!("{:.0}", writes.per_second),
                format!("{:.1}", writes.p99_ms),
                format!("{:.1}", writes.longest_ms),
            ]);
        }
    }
    let lost = |row: &Row| {
        let Row { clients, lost_percent, .. } = row;
        format!("\nWith {clients} clients, snapshots cost {lost_percent:.1} % of the writes.")
    };
    let lost: String = rows.iter().map(lost).collect();
    format!(
        "{human}\n{} keys with values of {} bytes; {} rounds of {} s for each group, in turns.{lost}",
        args.keys, args.size, args.rounds, args.seconds,
    )
}
