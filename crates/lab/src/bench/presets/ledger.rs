//! `quorate-lab bench ledger`: one producer orders many posts, and a new process opens that ledger.

use std::sync::Arc;
use std::time::Duration;

use quorate_cli::error::{CliError, Result};
use quorate_cli::output::{Report, progress};
use quorate_ledger::encoding::ids::GroupId;
use quorate_node::config::{NodeConfig, Overrides};
use quorate_node::groups::blocks::Group as OpenGroup;
use quorate_node::groups::{AskError, Hosted};
use quorate_node::node::{Node, NodeKind};
use serde_json::json;
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep};

use crate::args::LedgerArgs;
use crate::bench::failed;
use crate::bench::generator::{Load, Window};
use crate::bench::report::{Figures, command};
use crate::bench::subject::network::{Network, Site};
use crate::bench::subject::{LONG_PATIENCE, poll};
use crate::bench::wire::Request;
use crate::bench::workload::Workload;

/// Number of posts in flight while the long ledger is written.
const POSTING: usize = 4000;
/// Polling interval.
const LOOK: Duration = Duration::from_millis(20);
/// Number of timed reads of the newest posts; odd, so that the median is a sample.
const READS: u64 = 201;
/// How long the benchmark retries a refused post before it fails.
const REFUSED: Duration = Duration::from_secs(60);

pub async fn run(args: &LedgerArgs) -> Result<Report> {
    let posts = args.posts;
    let mut network = Site::new("poa", 1).start().await?;
    network.cluster.node_mut("p1").stop().await?;
    let blocks = order(&network, posts).await?;

    let began = Instant::now();
    network.cluster.node_mut("p1").restart().await?;
    let api = network.cluster.node("p1").api();
    poll(LOOK, LONG_PATIENCE, "the node has not reached the group's head", async || {
        // The request fails until the node has opened the group.
        Ok(api.status(network.id()).await.ok().filter(|status| status.head >= blocks).map(drop))
    })
    .await?;
    let start_ms = began.elapsed().as_millis() as u64;
    let memory_mb = network.memory("p1")?.0 / 1_000_000;

    let path = format!("/app/api/v1/group/{}/content?reverse=true&num=20", network.id());
    let reads = Workload::new(1, |_| Request::get(&path)).times(READS);
    let measured = Load::closed(network.target(), 1, Window::Whole).run(&reads).await?;
    let newest_ms = measured.latencies.ms(0.5).unwrap_or_default();
    network.cluster.stop().await?;
    let figures = Figures::of(json!({
        "posts": posts, "blocks": blocks, "start_ms": start_ms, "memory_mb": memory_mb, "newest_ms": newest_ms,
    }));
    let rows = [
        format!("start of a node with {posts} posts in {blocks} blocks, ms | {start_ms}"),
        format!("its memory, MB | {memory_mb}"),
        format!("the newest 20 posts, median ms | {newest_ms:.1}"),
    ];
    figures.table(["figure", "value"], rows).publish(args.write.as_deref(), "ledger", &command())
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
