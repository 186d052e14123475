//! `quorate-lab sim plan`: predicts the performance of a committee without deploying it.

mod machine;
mod picture;

use quorate_cli::error::{CliError, Result};
use quorate_cli::output::{Report, print_note, progress, table};
use quorate_ledger::chain::view::Protocol;
use quorate_ledger::encoding::limits::MAX_GROUP_MEMBERS;
use quorate_p2p::limits::FORWARDERS;
use quorate_replica::limits::{DISTANT_ROUNDS, SMALL_BLOCK};
use quorate_simulator::whatif::costs::Costs;
use quorate_simulator::whatif::{Demand, Prediction, Scenario, predict};
use quorate_simulator::world::conditions::Conditions;
use serde_json::json;

use crate::args::PlanArgs;

/// Makes a prediction for each combination of committee size and load.
pub async fn run(args: &PlanArgs) -> Result<Report> {
    let conditions = conditions(args)?;
    let cores = args.cores.unwrap_or_else(|| if args.loopback { own_cores() } else { 2 });
    let loads = loads(args);
    let protocol = Protocol::from_name(&args.protocol).expect("clap accepts only protocols");
    let (costs, source) = costs(args).await?;
    // A leader overlaps its blocks only after it has measured some rounds.
    let learning = match protocol {
        Protocol::Bft => DISTANT_ROUNDS as usize,
        Protocol::Poa | Protocol::Cft | Protocol::Para => 0,
    };
    let mut predictions = Vec::new();
    for demand in &loads {
        for nodes in &args.nodes {
            let (warm_up, blocks) = length(*nodes, args.blocks);
            let scenario = Scenario {
                protocol,
                consortium: args.consortium,
                nodes: *nodes,
                conditions: conditions.clone(),
                cores,
                costs: costs.clone(),
                demand: *demand,
                trx_bytes: args.trx,
                interval_ms: args.interval,
                warm_up: learning + warm_up,
                blocks,
                crash: !args.no_crash,
                seed: args.seed,
            };
            predictions.push(one(&scenario)?);
        }
    }
    let readers = Vec::from_iter(
        predictions
            .iter()
            .map(|it| args.consortium.then(|| readers(it, conditions.bandwidth_mbit as f64))),
    );
    let picture = picture::draw(&predictions, &headline(args, cores));
    std::fs::write(&args.svg, picture).map_err(|e| CliError::file("write", &args.svg, &e))?;
    let value = json!({
        "protocol": args.protocol,
        "consortium": args.consortium,
        "trx_bytes": args.trx,
        "interval_ms": args.interval,
        "cores": cores,
        "seed": args.seed,
        "conditions": conditions,
        "costs": costs,
        "predictions": predictions,
        "readers": readers,
        "svg": args.svg,
    });
    let human = format!(
        "{}\n{}\n{}\ncosts: {source}\npicture: {}",
        price_list(&costs),
        headline(args, cores),
        rows(&predictions, &readers),
        args.svg.display(),
    );
    Ok(Report::new(value, human))
}

/// How many further members of a consortium get its blocks, if each node's line carries so many Mbit/s.
fn readers(of: &Prediction, line_mbit: f64) -> usize {
    let copy = of.block_bytes as f64 * 8.0 / 1e3 / of.block_ms;
    let direct = ((line_mbit - of.sent_mbit_most) / copy) as usize;
    let is_forwarded = of.block_bytes >= SMALL_BLOCK && direct >= FORWARDERS;
    let served = if is_forwarded { FORWARDERS * (line_mbit / copy) as usize } else { direct };
    served.min(MAX_GROUP_MEMBERS - of.nodes)
}

fn own_cores() -> usize {
    std::thread::available_parallelism().map_or(1, usize::from)
}

fn conditions(args: &PlanArgs) -> Result<Conditions> {
    let Some(path) = &args.rtt else {
        return Ok(if args.loopback { Conditions::loopback() } else { Conditions::wan() });
    };
    let wrong = |error: &dyn std::fmt::Display| {
        CliError::usage(format!("{}: {error}", path.display()))
            .hint("copy vectors/wan.toml and change its figures")
    };
    let conditions =
        Conditions::parse(&quorate_cli::input::text(path)?).map_err(|error| wrong(&error))?;
    if conditions.one_machine {
        return Err(wrong(&"the file must not set one_machine: use --loopback instead"));
    }
    Ok(Conditions { one_machine: args.loopback, ..conditions })
}

fn loads(args: &PlanArgs) -> Vec<Demand> {
    if args.rate.is_empty() {
        args.batch.iter().map(|count| Demand::UnderWay(*count)).collect()
    } else {
        args.rate.iter().map(|rate| Demand::Rate(*rate)).collect()
    }
}

/// Reads the cost table from `--costs`, or measures and saves it. Also returns a description of its
/// source.
async fn costs(args: &PlanArgs) -> Result<(Costs, String)> {
    if let Some(path) = args.costs.as_ref().filter(|path| path.exists()) {
        let wrong = |error: &dyn std::fmt::Display| {
            CliError::usage(format!("{}: {error}", path.display()))
                .hint("remove the file to measure the costs again")
        };
        let costs: Costs = serde_json::from_str(&quorate_cli::input::text(path)?)
            .map_err(|error| wrong(&error))?;
        costs.check(args.trx as u64, args.consortium).map_err(|error| wrong(&error))?;
        return Ok((costs, format!("from {}", path.display())));
    }
    let costs = machine::measure(args.trx).await?;
    let Some(path) = &args.costs else { return Ok((costs, "measured now".to_owned())) };
    let text = serde_json::to_string_pretty(&costs).expect("a table is JSON");
    std::fs::write(path, text + "\n").map_err(|e| CliError::file("write", path, &e))?;
    Ok((costs, format!("measured now, kept in {}", path.display())))
}

/// The numbers of warm-up blocks and measured blocks. Large committees get fewer, because they are
/// slow to simulate.
fn length(nodes: usize, asked: Option<usize>) -> (usize, usize) {
    let (warm_up, usual) = match nodes {
        0..=8 => (4, 24),
        9..=20 => (3, 12),
        21..=40 => (2, 6),
        _ => (1, 3),
    };
    (warm_up, asked.unwrap_or(usual))
}

fn one(scenario: &Scenario) -> Result<Prediction> {
    let all = (scenario.warm_up + scenario.blocks) as u64;
    let load = match scenario.demand {
        Demand::UnderWay(count) => format!("{count} under way"),
        Demand::Rate(rate) => format!("{rate} trx/s"),
    };
    let bar = progress(all, &format!("{} nodes, {load}", scenario.nodes));
    let result = predict(scenario, |blocks| {
        bar.set_position((blocks as u64).min(all));
        if bar.is_hidden() && scenario.nodes > 20 {
            print_note(&format!("{} nodes, {load}: block {blocks} of {all}", scenario.nodes));
        }
    });
    bar.finish_and_clear();
    result.map_err(|error| CliError::failed(error.to_string()))
}

fn headline(args: &PlanArgs, cores: usize) -> String {
    let network = match (&args.rtt, args.loopback) {
        (None, true) => "one machine".to_owned(),
        (Some(path), _) => path.display().to_string(),
        (None, false) => "eight regions".to_owned(),
    };
    let of = if args.loopback { "for all" } else { "each" };
    let kind = if args.consortium { " consortium" } else { "" };
    format!(
        "{}{kind}: {network}, {cores} cores {of}, trxs of {} bytes, epoch interval {} ms",
        args.protocol, args.trx, args.interval
    )
}

fn rows(predictions: &[Prediction], readers: &[Option<usize>]) -> quorate_cli::output::TextTable {
    let mut table = table([
        "nodes",
        "f",
        "load",
        "blocks",
        "trx/s",
        "trx/block",
        "block ms",
        "p50 ms",
        "p99 ms",
        "sent Mbit/s",
        "most",
        "handed over",
        "busy %",
        "crash: gap ms",
        "catch-up ms",
        "readers",
    ]);
    for (p, readers) in predictions.iter().zip(readers) {
        let load = match (p.under_way, p.rate) {
            (Some(count), _) => format!("{count} under way"),
            (None, rate) => format!("{}/s", rate.unwrap_or(0)),
        };
        let crash = |of: fn(&quorate_simulator::whatif::CrashImpact) -> f64| {
            p.recovery.as_ref().map_or("-".to_owned(), |recovery| format!("{:.0}", of(recovery)))
        };
        table.add_row([
            p.nodes.to_string(),
            p.tolerated.to_string(),
            load,
            p.blocks.to_string(),
            format!("{:.0}", p.trx_per_second),
            format!("{:.0}", p.trx_per_block),
            format!("{:.0}", p.block_ms),
            format!("{:.0}", p.latency_p50_ms),
            format!("{:.0}", p.latency_p99_ms),
            format!("{:.1}", p.sent_mbit),
            format!("{:.1}", p.sent_mbit_most),
            format!("{:.1}", p.handed_mbit),
            format!("{:.0}", p.busy_percent),
            crash(|recovery| recovery.gap_ms),
            crash(|recovery| recovery.catch_up_ms),
            readers.map_or("-".to_owned(), |count| count.to_string()),
        ]);
    }
    table
}

/// Formats the cost table in microseconds.
fn price_list(costs: &Costs) -> quorate_cli::output::TextTable {
    let mut table = table(["operation", "us"]);
    let value = serde_json::to_value(costs).expect("a table is JSON");
    let us = |ns: u64| format!("{:.2}", ns as f64 / 1e3);
    for (name, price) in value.as_object().into_iter().flatten() {
        match (name.as_str(), price.as_u64()) {
            ("trx_bytes", _) | (_, None) => {}
            ("crowded_percent", Some(percent)) => {
                table.add_row([name.clone(), format!("{percent} %")]);
            }
            (_, Some(ns)) => {
                table.add_row([name.clone(), us(ns)]);
            }
        }
    }
    for of in &costs.committees {
        for (name, ns) in [
            ("combine", of.combine),
            ("encode_kib", of.encode_kib),
            ("decode_kib", of.decode_kib),
            ("message", of.message),
        ] {
            table.add_row([format!("{name}, {} nodes", of.nodes), us(ns)]);
        }
    }
    table
}

#[cfg(test)]
mod tests {
    use super::length;

    #[test]
    fn large_committees_are_measured_for_fewer_blocks_unless_asked_for_more() {
        assert_eq!(length(4, None), (4, 24));
        assert_eq!(length(100, None), (1, 3));
        assert_eq!(length(100, Some(9)), (1, 9));
    }
}
