//! The members' keys of a `cft` group's nodes, and which of them [inherit the group](quorate_replica::cft::heirs).

use std::time::Duration;

use quorate_crypto::member::MemberPublicKey;
use quorate_ledger::encoding::codec::Canonical as _;
use quorate_ledger::encoding::ids::TrxId;
use quorate_ledger::encoding::proto::TrxType;
use quorate_replica::cft::api::{NodeId, NodeStatus, PeerRef};
use quorate_replica::cft::heirs::{Heir, Line};
use quorate_replica::kv::{Code, Error};
use tokio::time::{Instant, sleep};
use uuid::Uuid;

use super::{CftGroup, Live};
use crate::groups::peer_ref;

/// How long this node waits for a new node to connect and show its key, and how often it looks.
const PATIENCE: Duration = Duration::from_secs(2);
const PAUSE: Duration = Duration::from_millis(50);

impl Live {
    fn trusted_peers(&self) -> Vec<PeerRef> {
        let trusted = self.nodes.iter().filter(|node| node.status == NodeStatus::Trusted);
        trusted.map(|node| node.peer.clone()).collect()
    }
}

impl CftGroup {
    /// The key that owns the group as long as it has no owners' record.
    pub(crate) fn sole_owner(&self) -> MemberPublicKey {
        let live = self.live();
        Line::of(&live.governance).owner(self.descriptor.owner, &live.trusted_peers())
    }

    /// The keys of the line that are on trusted nodes, the owner first. A group with an owners' record has none.
    #[must_use]
    pub fn line(&self) -> Vec<MemberPublicKey> {
        if self.has_owners() {
            return Vec::new();
        }
        let live = self.live();
        Line::of(&live.governance).keys_on(&live.trusted_peers())
    }

    /// Whether the leader would let this node name heirs.
    #[must_use]
    pub fn may_name_heirs(&self) -> bool {
        let own = self.keys.member.public();
        !self.has_owners() && (self.sole_owner() == own || self.line().contains(&own))
    }

    /// The key that a peer has shown to this node itself.
    fn shown_key(&self, peer: &PeerRef) -> Option<MemberPublicKey> {
        if *peer == peer_ref(self.network.peer_id()) {
            return Some(self.keys.member.public());
        }
        self.network.key_shown_by(self.id(), &peer.0)
    }

    /// The key of a peer's member. It can come from gossip, so it serves warnings and gives no right.
    #[must_use]
    pub fn key_at(&self, peer: &PeerRef) -> Option<MemberPublicKey> {
        let in_line = || {
            let line = Line::of(&self.live().governance);
            line.keys_on(std::slice::from_ref(peer)).pop()
        };
        self.shown_key(peer).or_else(in_line).or_else(|| self.network.member_at(self.id(), &peer.0))
    }

    fn as_heir(&self, id: &NodeId) -> Option<Heir> {
        let peer = self.live().nodes.iter().find(|node| node.node_id == *id)?.peer.clone();
        Some(Heir { key: self.shown_key(&peer)?, peer })
    }

    /// Makes the members of these nodes heirs. Only a caller with the right to vote may ask for that.
    ///
    /// # Errors
    /// If the leader refuses it, or a node does not show its key. The other nodes are heirs in the second case.
    pub async fn name_heirs(&self, nodes: &[NodeId]) -> Result<(), Error> {
        let deadline = Instant::now() + PATIENCE;
        while nodes.iter().any(|node| self.as_heir(node).is_none()) && Instant::now() < deadline {
            sleep(PAUSE).await;
        }
        let own = Heir { key: self.keys.member.public(), peer: peer_ref(self.network.peer_id()) };
        let mut named = Line(vec![own]);
        let mut silent = None;
        for node in nodes {
            match self.as_heir(node) {
                Some(heir) => named.0.push(heir),
                None => silent = Some(node),
            }
        }
        let ordered =
            self.order_signed(TrxType::Committee, TrxId(Uuid::new_v4()), named.to_bytes());
        let tx = ordered.await?;
        self.governance_after(tx).await?;
        silent.map_or(Ok(()), |node| {
            let why = format!("this node cannot reach node {node} to learn its key: start it");
            Err(Error::new(Code::PreconditionFailed, why))
        })
    }
}
