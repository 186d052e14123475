//! Sends posts to the producers of one group, and reads its blocks to see when they are final.

use std::cell::RefCell;
use std::collections::HashMap;
use std::convert::Infallible;
use std::time::Duration;

use quorate_cli::cluster::{Group, GroupNode};
use quorate_cli::error::{CliError, Result};
use quorate_client::{Api, ApiError};
use serde::Deserialize;
use tokio::sync::Semaphore;
use tokio::time::{Instant, MissedTickBehavior, interval, sleep};
use uuid::Uuid;

use crate::args::LoadArgs;
use crate::bench::generator::{Load, Pace, Target, Window};
use crate::bench::measured::{Latencies, Measured, now_ns};
use crate::bench::signed::payload;
use crate::bench::wire::WireError;
use crate::bench::workload::{Reaction, Workload, posts};

/// Duration of the load before the measurement, in which pools and caches reach a steady state.
pub const WARM_UP: Duration = Duration::from_secs(5);
/// Polling interval for the ledger's head, and so the resolution of latencies.
pub const WATCH_EVERY: Duration = Duration::from_millis(10);
/// How many groups the generator polls in each [`WATCH_EVERY`]. With more groups it polls each less often.
const WATCHED_GROUPS: u16 = 8;
/// Number of posts signed in advance for each second of load, if one producer checks them. It must
/// exceed the throughput.
const SIGNED_PER_SECOND: u64 = 20_000;
/// Most connections to each producer.
const CONNECTIONS: usize = 256;
/// Delay before retrying a post that a full pool has refused: the smallest `Retry-After`.
const RETRY_AFTER: Duration = Duration::from_secs(1);
/// How long the generator waits before it sends a post to another producer, if one does not answer.
const FAIL_OVER: Duration = Duration::from_millis(50);
/// How long acknowledged posts may take to get into a block after the load has ended.
const REST: Duration = Duration::from_secs(120);

/// The posts of one load, signed unless the nodes sign them.
pub fn prepare(group: &Group, args: &LoadArgs) -> Result<Workload<'static>> {
    let &LoadArgs { size, rate, .. } = args;
    let most = SIGNED_PER_SECOND / u64::from(args.nodes.min(2)) / u64::from(args.groups);
    let count = (args.seconds + WARM_UP.as_secs()) * rate.map_or(most, |rate| rate + rate / 10 + 1);
    let count = usize::try_from(count)
        .map_err(|_| CliError::usage("this machine cannot hold that many posts"))?;
    let workload = if args.nodes_sign {
        posts::single(group, move |number| payload(number, size))
    } else {
        posts::signed(group, count, size, args.members)?
    };
    let has_faults = args.kill || args.kill_all;
    Ok(workload.with_ids(1).on_error(move |error| match error {
        // An open loop would exceed its rate if it repeated a post.
        WireError::Refused { status: 429, .. } if rate.is_some() => Reaction::GiveUp,
        WireError::Refused { status: 429, .. } => Reaction::Repeat(RETRY_AFTER),
        _ if has_faults => Reaction::NextServer(FAIL_OVER),
        _ => Reaction::Fail,
    }))
}

/// The producer to kill, and the API of another producer if there is one.
pub async fn victim(group: &Group) -> Result<(&GroupNode, &Api)> {
    let last = group.members.last().expect("a group has members");
    let victim = group.leader().await?.unwrap_or(last);
    let mut others = group.members.iter().filter(|member| member.name != victim.name);
    Ok((victim, &others.next().unwrap_or(victim).api))
}

/// The results of one or more loads.
#[derive(Default)]
pub struct Posted {
    /// Up to the nodes' acknowledgements.
    pub measured: Measured,
    /// From the request to the block, for the posts that were seen in the window.
    pub latencies: Latencies,
    /// The blocks of the window and their posts. Blocks count by their timestamps, because the watcher
    /// may see them late.
    pub blocks: u64,
    pub committed: u64,
    /// Posts seen in a block while the load ran, also during the warm-up.
    pub all: u64,
    /// When blocks were seen while the load ran.
    pub seen: Vec<Instant>,
    /// From the end of the load until the last acknowledged post was seen in a block.
    pub rest: Duration,
    /// Acknowledged posts that were not seen in a block in time.
    pub missing: usize,
}

/// Loads a group for [`WARM_UP`] and then for `args.seconds`, and waits until the acknowledged posts are
/// in blocks. It adds the results to `posted`, which loads of other groups may share.
pub async fn load(
    target: Target,
    group: &Group,
    workload: Workload<'_>,
    args: &LoadArgs,
    posted: &RefCell<Posted>,
) -> Result<()> {
    // Watch a producer that stays up, since this load may include the kill.
    let (_, api) = victim(group).await?;
    let mut head = api.consensus(&group.id).await?.curr_block_id;
    let (permits, length) = (Semaphore::new(args.clients), Duration::from_secs(args.seconds));
    let (from, from_ns) = (Instant::now() + WARM_UP, now_ns() as u128 + WARM_UP.as_nanos());
    let (end, seen) = (from + length, RefCell::new(HashMap::new()));
    let mut follow = async || {
        let (newest, at) = (api.consensus(&group.id).await?.curr_block_id, Instant::now());
        while head < newest {
            let block: Block = api.get(&format!("/api/v1/block/{}/{}", group.id, head + 1)).await?;
            let (time, mut posted) = (block.time_stamp.parse().unwrap_or(0), posted.borrow_mut());
            if (from_ns..from_ns + length.as_nanos()).contains(&time) {
                posted.blocks += 1;
                posted.committed += block.trxs.len() as u64;
            }
            posted.seen.extend((at < end).then_some(at));
            seen.borrow_mut().extend(block.trxs.iter().map(|trx| (trx.trx_id, at)));
            permits.add_permits(block.trxs.len());
            head += 1;
        }
        Ok::<_, ApiError>(())
    };
    let watch = async {
        let mut tick = interval(WATCH_EVERY * u32::from(args.groups.div_ceil(WATCHED_GROUPS)));
        tick.set_missed_tick_behavior(MissedTickBehavior::Delay);
        loop {
            tick.tick().await;
            if let (Err(error), false) = (follow().await, args.kill || args.kill_all) {
                return Err::<Infallible, _>(error);
            }
        }
    };
    // The load may outlast a process, so the caller takes the processor time.
    let target = Target { pids: Vec::new(), ..target };
    // A client of a closed loop waits for the block, one of an open loop for the answer.
    let gated = Pace::Gated { permits: &permits, jitter: Duration::ZERO };
    let load = Load {
        pace: args.rate.map_or(gated, Pace::Rate),
        rotates: true,
        per_server: Some(CONNECTIONS),
        linger: Some(REST),
        ..Load::closed(target, args.clients, Window::Steady { warm_up: WARM_UP, length })
    };
    let loaded = async {
        let measured = load.run(&workload).await?;
        let mut open = measured.trxs.clone();
        while !open.is_empty() && Instant::now() < end + REST {
            sleep(WATCH_EVERY).await;
            open.retain(|(id, _)| !seen.borrow().contains_key(id));
        }
        Ok::<_, CliError>(measured)
    };
    let measured = tokio::select! {
        measured = loaded => measured?,
        failure = watch => match failure? {},
    };
    let (seen, mut posted) = (seen.take(), posted.borrow_mut());
    for (id, sent) in &measured.trxs {
        match seen.get(id) {
            None => posted.missing += 1,
            Some(at) if *at >= end => posted.rest = posted.rest.max(*at - end),
            Some(at) => {
                posted.all += 1;
                if *at >= from {
                    posted.latencies.push(*at - *sent);
                }
            }
        }
    }
    posted.measured.add(measured);
    Ok(())
}

/// What the watcher reads of a block.
#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct Block {
    #[serde(default)]
    trxs: Vec<Trx>,
    time_stamp: String,
}

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct Trx {
    trx_id: Uuid,
}
