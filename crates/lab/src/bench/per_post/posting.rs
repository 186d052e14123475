//! Sends the signed posts of light clients to one producer, and counts them in its blocks.

use std::cell::Cell;
use std::convert::Infallible;
use std::time::Duration;

use quorate_cli::cluster::Group;
use quorate_cli::error::Result;
use serde::Deserialize;
use serde::de::IgnoredAny;
use tokio::sync::Semaphore;
use tokio::time::{MissedTickBehavior, interval};

use crate::bench::generator::{Load, Pace, Window};
use crate::bench::subject::network::Network;
use crate::bench::workload::{Reaction, Workload, posts};

/// Duration of a load. Pools and caches reach a steady state in its first seconds.
pub const LENGTH: Duration = Duration::from_secs(8);
/// Polling interval for the ledger's head.
pub const WATCH_EVERY: Duration = Duration::from_millis(10);
/// Number of posts in flight under full load.
const CLIENTS: usize = 1200;
/// Number of light clients that sign the posts.
const MEMBERS: usize = 64;
/// Number of posts signed in advance for each second of full load. It must exceed the throughput.
const SIGNED_PER_SECOND: u64 = 20_000;
/// Most connections to the producer.
const CONNECTIONS: usize = 256;
/// Delay before retrying a post that a full pool has refused: the smallest `Retry-After`.
const RETRY_AFTER: Duration = Duration::from_secs(1);

/// Signs the posts for a load of `rate` posts per second, or else for a full load.
pub fn prepare(group: &Group, size: usize, rate: Option<u64>) -> Result<Workload<'static>> {
    let count = (LENGTH.as_secs() + 1) * rate.unwrap_or(SIGNED_PER_SECOND);
    let workload = posts::signed(group, count as usize, size, MEMBERS)?;
    Ok(workload.when_busy(Reaction::Repeat(RETRY_AFTER)))
}

/// Loads the group for [`LENGTH`]. Returns the number of posts that were seen in blocks in that time.
pub async fn load(network: &Network, workload: &Workload<'_>, rate: Option<u64>) -> Result<u64> {
    let permits = Semaphore::new(CLIENTS);
    let ordered = Cell::new(0);
    // A client of a closed loop waits for the block, one of an open loop for the answer.
    let gated = Pace::Gated { permits: &permits, jitter: Duration::ZERO };
    let load = Load {
        pace: rate.map_or(gated, Pace::Rate),
        per_server: Some(CONNECTIONS),
        linger: Some(Duration::ZERO),
        ..Load::closed(network.target(), CLIENTS, Window::Drained(LENGTH))
    };
    let on_block = |posts: usize| {
        ordered.update(|count| count + posts as u64);
        permits.add_permits(posts);
    };
    tokio::select! {
        measured = load.run(workload) => measured.map(|_| ordered.get()),
        failure = watch(network.group(), on_block) => match failure? {},
    }
}

/// Reads each new block, as a light client does, and reports its number of posts.
async fn watch(group: &Group, on_block: impl Fn(usize)) -> Result<Infallible> {
    let api = &group.owner().api;
    let mut head = api.consensus(&group.id).await?.curr_block_id;
    let mut tick = interval(WATCH_EVERY);
    tick.set_missed_tick_behavior(MissedTickBehavior::Delay);
    loop {
        tick.tick().await;
        let newest = api.consensus(&group.id).await?.curr_block_id;
        while head < newest {
            head += 1;
            let block: Block = api.get(&format!("/api/v1/block/{}/{head}", group.id)).await?;
            on_block(block.trxs.len());
        }
    }
}

#[derive(Deserialize)]
struct Block {
    /// A block without transactions omits the field.
    #[serde(default, rename = "Trxs")]
    trxs: Vec<IgnoredAny>,
}
