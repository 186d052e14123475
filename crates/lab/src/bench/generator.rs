//! The load generator. Each of its clients sends a request of a [`Workload`], waits for the answer,
//! and then sends the next request when the [`Pace`] allows.
//!
//! All clients run on the caller's thread, which shares the machine with the servers.

mod schedule;
mod tasks;

use std::cell::RefCell;
use std::net::SocketAddr;
use std::ops::Range;
use std::time::Duration;

use bytes::Bytes;
use futures::TryStreamExt as _;
use futures::stream::FuturesUnordered;
use quorate_cli::error::Result;
use tokio::sync::Semaphore;
use tokio::task::unconstrained;
use tokio::time::{Instant, sleep, sleep_until, timeout_at};

use self::schedule::Schedule;
pub use self::tasks::Outcome;
use super::measured::Measured;
use super::process_usage::cpu_of;
use super::wire::{Pool, Request};
use super::workload::{BACK_OFF, Reaction, Verdict, Workload};

/// How long a client repeats one request before the load fails; longer than any pause of a node.
const PATIENCE: Duration = Duration::from_secs(300);
/// Stands for a window without an end; longer than any benchmark.
const FOREVER: Duration = Duration::from_secs(365 * 24 * 3600);

/// The servers that get a load.
#[derive(Clone)]
pub struct Target {
    pub addresses: Vec<SocketAddr>,
    /// The processes whose processor time counts.
    pub pids: Vec<u32>,
}

impl Target {
    /// Sends all requests to one of the servers. The processor time of the others still counts.
    pub fn only(self, server: usize) -> Self {
        Self { addresses: vec![self.addresses[server]], ..self }
    }
}

/// When a client that has its answer sends the next request.
#[derive(Clone, Copy)]
pub enum Pace<'a> {
    /// At once.
    Closed,
    /// When it has a permit for each operation, and then after a random pause of at most `jitter`.
    /// The caller adds permits as it sees operations in blocks.
    Gated { permits: &'a Semaphore, jitter: Duration },
    /// So that all clients together send so many operations in a second. They fall behind only while
    /// all of them wait for answers, and catch up afterwards.
    Rate(u64),
    /// At random moments, with so many operations in a second on average. A latency begins when its request is due,
    /// also if all clients are busy then, so that slow answers cannot thin out the load.
    Arrivals(f64),
}

/// How long the clients send, and which answers count.
#[derive(Clone, Copy)]
pub enum Window {
    /// Until the workload ends. All answers count.
    Whole,
    /// For so long. All answers count, and the window ends with the last one.
    Drained(Duration),
    /// For a warm-up and then for `length`. Only the answers during `length` count.
    Steady { warm_up: Duration, length: Duration },
}

impl Window {
    /// The lengths of the warm-up and of the time after it.
    const fn parts(self) -> (Duration, Duration) {
        match self {
            Self::Whole => (Duration::ZERO, FOREVER),
            Self::Drained(length) => (Duration::ZERO, length),
            Self::Steady { warm_up, length } => (warm_up, length),
        }
    }
}

/// How the generator loads its target.
pub struct Load<'a> {
    pub target: Target,
    pub clients: usize,
    pub pace: Pace<'a>,
    pub window: Window,
    /// Whether the requests go to the servers in turn. Otherwise each client keeps its server.
    pub rotates: bool,
    /// Most requests in flight to each server. A request that waits counts that time as latency.
    pub per_server: Option<usize>,
    /// How long the clients wait for open answers after they have stopped sending; by default for ever.
    pub linger: Option<Duration>,
}

impl Load<'_> {
    /// A closed loop whose clients are spread over the servers.
    pub const fn closed(target: Target, clients: usize, window: Window) -> Self {
        let pace = Pace::Closed;
        Self { target, clients, pace, window, rotates: false, per_server: None, linger: None }
    }

    fn pools(&self) -> Vec<Pool> {
        self.target.addresses.iter().map(|to| Pool::new(*to, self.per_server)).collect()
    }

    pub async fn run(&self, workload: &Workload<'_>) -> Result<Measured> {
        let (servers, own) = (&self.target.pids, [std::process::id()]);
        let (before, began) = ((cpu_of(servers)?, cpu_of(&own)?), Instant::now());
        let (warm_up, length) = self.window.parts();
        let from = began + warm_up;
        let (end, is_steady) = (from + length, matches!(self.window, Window::Steady { .. }));
        let run = Run {
            load: self,
            workload,
            pools: self.pools(),
            schedule: Schedule::new(self.pace, began..end),
            end,
            window: from..if is_steady { end } else { end + FOREVER },
            measured: RefCell::default(),
        };
        let clients = FuturesUnordered::from_iter((0..self.clients).map(|n| run.client(n)));
        // All clients share this task. Tokio would stop it after 128 operations, and poll the rest twice.
        let clients = unconstrained(clients.try_collect());
        timeout_at(end + self.linger.unwrap_or(FOREVER), clients).await.unwrap_or(Ok(()))?;
        Ok(Measured {
            seconds: if is_steady { length } else { began.elapsed() }.as_secs_f64(),
            server_cpu_seconds: cpu_of(servers)? - before.0,
            client_cpu_seconds: cpu_of(&own)? - before.1,
            ..run.measured.take()
        })
    }
}

/// What the clients of a running load share.
struct Run<'a> {
    load: &'a Load<'a>,
    workload: &'a Workload<'a>,
    /// The connections to each server.
    pools: Vec<Pool>,
    schedule: Schedule<'a>,
    /// When the clients stop sending.
    end: Instant,
    window: Range<Instant>,
    measured: RefCell<Measured>,
}

impl Run<'_> {
    async fn client(&self, client: usize) -> Result<()> {
        let Workload { operations, requests, .. } = *self.workload;
        while let Some((number, sent)) = self.schedule.turn(operations, requests).await {
            let request = (self.workload.request)(number)?;
            self.measured.borrow_mut().sent += 1;
            let server = if self.load.rotates { number as usize } else { client };
            let answer = self.send(&request, server, sent).await?;
            let now = Instant::now();
            let Some(answer) = answer else {
                self.measured.borrow_mut().given_up += u64::from(self.window.contains(&now));
                continue;
            };
            let Verdict { trxs, refused } = (self.workload.judge)(number, &answer)?;
            {
                let mut measured = self.measured.borrow_mut();
                let acknowledged = (operations - refused) as u64;
                measured.acknowledged += acknowledged;
                measured.trxs.extend(trxs.into_iter().map(|id| (id, sent)));
                if self.window.contains(&now) {
                    measured.operations += acknowledged;
                    measured.latencies.push(now - sent);
                }
            }
            if let (Pace::Gated { permits, .. }, 1..) = (self.load.pace, refused) {
                // No block will return the permits of refused operations.
                sleep(BACK_OFF).await;
                permits.add_permits(refused);
            }
        }
        Ok(())
    }

    /// Sends a request, and repeats it as the workload asks. Returns the answer, unless it gives up.
    async fn send(&self, request: &Request, server: usize, sent: Instant) -> Result<Option<Bytes>> {
        loop {
            let error = match self.pools[server % self.pools.len()].call(request).await {
                Ok(answer) => return Ok(Some(answer)),
                Err(error) => error,
            };
            let pause = match (self.workload.on_error)(&error) {
                Reaction::GiveUp => None,
                Reaction::Repeat(pause) if sent.elapsed() < PATIENCE => Some(pause),
                _ => return Err(error.into()),
            };
            if let Some(pause) = pause {
                sleep_until(self.end.min(Instant::now() + pause)).await;
            }
            if pause.is_none() || Instant::now() >= self.end {
                self.measured.borrow_mut().first_failure.get_or_insert_with(|| error.to_string());
                return Ok(None);
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
    use tokio::net::TcpListener;

    use super::*;

    /// A server for one connection, which answers with these statuses.
    async fn server(statuses: &'static [u16]) -> SocketAddr {
        let listener = TcpListener::bind("127.0.0.1:0").await.expect("a free port");
        let address = listener.local_addr().expect("an address");
        tokio::spawn(async move {
            let (mut stream, _) = listener.accept().await.expect("a client");
            for status in statuses {
                assert!(stream.read(&mut [0; 1024]).await.expect("a request") > 0);
                let answer = format!("HTTP/1.1 {status} X\r\ncontent-length: 0\r\n\r\n");
                stream.write_all(answer.as_bytes()).await.expect("the client waits");
            }
        });
        address
    }

    #[tokio::test]
    async fn each_reaction_to_an_error_counts_as_it_should() {
        let counts = async |reaction| {
            let addresses = vec![server(&[429, 200, 200]).await];
            let load = Load::closed(Target { addresses, pids: vec![] }, 1, Window::Whole);
            let workload = Workload::new(10, |_| Request::get("/")).times(2);
            let it = load.run(&workload.on_error(move |_| reaction)).await.ok()?;
            Some([it.sent, it.operations, it.given_up])
        };
        assert_eq!(counts(Reaction::Fail).await, None);
        assert_eq!(counts(Reaction::GiveUp).await, Some([2, 10, 1]));
        assert_eq!(counts(Reaction::Repeat(Duration::ZERO)).await, Some([2, 20, 0]));
    }
}
