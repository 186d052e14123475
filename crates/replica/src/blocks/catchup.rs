//! Fetches certified blocks: decides which peer to ask, when, and for how many blocks.
//!
//! | line | rule |
//! |---|---|
//! | CUP-1 | Peers claim heads: in hints, in statuses, and by sending blocks too far ahead. This node fetches the blocks above its own head from a peer that claims to have them, one fetch at a time. It chooses the peer with the fewest failures in a row, among those the one that it asked longest ago, and among those the one with the highest claim. So a peer that lies cannot keep this node from asking others, however high its claims are and however often it repeats them. |
//! | CUP-2 | If a peer answers in time and its blocks advance the head, the node doubles the size of the next fetch. If the answer is late, useless or wrong, the node halves it and drops the peer's claim. Blocks that begin further ahead than the node has asked for are gossip and not an answer, whoever sends them. |
//! | CUP-3 | While its head stands still the node asks any peer from time to time, whatever peers claim, so that neither a lost hint nor a false claim can hold it up for ever. If a peer claims a head or connects meanwhile, the node asks that peer at once instead of waiting for the answer. This helps a node that has just started, which asks before any peer is connected. |
//! | CUP-4 | The node checks every fetched block before it records it: the link to the head, the certificate against the view in force, the rules for trxs, the write set and the Merkle root. |
//! | CUP-5 | The node never applies a certified block that differs from an uncertified one that it has recorded itself. Either more than `f` producers are faulty, or this node is. |
//! | CUP-6 | The node skips epochs without blocks when `f + 1` producers report that no epoch before a certain one has made a block above this node's head. |
//! | CUP-7 | A node sends neither blocks nor stored states to members whom the group's permissions deny REQ_BLOCK; its answer has no blocks. Producers always get them, because the group may need them to order. While the permissions exclude anybody, a peer whose member is not known gets nothing either. |
//!
//! This module implements CUP-1 to CUP-3, and [`crate::blocks::Replica`] the others.

use std::cmp::Reverse;
use std::collections::BTreeMap;

use quorate_consensus::core::Time;
use quorate_consensus::footprint::Footprint;
use quorate_consensus::image::Image;
use quorate_ledger::encoding::ids::BlockId;

use crate::api::{Address, PeerRef};
use crate::blocks::asker::Asker;
use crate::limits::{
    FETCH_START, FETCH_TIMEOUT_MAX_MS, FETCH_TIMEOUT_MS, MAX_CLAIMS, MAX_FETCH_BLOCKS,
    MAX_SCORED_PEERS, POLL_MS,
};

/// A fetch to send.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Question {
    /// Whom to ask.
    pub to: Address,
    /// First block wanted.
    pub from: BlockId,
    /// How many blocks are wanted at most.
    pub max: u32,
}

/// The heads that peers claim, and the fetch in progress.
#[derive(Clone, Debug, Image)]
pub struct Catchup {
    claims: BTreeMap<PeerRef, BlockId>,
    asker: Asker<FETCH_TIMEOUT_MS, FETCH_TIMEOUT_MAX_MS>,
    /// Whom the fetch in progress went to.
    fetch: Option<Address>,
    batch: u32,
    poll_at: Time,
}

impl Catchup {
    /// Begins without claims, so the first [`Catchup::tick`] asks any peer.
    #[must_use]
    pub fn new(now: Time) -> Self {
        Self {
            claims: BTreeMap::new(),
            asker: Asker::default(),
            fetch: None,
            batch: FETCH_START,
            poll_at: now,
        }
    }

    /// CUP-1: notes that a peer claims a head.
    pub fn claim(&mut self, peer: &PeerRef, id: BlockId, head: BlockId) {
        if id <= head {
            self.claims.remove(peer);
            if self.asked(peer) {
                self.fetch = None;
            }
            return;
        }
        if self.claims.len() >= MAX_CLAIMS && !self.claims.contains_key(peer) {
            let lowest = self.claims.iter().min_by_key(|(_, id)| **id);
            let Some((lowest, claim)) = lowest.map(|(peer, id)| (peer.clone(), *id)) else {
                return;
            };
            if claim >= id {
                return;
            }
            self.claims.remove(&lowest);
        }
        self.claims.insert(peer.clone(), id);
    }

    /// The peers that claim a later head than this node's.
    pub fn peers_ahead(&self) -> impl Iterator<Item = &PeerRef> {
        self.claims.keys()
    }

    /// CUP-3: notes that a peer has connected.
    pub fn met(&mut self, peer: &PeerRef, head: BlockId) {
        if self.asks_anybody() {
            self.claim(peer, head.next(), head);
        }
    }

    /// Whether the fetch in progress went to this peer, or to any peer.
    #[must_use]
    pub fn asked(&self, peer: &PeerRef) -> bool {
        self.asks_anybody() || self.owes(peer)
    }

    /// Whether the fetch in progress went to any peer.
    fn asks_anybody(&self) -> bool {
        self.fetch == Some(Address::Somebody)
    }

    /// Whether this peer was asked because of its claim and has not answered yet.
    fn owes(&self, peer: &PeerRef) -> bool {
        matches!(&self.fetch, Some(Address::Peer(asked)) if asked == peer)
    }

    /// CUP-2: handles blocks from `peer`. `applied` of them advanced the head. `wrong` tells that
    /// one of them did not verify.
    pub fn answered(&mut self, peer: &PeerRef, applied: usize, wrong: bool, head: BlockId) {
        self.claims.retain(|_, id| *id > head);
        let (asked, owes) = (self.asked(peer), self.owes(peer));
        if owes || (asked && applied > 0) {
            self.fetch = None;
        }
        if wrong || (owes && applied == 0) {
            self.claims.remove(peer);
            self.asker.blame(&Address::Peer(peer.clone()));
            // Blocks that nobody has asked for are no reason to ask other peers for fewer.
            if owes {
                self.fail();
            }
        } else if asked && applied > 0 {
            self.asker.credit(&Address::Peer(peer.clone()));
            self.asker.reset_back_off();
            self.batch = (self.batch * 2).min(MAX_FETCH_BLOCKS as u32);
        }
    }

    fn fail(&mut self) {
        self.asker.back_off();
        self.batch = (self.batch / 2).max(1);
    }

    /// Notes that the head has advanced by other means, so that no peer needs to be asked for a
    /// while.
    pub fn progress(&mut self, now: Time, head: BlockId) {
        self.claims.retain(|_, id| *id > head);
        self.poll_at = now.after(POLL_MS);
    }

    /// The fetch to send now, if any.
    pub fn tick(&mut self, now: Time, head: BlockId) -> Option<Question> {
        if self.fetch.is_some() && !self.asker.is_due(now) && !self.is_better_asked() {
            return None;
        }
        // CUP-2: the answer is late. A peer that was asked without a claim is not blamed.
        if let Some(Address::Peer(peer)) = self.fetch.take() {
            self.claims.remove(&peer);
            self.asker.blame(&Address::Peer(peer));
            self.fail();
        }
        // A liar may be the only peer with a claim.
        let to = if now >= self.poll_at {
            self.poll_at = now.after(POLL_MS);
            Address::Somebody
        } else {
            let mut claims: Vec<_> = self.claims.iter().collect();
            claims.sort_by_key(|(_, id)| Reverse(**id));
            self.asker.choose(claims.into_iter().map(|(peer, _)| Address::Peer(peer.clone())))?
        };
        self.asker.wait(now);
        self.fetch = Some(to.clone());
        Some(Question { to, from: head.next(), max: self.batch })
    }

    /// CUP-3: whether a peer claims a head while the fetch is with any peer.
    fn is_better_asked(&self) -> bool {
        self.asks_anybody() && !self.claims.is_empty()
    }

    /// When to call [`Catchup::tick`].
    #[must_use]
    pub fn wake(&self, now: Time) -> Time {
        match &self.fetch {
            Some(_) if self.is_better_asked() => now,
            Some(_) => self.asker.wake().unwrap_or(now),
            None if self.claims.is_empty() => self.poll_at,
            None => now,
        }
    }

    /// Reports how full the buffers are.
    pub fn footprint(&self, into: &mut Footprint) {
        into.add("claims", self.claims.len(), MAX_CLAIMS);
        into.add("records_of_peers", self.asker.scored(), MAX_SCORED_PEERS);
    }

    /// Whether a fetch is in progress.
    #[must_use]
    pub const fn awaits_answer(&self) -> bool {
        self.fetch.is_some()
    }

    /// Whether a peer claims a later block than this.
    #[must_use]
    pub fn claims_above(&self, id: BlockId) -> bool {
        self.claims.values().any(|claim| *claim > id)
    }

    /// The peers that claim a later head.
    pub fn claimants(&self) -> impl Iterator<Item = &PeerRef> {
        self.claims.keys()
    }

    /// Whether blocks are known to be missing.
    #[must_use]
    pub fn syncing(&self) -> bool {
        !self.claims.is_empty()
    }
}

#[cfg(test)]
mod tests;
