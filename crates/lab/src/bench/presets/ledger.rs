//! `quorate-lab bench ledger`: what a long ledger and a large state cost.
//!
//! First one producer orders many posts, and a new process opens the ledger. Then four producers
//! build a large state. The benchmark measures the longest gap between blocks while they store it,
//! and the time that a new node takes to join with it. All processes share this machine.

use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use quorate_cli::cluster::{Poster, Role};
use quorate_cli::error::{CliError, Result};
use quorate_cli::output::{Report, progress, spinner};
use quorate_client::Api;
use quorate_ledger::encoding::ids::GroupId;
use quorate_node::config::{NodeConfig, Overrides};
use quorate_node::groups::blocks::Group as OpenGroup;
use quorate_node::groups::{AskError, Hosted};
use quorate_node::node::{Node, NodeKind};
use serde_json::{Value, json};
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep};

use crate::args::LedgerArgs;
use crate::bench::failed;
use crate::bench::generator::{Load, Window};
use crate::bench::measured::now_ns;
use crate::bench::report::{Figures, MS, Unit};
use crate::bench::subject::network::{Links, Network, Site};
use crate::bench::subject::{LONG_PATIENCE, poll};
use crate::bench::wire::Request;
use crate::bench::workload::{Reaction, Workload};

/// Number of posts in flight while the long ledger is written.
const POSTING: usize = 4000;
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
const READS: u64 = 201;
/// How long the benchmark retries a refused post before it fails.
const REFUSED: Duration = Duration::from_secs(60);
/// Pause before a client repeats a write that a full pool has refused.
const BACK_OFF: Duration = Duration::from_millis(500);

pub async fn run(args: &LedgerArgs) -> Result<Report> {
    let (mut figures, mut rows) = (Figures::of(json!({})), Vec::new());
    if args.posts > 0 {
        rows.extend(long(args.posts, &mut figures).await?);
    }
    if args.state > 0 {
        rows.extend(large(args.state, &mut figures).await?);
    }
    figures.table(["", ""], rows).publish(args.write.as_deref(), "ledger", "## Long ledgers")
}

async fn start(protocol: &str, nodes: usize) -> Result<Network> {
    let site = Site::new(protocol, nodes);
    Site { format: None, links: Links::Bootstrap, log: "info", ..site }.start().await
}

/// Measures the start of a node whose ledger has so many posts, and a read of the newest ones.
async fn long(posts: u64, it: &mut Figures) -> Result<[String; 3]> {
    let mut network = start("poa", 1).await?;
    network.cluster.node_mut("p1").stop().await?;
    let blocks = order(&network, posts).await?;
    let began = Instant::now();
    network.cluster.node_mut("p1").restart().await?;
    reach(&network.cluster.node("p1").api(), network.id(), blocks).await?;
    let (start_ms, memory_mb) = (began.elapsed().as_millis(), network.memory("p1")?.0 / 1_000_000);
    let path = format!("/app/api/v1/group/{}/content?reverse=true&num=20", network.id());
    let reads = Workload::new(1, |_| Request::get(&path)).times(READS);
    let newest =
        Load::closed(network.target(), 1, Window::Whole).run(&reads).await?.latencies.ms(0.5);
    network.cluster.stop().await?;
    it.set("long", json!({ "posts": posts, "blocks": blocks }));
    let label = format!("start of a node with {posts} posts in {blocks} blocks");
    Ok([
        it.row("long.start_ms", &label, start_ms, MS),
        it.row("long.memory_mb", "its memory", memory_mb, Unit(0, " MB")),
        it.row("long.newest_ms", "the newest 20 posts, median", newest, Unit(1, " ms")),
    ])
}

/// Runs the stopped node `p1` in this process, and orders the posts without HTTP. Returns the head.
async fn order(network: &Network, posts: u64) -> Result<u64> {
    let loopback = "127.0.0.1:0".parse().expect("an address");
    let overrides = Overrides {
        data_dir: Some(network.cluster.node("p1").dir().to_owned()),
        keystore_password: Some(network.cluster.password().to_owned()),
        api_listen: Some(loopback),
        network_listen: vec!["/ip4/127.0.0.1/tcp/0".parse().expect("an address")],
        network_mdns: Some(false),
        ..Overrides::default()
    };
    let config = NodeConfig::load(None, std::iter::empty(), overrides).map_err(failed)?;
    let node = Node::start(config, NodeKind::Full).await.map_err(failed)?;
    let id: GroupId = network.id().parse().map_err(|_| CliError::failed("a wrong group id"))?;
    let Some(Hosted::Group(open)) = node.group(id) else {
        return Err(CliError::failed("the group is not open"));
    };
    let bar = progress(posts, "posts");
    let mut waiting = (0..posts).map(|number| post(Arc::clone(&open), number));
    let mut tasks = JoinSet::from_iter(waiting.by_ref().take(POSTING));
    while let Some(done) = tasks.join_next().await {
        done.map_err(failed)?.map_err(failed)?;
        waiting.next().map(|next| tasks.spawn(next));
        bar.inc(1);
    }
    while open.live().status.pool > 0 {
        sleep(LOOK).await;
    }
    bar.finish_and_clear();
    let blocks = open.live().status.head.0;
    drop(open);
    node.shutdown().await;
    Ok(blocks)
}

async fn post(group: Arc<OpenGroup>, number: u64) -> Result<(), AskError> {
    let payload = json!({ "type": "Note", "content": format!("post {number}") }).to_string();
    let since = Instant::now();
    while let Err(error) = group.post(payload.clone().into_bytes()).await {
        // The pool is full: the post waits until blocks have been made.
        if since.elapsed() > REFUSED {
            return Err(error);
        }
        sleep(LOOK).await;
    }
    Ok(())
}

/// Measures the storing of a state of so many MB, and a join with it.
async fn large(state_mb: u64, it: &mut Figures) -> Result<[String; 4]> {
    let mut network = start("bft", PRODUCERS).await?;
    grow(&network, state_mb).await?;
    let (bar, group) =
        (spinner("waiting until the producers store the state"), network.group().clone());
    let apis = group.members.iter().map(|member| member.api.clone()).collect();
    let (poster, owner) = (Poster::start(apis, &group.id, POST_EVERY), &group.owner().api);
    let (name, from, to) = stored(&network.dir("p1"), state_mb * 1_000_000).await?;
    // A joining node accepts only a state that several producers offer.
    let files = Vec::from_iter(group.members.iter().map(|it| network.dir(&it.name).join(&name)));
    let all = async || Ok(files.iter().all(|file| file.exists()).then_some(()));
    poll(LOOK, LONG_PATIENCE, "some producers have not stored the state", all).await?;
    let usual = longest_pause(owner, &group.id, from - (to - from)..from).await?;
    let pause = longest_pause(owner, &group.id, from..to).await?;

    bar.set_message("a node joins");
    network.cluster.spawn("u1", Role::User)?;
    network.cluster.ready().await?;
    let new = network.cluster.node("u1").api();
    let (began, target) = (Instant::now(), head(owner, &group.id).await);
    new.join_group(&group.seed, true).await?;
    reach(&new, &group.id, target).await?;
    let join_ms = began.elapsed().as_millis();
    let first = new.status(&group.id).await?.blocks().map_or(0, |blocks| blocks.first);
    // The new node has fetched these blocks in addition to the state.
    let blocks = target.saturating_sub(first);
    bar.finish_and_clear();
    poster.finish().await?;
    network.cluster.stop().await?;
    it.set("large", json!({ "state_mb": state_mb, "join_blocks": blocks }));
    let (storing, stored_ms) =
        (format!("to store a state of {state_mb} MB"), (to - from) / 1_000_000);
    let joining = format!("to join with this state and {blocks} blocks");
    Ok([
        it.row("large.stored_in_ms", &storing, stored_ms, MS),
        it.row("large.pause_ms", "longest time between two blocks meanwhile", pause, MS),
        it.row("large.usual_pause_ms", "longest time between two blocks before", usual, MS),
        it.row("large.join_ms", &joining, join_ms, MS),
    ])
}

/// Writes so many MB to the group's maps, through a parallel chain.
async fn grow(network: &Network, state_mb: u64) -> Result<()> {
    let (group, owner) = (network.group(), &network.group().owner().api);
    let path = format!("/api/v1/group/{}/parallel", group.id);
    let chain = json!({ "action": "create", "title": "large", "members": [group.owner().key] });
    let created: Value = owner.post(&path, &chain).await?;
    let created = created["trx_id"].as_str().unwrap_or_default().to_owned();
    group.packaged(owner, &[created], LONG_PATIENCE).await?;

    let (bar, text) = (progress(state_mb, "MB of state"), "x".repeat(VALUE));
    let requests = (state_mb * 1_000_000).div_ceil(ENTRIES * VALUE as u64);
    let entry = |key: u64| json!({ "map": "large", "key": format!("{key:012}"), "value": text });
    let writes = Workload::new(1, |number| {
        bar.set_position(number * state_mb / requests);
        let main = Vec::from_iter((number * ENTRIES..(number + 1) * ENTRIES).map(entry));
        let own = [json!({ "map": "writes", "key": "last", "value": number.to_string() })];
        let body = json!({ "entries": own, "main": main });
        Request::post(&format!("{path}/large/write"), body.to_string())
    });
    let writes = writes.times(requests).when_busy(Reaction::Repeat(BACK_OFF));
    Load::closed(network.target(), WRITERS, Window::Whole).run(&writes).await?;
    bar.finish_and_clear();
    Ok(())
}

/// Waits until the node has stored a state of at least `size` bytes in `dir`. Returns the file name
/// and the start and end of the write, in nanoseconds since the Unix epoch.
async fn stored(dir: &Path, size: u64) -> Result<(String, u64, u64)> {
    let mut writing: Option<(String, u64)> = None;
    poll(LOOK, LONG_PATIENCE, "the producers have not stored the state", async || {
        let now = now_ns().unsigned_abs();
        if let Some((name, from)) = &writing {
            match std::fs::metadata(dir.join(name)) {
                Ok(file) if file.len() >= size => return Ok(Some((name.clone(), *from, now))),
                Err(_) => return Ok(None),
                // The node began this file before the state had its full size.
                Ok(_) => {}
            }
        }
        let files = std::fs::read_dir(dir).map_err(|e| CliError::file("read", dir, &e))?;
        writing = files.flatten().find_map(|file| {
            let name = file.file_name().to_str()?.strip_suffix(".tmp")?.to_owned();
            name.starts_with("snapshot_").then_some((name, now))
        });
        Ok(None)
    })
    .await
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

/// Waits until a node has a block.
async fn reach(api: &Api, group: &str, block: u64) -> Result<()> {
    let has_it = async || Ok((head(api, group).await >= block).then_some(()));
    poll(LOOK, LONG_PATIENCE, "a node has not reached the group's head", has_it).await
}
