//! KEEP-1: finds the second holder of an upload.

use std::collections::BTreeMap;
use std::time::Duration;

use quorate_ledger::encoding::ids::Address;
use quorate_ledger::governance::detached::{BlobId, PIECE};
use quorate_ledger::mutants::{Mutant, mutated};

use super::access::includes;

/// An upload fails when no reader's node has worked on it for this long.
const PATIENCE: Duration = Duration::from_secs(10);
/// The pause between two rounds of asking the readers.
const PAUSE: Duration = Duration::from_millis(200);

/// What the driver of an upload does next.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum CopyStep {
    /// Send the blobs with [`Request::Keep`](super::wire::Request::Keep). Call [`Copying::taken`] if the peer replies
    /// that it holds them all.
    Send {
        /// The account whose node gets them.
        peer: Address,
        /// The readers that come after it, and that can follow a large blob meanwhile.
        others: Vec<Address>,
    },
    /// Ask for the next step after this pause.
    Wait(Duration),
    /// Give the references to the caller.
    Acknowledge,
    /// Fail, because no other reader has taken the blobs.
    NotCopied,
    /// Fail, because this node no longer holds the blobs, as after an erasure.
    Lost,
}

/// The progress of one upload whose blobs this node has stored. The driver holds it together with the blobs' lease, and
/// passes it to [`Keeper::copy`](super::Keeper::copy) until the upload ends.
pub struct Copying {
    pub(super) ids: Vec<BlobId>,
    readers: Vec<Address>,
    /// The peers of this round, in the order in which the node has asked them.
    asked: Vec<Address>,
    is_taken: bool,
    deadline: Option<Duration>,
    /// How often a broken transfer may still renew the patience.
    resumptions: u64,
}

impl Copying {
    /// For blobs with these readers, listed as in an entry.
    #[must_use]
    pub fn new(ids: Vec<BlobId>, readers: Vec<Address>) -> Self {
        let resumptions = ids.iter().map(|id| id.size / PIECE as u64).sum();
        Self { ids, readers, asked: Vec::new(), is_taken: false, deadline: None, resumptions }
    }

    /// The peer of the last step has said that it holds all blobs durably.
    pub const fn taken(&mut self) {
        self.is_taken = true;
    }

    /// The transfer of the last step has moved pieces before it broke. The next one resumes there.
    pub const fn progressed(&mut self) {
        if self.resumptions > 0 {
            self.resumptions -= 1;
            self.deadline = None;
        }
    }
}

/// Chooses the peers for all uploads of a node.
#[derive(Default)]
pub struct Copier {
    /// When each peer has last failed to take an upload. The node asks such a peer after the others.
    failed: BTreeMap<Address, Duration>,
    /// Spreads the uploads over the peers.
    turn: usize,
}

impl Copier {
    /// `peers` are the accounts of the other present members.
    pub fn step(&mut self, now: Duration, peers: &[Address], copying: &mut Copying) -> CopyStep {
        if let Some(last) = copying.asked.last() {
            if copying.is_taken || mutated(Mutant::AcknowledgedWithOneCopy) {
                self.failed.remove(last);
                return CopyStep::Acknowledge;
            }
            self.failed.insert(*last, now);
        }
        let deadline = *copying.deadline.get_or_insert(now + PATIENCE);
        let mut others = peers.to_vec();
        others.retain(|peer| includes(&copying.readers, peer));
        if others.is_empty() {
            return CopyStep::Acknowledge;
        }
        others.retain(|peer| !copying.asked.contains(peer));
        if others.is_empty() {
            copying.asked.clear();
            return if now < deadline { CopyStep::Wait(PAUSE) } else { CopyStep::NotCopied };
        }
        self.turn = self.turn.wrapping_add(1);
        let first = self.turn % others.len();
        others.rotate_left(first);
        others.sort_by_key(|peer| self.failed.get(peer).copied());
        let peer = others.remove(0);
        copying.asked.push(peer);
        CopyStep::Send { peer, others }
    }
}
