//! One group of `quorate bench state` or `quorate bench rules`, with its processes and clients.

use std::cell::Cell;
use std::path::Path;
use std::time::Duration;

use futures::future::try_join_all;
use quorate_cli::args::StateArgs;
use quorate_cli::cluster::{Cluster, Group, NodeProcess};
use quorate_cli::commands::verify;
use quorate_cli::error::{CliError, Result};
use quorate_client::Api;
use quorate_client::answers::kv::ProvedValue;
use quorate_client::calls::quorum::ChangeOptions;
use quorate_ledger::anchor::Anchor;
use quorate_ledger::proofs::proof::{Facts, ProofFile};
use quorate_ledger::proofs::{Content, Trust, ValueFile};
use serde_json::Value;
use tokio::time::{Instant, sleep};

use super::PROOFS;
use crate::bench::figures::{failed, median};
use crate::bench::load::form_group;
use crate::bench::process_usage::{cpu_seconds, memory};
use crate::bench::signed::payload;
use crate::bench::wire::{Channel, Prepared, Transport, WireError};

/// The map of all keys.
pub const MAP: &str = "public:bench";
/// Number of keys in each trx that fills the map.
const FILLED_AT_ONCE: u64 = 1000;
/// Most writes in flight: about three full blocks.
const WRITES_IN_FLIGHT: u64 = 40_000;
/// Size of a post in bytes, as in `bench load`.
const POST: usize = 256;
/// Polling interval.
const POLL: Duration = Duration::from_millis(10);
/// Pause before a client repeats a request that a full pool has refused.
const BACK_OFF: Duration = Duration::from_millis(200);
/// Time in which a node's allocator returns the memory that the start has freed.
const SETTLE: Duration = Duration::from_secs(2);
/// Timeout for a refused request, and for the nodes to reach one head.
const PATIENCE: Duration = Duration::from_secs(120);

/// The key with this number: 16 bytes.
pub fn key(number: u64) -> String {
    format!("key-{number:012}")
}

/// A random value of 32 bytes.
pub fn value() -> String {
    format!("{:032x}", rand::random::<u128>())
}

/// What each request of a load asks for.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Load {
    /// A post that the node signs.
    Posts,
    /// A trx that writes so many keys.
    Writes(u64),
}

/// A load, from its first request until all producers have its last block.
#[derive(Clone, Copy, Default)]
pub struct Measured {
    /// Number of posts or writes.
    pub done: u64,
    pub blocks: u64,
    pub seconds: f64,
    /// Processor time of all producers.
    pub cpu_seconds: f64,
}

impl Measured {
    pub fn add(&mut self, other: Self) {
        self.done += other.done;
        self.blocks += other.blocks;
        self.seconds += other.seconds;
        self.cpu_seconds += other.cpu_seconds;
    }
}

pub struct Network {
    cluster: Cluster,
    group: Group,
    anchor: Anchor,
    args: StateArgs,
    /// The operation that writes the key with a number.
    put: fn(u64) -> String,
}

impl Network {
    /// Starts the producers of a `bft` group with this block format.
    pub async fn form(args: &StateArgs, format: u8) -> Result<Self> {
        let mut cluster = Cluster::new(&quorate_cli::programs::product()?, None)?;
        cluster.set_log("warn");
        cluster.start_peers(args.nodes.into()).await?;
        let options = ChangeOptions { block_format: Some(format), ..ChangeOptions::default() };
        let group = form_group(&cluster, "bft", args.nodes.into(), 500, &options).await?;
        let anchor = group.owner().api.anchor(&group.id).await?.anchor;
        Ok(Self { cluster, group, anchor, args: args.clone(), put })
    }

    /// The same group with another operation for each write.
    pub fn writing(self, put: fn(u64) -> String) -> Self {
        Self { put, ..self }
    }

    pub const fn group(&self) -> &Group {
        &self.group
    }

    /// The body of a request that writes the keys with these numbers.
    fn batch(&self, numbers: impl Iterator<Item = u64>) -> Vec<u8> {
        ops(numbers.map(self.put))
    }

    /// Writes so many random keys, and waits for their block.
    pub async fn write_block(&self, count: u64) -> Result<()> {
        let body = self.batch((0..count).map(|_| rand::random_range(0..self.args.keys)));
        let body: Value = serde_json::from_slice(&body).map_err(failed)?;
        let path = format!("/api/v1/group/{}/app/batch", self.group.id);
        self.group.owner().api.post::<Value>(&path, &body).await?;
        self.idle().await.map(drop)
    }

    /// Writes each key once.
    pub async fn fill(&self) -> Result<()> {
        fill(&self.group, self.args.keys, self.put).await
    }

    /// Sends requests for `length`. Writes go to random keys, which costs the tree most.
    pub async fn load(&self, load: Load, length: Duration) -> Result<Measured> {
        let (head, cpu, began) = (self.idle().await?, self.cpu_seconds()?, Instant::now());
        let done = Cell::new(0);
        let body = || {
            (done.get() == 0 || began.elapsed() < length).then(|| match load {
                Load::Posts => {
                    let post = payload(done.replace(done.get() + 1) as usize, POST);
                    [br#"{"data":"#.as_slice(), &post, b"}"].concat()
                }
                Load::Writes(count) => {
                    done.set(done.get() + count);
                    self.batch((0..count).map(|_| rand::random_range(0..self.args.keys)))
                }
            })
        };
        self.send(load, &body).await?;
        let blocks = self.idle().await? - head;
        let (seconds, cpu_seconds) = (began.elapsed().as_secs_f64(), self.cpu_seconds()? - cpu);
        Ok(Measured { done: done.get(), blocks, seconds, cpu_seconds })
    }

    async fn send(&self, load: Load, next: &impl Fn() -> Option<Vec<u8>>) -> Result<()> {
        send(&self.group, self.args.clients, load, next).await
    }

    pub async fn idle(&self) -> Result<u64> {
        idle(&self.group).await
    }

    fn cpu_seconds(&self) -> Result<f64> {
        self.cluster.members().filter_map(NodeProcess::pid).map(cpu_seconds).sum()
    }

    fn last(&mut self) -> &mut NodeProcess {
        self.cluster.node_mut(&format!("p{}", self.args.nodes))
    }

    /// Stops and starts the last producer. Returns the milliseconds from its start until it has its head.
    pub async fn restart(&mut self) -> Result<f64> {
        self.idle().await?;
        self.last().stop().await?;
        let began = Instant::now();
        self.last().restart().await?;
        self.group.members[usize::from(self.args.nodes) - 1].api = self.last().api();
        self.idle().await?;
        Ok(began.elapsed().as_secs_f64() * 1e3)
    }

    /// Makes small blocks until the last producer begins to store its state, and waits for that file.
    pub async fn store_state(&mut self) -> Result<()> {
        let (head, began) = (self.idle().await?, Instant::now());
        let dir = self.last().dir().join("groups").join(&self.group.id);
        let (api, path) =
            (&self.group.owner().api, format!("/api/v1/group/{}/app/batch", self.group.id));
        let write: Value = serde_json::from_slice(&self.batch(0..1)).map_err(failed)?;
        while began.elapsed() < PATIENCE {
            let files = std::fs::read_dir(&dir).map_err(|e| CliError::file("read", &dir, &e))?;
            let snapshot = files.flatten().map(|file| file.path()).find(|path| {
                let id = path.file_stem().and_then(|name| name.to_str()?.strip_prefix("snapshot_"));
                id.and_then(|id| id.parse::<u64>().ok()) >= Some(head)
            });
            match snapshot {
                Some(file) if file.extension().is_none() => return Ok(()),
                Some(_) => sleep(POLL).await,
                None => drop(api.post::<Value>(&path, &write).await?),
            }
        }
        Err(CliError::failed("the last producer has not stored its state"))
    }

    /// The resident memory of the last producer, in bytes.
    pub async fn memory(&mut self) -> Result<f64> {
        sleep(SETTLE).await;
        Ok(memory(self.last().pid().unwrap_or_default())?.0 as f64)
    }

    /// The median time of requests for proofs in milliseconds, and the size of the largest file. They are for the anchor of
    /// the group's first view with all producers. Checks the last proof, and writes it to `out`.
    pub async fn prove(&self, out: Option<&Path>) -> Result<(f64, f64)> {
        let (authority, mut channel) = connect(&self.group.owner().api).await?;
        let (mut times, mut file, mut largest) = (Vec::new(), Value::Null, 0);
        let path = format!("/api/v1/group/{}/app/kv/{MAP}", self.group.id);
        for _ in 0..PROOFS {
            let key = key(rand::random_range(0..self.args.keys));
            let path = format!("{path}/{key}?prove=true&anchor={}", self.anchor);
            let request = Prepared::new("GET", authority, &path, &[], Vec::new());
            let began = Instant::now();
            let answer = channel.call(&request).await.map_err(failed)?;
            times.push(began.elapsed().as_secs_f64() * 1e3);
            file = serde_json::from_slice::<ProvedValue>(&answer).map_err(failed)?.proof;
            largest = largest.max(file.to_string().len());
        }
        let trust = Trust::anchor(self.anchor);
        let has_value = if file["kind"] == ProofFile::KIND {
            let facts = verify::typed::<ProofFile>(file.clone())?.check(&trust)?.facts;
            matches!(facts, Facts::Values(keys) if keys.iter().all(|key| key.content != Content::Absent))
        } else {
            verify::typed::<ValueFile>(file.clone())?.check(&trust)?.content != Content::Absent
        };
        if !has_value {
            return Err(CliError::failed("a key that the benchmark has written has no value"));
        }
        if let Some(path) = out {
            std::fs::write(path, file.to_string())
                .map_err(|e| CliError::file("write", path, &e))?;
        }
        Ok((median(times).unwrap_or_default(), largest as f64))
    }

    /// Raises the group to block format 5. Returns the milliseconds until all producers have a write in that format.
    pub async fn upgrade(&self) -> Result<f64> {
        let names = Vec::from_iter(self.group.members.iter().map(|member| &member.name));
        let options = ChangeOptions { block_format: Some(5), ..ChangeOptions::default() };
        let (began, done) = (Instant::now(), Cell::new(false));
        self.group.change_on(&self.group.committee(&names), &options).await?;
        self.send(Load::Writes(1), &|| (!done.replace(true)).then(|| self.batch(0..1))).await?;
        self.idle().await?;
        Ok(began.elapsed().as_secs_f64() * 1e3)
    }

    pub async fn stop(&mut self) -> Result<()> {
        self.cluster.stop().await
    }
}

/// Writes each of so many keys once.
pub async fn fill(group: &Group, keys: u64, put: fn(u64) -> String) -> Result<()> {
    let next = Cell::new(0);
    let body = || {
        let first = next.replace(next.get() + FILLED_AT_ONCE);
        (first < keys).then(|| ops((first..keys.min(first + FILLED_AT_ONCE)).map(put)))
    };
    send(group, u64::MAX, Load::Writes(FILLED_AT_ONCE), &body).await
}

/// Lets clients of all producers send the bodies that `next` gives, each until a node accepts it.
async fn send(
    group: &Group,
    clients: u64,
    load: Load,
    next: &impl Fn() -> Option<Vec<u8>>,
) -> Result<()> {
    let (path, clients) = match load {
        Load::Posts => ("content", clients),
        Load::Writes(count) => ("app/batch", clients.min(WRITES_IN_FLIGHT / count)),
    };
    let path = &format!("/api/v1/group/{}/{path}", group.id);
    let clients = group.members.iter().cycle().take(clients as usize).map(|member| async move {
        let (authority, mut channel) = connect(&member.api).await?;
        while let Some(body) = next() {
            let headers = [("content-type", "application/json")];
            let request = Prepared::new("POST", authority, path, &headers, body);
            let began = Instant::now();
            while let Err(error) = channel.call(&request).await {
                let is_full = matches!(error, WireError::Refused { status: 429 | 503, .. });
                if !is_full || began.elapsed() > PATIENCE {
                    return Err(failed(error));
                }
                sleep(BACK_OFF).await;
            }
        }
        Ok(())
    });
    try_join_all(clients).await.map(drop)
}

/// Waits until all pools are empty and all producers have the same head, and returns that.
pub async fn idle(group: &Group) -> Result<u64> {
    let began = Instant::now();
    while began.elapsed() < PATIENCE {
        let mut heads = Vec::new();
        for member in &group.members {
            let status = member.api.status(&group.id).await.ok();
            heads.push(status.filter(|status| status.pool == 0).map(|status| status.head));
        }
        heads.dedup();
        if let [Some(head)] = heads[..] {
            return Ok(head);
        }
        sleep(POLL).await;
    }
    Err(CliError::failed("the producers have not ordered all that they have accepted"))
}

/// The body of a request with these operations.
pub fn ops(ops: impl Iterator<Item = String>) -> Vec<u8> {
    format!(r#"{{"ops":[{}]}}"#, Vec::from_iter(ops).join(",")).into_bytes()
}

/// The operation that writes a random value to the key with this number.
pub fn put(number: u64) -> String {
    format!(r#"{{"op":"put","map":"{MAP}","key":"{}","value":"{}"}}"#, key(number), value())
}

/// A connection to a node's API, and the authority for its requests.
pub async fn connect(api: &Api) -> Result<(&str, Channel)> {
    let authority = api.url().trim_start_matches("http://").trim_end_matches('/');
    let channel = Channel::connect(authority.parse().map_err(failed)?, Transport::Http1).await;
    Ok((authority, channel.map_err(failed)?))
}
