//! `quorate-lab bench load` sends posts to the HTTP APIs of local producer processes. A producer
//! acknowledges a post when it is durable, and a post's latency ends when its block is certified.

pub mod posting;

use std::cell::RefCell;
use std::time::Duration;

use futures::future::try_join_all;
use quorate_cli::error::{CliError, Result};
use quorate_cli::output::{Report, spinner};
use serde_json::json;
use tokio::time::{Instant, sleep, sleep_until};

use self::posting::{Posted, WARM_UP, WATCH_EVERY, load, prepare, victim};
use crate::args::LoadArgs;
use crate::bench::audit;
use crate::bench::measured::{longest_gap, ms};
use crate::bench::process_usage::{cpu_seconds, memory, named_threads_ns};
use crate::bench::report::{COUNT, Figures, MS, Unit, command, command_line, round};
use crate::bench::subject::network::{Links, Network, Site, restart_all};
use crate::bench::subject::poll;
use crate::bench::traffic::SentBytes;

/// Length of the idle measurement.
const IDLE: Duration = Duration::from_secs(3);
/// How long a killed producer stays down; the same as in `sim plan`.
const DOWN: Duration = Duration::from_secs(3);
/// Duration of the load after the killed producer restarts; much longer than it needs to catch up.
const AFTER_KILL: Duration = Duration::from_secs(15);
/// Timeout for the restarted producer to catch up.
const CATCH_UP: Duration = Duration::from_secs(30);
const PERCENT: Unit = Unit(1, " %");
const MB: Unit = Unit(1, " MB");
const MBIT: Unit = Unit(1, " Mbit/s");

pub async fn run(args: &LoadArgs) -> Result<Report> {
    let mut settings = Vec::new();
    settings.extend(args.nodes_sign.then_some(("ledger.batch_signatures", "true")));
    settings.extend(args.no_recording.then_some(("incident.max_size", "0")));
    let site = Site {
        groups: args.groups.into(),
        format: None,
        interval_ms: Some(args.interval),
        links: Links::Bootstrap,
        settings: &settings,
        log: &args.log,
        keep: args.keep.as_deref(),
        ..Site::new(&args.protocol, args.nodes.into())
    };
    let bar = spinner("starting producers");
    let mut network = site.start().await?;
    bar.set_message("measuring an idle network");
    let idle = Usage::during(&network, IDLE).await?;
    bar.set_message("load");
    let (mut posted, used) = measure(&network, args).await?;
    let memory = network.pids().into_iter().map(memory).collect::<Result<Vec<_>>>()?;

    let per_second = |count: u64| tenths(count as f64 / args.seconds as f64);
    let latency = |posted: &Posted, share| tenths(posted.latencies.ms(share).unwrap_or_default());
    let capacity = per_second(posted.committed);
    let at = |factor: f64| LoadArgs { rate: Some((capacity * factor) as u64), ..args.clone() };
    let mut it = Figures::of(json!({
        "protocol": args.protocol, "nodes_sign": args.nodes_sign, "command": command_line(),
    }));
    let mut later = Vec::new();
    if args.half_load {
        bar.set_message("half load");
        let (half, _) = measure(&network, &at(0.5)).await?;
        let (rate, p50, p99) =
            (per_second(half.committed), latency(&half, 0.5), latency(&half, 0.99));
        later.extend([
            it.row("half.trx_per_second", "at half load: committed trxs per second", rate, COUNT),
            it.row("half.latency_p50_ms", "at half load: commit latency p50", p50, MS),
            it.row("half.latency_p99_ms", "at half load: commit latency p99", p99, MS),
        ]);
    }
    let mut overload = None;
    if args.overload {
        bar.set_message("double load");
        let (double, _) = measure(&network, &at(2.0)).await?;
        let rate = per_second(double.committed);
        let share = round(rate / capacity, 2);
        it.set("overload", json!({ "trx_per_second": rate, "share": share }));
        let shown = format!("{rate:.0} ({:.0} %)", share * 100.0);
        overload = Some(format!("at double load: committed trxs per second | {shown}"));
        posted.missing += double.missing;
    }
    bar.set_message("killing producers");
    if args.kill {
        let [gap, start, level] = kill(&mut network, args).await?.map(tenths);
        later.extend([
            it.row("killed.gap_ms", "one killed: longest time without a block", gap, MS),
            it.row("killed.start_ms", "one killed: from its start to its API", start, MS),
            it.row("killed.catch_up_ms", "one killed: from then on to the others' head", level, MS),
        ]);
    }
    later.extend(overload);
    if args.kill_all {
        let (acknowledged, lost) = kill_all(&mut network, args).await?;
        it.set("all_killed", json!({ "acknowledged": acknowledged, "lost": lost }));
        later.push(format!("all killed: acknowledged posts lost | {lost} of {acknowledged}"));
    }
    bar.finish_and_clear();
    network.cluster.stop().await?;

    let Posted { measured, blocks, committed, missing, .. } = &posted;
    let answered = per_second(measured.operations + measured.given_up);
    let (now, peak): (Vec<f64>, Vec<f64>) = memory
        .iter()
        .map(|(now, peak)| (tenths(*now as f64 / 1e6), tenths(*peak as f64 / 1e6)))
        .unzip();
    let handled = posted.all.max(1) as f64 * f64::from(args.nodes);
    let [group, verifiers, net, all] = used.threads_ns.map(|ns| tenths(ns as f64 / 1e3 / handled));
    let api = tenths(all - group - verifiers - net);
    it.set(
        "per_post_us",
        json!({ "group": group, "verifiers": verifiers, "network": net, "api": api }),
    );
    let (waited, us) = (tenths(ms(posted.rest)), Unit(1, " us"));
    let until_last = "after the load, until the last acknowledged post was in a block";
    let rows = [
        it.row("producers", "producers", args.nodes, COUNT),
        it.row("groups", "groups", args.groups, COUNT),
        it.row("payload_bytes", "payload of a post", args.size, Unit(0, " bytes")),
        it.row("epoch_interval_ms", "epoch interval", args.interval, MS),
        it.row("seconds", "measured for", args.seconds as f64, Unit(0, " s")),
        it.row("committed", "committed trxs", committed, COUNT),
        it.row("trx_per_second", "committed trxs per second", capacity, COUNT),
        it.row("answered_per_second", "posts acknowledged or refused per second", answered, COUNT),
        it.row("blocks", "blocks", blocks, COUNT),
        it.row("latency_p50_ms", "commit latency p50", latency(&posted, 0.5), MS),
        it.row("latency_p99_ms", "commit latency p99", latency(&posted, 0.99), MS),
        it.row("refused_pool_full", "posts refused (pool full)", measured.pool_full, COUNT),
        it.row("rest_ms", until_last, waited, MS),
        it.row("missing", "acknowledged posts that never were", missing, COUNT),
        it.row("memory_peak_mb", "memory of each producer, peak", peak, MB),
        it.row("memory_mb", "memory of each producer, at the end", now, MB),
        it.row("idle_cpu_percent", "core used by each producer, idle", idle.nodes, PERCENT),
        it.row("load_cpu_percent", "core used by each producer, loaded", used.nodes, PERCENT),
        it.row("client_cpu_percent", "core used by the load generator", used.client, PERCENT),
        it.row("per_post_us.all", "CPU time per post and producer", all, us),
        format!(
            "of that: group's thread, verifiers, network, API | {group:.1}, {verifiers:.1}, {net:.1}, {api:.1} us"
        ),
        it.row("sent_mbit", "sent by each producer", used.sent_mbit, MBIT),
        it.row("sent_on_streams_mbit", "of that on streams", used.on_streams_mbit, MBIT),
    ];
    let LoadArgs { nodes, protocol, .. } = args;
    let (signers, suffix) =
        if args.nodes_sign { ("nodes in batches", "-nodes") } else { ("light clients", "") };
    let section = format!("load{}{suffix}", if protocol == "poa" { "" } else { "-bft" });
    let title =
        format!("Load: posts signed by {signers}, ordered by {nodes} producers (`{protocol}`)");
    let it = it.table(["figure", "value"], [&rows[..], &later].concat());
    it.publish(args.write.as_deref(), &section, &format!("## {title}\n\n{}", command()))
}

/// Measurements on a shared machine are no more precise than one decimal place.
fn tenths(value: f64) -> f64 {
    round(value, 1)
}

/// Loads all groups at once, each with its share of the clients and of the rate.
async fn measure(network: &Network, args: &LoadArgs) -> Result<(Posted, Usage)> {
    let each = LoadArgs {
        clients: args.clients.div_ceil(args.groups.into()),
        rate: args.rate.map(|rate| rate.div_ceil(args.groups.into())),
        ..args.clone()
    };
    let (posted, mut loads) = (RefCell::default(), Vec::new());
    for group in &network.groups {
        loads.push(load(network.target(), group, prepare(group, &each)?, &each, &posted));
    }
    let usage = Usage::during(network, WARM_UP + Duration::from_secs(args.seconds));
    let (usage, _) = tokio::try_join!(usage, try_join_all(loads))?;
    Ok((posted.take(), usage))
}

/// What the processes have used during some time.
struct Usage {
    /// The processor use of each producer and of this process, in percent of a core.
    nodes: Vec<f64>,
    client: f64,
    /// The processor time of all producers: of the groups' threads, the verifiers, the network, and all
    /// threads.
    threads_ns: [u64; 4],
    /// Each producer's traffic to other nodes, and the part that is messages on streams between members.
    sent_mbit: Vec<f64>,
    on_streams_mbit: Vec<f64>,
}

impl Usage {
    async fn during(network: &Network, length: Duration) -> Result<Self> {
        let pids = network.pids();
        let so_far = || {
            let cpu = pids.iter().copied().chain([std::process::id()]).map(cpu_seconds);
            let mut threads = [0; 4];
            for (sum, prefix) in threads.iter_mut().zip(["group-", "verify-", "network", ""]) {
                let named = |pid: &u32| named_threads_ns(*pid, |name| name.starts_with(prefix));
                *sum = pids.iter().map(named).sum::<Result<_>>()?;
            }
            Ok::<_, CliError>((cpu.collect::<Result<Vec<_>>>()?, threads))
        };
        let (before, from) = (so_far()?, Instant::now());
        let sent = SentBytes::so_far(&network.cluster).await?;
        sleep_until(from + length).await;
        let (after, took) = (so_far()?, from.elapsed().as_secs_f64());
        let (all, on_streams) = SentBytes::so_far(&network.cluster).await?.mbit_since(&sent, took);
        let percent = |(after, before): (&f64, f64)| tenths((after - before) / took * 100.0);
        let mut nodes = Vec::from_iter(after.0.iter().zip(before.0).map(percent));
        Ok(Self {
            client: nodes.pop().unwrap_or_default(),
            nodes,
            threads_ns: std::array::from_fn(|at| after.1[at].saturating_sub(before.1[at])),
            sent_mbit: all.into_iter().map(tenths).collect(),
            on_streams_mbit: on_streams.into_iter().map(tenths).collect(),
        })
    }
}

/// Kills a producer under load, the leader if there is one, and starts it again. Returns three times in
/// milliseconds: the longest gap between blocks after the kill, from the restart until the producer's API
/// answers, and from then until it has the head that the others had at that moment.
async fn kill(network: &mut Network, args: &LoadArgs) -> Result<[f64; 3]> {
    let args = LoadArgs { seconds: (DOWN + AFTER_KILL).as_secs(), ..args.clone() };
    let (target, group, posted) = (network.target(), &network.groups[0], RefCell::default());
    let (posts, (victim, other)) = (prepare(group, &args)?, victim(group).await?);
    let blow = async {
        sleep(WARM_UP).await;
        let (node, killed) = (network.cluster.node_mut(&victim.name), Instant::now());
        node.kill();
        sleep(DOWN).await;
        let started = Instant::now();
        node.restart().await?;
        let (ready, head) = (Instant::now(), other.consensus(&group.id).await?.curr_block_id);
        let late = format!("{} did not catch up in time", victim.name);
        poll(WATCH_EVERY, CATCH_UP, &late, async || {
            // The request fails until the node has opened the group.
            Ok(victim.api.consensus(&group.id).await.ok().filter(|now| now.curr_block_id >= head))
        })
        .await?;
        Ok((killed, ready - started, ready.elapsed()))
    };
    let ((), (killed, start, level)) =
        tokio::try_join!(load(target, group, posts, &args, &posted), blow)?;
    let seen = posted.take().seen;
    let last = seen.last().copied().filter(|last| *last > killed).unwrap_or(killed + AFTER_KILL);
    Ok([longest_gap(&seen, killed, last), ms(start), ms(level)])
}

/// Kills all producers at once under load, and starts them again. Returns how many posts they have
/// acknowledged, and how many of these the ledger lacks.
async fn kill_all(network: &mut Network, args: &LoadArgs) -> Result<(usize, usize)> {
    let args = LoadArgs { seconds: DOWN.as_secs(), ..args.clone() };
    let (target, group, posted) = (network.target(), &network.groups[0], RefCell::default());
    let posts = prepare(group, &args)?;
    let before = group.owner().api.consensus(&group.id).await?.curr_block_id;
    let blow = async {
        sleep(WARM_UP).await;
        restart_all(&mut network.cluster).await
    };
    tokio::try_join!(load(target, group, posts, &args, &posted), blow)?;
    // A block that the watcher has seen before the kill may be gone, so the audit reads all again.
    let (trxs, head) = (posted.take().measured.trxs, group.level().await?);
    Ok((trxs.len(), audit::ledger(group, before + 1..=head, &trxs).await?.lost))
}
