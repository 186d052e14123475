//! The cost table: the measured nanoseconds that the model charges for each operation.
//!
//! The simulator reads no clock, so the caller passes one to [`super::operations`]. The caller also
//! measures the entries that need an operating system: packets, posts and syncs.

use serde::{Deserialize, Serialize};

/// The largest value that a predicted consortium writes, in bytes. Its rule can read such a value within its budget.
pub const MAX_VALUE_BYTES: u64 = 16 * 1024;

/// Costs that depend on the size of the committee, in nanoseconds.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct CommitteeCosts {
    /// Number of producers.
    pub nodes: u64,
    /// Combining `n - f` shares and verifying the joint signature once.
    pub combine: u64,
    /// Erasure-coding a KiB of a proposal, and building the Merkle tree over the shards.
    pub encode_kib: u64,
    /// Decoding a KiB of a proposal, and encoding it again to check its root.
    pub decode_kib: u64,
    /// Handling one protocol message in the ordering core.
    pub message: u64,
}

/// The cost of each expensive operation, in nanoseconds of processor time unless stated otherwise.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Costs {
    /// Payload of the trxs the table was measured with, in bytes.
    pub trx_bytes: u64,
    /// The cost of work while all cores are busy, in percent of its cost on a single busy core,
    /// which the other entries assume. Cores may share caches and execution units.
    pub crowded_percent: u64,
    /// Waking another thread: a packet goes from the network's thread to one that verifies, and
    /// from there to the group's.
    pub thread_wake: u64,
    /// Extra cost of a job on a thread that was asleep and has cold caches, on top of
    /// [`Costs::thread_wake`]. Measured on idle cores.
    pub thread_alone: u64,
    /// Waking a network thread: the extra cost of an isolated packet at each end, compared with one
    /// in a burst.
    pub runtime_wake: u64,
    /// An empty turn of a group's thread.
    pub turn: u64,
    /// Ed25519 signature over a committee frame.
    pub frame_sign: u64,
    /// Checking a committee frame: Ed25519, outside the group's thread.
    pub frame_verify: u64,
    /// Decoding one protocol message of a frame, outside the group's thread.
    pub payload_decode: u64,
    /// SHA-256 of a KiB.
    pub hash_kib: u64,
    /// Voting for a block: an Ed25519 and a secp256k1 signature.
    pub vote_sign: u64,
    /// Checking a vote: both signatures, outside the group's thread.
    pub vote_verify: u64,
    /// Checking a gossiped trx: decoding and secp256k1, outside the group's thread.
    pub trx_verify: u64,
    /// Checking a trx of a block that others made, for a node that fetches it: decoding, hashes and
    /// secp256k1, outside the group's thread.
    pub trx_check: u64,
    /// Accepting a client's signed trx on the group's thread: secp256k1, rules, pool, note.
    pub trx_admit: u64,
    /// Taking a checked trx into the pool, on the group's thread.
    pub trx_pool: u64,
    /// Ordering a trx on the group's thread: proposal, rules, block, execution, index, leaving the
    /// pool.
    pub trx_order: u64,
    /// Applying a trx of a block that others made and that has been checked, on the group's thread:
    /// rules, execution, index.
    pub trx_replay: u64,
    /// What a consortium's write under a rule adds to the [`Costs::trx_admit`] of its batch. This entry and the next two
    /// are 0 in tables of release 0.4.0 and earlier, and for values of more than [`MAX_VALUE_BYTES`].
    #[serde(default)]
    pub put_admit: u64,
    /// The same for [`Costs::trx_verify`] and [`Costs::trx_pool`] together.
    #[serde(default)]
    pub put_pool: u64,
    /// The same for [`Costs::trx_order`].
    #[serde(default)]
    pub put_order: u64,
    /// Reading a KiB of a gossiped block that is known already.
    pub block_kib: u64,
    /// The fixed cost of sealing a proposal.
    pub seal: u64,
    /// Sealing a KiB.
    pub seal_kib: u64,
    /// A share of a coin or of a decryption key.
    pub share: u64,
    /// Verifying a joint signature.
    pub joint_verify: u64,
    /// The fixed cost of opening a proposal whose key is known.
    pub open: u64,
    /// Opening a KiB.
    pub open_kib: u64,
    /// Writing a KiB to a file, without the sync.
    pub write_kib: u64,
    /// Latency of a sync on an otherwise idle disk. It uses no processor time.
    pub disk_sync: u64,
    /// Latency of a sync while three others are in progress on the same disk.
    pub disk_sync_busy: u64,
    /// Processor time of a sync.
    pub disk_sync_cpu: u64,
    /// A packet on a stream through the real network stack, both ends together.
    pub packet: u64,
    /// A KiB on a stream, both ends together.
    pub packet_kib: u64,
    /// A gossiped packet at one receiver through the real network stack, both ends together.
    pub gossip: u64,
    /// Extra cost of the timers at the sender of an isolated gossip packet.
    pub gossip_wake: u64,
    /// A gossiped KiB at one receiver, both ends together.
    pub gossip_kib: u64,
    /// Opening a link, from peer discovery until both nodes know each other; both ends together.
    pub link: u64,
    /// The idle part of the time to open a link between two nodes on one machine.
    pub link_wait: u64,
    /// What a node without posts uses in a second: heartbeats, pings, timers.
    pub idle: u64,
    /// An isolated request for the head at the client, including wake-ups.
    pub client_look: u64,
    /// The same at the node that answers it.
    pub api_look: u64,
    /// A post through the HTTP API, without what the group's thread does.
    pub api_post: u64,
    /// Extra cost of an isolated post at the API, whose threads were asleep.
    pub api_alone: u64,
    /// A post at the client that makes it, with its share of reading its block.
    pub client_post: u64,
    /// Extra cost of an isolated post at the client.
    pub client_alone: u64,
    /// Time from the start of a node's process until its API answers, with an empty ledger.
    pub start: u64,
    /// Extra start time for each trx in the ledger.
    pub start_trx: u64,
    /// The costs that depend on the committee's size, in ascending order of size.
    pub committees: Vec<CommitteeCosts>,
}

/// Why a table cannot be used.
#[derive(Clone, PartialEq, Eq, Debug, thiserror::Error)]
pub enum CostsError {
    /// It was measured with another payload size.
    #[error("the table was measured with trxs of {found} bytes, not {asked}: measure again")]
    TrxBytes {
        /// Payload in the table.
        found: u64,
        /// Payload asked for.
        asked: u64,
    },
    /// A consortium's values would be too large.
    #[error("trx: a consortium is predicted with values of up to {MAX_VALUE_BYTES} bytes, not {0}")]
    ValueBytes(u64),
    /// It lacks the costs of a consortium's writes.
    #[error("the table has no costs of writes, which a consortium needs: measure again")]
    NoWrites,
    /// Its committees are missing or out of order.
    #[error("committees: at least one size is needed, ascending")]
    Committees,
}

impl Costs {
    /// Checks that the table fits the trxs to be simulated: posts, or the writes of a consortium.
    pub fn check(&self, trx_bytes: u64, consortium: bool) -> Result<(), CostsError> {
        if consortium && trx_bytes > MAX_VALUE_BYTES {
            return Err(CostsError::ValueBytes(trx_bytes));
        }
        if self.trx_bytes != trx_bytes {
            return Err(CostsError::TrxBytes { found: self.trx_bytes, asked: trx_bytes });
        }
        if consortium && self.put_admit == 0 {
            return Err(CostsError::NoWrites);
        }
        let ascend = self.committees.windows(2).all(|pair| pair[0].nodes < pair[1].nodes);
        if self.committees.is_empty() || !ascend {
            return Err(CostsError::Committees);
        }
        Ok(())
    }

    /// The costs for a committee of `nodes`, linearly interpolated or extrapolated from the table.
    #[must_use]
    pub fn committee(&self, nodes: u64) -> CommitteeCosts {
        let place = self.committees.iter().position(|c| c.nodes >= nodes);
        let last = self.committees.len() - 1;
        let (low, high) = match place {
            Some(place) if self.committees[place].nodes == nodes => (place, place),
            Some(0) | None if last == 0 => (0, 0),
            Some(0) => (0, 1),
            Some(place) => (place - 1, place),
            None => (last - 1, last),
        };
        let (low, high) = (&self.committees[low], &self.committees[high]);
        let line = |from: u64, to: u64| -> u64 {
            if low.nodes == high.nodes {
                return from;
            }
            let slope = (to as f64 - from as f64) / (high.nodes as f64 - low.nodes as f64);
            let at = from as f64 + slope * (nodes as f64 - low.nodes as f64);
            at.max(0.0).round() as u64
        };
        CommitteeCosts {
            nodes,
            combine: line(low.combine, high.combine),
            encode_kib: line(low.encode_kib, high.encode_kib),
            decode_kib: line(low.decode_kib, high.decode_kib),
            message: line(low.message, high.message),
        }
    }

    /// Removes the effect of contention from a time that was measured while `busy` of the `cores`
    /// were busy on average.
    #[must_use]
    pub fn alone(&self, measured: u64, busy: f64, cores: usize) -> u64 {
        let others = (busy - 1.0).max(0.0) / cores.saturating_sub(1).max(1) as f64;
        let more = self.crowded_percent.saturating_sub(100) as f64 / 100.0 * others.min(1.0);
        (measured as f64 / (1.0 + more)) as u64
    }

    /// The cost of `bytes` at a price per KiB.
    #[must_use]
    pub const fn bytes(price_kib: u64, bytes: u64) -> u64 {
        price_kib * bytes / 1024
    }

    /// A table of invented figures, for tests that do not depend on real costs.
    #[must_use]
    pub fn invented(trx_bytes: u64) -> Self {
        let committee = |nodes: u64| CommitteeCosts {
            nodes,
            combine: 900_000 + 20_000 * nodes,
            encode_kib: 2_000,
            decode_kib: 4_000,
            message: 1_000 + 20 * nodes,
        };
        Self {
            trx_bytes,
            crowded_percent: 100,
            thread_wake: 5_000,
            thread_alone: 10_000,
            runtime_wake: 10_000,
            turn: 2_000,
            frame_sign: 20_000,
            frame_verify: 50_000,
            payload_decode: 300,
            hash_kib: 1_000,
            vote_sign: 50_000,
            vote_verify: 90_000,
            trx_verify: 50_000,
            trx_check: 55_000,
            trx_admit: 60_000,
            trx_pool: 3_000,
            trx_order: 20_000,
            trx_replay: 15_000,
            put_admit: 80_000,
            put_pool: 10_000,
            put_order: 60_000,
            block_kib: 2_000,
            seal: 1_500_000,
            seal_kib: 500,
            share: 200_000,
            joint_verify: 1_000_000,
            open: 800_000,
            open_kib: 500,
            write_kib: 500,
            disk_sync: 1_000_000,
            disk_sync_busy: 2_000_000,
            disk_sync_cpu: 20_000,
            packet: 30_000,
            packet_kib: 2_000,
            gossip: 60_000,
            gossip_wake: 10_000,
            gossip_kib: 4_000,
            link: 4_000_000,
            link_wait: 10_000_000,
            idle: 10_000_000,
            client_look: 100_000,
            api_look: 100_000,
            api_post: 60_000,
            api_alone: 30_000,
            client_post: 60_000,
            client_alone: 30_000,
            start: 50_000_000,
            start_trx: 5_000,
            committees: [4, 16, 64, 100].map(committee).to_vec(),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::{Costs, CostsError};

    #[test]
    fn between_two_sizes_costs_lie_on_a_line_and_above_all_they_go_on() {
        let costs = Costs::invented(250);
        assert_eq!(costs.committee(4), costs.committees[0]);
        assert_eq!(costs.committee(10).message, 1_200);
        assert_eq!(costs.committee(120).message, 3_400);
        assert_eq!(costs.committee(1).message, 1_020);
    }

    #[test]
    fn what_was_measured_in_a_crowd_is_less_alone() {
        let costs = Costs { crowded_percent: 150, ..Costs::invented(250) };
        assert_eq!(costs.alone(3_000, 2.0, 2), 2_000);
        assert_eq!(costs.alone(3_000, 0.7, 2), 3_000);
        assert_eq!(costs.alone(3_000, 9.0, 1), 2_000);
    }

    #[test]
    fn a_table_is_checked_before_it_is_used() {
        let mut costs = Costs::invented(250);
        assert_eq!(costs.check(250, true), Ok(()));
        assert_eq!(costs.check(100, false), Err(CostsError::TrxBytes { found: 250, asked: 100 }));
        assert_eq!(costs.check(20_000, true), Err(CostsError::ValueBytes(20_000)));
        costs.committees.reverse();
        assert_eq!(costs.check(250, false), Err(CostsError::Committees));
    }

    #[test]
    fn a_table_of_an_earlier_release_predicts_posts_but_no_consortium() {
        let mut table = serde_json::to_value(Costs::invented(250)).expect("a table is JSON");
        table.as_object_mut().expect("an object").retain(|name, _| !name.starts_with("put_"));
        let costs: Costs = serde_json::from_value(table).expect("it can be read");
        assert_eq!(costs.check(250, false), Ok(()));
        assert_eq!(costs.check(250, true), Err(CostsError::NoWrites));
    }
}
