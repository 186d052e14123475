//! A group of one node with values of 1 KB, and the loads on it.

use std::cell::Cell;
use std::path::Path;
use std::time::Duration;

use futures::future::try_join_all;
use quorate_cli::cluster::{CftGroup, Cluster, Group, Role};
use quorate_cli::commands::verify;
use quorate_cli::error::Result;
use quorate_client::answers::kv::ProvedValue;
use quorate_client::calls::kv::Consistency;
use quorate_client::{Api, KvApi};
use quorate_ledger::proofs::proof::{Facts, ProofFile};
use quorate_ledger::proofs::{Content, Trust};
use quorate_node::config::Secret;
use quorate_node::keystore::Keystore;
use tokio::time::{Instant, sleep};

use super::cap::Cgroup;
use crate::bench::figures::{failed, median};
use crate::bench::process_usage::{cpu_seconds, memory};
use crate::bench::state::network::{MAP, connect, key, ops};
use crate::bench::wire::{Prepared, WireError};

/// Bytes of a value.
const VALUE: usize = 1000;
/// Writes in one request.
const AT_ONCE: u64 = 100;
/// Clients, each with one request in flight.
const CLIENTS: usize = 32;
/// Timed proofs, and timed starts; odd, so that the median is a sample.
const PROOFS: usize = 101;
const STARTS: usize = 7;
/// A node is at rest when it takes less than [`IDLE`] of a core for this long.
const REST: Duration = Duration::from_secs(1);
const IDLE: f64 = 0.03;
/// A group without writes has begun the last commit of its state after this time.
const LAST_COMMIT: Duration = Duration::from_secs(12);
/// The work factor with which a cluster makes its keystores. They open at once.
const CHEAP_KEYSTORE: u8 = 4;
/// Polling interval.
const POLL: Duration = Duration::from_millis(2);
/// Pause before a client repeats a refused request.
const BACK_OFF: Duration = Duration::from_millis(100);
/// Timeout for a refused request, and for a start.
const PATIENCE: Duration = Duration::from_secs(300);
/// Timeout for a join, and for storing a state.
const LONG_PATIENCE: Duration = Duration::from_secs(3600);

/// From the start of the process until the first read.
pub struct Start {
    pub ms: f64,
    pub memory_mb: f64,
}

enum Kind {
    Blocks(Group),
    Cft(CftGroup),
}

pub struct Subject {
    cluster: Cluster,
    /// It follows `cluster`, which ends the processes.
    cgroups: Vec<Cgroup>,
    cap_mb: Option<u64>,
    kind: Kind,
    keys: u64,
    /// Values are slices of this text.
    noise: String,
    /// All writes so far.
    written: Cell<u64>,
}

impl Subject {
    pub async fn start(
        program: &Path,
        protocol: &str,
        cap_mb: Option<u64>,
        settings: &[(&str, &str)],
    ) -> Result<Self> {
        let (mut cluster, mut cgroups) = (Cluster::new(program, None)?, Vec::new());
        let cgroup = || cap_mb.and_then(|cap| Cgroup::new(cap * 1_000_000));
        cgroups.extend([cgroup(), cgroup()].into_iter().flatten());
        let limit = cap_mb.filter(|_| cgroups.is_empty()).map(|cap| format!("{cap}MB"));
        let limit = limit.as_deref().map(|limit| ("memory.limit", limit));
        cluster.set_log("warn");
        cluster.set_settings(&[settings, limit.as_slice()].concat());
        let wrapper = cgroups.first().map(Cgroup::wrapper).unwrap_or_default();
        cluster.spawn_wrapped("p1", Role::Producer, &wrapper)?;
        cluster.ready().await?;
        let kind = match protocol {
            "cft" => Kind::Cft(CftGroup::create(cluster.node("p1"), "bench").await?),
            _ => Kind::Blocks(
                Group::create_in(Some(5), protocol, cluster.node("p1"), "bench").await?,
            ),
        };
        let noise = (0..1 << 15).map(|_| format!("{:032x}", rand::random::<u128>())).collect();
        Ok(Self { cluster, cgroups, cap_mb, kind, keys: 0, noise, written: 0.into() })
    }

    fn id(&self) -> &str {
        match &self.kind {
            Kind::Blocks(group) => &group.id,
            Kind::Cft(group) => &group.id,
        }
    }

    fn api(&self) -> Api {
        self.cluster.node("p1").api()
    }

    pub fn cap(&self) -> String {
        let by = if self.cgroups.is_empty() { "`memory.limit`" } else { "a cgroup" };
        format!("{} MB, by {by}", self.cap_mb.unwrap_or_default())
    }

    /// A value begins with its key, so that a read can be checked.
    fn put(&self, number: u64) -> String {
        self.written.set(self.written.get() + 1);
        let (key, at) = (key(number), rand::random_range(0..self.noise.len() - VALUE));
        let rest = &self.noise[at..at + VALUE - key.len()];
        format!(r#"{{"op":"put","map":"{MAP}","key":"{key}","value":"{key}{rest}"}}"#)
    }

    /// Writes the keys that `next` gives, and waits for their commits. Returns the writes per second.
    async fn send(&self, next: impl Fn() -> Option<Vec<u64>>) -> Result<f64> {
        let path = format!("/api/v1/group/{}/app/batch?wait=committed&timeout_ms=25000", self.id());
        let (api, began, before) = (self.api(), Instant::now(), self.written.get());
        let client = async |_| {
            let (authority, mut channel) = connect(&api).await?;
            while let Some(numbers) = next() {
                let body = ops(numbers.into_iter().map(|number| self.put(number)));
                let headers = [("content-type", "application/json")];
                let request = Prepared::new("POST", authority, &path, &headers, body);
                let sent = Instant::now();
                while let Err(error) = channel.call(&request).await {
                    let is_busy = matches!(error, WireError::Refused { status: 429 | 503, .. });
                    if !is_busy || sent.elapsed() > PATIENCE {
                        return Err(failed(format!(
                            "{error}\n{}",
                            self.cluster.node("p1").log_tail()
                        )));
                    }
                    sleep(BACK_OFF).await;
                }
            }
            Ok(())
        };
        try_join_all((0..CLIENTS).map(client)).await?;
        Ok((self.written.get() - before) as f64 / began.elapsed().as_secs_f64())
    }

    /// Adds keys until there are so many. Returns the writes per second.
    pub async fn fill(&mut self, keys: u64) -> Result<f64> {
        let next = Cell::new(std::mem::replace(&mut self.keys, keys));
        self.send(|| {
            let first = next.replace(next.get() + AT_ONCE);
            (first < keys).then(|| (first..keys.min(first + AT_ONCE)).collect())
        })
        .await
    }

    /// Overwrites random keys. Returns the writes per second.
    pub async fn write(&self, length: Duration) -> Result<f64> {
        let (began, random) = (Instant::now(), |_| rand::random_range(0..self.keys));
        self.send(|| (began.elapsed() < length).then(|| (0..AT_ONCE).map(random).collect())).await
    }

    /// Reads random keys at a node. Returns the reads per second.
    pub async fn read(&self, name: &str, length: Duration) -> Result<f64> {
        let (api, began, done) = (self.cluster.node(name).api(), Instant::now(), Cell::new(0));
        let client = async |_| {
            let (authority, mut channel) = connect(&api).await?;
            while began.elapsed() < length {
                let key = key(rand::random_range(0..self.keys));
                let path = format!("/api/v1/group/{}/app/kv/{MAP}/{key}", self.id());
                let path = path + "?consistency=committed";
                let request = Prepared::new("GET", authority, &path, &[], Vec::new());
                if !channel.call(&request).await.map_err(failed)?.starts_with(key.as_bytes()) {
                    return Err(failed(format!("{key} has a wrong value")));
                }
                done.set(done.get() + 1);
            }
            Ok(())
        };
        try_join_all((0..CLIENTS).map(client)).await?;
        Ok(f64::from(done.get()) / began.elapsed().as_secs_f64())
    }

    /// The median time of a proof in milliseconds. Each is checked. `None` for a `cft` group, whose state has no tree.
    pub async fn prove(&self) -> Result<Option<f64>> {
        let Kind::Blocks(group) = &self.kind else { return Ok(None) };
        let (api, mut times) = (self.api(), Vec::new());
        let anchor = api.anchor(&group.id).await?.anchor;
        for _ in 0..PROOFS {
            let (key, began) = (key(rand::random_range(0..self.keys)), Instant::now());
            let path = format!("/api/v1/group/{}/app/kv/{MAP}/{key}", group.id);
            let proved: ProvedValue =
                api.get(&format!("{path}?prove=true&anchor={anchor}")).await?;
            times.push(began.elapsed().as_secs_f64() * 1e3);
            let facts =
                verify::typed::<ProofFile>(proved.proof)?.check(&Trust::anchor(anchor))?.facts;
            if !matches!(facts, Facts::Values(keys) if keys.iter().all(|it| it.content != Content::Absent))
            {
                return Err(failed(format!("{key} has no value in its proof")));
            }
        }
        Ok(median(times))
    }

    /// The present and the highest resident memory of a node.
    pub fn memory_mb(&self, name: &str) -> Result<(f64, f64)> {
        let (now, peak) = memory(self.cluster.node(name).pid().unwrap_or_default())?;
        Ok((now as f64 / 1e6, peak as f64 / 1e6))
    }

    /// Waits until a node has the last key.
    async fn answers(&mut self, name: &str, poll: Duration, patience: Duration) -> Result<()> {
        let (kv, began) =
            (KvApi::new(self.cluster.node(name).api(), Some(self.id())), Instant::now());
        while !matches!(
            kv.read(MAP, &key(self.keys - 1), Consistency::Committed).await,
            Ok(Some(_))
        ) {
            let node = self.cluster.node_mut(name);
            if began.elapsed() > patience || !node.is_running() {
                return Err(failed(format!("{name} does not answer\n{}", node.log_tail())));
            }
            sleep(poll).await;
        }
        Ok(())
    }

    async fn restart(&mut self) -> Result<Start> {
        self.cluster.node_mut("p1").kill();
        let began = Instant::now();
        self.cluster.node_mut("p1").restart().await?;
        self.answers("p1", POLL, PATIENCE).await?;
        Ok(Start { ms: began.elapsed().as_secs_f64() * 1e3, memory_mb: self.memory_mb("p1")?.0 })
    }

    /// One start, right after the last of many writes.
    pub async fn kill_under_load(&mut self) -> Result<Start> {
        self.write(Duration::from_secs(3)).await?;
        self.restart().await
    }

    /// Waits until the node has ended its commits and snapshots, which would slow the next measurement.
    pub async fn rest(&self) -> Result<()> {
        let (pid, began) = (self.cluster.node("p1").pid().unwrap_or_default(), Instant::now());
        while began.elapsed() < LONG_PATIENCE {
            let before = cpu_seconds(pid)?;
            sleep(REST).await;
            if cpu_seconds(pid)? - before < REST.as_secs_f64() * IDLE {
                return Ok(());
            }
        }
        Err(failed("the node does not come to rest"))
    }

    /// The median start of a group that has had no write for a while: with the default keystore, and with one that
    /// opens at once.
    pub async fn kill_at_rest(&mut self) -> Result<[Start; 2]> {
        sleep(LAST_COMMIT).await;
        self.rest().await?;
        Ok([self.median_start(None).await?, self.median_start(Some(CHEAP_KEYSTORE)).await?])
    }

    async fn median_start(&mut self, work_factor: Option<u8>) -> Result<Start> {
        let password = Secret::new(self.cluster.password().to_owned());
        Keystore::open(self.cluster.node("p1").dir().join("keystore"), &password, None)
            .and_then(|keystore| keystore.set_password(&password, work_factor))
            .map_err(failed)?;
        let mut starts = Vec::new();
        for _ in 0..STARTS {
            starts.push(self.restart().await?);
        }
        starts.sort_by(|a, b| a.ms.total_cmp(&b.ms));
        Ok(starts.swap_remove(STARTS / 2))
    }

    /// The bytes of ledger, write records, state file and stored states, over the bytes of the values: for the first
    /// two of all that were written, for the others of the present ones.
    pub fn disk(&self) -> [f64; 4] {
        fn bytes(path: &Path) -> u64 {
            use std::os::unix::fs::MetadataExt as _;
            match std::fs::read_dir(path) {
                Ok(files) => files.flatten().map(|file| bytes(&file.path())).sum(),
                Err(_) => path.metadata().map_or(0, |file| file.blocks() * 512),
            }
        }
        let dir = self.cluster.node("p1").dir().join("groups").join(self.id());
        let files = Vec::from_iter(std::fs::read_dir(dir).into_iter().flatten().flatten());
        let (written, keys) = (self.written.get(), self.keys);
        [("ledger", written), ("writes", written), ("state", keys), ("snapshot", keys)].map(
            |(kind, values)| {
                let of_kind =
                    files.iter().filter(|it| it.file_name().to_string_lossy().starts_with(kind));
                of_kind.map(|file| bytes(&file.path())).sum::<u64>() as f64
                    / (values as f64 * VALUE as f64)
            },
        )
    }

    /// Lets a second node begin with a stored state. Returns the seconds until it has the last key.
    pub async fn join(&mut self) -> Result<f64> {
        let wrapper = self.cgroups.get(1).map(Cgroup::wrapper).unwrap_or_default();
        self.cluster.spawn_wrapped("p2", Role::Producer, &wrapper)?;
        self.cluster.ready().await?;
        let (second, began) = (self.cluster.node("p2"), Instant::now());
        match &mut self.kind {
            Kind::Blocks(group) => drop(second.api().join_group(&group.seed, true).await?),
            Kind::Cft(group) => {
                group.join(second).await?;
                let added = [group.node("p2").node_id.clone()];
                group.node("p1").kv.change(&added, &[]).await?;
            }
        }
        // Only a node that has caught up, and is still a member, gets a new key.
        self.fill(self.keys + 1).await?;
        self.answers("p2", BACK_OFF, LONG_PATIENCE).await?;
        Ok(began.elapsed().as_secs_f64())
    }

    pub async fn stop(&mut self) -> Result<()> {
        self.cluster.stop().await
    }
}
