//! A group of one node with values of 1 KB, and the loads on it.

use std::hash::{BuildHasher as _, RandomState};
use std::os::unix::fs::MetadataExt as _;
use std::path::Path;
use std::time::Duration;

use quorate_cli::cluster::Role;
use quorate_cli::error::Result;
use quorate_client::KvApi;
use quorate_client::calls::kv::Consistency;
use quorate_node::config::Secret;
use quorate_node::keystore::Keystore;
use tokio::time::{Instant, sleep};

use crate::bench::generator::{Load, Window};
use crate::bench::measured::ms;
use crate::bench::subject::network::{Network, Site};
use crate::bench::subject::{LONG_PATIENCE, poll, rest};
use crate::bench::wire::Request;
use crate::bench::workload::maps::{self, MAP, Writes, key};
use crate::bench::workload::{BACK_OFF, Reaction, Workload};
use crate::bench::{audit, failed};

/// Bytes of a value.
const VALUE: usize = 1000;
/// Writes in one request.
const AT_ONCE: usize = 100;
/// Clients, each with one request in flight.
const CLIENTS: usize = 32;
/// Timed starts; odd, so that the median is a sample.
const STARTS: usize = 7;
/// A node is at rest when it takes less than this share of a core.
const IDLE: f64 = 0.03;
/// A group without writes has begun the last commit of its state after this time.
const LAST_COMMIT: Duration = Duration::from_secs(12);
/// The work factor with which a cluster makes its keystores. They open at once.
const CHEAP_KEYSTORE: u8 = 4;
/// The resolution of the time of a start.
const POLL: Duration = Duration::from_millis(2);
/// Timeout for a start.
const PATIENCE: Duration = Duration::from_secs(300);

/// From the start of the process until the first read.
pub struct Start {
    pub ms: f64,
    pub memory_mb: f64,
}

pub struct Node {
    pub network: Network,
    keys: u64,
    /// Values are slices of this text.
    noise: String,
    /// All writes so far.
    written: u64,
}

impl Node {
    pub async fn start(site: Site<'_>) -> Result<Self> {
        let network = Site { interval_ms: None, ..site }.start().await?;
        Ok(Self {
            network,
            keys: 0,
            noise: (0..1 << 15).map(|_| maps::value()).collect(),
            written: 0,
        })
    }

    /// Writes the `new` keys, or else random ones, and waits for their commits. Returns the writes per second.
    async fn send(&mut self, new: Option<std::ops::Range<u64>>, window: Window) -> Result<f64> {
        // A value begins with its key, so that a read can be checked.
        let put = |number| {
            let (key, at) = (key(number), rand::random_range(0..self.noise.len() - VALUE));
            let rest = &self.noise[at..at + VALUE - key.len()];
            format!(r#"{{"op":"put","map":"{MAP}","key":"{key}","value":"{key}{rest}"}}"#)
        };
        let query = "?wait=committed&timeout_ms=25000";
        let writes = Writes { query, ..Writes::new(self.network.id(), AT_ONCE, &put) };
        let workload = new.clone().map_or_else(|| writes.random(self.keys), |new| writes.each(new));
        let load = Load::closed(self.network.target().only(0), CLIENTS, window);
        let measured = load.run(&workload.when_busy(Reaction::Repeat(BACK_OFF))).await;
        let log = || self.network.cluster.node("p1").log_tail();
        let measured = measured.map_err(|error| failed(format!("{error}\n{}", log())))?;
        let written = new.map_or(measured.operations, |new| new.end - new.start);
        self.written += written;
        Ok(written as f64 / measured.seconds)
    }

    /// Adds keys until there are so many. Returns the writes per second.
    pub async fn fill(&mut self, keys: u64) -> Result<f64> {
        let first = std::mem::replace(&mut self.keys, keys);
        self.send(Some(first..keys), Window::Whole).await
    }

    /// Overwrites random keys. Returns the writes per second.
    pub async fn write(&mut self, length: Duration) -> Result<f64> {
        self.send(None, Window::Drained(length)).await
    }

    /// Reads random keys at the first or the second node. Returns the reads per second.
    pub async fn read(&self, node: usize, length: Duration) -> Result<f64> {
        let hasher = RandomState::new();
        let chosen = |request: u64| hasher.hash_one(request) % self.keys;
        let path =
            |request| maps::path(self.network.id(), chosen(request)) + "?consistency=committed";
        let reads =
            Workload::new(1, |request| Request::get(&path(request))).checked(|request, value| {
                let key = key(chosen(request));
                let wrong = || failed(format!("{key} has a wrong value"));
                value.starts_with(key.as_bytes()).then_some(()).ok_or_else(wrong)
            });
        let load = Load::closed(self.network.target().only(node), CLIENTS, Window::Drained(length));
        Ok(load.run(&reads).await?.per_second())
    }

    /// The median time of a proof in milliseconds. `None` for a `cft` group, whose state has no tree.
    pub async fn prove(&self) -> Result<Option<f64>> {
        let Some(group) = self.network.groups.first() else { return Ok(None) };
        let anchor = group.owner().api.anchor(&group.id).await?.anchor;
        Ok(Some(audit::values(&self.network, (MAP, self.keys), anchor).await?))
    }

    /// Waits until a node has the last key.
    async fn answers(&mut self, name: &str, every: Duration, limit: Duration) -> Result<()> {
        let kv = KvApi::new(self.network.cluster.node(name).api(), Some(self.network.id()));
        let (node, last) = (self.network.cluster.node_mut(name), key(self.keys - 1));
        let waited = poll(every, limit, "it is too slow", async || {
            match kv.read(MAP, &last, Consistency::Committed).await {
                Err(_) if !node.is_running() => Err(failed("it has exited")),
                read => Ok(read.ok().flatten().map(drop)),
            }
        });
        waited
            .await
            .map_err(|why| failed(format!("{name} does not respond: {why}\n{}", node.log_tail())))
    }

    /// Kills the node and starts it again.
    pub async fn restart(&mut self) -> Result<Start> {
        self.network.cluster.node_mut("p1").kill();
        let began = Instant::now();
        self.network.cluster.node_mut("p1").restart().await?;
        self.answers("p1", POLL, PATIENCE).await?;
        Ok(Start { ms: ms(began.elapsed()), memory_mb: self.network.memory("p1")?.0 as f64 / 1e6 })
    }

    pub async fn rest(&self) -> Result<()> {
        rest(&self.network.pids(), IDLE).await
    }

    /// The median start of a group that has had no write for a while: with the default keystore, and with one that
    /// opens at once.
    pub async fn kill_at_rest(&mut self) -> Result<[Start; 2]> {
        sleep(LAST_COMMIT).await;
        self.rest().await?;
        Ok([self.median_start(None).await?, self.median_start(Some(CHEAP_KEYSTORE)).await?])
    }

    async fn median_start(&mut self, work_factor: Option<u8>) -> Result<Start> {
        let password = Secret::new(self.network.cluster.password().to_owned());
        Keystore::open(self.network.cluster.node("p1").dir().join("keystore"), &password, None)
            .and_then(|keystore| keystore.set_password(&password, work_factor))
            .map_err(failed)?;
        let mut starts = Vec::new();
        for _ in 0..STARTS {
            starts.push(self.restart().await?);
        }
        starts.sort_by(|a, b| a.ms.total_cmp(&b.ms));
        Ok(starts.swap_remove(STARTS / 2))
    }

    /// The bytes of each kind of file, over the bytes of the values.
    pub fn disk(&self) -> [(&'static str, f64); 4] {
        fn bytes(path: &Path) -> u64 {
            match std::fs::read_dir(path) {
                Ok(files) => files.flatten().map(|file| bytes(&file.path())).sum(),
                Err(_) => path.metadata().map_or(0, |file| file.blocks() * 512),
            }
        }
        let ratio = |kind: &str, values: u64| {
            let files = std::fs::read_dir(self.network.dir("p1")).into_iter().flatten().flatten();
            let files = files.filter(|file| file.file_name().to_string_lossy().starts_with(kind));
            files.map(|file| bytes(&file.path())).sum::<u64>() as f64
                / (values as f64 * VALUE as f64)
        };
        [
            ("ledger / written values", ratio("ledger", self.written)),
            ("`writes_` files / written values", ratio("writes", self.written)),
            ("state's file / present values", ratio("state", self.keys)),
            ("stored states / present values", ratio("snapshot", self.keys)),
        ]
    }

    /// Lets a second node begin with a stored state. Returns the seconds until it has the last key.
    pub async fn join(&mut self, wrapper: &[String]) -> Result<f64> {
        let Network { cluster, groups, cft, .. } = &mut self.network;
        cluster.spawn_wrapped("p2", Role::Producer, wrapper)?;
        cluster.ready().await?;
        let (second, began) = (cluster.node("p2"), Instant::now());
        if let Some(group) = cft {
            group.join(second).await?;
            let added = [group.node("p2").node_id.clone()];
            group.node("p1").kv.change(&added, &[]).await?;
        } else {
            second.api().join_group(&groups[0].seed, true).await?;
        }
        // Only a node that has caught up, and is still a member, gets a new key.
        self.fill(self.keys + 1).await?;
        self.answers("p2", BACK_OFF, LONG_PATIENCE).await?;
        Ok(began.elapsed().as_secs_f64())
    }
}
