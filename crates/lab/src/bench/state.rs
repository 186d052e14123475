//! `quorate bench state`: what block format 5, the root of the state and the proofs of values cost.
//!
//! Two `bft` groups on separate processes get the same keys. One has block format 4 and the other format 5. They take the
//! same loads by turns, and at the end the first is upgraded. The benchmark also times the tree alone, with blocks as
//! large as those of the second group.

pub(super) mod network;
mod report;

use std::hint::black_box;
use std::time::{Duration, Instant};

use quorate_cli::args::StateArgs;
use quorate_cli::error::Result;
use quorate_cli::output::{Report, spinner};
use quorate_ledger::state::{State, StateTree, WriteSet};

use self::network::{Load, MAP, Measured, Network, key, value};
use self::report::{Figures, Throughput};
use super::document::write_section;
use super::figures::median;

/// Number of timed proofs; odd, so that the median is a sample.
const PROOFS: usize = 101;
/// Number of timed updates of the tree.
const UPDATES: usize = 21;

/// Runs the benchmark.
///
/// # Errors
/// If a node does not start, refuses a request, or answers with a proof that does not hold.
pub async fn run(args: &StateArgs) -> Result<Report> {
    let bar = spinner("starting producers");
    let mut networks: [Network; 2] =
        tokio::try_join!(Network::form(args, 4), Network::form(args, 5))?.into();
    let mut figures = Figures { keys: args.keys, producers: args.nodes, ..Figures::default() };
    bar.set_message("writing all keys");
    for (place, network) in networks.iter_mut().enumerate() {
        network.fill().await?;
        figures.start_from_blocks_ms[place] = network.restart().await?;
        network.store_state().await?;
        figures.start_ms[place] = network.restart().await?;
        figures.memory_bytes[place] = network.memory().await?;
        let out = args.proof.as_deref().filter(|_| place == 0);
        (figures.proof_ms[place], figures.proof_bytes[place]) = network.prove(out).await?;
    }
    figures.proof_by_http_ms = figures.proof_ms[0];

    bar.set_message("building a tree in this process");
    let mut state = State::new();
    (0..args.keys).for_each(|number| state.apply(&writes([number])));
    let mut tree = StateTree::of(&state);
    figures.path_us = median_us(
        PROOFS,
        || key(rand::random_range(0..args.keys)),
        |key| {
            black_box(tree.path(&state, MAP, key.as_bytes()));
        },
    );

    let loads = [
        (Load::Posts, &mut figures.posts),
        (Load::Writes(1), &mut figures.single_writes),
        (Load::Writes(100), &mut figures.batched_writes),
    ];
    for (load, throughput) in loads {
        bar.set_message("load");
        let mut sums = [Measured::default(); 2];
        for round in 0..usize::from(args.rounds) {
            // The order alternates, so that a drift of the machine's speed affects both alike.
            for place in [round % 2, 1 - round % 2] {
                sums[place]
                    .add(networks[place].load(load, Duration::from_secs(args.seconds)).await?);
            }
        }
        let Measured { done, blocks, cpu_seconds, .. } = sums[1];
        let per_block = if load == Load::Posts { 0 } else { done / blocks.max(1) };
        let block = || writes((0..per_block).map(|_| rand::random_range(0..args.keys)));
        let tree_us = median_us(UPDATES, block, |writes| tree = tree.after(writes));
        let tree_seconds = tree_us / 1e6 * blocks as f64 * f64::from(args.nodes);
        *throughput = Throughput {
            per_second: sums.map(|sum| sum.done as f64 / sum.seconds),
            tree_percent: 100.0 * tree_seconds / cpu_seconds,
        };
    }
    bar.set_message("upgrading the first group");
    figures.upgrade_ms = networks[0].upgrade().await?;
    for network in &mut networks {
        network.stop().await?;
    }
    bar.finish_and_clear();
    if let Some(path) = &args.write {
        write_section(path, "state", &figures.markdown(args))?;
    }
    Ok(Report::new(serde_json::to_value(&figures).expect("figures are JSON"), figures.human()))
}

/// Writes new values to the keys with these numbers.
fn writes(numbers: impl IntoIterator<Item = u64>) -> WriteSet {
    let mut writes = WriteSet::new();
    for number in numbers {
        writes.put(MAP, key(number), value().as_bytes()).expect("a block has had as many writes");
    }
    writes
}

/// The median time of `count` calls of `timed`, in microseconds. `prepare` makes the input of each.
fn median_us<T>(count: usize, prepare: impl Fn() -> T, mut timed: impl FnMut(&T)) -> f64 {
    let times = (0..count).map(|_| {
        let input = prepare();
        let began = Instant::now();
        timed(&input);
        began.elapsed().as_secs_f64() * 1e6
    });
    median(times.collect()).unwrap_or_default()
}
