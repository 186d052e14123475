//! Publishes and receives gossip, and records faults of peers.

use std::collections::BTreeSet;
use std::time::{Duration, Instant};

use libp2p::PeerId;
use libp2p::gossipsub::{self, MessageAcceptance, MessageId, PublishError};
use quorate_crypto::hash::Hasher;
use quorate_ledger::encoding::ids::GroupId;

use super::Task;
use crate::frame::FrameKind;
use crate::presence::{Presence, PresenceUpdate};
use crate::score::PeerFault;
use crate::{Delivery, Incoming, PacketSource, Verdict, now_ms};

/// Largest number of bytes that gossip puts before a packet: kind and stamp.
pub const GOSSIP_OVERHEAD: usize = 64;

/// Gossip with the same content within a slot is one message, so a block that all producers publish
/// travels once. In the next slot it is another message, so that repeating it reaches nodes that
/// have connected since.
const GOSSIP_SLOT_MS: u64 = 2_000;

/// Set in every stamp. Nodes must stamp alike, or a block that all producers publish travels several times.
const STAMP_MARK: u32 = 1 << 31;

/// The node logs a warning when so many messages were not sent to peers within [`COUNTED_FOR`]. A few are
/// normal when a machine is busy.
const MANY_UNSENT: usize = 100;
/// Time over which messages that were not sent are counted; there is one warning in it at most.
const COUNTED_FOR: Duration = Duration::from_secs(60);

/// Counts gossip that was not sent because the peers' queues were full. It replaces gossipsub's own warnings,
/// which print every such message whole.
#[derive(Debug, Default)]
pub struct Unsent {
    since: Option<Instant>,
    messages: usize,
    peers: BTreeSet<PeerId>,
    warned: bool,
}

impl Unsent {
    /// Counts messages that were not sent to a peer. Returns true if it is time for a warning.
    fn note(&mut self, peer: PeerId, messages: usize, now: Instant) -> bool {
        if self.since.is_none_or(|at| now.saturating_duration_since(at) >= COUNTED_FOR) {
            *self = Self { since: Some(now), ..Self::default() };
        }
        self.messages += messages;
        self.peers.insert(peer);
        let warns = !self.warned && self.messages >= MANY_UNSENT;
        self.warned |= warns;
        warns
    }
}

/// The stamp between the kind and the payload of a message. It has the slot in which the message
/// was published, and a hash of 15 bits over the peers that have the message then: its publisher
/// and all peers of the group that are connected to it.
fn stamp(slot: u16, local: &PeerId, peers: &BTreeSet<PeerId>) -> u32 {
    let mut all: Vec<Vec<u8>> = peers.iter().chain([local]).map(|peer| peer.to_bytes()).collect();
    all.sort_unstable();
    let hasher = Hasher::new("quorate.gossip.heard.v1").u64(u64::from(slot));
    let digest = all.iter().fold(hasher, |hasher, peer| hasher.field(peer)).finish();
    let who = u16::from_be_bytes([digest.0[0], digest.0[1]]) >> 1;
    STAMP_MARK | u32::from(who) << 16 | u32::from(slot)
}

impl Task {
    /// Publishes to all connected peers of the group, as gossipsub's flood publishing does.
    pub(super) fn publish(&mut self, id: GroupId, kind: FrameKind, payload: &[u8]) {
        let Some(group) = self.groups.get(&id) else { return };
        let parts = (&*self.shared, &*self.links);
        if crate::spread::publish(parts, self.swarm.local_peer_id(), id, kind, payload) {
            return;
        }
        let slot = (now_ms() / GOSSIP_SLOT_MS) as u16;
        let mut message = Vec::with_capacity(5 + payload.len());
        message.push(kind as u8);
        message.extend_from_slice(&self.stamp(id, slot).to_be_bytes());
        message.extend_from_slice(payload);
        let bytes = message.len() as u64;
        let topic = group.topic.hash();
        match self.swarm.behaviour_mut().gossip.publish(topic, message) {
            Ok(_) => {
                metrics::counter!("pubsub_success_total").increment(1);
                metrics::counter!("pubsub_out_bytes_total").increment(bytes);
            }
            Err(PublishError::Duplicate) => {}
            Err(error) => {
                metrics::counter!("pubsub_failed_total").increment(1);
                tracing::debug!(group = %id, %error, "not gossiped");
            }
        }
    }

    pub(super) fn gossip_event(&mut self, event: gossipsub::Event) {
        match event {
            gossipsub::Event::Message { propagation_source, message_id, message } => {
                self.gossiped(propagation_source, message_id, &message);
            }
            gossipsub::Event::Subscribed { peer_id, topic } => {
                self.subscribed.entry(peer_id).or_default().insert(topic.clone());
                if let Some(id) = self.topics.get(&topic).copied() {
                    self.peer_joined(id, peer_id);
                }
            }
            gossipsub::Event::Unsubscribed { peer_id, topic } => {
                if let Some(topics) = self.subscribed.get_mut(&peer_id) {
                    topics.remove(&topic);
                }
                if let Some(id) = self.topics.get(&topic).copied() {
                    self.peer_left(id, peer_id);
                }
            }
            gossipsub::Event::SlowPeer { peer_id, failed_messages } => {
                let dropped = failed_messages.priority + failed_messages.non_priority;
                metrics::counter!("pubsub_dropped_total").increment(dropped as u64);
                if self.unsent.note(peer_id, dropped, Instant::now()) {
                    tracing::warn!(
                        messages = self.unsent.messages,
                        peers = self.unsent.peers.len(),
                        example = %peer_id,
                        "gossip was not sent: peers read it too slowly; posts will be sent again"
                    );
                }
            }
            gossipsub::Event::GossipsubNotSupported { peer_id } => {
                tracing::debug!(peer = %peer_id, "the peer does not take gossip");
            }
        }
    }

    pub(super) fn gossiped(&mut self, peer: PeerId, id: MessageId, message: &gossipsub::Message) {
        metrics::counter!("pubsub_in_bytes_total").increment(message.data.len() as u64);
        let mut source = PacketSource {
            peer,
            gossip: Some(id),
            spread: false,
            onward: None,
            kind: FrameKind::Gossip,
        };
        // Gossipsub would pass a message on to subscribers that a limited audience does not admit.
        let is_open =
            |id: &GroupId| self.shared.groups.read().get(id).is_some_and(|m| !m.door.is_guarded());
        let Some(group) = self.topics.get(&message.topic).copied().filter(is_open) else {
            return self.judge(source, Verdict::Ignore);
        };
        source.spread = self.is_spread(group, &message.data);
        let kind = message.data.first().copied().and_then(FrameKind::from_byte);
        let (Some(kind), Some(payload)) = (kind, message.data.get(5..)) else {
            return self.judge(source, Verdict::Malformed);
        };
        match kind {
            FrameKind::Ask | FrameKind::Gossip | FrameKind::Unsigned => {
                self.judge(source, Verdict::Malformed)
            }
            FrameKind::Presence => match Presence::open(payload, now_ms()) {
                Some(item) if item.group == group => {
                    // Outdated items are not passed on, so that nobody can keep them circulating.
                    let verdict = match self.learn(item) {
                        PresenceUpdate::Stale => Verdict::Ignore,
                        PresenceUpdate::New | PresenceUpdate::Refreshed => Verdict::Good,
                    };
                    self.judge(source, verdict);
                }
                _ => self.judge(source, Verdict::Malformed),
            },
            FrameKind::Packet => {
                let room = self.shared.budgets.try_gossip(payload.len());
                match (self.shared.sink(group), room) {
                    (Some(sink), Some(budget)) => {
                        let bytes = payload.into();
                        sink(Delivery::Packet(Incoming { bytes, source, budget }));
                    }
                    _ => {
                        metrics::counter!("quorate_frames_dropped_total", "reason" => "busy")
                            .increment(1);
                        self.judge(source, Verdict::Ignore);
                    }
                }
            }
        }
    }

    fn stamp(&self, id: GroupId, slot: u16) -> u32 {
        let groups = self.shared.groups.read();
        let none = BTreeSet::new();
        let peers = groups.get(&id).map_or(&none, |member| &member.peers);
        stamp(slot, self.swarm.local_peer_id(), peers)
    }

    /// Whether the publisher of a message has sent it to all peers to which this node could pass it
    /// on. That is so when both nodes are connected to the same members and to each other, as in
    /// any small group in which all are connected. Passing the message on would then only send it
    /// to everybody again. The hash may match by chance. It includes the slot, so it will not match
    /// again in the next one.
    fn is_spread(&self, id: GroupId, message: &[u8]) -> bool {
        let given = message.get(1..5).and_then(|stamp| stamp.try_into().ok());
        given.map(u32::from_be_bytes).is_some_and(|given| given == self.stamp(id, given as u16))
    }

    pub(super) fn judge(&mut self, source: PacketSource, verdict: Verdict) {
        if let Some(message) = &source.gossip {
            let acceptance = match verdict {
                // Gossipsub passes on messages that are accepted.
                Verdict::Good if source.spread => MessageAcceptance::Ignore,
                Verdict::Good => MessageAcceptance::Accept,
                Verdict::Ignore => MessageAcceptance::Ignore,
                Verdict::Malformed => MessageAcceptance::Reject,
            };
            self.swarm.behaviour_mut().gossip.report_message_validation_result(
                message,
                &source.peer,
                acceptance,
            );
        }
        if verdict == Verdict::Malformed {
            self.accuse(source.peer, PeerFault::Malformed);
        }
    }

    pub(super) fn accuse(&mut self, peer: PeerId, misdeed: PeerFault) {
        metrics::counter!("quorate_peer_misdeeds_total", "kind" => format!("{misdeed:?}"))
            .increment(1);
        if self.scores.note(peer, misdeed, Instant::now()) {
            tracing::warn!(%peer, "peer banned for a while: it keeps breaking the protocol");
            metrics::counter!("quorate_peers_banned_total").increment(1);
            self.swarm.behaviour_mut().blocked.block_peer(peer);
        }
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;
    use std::time::{Duration, Instant};

    use libp2p::PeerId;

    use super::{COUNTED_FOR, MANY_UNSENT, Unsent, stamp};

    #[test]
    fn unsent_gossip_is_warned_of_when_it_is_much_and_once_a_minute() {
        let (peer, start) = (PeerId::random(), Instant::now());
        let mut unsent = Unsent::default();
        assert!(!unsent.note(peer, MANY_UNSENT - 1, start));
        assert!(unsent.note(peer, 1, start + Duration::from_secs(1)));
        assert!(!unsent.note(peer, MANY_UNSENT, start + Duration::from_secs(2)));
        assert!(!unsent.note(peer, MANY_UNSENT - 1, start + COUNTED_FOR), "counted anew");
        assert!(unsent.note(peer, 1, start + COUNTED_FOR));
    }

    #[test]
    fn who_is_connected_to_the_same_peers_stamps_alike() {
        let peers: Vec<PeerId> =
            (0..4).map(|n| PeerId::from_bytes(&[0, 3, 1, 2, n]).expect("a peer id")).collect();
        let of = |slot, me: usize, others: &[usize]| {
            let others: BTreeSet<PeerId> = others.iter().map(|other| peers[*other]).collect();
            stamp(slot, &peers[me], &others)
        };
        let first = of(7, 0, &[1, 2, 3]);
        assert!((1..4).all(|me| {
            let others: Vec<usize> = (0..4).filter(|other| *other != me).collect();
            of(7, me, &others) == first
        }));
        assert_ne!(of(7, 0, &[1, 2]), first, "the last did not hear it");
        assert_ne!(of(7, 1, &[0, 2]), of(7, 1, &[0, 3]));
        assert_ne!(of(8, 0, &[1, 2, 3]) >> 16, first >> 16, "chance does not last");
        assert_eq!(first >> 31, 1);
        assert_eq!(first as u16, 7);
    }
}
