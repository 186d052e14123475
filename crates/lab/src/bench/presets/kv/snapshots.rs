//! Measures the throughput that snapshots cost. The load alternates between two groups with the
//! same keys, one of which takes no snapshots.

use quorate_cli::error::Result;
use quorate_cli::output::{Report, spinner};
use serde_json::json;

use super::{cycle, filled, steady};
use crate::args::{KvArgs, KvSystem};
use crate::bench::measured::Measured;
use crate::bench::report::Figures;
use crate::bench::subject::rest;

/// A group counts as idle when its nodes together use less than this fraction of a core.
const IDLE: f64 = 0.2;

pub async fn run(args: &KvArgs) -> Result<Report> {
    let (bar, mut without) = (spinner("filling"), args.clone());
    without.settings.push(("service.snapshots.tx_count".to_owned(), "0".to_owned()));
    let groups =
        [filled(KvSystem::Quorate, args).await?, filled(KvSystem::Quorate, &without).await?];
    let KvArgs { keys, size, rounds, seconds, .. } = args;
    let mut notes = format!(
        "{keys} keys with values of {size} bytes; {rounds} rounds of {seconds} s for each group, in turns."
    );
    let (mut results, mut rows) = (Vec::new(), Vec::new());
    for &clients in &args.clients {
        bar.set_message(format!("writes by {clients}"));
        // The rounds are pooled. A median would hide snapshots, since not every round has one.
        let mut sums: [Measured; 2] = Default::default();
        for place in (0..*rounds).flat_map(|_| 0..2) {
            let (_, leader, writes) = &groups[place];
            sums[place].add(steady(leader, clients, args).run(&cycle(writes, clients)).await?);
            rest(&leader.pids, IDLE).await?;
        }
        let lost = 100.0 * (1.0 - sums[0].per_second() / sums[1].per_second());
        let [with, without] = [("yes", &sums[0]), ("no", &sums[1])].map(|(name, sum)| {
            let [p99, longest] =
                [0.99, 1.0].map(|share| sum.latencies.ms(share).unwrap_or(f64::NAN));
            let rate = sum.per_second();
            rows.push(format!("{clients} | {name} | {rate:.0} | {p99:.1} | {longest:.1}"));
            json!({ "per_second": rate, "p99_ms": p99, "longest_ms": longest })
        });
        results.push(
            json!({ "clients": clients, "with": with, "without": without, "lost_percent": lost }),
        );
        notes += &format!("\nWith {clients} clients, snapshots cost {lost:.1} % of the writes.");
    }
    for (store, ..) in groups {
        store.stop().await?;
    }
    bar.finish_and_clear();
    let figures = Figures::of(json!({ "keys": keys, "rows": results }));
    let columns = ["clients", "snapshots", "writes per second", "p99 ms", "longest ms"];
    Ok(figures.table(columns, rows).paragraph(notes).report())
}
