//! Merkle trees of RFC 6962: leaves and nodes hashed in different domains, unbalanced.
//!
//! `leaf = SHA-256(0x00 || bytes)`, `node = SHA-256(0x01 || left || right)`; a level with an odd
//! number of nodes hands its last one up unchanged. Used for the trxs of a block and for the shards
//! of reliable broadcast, so leaves may be long: each is hashed exactly once.

use quorate_crypto::hash::{Digest, Messages, sha256, sha256_concat};

pub use crate::encoding::limits::MAX_PATH;

const LEAF: &[u8] = &[0];
const NODE: &[u8] = &[1];

/// Hash of a leaf.
#[must_use]
pub fn leaf_hash(leaf: &[u8]) -> Digest {
    sha256_concat(&[LEAF, leaf])
}

/// Hash of an inner node.
#[must_use]
pub fn node_hash(left: &Digest, right: &Digest) -> Digest {
    sha256_concat(&[NODE, &left.0, &right.0])
}

/// A tree with all its nodes.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct MerkleTree {
    /// Leaf hashes first, the root's level last; empty for the empty tree.
    levels: Vec<Vec<Digest>>,
}

impl MerkleTree {
    /// The tree over `leaves` in their order.
    #[must_use]
    pub fn from_leaves<I>(leaves: I) -> Self
    where
        I: IntoIterator,
        I::Item: AsRef<[u8]>,
    {
        let leaves = leaves.into_iter();
        let mut messages = Messages::with_capacity(leaves.size_hint().0, 128);
        leaves.for_each(|leaf| messages.push(&[LEAF, leaf.as_ref()]));
        Self::from_leaf_hashes(messages.take_digests())
    }

    /// The tree over leaves hashed already with [`leaf_hash`].
    #[must_use]
    pub fn from_leaf_hashes(hashes: Vec<Digest>) -> Self {
        let mut messages = Messages::with_capacity(hashes.len() / 2, NODE.len() + 2 * 32);
        let (mut levels, mut level) = (Vec::new(), hashes);
        while level.len() > 1 {
            let (pairs, alone) = level.as_chunks();
            pairs.iter().for_each(|[left, right]| messages.push(&[NODE, &left.0, &right.0]));
            let above = messages.drain().chain(alone.iter().copied()).collect();
            levels.push(std::mem::replace(&mut level, above));
        }
        if !level.is_empty() {
            levels.push(level);
        }
        Self { levels }
    }

    /// Number of leaves.
    #[must_use]
    pub fn len(&self) -> usize {
        self.levels.first().map_or(0, Vec::len)
    }

    /// Whether there are no leaves.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.levels.is_empty()
    }

    /// The root; SHA-256 of nothing for the empty tree, as in RFC 6962.
    #[must_use]
    pub fn root(&self) -> Digest {
        self.levels.last().map_or_else(|| sha256(&[]), |top| top[0])
    }

    /// The siblings from leaf `index` up to the root; `None` if there is no such leaf.
    #[must_use]
    pub fn proof(&self, index: usize) -> Option<Vec<Digest>> {
        if index >= self.len() {
            return None;
        }
        let mut position = index;
        let mut path = Vec::new();
        for level in &self.levels {
            path.extend(level.get(position ^ 1));
            position >>= 1;
        }
        Some(path)
    }
}

/// Whether `leaf` is leaf number `index` of `count` in the tree with this `root`. The path must have
/// exactly the length that place has.
#[must_use]
pub fn verify(root: &Digest, leaf: &[u8], index: usize, count: usize, path: &[Digest]) -> bool {
    verify_hash(root, leaf_hash(leaf), index, count, path)
}

/// [`verify`] for a leaf hashed already with [`leaf_hash`].
#[must_use]
pub fn verify_hash(
    root: &Digest,
    leaf: Digest,
    index: usize,
    count: usize,
    path: &[Digest],
) -> bool {
    root_from(leaf, index, count, path) == Some(*root)
}

/// The root to which a path leads from a hashed leaf; `None` if the path does not fit that place.
#[must_use]
pub fn root_from(leaf: Digest, index: usize, count: usize, path: &[Digest]) -> Option<Digest> {
    root_from_by(leaf, index, count, path, node_hash)
}

/// [`root_from`] for a caller that may know some nodes. `parent` must return what [`node_hash`] does.
pub(crate) fn root_from_by(
    leaf: Digest,
    index: usize,
    count: usize,
    path: &[Digest],
    mut parent: impl FnMut(&Digest, &Digest) -> Digest,
) -> Option<Digest> {
    if index >= count {
        return None;
    }
    let (mut position, mut last, mut hash) = (index, count - 1, leaf);
    let mut siblings = path.iter();
    while last > 0 {
        // The last node of an odd level has no sibling and goes up unchanged.
        if position != last || position & 1 == 1 {
            let sibling = siblings.next()?;
            hash = if position & 1 == 1 { parent(sibling, &hash) } else { parent(&hash, sibling) };
        }
        position >>= 1;
        last >>= 1;
    }
    siblings.next().is_none().then_some(hash)
}

#[cfg(test)]
mod tests;
