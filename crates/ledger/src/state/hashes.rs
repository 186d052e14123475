//! The hashes of the state tree.
//!
//! The tree is the sparse Merkle tree of Diem, with the domains of the crate `jmt`, so both give the
//! same roots. The bits of a key's hash lead from the root to its leaf. A subtree without leaves
//! has the hash [`EMPTY`], and a subtree with one leaf has the hash of that leaf.

use quorate_crypto::hash::{Digest, Messages, sha256, sha256_concat};

use crate::mutants::{Mutant, mutated};

/// The hash of a subtree without leaves.
pub(super) const EMPTY: Digest = Digest(*b"SPARSE_MERKLE_PLACEHOLDER_HASH__");

/// The position of a key in the tree.
pub(crate) fn key_hash(map: &str, key: &[u8]) -> Digest {
    sha256_concat(&[&length_of(map), map.as_bytes(), key])
}

/// The [`key_hash`] of each of many keys.
pub(crate) fn key_hashes<'a>(
    names: impl ExactSizeIterator<Item = (&'a str, &'a [u8])>,
) -> Vec<Digest> {
    let mut messages = Messages::with_capacity(names.len(), 64);
    names.for_each(|(map, key)| messages.push(&[&length_of(map), map.as_bytes(), key]));
    messages.take_digests()
}

fn length_of(map: &str) -> [u8; 4] {
    let length = u32::try_from(map.len()).unwrap_or(u32::MAX);
    if mutated(Mutant::StateNamesJoined) { 0 } else { length }.to_be_bytes()
}

/// The hash of a subtree with at least two leaves.
pub(super) fn node_hash(left: &Digest, right: &Digest) -> Digest {
    sha256_concat(&node_parts(left, right))
}

/// What [`node_hash`] hashes. The spelling of the domain is that of `jmt`.
pub(super) const fn node_parts<'a>(left: &'a Digest, right: &'a Digest) -> [&'a [u8]; 3] {
    [b"JMT::IntrnalNode", &left.0, &right.0]
}

/// Whether the path of a key turns right at `depth`. The root has depth 0.
pub(super) const fn turns_right(key: &Digest, depth: usize) -> bool {
    key.0[depth / 8] & (0x80 >> (depth % 8)) != 0
}

/// An entry of the state, as the tree has it.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Leaf {
    /// Hash of the map's name and the key.
    pub key: Digest,
    /// Hash of the value.
    pub value: Digest,
}

impl Leaf {
    /// The leaf of an entry.
    #[must_use]
    pub fn of(map: &str, key: &[u8], value: &[u8]) -> Self {
        Self { key: key_hash(map, key), value: sha256(value) }
    }

    pub(super) fn hash(&self) -> Digest {
        sha256_concat(&self.parts())
    }

    /// What [`Self::hash`] hashes.
    pub(super) const fn parts(&self) -> [&[u8]; 3] {
        [b"JMT::LeafNode", &self.key.0, &self.value.0]
    }
}
