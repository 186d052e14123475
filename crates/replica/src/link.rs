//! What the network tells a member of any kind about the bytes that are under way.

use quorate_consensus::image::Image;
use quorate_crypto::member::MemberPublicKey;

use crate::api::PeerRef;
use crate::limits::{BACKLOG_MS, LATE_MS};

/// The load of the link to one peer at the start of a turn, in milliseconds. A direction in which nothing moves counts
/// as empty. The peer can make each figure as large as it likes, so every wait for one has a limit.
#[derive(Clone, PartialEq, Eq, Debug, Image)]
pub struct LinkLoad {
    /// The peer.
    pub peer: PeerRef,
    /// Its member, if that is known.
    pub member: Option<MemberPublicKey>,
    /// How long ago this node sent the oldest packet that the peer has not acknowledged.
    pub sending_ms: u64,
    /// How long the link needs for the bytes that wait for room on it. Distance alone causes no backlog.
    pub backlog_ms: u64,
    /// How long ago the peer sent the packet that arrives now.
    pub arriving_ms: u64,
}

impl LinkLoad {
    /// Whether packets wait for the link in either direction, so that a missing one is probably not lost.
    #[must_use]
    pub fn is_late(&self) -> bool {
        self.sending_ms.max(self.arriving_ms) >= LATE_MS
    }

    /// In how many milliseconds the link may have room, if it has none for further trxs. The first measurements of a
    /// link's rate are too low, so its packets must have waited for a while.
    #[must_use]
    pub fn full_for(&self) -> Option<u64> {
        let excess_ms = self.backlog_ms.checked_sub(BACKLOG_MS)?;
        (self.sending_ms >= 2 * LATE_MS).then_some(excess_ms.clamp(LATE_MS, 5 * BACKLOG_MS))
    }
}
