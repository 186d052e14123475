//! Whom the nodes of a group serve, gossip to and hear, and what a peer proves to be among them.
//!
//! A replica derives the [`Audience`] from its certified state. The network collects each peer's [`Credential`].

use std::collections::BTreeSet;
use std::sync::Arc;

use quorate_crypto::cipher::SymmetricKey;
use quorate_crypto::hash::Hasher;
use quorate_crypto::mac::MacKey;
use quorate_crypto::member::MemberPublicKey;

use crate::encoding::ids::GroupId;

/// What a peer has proved on its own connection.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Credential {
    /// The member key that has signed the peer's id.
    pub member: MemberPublicKey,
    /// Whether the peer's [`key_proof`] is right.
    pub has_key: bool,
}

/// Shows that the node with this peer id has the seed's cipher key. It is of no use to a node with another id.
#[must_use]
pub fn key_proof(cipher_key: &SymmetricKey, group: GroupId, peer: &[u8]) -> [u8; 32] {
    MacKey::new(cipher_key.as_bytes()).derive("peer", &[group.0.as_bytes(), peer])
}

/// The peers that take part in a group.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub enum Audience {
    /// Every peer: formats 1 to 4, and `cft` groups.
    #[default]
    Anybody,
    /// The peers that have the cipher key: an open group of format 5.
    KeyHolders,
    /// The peers that have the cipher key and one of these member keys: a closed group.
    Members(Arc<BTreeSet<MemberPublicKey>>),
}

impl Audience {
    /// Whether a peer with this credential takes part.
    #[must_use]
    pub fn admits(&self, credential: Option<Credential>) -> bool {
        *self == Self::Anybody || credential.is_some_and(|it| it.has_key && self.lists(&it.member))
    }

    /// Whether a peer can take part with this member key.
    #[must_use]
    pub fn lists(&self, member: &MemberPublicKey) -> bool {
        match self {
            Self::Anybody | Self::KeyHolders => true,
            Self::Members(members) => members.contains(member),
        }
    }

    /// A short hash by which two nodes tell whether they have the same audience.
    #[must_use]
    pub fn tag(&self) -> [u8; 8] {
        let hasher = Hasher::new("quorate.audience.v5");
        let hasher = match self {
            Self::Anybody => hasher.u64(0),
            Self::KeyHolders => hasher.u64(1),
            Self::Members(members) => {
                members.iter().fold(hasher.u64(2), |hasher, key| hasher.field(key.as_bytes()))
            }
        };
        let digest = hasher.finish();
        std::array::from_fn(|place| digest.0[place])
    }
}
