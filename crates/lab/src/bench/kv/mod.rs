//! `quorate bench kv` compares a `cft` group with etcd, using one load generator. Each system
//! runs as three local processes with real disk syncs, and the two take turns. Both get the same
//! clients and values. All requests go to the leader, writes wait for the commit, and reads are
//! linearizable.
//!
//! Each system gets its fastest transport, with many clients on a connection: gRPC for etcd,
//! websocket streams for quorate (or HTTP, see [`quorate_cli::args::KvWire`]). The generator runs
//! in this process and shares the machine with the servers, so the report also shows its processor
//! time.

mod etcd;
mod failover;
mod generator;
mod packed;
mod quorate;
mod report;
mod snapshots;

use std::fs::File;
use std::net::SocketAddr;
use std::os::unix::fs::FileExt as _;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::{Duration, Instant};

use indicatif::ProgressBar;
use quorate_cli::args::{KvArgs, KvSystem, KvWire};
use quorate_cli::cluster::Workdir;
use quorate_cli::error::{CliError, Result};
use quorate_cli::output::{Report, progress};
use rand::rngs::StdRng;
use rand::{RngExt as _, SeedableRng as _};

use super::document::write_section;
use super::figures::median;
use super::process_usage::cpu_seconds;

use super::wire::{Channel, Prepared, Transport, WireError};
use etcd::Etcd;
use generator::{LoadTarget, Requests, closed_loop};
use quorate::Quorate;
use report::{Failover, Figures, Point};

/// Maximum number of distinct keys that the readers request; the default of `--keys`.
const READ_KEYS: usize = 4096;
/// Number of disk syncs whose median the report shows.
const SYNCS: u32 = 200;

/// Runs the benchmark.
pub async fn run(args: &KvArgs) -> Result<Report> {
    let program = quorate_cli::programs::product()?;
    let workdir = Workdir::temporary(&program)?;
    if args.snapshots {
        let bar = progress((2 + 2 * args.rounds * args.clients.len()) as u64, "bench kv");
        let bench = Bench { args, system: KvSystem::Quorate, program: &program, bar: &bar };
        return snapshots::run(bench, workdir.path()).await;
    }
    let with_etcd = args.systems.contains(&KvSystem::Etcd);
    let mut figures = Figures::new(args);
    if with_etcd {
        figures.etcd_version = Some(Etcd::version(&args.etcd)?);
    }
    figures.sync_us = raw_sync(workdir.path())?;
    // Filling a large store takes longer than all its rounds, so `--packed` starts each system once.
    let (starts, steps) = if args.packed {
        (1, 1 + 2 * args.rounds * args.clients.len())
    } else {
        (args.rounds, 2 + args.clients.len() + 1 + args.events())
    };
    let bar = progress((starts * args.systems.len() * steps) as u64, "bench kv");
    for round in 0..starts {
        for system in &args.systems {
            let bench = Bench { args, system: *system, program: &program, bar: &bar };
            let dir = workdir.path().join(format!("{round}-{}", system.name()));
            if args.packed {
                packed::run(&bench, &dir, &mut figures).await?;
            } else {
                bench.round(&dir, &mut figures).await?;
            }
        }
    }
    bar.finish_and_clear();
    if let Some(path) = &args.write {
        let section = match args.wire {
            _ if args.packed => "kv-packed",
            KvWire::Stream => "kv",
            KvWire::Http1 => "kv-http1",
            KvWire::Http2 => "kv-http2",
        };
        write_section(path, section, &figures.markdown())?;
    }
    Ok(Report::new(figures.to_json(), figures.human()))
}

/// A running system under test.
enum System {
    Quorate(Box<Quorate>, Transport),
    Etcd(Etcd),
}

impl System {
    async fn start(bench: &Bench<'_>, dir: &Path) -> Result<Self> {
        std::fs::create_dir_all(dir).map_err(|e| CliError::file("make", dir, &e))?;
        let election = Duration::from_millis(bench.args.election_timeout);
        let wire = match bench.args.wire {
            KvWire::Http1 => Transport::Http1,
            KvWire::Http2 => Transport::Http2,
            KvWire::Stream => Transport::Stream,
        };
        Ok(match bench.system {
            KvSystem::Quorate => {
                let settings = &bench.args.settings;
                let group = Quorate::start(bench.program, dir, election, settings).await?;
                Self::Quorate(Box::new(group), wire)
            }
            KvSystem::Etcd => Self::Etcd(Etcd::start(&bench.args.etcd, dir, election).await?),
        })
    }

    async fn leader(&mut self) -> Result<usize> {
        match self {
            Self::Quorate(group, _) => group.leader().await,
            Self::Etcd(group) => group.leader().await,
        }
    }

    fn endpoints(&self) -> Result<Vec<SocketAddr>> {
        match self {
            Self::Quorate(group, _) => group.endpoints(),
            Self::Etcd(group) => Ok(group.endpoints()),
        }
    }

    fn pids(&self) -> Vec<u32> {
        match self {
            Self::Quorate(group, _) => group.pids(),
            Self::Etcd(group) => group.pids(),
        }
    }

    const fn wire(&self) -> Transport {
        match self {
            Self::Quorate(_, wire) => *wire,
            Self::Etcd(_) => Transport::Grpc,
        }
    }

    fn put(&self, at: SocketAddr, key: &str, value: &[u8]) -> Prepared {
        match self {
            Self::Quorate(group, _) => Quorate::put(at, group.group(), key, value),
            Self::Etcd(_) => Etcd::put(at, key, value),
        }
    }

    fn get(&self, at: SocketAddr, key: &str) -> Prepared {
        match self {
            Self::Quorate(group, _) => Quorate::get(at, group.group(), key),
            Self::Etcd(_) => Etcd::get(at, key),
        }
    }

    /// The value in the answer to a read.
    fn value(&self, answer: &[u8]) -> Option<Vec<u8>> {
        match self {
            Self::Quorate(_, wire) => Quorate::value(answer, *wire),
            Self::Etcd(_) => Etcd::value(answer),
        }
    }

    fn kill(&mut self, node: usize) {
        match self {
            Self::Quorate(group, _) => group.kill(node),
            Self::Etcd(group) => group.kill(node),
        }
    }

    async fn retire(&mut self, leader: usize) -> Result<()> {
        match self {
            Self::Quorate(group, _) => group.retire(leader).await,
            Self::Etcd(group) => group.retire(leader).await,
        }
    }

    async fn stop(&mut self) -> Result<()> {
        match self {
            Self::Quorate(group, _) => group.stop().await,
            Self::Etcd(group) => {
                group.stop();
                Ok(())
            }
        }
    }
}

/// One system in one round.
#[derive(Clone, Copy)]
struct Bench<'a> {
    args: &'a KvArgs,
    system: KvSystem,
    program: &'a Path,
    bar: &'a ProgressBar,
}

impl Bench<'_> {
    async fn round(&self, dir: &Path, figures: &mut Figures) -> Result<()> {
        let mut system = System::start(self, &dir.join("load")).await?;
        let leader = system.leader().await?;
        let at = system.endpoints()?[leader];
        let (writes, reads) = self.requests(&system, at);
        // Every key has its value before it is read.
        self.fill(&system, at, &writes).await?;
        let target = |requests: &Arc<[Prepared]>| LoadTarget {
            to: vec![at],
            wire: system.wire(),
            requests: requests.clone(),
        };
        self.point("write", &target(&writes), 1, &system, figures).await?;
        for clients in &self.args.clients {
            self.point("write", &target(&writes), *clients, &system, figures).await?;
        }
        self.check_read(&system, at, &reads).await?;
        self.point("read", &target(&reads), self.args.readers, &system, figures).await?;
        system.stop().await?;
        self.events(dir, figures).await
    }

    async fn events(&self, dir: &Path, figures: &mut Figures) -> Result<()> {
        for (wanted, event) in [
            (self.args.kill_leader, failover::LeaderLoss::Kill),
            (self.args.retire_leader, failover::LeaderLoss::Retire),
        ] {
            if !wanted {
                continue;
            }
            self.bar.set_message(format!("{}: {}", self.system.name(), event.name()));
            let mut system = System::start(self, &dir.join(event.name())).await?;
            let requests = |system: &System, at| self.requests(system, at).0;
            let seen = failover::run(&mut system, event, requests).await?;
            system.stop().await?;
            figures.failovers.push(Failover { system: self.system, event: event.name(), seen });
            self.bar.inc(1);
        }
        Ok(())
    }

    /// Writes of all keys, and reads of the first ones.
    fn requests(&self, system: &System, at: SocketAddr) -> (Arc<[Prepared]>, Arc<[Prepared]>) {
        let mut rng = StdRng::seed_from_u64(1);
        let mut value = vec![0; self.args.size];
        let mut writes = Vec::with_capacity(self.args.keys);
        let mut reads = Vec::new();
        for n in 0..self.args.keys {
            let key = format!("key-{n:06}");
            rng.fill(&mut value[..]);
            writes.push(system.put(at, &key, &value));
            if n < READ_KEYS {
                reads.push(system.get(at, &key));
            }
        }
        (writes.into(), reads.into())
    }

    /// Writes every key once.
    async fn fill(&self, system: &System, at: SocketAddr, writes: &Arc<[Prepared]>) -> Result<()> {
        self.bar.set_message(format!("{}: filling", self.system.name()));
        let mut tasks = tokio::task::JoinSet::new();
        for part in 0..FILLERS {
            let writes = writes.clone();
            let wire = system.wire();
            tasks.spawn(async move {
                let mut channel = Channel::connect(at, wire).await?;
                for write in writes.iter().skip(part).step_by(FILLERS) {
                    channel.call(write).await?;
                }
                Ok::<(), WireError>(())
            });
        }
        while let Some(done) = tasks.join_next().await {
            done.map_err(|e| CliError::failed(e.to_string()))?.map_err(|e| self.failed(&e))?;
        }
        self.bar.inc(1);
        Ok(())
    }

    fn failed(&self, error: &WireError) -> CliError {
        CliError::failed(format!("{}: {error}", self.system.name()))
    }

    /// Checks that a read returns a value of the size that was written.
    async fn check_read(
        &self,
        system: &System,
        at: SocketAddr,
        reads: &Arc<[Prepared]>,
    ) -> Result<()> {
        let mut channel = Channel::connect(at, system.wire()).await.map_err(|e| self.failed(&e))?;
        let answer = channel.call(&reads[0]).await.map_err(|e| self.failed(&e))?;
        match system.value(&answer) {
            Some(value) if value.len() == self.args.size => Ok(()),
            value => Err(CliError::failed(format!(
                "{} answers a read with {} bytes of {}",
                self.system.name(),
                value.map_or(0, |v| v.len()),
                self.args.size
            ))),
        }
    }

    async fn point(
        &self,
        kind: &'static str,
        target: &LoadTarget<impl Requests>,
        clients: usize,
        system: &System,
        figures: &mut Figures,
    ) -> Result<()> {
        self.bar.set_message(format!("{}: {kind}, {clients} clients", self.system.name()));
        let (servers, own) = (system.pids(), [std::process::id()]);
        let before = (cpu(&servers)?, cpu(&own)?);
        let length = Duration::from_secs(self.args.seconds);
        let measured = closed_loop(target, clients, length).await?;
        let after = (cpu(&servers)?, cpu(&own)?);
        // The processor time covers the warm-up as well.
        let per_second = measured.rate() * target.requests.writes() as f64;
        let all = per_second * (length + generator::WARM_UP).as_secs_f64();
        let each = |seconds: f64| seconds * 1e6 / all.max(1.0);
        figures.points.push(Point {
            system: self.system,
            kind,
            clients,
            per_second,
            client_us: each(after.1 - before.1),
            server_us: each(after.0 - before.0),
            measured,
        });
        self.bar.inc(1);
        Ok(())
    }
}

/// Number of concurrent writers that fill the store; enough for writes to share disk syncs.
const FILLERS: usize = 256;

/// Processor time of some processes so far, in seconds.
fn cpu(pids: &[u32]) -> Result<f64> {
    pids.iter().map(|pid| cpu_seconds(*pid)).sum()
}

/// Median time to overwrite and sync a page, in microseconds: a lower bound for a durable write.
fn raw_sync(dir: &Path) -> Result<f64> {
    let path: PathBuf = dir.join("sync");
    let failed = |e: std::io::Error| CliError::file("write", &path, &e);
    let file = File::create(&path).map_err(failed)?;
    let page = [1; 4096];
    file.write_all_at(&page, 0).map_err(failed)?;
    file.sync_all().map_err(failed)?;
    let mut times = Vec::new();
    for _ in 0..SYNCS {
        let from = Instant::now();
        file.write_all_at(&page, 0).map_err(failed)?;
        file.sync_data().map_err(failed)?;
        times.push(from.elapsed().as_secs_f64() * 1e6);
    }
    Ok(median(times).unwrap_or_default())
}
