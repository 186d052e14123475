//! KEEP-1: finds the second holder of an upload.
//!
//! The node asks one reader. If that transfer fails or stalls, it asks the next one, and later uploads ask the first one
//! last. A stalled transfer goes on meanwhile, because the node's own link may be the slow one.

use std::collections::BTreeMap;
use std::time::Duration;

use quorate_ledger::encoding::ids::Address;
use quorate_ledger::governance::detached::{BlobId, PIECE, is_large};
use quorate_ledger::mutants::{Mutant, mutated};

use super::access::includes;

/// An upload fails when no reader's node has worked on it for this long.
const PATIENCE: Duration = Duration::from_secs(10);
/// The same after a transfer has broken midway. A node restarts within this time, and still has the pieces.
const PATIENCE_TO_RESUME: Duration = Duration::from_secs(30);
/// A transfer of small blobs has stalled after so many times their usual time.
const STALL_FACTOR: u32 = 3;
/// No transfer has stalled sooner. A busy disk can take this long for one sync.
const SHORTEST_STALL: Duration = Duration::from_millis(200);
/// Any transfer has stalled after this time without a piece, which a link of 4 Mbit/s just avoids.
const LONGEST_STALL: Duration = Duration::from_secs(2);
/// Of several transfers of a large blob, only the first to send so many further pieces goes on.
const DECIDING_PIECES: u32 = 4;
/// The pause between two rounds of asking the readers.
const PAUSE: Duration = Duration::from_millis(200);

/// What the driver of an upload does next.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum CopyStep {
    /// Begin to send the blobs with [`Request::Keep`](super::wire::Request::Keep), and ask for the next step at once.
    /// The transfer [reports](Copying::report) its events, and ends with the upload at the latest.
    Send {
        /// The account whose node gets them.
        peer: Address,
        /// The readers that come after it, and that can follow a large blob meanwhile.
        others: Vec<Address>,
    },
    /// End the transfer to this account, because another one is faster.
    Cancel(Address),
    /// Ask for the next step after this pause, or after an earlier event.
    Wait(Duration),
    /// Give the references to the caller.
    Acknowledge,
    /// Fail, because no other reader has taken the blobs.
    NotCopied,
    /// Fail, because this node no longer holds the blobs, as after an erasure.
    Lost,
}

/// What has happened to a transfer.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum CopyEvent {
    /// The node begins to send a piece for which the peer has asked.
    Piece,
    /// The peer has said that it holds all blobs durably.
    Taken,
    /// The transfer has ended without that answer.
    Failed,
}

/// A transfer that runs.
struct Attempt {
    began: Duration,
    pieces: u32,
    /// Its pieces when the latest transfer began.
    head_start: u32,
}

/// The progress of one upload whose blobs this node has stored. The driver holds it together with the blobs' lease, and
/// passes it to [`Keeper::copy`](super::Keeper::copy) until the upload ends.
pub struct Copying {
    pub(super) ids: Vec<BlobId>,
    readers: Vec<Address>,
    /// The peers of this round, in the order in which the node has asked them.
    asked: Vec<Address>,
    running: BTreeMap<Address, Attempt>,
    /// What the driver has reported since the last step.
    events: Vec<(Address, CopyEvent)>,
    /// When a transfer has last begun, or sent a piece.
    moved: Duration,
    deadline: Option<Duration>,
    /// How often a broken transfer may still renew the patience.
    resumptions: u64,
}

impl Copying {
    /// For blobs with these readers, listed as in an entry.
    #[must_use]
    pub fn new(ids: Vec<BlobId>, readers: Vec<Address>) -> Self {
        let resumptions = ids.iter().map(|id| id.size / PIECE as u64).sum();
        Self {
            ids,
            readers,
            asked: Vec::new(),
            running: BTreeMap::new(),
            events: Vec::new(),
            moved: Duration::ZERO,
            deadline: None,
            resumptions,
        }
    }

    /// Notes an event of the transfer to a peer for the next step.
    pub fn report(&mut self, peer: Address, event: CopyEvent) {
        self.events.push((peer, event));
    }

    fn is_large(&self) -> bool {
        self.ids.iter().any(|id| is_large(id.size))
    }

    fn begin(&mut self, now: Duration, peer: Address) {
        for attempt in self.running.values_mut() {
            attempt.head_start = attempt.pieces;
        }
        self.running.insert(peer, Attempt { began: now, pieces: 0, head_start: 0 });
        self.asked.push(peer);
        self.moved = now;
    }

    /// A peer whose transfer has lost against another.
    fn overtaken(&self) -> Option<Address> {
        let (fastest, _) =
            self.running.iter().find(|(_, it)| it.pieces - it.head_start >= DECIDING_PIECES)?;
        self.running.keys().copied().find(|peer| peer != fastest)
    }
}

/// Chooses the peers for all uploads of a node.
#[derive(Default)]
pub struct Copier {
    /// When the transfer to each peer has last failed or stalled. The node asks such a peer after the others.
    failed: BTreeMap<Address, Duration>,
    /// A moving average of the time in which a peer takes small blobs.
    usual: Duration,
    /// Spreads the uploads over the peers.
    turn: usize,
}

impl Copier {
    /// `peers` are the accounts of the other present members.
    pub fn step(&mut self, now: Duration, peers: &[Address], copying: &mut Copying) -> CopyStep {
        let mut others = peers.to_vec();
        others.retain(|peer| includes(&copying.readers, peer));
        if self.take_events(now, copying) || others.is_empty() {
            return CopyStep::Acknowledge;
        }
        if let Some(peer) = copying.overtaken() {
            copying.running.remove(&peer);
            return CopyStep::Cancel(peer);
        }
        let deadline = *copying.deadline.get_or_insert(now + PATIENCE);
        others.retain(|peer| !copying.asked.contains(peer));
        if !copying.running.is_empty() {
            let stalls = copying.moved + self.stall(copying);
            if now < stalls {
                return CopyStep::Wait(stalls - now);
            }
            self.failed.extend(copying.running.keys().map(|peer| (*peer, now)));
            if others.is_empty() {
                return CopyStep::Wait(LONGEST_STALL);
            }
        }
        if others.is_empty() {
            copying.asked.clear();
            return if now < deadline { CopyStep::Wait(PAUSE) } else { CopyStep::NotCopied };
        }
        self.turn = self.turn.wrapping_add(1);
        let first = self.turn % others.len();
        others.rotate_left(first);
        others.sort_by_key(|peer| self.failed.get(peer).copied());
        let peer = others.remove(0);
        copying.begin(now, peer);
        CopyStep::Send { peer, others }
    }

    /// The time without an event after which the transfers of an upload have stalled.
    fn stall(&self, copying: &Copying) -> Duration {
        if copying.is_large() {
            LONGEST_STALL
        } else {
            (self.usual * STALL_FACTOR).clamp(SHORTEST_STALL, LONGEST_STALL)
        }
    }

    /// Returns whether a peer has taken the blobs.
    fn take_events(&mut self, now: Duration, copying: &mut Copying) -> bool {
        let is_large = copying.is_large();
        for (peer, event) in std::mem::take(&mut copying.events) {
            let Some(attempt) = copying.running.get_mut(&peer) else { continue };
            match event {
                CopyEvent::Piece => {
                    attempt.pieces += 1;
                    copying.moved = now;
                }
                CopyEvent::Taken => {
                    if !is_large {
                        self.usual =
                            (self.usual * 3 + (now - attempt.began).min(LONGEST_STALL)) / 4;
                    }
                    self.failed.remove(&peer);
                    return true;
                }
                CopyEvent::Failed if mutated(Mutant::AcknowledgedWithOneCopy) => return true,
                CopyEvent::Failed => {
                    if attempt.pieces > 1 && copying.resumptions > 0 {
                        copying.resumptions -= 1;
                        copying.deadline = Some(now + PATIENCE_TO_RESUME);
                    }
                    copying.running.remove(&peer);
                    self.failed.insert(peer, now);
                }
            }
        }
        false
    }
}

#[cfg(test)]
mod tests;
