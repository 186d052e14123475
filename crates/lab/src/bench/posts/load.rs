//! Sends requests to all producers of a group, and notes when its blocks appear.
//!
//! It reads no block meanwhile, because showing each post costs a node more than ordering it.

use std::cell::RefCell;
use std::convert::Infallible;
use std::time::Duration;

use futures::future::try_join_all;
use quorate_cli::cluster::{Cluster, Group, NodeProcess};
use quorate_cli::error::Result;
use quorate_client::Api;
use tokio::sync::Semaphore;
use tokio::time::{Instant, sleep, sleep_until, timeout_at};
use uuid::Uuid;

use super::requests::{Bodies, Requests, acknowledged};
use crate::bench::figures::failed;
use crate::bench::process_usage::{cpu_seconds, passed_bytes, written_bytes};
use crate::bench::state::network::{connect, idle};
use crate::bench::traffic::{SentBytes, counter};
use crate::bench::wire::{Prepared, WireError};

/// The longest time before the measured part of a load. Pools and the windows of links settle in it.
const WARM_UP: Duration = Duration::from_secs(3);
/// The resolution of latencies.
const POLL: Duration = Duration::from_millis(4);
/// A node's count of ordered trxs may be a moment behind its head, so the watcher reads it again after this time.
const RECOUNT: Duration = Duration::from_millis(100);
/// Pause before a client repeats a request that a full pool has refused.
const BACK_OFF: Duration = Duration::from_millis(100);
const ORDERED: &str = "quorate_trxs_total";

/// How many posts or writes the clients send.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Pace {
    /// So many are sent and in no block yet. A client repeats what a full pool refuses.
    UnderWay(usize),
    /// So many in a second, whatever becomes of them.
    PerSecond(usize),
}

#[derive(Clone, Copy)]
pub struct Load {
    pub requests: Requests,
    pub pace: Pace,
    /// Bytes of a post.
    pub size: usize,
    /// Number of keys in the map.
    pub keys: u64,
    pub length: Duration,
    /// Whether it ends with the kill and the restart of all producers.
    pub kills_all: bool,
}

/// A moment at which the watched producer had a new head.
#[derive(Clone, Copy)]
pub struct Seen {
    pub at: Instant,
    pub head: u64,
}

/// What all producers have used.
#[derive(Clone, Copy)]
pub struct Usage {
    pub cpu_seconds: f64,
    pub passed: u64,
    pub written: u64,
    pub sent: u64,
}

impl Usage {
    pub async fn so_far(cluster: &Cluster) -> Result<Self> {
        let apis = Vec::from_iter(cluster.members().map(NodeProcess::api));
        Ok(Self { sent: SentBytes::so_far(&apis).await?.total(), ..Self::of_processes(cluster)? })
    }

    /// Without the bytes sent, for which a node would have to answer a request.
    pub fn of_processes(cluster: &Cluster) -> Result<Self> {
        let pids = || cluster.members().filter_map(NodeProcess::pid);
        Ok(Self {
            cpu_seconds: pids().map(cpu_seconds).sum::<Result<_>>()?,
            passed: pids().map(passed_bytes).sum::<Result<_>>()?,
            written: pids().map(written_bytes).sum::<Result<_>>()?,
            sent: 0,
        })
    }

    pub const fn since(self, before: Self) -> Self {
        Self {
            cpu_seconds: self.cpu_seconds - before.cpu_seconds,
            passed: self.passed - before.passed,
            written: self.written - before.written,
            sent: self.sent - before.sent,
        }
    }
}

/// A load that has ended.
pub struct Run {
    /// When each acknowledged request was first sent, and the ids in its answer.
    pub acknowledged: Vec<(Instant, Vec<Uuid>)>,
    /// It begins with the head before the load, and ends with the head after it.
    pub seen: Vec<Seen>,
    pub measured: std::ops::Range<Instant>,
    /// From the first request to the last block, or to the kill.
    pub usage: Usage,
}

impl Load {
    /// Runs until all that the producers have accepted is in blocks.
    pub async fn run(&self, cluster: &mut Cluster, group: &Group) -> Result<Run> {
        let warm_up = WARM_UP.min(self.length / 3);
        let seconds = (warm_up + self.length).as_secs_f64().ceil() as usize;
        let (path, bodies) = self.requests.bodies(group, self.size, self.keys, seconds)?;
        let (head, before) = (idle(group).await?, Usage::so_far(cluster).await?);
        let mut seen = vec![Seen { at: Instant::now(), head }];
        let measured = seen[0].at + warm_up..seen[0].at + warm_up + self.length;
        let clients = Clients {
            load: *self,
            path,
            bodies: RefCell::new(bodies),
            permits: Semaphore::new(0),
            until: measured.end,
            acknowledged: RefCell::default(),
        };
        let loaded = async {
            let members = group.members.iter().cycle().take(self.requests.connections());
            try_join_all(members.map(|member| clients.send(&member.api))).await?;
            idle(group).await
        };
        tokio::select! {
            ended = loaded => drop(ended?),
            failure = clients.pace(group, &mut seen) => match failure? {},
            () = sleep_until(measured.end - RECOUNT), if self.kills_all => {}
        }
        let usage = if self.kills_all {
            // The kill must not wait for a request, while the producers go on ordering.
            let usage = Usage { sent: before.sent, ..Usage::of_processes(cluster)? };
            cluster.nodes_mut().iter_mut().for_each(NodeProcess::kill);
            cluster.nodes_mut().iter_mut().try_for_each(NodeProcess::start)?;
            cluster.ready().await?;
            usage
        } else {
            Usage::so_far(cluster).await?
        };
        let head = idle(group).await?;
        seen.push(Seen { at: Instant::now(), head });
        let acknowledged = clients.acknowledged.into_inner();
        Ok(Run { acknowledged, seen, measured, usage: usage.since(before) })
    }
}

struct Clients {
    load: Load,
    path: String,
    bodies: RefCell<Bodies>,
    /// One for each post or write that may be sent.
    permits: Semaphore,
    until: Instant,
    acknowledged: RefCell<Vec<(Instant, Vec<Uuid>)>>,
}

impl Clients {
    /// One client.
    async fn send(&self, api: &Api) -> Result<()> {
        let (authority, mut channel) = connect(api).await?;
        let (requests, repeats) = (self.load.requests, matches!(self.load.pace, Pace::UnderWay(_)));
        let count = requests.count();
        while Instant::now() < self.until
            && let Ok(Ok(permit)) =
                timeout_at(self.until, self.permits.acquire_many(count as u32)).await
        {
            permit.forget();
            if requests == Requests::Lone {
                // A post arrives at any moment of an epoch.
                sleep(Duration::from_millis(rand::random_range(0..super::INTERVAL))).await;
            }
            let body = self.bodies.borrow_mut().next();
            let body =
                body.ok_or_else(|| failed("the posts that were signed ahead did not last"))?;
            let headers = [("content-type", "application/json")];
            let request = Prepared::new("POST", authority, &self.path, &headers, body);
            let at = Instant::now();
            let ids = loop {
                match channel.call(&request).await {
                    Err(WireError::Refused { status: 429 | 503, .. }) => {
                        if !repeats || Instant::now() >= self.until {
                            break Vec::new();
                        }
                        sleep(BACK_OFF).await;
                    }
                    other => break acknowledged(&other.map_err(failed)?)?,
                }
            };
            let refused = count - ids.len() * requests.per_id();
            self.acknowledged.borrow_mut().push((at, ids));
            if repeats && refused > 0 {
                sleep(BACK_OFF).await;
                self.permits.add_permits(refused);
            }
        }
        Ok(())
    }

    /// Follows the head of one producer, and gives the clients their permits.
    async fn pace(&self, group: &Group, seen: &mut Vec<Seen>) -> Result<Infallible> {
        let (api, requests) = (&group.owner().api, self.load.requests);
        let earlier = counter(api, ORDERED).await?;
        let (mut ordered, mut counted, mut granted) = (0, Instant::now(), 0);
        loop {
            let head = api.consensus(&group.id).await?.curr_block_id;
            let is_new = seen.last().is_some_and(|last| head > last.head);
            seen.extend(is_new.then(|| Seen { at: Instant::now(), head }));
            let due = match self.load.pace {
                Pace::PerSecond(rate) => {
                    (seen[0].at.elapsed().as_secs_f64() * rate as f64) as usize
                }
                Pace::UnderWay(most) => {
                    if is_new || counted.elapsed() > RECOUNT {
                        ordered = (counter(api, ORDERED).await? - earlier) as usize;
                        counted = Instant::now();
                    }
                    ordered * requests.per_id() + most.max(requests.count())
                }
            };
            self.permits.add_permits(due - granted);
            granted = due;
            sleep(POLL).await;
        }
    }
}
