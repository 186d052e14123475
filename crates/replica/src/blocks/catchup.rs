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
use quorate_ledger::ids::BlockId;

use crate::api::{Address, PeerRef};
use crate::limits::{
    FETCH_START, FETCH_TIMEOUT_MAX_MS, FETCH_TIMEOUT_MS, MAX_CLAIMS, MAX_FETCH_BLOCKS, POLL_MS,
};

#[derive(Clone, PartialEq, Eq, Debug, Image)]
struct Fetch {
    to: Address,
    deadline: Time,
}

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

/// How a peer has behaved. The peer with the smallest value is asked next.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Default, Debug, Image)]
struct PeerScore {
    /// How many fetches in a row the peer has not answered well.
    failures: u32,
    /// The number of the last fetch that was sent to this peer.
    asked: u64,
}

/// The heads that peers claim, and the fetch in progress.
#[derive(Clone, Debug, Image)]
pub struct Catchup {
    claims: BTreeMap<PeerRef, BlockId>,
    /// How peers that were asked have answered.
    records: BTreeMap<PeerRef, PeerScore>,
    asked: u64,
    fetch: Option<Fetch>,
    batch: u32,
    failures: u32,
    poll_at: Time,
}

impl Catchup {
    /// Begins without claims, so the first [`Catchup::tick`] asks any peer.
    #[must_use]
    pub fn new(now: Time) -> Self {
        Self {
            claims: BTreeMap::new(),
            records: BTreeMap::new(),
            asked: 0,
            fetch: None,
            batch: FETCH_START,
            failures: 0,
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
        self.fetch.as_ref().is_some_and(|fetch| fetch.to == Address::Somebody)
    }

    /// Whether this peer was asked because of its claim and has not answered yet.
    fn owes(&self, peer: &PeerRef) -> bool {
        let to = self.fetch.as_ref().map(|fetch| &fetch.to);
        matches!(to, Some(Address::Peer(asked)) if asked == peer)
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
            self.blame(peer);
            // Blocks that nobody has asked for are no reason to ask other peers for fewer.
            if owes {
                self.fail();
            }
        } else if asked && applied > 0 {
            if let Some(record) = self.records.get_mut(peer) {
                record.failures = 0;
            }
            self.failures = 0;
            self.batch = (self.batch * 2).min(MAX_FETCH_BLOCKS as u32);
        }
    }

    /// The record of a peer. If there are too many records, the best one is dropped.
    fn record(&mut self, peer: &PeerRef) -> &mut PeerScore {
        if self.records.len() >= MAX_CLAIMS && !self.records.contains_key(peer) {
            let best = self.records.iter().min_by_key(|(_, record)| **record);
            if let Some(best) = best.map(|(peer, _)| peer.clone()) {
                self.records.remove(&best);
            }
        }
        self.records.entry(peer.clone()).or_default()
    }

    fn blame(&mut self, peer: &PeerRef) {
        let record = self.record(peer);
        record.failures = record.failures.saturating_add(1);
    }

    fn fail(&mut self) {
        self.failures = self.failures.saturating_add(1);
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
        if let Some(fetch) = &self.fetch {
            if now < fetch.deadline && !self.is_better_asked() {
                return None;
            }
            // CUP-2: the answer is late. A peer that was asked without a claim is not blamed.
            if let Address::Peer(peer) = fetch.to.clone() {
                self.claims.remove(&peer);
                self.blame(&peer);
                self.fail();
            }
            self.fetch = None;
        }
        let rank = |(peer, id): &(&PeerRef, &BlockId)| {
            (self.records.get(*peer).copied().unwrap_or_default(), Reverse(**id))
        };
        let best = self.claims.iter().min_by_key(rank).map(|(peer, _)| peer.clone());
        let to = match best {
            // A liar may be the only peer with a claim.
            _ if now >= self.poll_at => {
                self.poll_at = now.after(POLL_MS);
                Address::Somebody
            }
            Some(peer) => {
                self.asked += 1;
                let asked = self.asked;
                self.record(&peer).asked = asked;
                Address::Peer(peer)
            }
            None => return None,
        };
        let timeout = (FETCH_TIMEOUT_MS << self.failures.min(8)).min(FETCH_TIMEOUT_MAX_MS);
        self.fetch = Some(Fetch { to: to.clone(), deadline: now.after(timeout) });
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
            Some(fetch) => fetch.deadline,
            None if self.claims.is_empty() => self.poll_at,
            None => now,
        }
    }

    /// Reports how full the buffers are.
    pub fn footprint(&self, into: &mut Footprint) {
        into.add("claims", self.claims.len(), MAX_CLAIMS);
        into.add("records_of_peers", self.records.len(), MAX_CLAIMS);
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

    /// Whether blocks are known to be missing.
    #[must_use]
    pub fn syncing(&self) -> bool {
        !self.claims.is_empty()
    }
}

#[cfg(test)]
mod tests;
