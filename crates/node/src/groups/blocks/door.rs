//! Tells the network whom the group serves, and limits what other peers can put into the group's queues.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::{Duration, Instant};

use arc_swap::ArcSwap;
use libp2p::PeerId;
use parking_lot::Mutex;
use quorate_crypto::cipher::SymmetricKey;
use quorate_ledger::chain::invitation::InvitationTicket;
use quorate_ledger::governance::Join;
use quorate_ledger::governance::audience::{Audience, Credential};
use quorate_replica::api::Ticket;
use quorate_replica::blocks::admission::Admission;
use quorate_replica::blocks::api::{Command, Input};
use quorate_replica::blocks::wire::{self, Inbound, Knock};

use super::BlockWorker;
use crate::groups::peer_ref;
use crate::keystore::GroupKeys;
use crate::limits::{MAX_KEYLESS_PACKET, MAX_OUTSIDER_PACKETS};

/// A copy of the replica's audience, for the threads that check packets. The replica decides again in its turn.
pub(crate) struct Door {
    /// The seed's key, which peers prove.
    cipher_key: SymmetricKey,
    audience: ArcSwap<Audience>,
    /// When the present second began, and the packets of each outsider in it.
    outsiders: Mutex<(Option<Instant>, BTreeMap<PeerId, usize>)>,
}

impl Door {
    pub fn new(cipher_key: SymmetricKey) -> Self {
        Self { cipher_key, audience: ArcSwap::default(), outsiders: Mutex::default() }
    }

    pub fn audience(&self) -> Arc<Audience> {
        self.audience.load_full()
    }

    /// Whether a packet is worth a check.
    pub fn lets_in(
        &self,
        now: Instant,
        peer: PeerId,
        credential: Option<Credential>,
        packet: &[u8],
    ) -> bool {
        // A producer's frames may arrive before its credential. A false one counts against its sender.
        if self.audience.load().admits(credential) || wire::is_frame(packet) {
            return true;
        }
        let has_key = credential.is_some_and(|credential| credential.has_key);
        if wire::is_bundle(packet) || (!has_key && packet.len() > MAX_KEYLESS_PACKET) {
            return false;
        }
        let (since, counts) = &mut *self.outsiders.lock();
        if since.is_none_or(|since| now >= since + Duration::from_secs(1)) {
            (*since, *counts) = (Some(now), BTreeMap::new());
        }
        let count = counts.entry(peer).or_default();
        *count += 1;
        *count <= MAX_OUTSIDER_PACKETS
    }
}

impl BlockWorker {
    /// Brings the audience of the network up to the replica's. With `is_first` the network has none yet.
    pub(super) fn publish_audience(&self, is_first: bool) {
        let audience = self.driver.replica().audience();
        if is_first || **self.port.door.audience.load() != audience {
            self.port.door.audience.store(Arc::new(audience.clone()));
            self.tell_former_members(&audience);
            self.network.set_audience(self.group, &self.port.door.cipher_key, audience);
        }
    }

    /// Lets the replica answer the peers that a closed group serves no more as if they had asked. They would otherwise
    /// learn of it only at their next poll.
    fn tell_former_members(&self, audience: &Audience) {
        let Audience::Members(_) = audience else { return };
        for peer in self.network.group_peers(self.group) {
            let credential = self.network.credential(self.group, &peer);
            if !audience.admits(credential) {
                self.port
                    .packet(Input::Shown(peer_ref(peer), credential, Inbound::FetchGenesis), 0);
            }
        }
    }

    /// Lets the replica knock with an invitation.
    pub(super) fn join_with(&mut self, ticket: &InvitationTicket, keys: &GroupKeys) {
        let join = Join::sign(self.group, &ticket.secret, &keys.member, keys.encrypt.public());
        let knock = Box::new(Knock { join, proposal: ticket.proposal });
        // No caller has this ticket.
        let command = Input::Command(Ticket(0), Command::Join { knock, expiry: ticket.expiry });
        let turn = self.driver.recorded_turn(&mut self.timer.env, vec![command]);
        self.dispatch(turn);
    }

    /// Logs a change of the status.
    pub(super) fn tell_admission(&self, admission: Option<&Admission>) {
        match admission {
            Some(why) if why.has_failed() => tracing::warn!(group = %self.group, "{why}"),
            Some(step) => tracing::info!(group = %self.group, "{step}"),
            None => {}
        }
    }
}

#[cfg(test)]
mod tests {
    use quorate_crypto::member::MemberKey;
    use quorate_ledger::encoding::ids::{BlockId, GroupId};

    use super::*;

    #[test]
    fn an_outsider_has_a_limit_of_its_own_and_sends_no_trxs() {
        let (door, group) = (Door::new(SymmetricKey([1; 32])), GroupId(uuid::Uuid::nil()));
        let [member, other] = [1, 2].map(|n| MemberKey::from_bytes(&[n; 32]).unwrap().public());
        door.audience.store(Arc::new(Audience::Members(Arc::new([member].into()))));
        let now = Instant::now();
        let lets_in = |peer, member, has_key, packet: &wire::Packet| {
            door.lets_in(now, peer, Some(Credential { member, has_key }), packet.bytes())
        };
        let (question, trxs) = (wire::encode_fetch_genesis(&group), wire::encode_trxs(&group, &[]));
        let large = wire::encode_segment(&group, BlockId(1), 0, &[0; MAX_KEYLESS_PACKET]);
        let [first, second] = [(); 2].map(|()| PeerId::random());
        let taken =
            (0..2 * MAX_OUTSIDER_PACKETS).filter(|_| lets_in(first, other, true, &question));
        assert_eq!(taken.count(), MAX_OUTSIDER_PACKETS);
        assert!(lets_in(first, member, true, &trxs) && lets_in(second, other, true, &large));
        assert!(!lets_in(second, other, true, &trxs) && !lets_in(second, member, false, &large));
    }
}
