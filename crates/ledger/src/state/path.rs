//! The hashes of the state tree, and the paths that prove a value or its absence.
//!
//! The tree is the sparse Merkle tree of Diem, with the domains of the crate `jmt`, so both give the
//! same roots. The bits of a key's hash lead from the root to its leaf. A subtree without leaves
//! has the hash [`EMPTY`], and a subtree with one leaf has the hash of that leaf.

use quorate_crypto::hash::{Digest, sha256, sha256_concat};

use super::Value;
use crate::codec::{Canonical, CodecError, Reader, Writer};
use crate::limits::{MAX_STATE_PATH, MAX_VALUE};
use crate::mutants::{Mutant, mutated};

/// The hash of a subtree without leaves.
pub(super) const EMPTY: Digest = Digest(*b"SPARSE_MERKLE_PLACEHOLDER_HASH__");

/// The position of a key in the tree.
pub(crate) fn key_hash(map: &str, key: &[u8]) -> Digest {
    let length = u32::try_from(map.len()).unwrap_or(u32::MAX);
    let length = if mutated(Mutant::StateNamesJoined) { 0 } else { length };
    sha256_concat(&[&length.to_be_bytes(), map.as_bytes(), key])
}

/// The hash of a subtree with at least two leaves. The spelling of the domain is that of `jmt`.
pub(super) fn node_hash(left: &Digest, right: &Digest) -> Digest {
    sha256_concat(&[b"JMT::IntrnalNode", &left.0, &right.0])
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
        sha256_concat(&[b"JMT::LeafNode", &self.key.0, &self.value.0])
    }
}

/// What the path of a key leads to.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum PathEnd {
    /// A subtree without leaves: the key has no value.
    Empty,
    /// The key's leaf, with this value.
    Value(Value),
    /// A subtree whose only leaf belongs to another key: the key has no value.
    Other(Leaf),
}

/// The path of a key in the state tree.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct StatePath {
    /// What the path leads to.
    pub end: PathEnd,
    /// The hashes beside the path, from its end up to the root.
    pub siblings: Vec<Digest>,
}

impl StatePath {
    /// The root of the tree in which `key` of `map` has this path. `None` if no tree can give the
    /// key such a path.
    #[must_use]
    pub fn root(&self, map: &str, key: &[u8]) -> Option<Digest> {
        let (key, length) = (key_hash(map, key), self.siblings.len());
        if length > MAX_STATE_PATH {
            return None;
        }
        let end = match &self.end {
            PathEnd::Empty => EMPTY,
            PathEnd::Value(value) => Leaf { key, value: sha256(value) }.hash(),
            PathEnd::Other(leaf) => {
                let is_own = leaf.key == key && !mutated(Mutant::ProofOwnLeafIsOther);
                let differs = |depth| turns_right(&leaf.key, depth) != turns_right(&key, depth);
                if is_own || (0..length).any(differs) {
                    return None;
                }
                leaf.hash()
            }
        };
        let steps = self.siblings.iter().zip((0..length).rev());
        Some(steps.fold(end, |hash, (sibling, depth)| {
            if turns_right(&key, depth) {
                node_hash(sibling, &hash)
            } else {
                node_hash(&hash, sibling)
            }
        }))
    }
}

impl Canonical for StatePath {
    const MAX_BYTES: usize = 1 + 1 + 4 + MAX_VALUE + 4 + 32 * MAX_STATE_PATH;

    fn write(&self, writer: &mut Writer) {
        match &self.end {
            PathEnd::Empty => writer.u8(0),
            PathEnd::Value(value) => {
                writer.u8(1);
                writer.bytes(value);
            }
            PathEnd::Other(leaf) => {
                writer.u8(2);
                leaf.key.write(writer);
                leaf.value.write(writer);
            }
        }
        writer.list(&self.siblings, |writer, sibling| sibling.write(writer));
    }

    fn read(reader: &mut Reader<'_>) -> Result<Self, CodecError> {
        let end = match reader.u8()? {
            0 => PathEnd::Empty,
            1 => PathEnd::Value(reader.bytes("value", MAX_VALUE)?.into()),
            2 => PathEnd::Other(Leaf { key: Digest::read(reader)?, value: Digest::read(reader)? }),
            _ => return Err(CodecError::Invalid("end of the path")),
        };
        Ok(Self { end, siblings: reader.list("path", MAX_STATE_PATH, Digest::read)? })
    }
}
