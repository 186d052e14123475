//! The members of a group whose absence is worth a warning.

use std::collections::BTreeSet;
use std::sync::Arc;

use libp2p::PeerId;
use quorate_crypto::member::MemberPublicKey;
use quorate_ledger::ids::GroupId;
use quorate_ledger::view::View;
use quorate_replica::cft::api::NodeInfo;

use crate::{Network, Shared};

/// The members that should run, according to the group's ledger.
#[derive(Debug)]
pub(super) enum Expected {
    /// All but these former producers, while this view is in force.
    AllBut(BTreeSet<MemberPublicKey>, Arc<View>),
    /// Those at the nodes of a `cft` group.
    At(BTreeSet<PeerId>),
}

impl Shared {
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
    /// Ends the warnings about producers that a group has taken out. `views` are all its views, in order.
    pub fn expect_producers(&self, group: GroupId, views: &[Arc<View>]) {
        let Some((present, earlier)) = views.split_last() else { return };
        let producers = earlier.iter().flat_map(|view| &view.producers);
        let mut former: BTreeSet<_> = producers.map(|producer| producer.member).collect();
        for producer in &present.producers {
            former.remove(&producer.member);
        }
        if let Some(entry) = self.shared.groups.write().get_mut(&group) {
            entry.table.release(&former);
        }
        self.shared.expected.lock().insert(group, Expected::AllBut(former, Arc::clone(present)));
    }

    /// Ends the warnings about nodes that a `cft` group has retired. `nodes` are those in its ledger.
    pub fn expect_nodes(&self, group: GroupId, nodes: &[NodeInfo]) {
        // A node that is still joining knows no nodes, and needs any member.
        if !nodes.is_empty() {
            let active = nodes.iter().filter(|node| !node.retired_committed);
            let peers = active.filter_map(|node| PeerId::from_bytes(&node.peer.0).ok());
            self.shared.expected.lock().insert(group, Expected::At(peers.collect()));
        }
    }
}
