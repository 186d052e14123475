//! Makes and opens wraps: a generation of the group's key, encrypted to one member.

use quorate_crypto::cipher::{SymmetricKey, commit};
use quorate_crypto::hash::Digest;
use quorate_crypto::recipient::{self, EncryptKey, EncryptPublicKey, SEAL_TO_OVERHEAD};
use rand_core::CryptoRng;

use crate::chain::generation::Generation;
use crate::encoding::ids::{Address, GroupId};

/// Bytes of a group key that is sealed to one member.
pub const WRAP: usize = SEAL_TO_OVERHEAD + 32;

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
