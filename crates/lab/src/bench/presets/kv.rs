//! `quorate-lab bench kv` compares a `cft` group with etcd. Each system runs as three local processes with
//! real disk syncs, and the two take turns. Both get the same clients and values. All requests go to the
//! leader, writes wait for the commit, and reads are linearizable.
//!
//! Each system gets its fastest transport, with many clients on a connection: gRPC for etcd,
//! websocket streams for quorate (or HTTP, see [`crate::args::KvWire`]).

mod failover;
mod report;
mod snapshots;

use std::os::unix::fs::FileExt as _;
use std::time::Duration;

use indicatif::ProgressBar;
use quorate_cli::error::{CliError, Result};
use quorate_cli::output::{Report, progress};
use rand::SeedableRng as _;
use rand::rngs::StdRng;

use self::failover::Failover;
use crate::args::{KvArgs, KvSystem};
use crate::bench::failed;
use crate::bench::generator::{Load, Target, Window};
use crate::bench::measured::{Measured, median, timed};
use crate::bench::subject::etcd::Etcd;
use crate::bench::subject::store::{Store, Value};
use crate::bench::wire::Request;
use crate::bench::workload::Workload;

/// Duration of each load before its measurement begins.
const WARM_UP: Duration = Duration::from_secs(1);
/// Maximum number of distinct keys that the readers request; the default of `--keys`.
const READ_KEYS: usize = 4096;
/// Number of disk syncs whose median the report shows.
const SYNCS: u32 = 200;
/// Number of clients that fill the store with single writes; enough for writes to share disk syncs.
const FILLERS: usize = 256;
/// The same with packed requests.
const PACKED_FILLERS: usize = 16;
/// The writes of a packed request. etcd's `Txn` takes 128 by default.
const PACKED_WRITES: usize = 100;
/// The number of different values in packed requests; far more bytes than a request has.
const VALUES: usize = 1024;
/// A prime that exceeds every number of keys. Its multiples name each key once, and never two neighbours in a row.
const STRIDE: u64 = 2_654_435_761;

/// One load on one system in one round.
struct Point {
    system: KvSystem,
    /// `write`, `packed` or `read`.
    kind: &'static str,
    clients: usize,
    measured: Measured,
}

/// The results so far.
struct Bench<'a> {
    args: &'a KvArgs,
    bar: ProgressBar,
    points: Vec<Point>,
    failovers: Vec<Failover>,
}

pub async fn run(args: &KvArgs) -> Result<Report> {
    if args.snapshots {
        return snapshots::run(args).await;
    }
    let etcd = args.systems.contains(&KvSystem::Etcd).then(|| Etcd::version(&args.etcd));
    let (etcd, sync_us) = (etcd.transpose()?, raw_sync().map_err(|e| CliError::temporary(&e))?);
    // Filling a large store takes longer than all its rounds, so `--packed` starts each system once.
    let (starts, steps) = if args.packed {
        (1, 2 * args.rounds * args.clients.len())
    } else {
        (args.rounds, 2 + args.clients.len() + args.events())
    };
    let bar = progress((starts * args.systems.len() * steps) as u64, "bench kv");
    let mut bench = Bench { args, bar, points: Vec::new(), failovers: Vec::new() };
    for &system in (0..starts).flat_map(|_| &args.systems) {
        bench.bar.set_message(format!("{}: filling", system.name()));
        if args.packed { bench.packed(system).await? } else { bench.round(system).await? }
    }
    bench.bar.finish_and_clear();
    report::publish(&bench, etcd, sync_us)
}

impl Bench<'_> {
    async fn round(&mut self, system: KvSystem) -> Result<()> {
        let args = self.args;
        let (store, leader, writes) = filled(system, args).await?;
        for &clients in [1].iter().chain(&args.clients) {
            self.point((system, "write"), &leader, clients, cycle(&writes, clients)).await?;
        }
        let reads = Vec::from_iter((0..args.keys.min(READ_KEYS)).map(|n| store.get(&key(n))));
        let first = cycle(&reads, 1).times(1).checked(|_, answer| {
            let (read, size) = (store.value(answer).map(|value| value.len()), args.size);
            let (name, bytes) = (system.name(), read.unwrap_or(0));
            let wrong = || failed(format!("{name} answers a read with {bytes} bytes of {size}"));
            if read == Some(size) { Ok(()) } else { Err(wrong()) }
        });
        send(&leader, 1, first).await?;
        self.point((system, "read"), &leader, args.readers, cycle(&reads, args.readers)).await?;
        store.stop().await?;
        for (wanted, kills) in [(args.kill_leader, true), (args.retire_leader, false)] {
            if wanted {
                self.bar.set_message(format!("{}: losing the leader", system.name()));
                self.failovers.push(failover::measure(system, args, kills).await?);
                self.bar.inc(1);
            }
        }
        Ok(())
    }

    /// Fills a large store, and then measures single and packed writes by turns. A million prepared
    /// requests would take gigabytes, so each client builds a request when it sends it.
    async fn packed(&mut self, system: KvSystem) -> Result<()> {
        let (args, keys) = (self.args, self.args.keys);
        let (store, mut rng) = (Store::start(system, args).await?, StdRng::seed_from_u64(1));
        let leader = store.target().only(store.leader().await?);
        let values = Vec::from_iter((0..VALUES).map(|_| Value::random(args.size, &mut rng)));
        let writes = |each: usize, stride: u64, clients: usize| {
            let (store, values) = (&store, &values);
            let key = move |write: usize| format!("key-{:07}", write as u64 * stride % keys as u64);
            let request = move |number| {
                let first = spread(number, clients, keys.div_ceil(each)) * each;
                let rows = (first..first + each).map(|write| (key(write), &values[write % VALUES]));
                store.put(&Vec::from_iter(rows))
            };
            Workload::new(each, request).checked(move |_, answer| store.check_put(answer, each))
        };
        // A `Txn` must not have a key twice.
        let each = PACKED_WRITES.min(keys);
        send(&leader, PACKED_FILLERS, writes(each, 1, 1).times(keys.div_ceil(each) as u64)).await?;
        for &clients in (0..args.rounds).flat_map(|_| &args.clients) {
            self.point((system, "write"), &leader, clients, writes(1, STRIDE, clients)).await?;
            // As many writes are under way in both loads.
            let clients = clients.div_ceil(PACKED_WRITES);
            self.point((system, "packed"), &leader, clients, writes(each, STRIDE, clients)).await?;
        }
        store.stop().await
    }

    async fn point(
        &mut self,
        (system, kind): (KvSystem, &'static str),
        leader: &Target,
        clients: usize,
        workload: Workload<'_>,
    ) -> Result<()> {
        self.bar.set_message(format!("{}: {kind}, {clients} clients", system.name()));
        let measured = steady(leader, clients, self.args).run(&workload).await?;
        self.points.push(Point { system, kind, clients, measured });
        self.bar.inc(1);
        Ok(())
    }
}

fn steady(leader: &Target, clients: usize, args: &KvArgs) -> Load<'static> {
    let length = Duration::from_secs(args.seconds);
    Load::closed(leader.clone(), clients, Window::Steady { warm_up: WARM_UP, length })
}

/// Sends all requests of a workload.
async fn send(leader: &Target, clients: usize, workload: Workload<'_>) -> Result<()> {
    Load::closed(leader.clone(), clients, Window::Whole).run(&workload).await.map(drop)
}

fn key(number: usize) -> String {
    format!("key-{number:06}")
}

/// A write for each key. Both systems get the same values.
fn writes(store: &Store, args: &KvArgs) -> Vec<Request> {
    let mut rng = StdRng::seed_from_u64(1);
    (0..args.keys).map(|n| store.put(&[(key(n), &Value::random(args.size, &mut rng))])).collect()
}

/// Starts a store and writes each key once. Also returns its leader and these writes.
async fn filled(system: KvSystem, args: &KvArgs) -> Result<(Store, Target, Vec<Request>)> {
    let store = Store::start(system, args).await?;
    let (leader, writes) = (store.target().only(store.leader().await?), writes(&store, args));
    send(&leader, FILLERS, cycle(&writes, 1).times(args.keys as u64)).await?;
    Ok((store, leader, writes))
}

/// Repeats prepared requests.
fn cycle(requests: &[Request], clients: usize) -> Workload<'_> {
    Workload::new(1, move |number| requests[spread(number, clients, requests.len())].clone())
}

/// Which of `count` requests has this number. Those that are in flight together lie far apart, as if
/// each client went through them from an offset of its own.
const fn spread(number: u64, clients: usize, count: usize) -> usize {
    let number = number as usize;
    (number % clients * count / clients + number / clients) % count
}

/// Median time to overwrite and sync a page, in microseconds: a lower bound for a durable write.
fn raw_sync() -> std::io::Result<f64> {
    let (file, page) = (tempfile::NamedTempFile::new()?, [1; 4096]);
    let write = || file.as_file().write_all_at(&page, 0);
    write().and_then(|()| file.as_file().sync_all())?;
    let times = (0..SYNCS).map(|_| timed(|| write().and_then(|()| file.as_file().sync_data())));
    let times = times.map(|(result, ms)| result.map(|()| ms * 1e3));
    Ok(median(times.collect::<std::io::Result<_>>()?).unwrap_or_default())
}
