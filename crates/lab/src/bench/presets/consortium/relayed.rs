//! Measures what a consortium loses when two of its partners accept no connections.

use std::time::Duration;

use quorate_cli::error::Result;
use serde_json::{Value, json};

use super::LOADS;
use super::subject::{Partners, Spent};
use crate::args::ConsortiumBenchArgs;
use crate::bench::measured::turns;
use crate::bench::report::round;
use crate::bench::subject::network::Links;

pub const COLUMNS: [&str; 4] = [
    "load",
    "full mesh, writes a second",
    "two partners behind relays",
    "relays / mesh (goal: 0.8)",
];

/// The writes a second of both consortia under one load.
pub struct Rates {
    load: &'static str,
    mesh: f64,
    relayed: f64,
}

impl Rates {
    pub fn row(&self) -> String {
        let Self { load, mesh, relayed } = self;
        format!("{load} | {mesh:.0} | {relayed:.0} | {:.2}", relayed / mesh)
    }

    pub fn json(&self) -> Value {
        json!({
            "load": self.load, "mesh_per_second": round(self.mesh, 1), "relayed_per_second": round(self.relayed, 1),
        })
    }
}

/// Lets two new consortia take single writes and writes in bulk by turns. Returns nothing if no third partner could relay.
pub async fn compare(args: &ConsortiumBenchArgs) -> Result<Vec<Rates>> {
    let mut rates = Vec::new();
    if args.nodes < 3 {
        return Ok(rates);
    }
    let mut groups = [
        (Partners::filled(None, Links::Direct, args.nodes, args.keys).await?, 0),
        (Partners::filled(None, Links::Relayed, args.nodes, args.keys).await?, 1),
    ];
    let length = Duration::from_secs(args.seconds) / 2;
    for &(load, calls, callers) in &LOADS[..2] {
        let mut sums: [Spent; 2] = Default::default();
        for place in turns(args.rounds.into(), groups.len()) {
            let (group, relayed_links) = &mut groups[place];
            group.has_relayed_links(*relayed_links).await?;
            group.take((calls, callers, length), &mut sums[place]).await?;
            group.has_relayed_links(*relayed_links).await?;
        }
        let [mesh, relayed] = sums.map(|sum| sum.measured.per_second());
        rates.push(Rates { load, mesh, relayed });
    }
    Ok(rates)
}
