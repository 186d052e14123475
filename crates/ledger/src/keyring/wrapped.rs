//! Makes and opens wraps: a generation of the group's key, encrypted to one member.

use std::collections::BTreeMap;

use quorate_crypto::cipher::{SymmetricKey, commit};
use quorate_crypto::hash::Digest;
use quorate_crypto::recipient::{self, EncryptKey, EncryptPublicKey};
use rand_core::CryptoRng;

use super::Generation;
use crate::govern::{self, Act, Address, Member, WRAP, WrappedKey};
use crate::ids::GroupId;
use crate::state::Maps;

/// A generation's key, encrypted to one member.
pub type Wrap = [u8; WRAP];

fn associated(group: GroupId, generation: Generation) -> Vec<u8> {
    [&group.0.as_bytes()[..], &generation.to_array()].concat()
}

/// Encrypts the key of a generation to one member.
///
/// # Panics
/// Never: a key has 32 bytes.
#[must_use]
pub fn wrap(
    rng: &mut impl CryptoRng,
    (group, generation): (GroupId, Generation),
    key: &SymmetricKey,
    to: &EncryptPublicKey,
) -> Wrap {
    let sealed = recipient::seal_to(rng, to, &associated(group, generation), key.as_bytes());
    sealed.try_into().expect("a key has 32 bytes")
}

/// A member of a group, with the key that opens its wraps.
#[derive(Clone, Debug)]
pub struct Recipient {
    /// The group.
    pub group: GroupId,
    /// The address of the member's key.
    pub address: Address,
    /// The member's X25519 key.
    pub key: EncryptKey,
}

impl Recipient {
    /// The key in a wrap, if it is the one with this commitment. Anybody can make a wrap of any other.
    #[must_use]
    pub fn unwrap(
        &self,
        generation: Generation,
        commitment: &Digest,
        wrap: &Wrap,
    ) -> Option<SymmetricKey> {
        let plain = recipient::open_sealed(&self.key, &associated(self.group, generation), wrap);
        SymmetricKey::from_slice(&plain.ok()?).filter(|key| commit(key) == *commitment)
    }
}

/// Why a member does not get a generation from its wrap.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum WrapError {
    /// There is no wrap for the member.
    #[error("it is not wrapped for this member")]
    Missing,
    /// The wrap does not open, or has another key than the commitment.
    #[error("its wrap for this member does not have the key that it commits to")]
    Wrong,
}

impl WrappedKey {
    /// Draws the key of a generation, and wraps it for these members. The maker gets it from its own wrap, as all do.
    #[must_use]
    pub fn make(
        rng: &mut impl CryptoRng,
        group: GroupId,
        generation: Generation,
        members: &BTreeMap<Address, EncryptPublicKey>,
    ) -> Self {
        let key = SymmetricKey::generate(rng);
        let wrapped =
            members.iter().map(|(who, to)| (*who, wrap(rng, (group, generation), &key, to)));
        Self { commitment: commit(&key), wraps: wrapped.collect() }
    }

    /// The key, from the wrap of one member. Only that member can tell whether its wrap is good.
    pub fn open(
        &self,
        generation: Generation,
        member: &Recipient,
    ) -> Result<SymmetricKey, WrapError> {
        let own = self.wraps.iter().find(|(address, _)| *address == member.address);
        let (_, wrap) = own.ok_or(WrapError::Missing)?;
        member.unwrap(generation, &self.commitment, wrap).ok_or(WrapError::Wrong)
    }
}

/// The act that makes the next generation, for exactly the members that remain after `earlier`. These are the acts
/// before it in its proposal.
#[must_use]
pub fn next_key(
    rng: &mut impl CryptoRng,
    group: GroupId,
    state: &dyn Maps,
    earlier: &[Act],
) -> Act {
    let holder = |member: &Member| {
        member.encrypt_key.filter(|_| member.holds_keys()).map(|to| (member.key.address(), to))
    };
    let mut members: BTreeMap<_, _> = govern::members(state).filter_map(|it| holder(&it)).collect();
    for act in earlier {
        match act {
            Act::Admit(member) => members.extend(holder(member)),
            Act::Remove(address) => members.retain(|other, _| other != address),
            _ => {}
        }
    }
    let generation = govern::newest_generation(state).saturating_add(1);
    Act::NewKey { generation, key: WrappedKey::make(rng, group, Generation(generation), &members) }
}
