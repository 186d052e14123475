//! Gossip by streams, for groups whose audience is limited. Gossipsub gives a topic's messages to every subscriber.
//!
//! ```text
//! audience  8 bytes: the tag of the publisher's audience
//! count     2 bytes, big-endian
//! reached   8 bytes for each peer that was sent the message: the end of its id
//! kind      1 byte: 0 packet, 1 presence item
//! content
//! ```
//!
//! A node checks a message, and then passes it on to those of its admitted peers that are not listed. So it travels
//! once in a group whose members are all connected. A node with another audience than the publisher passes nothing on:
//! it may not know yet of the removal that the message, a block, contains or follows.
//!
//! A publisher can list further peers, which then do not get the message. So trxs go only to the producers, and each
//! forwarder of a block serves its own part of the followers.
//!
//! A group that anybody may join sends only its trxs this way, for the sake of flow control.

use std::collections::{BTreeSet, VecDeque};
use std::sync::Arc;
use std::time::{Duration, Instant};

use libp2p::PeerId;
use quorate_crypto::hash::{Digest, local_digest};
use quorate_ledger::encoding::ids::GroupId;

use crate::Shared;
use crate::behaviour::MAX_GOSSIP;
use crate::expected::Expected;
use crate::frame::{Frame, FrameKind};
use crate::limits::{MAX_REACHED, MAX_SEEN};
use crate::links::Links;

/// Equal content within this time is one message, so a block that two producers publish is checked once. Later it is
/// another message, so that repeating it reaches nodes that have connected since.
const SAME_FOR: Duration = Duration::from_secs(2);

/// Longest message, in bytes.
pub const LONGEST: usize = 8 + 2 + 8 * MAX_REACHED + 1 + MAX_GOSSIP;

/// The end of a peer id, which is a part of its public key or of a hash.
type Mark = [u8; 8];

fn mark(peer: &PeerId) -> Mark {
    peer.to_bytes().last_chunk().copied().unwrap_or_default()
}

/// The contents that a group has had lately.
#[derive(Default)]
pub(crate) struct Seen {
    digests: BTreeSet<Digest>,
    order: VecDeque<(Instant, Digest)>,
}

impl Seen {
    /// Notes a content. Returns whether it is new.
    fn note(&mut self, digest: Digest, now: Instant) -> bool {
        while let Some((at, oldest)) = self.order.front().copied()
            && (now >= at + SAME_FOR || self.order.len() >= MAX_SEEN)
        {
            self.order.pop_front();
            self.digests.remove(&oldest);
        }
        let is_new = self.digests.insert(digest);
        self.order.extend(is_new.then_some((now, digest)));
        is_new
    }
}

/// A message on its way.
#[derive(Debug)]
pub struct Message<C> {
    group: GroupId,
    audience: [u8; 8],
    reached: BTreeSet<Mark>,
    pub kind: FrameKind,
    pub content: C,
}

/// A message that this node passes on if its content is valid.
pub(crate) type Onward = Arc<Message<Vec<u8>>>;

impl<'a> Message<&'a [u8]> {
    /// `None` if the payload is malformed.
    pub fn read(group: GroupId, payload: &'a [u8]) -> Option<Self> {
        let (audience, rest) = payload.split_first_chunk::<8>()?;
        let (count, rest) = rest.split_first_chunk::<2>()?;
        let count = Some(usize::from(u16::from_be_bytes(*count))).filter(|n| *n <= MAX_REACHED)?;
        let (marks, rest) = rest.split_at_checked(8 * count)?;
        let (kind, content) = rest.split_first()?;
        let kind = FrameKind::from_byte(*kind)?;
        let reached = marks.as_chunks().0.iter().copied().collect();
        matches!(kind, FrameKind::Packet | FrameKind::Presence).then_some(Self {
            group,
            audience: *audience,
            reached,
            kind,
            content,
        })
    }
}

impl<C: AsRef<[u8]>> Message<C> {
    /// Sends the message to the admitted peers that it has not reached. Returns its length, if there are any.
    pub(crate) fn send(&self, shared: &Shared, links: &Links) -> Option<usize> {
        self.send_to(&self.unreached(shared), links)
    }

    fn send_to(&self, peers: &[PeerId], links: &Links) -> Option<usize> {
        peers.first()?;
        let marks = self.reached.iter().copied().chain(peers.iter().map(mark));
        let marks: Vec<Mark> = marks.take(MAX_REACHED).collect();
        let (count, kind) = ((marks.len() as u16).to_be_bytes(), [self.kind as u8]);
        let parts: [&[u8]; 5] =
            [&self.audience, &count, marks.as_flattened(), &kind, self.content.as_ref()];
        let payload: Arc<[u8]> = parts.concat().into();
        for &peer in peers {
            let payload = Arc::clone(&payload);
            links.send(peer, Frame { kind: FrameKind::Gossip, group: self.group, payload });
        }
        Some(payload.len())
    }

    /// Sends a message of this node, unless it has just had the content.
    fn publish(&self, shared: &Shared, links: &Links) {
        if !self.is_new(shared) {
            return;
        }
        match self.send(shared, links) {
            Some(bytes) => {
                metrics::counter!("pubsub_success_total").increment(1);
                metrics::counter!("pubsub_out_bytes_total").increment(bytes as u64);
            }
            None => metrics::counter!("pubsub_failed_total").increment(1),
        }
    }

    fn unreached(&self, shared: &Shared) -> Vec<PeerId> {
        let mut peers = match shared.groups.read().get(&self.group) {
            Some(member) if member.door.rule.tag != self.audience => return Vec::new(),
            Some(member) if member.door.is_guarded() => Some(Vec::from_iter(member.peers.clone())),
            _ => None,
        };
        if peers.is_none() && self.kind == FrameKind::Packet {
            peers = connected_producers(shared, self.group).map(|(peers, _)| peers);
        }
        peers.into_iter().flatten().filter(|peer| !self.reached.contains(&mark(peer))).collect()
    }

    /// Whether this node has not had the content lately.
    pub(crate) fn is_new(&self, shared: &Shared) -> bool {
        let digest = local_digest(self.content.as_ref());
        let mut groups = shared.groups.write();
        groups.get_mut(&self.group).is_some_and(|member| member.seen.note(digest, Instant::now()))
    }

    /// A copy to pass on, if there is a peer that needs it.
    pub(crate) fn onward(&self, shared: &Shared) -> Option<Onward> {
        let (group, audience, kind) = (self.group, self.audience, self.kind);
        (!self.unreached(shared).is_empty()).then(|| {
            let (reached, content) = (self.reached.clone(), self.content.as_ref().to_vec());
            Arc::new(Message { group, audience, reached, kind, content })
        })
    }
}

/// The connected peers that are producers, and which others are missing.
fn connected_producers(shared: &Shared, group: GroupId) -> Option<(Vec<PeerId>, Missing)> {
    let producers = match shared.expected.lock().get(&group)? {
        Expected::AllBut(_, producers) => Arc::clone(producers),
        Expected::At(_) => return None,
    };
    let groups = shared.groups.read();
    let local = groups.get(&group)?;
    let peers = producers.iter().filter_map(|key| Some(local.table.get(key)?.peer));
    let peers = BTreeSet::from_iter(peers.filter(|peer| local.peers.contains(peer)));
    let missing = match peers.len() + usize::from(producers.contains(&local.key)) {
        reached if reached >= producers.len() => Missing::None,
        reached if reached > producers.len().saturating_sub(1) / 3 => Missing::Some,
        _ => Missing::MaybeAllCorrect,
    };
    Some((Vec::from_iter(peers), missing))
}

/// Which producers a node lacks a connection to.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Missing {
    None,
    Some,
    MaybeAllCorrect,
}

impl<'a> Message<&'a [u8]> {
    /// A packet of this node, `local`, that of its peers only `receivers` get. `None` if the audience is not limited.
    fn only_for(
        (shared, local): (&Shared, &PeerId),
        group: GroupId,
        receivers: &[PeerId],
        content: &'a [u8],
    ) -> Option<Self> {
        let groups = shared.groups.read();
        let member = groups.get(&group).filter(|member| member.door.is_guarded())?;
        let others = member.peers.iter().filter(|peer| !receivers.contains(peer));
        let (audience, reached) = (member.door.rule.tag, others.chain([local]).map(mark).collect());
        Some(Self { group, audience, reached, kind: FrameKind::Packet, content })
    }
}

/// Sends a packet of this node, `local`, to the first of these peers, which passes it on to the others. Returns false if the
/// group's audience is not limited, and does nothing then.
pub(crate) fn send_through_first(
    (shared, links): (&Shared, &Links),
    local: &PeerId,
    (group, peers): (GroupId, &[PeerId]),
    content: &[u8],
) -> bool {
    let message = Message::only_for((shared, local), group, peers, content);
    message.is_some_and(|message| message.send_to(&peers[..1], links).is_some())
}

/// Publishes a packet of this node, `local`, to the producers. Returns false, and does nothing, if other members may have
/// to pass it on.
pub(crate) fn publish_to_producers(
    (shared, links): (&Shared, &Links),
    local: &PeerId,
    group: GroupId,
    content: &[u8],
) -> bool {
    let Some((peers, missing)) = connected_producers(shared, group) else { return false };
    if missing == Missing::None
        && let Some(message) = Message::only_for((shared, local), group, &peers, content)
    {
        if !peers.is_empty() {
            message.publish(shared, links);
        }
        return true;
    }
    let open =
        |member: &crate::LocalMember| (!member.door.is_guarded()).then_some(member.door.rule.tag);
    let Some(audience) = shared.groups.read().get(&group).and_then(open) else { return false };
    if missing == Missing::MaybeAllCorrect || peers.is_empty() {
        return false;
    }
    let (reached, kind) = ([mark(local)].into(), FrameKind::Packet);
    Message { group, audience, reached, kind, content }.publish(shared, links);
    true
}

/// Publishes a content of this node, `local`. Returns false if the group's audience is not limited, and does nothing then.
pub(crate) fn publish(
    (shared, links): (&Shared, &Links),
    local: &PeerId,
    group: GroupId,
    kind: FrameKind,
    content: &[u8],
) -> bool {
    let guarded =
        |member: &crate::LocalMember| member.door.is_guarded().then_some(member.door.rule.tag);
    let Some(audience) = shared.groups.read().get(&group).and_then(guarded) else { return false };
    Message { group, audience, reached: [mark(local)].into(), kind, content }
        .publish(shared, links);
    true
}
