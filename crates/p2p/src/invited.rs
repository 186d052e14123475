//! The addresses in an invitation: which ones a member names, and how the invited node uses them.

use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use backon::{BackoffBuilder as _, ExponentialBuilder};
use libp2p::multiaddr::Protocol;
use libp2p::{Multiaddr, PeerId};
use quorate_ledger::encoding::ids::GroupId;

use crate::swarm::{SwarmCommand, split_peer};
use crate::{Network, Unreachable, is_loopback};

/// The pauses between two rounds of dials.
const PAUSES: ExponentialBuilder = ExponentialBuilder::new()
    .with_min_delay(Duration::from_secs(1))
    .with_max_delay(Duration::from_secs(8))
    .without_max_times();
/// So many addresses of one node are named, which leaves room for other nodes.
const OF_ONE: usize = 4;

/// The addresses of each peer. Those without a peer id, or of a later release, are left out.
fn by_peer(addresses: &[String]) -> BTreeMap<PeerId, Vec<Multiaddr>> {
    let mut peers = BTreeMap::<_, Vec<_>>::new();
    for address in addresses.iter().filter_map(|text| text.parse().ok()) {
        if let (bare, Some(peer)) = split_peer(&address) {
            peers.entry(peer).or_default().push(bare);
        }
    }
    peers
}

/// Some addresses of a node, with its id. Loopback addresses count only if it has no others.
fn named(peer: PeerId, addresses: &[Multiaddr]) -> Vec<String> {
    let only_local = addresses.iter().all(is_loopback);
    let useful = addresses.iter().filter(|address| only_local || !is_loopback(address));
    let whole = useful.map(|address| split_peer(address).0.with(Protocol::P2p(peer)));
    whole.take(OF_ONE).map(|address| address.to_string()).collect()
}

impl Network {
    /// Addresses of this node and of other members: the best one of each, then the second of each, and so on. An
    /// invitation takes only the first of them, and any node may lack an open port or be down at the join.
    #[must_use]
    pub fn addresses_of_members(&self, group: GroupId) -> Vec<String> {
        let connected = self.peers();
        let mut nodes = vec![named(self.local, &self.announced_addresses())];
        if let Some(member) = self.shared.groups.read().get(&group) {
            let mut items = Vec::from_iter(member.table.iter());
            // A member that this node has dialed has an open port.
            items.sort_by_key(|item| {
                Reverse(connected.get(&item.peer).map(|it| it.dialed.is_some()))
            });
            nodes.extend(items.iter().map(|item| named(item.peer, &item.addresses)));
        }
        let of_rank = |rank: usize| nodes.iter().filter_map(move |node| node.get(rank).cloned());
        (0..OF_ONE).flat_map(of_rank).collect()
    }

    /// Dials these addresses whenever this node knows no connected member of the group, until it leaves the group. Must be
    /// called inside a runtime.
    pub fn seek_members(&self, group: GroupId, addresses: &[String]) {
        let mark = self.shared.groups.read().get(&group).map(|member| Arc::clone(&member.stay));
        let (Some(mark), network, peers) = (mark, self.clone(), by_peer(addresses)) else { return };
        tokio::spawn(async move {
            let mut pauses = PAUSES.build();
            while network.stays(group, &mark) {
                // Until the group has limited its audience, its peers may be strangers.
                let knows = |member: &crate::LocalMember| {
                    member.door.is_guarded() && !member.peers.is_empty()
                };
                if !network.shared.groups.read().get(&group).is_some_and(knows) {
                    for (peer, addresses) in
                        peers.iter().filter(|(peer, _)| **peer != network.local)
                    {
                        network.try_command(SwarmCommand::Try(*peer, addresses.clone()));
                    }
                }
                network.pause(pauses.next().expect("the pauses do not end")).await;
            }
        });
    }

    /// Why no node at these addresses is connected. `None` if one is, or if nothing has failed yet.
    #[must_use]
    pub fn none_reached(&self, addresses: &[String]) -> Option<Unreachable> {
        let all: Vec<_> =
            by_peer(addresses).into_keys().map(|peer| self.peer_reachability(peer)).collect();
        let is_alone = all.iter().all(|peer| !peer.connected);
        all.into_iter().find_map(|peer| peer.reason).filter(|_| is_alone)
    }
}
