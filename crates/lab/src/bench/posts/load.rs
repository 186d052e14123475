//! Loads a group with as many posts as it orders within a given wait.
//!
//! It reads no block meanwhile, because showing each post costs a node more than ordering it.

use std::cell::{Cell, RefCell};
use std::time::Duration;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use futures::future::try_join_all;
use quorate_cli::cluster::{Cluster, Group, NodeProcess};
use quorate_cli::commands::seed;
use quorate_cli::error::{CliError, Result};
use quorate_client::Api;
use rand::Rng as _;
use serde::Deserialize;
use tokio::sync::Semaphore;
use tokio::time::{Instant, sleep, timeout_at};
use uuid::Uuid;

use crate::bench::figures::failed;
use crate::bench::process_usage::{cpu_seconds, written_bytes};
use crate::bench::signed::{PostTemplate, posts};
use crate::bench::state::network::connect;
use crate::bench::traffic::{SentBytes, counter};
use crate::bench::wire::{Prepared, WireError};

/// The part of a load that is not measured, at most. The number of posts under way settles in it.
const WARM_UP: Duration = Duration::from_secs(5);
/// The resolution of latencies.
const POLL: Duration = Duration::from_millis(4);
/// The number of posts under way follows the throughput of this last stretch.
const RECENT: Duration = Duration::from_secs(2);
/// Pause before a client repeats a request that a full pool has refused.
const BACK_OFF: Duration = Duration::from_millis(100);
/// How long the last posts may take to get into a block.
const REST: Duration = Duration::from_secs(120);
/// Posts that light clients sign in advance for each second. It must exceed their throughput.
const SIGNED_PER_SECOND: usize = 10_000;

/// How clients hand in their posts.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Requests {
    /// So many in a request.
    Lines(usize),
    /// One in a request.
    Single,
    /// One in a request, which its client has signed.
    Signed,
    /// One at a time, to a group that is idle otherwise.
    Lone,
}

impl Requests {
    const fn posts(self) -> usize {
        if let Self::Lines(count) = self { count } else { 1 }
    }

    /// The number of connections, and the fewest posts under way.
    const fn width(self) -> (usize, usize) {
        match self {
            Self::Lines(count) => (16, 8 * count),
            Self::Single | Self::Signed => (512, 1024),
            Self::Lone => (1, 1),
        }
    }
}

pub struct Load {
    pub requests: Requests,
    /// Bytes of a post.
    pub size: usize,
    pub length: Duration,
    /// The mean wait of a post at which the load stops growing.
    pub wait: Duration,
}

/// A moment at which the watched producer had a new head.
#[derive(Clone, Copy)]
pub struct Seen {
    pub at: Instant,
    pub head: u64,
    /// Posts of the load up to this head.
    posts: usize,
}

/// What all producers have used so far.
#[derive(Clone, Copy)]
pub struct Usage {
    pub cpu_seconds: f64,
    pub written: u64,
    pub sent: u64,
}

impl Usage {
    async fn so_far(cluster: &Cluster) -> Result<Self> {
        let pids = || cluster.members().filter_map(NodeProcess::pid);
        let apis = Vec::from_iter(cluster.members().map(NodeProcess::api));
        Ok(Self {
            cpu_seconds: pids().map(cpu_seconds).sum::<Result<_>>()?,
            written: pids().map(written_bytes).sum::<Result<_>>()?,
            sent: SentBytes::so_far(&apis).await?.total(),
        })
    }
}

/// A load that has ended.
pub struct Run {
    /// When each acknowledged request was first sent, and the ids of its posts.
    pub acknowledged: Vec<(Instant, Vec<Uuid>)>,
    /// It begins with the head before the load.
    pub seen: Vec<Seen>,
    pub measured: std::ops::Range<Instant>,
    /// Before the first post, and after the last block.
    pub usage: [Usage; 2],
}

#[derive(Deserialize)]
struct Accepted {
    trx_id: Option<Uuid>,
    #[serde(default)]
    trx_ids: Vec<Uuid>,
}

/// Appends a JSON object of so many bytes, nearly all of them random.
fn add_post(body: &mut String, size: usize) {
    let end = body.len() + size.max(8) - 2;
    let mut random = vec![0; size];
    rand::rng().fill_bytes(&mut random);
    body.push_str(r#"{"t":""#);
    STANDARD.encode_string(&random, body);
    body.truncate(end);
    body.push_str(r#""}"#);
}

type Bodies = Box<dyn Iterator<Item = String>>;

impl Load {
    fn warm_up(&self) -> Duration {
        WARM_UP.min(self.length)
    }

    /// The path of the requests, and their bodies.
    fn bodies(&self, group: &Group) -> Result<(String, Bodies)> {
        let (id, size) = (&group.id, self.size);
        let repeated = |count, [before, after]: [&'static str; 2]| -> Bodies {
            Box::new(std::iter::repeat_with(move || {
                (0..count).fold(String::new(), |mut body, _| {
                    body.push_str(before);
                    add_post(&mut body, size);
                    body + after
                })
            }))
        };
        Ok(match self.requests {
            Requests::Lines(count) => {
                (format!("/api/v1/group/{id}/posts"), repeated(count, ["", "\n"]))
            }
            Requests::Single | Requests::Lone => {
                (format!("/api/v1/group/{id}/content"), repeated(1, [r#"{"data":"#, "}"]))
            }
            Requests::Signed => {
                let known = seed::verified(&group.seed)?.group;
                let template =
                    PostTemplate { group: known.id, cipher: &known.cipher_key, size, members: 64 };
                let seconds = (self.warm_up() + self.length).as_secs() as usize;
                let signed = posts(template, seconds * SIGNED_PER_SECOND).into_iter();
                let bodies = Vec::from_iter(signed.map(|post| post.body.to_string()));
                (format!("/api/v1/node/{id}/trx"), Box::new(bodies.into_iter()))
            }
        })
    }

    pub async fn run(&self, cluster: &Cluster, group: &Group) -> Result<Run> {
        let (path, bodies) = self.bodies(group)?;
        group.level().await?;
        let before = Usage::so_far(cluster).await?;
        let watcher = Watcher::new(&group.owner().api, &group.id).await?;
        let from = Instant::now() + self.warm_up();
        let clients = Clients {
            requests: self.requests,
            path,
            bodies: RefCell::new(bodies),
            permits: Semaphore::new(0),
            until: from + self.length,
            acknowledged: RefCell::default(),
            total: Cell::new(None),
        };
        let ((), seen) = tokio::try_join!(clients.send(group), watcher.pace(&clients, self.wait))?;
        group.level().await?;
        Ok(Run {
            measured: from..clients.until,
            acknowledged: clients.acknowledged.into_inner(),
            seen,
            usage: [before, Usage::so_far(cluster).await?],
        })
    }
}

struct Clients {
    requests: Requests,
    path: String,
    bodies: RefCell<Bodies>,
    /// One for each post that may be sent.
    permits: Semaphore,
    until: Instant,
    acknowledged: RefCell<Vec<(Instant, Vec<Uuid>)>>,
    /// The number of acknowledged posts, once no client sends any more.
    total: Cell<Option<usize>>,
}

impl Clients {
    async fn send(&self, group: &Group) -> Result<()> {
        let members = group.members.iter().cycle().take(self.requests.width().0);
        try_join_all(members.map(|member| self.one(&member.api))).await?;
        self.total.set(Some(self.acknowledged.borrow().iter().map(|(_, ids)| ids.len()).sum()));
        Ok(())
    }

    async fn one(&self, api: &Api) -> Result<()> {
        let (authority, mut channel) = connect(api).await?;
        let posts = self.requests.posts() as u32;
        while Instant::now() < self.until
            && let Ok(Ok(permit)) = timeout_at(self.until, self.permits.acquire_many(posts)).await
        {
            permit.forget();
            if self.requests == Requests::Lone {
                // A post arrives at any moment of an epoch.
                sleep(Duration::from_millis(rand::random_range(0..super::INTERVAL))).await;
            }
            let body = self.bodies.borrow_mut().next();
            let body =
                body.ok_or_else(|| failed("the posts that were signed ahead did not last"))?;
            let headers = [("content-type", "application/json")];
            let request = Prepared::new("POST", authority, &self.path, &headers, body);
            let at = Instant::now();
            let answer = loop {
                match channel.call(&request).await {
                    Err(WireError::Refused { status: 429, .. }) if at.elapsed() < REST => {
                        sleep(BACK_OFF).await;
                    }
                    other => break other.map_err(failed)?,
                }
            };
            let Accepted { trx_id, mut trx_ids } =
                serde_json::from_slice(&answer).map_err(failed)?;
            trx_ids.extend(trx_id);
            self.acknowledged.borrow_mut().push((at, trx_ids));
        }
        Ok(())
    }
}

/// Follows the head of one producer.
struct Watcher<'a> {
    api: &'a Api,
    group: &'a str,
    /// The trxs before the load.
    earlier: u64,
    seen: Vec<Seen>,
}

const ORDERED: &str = "quorate_trxs_total";

impl<'a> Watcher<'a> {
    async fn new(api: &'a Api, group: &'a str) -> Result<Self> {
        let (head, earlier) = (api.consensus(group).await?.curr_block_id, counter(api, ORDERED));
        let seen = vec![Seen { at: Instant::now(), head, posts: 0 }];
        Ok(Self { api, group, earlier: earlier.await?, seen })
    }

    /// Lets the clients keep as many posts under way as the group has lately ordered in `wait`, until it has all.
    async fn pace(mut self, clients: &Clients, wait: Duration) -> Result<Vec<Seen>> {
        let (least, mut granted) = (clients.requests.width().1, 0);
        loop {
            let (total, at) = (clients.total.get(), Instant::now());
            let head = self.api.consensus(self.group).await?.curr_block_id;
            let mut last = *self.seen.last().expect("it begins with a head");
            // The counter may be a moment behind the head, so the last posts are asked for again.
            if head > last.head || total.is_some() || clients.requests == Requests::Lone {
                let posts = (counter(self.api, ORDERED).await? - self.earlier) as usize;
                last = Seen { at, head, posts };
                self.seen.push(last);
            }
            if total.is_some_and(|total| last.posts >= total) {
                let head = self.api.consensus(self.group).await?.curr_block_id;
                self.seen.push(Seen { at: Instant::now(), head, ..last });
                return Ok(self.seen);
            }
            if at > clients.until + REST {
                return Err(CliError::failed("the group has not ordered all that it has accepted"));
            }
            let since = self.seen.iter().rfind(|seen| seen.at + RECENT <= last.at);
            let since = since.unwrap_or(&self.seen[0]);
            let share = wait.div_duration_f64((last.at - since.at).max(wait));
            let recent = ((last.posts - since.posts) as f64 * share) as usize;
            let under_way = if clients.requests == Requests::Lone { 1 } else { recent.max(least) };
            let more = (last.posts + under_way).saturating_sub(granted);
            clients.permits.add_permits(more);
            granted += more;
            sleep(POLL).await;
        }
    }
}
