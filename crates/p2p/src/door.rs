//! Which peers take part in a group: those that its [`Audience`] admits by their [`Credential`].
//!
//! The group names its audience. A peer's credential is the presence item that it sends about itself, with a
//! [`key_proof`] beside it. A node adds that proof if its audience is limited, or if the peer has sent one. So the items of
//! older groups have none, and a node that does not know the group's format yet is still admitted.

use std::collections::{BTreeMap, BTreeSet};

use libp2p::PeerId;
use quorate_crypto::cipher::SymmetricKey;
use quorate_crypto::hash::sha256;
use quorate_crypto::member::MemberPublicKey;
use quorate_ledger::encoding::ids::GroupId;
use quorate_ledger::governance::audience::{Audience, Credential, key_proof};

use crate::presence::Presence;
use crate::swarm::SwarmCommand;
use crate::{LocalMember, Network, Shared};

/// What a group has told the network.
#[derive(Clone, Default)]
pub(crate) struct Rule {
    pub audience: Audience,
    /// [`Audience::tag`].
    pub tag: [u8; 8],
    /// The seed's cipher key. `cft` groups name none.
    key: Option<SymmetricKey>,
}

/// The peers that want to take part in a group, and what they have proved.
#[derive(Default)]
pub(crate) struct Door {
    pub rule: Rule,
    /// The connected peers that have subscribed to the group's topic.
    pub subscribers: BTreeSet<PeerId>,
    /// Only connected peers stay in this map, so the limit on connections bounds it.
    shown: BTreeMap<PeerId, (Credential, Presence)>,
    /// The key in the item that each connected peer has sent about itself, also without a proof.
    keys: BTreeMap<PeerId, MemberPublicKey>,
    /// The peers that were admitted after they had subscribed, until the swarm has told the group.
    admitted: BTreeSet<PeerId>,
    /// Whether the subscribers have yet to get this node's proof, which asks for theirs.
    owes_proof: bool,
}

impl Door {
    /// Whether the audience is limited.
    pub fn is_guarded(&self) -> bool {
        self.rule.audience != Audience::Anybody
    }

    pub fn credential(&self, peer: &PeerId) -> Option<Credential> {
        self.shown.get(peer).map(|(credential, _)| *credential)
    }

    pub fn admits(&self, peer: &PeerId) -> bool {
        self.rule.audience.admits(self.credential(peer))
    }

    /// The proof that this node, `local`, adds to its item for a peer.
    pub fn proof_for(&self, group: GroupId, local: &PeerId, peer: &PeerId) -> Option<[u8; 32]> {
        let key = self.rule.key.as_ref()?;
        (self.is_guarded() || self.shown.contains_key(peer))
            .then(|| key_proof(key, group, &local.to_bytes()))
    }

    /// The subscribers that have the key, although the audience does not admit them.
    pub fn strange_key_holders(&self) -> impl Iterator<Item = &PeerId> {
        let has_key = |peer| self.credential(peer).is_some_and(|credential| credential.has_key);
        self.subscribers.iter().filter(move |peer| has_key(peer) && !self.admits(peer))
    }

    /// Drops what peers have shown that are not connected any more.
    pub fn keep(&mut self, is_connected: impl Fn(&PeerId) -> bool) {
        self.shown.retain(|peer, _| is_connected(peer));
        self.keys.retain(|peer, _| is_connected(peer));
    }

    /// Takes what the swarm has to do: the subscribers that need this node's proof, and the items of admitted peers.
    pub fn take_news(&mut self) -> (Vec<PeerId>, Vec<Presence>) {
        let owed = std::mem::take(&mut self.owes_proof);
        let owed = self.subscribers.iter().filter(|_| owed).copied().collect();
        let admitted = std::mem::take(&mut self.admitted);
        let items = admitted.iter().filter_map(|peer| self.shown.get(peer));
        (owed, items.map(|(_, item)| item.clone()).collect())
    }
}

impl LocalMember {
    /// Makes a peer one of [`LocalMember::peers`], or takes it out. Returns whether it is new there.
    pub(crate) fn judge(&mut self, peer: PeerId) -> bool {
        if self.door.subscribers.contains(&peer) && self.door.admits(&peer) {
            self.peers.insert(peer)
        } else {
            self.peers.remove(&peer);
            false
        }
    }

    fn judge_again(&mut self, peer: PeerId) {
        if self.judge(peer) {
            self.door.admitted.insert(peer);
        }
    }
}

/// What follows from an item that a peer has sent about itself.
pub(crate) struct Shown {
    pub is_admitted: bool,
    /// Whether the peer waits for this node's proof.
    pub asks_for_proof: bool,
}

impl Shared {
    /// Notes the credential of a peer. `None` if this node is not in the group.
    pub(crate) fn show(&self, item: &Presence, proof: Option<&[u8]>) -> Option<Shown> {
        let mut groups = self.groups.write();
        let (member, peer) = (groups.get_mut(&item.group)?, item.peer);
        member.door.keys.insert(peer, item.member);
        let mut asks_for_proof = false;
        if let (Some(proof), Some(key)) = (proof, &member.door.rule.key) {
            // Comparing hashes takes a time that tells nothing about the right proof.
            let has_key = sha256(proof) == sha256(&key_proof(key, item.group, &peer.to_bytes()));
            let credential = Credential { member: item.member, has_key };
            let is_first = member.door.shown.insert(peer, (credential, item.clone())).is_none();
            asks_for_proof = is_first && !member.door.is_guarded();
            member.judge_again(peer);
        }
        Some(Shown { is_admitted: member.door.admits(&peer), asks_for_proof })
    }
}

impl Network {
    /// Names the peers that take part in a group, also before [`Network::join`]. When this returns, no other peer gets
    /// what the group sends, except by [`Network::send_to_peer`].
    pub fn set_audience(&self, group: GroupId, cipher_key: &SymmetricKey, audience: Audience) {
        let rule = Rule { tag: audience.tag(), audience, key: Some(cipher_key.clone()) };
        let mut groups = self.shared.groups.write();
        self.shared.rules.lock().insert(group, rule.clone());
        let Some(member) = groups.get_mut(&group) else { return };
        member.table.retain(|key| rule.audience.lists(key));
        member.door.owes_proof |= !member.door.is_guarded() && rule.audience != Audience::Anybody;
        member.door.rule = rule;
        for peer in member.door.subscribers.clone() {
            member.judge_again(peer);
        }
        drop(groups);
        self.try_command(SwarmCommand::Door(group));
    }

    /// The member's key that a connected peer has shown itself. [`Self::member_at`] also believes gossip, in which any
    /// key can claim to be at any peer.
    #[must_use]
    pub fn key_shown_by(&self, group: GroupId, peer: &[u8]) -> Option<MemberPublicKey> {
        let peer = PeerId::from_bytes(peer).ok()?;
        self.shared.groups.read().get(&group)?.door.keys.get(&peer).copied()
    }

    /// What a connected peer has proved in a group.
    #[must_use]
    pub fn credential(&self, group: GroupId, peer: &PeerId) -> Option<Credential> {
        self.shared.groups.read().get(&group)?.door.credential(peer)
    }
}
