//! The figures of `bench kv`. A row has the medians of one load over all rounds.

use quorate_cli::error::Result;
use quorate_cli::output::Report;
use serde::Serialize;
use serde_json::{Value, json};

use super::failover::Failover;
use super::{Bench, PACKED_WRITES, Point};
use crate::args::{KvArgs, KvSystem, KvWire};
use crate::bench::measured::{Measured, median};
use crate::bench::report::{Figures, command, command_line, round};

const LOADS: [&str; 9] = [
    "load",
    "clients",
    "system",
    "per second",
    "p50 ms",
    "p99 ms",
    "CPU us/request (servers + clients)",
    "ratio to etcd",
    "p99 / p99 of etcd",
];
const FAILOVERS: [&str; 7] =
    ["event", "system", "gap ms", "gap before ms", "writes", "failed", "procedure ms"];
/// The figures of `--packed`, each with its goal, quorate's load and etcd's.
const GOALS: [(&str, Option<u32>, &str, &str); 3] = [
    ("request for request", Some(2), "write", "write"),
    ("packed, over etcd's Put", Some(5), "packed", "write"),
    ("packed, over etcd's Txn", None, "packed", "packed"),
];

/// The medians of some rounds. Rate and processor time count each write of a packed request.
#[derive(Clone, Copy, Serialize)]
struct Medians {
    per_second: f64,
    p50_ms: f64,
    p99_ms: f64,
    client_cpu_us: f64,
    server_cpu_us: f64,
}

impl Medians {
    fn of<'a>(rounds: impl Iterator<Item = &'a Point> + Clone) -> Option<Self> {
        let of = |figure: fn(&Measured) -> f64| {
            Some(round(median(rounds.clone().map(|it| figure(&it.measured)).collect())?, 3))
        };
        Some(Self {
            per_second: of(Measured::per_second)?,
            p50_ms: of(|it| it.latencies.ms(0.5).unwrap_or(f64::NAN))?,
            p99_ms: of(|it| it.latencies.ms(0.99).unwrap_or(f64::NAN))?,
            client_cpu_us: of(|it| it.us_each(it.client_cpu_seconds))?,
            server_cpu_us: of(|it| it.us_each(it.server_cpu_seconds))?,
        })
    }
}

pub fn publish(bench: &Bench<'_>, etcd: Option<String>, sync_us: f64) -> Result<Report> {
    let Bench { args, points, failovers, .. } = bench;
    let medians = |system, (kind, clients): (&str, usize)| {
        Medians::of(
            points.iter().filter(|it| (it.system, it.kind, it.clients) == (system, kind, clients)),
        )
    };
    let (mut loads, mut results, mut rows) = (Vec::new(), Vec::new(), Vec::new());
    for load @ (kind, clients) in points.iter().map(|it| (it.kind, it.clients)) {
        if loads.contains(&load) {
            continue;
        }
        loads.push(load);
        let mut result = json!({ "load": kind, "clients": clients });
        for (name, it) in
            args.systems.iter().filter_map(|of| Some((of.name(), medians(*of, load)?)))
        {
            let Medians { per_second, p50_ms, p99_ms, client_cpu_us, server_cpu_us } = it;
            let theirs = medians(KvSystem::Etcd, load);
            let ratios = theirs.map(|etcd| [per_second / etcd.per_second, p99_ms / etcd.p99_ms]);
            result[name] = json!(it);
            result[name]["ratio_to_etcd"] = json!(ratios.map(|[rate, _]| round(rate, 3)));
            result[name]["p99_ratio_to_etcd"] = json!(ratios.map(|[_, p99]| round(p99, 3)));
            let ratios =
                ratios.map_or("- | -".to_owned(), |[rate, p99]| format!("{rate:.2} | {p99:.2}"));
            rows.push(format!(
                "{kind} | {clients} | {name} | {per_second:.0} | {p50_ms:.2} | {p99_ms:.2} | \
                 {server_cpu_us:.0} + {client_cpu_us:.0} | {ratios}"
            ));
        }
        results.push(result);
    }
    // Each load counts with its best number of clients.
    let best = |system, kind| {
        let of_kind = loads.iter().filter(|load| args.packed && load.0 == kind);
        of_kind.filter_map(|load| Some(medians(system, *load)?.per_second)).reduce(f64::max)
    };
    let goal = |(figure, goal, ours, theirs): (&str, Option<u32>, _, _)| {
        let ratio = best(KvSystem::Quorate, ours)? / best(KvSystem::Etcd, theirs)?;
        let shown = goal.map_or("-".to_owned(), |goal| goal.to_string());
        let result = json!({ "figure": figure, "goal": goal, "ratio": round(ratio, 3) });
        Some((result, format!("{figure} | {shown} | {ratio:.2}")))
    };
    let (goals, goal_rows): (Vec<_>, Vec<_>) = GOALS.into_iter().filter_map(goal).unzip();
    let figures = Figures::of(json!({
        "command": command_line(),
        "keys": args.keys,
        "value_bytes": args.size,
        "seconds": args.seconds,
        "rounds": args.rounds,
        "election_timeout_ms": args.election_timeout,
        "wire": args.wire.name(),
        "etcd_version": etcd,
        "disk_sync_us": round(sync_us, 3),
        "rows": results,
        "runs": Vec::from_iter(points.iter().map(run)),
        "failovers": failovers,
        "goals": goals,
    }));
    let over = format!("over {}: committed writes and linearizable reads", args.wire.name());
    let (section, title) = match args.wire {
        _ if args.packed => ("kv-packed", "with many keys: single and packed writes"),
        KvWire::Stream => ("kv", &*over),
        KvWire::Http1 => ("kv-http1", &*over),
        KvWire::Http2 => ("kv-http2", &*over),
    };
    let head = format!("## Key-value {title}, beside etcd\n\n{}", command());
    figures
        .table(LOADS, rows)
        .paragraph(notes(args, etcd, sync_us))
        .table(FAILOVERS, Vec::from_iter(failovers.iter().map(failover_row)))
        .table(["writes per second / etcd's", "goal", "measured"], goal_rows)
        .publish(args.write.as_deref(), section, &head)
}

fn run(point: &Point) -> Value {
    let (mut run, latencies) = (json!(Medians::of([point].into_iter())), &point.measured.latencies);
    run["system"] = point.system.name().into();
    run["load"] = point.kind.into();
    run["clients"] = point.clients.into();
    run["count"] = latencies.count().into();
    run["max_ms"] = latencies.ms(1.0).into();
    run
}

fn failover_row(it: &Failover) -> String {
    let Failover { event, system, gap_ms, gap_before_ms, writes, failed, .. } = it;
    let took = it.procedure_ms;
    format!(
        "{event} | {system} | {gap_ms:.0} | {gap_before_ms:.0} | {writes} | {failed} | {took:.0}"
    )
}

fn notes(args: &KvArgs, etcd: Option<String>, sync_us: f64) -> String {
    let KvArgs { rounds, seconds, keys, size, election_timeout, .. } = args;
    let cores = std::thread::available_parallelism().map_or(0, usize::from);
    let etcd =
        etcd.map(|version| format!("etcd is version {version}, in gRPC;")).unwrap_or_default();
    let settings = String::from_iter(args.settings.iter().map(|(k, v)| format!(", {k} = {v}")));
    let packed = format!(
        "\nA packed request has {PACKED_WRITES} writes to scattered keys: `POST /app/writes?share=true`, or etcd's \
         `Txn`. Its rate and CPU time count each write."
    );
    let (wire, packed) = (args.wire.name(), if args.packed { &*packed } else { "" });
    format!(
        "Medians of {rounds} rounds of {seconds} s each, {keys} keys with values of {size} bytes, three \
         nodes on this machine ({cores} cores), one system at a time.\n\
         {etcd} quorate over {wire}{settings}; both with an election timeout of {election_timeout} ms. \
         A sync of the raw disk takes {sync_us:.0} us.{packed}"
    )
}
