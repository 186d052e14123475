//! `quorate bench load` sends posts to the HTTP APIs of local producer processes. A producer
//! acknowledges a post when it is durable, and a post's latency ends when its block is certified.
//!
//! The generator runs in this process and shares the machine with the producers, so the figures
//! include its cost.

mod faults;
mod generator;
mod report;

use std::time::Duration;

use futures::future::try_join_all;
use futures::{StreamExt as _, TryStreamExt as _, stream};
use quorate_cli::args::LoadArgs;
use quorate_cli::cluster::{Cluster, Group, NodeProcess};
use quorate_cli::error::Result;
use quorate_cli::output::{Report, spinner};
use quorate_client::Api;
use quorate_client::calls::quorum::{ChangeOptions, ConsensusChange};
use tokio::time::{Instant, sleep};

use self::generator::Run;
pub(super) use self::generator::{WARM_UP, WATCH_EVERY, load, sign};
use self::report::{Figures, HalfLoad, Overload, ThreadTimes, round};
use super::document::write_section;
use super::figures::command_line;
use super::process_usage::{cpu_seconds, memory, named_threads_ns};
use super::traffic::SentBytes;

/// Length of the idle measurement.
const IDLE: Duration = Duration::from_secs(3);
/// How many groups are formed at the same time. More would make their consensus changes time out.
const FORMED_AT_ONCE: usize = 8;

/// Runs the benchmark.
///
/// # Errors
/// If the network does not come up, or posts are refused for another reason than a full pool.
pub async fn run(args: &LoadArgs) -> Result<Report> {
    let binary = quorate_cli::programs::product()?;
    let mut cluster = Cluster::new(&binary, args.keep.as_deref())?;
    cluster.set_log(&args.log);
    let mut settings = Vec::new();
    settings.extend(args.nodes_sign.then_some(("ledger.batch_signatures", "true")));
    settings.extend(args.no_recording.then_some(("incident.max_size", "0")));
    cluster.set_settings(&settings);
    let bar = spinner("starting producers");
    cluster.start(args.nodes.into(), 0).await?;
    let options = ChangeOptions::default();
    let (count, nodes) = (args.groups.into(), args.nodes.into());
    let groups =
        form_groups(&cluster, count, &args.protocol, nodes, args.interval, &options).await?;
    let pids: Vec<u32> = cluster.members().filter_map(NodeProcess::pid).collect();
    bar.set_message("measuring an idle network");
    let idle = usage(&pids, sleep(IDLE)).await?.1;
    bar.set_message("load");
    let mut figures = measure(&groups, &pids, args).await?;
    let capacity = figures.trx_per_second;
    figures.idle_cpu_percent = idle;
    let at = |factor: f64| LoadArgs { rate: Some((capacity * factor) as u64), ..args.clone() };
    if args.half_load {
        bar.set_message("half load");
        let Figures { trx_per_second, latency_p50_ms, latency_p99_ms, .. } =
            measure(&groups, &pids, &at(0.5)).await?;
        figures.half = Some(HalfLoad { trx_per_second, latency_p50_ms, latency_p99_ms });
    }
    if args.overload {
        bar.set_message("double load");
        let Figures { trx_per_second, missing, .. } = measure(&groups, &pids, &at(2.0)).await?;
        let share = (trx_per_second / capacity * 100.0).round() / 100.0;
        figures.overload = Some(Overload { trx_per_second, share });
        figures.missing += missing;
    }
    bar.set_message("killing producers");
    if args.kill {
        figures.killed = Some(faults::kill(&mut cluster, &groups[0], args).await?);
    }
    if args.kill_all {
        figures.all_killed = Some(faults::kill_all(&mut cluster, &groups[0], args).await?);
    }
    bar.finish_and_clear();
    cluster.stop().await?;
    if let Some(path) = &args.write {
        let protocol = if args.protocol == "poa" { "" } else { "-bft" };
        let signers = if args.nodes_sign { "-nodes" } else { "" };
        write_section(path, &format!("load{protocol}{signers}"), &figures.markdown())?;
    }
    Ok(Report::new(serde_json::to_value(&figures).expect("figures are JSON"), figures.human()))
}

/// Loads all groups at once, each with its share of the clients and of the rate.
async fn measure(groups: &[Group], pids: &[u32], args: &LoadArgs) -> Result<Figures> {
    let each = LoadArgs {
        clients: args.clients.div_ceil(groups.len()),
        rate: args.rate.map(|rate| rate.div_ceil(args.groups.into())),
        ..args.clone()
    };
    let length = Duration::from_secs(args.seconds);
    let loads = groups.iter().map(|group| Ok(load(group, sign(group, &each)?, &each, length)));
    let loads = try_join_all(loads.collect::<Result<Vec<_>>>()?);
    let apis: Vec<Api> = groups[0].members.iter().map(|member| member.api.clone()).collect();
    let processes: Vec<u32> = pids.iter().copied().chain([std::process::id()]).collect();

    let (sent, before, from) = (SentBytes::so_far(&apis).await?, threads(pids)?, Instant::now());
    let (loaded, mut busy) = usage(&processes, loads).await?;
    let (after, took) = (threads(pids)?, from.elapsed().as_secs_f64());
    let (mbit, on_streams) = SentBytes::so_far(&apis).await?.mbit_since(&sent, took);

    let (mut run, mut rest, mut missing) = (Run::default(), Duration::ZERO, 0);
    for (mut one, outstanding) in loaded? {
        let (took, unseen) = outstanding.wait(&mut one).await?;
        (rest, missing) = (rest.max(took), missing + unseen);
        run.merge(one);
    }
    let posts = run.all.max(1) as f64 * pids.len() as f64;
    let [group, verifiers, network, all] =
        std::array::from_fn(|at| round(after[at].saturating_sub(before[at]) as f64 / 1e3 / posts));
    let api = round(all - group - verifiers - network);
    let memory: Vec<(u64, u64)> = pids.iter().map(|pid| memory(*pid)).collect::<Result<_>>()?;
    let seconds = length.as_secs_f64();
    Ok(Figures {
        protocol: args.protocol.clone(),
        producers: args.nodes,
        groups: args.groups,
        nodes_sign: args.nodes_sign,
        seconds,
        payload_bytes: args.size,
        epoch_interval_ms: args.interval,
        committed: run.committed,
        trx_per_second: round(run.committed as f64 / seconds),
        answered_per_second: round(run.answered as f64 / seconds),
        latency_p50_ms: round(run.latency_ms(0.50)),
        latency_p99_ms: round(run.latency_ms(0.99)),
        refused_pool_full: run.refused,
        rest_ms: round(rest.as_secs_f64() * 1e3),
        missing,
        blocks: run.blocks,
        memory_peak_mb: memory.iter().map(|(_, peak)| round(*peak as f64 / 1e6)).collect(),
        memory_mb: memory.iter().map(|(now, _)| round(*now as f64 / 1e6)).collect(),
        client_cpu_percent: busy.pop().unwrap_or_default(),
        load_cpu_percent: busy,
        sent_mbit: mbit.into_iter().map(round).collect(),
        sent_on_streams_mbit: on_streams.into_iter().map(round).collect(),
        per_post_us: ThreadTimes { group, verifiers, network, api, all },
        command: command_line(),
        ..Figures::default()
    })
}

/// Processor time of the processes so far, in nanoseconds: of the groups' threads, the verifiers, the
/// network, and all threads.
fn threads(pids: &[u32]) -> Result<[u64; 4]> {
    let mut sums = [0; 4];
    for (sum, prefix) in sums.iter_mut().zip(["group-", "verify-", "network", ""]) {
        for pid in pids {
            *sum += named_threads_ns(*pid, |name| name.starts_with(prefix))?;
        }
    }
    Ok(sums)
}

/// Starts the producers and forms a group with all of them as its committee.
pub(super) async fn form(
    cluster: &mut Cluster,
    protocol: &str,
    producers: usize,
    epoch_tick: u64,
) -> Result<Group> {
    cluster.start(producers, 0).await?;
    form_group(cluster, protocol, producers, epoch_tick, &ChangeOptions::default()).await
}

/// Forms so many groups as [`form_group`] does.
pub(super) async fn form_groups(
    cluster: &Cluster,
    count: usize,
    protocol: &str,
    producers: usize,
    epoch_tick: u64,
    options: &ChangeOptions,
) -> Result<Vec<Group>> {
    let forming = |_| form_group(cluster, protocol, producers, epoch_tick, options);
    stream::iter(0..count).map(forming).buffered(FORMED_AT_ONCE).try_collect().await
}

/// Forms a group whose committee are the running nodes `p1` and following.
pub(super) async fn form_group(
    cluster: &Cluster,
    protocol: &str,
    producers: usize,
    epoch_tick: u64,
    options: &ChangeOptions,
) -> Result<Group> {
    let mut group =
        Group::create_in(options.block_format, protocol, cluster.node("p1"), "bench load").await?;
    let names: Vec<String> = (1..=producers).map(|n| format!("p{n}")).collect();
    for name in &names[1..] {
        group.join(cluster.node(name)).await?;
    }
    group.announce(&names[1..]).await?;
    let change = ConsensusChange { epoch_tick, ..group.committee(&names) };
    group.change_on(&change, options).await?;
    Ok(group)
}

/// Awaits `what`. Also returns each process's processor use meanwhile, in percent of a core.
async fn usage<T>(pids: &[u32], what: impl Future<Output = T>) -> Result<(T, Vec<f64>)> {
    let before: Vec<f64> = pids.iter().map(|pid| cpu_seconds(*pid)).collect::<Result<_>>()?;
    let from = Instant::now();
    let value = what.await;
    let took = from.elapsed().as_secs_f64();
    let mut percent = Vec::with_capacity(pids.len());
    for (pid, before) in pids.iter().zip(before) {
        percent.push(round((cpu_seconds(*pid)? - before) / took * 100.0));
    }
    Ok((value, percent))
}
