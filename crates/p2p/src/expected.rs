//! The members of a group whose absence is worth a warning.

use std::collections::BTreeSet;
use std::sync::Arc;

use libp2p::PeerId;
use quorate_crypto::member::MemberPublicKey;
use quorate_ledger::encoding::ids::GroupId;
use quorate_ledger::governance::audience::Audience;

use crate::{Network, Shared};

type Members = BTreeSet<MemberPublicKey>;

/// The members that should run, according to the group's ledger.
#[derive(Debug)]
pub(super) enum Expected {
    /// All but the former producers. The second set has the present ones.
    AllBut(Members, Arc<Members>),
    /// Those at the nodes of a `cft` group.
    At(BTreeSet<PeerId>),
}

impl Shared {
    /// Whether this node takes part in a closed group, and does not know the peer of one of its producers. If the node
    /// `may_have_moved`, an unconnected producer counts too, because it may know only the node's old address.
    pub(super) fn misses_a_producer(&self, group: GroupId, may_have_moved: bool) -> bool {
        let groups = self.groups.read();
        let Some(local) = groups.get(&group).filter(|it| !it.peers.is_empty()) else {
            return false;
        };
        let is_missed = |key: &MemberPublicKey| {
            local
                .table
                .get(key)
                .is_none_or(|item| may_have_moved && !local.peers.contains(&item.peer))
        };
        let expected = self.expected.lock();
        match (&local.door.rule.audience, expected.get(&group)) {
            (Audience::Members(members), Some(Expected::AllBut(_, producers))) => {
                members.contains(&local.key)
                    && producers.iter().any(|key| *key != local.key && is_missed(key))
            }
            _ => false,
        }
    }

    /// Whether a member should run. `peer` is its node, if known.
    pub(super) fn expects(
        &self,
        group: GroupId,
        member: &MemberPublicKey,
        peer: Option<PeerId>,
    ) -> bool {
        match self.expected.lock().get(&group) {
            None => true,
            Some(Expected::AllBut(former, _)) => !former.contains(member),
            Some(Expected::At(nodes)) => peer.is_some_and(|peer| nodes.contains(&peer)),
        }
    }
}

impl Network {
    /// Names the members that order a group now, and those that did before. Ends the warnings about those that the
    /// group has taken out.
    pub fn expect_members(&self, group: GroupId, present: Members, earlier: Members) {
        let former = &earlier - &present;
        if let Some(entry) = self.shared.groups.write().get_mut(&group) {
            entry.table.release(&former);
        }
        self.shared.expected.lock().insert(group, Expected::AllBut(former, Arc::new(present)));
    }

    /// Names the peers of a group that knows its nodes by peer. Ends the warnings about all others.
    pub fn expect_peers<'a>(&self, group: GroupId, peers: impl Iterator<Item = &'a [u8]>) {
        let peers = peers.filter_map(|peer| PeerId::from_bytes(peer).ok());
        self.shared.expected.lock().insert(group, Expected::At(peers.collect()));
    }
}
