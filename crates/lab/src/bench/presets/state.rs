//! `quorate-lab bench state`: what block format 5, the root of the state and the proofs of values cost.
//!
//! Two `bft` groups on separate processes get the same keys. One has block format 4 and the other format 5. They take the
//! same loads by turns, and at the end the first is upgraded. The benchmark also times the tree alone, with blocks as
//! large as those of the second group.

use std::time::Duration;

use quorate_cli::error::{CliError, Result};
use quorate_cli::output::{Report, spinner};
use quorate_client::calls::quorum::ChangeOptions;
use quorate_ledger::state::{State, StateTree, WriteSet};
use serde::Serialize;
use tokio::time::{Instant, sleep};

use crate::args::StateArgs;
use crate::bench::audit::{self, PROOFS};
use crate::bench::generator::Window;
use crate::bench::measured::{Measured, median, ms, timed, turns};
use crate::bench::report::{Figures, compared};
use crate::bench::signed::payload;
use crate::bench::subject::network::{Network, PATIENCE, POLL, Site};
use crate::bench::subject::poll;
use crate::bench::workload::maps::{MAP, Writes, key, put, value};
use crate::bench::workload::posts;

/// Number of timed updates of the tree.
const UPDATES: usize = 21;
/// Size of a post in bytes, as in `bench load`.
const POST: usize = 256;
/// Time in which a node's allocator returns the memory that the start has freed.
const SETTLE: Duration = Duration::from_secs(2);

/// Each pair has the figure of block format 4, then that of format 5.
#[derive(Default, Serialize)]
struct Costs {
    keys: u64,
    producers: u16,
    posts: Throughput,
    single_writes: Throughput,
    /// With 100 writes in each trx.
    batched_writes: Throughput,
    /// From the start of a process until the group has its head, when the node has just stored its state.
    start_ms: [f64; 2],
    /// The same right after the keys were written. The node executes all blocks since its last stored state.
    start_from_blocks_ms: [f64; 2],
    /// Resident memory after the start from the stored state.
    memory_bytes: [f64; 2],
    /// Median time of a request for a proof, from the anchor of the group's first view with all producers.
    proof_ms: [f64; 2],
    /// The first of `proof_ms`.
    proof_by_http_ms: f64,
    /// Size of the largest of these proof files, with its key and value.
    proof_bytes: [f64; 2],
    /// From the request to upgrade the first group until all producers have a write in format 5.
    upgrade_ms: f64,
    /// Median time to take a path from the tree.
    path_us: f64,
}

#[derive(Default, Serialize)]
struct Throughput {
    /// Posts or writes that have become final.
    per_second: [f64; 2],
    /// Time of the tree alone for as many blocks, in percent of the producers' processor time.
    tree_percent: f64,
}

pub async fn run(args: &StateArgs) -> Result<Report> {
    let &StateArgs { keys, nodes, clients, rounds, seconds, .. } = args;
    let bar = spinner("starting producers");
    let start = |format| Site { format: Some(format), ..Site::new("bft", nodes.into()) }.start();
    let mut networks: [Network; 2] = tokio::try_join!(start(4), start(5))?.into();
    let (mut costs, last) =
        (Costs { keys, producers: nodes, ..Costs::default() }, format!("p{nodes}"));
    bar.set_message("writing all keys");
    for (place, network) in networks.iter_mut().enumerate() {
        let anchor = network.group().owner().api.anchor(network.id()).await?.anchor;
        network.fill(keys, &put).await?;
        costs.start_from_blocks_ms[place] = restart(network, &last).await?;
        store_state(network, &last).await?;
        costs.start_ms[place] = restart(network, &last).await?;
        sleep(SETTLE).await;
        costs.memory_bytes[place] = network.memory(&last)?.0 as f64;
        let (ms, files) = audit::values(network, (MAP, keys), anchor).await?;
        costs.proof_ms[place] = ms;
        costs.proof_bytes[place] = files.iter().map(String::len).max().unwrap_or(0) as f64;
        if let (Some(path), 0) = (&args.proof, place) {
            std::fs::write(path, &files[0]).map_err(|e| CliError::file("write", path, &e))?;
        }
    }
    costs.proof_by_http_ms = costs.proof_ms[0];

    bar.set_message("building a tree in this process");
    let mut state = State::new();
    (0..keys).for_each(|number| state.apply(&writes([number])));
    let mut tree = StateTree::of(&state);
    let random = |_| rand::random_range(0..keys);
    let sample = (0..PROOFS).map(random).map(key);
    let times = sample.map(|key| timed(|| tree.path(&state, MAP, key.as_bytes())).1);
    costs.path_us = 1e3 * median(times.collect()).unwrap_or_default();

    bar.set_message("load");
    let window = Window::Drained(Duration::from_secs(seconds));
    let Costs { posts, single_writes, batched_writes, .. } = &mut costs;
    for (in_a_trx, throughput) in [(0, posts), (1, single_writes), (100, batched_writes)] {
        let (mut sums, head) = (<[Measured; 2]>::default(), networks[1].idle().await?);
        for place in turns(rounds.into(), 2) {
            let network = &networks[place];
            let workload = match in_a_trx {
                0 => posts::single(network.group(), |number| payload(number, POST)),
                count => Writes::new(network.id(), count, &put).random(keys),
            };
            sums[place].add(network.load(workload, clients as usize, window).await?);
        }
        let blocks = networks[1].idle().await? - head;
        let per_block = if in_a_trx == 0 { 0 } else { sums[1].operations / blocks.max(1) };
        let sample = (0..UPDATES).map(|_| writes((0..per_block).map(random)));
        let times = sample.map(|writes| timed(|| tree = tree.after(&writes)).1);
        let tree_seconds = median(times.collect()).unwrap_or_default() / 1e3 * blocks as f64;
        throughput.per_second = sums.each_ref().map(Measured::per_second);
        throughput.tree_percent =
            100.0 * tree_seconds * f64::from(nodes) / sums[1].server_cpu_seconds;
    }

    bar.set_message("upgrading the first group");
    let (group, began) = (networks[0].group(), Instant::now());
    let names = Vec::from_iter(group.members.iter().map(|member| &member.name));
    let options = ChangeOptions { block_format: Some(5), ..ChangeOptions::default() };
    group.change_on(&group.committee(&names), &options).await?;
    networks[0].fill(1, &put).await?;
    costs.upgrade_ms = ms(began.elapsed());
    for network in &mut networks {
        network.cluster.stop().await?;
    }
    bar.finish_and_clear();
    let head = format!(
        "## Block format 5, the root of the state, and proofs\n\n\
         `quorate-lab bench state --keys {keys} --nodes {nodes} --clients {clients} --rounds {rounds} --seconds {seconds}`"
    );
    let figures =
        Figures::of(&costs).table(["figure", "format 4", "format 5", "difference"], costs.rows());
    figures.publish(args.write.as_deref(), "state", &head)
}

/// Stops and starts a producer. Returns the milliseconds from its start until it has its head.
async fn restart(network: &mut Network, node: &str) -> Result<f64> {
    network.idle().await?;
    network.cluster.node_mut(node).stop().await?;
    let began = Instant::now();
    network.cluster.node_mut(node).restart().await?;
    network.idle().await?;
    Ok(ms(began.elapsed()))
}

/// Makes small blocks until a producer begins to store its state, and waits for that file.
async fn store_state(network: &Network, node: &str) -> Result<()> {
    let (head, dir) = (network.idle().await?, network.dir(node));
    poll(POLL, PATIENCE, "the last producer has not stored its state", async || {
        let files = std::fs::read_dir(&dir).map_err(|e| CliError::file("read", &dir, &e))?;
        let snapshot = files.flatten().map(|file| file.path()).find(|path| {
            let id = path.file_stem().and_then(|name| name.to_str()?.strip_prefix("snapshot_"));
            id.and_then(|id| id.parse::<u64>().ok()) >= Some(head)
        });
        if snapshot.is_none() {
            network.fill(1, &put).await?;
        }
        Ok(snapshot.filter(|file| file.extension().is_none()).map(drop))
    })
    .await
}

/// Writes new values to the keys with these numbers.
fn writes(numbers: impl IntoIterator<Item = u64>) -> WriteSet {
    let mut writes = WriteSet::new();
    for number in numbers {
        writes.put(MAP, key(number), value().as_bytes()).expect("a block has had as many writes");
    }
    writes
}

impl Costs {
    fn rows(&self) -> Vec<String> {
        let pair = |label: &str, [old, new]: [f64; 2]| format!("{label} | {old:.0} | {new:.0} | ");
        let load = |label, Throughput { per_second, tree_percent }: &Throughput| {
            let tree = format!("- the tree's share of the CPU time |  | {tree_percent:.1} % | ");
            [compared(label, *per_second), tree]
        };
        let (single, batched) = (&self.single_writes, &self.batched_writes);
        let gain = [0, 1].map(|at| (batched.per_second[at] / single.per_second[at]).floor());
        let memory = pair("its memory, MB", self.memory_bytes.map(|bytes| bytes / 1e6));
        let per_key = (self.memory_bytes[1] - self.memory_bytes[0]) / self.keys as f64;
        let loads = [
            load("posts per second", &self.posts),
            load("writes per second, 1 in a trx", single),
            load("writes per second, 100 in a trx", batched),
        ];
        let others = [
            pair("100 in a trx / 1 in a trx", gain),
            compared("start of a node from a stored state, ms", self.start_ms),
            format!("{memory}{per_key:+.0} bytes a key"),
            compared("start before the state is stored, ms", self.start_from_blocks_ms),
            pair("a proof by HTTP, median, us", self.proof_ms.map(|ms| ms * 1e3)),
            format!("- the path in the tree |  | {:.1} us | ", self.path_us),
            pair("the largest proof file, bytes", self.proof_bytes),
            format!("from `group upgrade` to the next write |  | {:.0} ms | ", self.upgrade_ms),
        ];
        [loads.as_flattened(), &others].concat()
    }
}
