//! The generations of a group's key.
//!
//! Generation 0 is the cipher key of the seed. From block format 5 on the owners can make further ones, each
//! [wrapped](crate::governance::WrappedKey) for the members that remain. The state says which there are, and from which block on each is
//! in force. A [`KeyRing`](crate::chain::keyring::KeyRing) has those that one party holds.

use std::borrow::Cow;
use std::fmt;

use quorate_crypto::cipher::SymmetricKey;
use quorate_crypto::mac::MacKey;
use serde::{Deserialize, Serialize};

use crate::encoding::codec::{Canonical, CodecError, Reader, Writer};

/// The number of a group's key.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, Default, Serialize, Deserialize)]
#[serde(transparent)]
pub struct Generation(pub u32);

impl Generation {
    /// That of the seed's cipher key.
    pub const SEED: Self = Self(0);

    /// Its bytes, which are also its key in [`KEYS`](crate::governance::maps::KEYS) and [`GENERATIONS`](crate::governance::maps::GENERATIONS).
    #[must_use]
    pub const fn to_array(self) -> [u8; 4] {
        self.0.to_be_bytes()
    }

    /// The generation with which `bytes` begin, and the rest.
    pub(crate) fn split(bytes: &[u8]) -> Option<(Self, &[u8])> {
        bytes.split_first_chunk().map(|(number, rest)| (Self(u32::from_be_bytes(*number)), rest))
    }
}

impl fmt::Display for Generation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(f)
    }
}

impl Canonical for Generation {
    const MAX_BYTES: usize = 1 + 4;

    fn write(&self, writer: &mut Writer) {
        writer.u32(self.0);
    }

    fn read(reader: &mut Reader<'_>) -> Result<Self, CodecError> {
        reader.u32().map(Self)
    }
}

/// The keys with which a block is executed or read. A [`SymmetricKey`] alone is a group that has only generation 0.
pub trait Generations: fmt::Debug + Sync {
    /// The key of a generation, if it is held.
    fn key(&self, generation: Generation) -> Option<&SymmetricKey>;

    /// That key, ready to derive the keys of values.
    fn deriving(&self, generation: Generation) -> Option<Cow<'_, MacKey>> {
        self.key(generation).map(|key| Cow::Owned(MacKey::new(&key.0)))
    }

    /// The generation under which the block is sealed.
    fn in_force(&self) -> Generation;

    /// The key of that generation, if it is held.
    fn key_in_force(&self) -> Option<&SymmetricKey> {
        self.key(self.in_force())
    }
}

impl Generations for SymmetricKey {
    fn key(&self, generation: Generation) -> Option<&SymmetricKey> {
        (generation == Generation::SEED).then_some(self)
    }

    fn in_force(&self) -> Generation {
        Generation::SEED
    }
}

/// The key in force, for code that executes a block.
///
/// # Panics
/// If it is not held. Nobody executes a block before it has all keys.
pub(crate) fn sealing_key(keys: &dyn Generations) -> &SymmetricKey {
    keys.key_in_force().expect("a block is executed only with its key")
}
