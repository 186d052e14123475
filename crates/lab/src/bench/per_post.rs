//! Measures the processor time of a post at the client and at a single producer, and their costs
//! when idle.

mod posting;

use std::path::Path;
use std::time::{Duration, Instant};

use quorate_cli::cluster::Cluster;
use quorate_cli::error::{CliError, Result};
use tokio::time::sleep;

use self::posting::{LENGTH, WATCH_EVERY, load, prepare};
use super::process_usage::{named_threads_ns, threads_ns};
use super::subject::network::Site;

/// Duration of the idle measurement.
const IDLE: Duration = Duration::from_secs(3);
/// Number of requests for the head over which their cost is averaged.
const LOOKS: u32 = 300;
/// Posts per second of the light load; so few that threads sleep between posts.
const PACE: u64 = 250;

/// Processor time in nanoseconds.
pub struct PerPost {
    /// Cost of a post at the client, including its share of reading blocks.
    pub client: u64,
    /// Cost of a post at the node.
    pub server: u64,
    /// Average number of cores that client and node kept busy under that load.
    pub busy: f64,
    /// Cost of one idle second at the node.
    pub idle: u64,
    /// Cost of a request for the head at the client.
    pub client_look: u64,
    /// Cost of a request for the head at the node.
    pub server_look: u64,
    /// Extra cost of a post at the client under light load.
    pub client_alone: u64,
    /// Extra cost of a post on the node's API threads under light load.
    pub api_alone: u64,
    /// Time from the start of the node's process until its API answers, with an empty ledger.
    pub start: u64,
    /// Extra start time for each trx in the ledger.
    pub start_trx: u64,
}

/// Whether the node's thread of this name serves the API. All other threads have known prefixes.
fn is_api(name: &str) -> bool {
    !["group-", "verify-", "network", "futures-timer"].iter().any(|other| name.starts_with(other))
}

/// Starts a node and measures the costs of posts with a payload of `trx_bytes`.
pub async fn per_post(binary: &Path, trx_bytes: usize) -> Result<PerPost> {
    let mut network = Site { program: Some(binary), ..Site::new("poa", 1) }.start().await?;
    let start = restart(&mut network.cluster).await?;
    let (group, node) = (network.group(), network.pids()[0]);
    let used = || -> Result<[u64; 2]> { Ok([threads_ns(std::process::id())?, threads_ns(node)?]) };
    let since = |before: [u64; 2]| -> Result<[u64; 2]> {
        let now = used()?;
        Ok([now[0].saturating_sub(before[0]), now[1].saturating_sub(before[1])])
    };

    let before = used()?;
    sleep(IDLE).await;
    let alone = since(before)?;
    let before = used()?;
    let api = &group.owner().api;
    for _ in 0..LOOKS {
        sleep(WATCH_EVERY).await;
        api.consensus(&group.id).await?;
    }
    let asked = since(before)?;
    // Subtract what client and node would have used if they had been idle for that time.
    let share = (WATCH_EVERY * LOOKS).as_secs_f64() / IDLE.as_secs_f64();
    let look = |place: usize| {
        let own = (alone[place] as f64 * share) as u64;
        asked[place].saturating_sub(own) / u64::from(LOOKS)
    };
    let (client_look, server_look) = (look(0), look(1));

    // Run a light load, then a full load.
    let (mut loads, mut posts) = (Vec::new(), 0);
    for rate in [Some(PACE), None] {
        let signed = prepare(group, trx_bytes, rate)?;
        let (api, before, began) = (named_threads_ns(node, is_api)?, used()?, Instant::now());
        let usage = async {
            sleep(LENGTH).await;
            let (loaded, api) =
                (since(before)?, named_threads_ns(node, is_api)?.saturating_sub(api));
            Ok((loaded, api, (loaded[0] + loaded[1]) as f64 / began.elapsed().as_nanos() as f64))
        };
        let ((loaded, api, busy), ordered) =
            tokio::try_join!(usage, load(&network, &signed, rate))?;
        network.idle().await?;
        posts += ordered;
        let looks = (LENGTH.as_millis() / WATCH_EVERY.as_millis()) as u64;
        let each = |used: u64, look: u64| used.saturating_sub(looks * look) / ordered.max(1);
        let client = each(loaded[0], client_look);
        loads.push((client, each(loaded[1], server_look), each(api, server_look), busy));
    }
    let with_ledger = restart(&mut network.cluster).await?;
    network.cluster.stop().await?;
    let start_trx = with_ledger.saturating_sub(start) / posts.max(1);
    let [paced, (client, server, api, busy)] = loads[..] else {
        return Err(CliError::failed("two loads have been measured"));
    };
    Ok(PerPost {
        client,
        server,
        busy,
        idle: (alone[1] as f64 / IDLE.as_secs_f64()) as u64,
        client_look,
        server_look,
        client_alone: paced.0.saturating_sub(client),
        api_alone: paced.2.saturating_sub(api),
        start,
        start_trx,
    })
}

/// Kills and restarts the node. Returns the nanoseconds until its API answers.
async fn restart(cluster: &mut Cluster) -> Result<u64> {
    let process = cluster.node_mut("p1");
    process.kill();
    let from = Instant::now();
    process.restart().await?;
    Ok(u64::try_from(from.elapsed().as_nanos()).unwrap_or(u64::MAX))
}
