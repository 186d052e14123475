//! Writes per second in one group, whose owner sets and removes a rule by turns.

use std::time::Duration;

use quorate_cli::error::{CliError, Result};
use quorate_client::calls::consortium::ProposalOptions;
use quorate_client::calls::rules::TestedWrite;
use serde::Serialize;
use serde_json::json;

use crate::args::RulesArgs;
use crate::bench::generator::Window;
use crate::bench::measured::{Measured, turns};
use crate::bench::report::{Figures, compared};
use crate::bench::subject::network::{Network, Site};
use crate::bench::workload::maps::Writes;

/// An encrypted map, so that the rule's `old` must be decrypted.
const MAP: &str = "orders";
/// An order book's rule. Each write of the load takes the last of its steps.
const RULE: &str = r#"new != null && (old == null ? new.state == "ordered" : [old.state, new.state, sender.name] in
    [["ordered", "shipped", "Bob Ltd"], ["shipped", "paid", "Alice GmbH"], ["ordered", "ordered", ""]])"#;

#[derive(Serialize)]
struct Cost {
    writes_in_a_trx: usize,
    /// Without the rule, and with it.
    per_second: [f64; 2],
    /// The producers' processor time for a write.
    cpu_us: [f64; 2],
}

fn key(number: u64) -> String {
    format!("order-{number:010}")
}

fn order(state: &str) -> String {
    format!(r#"{{"state":"{state}","item":"bolts","count":{}}}"#, rand::random::<u16>())
}

fn put(number: u64) -> String {
    json!({ "op": "put", "map": MAP, "key": key(number), "value": order("ordered") }).to_string()
}

/// Sets or removes the rule, and makes sure that it accepts the load's writes and no others.
async fn switch(network: &Network, has_rule: bool) -> Result<()> {
    let (api, id) = (&network.group().owner().api, &network.group().id);
    if api.rules(id).await?.rules.is_empty() == has_rule {
        api.set_rule(id, (MAP, ""), has_rule.then_some(RULE), &ProposalOptions::default()).await?;
        network.idle().await?;
    }
    for (state, is_accepted) in [("ordered", true), ("paid", !has_rule)] {
        let (map, value) = (MAP.to_owned(), Some(order(state)));
        let write = TestedWrite {
            map,
            key: key(0),
            value,
            add: None,
            sender: None,
            expression: None,
            prefix: None,
        };
        if api.test_rules(id, &write).await?.accepted != is_accepted {
            return Err(CliError::failed("the rule of the benchmark does not decide as it should"));
        }
    }
    Ok(())
}

pub async fn measure(args: &RulesArgs) -> Result<Figures> {
    let mut network = Site::new("bft", args.nodes.into()).start().await?;
    network.fill(args.keys, &put).await?;
    let window = Window::Drained(Duration::from_secs(args.seconds));
    let (mut all, mut rows) = (Vec::new(), Vec::new());
    for writes_in_a_trx in [1, 100] {
        let mut sums: [Measured; 2] = Default::default();
        for place in turns(args.rounds.into(), 2) {
            switch(&network, place == 1).await?;
            let writes = Writes::new(network.id(), writes_in_a_trx, &put).random(args.keys);
            sums[place].add(network.load(writes, args.clients as usize, window).await?);
        }
        let per_second = sums.each_ref().map(Measured::per_second);
        let cpu_us = sums.map(|sum| sum.us_each(sum.server_cpu_seconds));
        rows.push(compared(&format!("writes per second, {writes_in_a_trx} in a trx"), per_second));
        rows.push(compared("- the producers' CPU time per write, us", cpu_us));
        all.push(Cost { writes_in_a_trx, per_second, cpu_us });
    }
    network.cluster.stop().await?;
    let cost = all
        .iter()
        .map(|it| 100.0 * (1.0 - it.per_second[1] / it.per_second[0]))
        .fold(0.0, f64::max);
    let conclusion =
        format!("The rule costs at most {cost:.1} % of the writes per second. The goal is 10 %.");
    let columns = ["figure", "without a rule", "with it", "difference"];
    Ok(Figures::of(all).table(columns, rows).paragraph(conclusion))
}
