//! The load generator. In a closed loop each client waits for a response before it sends the next
//! request. An open loop sends requests at a fixed rate.

use std::borrow::Cow;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use quorate_cli::error::{CliError, Result};
use tokio::task::JoinSet;
use tokio::time::{Instant, MissedTickBehavior, interval, sleep, timeout};

use crate::bench::wire::{Channel, Prepared, Transport, WireError};

/// Duration of the load before the measurement begins.
pub const WARM_UP: Duration = Duration::from_secs(1);
/// Number of clients on a multiplexed connection. HTTP/2 servers often allow 100 streams.
const SHARE: usize = 100;
/// Timeout of a request in the open loop; longer than an election.
const OPEN_LIMIT: Duration = Duration::from_secs(15);
/// How long to wait before connecting again to a server that did not answer.
const RECONNECT: Duration = Duration::from_millis(10);

/// The requests of a closed loop. Clones are cheap.
pub trait Requests: Clone + Send + Sync + 'static {
    /// How many there are.
    fn count(&self) -> usize;

    /// The request with this number, which is less than [`Self::count`].
    fn nth(&self, n: usize) -> Cow<'_, Prepared>;

    /// How many writes or reads each request has.
    fn writes(&self) -> usize {
        1
    }

    /// Finds failures in an answer that its transport calls a success.
    fn check(&self, _answer: &[u8]) -> Result<(), WireError> {
        Ok(())
    }
}

impl Requests for Arc<[Prepared]> {
    fn count(&self) -> usize {
        self.len()
    }

    fn nth(&self, n: usize) -> Cow<'_, Prepared> {
        Cow::Borrowed(&self[n])
    }
}

/// The servers, transport and requests of a load.
#[derive(Clone, Debug)]
pub struct LoadTarget<R = Arc<[Prepared]>> {
    /// The servers, to which clients are assigned round-robin.
    pub to: Vec<SocketAddr>,
    /// The transport.
    pub wire: Transport,
    /// The requests. Each client cycles through them from its own offset.
    pub requests: R,
}

/// What a closed loop measured.
#[derive(Clone, Debug, Default)]
pub struct Measured {
    /// Length of the measurement in seconds.
    pub seconds: f64,
    /// The latencies of the requests answered after the warm-up, in microseconds, sorted.
    pub latencies_us: Vec<u32>,
}

impl Measured {
    /// Answers per second.
    pub fn rate(&self) -> f64 {
        self.latencies_us.len() as f64 / self.seconds
    }

    /// The latency at the quantile `share` (0 to 1), in milliseconds.
    pub fn quantile_ms(&self, share: f64) -> f64 {
        let last = self.latencies_us.len().saturating_sub(1);
        let place = (last as f64 * share).round() as usize;
        self.latencies_us.get(place).map_or(f64::NAN, |us| f64::from(*us) / 1000.0)
    }
}

/// Loads a server with a number of clients.
///
/// # Errors
/// If a request fails, because failures would distort the figures.
pub async fn closed_loop(
    target: &LoadTarget<impl Requests>,
    clients: usize,
    length: Duration,
) -> Result<Measured> {
    let failed = |e: WireError| CliError::failed(format!("the load generator: {e}"));
    let channels = connect(target, clients).await.map_err(failed)?;
    let from = Instant::now() + WARM_UP;
    let end = from + length;
    let mut tasks = JoinSet::new();
    for (n, channel) in channels.into_iter().enumerate() {
        let first = n * target.requests.count() / clients;
        tasks.spawn(client(channel, target.requests.clone(), first, from, end));
    }
    let mut measured = Measured { seconds: length.as_secs_f64(), ..Measured::default() };
    while let Some(ended) = tasks.join_next().await {
        let latencies = ended.map_err(|e| CliError::failed(e.to_string()))?.map_err(failed)?;
        measured.latencies_us.extend(latencies);
    }
    measured.latencies_us.sort_unstable();
    Ok(measured)
}

async fn connect<R>(target: &LoadTarget<R>, clients: usize) -> Result<Vec<Channel>, WireError> {
    let connections = clients.div_ceil(SHARE).max(target.to.len().min(clients));
    let mut channels: Vec<Channel> = Vec::with_capacity(clients);
    for n in 0..clients {
        let shared = n.checked_sub(connections).and_then(|before| channels[before].share());
        let channel = match shared {
            Some(channel) => channel,
            None => Channel::connect(target.to[n % target.to.len()], target.wire).await?,
        };
        channels.push(channel);
    }
    Ok(channels)
}

/// Runs one client. Returns the latencies of the responses between `from` and `end`, in
/// microseconds.
async fn client(
    mut channel: Channel,
    requests: impl Requests,
    first: usize,
    from: Instant,
    end: Instant,
) -> Result<Vec<u32>, WireError> {
    let mut latencies = Vec::new();
    let mut next = first;
    let mut sent = Instant::now();
    while sent < end {
        let answer = channel.call(&requests.nth(next % requests.count())).await?;
        requests.check(&answer)?;
        next += 1;
        let now = Instant::now();
        if now >= from && now < end {
            let micros = now.duration_since(sent).as_micros();
            latencies.push(u32::try_from(micros).unwrap_or(u32::MAX));
        }
        sent = now;
    }
    Ok(latencies)
}

/// A finished request of the open loop.
#[derive(Clone, Debug)]
pub struct Ended {
    /// When it was sent.
    pub sent: Instant,
    /// When it succeeded or failed.
    pub ended: Instant,
    /// Why it failed, if it did.
    pub failure: Option<String>,
}

/// Sends a request every `pace`, round-robin to the servers, for `length`. Then waits until all
/// have finished.
pub async fn open_loop(target: LoadTarget, pace: Duration, length: Duration) -> Result<Vec<Ended>> {
    let started = Instant::now();
    let mut tick = interval(pace);
    // Missed ticks fire at once, so that a delay does not lower the offered load.
    tick.set_missed_tick_behavior(MissedTickBehavior::Burst);
    let mut lines: Vec<ConnectionPool> =
        target.to.iter().map(|to| ConnectionPool::new(*to, target.wire)).collect();
    let (mut tasks, mut ended) = (JoinSet::new(), Vec::new());
    let mut n = 0;
    while started.elapsed() < length {
        tick.tick().await;
        let count = lines.len();
        let line = lines[n % count].take();
        let (requests, place) = (target.requests.clone(), n % target.requests.len());
        tasks.spawn(single(line, requests, place));
        n += 1;
        while let Some(done) = tasks.try_join_next() {
            keep(done, &mut lines, &mut ended)?;
        }
    }
    while let Some(done) = tasks.join_next().await {
        keep(done, &mut lines, &mut ended)?;
    }
    ended.sort_by_key(|e| e.ended);
    Ok(ended)
}

type Single = (SocketAddr, Option<Channel>, Ended);

fn keep(
    done: std::result::Result<Single, tokio::task::JoinError>,
    lines: &mut [ConnectionPool],
    ended: &mut Vec<Ended>,
) -> Result<()> {
    let (to, channel, how) = done.map_err(|e| CliError::failed(e.to_string()))?;
    if let Some(line) = lines.iter_mut().find(|line| line.to == to) {
        line.give_back(channel);
    }
    ended.push(how);
    Ok(())
}

/// A pool of idle connections to one server.
struct ConnectionPool {
    to: SocketAddr,
    wire: Transport,
    idle: Vec<Channel>,
}

impl ConnectionPool {
    fn new(to: SocketAddr, wire: Transport) -> Self {
        Self { to, wire, idle: Vec::new() }
    }

    fn take(&mut self) -> (SocketAddr, Transport, Option<Channel>) {
        let shared = self.idle.last().and_then(Channel::share);
        (self.to, self.wire, shared.or_else(|| self.idle.pop()))
    }

    /// Returns a connection to the pool. `None` reports a failure and empties the pool.
    fn give_back(&mut self, channel: Option<Channel>) {
        match channel {
            None => self.idle.clear(),
            Some(channel) if self.wire == Transport::Http1 || self.idle.is_empty() => {
                self.idle.push(channel);
            }
            Some(_) => {}
        }
    }
}

/// Sends one request of the open loop. It retries only failed connection attempts, since those have
/// sent nothing.
async fn single(
    line: (SocketAddr, Transport, Option<Channel>),
    requests: Arc<[Prepared]>,
    place: usize,
) -> Single {
    let (to, wire, mut channel) = line;
    let sent = Instant::now();
    let attempt = async {
        loop {
            if let Some(channel) = channel.as_mut() {
                return channel.call(&requests[place]).await.map(drop);
            }
            match Channel::connect(to, wire).await {
                Ok(made) => channel = Some(made),
                Err(_) => sleep(RECONNECT).await,
            }
        }
    };
    let failure = match timeout(OPEN_LIMIT, attempt).await {
        Ok(Ok(())) => None,
        Ok(Err(error)) => Some(error.to_string()),
        Err(_) => Some("no answer".to_owned()),
    };
    if failure.is_some() {
        channel = None;
    }
    (to, channel, Ended { sent, ended: Instant::now(), failure })
}
