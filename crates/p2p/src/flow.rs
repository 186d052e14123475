//! What the groups need for flow control: how much is under way to and from each peer, and the ways to send that count.

use std::sync::Arc;
use std::time::Instant;

use libp2p::PeerId;
use quorate_crypto::member::MemberPublicKey;
use quorate_ledger::encoding::ids::GroupId;

use crate::frame::{Frame, FrameKind};
use crate::links::Class;
use crate::{Network, behaviour, spread};

/// The bytes that are under way between this node and a peer, in all groups. Times are in milliseconds. A direction in
/// which no bytes move counts as empty, so no member waits for a peer that is frozen or cut off.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct UnderWay {
    /// How long ago this node queued the oldest frame that the peer has not acknowledged.
    pub sending_ms: u64,
    /// How long the link needs for the bytes that wait for room on it. Distance alone causes no backlog.
    pub backlog_ms: u64,
    /// How long ago the peer queued the frame that arrives now, by its own word.
    pub arriving_ms: u64,
}

impl Network {
    /// The peers of a group with bytes under way, each with its member if that is known.
    #[must_use]
    pub fn under_way(&self, group: GroupId) -> Vec<(PeerId, Option<MemberPublicKey>, UnderWay)> {
        let mut busy = self.links.under_way(Instant::now());
        if !busy.is_empty() {
            let groups = self.shared.groups.read();
            busy.retain(|(peer, _)| groups.get(&group).is_some_and(|it| it.peers.contains(peer)));
        }
        let with_member = |(peer, load): (PeerId, UnderWay)| {
            (peer, self.member_at(group, &peer.to_bytes()), load)
        };
        busy.into_iter().map(with_member).collect()
    }

    /// Gossips a packet that only the producers need. It goes by streams where it can, because gossipsub has no
    /// acknowledgements.
    pub fn gossip_to_producers(&self, group: GroupId, packet: Arc<[u8]>) {
        let parts = (&*self.shared, &*self.links);
        let fits = packet.len() <= behaviour::MAX_GOSSIP;
        if !(fits && spread::publish_to_producers(parts, &self.local, group, &packet)) {
            self.gossip(group, packet);
        }
    }

    /// As [`Self::send_to_peer`], but all such packets use one lane, so a small one does not overtake a large one.
    pub fn send_in_order(&self, group: GroupId, peer: &[u8], payload: Arc<[u8]>) {
        assert!(payload.len() <= crate::frame::MAX_PAYLOAD, "a packet is over the wire's limit");
        if let Ok(peer) = PeerId::from_bytes(peer) {
            self.links.queue(peer, Class::Large, Frame { kind: FrameKind::Packet, group, payload });
        }
    }
}
