//! Decides for each stream whether a packet may travel without its signature.
//!
//! The connection authenticates a peer, and the peer's presence item proves which member it is. A receiver that has
//! this item therefore needs no signature on that member's own packets. The writer decides when it writes the packet,
//! because a queue outlives a connection, and the peer may return without the item.

use std::collections::BTreeSet;
use std::sync::Arc;

use quorate_ledger::encoding::ids::GroupId;

use crate::frame::{Frame, FrameKind};
use crate::presence::Additions;

/// Returns a packet with its signature.
pub type Signing = Arc<dyn Fn() -> Arc<[u8]> + Send + Sync>;

/// A packet of this node's member that is signed only if a receiver needs the signature.
pub struct Unsigned {
    /// The packet without its signature; at most [`MAX_UNSIGNED_PACKET`](crate::limits::MAX_UNSIGNED_PACKET) bytes.
    pub bytes: Arc<[u8]>,
    /// Signs it.
    pub signing: Signing,
}

/// The groups in which this node has identified its member on one stream.
#[derive(Default)]
pub(super) struct Introductions {
    /// The stream has carried this node's presence item of these groups, with the proof of the key.
    written: BTreeSet<GroupId>,
    /// The groups whose item the writer has requested from the swarm. It does so once for each stream.
    requested: BTreeSet<GroupId>,
    /// Those of them that it has yet to pass on to the swarm.
    pub to_request: Vec<GroupId>,
}

impl Introductions {
    /// Notes a frame that the stream is about to carry, and returns whether the receiver can accept it as it is.
    pub fn admits(&mut self, frame: &Frame) -> bool {
        match frame.kind {
            FrameKind::Presence if Additions::of(&frame.payload).key_proof.is_some() => {
                self.written.insert(frame.group);
                true
            }
            FrameKind::Unsigned if !self.written.contains(&frame.group) => {
                // The item may have travelled on an earlier stream.
                self.to_request.extend(self.requested.insert(frame.group).then_some(frame.group));
                false
            }
            _ => true,
        }
    }
}

#[cfg(test)]
mod tests {
    use uuid::Uuid;

    use super::*;
    use crate::presence::with_report;

    fn frame(kind: FrameKind, group: u128, payload: &[u8]) -> Frame {
        Frame { kind, group: GroupId(Uuid::from_u128(group)), payload: payload.into() }
    }

    #[test]
    fn a_signature_is_omitted_only_after_the_item_of_its_group_with_a_proof() {
        let mut stream = Introductions::default();
        let packet = frame(FrameKind::Unsigned, 1, b"vote");
        let proven = with_report(&[], None, Some([1; 32]));
        assert!(!stream.admits(&packet));
        assert!(stream.admits(&frame(FrameKind::Presence, 1, &with_report(&[], None, None))));
        assert!(stream.admits(&frame(FrameKind::Presence, 2, &proven)));
        assert!(!stream.admits(&packet));
        assert_eq!(stream.to_request, [packet.group]);
        assert!(stream.admits(&frame(FrameKind::Presence, 1, &proven)));
        assert!(stream.admits(&packet));
    }
}
