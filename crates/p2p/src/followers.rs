//! Sends blocks to the members that are no producers, without a copy for each producer.

use std::collections::BTreeSet;
use std::sync::Arc;

use libp2p::PeerId;
use quorate_ledger::encoding::ids::GroupId;
use rand::seq::SliceRandom as _;

use crate::behaviour::MAX_GOSSIP;
use crate::expected::Expected;
use crate::limits::FORWARDERS;
use crate::{Network, spread};

impl Network {
    /// Sends a packet to the group's followers: by stream if this node is connected to all that it knows,
    /// else by gossip, which other nodes pass on. Many followers get it through a few of them.
    pub fn send_to_followers(&self, group: GroupId, packet: Arc<[u8]>) {
        let Some(followers) = self.connected_followers(group) else {
            return self.gossip(group, packet);
        };
        let mut followers = Vec::from_iter(followers);
        let is_forwarded = followers.len() > 2 * FORWARDERS && packet.len() <= MAX_GOSSIP;
        // Each sender draws its own forwarders, so one that fails seldom leaves a follower without the block.
        followers.shuffle(&mut rand::rng());
        let parts = (&*self.shared, &*self.links);
        for peers in followers.chunks(followers.len().div_ceil(FORWARDERS).max(1)) {
            if !(is_forwarded
                && spread::send_through_first(parts, &self.local, (group, peers), &packet))
            {
                peers.iter().for_each(|peer| self.send(group, *peer, Arc::clone(&packet)));
            }
        }
    }

    /// The connected peers that are no producers; `None` if a known follower is not among them.
    fn connected_followers(&self, group: GroupId) -> Option<BTreeSet<PeerId>> {
        let producers = match self.shared.expected.lock().get(&group)? {
            Expected::AllBut(_, present) => Arc::clone(present),
            Expected::At(_) => return None,
        };
        let groups = self.shared.groups.read();
        let local = groups.get(&group)?;
        let mut followers = local.peers.clone();
        for presence in local.table.iter().filter(|presence| presence.peer != self.local) {
            if producers.contains(&presence.member) {
                followers.remove(&presence.peer);
            } else if !local.peers.contains(&presence.peer) {
                return None;
            }
        }
        Some(followers)
    }
}
