//! Chooses the addresses that this node announces.
//!
//! A presence item and libp2p's protocols take only a few addresses, and a host of containers listens on many. So the
//! node ranks its addresses, and gives all of these the same first ones.

use libp2p::Multiaddr;
use libp2p::multiaddr::Protocol;

use super::Task;
use crate::circuits::is_relayed;
use crate::is_loopback;
use crate::limits::MAX_ITEM_ADDRESSES;

/// The addresses to announce: first those of the configuration, then the most useful ones of the listeners.
fn ranked(configured: Vec<Multiaddr>, mut listening: Vec<Multiaddr>) -> Vec<Multiaddr> {
    // A peer behind a proxy can only dial TCP.
    let is_tcp = |address: &Multiaddr| address.iter().any(|part| matches!(part, Protocol::Tcp(_)));
    listening.sort_by_key(|address| (is_relayed(address), is_loopback(address), !is_tcp(address)));
    listening.retain(|address| !configured.contains(address));
    configured.into_iter().chain(listening).take(MAX_ITEM_ADDRESSES).collect()
}

impl Task {
    /// Brings the announced addresses up to date with the listeners.
    pub(super) fn listeners_changed(&mut self) {
        let local = Protocol::P2p(*self.swarm.local_peer_id());
        let mut configured = self.settings.external.clone();
        let direct = self.swarm.listeners().filter(|address| !is_relayed(address));
        let mut listening: Vec<Multiaddr> = direct.cloned().collect();
        for (named, offered) in self.relays.announced() {
            configured.push(named.clone().with(local.clone()));
            listening.extend_from_slice(offered);
        }
        self.shared.listen.write().clone_from(&listening);
        let announced = ranked(configured, listening);
        let before = std::mem::replace(&mut *self.shared.announced.write(), announced.clone());
        // libp2p adds the address of each place at a relay by itself.
        let surplus = self.swarm.external_addresses().filter(|it| !announced.contains(it));
        for address in Vec::from_iter(surplus.cloned()) {
            self.swarm.remove_external_address(&address);
        }
        if announced != before {
            // libp2p's protocols name the address first that they have got last.
            for address in announced.into_iter().rev() {
                self.swarm.add_external_address(address);
            }
            self.announce_again();
        }
    }
}
