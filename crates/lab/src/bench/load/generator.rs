//! Sends posts to the producers of one group, and follows its blocks to see when they are final.

use std::collections::HashMap;
use std::net::SocketAddr;
use std::ops::Range;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use bytes::Bytes;
use quorate_cli::args::LoadArgs;
use quorate_cli::cluster::Group;
use quorate_cli::commands::seed;
use quorate_cli::error::{CliError, Result};
use quorate_client::{Api, ApiError};
use serde::Deserialize;
use tokio::sync::{Semaphore, mpsc};
use tokio::task::JoinSet;
use tokio::time::{Instant, MissedTickBehavior, interval, sleep, sleep_until, timeout_at};
use uuid::Uuid;

use super::faults::victim;
use crate::bench::figures::{failed, now_ns};
use crate::bench::signed::{PostTemplate, payload, posts};
use crate::bench::wire::{Channel, Prepared, Transport, WireError};

/// Duration of the load before the measurement, in which pools and caches reach a steady state.
pub const WARM_UP: Duration = Duration::from_secs(5);
/// Polling interval for the ledger's head, and so the resolution of latencies.
pub const WATCH_EVERY: Duration = Duration::from_millis(10);
/// How many groups the generator polls in each [`WATCH_EVERY`]. With more groups it polls each less often.
const WATCHED_GROUPS: u16 = 8;
/// Number of posts signed in advance for each second of load, if one producer checks them. It must
/// exceed the throughput.
const SIGNED_PER_SECOND: u64 = 20_000;
/// Most connections to each producer. A post that waits for one counts that time as latency.
const CONNECTIONS: usize = 256;
/// Delay before retrying a post that a full pool has refused: the smallest `Retry-After`.
const RETRY_AFTER: Duration = Duration::from_secs(1);
/// How long the generator waits before it sends a post to another producer, if one does not answer.
const BACK_OFF: Duration = Duration::from_millis(50);
/// How long acknowledged posts may take to get into a block after the load has ended.
const REST: Duration = Duration::from_secs(120);

/// The requests of one load.
pub struct Posts {
    path: String,
    bodies: Box<dyn Iterator<Item = Vec<u8>> + Send>,
}

/// Prepares the posts of one load, and signs them unless the nodes do.
pub fn sign(group: &Group, args: &LoadArgs) -> Result<Posts> {
    let size = args.size;
    if args.nodes_sign {
        let body = move |n| [br#"{"data":"#.as_slice(), &payload(n, size), b"}"].concat();
        let path = format!("/api/v1/group/{}/content", group.id);
        return Ok(Posts { path, bodies: Box::new((0..).map(body)) });
    }
    let anchor = seed::verified(&group.seed)?;
    let seconds = args.seconds + WARM_UP.as_secs();
    let most = SIGNED_PER_SECOND / u64::from(args.nodes.min(2)) / u64::from(args.groups);
    let per_second = args.rate.map_or(most, |rate| rate + rate / 10 + 1);
    let count = usize::try_from(seconds * per_second)
        .map_err(|_| CliError::usage("so many posts do not fit this machine"))?;
    let (cipher, members) = (&anchor.group.cipher_key, args.members);
    let signed = posts(PostTemplate { group: anchor.group.id, cipher, size, members }, count);
    let bodies: Vec<Vec<u8>> =
        signed.into_iter().map(|post| post.body.to_string().into()).collect();
    let path = format!("/api/v1/node/{}/trx", group.id);
    Ok(Posts { path, bodies: Box::new(bodies.into_iter()) })
}

/// The counters and latencies of one load.
#[derive(Debug, Default)]
pub struct Run {
    /// The measurement window, in nanoseconds since the Unix epoch. Blocks count by their
    /// timestamps, because the generator may see them late.
    measured: Range<i64>,
    /// Posts seen in a block while the load ran, also before the measurement began.
    pub all: u64,
    /// Posts in the blocks of the window.
    pub committed: u64,
    pub blocks: u64,
    /// Posts that were acknowledged, or refused and not retried.
    pub answered: u64,
    pub refused: u64,
    pub latencies_us: Vec<u64>,
    /// When blocks were seen.
    pub seen: Vec<Instant>,
    /// All posts that nodes have acknowledged.
    pub acknowledged: Vec<Uuid>,
}

impl Run {
    /// Adds the counters and latencies of another group.
    pub fn merge(&mut self, other: Self) {
        self.all += other.all;
        self.committed += other.committed;
        self.blocks += other.blocks;
        self.answered += other.answered;
        self.refused += other.refused;
        self.latencies_us.extend(other.latencies_us);
    }

    /// The latency below which this share of the posts lies, in milliseconds.
    pub fn latency_ms(&mut self, share: f64) -> f64 {
        self.latencies_us.sort_unstable();
        let place = (self.latencies_us.len().saturating_sub(1) as f64 * share).round() as usize;
        self.latencies_us.get(place).map_or(0.0, |us| *us as f64 / 1000.0)
    }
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
    /// The watcher has seen a block at this time.
    Block(SeenBlock, Instant),
    /// An error that ends the run.
    Broken(String),
}

/// Posts that were acknowledged, but not seen in a block.
pub struct OutstandingPosts {
    end: Instant,
    over: bool,
    inbox: mpsc::UnboundedReceiver<LoadEvent>,
    sent: HashMap<Uuid, Instant>,
    /// Posts that were seen in a block before their acknowledgement.
    early: HashMap<Uuid, Instant>,
    /// The tasks that watch the ledger and wait for responses.
    _tasks: JoinSet<()>,
}

impl OutstandingPosts {
    /// Notes an event. Returns when each post that it completes was sent, and seen in a block.
    fn note(&mut self, event: LoadEvent, run: &mut Run) -> Result<Vec<(Instant, Instant)>> {
        let mut done = Vec::new();
        match event {
            LoadEvent::Sent(id, at) => {
                run.acknowledged.push(id);
                match self.early.remove(&id) {
                    Some(seen) => done.push((at, seen)),
                    None => drop(self.sent.insert(id, at)),
                }
            }
            LoadEvent::Block(block, seen) => {
                if run.measured.contains(&block.time_stamp.parse().unwrap_or_default()) {
                    run.blocks += 1;
                    run.committed += block.trxs.len() as u64;
                }
                run.seen.push(seen);
                for id in block.ids() {
                    match self.sent.remove(&id) {
                        Some(at) => done.push((at, seen)),
                        None => drop(self.early.insert(id, seen)),
                    }
                }
            }
            LoadEvent::Full => run.refused += 1,
            LoadEvent::Answered => {}
            LoadEvent::Over => self.over = true,
            LoadEvent::Broken(why) => return Err(CliError::failed(why)),
        }
        Ok(done)
    }

    /// Waits until all are in a block, at most for [`REST`]. Returns how long after the load the last one was
    /// seen there, and how many were not.
    pub async fn wait(mut self, run: &mut Run) -> Result<(Duration, usize)> {
        let mut last = self.end;
        while (!self.over || !self.sent.is_empty())
            && let Ok(Some(event)) = timeout_at(self.end + REST, self.inbox.recv()).await
        {
            last = self.note(event, run)?.iter().fold(last, |last, (_, seen)| last.max(*seen));
        }
        Ok((last - self.end, self.sent.len()))
    }
}

/// Loads a group for [`WARM_UP`] and then for `length`.
pub async fn load(
    group: &Group,
    posts: Posts,
    args: &LoadArgs,
    length: Duration,
) -> Result<(Run, OutstandingPosts)> {
    let (events, inbox) = mpsc::unbounded_channel();
    let permits = Arc::new(Semaphore::new(args.clients));
    // Watch a producer that stays up, since this load may include the kill.
    let (_, watched) = victim(group).await?;
    let head = watched.consensus(&group.id).await?.curr_block_id;
    let measure_from = Instant::now() + WARM_UP;
    let end = measure_from + length;
    let producers = group.members.iter().map(|member| Producer::of(&member.api));
    let generator = Arc::new(Generator {
        until: end,
        producers: producers.collect::<Result<_>>()?,
        faults: args.kill || args.kill_all,
        path: posts.path,
        rate: args.rate,
        events,
    });
    let mut tasks = JoinSet::new();
    let every = WATCH_EVERY * u32::from(args.groups.div_ceil(WATCHED_GROUPS));
    tasks.spawn(Arc::clone(&generator).watch(watched.clone(), group.id.clone(), head, every));
    tasks.spawn(generator.send(posts.bodies, Arc::clone(&permits)));
    let from = now_ns() + nanoseconds(WARM_UP);
    let mut run = Run { measured: from..from + nanoseconds(length), ..Run::default() };
    let (sent, early) = (HashMap::new(), HashMap::new());
    let mut rest = OutstandingPosts { end, over: false, inbox, sent, early, _tasks: tasks };
    while Instant::now() < end
        && let Ok(Some(event)) = timeout_at(end, rest.inbox.recv()).await
    {
        let answered = matches!(event, LoadEvent::Answered);
        run.answered += u64::from(answered && Instant::now() >= measure_from);
        let done = rest.note(event, &mut run)?;
        // A client of a closed loop waits for the block, one of an open loop for the answer.
        permits.add_permits(if args.rate.is_some() { answered.into() } else { done.len() });
        run.all += done.len() as u64;
        for (sent, seen) in done.into_iter().filter(|(_, seen)| *seen >= measure_from) {
            run.latencies_us.push(seen.saturating_duration_since(sent).as_micros() as u64);
        }
        if rest.over && Instant::now() < end {
            return Err(CliError::failed("the posts that were signed ahead did not last")
                .hint("give a --rate"));
        }
    }
    Ok((run, rest))
}

/// The API of a producer, over HTTP/1.1 with one request at a time on each connection.
struct Producer {
    authority: String,
    address: SocketAddr,
    idle: Mutex<Vec<Channel>>,
    connections: Semaphore,
}

impl Producer {
    fn of(api: &Api) -> Result<Self> {
        let authority = api.url().trim_start_matches("http://").trim_end_matches('/').to_owned();
        let (address, connections) =
            (authority.parse().map_err(failed)?, Semaphore::new(CONNECTIONS));
        Ok(Self { authority, address, idle: Mutex::default(), connections })
    }

    async fn post(&self, path: &str, body: Bytes) -> std::result::Result<Uuid, WireError> {
        let _connection = self.connections.acquire().await;
        let idle = self.idle.lock().expect("no task panics").pop();
        let mut channel = match idle {
            Some(channel) => channel,
            None => Channel::connect(self.address, Transport::Http1).await?,
        };
        let headers = [("content-type", "application/json")];
        let request = Prepared::new("POST", &self.authority, path, &headers, body);
        let answer = channel.call(&request).await;
        if !matches!(answer, Err(WireError::Lost(_))) {
            self.idle.lock().expect("no task panics").push(channel);
        }
        let trx = serde_json::from_slice::<SeenTrx>(&answer?);
        trx.map(|trx| trx.trx_id).map_err(|error| WireError::Lost(error.to_string()))
    }
}

struct Generator {
    /// When the load ends.
    until: Instant,
    producers: Vec<Producer>,
    /// Whether producers may be down. A post then fails over to the next one.
    faults: bool,
    path: String,
    rate: Option<u64>,
    events: mpsc::UnboundedSender<LoadEvent>,
}

impl Generator {
    fn report(&self, event: LoadEvent) {
        // The run may have ended.
        let _ = self.events.send(event);
    }

    /// Sends posts until the load ends, to each producer in turn, as permits and the rate allow.
    async fn send(self: Arc<Self>, bodies: impl Iterator<Item = Vec<u8>>, permits: Arc<Semaphore>) {
        let started = Instant::now();
        let mut requests = JoinSet::new();
        for (n, body) in bodies.enumerate() {
            if let Some(rate) = self.rate {
                let at = started + Duration::from_secs_f64(n as f64 / rate.max(1) as f64);
                sleep_until(at.min(self.until)).await;
            }
            if let Ok(Ok(permit)) = timeout_at(self.until, permits.acquire()).await {
                permit.forget();
            }
            if Instant::now() >= self.until {
                break;
            }
            requests.spawn(Arc::clone(&self).request(n, body.into()));
            while requests.try_join_next().is_some() {}
        }
        while requests.join_next().await.is_some() {}
        self.report(LoadEvent::Over);
    }

    /// Sends one post. A closed loop retries it while the pool is full; an open loop would exceed its rate.
    async fn request(self: Arc<Self>, mut place: usize, body: Bytes) {
        let at = Instant::now();
        loop {
            let producer = &self.producers[place % self.producers.len()];
            let pause = match producer.post(&self.path, body.clone()).await {
                Ok(id) => {
                    self.report(LoadEvent::Sent(id, at));
                    None
                }
                Err(WireError::Refused { status: 429, .. }) => {
                    self.report(LoadEvent::Full);
                    self.rate.is_none().then_some(RETRY_AFTER)
                }
                Err(_) if self.faults => {
                    place += 1;
                    Some(BACK_OFF)
                }
                Err(error) => return self.report(LoadEvent::Broken(error.to_string())),
            };
            match pause.filter(|pause| Instant::now() + *pause < self.until) {
                Some(pause) => sleep(pause).await,
                None => return self.report(LoadEvent::Answered),
            }
        }
    }

    /// Follows the certified head of a node.
    async fn watch(self: Arc<Self>, api: Api, group: String, mut head: u64, every: Duration) {
        let mut tick = interval(every);
        tick.set_missed_tick_behavior(MissedTickBehavior::Delay);
        loop {
            tick.tick().await;
            let read = async {
                let now = api.consensus(&group).await?.curr_block_id;
                let seen = Instant::now();
                while head < now {
                    let block = SeenBlock::read(&api, &group, head + 1).await?;
                    self.report(LoadEvent::Block(block, seen));
                    head += 1;
                }
                Ok::<_, ApiError>(())
            };
            if let (Err(error), false) = (read.await, self.faults) {
                return self.report(LoadEvent::Broken(error.to_string()));
            }
        }
    }
}

/// What the generator reads of a block.
#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
pub struct SeenBlock {
    #[serde(default)]
    trxs: Vec<SeenTrx>,
    time_stamp: String,
}

impl SeenBlock {
    pub async fn read(api: &Api, group: &str, id: u64) -> std::result::Result<Self, ApiError> {
        api.get(&format!("/api/v1/block/{group}/{id}")).await
    }

    pub fn ids(&self) -> impl Iterator<Item = Uuid> {
        self.trxs.iter().map(|trx| trx.trx_id)
    }
}

#[derive(Deserialize)]
struct SeenTrx {
    #[serde(alias = "TrxId")]
    trx_id: Uuid,
}

fn nanoseconds(time: Duration) -> i64 {
    i64::try_from(time.as_nanos()).unwrap_or(i64::MAX)
}
