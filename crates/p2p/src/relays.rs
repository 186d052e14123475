//! Relays: nodes that pass on connections to others that cannot be reached directly, for example
//! behind a NAT (libp2p's circuit relay, version 2).
//!
//! A node reserves a *place* at a relay, and others then ask that relay for a *circuit* to the node. The two ends
//! encrypt the circuit. This module says whom a relay serves, and within which limits.

use std::collections::BTreeSet;
use std::num::NonZeroU32;
use std::sync::Arc;
use std::time::{Duration, Instant};

use libp2p::multiaddr::Protocol;
use libp2p::{Multiaddr, PeerId, relay};
use quorate_ledger::encoding::ids::GroupId;
use tokio::sync::oneshot;

use crate::expected::Expected;
pub(super) use crate::limits::MAX_RESERVATIONS;
use crate::limits::{
    MAX_CIRCUIT_BYTES, MAX_CIRCUIT_DURATION, MAX_CIRCUITS, MAX_CIRCUITS_OF_ONE,
    MAX_MEMBER_CIRCUITS, MAX_MEMBER_CIRCUITS_OF_ONE, MAX_RESERVATIONS_OF_ONE,
};
use crate::swarm::SwarmCommand;
use crate::{LocalMember, Network, NetworkError, Settings, Shared};

/// A place at a relay for anybody ends after this time, unless its node renews it.
const RESERVATION: Duration = Duration::from_secs(3600);
/// The longest time that libp2p can name for a circuit: 136 years.
const UNLIMITED: Duration = Duration::from_secs(u32::MAX as u64);

/// Whose connections a node passes on.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Relaying {
    /// Nobody's.
    Off,
    /// Those between the members of its groups.
    Members,
    /// Anybody's, within limits of time and bytes.
    Anybody,
}

/// A connected node that has proved to be a member of a group.
pub(crate) struct MemberNode {
    pub peer: PeerId,
    pub is_producer: bool,
}

/// How many requests a relay takes at once, and the time after which it takes one more.
type Rate = (NonZeroU32, Duration);

const fn rate(burst: u32, per_second: u64) -> Rate {
    (NonZeroU32::new(burst).expect("not 0"), Duration::from_micros(1_000_000 / per_second))
}

/// Requests of a node for circuits, refused ones included. Enough to redial 100 absent members.
const CIRCUITS_OF_NODE: Rate = rate(256, 50);
/// The same for an IP address, which all nodes behind one NAT share.
const CIRCUITS_OF_ADDRESS: Rate = rate(2048, 500);
/// Requests of a node for a place. It asks at most once a second.
const RESERVATIONS_OF_NODE: Rate = rate(30, 1);
/// The same for an IP address. After a restart of the relay all nodes ask at once.
const RESERVATIONS_OF_ADDRESS: Rate = rate(2 * MAX_RESERVATIONS, 50);

/// Receives the result of a request for a place.
pub(super) type Reserved = oneshot::Sender<Result<(), NetworkError>>;

/// The configuration of this node's relay; `None` if it has none.
pub(super) fn config(settings: &Settings, shared: &Arc<Shared>) -> Option<relay::Config> {
    match settings.relay {
        Relaying::Off => None,
        // A place is only valid with an address of its relay.
        Relaying::Members if settings.listen.is_empty() => None,
        Relaying::Members => Some(for_members(shared)),
        Relaying::Anybody => Some(limits()),
    }
}

/// The limits of a relay that serves only members.
fn for_members(shared: &Arc<Shared>) -> relay::Config {
    let mut config = relay::Config {
        // A connection has one place at most, so the limit on connections bounds them.
        max_reservations: usize::MAX,
        // A node times its renewal by the relay's clock, and would lose its place if their clocks differ.
        reservation_duration: UNLIMITED,
        max_circuits: MAX_MEMBER_CIRCUITS,
        max_circuits_per_peer: MAX_MEMBER_CIRCUITS_OF_ONE,
        // The end of a circuit loses the votes and transfers that are under way, and saves the relay nothing, because
        // the members connect anew. For libp2p, 0 bytes mean no limit.
        max_circuit_duration: UNLIMITED,
        max_circuit_bytes: 0,
        ..limits()
    };
    // Rate limiters are libp2p's only way to refuse a peer. This one comes first, so that a stranger cannot use up the
    // rate of an IP address that it shares with a member.
    for limiters in [&mut config.reservation_rate_limiters, &mut config.circuit_src_rate_limiters] {
        let shared = Arc::clone(shared);
        let is_member = move |peer: PeerId, _: &Multiaddr, _: Instant| shared.is_member_node(&peer);
        limiters.insert(0, Box::new(is_member));
    }
    config
}

/// The limits of a relay that serves anybody.
fn limits() -> relay::Config {
    relay::Config {
        max_reservations: MAX_RESERVATIONS as usize,
        max_reservations_per_peer: MAX_RESERVATIONS_OF_ONE,
        reservation_duration: RESERVATION,
        max_circuits: MAX_CIRCUITS,
        max_circuits_per_peer: MAX_CIRCUITS_OF_ONE,
        max_circuit_duration: MAX_CIRCUIT_DURATION,
        max_circuit_bytes: MAX_CIRCUIT_BYTES,
        reservation_rate_limiters: Vec::new(),
        circuit_src_rate_limiters: Vec::new(),
    }
    .circuit_src_per_peer(CIRCUITS_OF_NODE.0, CIRCUITS_OF_NODE.1)
    .circuit_src_per_ip(CIRCUITS_OF_ADDRESS.0, CIRCUITS_OF_ADDRESS.1)
    .reservation_rate_per_peer(RESERVATIONS_OF_NODE.0, RESERVATIONS_OF_NODE.1)
    .reservation_rate_per_ip(RESERVATIONS_OF_ADDRESS.0, RESERVATIONS_OF_ADDRESS.1)
}

/// The address at which a node can be reached through the relay with this address.
///
/// # Errors
/// If the address does not name the relay's peer.
pub fn relay_of(mut relay: Multiaddr) -> Result<Multiaddr, &'static str> {
    if matches!(relay.iter().last(), Some(Protocol::P2pCircuit)) {
        relay.pop();
    }
    let whole = {
        let parts: Vec<Protocol<'_>> = relay.iter().collect();
        matches!(parts[..], [_, .., Protocol::P2p(_)]) && !parts.contains(&Protocol::P2pCircuit)
    };
    if whole {
        Ok(relay.with(Protocol::P2pCircuit))
    } else {
        Err("expected a relay's address, /ip4/ADDRESS/tcp/PORT/p2p/ID")
    }
}

impl Shared {
    /// The nodes that order a group, as far as this node knows them.
    fn producer_nodes(&self, group: GroupId, local: &LocalMember) -> BTreeSet<PeerId> {
        match self.expected.lock().get(&group) {
            None => BTreeSet::new(),
            Some(Expected::At(nodes)) => nodes.clone(),
            Some(Expected::AllBut(_, producers)) => {
                producers.iter().filter_map(|key| Some(local.table.get(key)?.peer)).collect()
            }
        }
    }

    /// Whether a connected peer has proved to be a member of a group. Anybody can subscribe to a group without a limited
    /// audience, so there only the producers count.
    fn is_member_of(&self, group: GroupId, local: &LocalMember, peer: &PeerId) -> bool {
        if local.door.is_guarded() {
            local.door.admits(peer)
        } else {
            local.peers.contains(peer) && self.producer_nodes(group, local).contains(peer)
        }
    }

    /// Whether a connected peer has proved to be a member of any group of this node.
    pub(crate) fn is_member_node(&self, peer: &PeerId) -> bool {
        self.groups.read().iter().any(|(group, local)| self.is_member_of(*group, local, peer))
    }

    /// The connected members of each group.
    pub(crate) fn member_nodes(&self) -> Vec<(GroupId, Vec<MemberNode>)> {
        let mut all = Vec::new();
        for (group, local) in self.groups.read().iter() {
            let producers = self.producer_nodes(*group, local);
            let members = local.peers.iter().filter(|peer| self.is_member_of(*group, local, peer));
            let nodes = members
                .map(|peer| MemberNode { peer: *peer, is_producer: producers.contains(peer) });
            all.push((*group, nodes.collect()));
        }
        all
    }
}

impl Network {
    /// The relays that have given this node a place.
    #[must_use]
    pub fn places(&self) -> Vec<PeerId> {
        self.shared.places.read().iter().copied().collect()
    }

    /// Reserves a place at a relay, and keeps it as long as the node runs. `address` is made by
    /// [`relay_of`]. Returns when the relay has given the first place or refused it. The node tries on
    /// in any case, and also while the relay cannot be reached.
    ///
    /// # Errors
    /// [`NetworkError::Relay`] if it refuses, [`NetworkError::Stopped`].
    pub async fn reserve(&self, address: Multiaddr) -> Result<(), NetworkError> {
        let (done, wait) = oneshot::channel();
        self.command(SwarmCommand::Reserve(address, Some(done))).await?;
        wait.await.map_err(|_| NetworkError::Stopped)?
    }
}

#[cfg(test)]
mod tests {
    use std::time::{Duration, Instant};

    use super::{limits, relay_of};

    #[test]
    fn a_relay_admits_the_redials_of_nodes_behind_one_nat_but_no_flood() {
        let mut limiters = limits().circuit_src_rate_limiters;
        let nat = "/ip4/192.0.2.1/tcp/1".parse().expect("an address");
        let mut admits =
            |node, now| limiters.iter_mut().all(|limit| limit.try_next(node, &nat, now));
        let nodes = [(); 10].map(|()| libp2p::PeerId::random());
        let mut now = Instant::now();
        for round in 0..20 {
            now += Duration::from_secs(3);
            for node in nodes {
                assert!((0..100).all(|_| admits(node, now)), "round {round}");
            }
        }
        assert!(!(0..1000).all(|_| admits(nodes[0], now)));
    }

    #[test]
    fn a_relay_is_named_by_its_whole_address() {
        let peer = libp2p::PeerId::random();
        let through = format!("/ip4/10.0.0.1/tcp/7002/p2p/{peer}/p2p-circuit");
        let of = |text: &str| relay_of(text.parse().expect("an address")).map(|a| a.to_string());
        assert_eq!(of(&format!("/ip4/10.0.0.1/tcp/7002/p2p/{peer}")), Ok(through.clone()));
        assert_eq!(of(&through), Ok(through.clone()));
        for wrong in [
            "/ip4/10.0.0.1/tcp/7002".to_owned(),
            format!("/p2p/{peer}"),
            format!("{through}/p2p/{peer}"),
        ] {
            assert!(of(&wrong).is_err(), "{wrong}");
        }
    }
}
