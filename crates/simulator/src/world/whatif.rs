//! Capacity planning: predicts the performance of a committee without deploying it.
//!
//! Real replicas order real trxs in the [world](super), with hashes in place of signatures and threshold cryptography.
//! The world gives them its clock, machines, disks and lines. This module adds processor time: it counts the
//! operations and bytes of each turn and packet, and prices them by a cost table that was measured on a machine. The
//! same table and seed give the same prediction.
//!
//! | module | job |
//! |---|---|
//! | [`costs`] | the cost table |
//! | [`operations`] | measures the table with the caller's clock |
//! | `prices` | what a turn and a packet cost |
//! | `processor` | shares the cores of a machine among its threads |
//! | `threads` | the threads of a node, and their jobs |
//! | `stage` | a group with a ready-made committee, and its founding as a consortium |
//! | `members` | opens the replicas, and handles their inputs and outputs |
//! | `load` | the clients |
//! | `story` | the phases of a prediction, and their figures |
//!
//! `docs/develop/planning.md` lists what the model leaves out.

pub mod costs;
mod load;
mod members;
pub mod operations;
mod prices;
mod processor;
mod stage;
mod story;
mod threads;

use quorate_consensus::ordering::{Ordering, OrderingMessage};
use quorate_ledger::chain::view::Protocol;
use quorate_testbed::keyed::KeyedGeneration;
use quorate_testbed::signatures;
use serde::Serialize;

use super::conditions::{Conditions, ConditionsError};
use costs::{Costs, CostsError};
pub use load::Demand;
use members::TimedWorld;

/// The ordering protocols, with cheap threshold cryptography.
type Core = Ordering<KeyedGeneration>;
type Message = OrderingMessage;

/// Virtual seconds without a block after which the prediction fails.
const STUCK_S: u64 = 600;
/// The highest rate of an open loop, in trxs per second: one in each tick of the world's clock.
const MAX_RATE: u64 = 1_000_000;

/// What to predict.
#[derive(Clone, Debug)]
pub struct Scenario {
    /// The ordering protocol: `poa` or `bft`.
    pub protocol: Protocol,
    /// Whether the producers are the partners of a consortium, and write keys under a rule. Otherwise the group is
    /// open, and light clients post.
    pub consortium: bool,
    /// Number of producers.
    pub nodes: usize,
    /// The network between them.
    pub conditions: Conditions,
    /// Cores of each node, or of the one machine that all share.
    pub cores: usize,
    /// The cost table.
    pub costs: Costs,
    /// The offered load.
    pub demand: Demand,
    /// Bytes of each post, or of each written value.
    pub trx_bytes: usize,
    /// Epoch interval in ms.
    pub interval_ms: u64,
    /// Blocks before the measurement.
    pub warm_up: usize,
    /// Blocks measured.
    pub blocks: usize,
    /// Whether a node crashes and comes back after the measurement: the leader, if there is one.
    pub crash: bool,
    /// Seed of the random generators.
    pub seed: u64,
}

/// The effect of one node's crash.
#[derive(Clone, Copy, Debug, PartialEq, Serialize)]
pub struct CrashImpact {
    /// The node's downtime including the start of its process, in ms.
    pub down_ms: f64,
    /// Longest time without a block from the crash on, ms.
    pub gap_ms: f64,
    /// Time from when its API answers until it reaches the head that the others had at that moment,
    /// in ms. It includes reconnecting and, on one machine, the client's polling every 10 ms.
    pub catch_up_ms: f64,
}

/// Processor time of a kind of thread.
#[derive(Clone, Debug, PartialEq, Serialize)]
pub struct ThreadUsage {
    /// The kind of thread.
    pub kind: &'static str,
    /// Percent of a core: the average per node, or the client's own.
    pub percent: f64,
}

/// The predicted performance of a committee.
#[derive(Clone, Debug, PartialEq, Serialize)]
pub struct Prediction {
    /// Number of producers.
    pub nodes: usize,
    /// Number of Byzantine producers that it tolerates.
    pub tolerated: usize,
    /// Number of trxs in flight, for a closed loop.
    pub under_way: Option<usize>,
    /// Trxs per second, for an open loop.
    pub rate: Option<u64>,
    /// Blocks measured.
    pub blocks: usize,
    /// Virtual time measured, seconds.
    pub seconds: f64,
    /// Trxs that became final in each second.
    pub trx_per_second: f64,
    /// Trxs in a block, on average.
    pub trx_per_block: f64,
    /// Bytes of a block, on average.
    pub block_bytes: usize,
    /// Time from block to block, on average, ms.
    pub block_ms: f64,
    /// Median time from a request until its client sees the trx in a block, in ms.
    pub latency_p50_ms: f64,
    /// The 99th percentile of that time, in ms.
    pub latency_p99_ms: f64,
    /// Average outgoing traffic of a node, in Mbit/s.
    pub sent_mbit: f64,
    /// Outgoing traffic of the busiest node, in Mbit/s.
    pub sent_mbit_most: f64,
    /// As `sent_mbit`, without TCP, IP and Ethernet headers, and so comparable with a node's
    /// metrics.
    pub handed_mbit: f64,
    /// Share of their cores that the nodes (and, on one machine, the clients) use, in percent.
    pub busy_percent: f64,
    /// Processor use by kind of thread.
    pub threads: Vec<ThreadUsage>,
    /// Number of times that a node has refused a trx.
    pub refused: u64,
    /// The effect of a crash, if the scenario includes one.
    pub recovery: Option<CrashImpact>,
}

/// Why there is no prediction.
#[derive(Clone, PartialEq, Debug, thiserror::Error)]
pub enum WhatIfError {
    /// The number of producers is out of range.
    #[error("nodes: {0} is not between 4 and 100")]
    Nodes(usize),
    /// The protocol makes no blocks by a committee.
    #[error("protocol: only poa and bft are predicted, not {}", .0.name())]
    Protocol(Protocol),
    /// The rate is beyond what the clock resolves.
    #[error("rate: {0} is above {MAX_RATE}")]
    Rate(u64),
    /// A number must not be zero.
    #[error("{0}: must not be 0")]
    Zero(&'static str),
    /// The network's description is wrong.
    #[error(transparent)]
    Conditions(#[from] ConditionsError),
    /// The cost table does not match the scenario.
    #[error(transparent)]
    Costs(#[from] CostsError),
    /// No block for ten virtual minutes.
    #[error("{nodes} producers: no block for {STUCK_S} virtual seconds after {blocks} blocks")]
    Stuck {
        /// Number of producers.
        nodes: usize,
        /// Number of blocks before the group stalled.
        blocks: usize,
    },
    /// A property did not hold: a bug.
    #[error("{property} does not hold: {detail}")]
    Violation {
        /// The property.
        property: &'static str,
        /// A description of the violation.
        detail: String,
    },
}

impl Scenario {
    fn check(&self) -> Result<(), WhatIfError> {
        if !(4..=100).contains(&self.nodes) {
            return Err(WhatIfError::Nodes(self.nodes));
        }
        if !Protocol::ELIGIBLE.contains(&self.protocol) {
            return Err(WhatIfError::Protocol(self.protocol));
        }
        let amount = match self.demand {
            Demand::UnderWay(count) => count as u64,
            Demand::Rate(rate) if rate > MAX_RATE => return Err(WhatIfError::Rate(rate)),
            Demand::Rate(rate) => rate,
        };
        for (what, number) in [
            ("load", amount),
            ("cores", self.cores as u64),
            ("blocks", self.blocks as u64),
            ("warm-up", self.warm_up as u64),
            ("interval", self.interval_ms),
        ] {
            if number == 0 {
                return Err(WhatIfError::Zero(what));
            }
        }
        self.conditions.check()?;
        self.costs.check(self.trx_bytes as u64, self.consortium)?;
        Ok(())
    }
}

/// Predicts how a committee performs. `progress` is called with the number of blocks since the load began.
///
/// # Errors
/// [`WhatIfError`] if the scenario is invalid, the group stalls or a property fails.
pub fn predict(
    scenario: &Scenario,
    mut progress: impl FnMut(usize),
) -> Result<Prediction, WhatIfError> {
    scenario.check()?;
    let _hashes = signatures::stand_in();
    TimedWorld::new(scenario).predict(&mut progress)
}

#[cfg(test)]
mod tests;
