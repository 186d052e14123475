//! `quorate bench ledger`: what a long ledger and a large state cost.
//!
//! First one producer orders many posts, and a new process opens the ledger. Then four producers
//! build a large state. The benchmark measures the longest gap between blocks while they store it,
//! and the time that a new node takes to join with it. All processes share this machine.

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::time::Duration;

use quorate_cli::args::LedgerArgs;
use quorate_cli::cluster::{Cluster, Poster, Role};
use quorate_cli::error::{CliError, Result};
use quorate_cli::output::{Report, progress, spinner};
use quorate_client::{Api, ApiError};
use quorate_ledger::ids::GroupId;
use quorate_node::config::{NodeConfig, Overrides};
use quorate_node::groups::blocks::Group as OpenGroup;
use quorate_node::groups::{AskError, Hosted};
use quorate_node::node::{Node, NodeKind};
use serde::Serialize;
use serde_json::{Value, json};
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep, timeout};

use super::document::write_section;
use super::figures::{failed, human_table, median, now_ns};
use super::load::form;
use super::process_usage::memory;

/// Number of posts in flight while the long ledger is written.
const POSTING: usize = 4000;
/// Shortest possible time between two blocks, in milliseconds.
const EPOCH_MS: u64 = 500;
/// Number of producers in the group with a large state: the fewest that tolerate a fault.
const PRODUCERS: usize = 4;
/// Number of concurrent clients that write the large state.
const WRITERS: usize = 8;
/// Number of entries in one write, each with a value of [`VALUE`] bytes.
const ENTRIES: u64 = 200;
/// Size of a value in the large state, in bytes.
const VALUE: usize = 1000;
/// Pause between two posts to the group with a large state.
const POST_EVERY: Duration = Duration::from_millis(5);
/// Polling interval.
const LOOK: Duration = Duration::from_millis(20);
/// Number of timed reads of the newest posts; odd, so that the median is a sample.
const READS: usize = 201;
/// How long the benchmark retries a refused post before it fails.
const REFUSED: Duration = Duration::from_secs(60);
/// How long the producers may take to store the state, and a node to join.
const PATIENCE: Duration = Duration::from_secs(3600);

#[derive(Debug, Default, Serialize)]
struct Figures {
    #[serde(skip_serializing_if = "Option::is_none")]
    long: Option<LongLedger>,
    #[serde(skip_serializing_if = "Option::is_none")]
    large: Option<LargeState>,
}

/// The results for a ledger with many posts.
#[derive(Debug, Serialize)]
struct LongLedger {
    posts: u64,
    blocks: u64,
    /// From the start of the process until it has opened the group.
    start_ms: u64,
    memory_mb: u64,
    /// Median latency of reading the newest 20 posts.
    newest_ms: f64,
}

/// The results for a group with a large state.
#[derive(Debug, Serialize)]
struct LargeState {
    state_mb: u64,
    /// How long the first producer took to store the state.
    stored_in_ms: u64,
    /// Longest gap between blocks while the state was stored. `usual_pause_ms` is the same for an
    /// equally long time before.
    pause_ms: u64,
    usual_pause_ms: u64,
    /// From the request to join until the node has the last block that the producers had then.
    join_ms: u64,
    /// Number of blocks that the new node has fetched in addition to the state.
    join_blocks: u64,
}

/// Runs the benchmark.
pub async fn run(args: &LedgerArgs) -> Result<Report> {
    let binary = quorate_cli::programs::product()?;
    let mut figures = Figures::default();
    if args.posts > 0 {
        figures.long = Some(long(&binary, args).await?);
    }
    if args.state > 0 {
        figures.large = Some(large(&binary, args).await?);
    }
    let rows = figures.rows();
    if let Some(path) = &args.write {
        let lines: String =
            rows.iter().map(|[what, much]| format!("| {what} | {much} |\n")).collect();
        write_section(path, "ledger", &format!("## Long ledgers\n| | |\n|---|---|\n{lines}"))?;
    }
    let human = human_table(["", ""], &rows);
    Ok(Report::new(serde_json::to_value(&figures).expect("figures are JSON"), human))
}

impl Figures {
    fn rows(&self) -> Vec<[String; 2]> {
        let mut rows = Vec::new();
        let ms = |value: u64| format!("{value} ms");
        if let Some(LongLedger { posts, blocks, start_ms, memory_mb, newest_ms }) = &self.long {
            rows.extend([
                [format!("start of a node with {posts} posts in {blocks} blocks"), ms(*start_ms)],
                ["its memory".into(), format!("{memory_mb} MB")],
                ["the newest 20 posts, median".into(), format!("{newest_ms:.1} ms")],
            ]);
        }
        if let Some(large @ LargeState { state_mb, join_blocks, .. }) = &self.large {
            rows.extend([
                [format!("to store a state of {state_mb} MB"), ms(large.stored_in_ms)],
                ["longest time between two blocks meanwhile".into(), ms(large.pause_ms)],
                ["longest time between two blocks before".into(), ms(large.usual_pause_ms)],
                [format!("to join with this state and {join_blocks} blocks"), ms(large.join_ms)],
            ]);
        }
        rows
    }
}

/// Orders the posts in this process, without HTTP. Then another process opens the ledger.
async fn long(binary: &Path, args: &LedgerArgs) -> Result<LongLedger> {
    let mut cluster = Cluster::new(binary, None)?;
    let group = form(&mut cluster, "poa", 1, EPOCH_MS).await?;
    cluster.node_mut("p1").stop().await?;
    let loopback = "127.0.0.1:0".parse().expect("an address");
    let overrides = Overrides {
        data_dir: Some(cluster.node("p1").dir().to_owned()),
        keystore_password: Some(cluster.password().to_owned()),
        api_listen: Some(loopback),
        network_listen: vec!["/ip4/127.0.0.1/tcp/0".parse().expect("an address")],
        network_mdns: Some(false),
        ..Overrides::default()
    };
    let config = NodeConfig::load(None, std::iter::empty(), overrides).map_err(failed)?;
    let node = Node::start(config, NodeKind::Full).await.map_err(failed)?;
    let id: GroupId = group.id.parse().map_err(|_| CliError::failed("a wrong group id"))?;
    let Some(Hosted::Group(open)) = node.group(id) else {
        return Err(CliError::failed("the group is not open"));
    };
    let bar = progress(args.posts, "posts");
    let next = Arc::new(AtomicU64::new(0));
    let mut tasks = JoinSet::new();
    for _ in 0..POSTING {
        tasks.spawn(post(Arc::clone(&open), Arc::clone(&next), args.posts));
    }
    while let Some(done) = tasks.join_next().await {
        bar.set_position(next.load(Relaxed).min(args.posts));
        done.map_err(failed)?.map_err(failed)?;
    }
    while open.live().status.pool > 0 {
        sleep(LOOK).await;
    }
    bar.finish_and_clear();
    let blocks = open.live().status.head.0;
    drop(open);
    node.shutdown().await;
    drop(node);

    let started = Instant::now();
    let process = cluster.node_mut("p1");
    process.restart().await?;
    let api = process.api();
    while head(&api, &group.id).await < blocks {
        sleep(LOOK).await;
    }
    let start_ms = millis(started.elapsed());
    let pid = cluster.node("p1").pid().unwrap_or_default();
    let memory_mb = memory(pid)?.0 / 1_000_000;
    let newest = format!("/app/api/v1/group/{}/content?reverse=true&num=20", group.id);
    let mut times = Vec::new();
    for _ in 0..READS {
        let began = Instant::now();
        let _: Value = api.get(&newest).await?;
        times.push(began.elapsed().as_secs_f64() * 1e3);
    }
    let newest_ms = median(times).unwrap_or_default();
    cluster.stop().await?;
    Ok(LongLedger { posts: args.posts, blocks, start_ms, memory_mb, newest_ms })
}

async fn post(group: Arc<OpenGroup>, next: Arc<AtomicU64>, posts: u64) -> Result<(), AskError> {
    loop {
        let number = next.fetch_add(1, Relaxed);
        if number >= posts {
            return Ok(());
        }
        let payload = json!({ "type": "Note", "content": format!("post {number}") }).to_string();
        let since = Instant::now();
        while let Err(error) = group.post(payload.clone().into_bytes()).await {
            // The pool is full: the post waits until blocks have been made.
            if since.elapsed() > REFUSED {
                return Err(error);
            }
            sleep(LOOK).await;
        }
    }
}

async fn large(binary: &Path, args: &LedgerArgs) -> Result<LargeState> {
    let mut cluster = Cluster::new(binary, None)?;
    let group = form(&mut cluster, "bft", PRODUCERS, EPOCH_MS).await?;
    let owner = group.owner().api.clone();
    let chain = json!({ "action": "create", "title": "large", "members": [group.owner().key] });
    let created: Value =
        owner.post(&format!("/api/v1/group/{}/parallel", group.id), &chain).await?;
    let created = created["trx_id"].as_str().unwrap_or_default().to_owned();
    group.packaged(&owner, &[created], PATIENCE).await?;

    let bar = progress(args.state, "MB of state");
    let writes = (args.state * 1_000_000).div_ceil(ENTRIES * VALUE as u64);
    let next = Arc::new(AtomicU64::new(0));
    let mut tasks = JoinSet::new();
    for writer in 0..WRITERS {
        let api = group.members[writer % group.members.len()].api.clone();
        tasks.spawn(write(api, group.id.clone(), Arc::clone(&next), writes));
    }
    while !tasks.is_empty() {
        if let Ok(Some(done)) = timeout(Duration::from_secs(1), tasks.join_next()).await {
            done.map_err(failed)??;
        }
        bar.set_position(next.load(Relaxed).min(writes) * args.state / writes);
    }
    bar.finish_and_clear();

    let bar = spinner("waiting until the producers store the state");
    let apis = group.members.iter().map(|member| member.api.clone()).collect();
    let poster = Poster::start(apis, &group.id, POST_EVERY);
    let dirs = (1..=PRODUCERS)
        .map(|n| cluster.node(&format!("p{n}")).dir().join("groups").join(&group.id))
        .collect::<Vec<_>>();
    let (name, from, to) = stored(&dirs[0], args.state * 1_000_000).await?;
    // A joining node accepts only a state that several producers offer.
    let all = async {
        while !dirs.iter().all(|dir| dir.join(&name).exists()) {
            sleep(LOOK).await;
        }
    };
    let late = |_| CliError::failed("some producers have not stored the state");
    timeout(PATIENCE, all).await.map_err(late)?;
    let usual = longest_pause(&owner, &group.id, from - (to - from)..from).await?;
    let pause = longest_pause(&owner, &group.id, from..to).await?;
    bar.set_message("a node joins");
    cluster.spawn("u1", Role::User)?;
    cluster.ready().await?;
    let new = cluster.node("u1").api();
    let (began, target) = (Instant::now(), head(&owner, &group.id).await);
    new.join_group(&group.seed, true).await?;
    while head(&new, &group.id).await < target {
        sleep(LOOK).await;
    }
    let join_ms = millis(began.elapsed());
    let first = new.status(&group.id).await?.blocks().map_or(0, |blocks| blocks.first);
    bar.finish_and_clear();
    poster.finish().await?;
    cluster.stop().await?;
    Ok(LargeState {
        state_mb: args.state,
        stored_in_ms: (to - from) / 1_000_000,
        pause_ms: pause,
        usual_pause_ms: usual,
        join_ms,
        join_blocks: target.saturating_sub(first),
    })
}

/// Writes entries to the group's maps until the shared counter `next` reaches `writes`.
async fn write(api: Api, group: String, next: Arc<AtomicU64>, writes: u64) -> Result<(), ApiError> {
    let path = format!("/api/v1/group/{group}/parallel/large/write");
    let text = "x".repeat(VALUE);
    loop {
        let number = next.fetch_add(1, Relaxed);
        if number >= writes {
            return Ok(());
        }
        let entry = |n: u64| json!({ "map": "large", "key": format!("{:012}", number * ENTRIES + n), "value": text });
        let main: Vec<Value> = (0..ENTRIES).map(entry).collect();
        let own = [json!({ "map": "writes", "key": "last", "value": number.to_string() })];
        let body = json!({ "entries": own, "main": main });
        while let Err(error) = api.post::<Value>(&path, &body).await {
            if error.status() != Some(429) {
                return Err(error);
            }
            sleep(Duration::from_millis(500)).await;
        }
    }
}

/// Waits until the node has stored a state of at least `size` bytes in `dir`. Returns the file name
/// and the start and end of the write, in nanoseconds since the Unix epoch.
async fn stored(dir: &Path, size: u64) -> Result<(PathBuf, u64, u64)> {
    let deadline = Instant::now() + PATIENCE;
    let mut began: Option<(PathBuf, u64)> = None;
    while Instant::now() < deadline {
        match &began {
            None => {
                let files = std::fs::read_dir(dir).map_err(|e| CliError::file("read", dir, &e))?;
                let mut writing = files.flatten().map(|file| file.path()).filter(|path| {
                    let name = path.file_name().and_then(|name| name.to_str()).unwrap_or_default();
                    name.starts_with("snapshot_") && name.ends_with(".tmp")
                });
                began =
                    writing.next().map(|path| (path.with_extension(""), now_ns().unsigned_abs()));
            }
            Some((path, from)) => {
                if let Ok(file) = std::fs::metadata(path) {
                    if file.len() >= size {
                        let name = path.file_name().map(PathBuf::from).unwrap_or_default();
                        return Ok((name, *from, now_ns().unsigned_abs()));
                    }
                    // The node began this file before the state had its full size.
                    began = None;
                }
            }
        }
        sleep(LOOK).await;
    }
    Err(CliError::failed("the producers have not stored the state"))
}

/// Longest gap between the timestamps of consecutive blocks, in milliseconds.
async fn longest_pause(api: &Api, group: &str, within: std::ops::Range<u64>) -> Result<u64> {
    let mut block = head(api, group).await;
    let (mut longest, mut after) = (0, None);
    while block > 0 {
        let Some(found) = api.block(group, block).await? else { break };
        let time = found.block.time_stamp.unsigned_abs();
        if let Some(after) = after.filter(|_| time < within.end) {
            longest = longest.max(after - time);
        }
        if time < within.start {
            break;
        }
        (after, block) = (Some(time), block - 1);
    }
    Ok(longest / 1_000_000)
}

async fn head(api: &Api, group: &str) -> u64 {
    api.status(group).await.map_or(0, |status| status.head)
}

fn millis(time: Duration) -> u64 {
    u64::try_from(time.as_millis()).unwrap_or(u64::MAX)
}
