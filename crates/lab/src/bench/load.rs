//! `quorate bench load` sends signed posts to the HTTP APIs of local producer processes. A producer
//! acknowledges a post when it is durable, and a post's latency ends when its block is certified.
//!
//! The generator runs in this process and shares the machine with the producers, so the figures
//! include its cost.

use std::collections::HashMap;
use std::ops::Range;
use std::sync::Arc;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use quorate_cli::api::{Api, ApiError, ConsensusChange};
use quorate_cli::args::LoadArgs;
use quorate_cli::cluster::{Cluster, Group, GroupNode, Role};
use quorate_cli::commands::seed;
use quorate_cli::error::{CliError, Result};
use quorate_cli::output::{Report, progress, spinner, table};
use serde::de::IgnoredAny;
use serde::{Deserialize, Serialize};
use tokio::sync::{Semaphore, mpsc};
use tokio::task::JoinSet;
use tokio::time::{Instant, MissedTickBehavior, interval, sleep, sleep_until};
use uuid::Uuid;

use super::document::write_section;
use super::process_usage::{cpu_seconds, memory};
use super::signature_limit::SignatureLimit;
use super::signed::{PostTemplate, Signed, posts};
use super::traffic::SentBytes;

/// Length of the idle measurement.
const IDLE: Duration = Duration::from_secs(10);
/// Duration of the load before the measurement, in which pools and caches reach a steady state.
pub(super) const WARM_UP: Duration = Duration::from_secs(5);
/// Polling interval for the ledger's head, and so the resolution of latencies.
pub(super) const WATCH_EVERY: Duration = Duration::from_millis(10);
/// Number of posts signed in advance for each second of load. It must exceed the group's
/// throughput.
const SIGNED_PER_SECOND: u64 = 6000;
/// Delay before retrying a post that a full pool has refused: the smallest `Retry-After`.
const RETRY_AFTER: Duration = Duration::from_secs(1);
/// How long the load generator waits before it sends a post to another producer, if one does not answer.
const BACK_OFF: Duration = Duration::from_millis(50);
/// How long acknowledged posts may take to get into a block after the load has ended.
const REST: Duration = Duration::from_secs(120);
/// How long a killed producer stays down; the same as in `sim plan`.
const DOWN: Duration = Duration::from_secs(3);
/// Duration of the load after the killed producer restarts; much longer than it needs to catch up.
const AFTER_KILL: Duration = Duration::from_secs(15);
/// Timeout for the restarted producer to catch up.
const CATCH_UP: Duration = Duration::from_secs(30);

/// The results of a run.
#[derive(Clone, Debug, Serialize)]
struct Figures {
    protocol: String,
    producers: u16,
    seconds: f64,
    payload_bytes: usize,
    epoch_interval_ms: u64,
    committed: u64,
    trx_per_second: f64,
    /// Posts that were acknowledged or refused.
    answered_per_second: f64,
    latency_p50_ms: f64,
    latency_p99_ms: f64,
    refused_pool_full: u64,
    /// From the end of the load until all acknowledged posts were seen in a block.
    rest_ms: f64,
    /// Acknowledged posts that were not seen in a block within [`REST`].
    missing: usize,
    blocks: u64,
    memory_peak_mb: Vec<f64>,
    memory_mb: Vec<f64>,
    idle_cpu_percent: Vec<f64>,
    load_cpu_percent: Vec<f64>,
    /// Processor use of the load generator, in percent of a core.
    client_cpu_percent: f64,
    /// Each producer's traffic to other nodes, in Mbit/s.
    sent_mbit: Vec<f64>,
    /// The part of `sent_mbit` that is messages on streams between members.
    sent_on_streams_mbit: Vec<f64>,
    #[serde(flatten)]
    signatures: SignatureLimit,
    #[serde(skip_serializing_if = "Option::is_none")]
    half: Option<HalfLoad>,
    #[serde(skip_serializing_if = "Option::is_none")]
    killed: Option<Killed>,
    command: String,
}

/// The results at half the maximum throughput.
#[derive(Clone, Debug, Serialize)]
struct HalfLoad {
    trx_per_second: f64,
    latency_p50_ms: f64,
    latency_p99_ms: f64,
}

/// The results of killing and restarting a producer.
#[derive(Clone, Debug, Serialize)]
struct Killed {
    /// Longest gap between blocks after the kill, as a client of another producer sees it.
    gap_ms: f64,
    /// Time from the restart until the producer's API answers.
    start_ms: f64,
    /// Time from that answer until it reaches the head that the others had at that moment.
    catch_up_ms: f64,
}

/// Runs the benchmark.
///
/// # Errors
/// If the network does not come up, or posts are refused for another reason than a full pool.
pub async fn run(args: &LoadArgs) -> Result<Report> {
    let binary = quorate_cli::programs::product()?;
    let mut cluster = Cluster::new(&binary, args.keep.as_deref())?;
    cluster.set_log(&args.log);
    let bar = spinner("starting producers");
    let group = form(&mut cluster, &args.protocol, args.nodes.into(), args.interval).await?;
    let pids: Vec<u32> = cluster
        .nodes()
        .iter()
        .filter(|n| n.role() == Role::Producer)
        .filter_map(quorate_cli::cluster::NodeProcess::pid)
        .collect();
    bar.set_message("measuring an idle network");
    let idle = usage(&pids, async { sleep(IDLE).await }).await?.1;
    bar.set_message("measuring signatures");
    let signatures = SignatureLimit::measure(args.nodes);
    bar.set_message("signing posts");
    let signed = sign(&group, args)?;
    bar.finish_and_clear();

    let length = Duration::from_secs(args.seconds);
    let apis: Vec<Api> = group.members.iter().map(|member| member.api.clone()).collect();
    let all: Vec<u32> = pids.iter().copied().chain([std::process::id()]).collect();
    let (sent, from) = (SentBytes::so_far(&apis).await?, Instant::now());
    let (run, mut busy) = usage(&all, load(&group, signed, args, length)).await?;
    let took = from.elapsed().as_secs_f64();
    let (mbit, on_streams) = SentBytes::so_far(&apis).await?.mbit_since(&sent, took);
    let (mut run, rest) = run?;
    let (took, missing) = rest.wait(&mut run).await?;
    let mut figures = run.figures(args);
    (figures.rest_ms, figures.missing) = (round(took.as_secs_f64() * 1e3), missing);
    figures.signatures = signatures.reached(figures.trx_per_second);
    figures.idle_cpu_percent = idle;
    figures.client_cpu_percent = busy.pop().unwrap_or_default();
    figures.load_cpu_percent = busy;
    figures.sent_mbit = mbit.into_iter().map(round).collect();
    figures.sent_on_streams_mbit = on_streams.into_iter().map(round).collect();
    for pid in &pids {
        let (now, peak) = memory(*pid)?;
        figures.memory_mb.push(round(now as f64 / 1e6));
        figures.memory_peak_mb.push(round(peak as f64 / 1e6));
    }
    if args.half_load {
        figures.half = Some(half(&group, args, figures.trx_per_second).await?);
    }
    if args.kill {
        figures.killed = Some(kill(&mut cluster, &group, args).await?);
    }
    cluster.stop().await?;
    let markdown = figures.markdown();
    if let Some(path) = &args.write {
        let section = if args.protocol == "poa" {
            "load".to_owned()
        } else {
            format!("load-{}", args.protocol)
        };
        write_section(path, &section, &markdown)?;
    }
    Ok(Report::new(serde_json::to_value(&figures).expect("figures are JSON"), figures.human()))
}

/// Starts the producers and forms a group with all of them as its committee.
pub(super) async fn form(
    cluster: &mut Cluster,
    protocol: &str,
    producers: usize,
    epoch_tick: u64,
) -> Result<Group> {
    cluster.start(producers, 0).await?;
    let mut group = Group::create_of(protocol, cluster.node("p1"), "bench load").await?;
    let names: Vec<String> = (1..=producers).map(|n| format!("p{n}")).collect();
    for name in &names[1..] {
        group.join(cluster.node(name)).await?;
    }
    group.announce(&names[1..]).await?;
    let change = ConsensusChange {
        producers: names.iter().map(|name| group.member(name).key.clone()).collect(),
        start_from_epoch: 1,
        epoch_tick,
        agreement_tick: 2000,
        agreement_count: 10,
    };
    group.change(&change).await?;
    Ok(group)
}

pub(super) fn sign(group: &Group, args: &LoadArgs) -> Result<Vec<Signed>> {
    let anchor = seed::anchor(&group.seed)?;
    let seconds = args.seconds + WARM_UP.as_secs();
    let per_second = args.rate.map_or(SIGNED_PER_SECOND, |rate| rate + rate / 10);
    let count = usize::try_from(seconds * per_second)
        .map_err(|_| CliError::usage("so many posts do not fit this machine"))?;
    let recipe = PostTemplate {
        group: anchor.group.id,
        cipher: &anchor.group.cipher_key,
        size: args.size,
        members: args.members,
    };
    Ok(posts(recipe, count))
}

/// Loads the group with half of what it has committed per second.
async fn half(group: &Group, args: &LoadArgs, capacity: f64) -> Result<HalfLoad> {
    let rate = Some((capacity / 2.0).max(1.0) as u64);
    let args = LoadArgs { rate, ..args.clone() };
    let signed = sign(group, &args)?;
    let (mut run, rest) = load(group, signed, &args, Duration::from_secs(args.seconds)).await?;
    rest.wait(&mut run).await?;
    let Figures { trx_per_second, latency_p50_ms, latency_p99_ms, .. } = run.figures(&args);
    Ok(HalfLoad { trx_per_second, latency_p50_ms, latency_p99_ms })
}

/// The producer to kill, and the API of another producer if there is one.
async fn victim(group: &Group) -> Result<(&GroupNode, &Api)> {
    let last = group.members.last().expect("a group has members");
    let victim = group.leader().await?.unwrap_or(last);
    let mut others = group.members.iter().filter(|member| member.name != victim.name);
    Ok((victim, &others.next().unwrap_or(victim).api))
}

/// Kills a producer under load, the leader if there is one, and starts it again.
async fn kill(cluster: &mut Cluster, group: &Group, args: &LoadArgs) -> Result<Killed> {
    let seconds = (DOWN + AFTER_KILL).as_secs();
    let signed = sign(group, &LoadArgs { seconds, ..args.clone() })?;
    let (victim, other) = victim(group).await?;
    let blow = async {
        sleep(WARM_UP).await;
        let node = cluster.node_mut(&victim.name);
        let killed = Instant::now();
        node.kill();
        sleep(DOWN).await;
        let started = Instant::now();
        node.start()?;
        node.ready().await?;
        let ready = Instant::now();
        let head = other.consensus(&group.id).await?.curr_block_id;
        let level = async {
            // The request fails until the node has opened the group.
            while victim.api.consensus(&group.id).await.map_or(0, |now| now.curr_block_id) < head {
                sleep(WATCH_EVERY).await;
            }
        };
        let late = |_| CliError::failed(format!("{} did not catch up in time", victim.name));
        tokio::time::timeout(CATCH_UP, level).await.map_err(late)?;
        Ok::<_, CliError>((killed, started, ready, Instant::now()))
    };
    let length = DOWN + AFTER_KILL;
    let ((run, _), (killed, started, ready, level)) =
        tokio::try_join!(load(group, signed, args, length), blow)?;
    let after = run.seen.iter().copied().filter(|at| *at > killed);
    let times: Vec<Instant> = std::iter::once(killed).chain(after).collect();
    let gap = times.windows(2).map(|pair| pair[1] - pair[0]).max().unwrap_or(AFTER_KILL);
    let ms = |time: Duration| round(time.as_secs_f64() * 1e3);
    Ok(Killed { gap_ms: ms(gap), start_ms: ms(ready - started), catch_up_ms: ms(level - ready) })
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

/// The counters and latencies of one load.
#[derive(Debug, Default)]
pub(super) struct Run {
    seconds: f64,
    /// The measurement window, in nanoseconds since the Unix epoch. Blocks count by their
    /// timestamps, because the load generator may see them late.
    measured: Range<i64>,
    /// Posts seen in a block, also before the measurement began.
    pub all: u64,
    committed: u64,
    blocks: u64,
    /// Posts that were acknowledged, or refused and not retried.
    answered: u64,
    refused: u64,
    latencies_us: Vec<u64>,
    /// When blocks were seen.
    seen: Vec<Instant>,
}

enum LoadEvent {
    /// A node has acknowledged the post that was sent at this time.
    Sent(Uuid, Instant),
    /// The pool was full.
    Full,
    /// A post was acknowledged, or refused and not retried.
    Answered,
    /// No further post is sent, and all that were sent have been answered.
    Over,
    /// The watcher has seen a block: its trxs, when it was seen, and its timestamp.
    Block(Vec<Uuid>, Instant, i64),
    /// An error that ends the run.
    Broken(String),
}

/// Posts that were acknowledged, but not seen in a block, when the load ended.
pub(super) struct OutstandingPosts {
    end: Instant,
    inbox: mpsc::UnboundedReceiver<LoadEvent>,
    sent: HashMap<Uuid, Instant>,
    early: HashMap<Uuid, Instant>,
    /// The tasks that watch the ledger and wait for responses.
    _tasks: JoinSet<()>,
}

impl OutstandingPosts {
    /// Waits until all are in a block, at most for [`REST`]. Returns how long after the load the last one was
    /// seen there, and how many were not.
    async fn wait(mut self, run: &mut Run) -> Result<(Duration, usize)> {
        let bar = spinner("waiting for the rest");
        let (mut last, mut over) = (self.end, false);
        while !over || !self.sent.is_empty() {
            let event = tokio::time::timeout_at(self.end + REST, self.inbox.recv()).await;
            let Ok(Some(event)) = event else { break };
            match event {
                LoadEvent::Sent(id, at) => match self.early.remove(&id) {
                    Some(seen) => last = last.max(seen),
                    None => drop(self.sent.insert(id, at)),
                },
                LoadEvent::Block(ids, seen, made) => {
                    run.made(ids.len(), made);
                    for id in ids {
                        match self.sent.remove(&id) {
                            Some(_) => last = last.max(seen),
                            None => drop(self.early.insert(id, seen)),
                        }
                    }
                }
                LoadEvent::Full | LoadEvent::Answered => {}
                LoadEvent::Over => over = true,
                LoadEvent::Broken(why) => return Err(CliError::failed(why)),
            }
        }
        bar.finish_and_clear();
        Ok((last - self.end, self.sent.len()))
    }
}

pub(super) async fn load(
    group: &Group,
    signed: Vec<Signed>,
    args: &LoadArgs,
    length: Duration,
) -> Result<(Run, OutstandingPosts)> {
    let (events, mut inbox) = mpsc::unbounded_channel();
    let mut tasks = JoinSet::new();
    let permits = Arc::new(Semaphore::new(args.clients));
    // Watch a producer that stays up, since this load may include the kill.
    let (_, watched) = victim(group).await?;
    let from = watched.consensus(&group.id).await?.curr_block_id;
    tasks.spawn(watch(watched.clone(), group.id.clone(), from, events.clone()));
    let started = Instant::now();
    let measure_from = started + WARM_UP;
    let end = measure_from + length;
    tasks.spawn(send(PostSender {
        until: end,
        apis: group.members.iter().map(|m| m.api.clone()).collect(),
        elsewhere: args.kill,
        group: group.id.clone(),
        signed,
        rate: args.rate,
        permits: permits.clone(),
        events,
    }));
    let bar = progress(length.as_secs(), "load");
    let from = now_ns() + nanoseconds(WARM_UP);
    let mut run = Run { measured: from..from + nanoseconds(length), ..Run::default() };
    let mut sent: HashMap<Uuid, Instant> = HashMap::new();
    // A block can be seen before the answer to the request that brought its posts.
    let mut early: HashMap<Uuid, Instant> = HashMap::new();
    while let Ok(Some(event)) = tokio::time::timeout_at(end, inbox.recv()).await {
        match event {
            LoadEvent::Sent(id, at) => match early.remove(&id) {
                Some(seen) => run.count(at, seen, measure_from, &permits, args),
                None => drop(sent.insert(id, at)),
            },
            LoadEvent::Answered => {
                run.answered += u64::from(Instant::now() >= measure_from);
                if args.rate.is_some() {
                    permits.add_permits(1);
                }
            }
            LoadEvent::Block(ids, seen, made) => {
                run.made(ids.len(), made);
                run.seen.push(seen);
                for id in ids {
                    match sent.remove(&id) {
                        Some(at) => run.count(at, seen, measure_from, &permits, args),
                        None => drop(early.insert(id, seen)),
                    }
                }
                bar.set_position(Instant::now().duration_since(measure_from).as_secs());
            }
            LoadEvent::Full => run.refused += 1,
            LoadEvent::Over => {
                return Err(CliError::failed("the posts that were signed ahead did not last")
                    .hint("give a --rate, or fewer --seconds"));
            }
            LoadEvent::Broken(why) => return Err(CliError::failed(why)),
        }
    }
    bar.finish_and_clear();
    run.seconds = length.as_secs_f64();
    Ok((run, OutstandingPosts { end, inbox, sent, early, _tasks: tasks }))
}

struct PostSender {
    /// When the load ends.
    until: Instant,
    apis: Arc<[Api]>,
    /// Whether to fail over to another producer if one does not answer.
    elsewhere: bool,
    group: String,
    signed: Vec<Signed>,
    rate: Option<u64>,
    permits: Arc<Semaphore>,
    events: mpsc::UnboundedSender<LoadEvent>,
}

/// Sends posts until the load ends, to each producer in turn, as permits (closed loop) or time (open loop)
/// allow.
async fn send(sender: PostSender) {
    let PostSender { until, apis, elsewhere, group, signed, rate, permits, events } = sender;
    let path: Arc<str> = format!("/api/v1/node/{group}/trx").into();
    let started = Instant::now();
    let mut requests = JoinSet::new();
    for (n, post) in signed.into_iter().enumerate() {
        if let Some(rate) = rate {
            let at = started + Duration::from_secs_f64(n as f64 / rate.max(1) as f64);
            sleep_until(at.min(until)).await;
        }
        // In a closed loop the permit is given back when the post is seen in a block, otherwise when it is answered.
        if let Ok(Ok(permit)) = tokio::time::timeout_at(until, permits.acquire()).await {
            permit.forget();
        }
        if Instant::now() >= until {
            break;
        }
        let apis = Apis { all: Arc::clone(&apis), home: n % apis.len(), elsewhere };
        // An open loop does not retry refused posts, because it would exceed the requested rate.
        let again_until = rate.is_none().then_some(until);
        requests.spawn(request(apis, path.clone(), post, again_until, events.clone()));
        while requests.try_join_next().is_some() {}
    }
    while requests.join_next().await.is_some() {}
    let _ = events.send(LoadEvent::Over);
}

/// The producers' APIs, and the one that a post tries first.
struct Apis {
    all: Arc<[Api]>,
    home: usize,
    /// Whether the post fails over to the next producer.
    elsewhere: bool,
}

/// Sends one post. While the pool is full, it retries until `again_until`, if that is given.
async fn request(
    apis: Apis,
    path: Arc<str>,
    post: Signed,
    again_until: Option<Instant>,
    events: mpsc::UnboundedSender<LoadEvent>,
) {
    let at = Instant::now();
    let mut place = apis.home;
    loop {
        match apis.all[place].post::<IgnoredAny>(&path, &post.body).await {
            Ok(_) => break,
            Err(ApiError::Refused { status: 429, .. }) => {
                let _ = events.send(LoadEvent::Full);
                let next = Instant::now() + RETRY_AFTER;
                if again_until.is_none_or(|until| until <= next) {
                    let _ = events.send(LoadEvent::Answered);
                    return;
                }
                sleep_until(next).await;
            }
            Err(_) if apis.elsewhere => {
                place = (place + 1) % apis.all.len();
                sleep(BACK_OFF).await;
            }
            Err(error) => {
                let _ = events.send(LoadEvent::Broken(error.to_string()));
                return;
            }
        }
    }
    let _ = events.send(LoadEvent::Answered);
    let _ = events.send(LoadEvent::Sent(post.id, at));
}

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct SeenBlock {
    #[serde(default)]
    trxs: Vec<SeenTrx>,
    time_stamp: String,
}

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct SeenTrx {
    trx_id: Uuid,
}

/// Follows the certified head of a node.
async fn watch(api: Api, group: String, from: u64, events: mpsc::UnboundedSender<LoadEvent>) {
    let mut head = from;
    let mut tick = interval(WATCH_EVERY);
    tick.set_missed_tick_behavior(MissedTickBehavior::Delay);
    loop {
        tick.tick().await;
        let now = match api.consensus(&group).await {
            Ok(now) => now.curr_block_id,
            Err(error) => {
                let _ = events.send(LoadEvent::Broken(error.to_string()));
                return;
            }
        };
        let seen = Instant::now();
        while head < now {
            head += 1;
            let path = format!("/api/v1/block/{group}/{head}");
            let event = match api.get::<SeenBlock>(&path).await {
                Ok(block) => {
                    let made = block.time_stamp.parse().unwrap_or_default();
                    LoadEvent::Block(block.trxs.iter().map(|t| t.trx_id).collect(), seen, made)
                }
                Err(error) => LoadEvent::Broken(error.to_string()),
            };
            if events.send(event).is_err() {
                return;
            }
        }
    }
}

fn nanoseconds(time: Duration) -> i64 {
    i64::try_from(time.as_nanos()).unwrap_or(i64::MAX)
}

/// The current time, in nanoseconds since the Unix epoch.
fn now_ns() -> i64 {
    nanoseconds(SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default())
}

impl Run {
    /// Counts a block with `trxs` trxs if its timestamp `at` is in the measurement window.
    fn made(&mut self, trxs: usize, at: i64) {
        if self.measured.contains(&at) {
            self.blocks += 1;
            self.committed += trxs as u64;
        }
    }

    fn count(
        &mut self,
        sent: Instant,
        seen: Instant,
        measure_from: Instant,
        permits: &Semaphore,
        args: &LoadArgs,
    ) {
        if args.rate.is_none() {
            permits.add_permits(1);
        }
        self.all += 1;
        if seen < measure_from {
            return;
        }
        let latency = seen.saturating_duration_since(sent).as_micros();
        self.latencies_us.push(u64::try_from(latency).unwrap_or(u64::MAX));
    }

    fn figures(mut self, args: &LoadArgs) -> Figures {
        self.latencies_us.sort_unstable();
        let at = |share: f64| {
            let last = self.latencies_us.len().saturating_sub(1);
            let place = (last as f64 * share).round() as usize;
            self.latencies_us.get(place).map_or(0.0, |us| round(*us as f64 / 1000.0))
        };
        Figures {
            protocol: args.protocol.clone(),
            producers: args.nodes,
            seconds: self.seconds,
            payload_bytes: args.size,
            epoch_interval_ms: args.interval,
            committed: self.committed,
            trx_per_second: round(self.committed as f64 / self.seconds),
            answered_per_second: round(self.answered as f64 / self.seconds),
            latency_p50_ms: at(0.50),
            latency_p99_ms: at(0.99),
            refused_pool_full: self.refused,
            rest_ms: 0.0,
            missing: 0,
            blocks: self.blocks,
            memory_peak_mb: Vec::new(),
            memory_mb: Vec::new(),
            idle_cpu_percent: Vec::new(),
            load_cpu_percent: Vec::new(),
            client_cpu_percent: 0.0,
            sent_mbit: Vec::new(),
            sent_on_streams_mbit: Vec::new(),
            signatures: SignatureLimit::default(),
            half: None,
            killed: None,
            command: std::env::args()
                .skip(1)
                .fold("quorate".to_owned(), |line, arg| format!("{line} {arg}")),
        }
    }
}

impl Figures {
    fn rows(&self) -> Vec<(&'static str, String)> {
        let list = |values: &[f64], unit: &str| {
            let texts: Vec<String> = values.iter().map(|v| format!("{v:.1}")).collect();
            format!("{} {unit}", texts.join(", "))
        };
        let mut rows = vec![
            ("producers", self.producers.to_string()),
            ("payload of a post", format!("{} bytes", self.payload_bytes)),
            ("epoch interval", format!("{} ms", self.epoch_interval_ms)),
            ("measured for", format!("{:.0} s", self.seconds)),
            ("committed trxs", self.committed.to_string()),
            ("committed trxs per second", format!("{:.0}", self.trx_per_second)),
            ("posts acknowledged or refused per second", {
                format!("{:.0}", self.answered_per_second)
            }),
            ("blocks", self.blocks.to_string()),
            ("commit latency p50", format!("{:.0} ms", self.latency_p50_ms)),
            ("commit latency p99", format!("{:.0} ms", self.latency_p99_ms)),
            ("posts refused (pool full)", self.refused_pool_full.to_string()),
            ("after the load, until the last acknowledged post was in a block", {
                format!("{:.0} ms", self.rest_ms)
            }),
            ("acknowledged posts that never were", self.missing.to_string()),
            ("memory of each producer, peak", list(&self.memory_peak_mb, "MB")),
            ("memory of each producer, at the end", list(&self.memory_mb, "MB")),
            ("core used by each producer, idle", list(&self.idle_cpu_percent, "%")),
            ("core used by each producer, loaded", list(&self.load_cpu_percent, "%")),
            ("core used by who makes the load", list(&[self.client_cpu_percent], "%")),
            ("sent by each producer", list(&self.sent_mbit, "Mbit/s")),
            ("of that on streams", list(&self.sent_on_streams_mbit, "Mbit/s")),
        ];
        rows.extend(self.signatures.rows());
        if let Some(half) = &self.half {
            let text = |value: f64| format!("{value:.0} ms");
            rows.push((
                "at half load: committed trxs per second",
                format!("{:.0}", half.trx_per_second),
            ));
            rows.push(("at half load: commit latency p50", text(half.latency_p50_ms)));
            rows.push(("at half load: commit latency p99", text(half.latency_p99_ms)));
        }
        if let Some(killed) = &self.killed {
            let ms = |value: f64| format!("{value:.0} ms");
            rows.push(("one killed: longest time without a block", ms(killed.gap_ms)));
            rows.push(("one killed: from its start to its API", ms(killed.start_ms)));
            rows.push(("one killed: from then on to the others' head", ms(killed.catch_up_ms)));
        }
        rows
    }

    fn human(&self) -> String {
        let mut rows = table(["figure", "value"]);
        for (name, value) in self.rows() {
            rows.add_row([name.to_owned(), value]);
        }
        rows.to_string()
    }

    fn markdown(&self) -> String {
        let mut text = format!(
            "## Load: posts signed by members, ordered by {} producers (`{}`)\n\n`{}`\n\n| figure | \
             value |\n|---|---|\n",
            self.producers, self.protocol, self.command
        );
        for (name, value) in self.rows() {
            text.push_str(&format!("| {name} | {value} |\n"));
        }
        text
    }
}

/// Rounds to one decimal place. Measurements on a shared machine are no more precise.
fn round(value: f64) -> f64 {
    (value * 10.0).round() / 10.0
}
