//! What turns and packets cost, in nanoseconds.
//!
//! The stand-ins count each cryptographic operation, whichever protocol asks for it. The rest of the work follows from
//! the numbers of messages, trxs and bytes. The table's entries for a trx include the check of its signature, so this
//! module subtracts that.

use quorate_ledger::chain::view::Protocol;
use quorate_replica::blocks::wire::Inbound;
use quorate_testbed::keyed::{self, Work};

use super::costs::{CommitteeCosts, Costs};
use super::{Message, Scenario};
use crate::disk::IoCounters;

/// Calls `act`, and counts its cryptographic operations.
pub(super) fn counted<T>(act: impl FnOnce() -> T) -> (T, Work) {
    keyed::take_work();
    (act(), keyed::take_work())
}

/// What a replica has done in a turn, beside reading its inputs.
#[derive(Clone, Copy, Default)]
pub(super) struct Effort {
    pub work: Work,
    /// The trxs of the blocks that it has executed.
    pub trxs: u64,
    /// The items of the blocks that have become final.
    pub items: u64,
    /// Whether others have made these blocks.
    pub fetches: bool,
    /// The bytes of the packets that it has made.
    pub said: u64,
    pub disk: IoCounters,
}

/// The cost table, applied to one scenario.
pub(super) struct Prices {
    costs: Costs,
    committee: CommitteeCosts,
    /// A KiB of a committee frame on the receiver's group thread.
    frame_kib: u64,
    /// What each write adds to the costs of its batch, which are those of a post.
    admit: u64,
    pool: u64,
    order: u64,
}

impl Prices {
    pub fn new(scenario: &Scenario) -> Self {
        let (costs, nodes) = (scenario.costs.clone(), scenario.nodes as u64);
        let committee = costs.committee(nodes);
        // The frames of `poa` have erasure-coded proposals. A node gets `n` shards of each, of which `n - 2f` have the
        // proposal's size. It decodes all proposals, and encodes one in `n`.
        let coding = committee.decode_kib + committee.encode_kib / nodes;
        let coding = coding * (nodes - (nodes - 1) / 3 * 2) / nodes;
        let frame_kib = match scenario.protocol {
            Protocol::Poa => costs.hash_kib + coding,
            Protocol::Bft | Protocol::Cft | Protocol::Para => costs.hash_kib,
        };
        let (admit, pool, order) = if scenario.consortium {
            (costs.put_admit, costs.put_pool, costs.put_order)
        } else {
            (0, 0, 0)
        };
        Self { costs, committee, frame_kib, admit, pool, order }
    }

    /// Checking a member's signature. A vote has one of a member and one of a view key.
    const fn member_check(&self) -> u64 {
        self.costs.vote_verify.saturating_sub(self.costs.frame_verify)
    }

    fn cryptography(&self, work: Work) -> u64 {
        let costs = &self.costs;
        work.by_views.made * costs.frame_sign
            + work.by_views.checked * costs.frame_verify
            + work.by_members.made * costs.vote_sign.saturating_sub(costs.frame_sign)
            + work.by_members.checked * self.member_check()
            + work.shares * costs.share
            + work.combined * self.committee.combine
            + work.verified * costs.joint_verify
            + work.sealed * costs.seal
            + Costs::bytes(costs.seal_kib, work.sealed_bytes)
            + work.opened * costs.open
            + Costs::bytes(costs.open_kib, work.opened_bytes)
    }

    /// So many requests that share a trx: on the API's thread, which checks or makes its signature, and on the group's.
    pub const fn request(&self, items: u64) -> (u64, u64) {
        let admit = self.costs.trx_admit.saturating_sub(self.member_check());
        (items * self.costs.api_post + self.member_check(), admit + items * self.admit)
    }

    /// One end of the transfer of a packet.
    pub const fn transfer(&self, bytes: usize, is_gossip: bool) -> u64 {
        let costs = &self.costs;
        let (each, kib) = if is_gossip {
            (costs.gossip, costs.gossip_kib)
        } else {
            (costs.packet, costs.packet_kib)
        };
        (each + Costs::bytes(kib, bytes as u64)) / 2
    }

    /// A packet on a verifier's thread, where it has caused `work`, and on the group's thread.
    pub fn inbound(&self, inbound: &Inbound<Message>, bytes: usize, work: Work) -> (u64, u64) {
        let (costs, bytes) = (&self.costs, bytes as u64);
        let unsigned = |entry: u64| entry.saturating_sub(self.member_check());
        let hash = Costs::bytes(costs.hash_kib, bytes);
        let (verifier, group) = match inbound {
            Inbound::Committee(frame) => {
                let count = frame.get().payloads.len() as u64;
                let handling = count * self.committee.message + Costs::bytes(self.frame_kib, bytes);
                (hash + count * costs.payload_decode, handling)
            }
            Inbound::Trxs { trxs, .. } => {
                let count = trxs.len() as u64;
                let items: usize = trxs.iter().map(|trx| trx.get().item_ids().count()).sum();
                (
                    count * unsigned(costs.trx_verify) + items as u64 * self.pool,
                    count * costs.trx_pool,
                )
            }
            Inbound::Blocks(blocks) => match blocks.iter().map(|it| it.trxs().len() as u64).sum() {
                0 => (hash, Costs::bytes(costs.block_kib, bytes)),
                checked => (checked * unsigned(costs.trx_check), 0),
            },
            _ => (costs.payload_decode, costs.payload_decode),
        };
        (verifier + self.cryptography(work), group)
    }

    /// A turn, without its inputs and without the wait for the disk.
    pub fn turn(&self, effort: &Effort) -> u64 {
        let costs = &self.costs;
        let saved =
            if effort.fetches { costs.trx_order.saturating_sub(costs.trx_replay) } else { 0 };
        costs.turn
            + self.cryptography(effort.work)
            + effort.trxs * costs.trx_order.saturating_sub(saved)
            + effort.items * self.order
            + Costs::bytes(costs.hash_kib, effort.said)
            + Costs::bytes(costs.write_kib, effort.disk.bytes)
            + effort.disk.syncs * costs.disk_sync_cpu
    }
}
