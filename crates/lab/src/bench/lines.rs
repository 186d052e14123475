//! Lines of limited speed between the nodes of this machine, made of TCP proxies on the loopback interface.

use std::net::Ipv4Addr;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use quorate_cli::cluster::{Cluster, Role};
use quorate_cli::error::Result;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::tcp::{OwnedReadHalf, OwnedWriteHalf};
use tokio::net::{TcpListener, TcpStream};
use tokio::runtime::{Builder, Runtime};
use tokio::sync::mpsc;
use tokio::time::{Instant, sleep_until};

use super::failed;

/// The line between two nodes.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Line {
    /// Its speed in each direction, in Mbit/s.
    pub mbit: u32,
    /// Its round trip, in milliseconds.
    pub trip_ms: u32,
}

impl Line {
    /// Its speed in each direction, in bytes per second.
    pub const fn rate(self) -> u32 {
        self.mbit * 125_000
    }
}

/// The lines between all nodes. Their buffers have no limit, so only the nodes keep the queues short.
#[derive(Debug)]
pub struct Lines {
    state: Arc<State>,
    /// A thread of their own, so that a busy caller does not delay them.
    runtime: Option<Runtime>,
}

#[derive(Debug)]
struct State {
    line: Line,
    carried: AtomicU64,
}

impl Lines {
    /// Starts the nodes `p1`.., each of which dials the earlier ones through lines. These are slow from the
    /// start, because yamux sizes its windows by a round trip that it measures only every 10 s.
    pub async fn start_peers(cluster: &mut Cluster, count: usize, line: Line) -> Result<Self> {
        let runtime = Builder::new_multi_thread().worker_threads(1).enable_all().build();
        let state = Arc::new(State { line, carried: 0.into() });
        let (lines, mut peers) = (Self { state, runtime: Some(runtime.map_err(failed)?) }, vec![]);
        for name in (1..=count).map(|n| format!("p{n}")) {
            cluster.spawn_with_peers(&name, Role::Producer, &[], peers.clone())?;
            cluster.ready().await?;
            peers.push(lines.to(&cluster.node(&name).info().listen[0]).map_err(failed)?);
        }
        Ok(lines)
    }

    /// The bytes that all lines have carried since the last call.
    pub fn take_carried(&self) -> u64 {
        self.state.carried.swap(0, Ordering::Relaxed)
    }

    /// Puts a line in front of a node's address, and returns the line's.
    fn to(&self, address: &str) -> std::io::Result<String> {
        let port: u16 =
            address.split('/').nth(4).and_then(|port| port.parse().ok()).expect("a TCP address");
        let own = self.before(port)?;
        Ok(address.replace(&format!("/tcp/{port}/"), &format!("/tcp/{own}/")))
    }

    /// Puts a line in front of a port of the loopback interface, and returns the line's.
    pub fn before(&self, port: u16) -> std::io::Result<u16> {
        let _entered = self.runtime.as_ref().map(Runtime::enter);
        let listener = std::net::TcpListener::bind((Ipv4Addr::LOCALHOST, 0))?;
        listener.set_nonblocking(true)?;
        let (own, listener) = (listener.local_addr()?.port(), TcpListener::from_std(listener)?);
        let state = Arc::clone(&self.state);
        tokio::spawn(async move {
            while let Ok((near, _)) = listener.accept().await {
                let Ok(far) = TcpStream::connect((Ipv4Addr::LOCALHOST, port)).await else {
                    continue;
                };
                let _ = (near.set_nodelay(true), far.set_nodelay(true));
                let (near, far) = (near.into_split(), far.into_split());
                tokio::spawn(Arc::clone(&state).carry(near.0, far.1));
                tokio::spawn(Arc::clone(&state).carry(far.0, near.1));
            }
        });
        Ok(own)
    }
}

impl Drop for Lines {
    fn drop(&mut self) {
        // A plain drop would wait for the thread, which tokio forbids inside another runtime.
        if let Some(runtime) = self.runtime.take() {
            runtime.shutdown_background();
        }
    }
}

impl State {
    async fn carry(self: Arc<Self>, mut from: OwnedReadHalf, mut to: OwnedWriteHalf) {
        let (enter, mut on_line) = mpsc::unbounded_channel::<(Instant, Vec<u8>)>();
        tokio::spawn(async move {
            while let Some((arrives, bytes)) = on_line.recv().await {
                sleep_until(arrives).await;
                if to.write_all(&bytes).await.is_err() {
                    return;
                }
            }
        });
        let (rate, delay) = (self.line.rate(), Duration::from_millis(self.line.trip_ms.into()) / 2);
        // The bytes of one read arrive together, so a read takes only some milliseconds of the line.
        let (mut buffer, mut free) = (vec![0; rate as usize / 200], Instant::now());
        while let Ok(count @ 1..) = from.read(&mut buffer).await {
            free = free.max(Instant::now()) + Duration::from_secs(count as u64) / rate;
            self.carried.fetch_add(count as u64, Ordering::Relaxed);
            let _ = enter.send((free + delay, buffer[..count].to_vec()));
        }
    }
}
