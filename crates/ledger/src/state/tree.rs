//! The Merkle tree over a state, in memory. `path.rs` defines its hashes.
//!
//! A tree never changes. [`StateTree::after`] makes a second one that shares all untouched subtrees
//! with the first, so a block can wait for its certificate beside the certified state. It hashes
//! each changed node once, however many writes lie below it.

mod part;

use std::fmt;
use std::hint::black_box;
use std::sync::Arc;

use quorate_crypto::hash::{Digest, sha256};
use smallvec::SmallVec;

use super::path::{EMPTY, Leaf, PathEnd, StatePath, key_hash, node_hash, turns_right};
use super::{State, WriteSet};
use crate::block::BlockHeader;
use crate::ids::BlockId;
use crate::mutants::{Mutant, mutated};

/// A subtree with at most this many leaves stores no inner nodes. Four saves three quarters of all
/// nodes, and costs a write about two more hashes. The root does not depend on this number.
const BUCKET: usize = 4;

/// Number of paths that an update loads together. Their nodes fit the processor's first cache.
const PRELOADED: usize = 32;

/// The hash of a key, and that of its new value or `None` for a delete.
type Change = (Digest, Option<Digest>);

/// The Merkle tree over all maps of a state. Its root depends on the entries alone, not on the
/// writes that have led to them. Cloning takes constant time.
#[derive(Clone)]
pub struct StateTree(Subtree);

/// A state is not the one that a block's header names.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[error("the state does not have the root that the header of block {0} names")]
pub struct WrongState(pub BlockId);

impl StateTree {
    /// Builds the tree of a state, with about 4.5 hashes for each entry.
    #[must_use]
    pub fn of(state: &State) -> Self {
        // One part for each first byte of a key's hash. A part fits the processor's cache, and the
        // tree reuses its memory. The capacity is 7 % above the mean size.
        let capacity = state.entries() / 240;
        let mut parts: Vec<Vec<Change>> = (0..256).map(|_| Vec::with_capacity(capacity)).collect();
        let mut add =
            |leaf: Leaf| parts[usize::from(leaf.key.0[0])].push((leaf.key, Some(leaf.value)));
        for (map, key, entry) in state.all_entries() {
            add(Leaf { key: key_hash(map, key), value: entry.hash() });
        }
        for map in state.maps().filter(|_| !state.has_entries()) {
            state.iter(map).for_each(|(key, value)| add(Leaf::of(map, key, value)));
        }
        parts.into_iter().fold(Self(Subtree::of(&[], 0)), |tree, part| tree.changed(part))
    }

    /// Builds the tree of the state after a block, and compares its root with the block's header.
    /// Returns `None`, and checks nothing, if the header's format has no state root.
    ///
    /// # Errors
    /// [`WrongState`] if the roots differ.
    pub fn checked(state: &State, header: &BlockHeader) -> Result<Option<Self>, WrongState> {
        let Some(root) = header.state_root() else { return Ok(None) };
        let tree = Self::of(state);
        // The bytes of entries, taken as plain values, have the same root.
        let fits = state.has_entries() == header.format().has_history();
        if fits && tree.root() == root { Ok(Some(tree)) } else { Err(WrongState(header.id)) }
    }

    /// The tree of the state after these writes.
    #[must_use]
    pub fn after(&self, writes: &WriteSet) -> Self {
        if writes.has_records() {
            return writes.converted().map_or_else(|| self.clone(), Self::of).after_records(writes);
        }
        let mut changes = Vec::with_capacity(writes.len());
        for (map, key, value) in writes.iter() {
            if value.is_some() || !mutated(Mutant::StateKeepsDeleted) {
                changes.push((key_hash(map, key), value.map(|value| sha256(value))));
            }
        }
        self.changed(changes)
    }

    fn after_records(&self, writes: &WriteSet) -> Self {
        // The latest record of a key comes first, and so stays.
        let records = writes.records().iter().rev();
        self.changed(
            records.map(|it| (it.record.key, it.stays().then_some(it.record.entry))).collect(),
        )
    }

    /// Of several changes of one key the first counts.
    fn changed(&self, mut changes: Vec<Change>) -> Self {
        // Nearly all comparisons end at the first word, which is faster than comparing bytes.
        let word = |key: &Digest| key.0.first_chunk().copied().map(u64::from_be_bytes);
        changes.sort_by(|(a, _), (b, _)| word(a).cmp(&word(b)).then_with(|| a.cmp(b)));
        changes.dedup_by_key(|(key, _)| *key);
        Self(self.0.changed(&changes, 0, false))
    }

    /// The root.
    #[must_use]
    pub const fn root(&self) -> Digest {
        self.0.hash
    }

    /// The path that proves the value of a key, or that it has none. `state` supplies the value, and
    /// must be the state of this tree.
    #[must_use]
    pub fn path(&self, state: &State, map: &str, key: &[u8]) -> StatePath {
        let (leaf, siblings) = self.0.walk(&key_hash(map, key));
        let end = match (state.get(map, key), leaf) {
            (Some(value), _) => PathEnd::Value(Arc::clone(value)),
            (None, Some(leaf)) if !mutated(Mutant::ProofOmitsOtherLeaf) => PathEnd::Other(leaf),
            (None, _) => PathEnd::Empty,
        };
        StatePath { end, siblings }
    }
}

impl fmt::Debug for StateTree {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "StateTree({})", self.root())
    }
}

/// The leaves whose keys share their first bits. Functions get the number of these bits as `depth`.
/// Different keys part within 256 bits, which bounds all recursion here.
#[derive(Clone)]
struct Subtree {
    hash: Digest,
    content: Content,
}

#[derive(Clone)]
enum Content {
    /// At most [`BUCKET`] leaves, sorted by key.
    Leaves(Arc<[Leaf]>),
    /// The left and the right half of more leaves.
    Halves(Arc<[Subtree; 2]>),
}

impl Subtree {
    /// The subtree of sorted leaves.
    fn of(leaves: &[Leaf], depth: usize) -> Self {
        if leaves.len() <= BUCKET {
            return Self { hash: hash_of(leaves, depth), content: Content::Leaves(leaves.into()) };
        }
        Self::join(split(leaves, depth).map(|half| Self::of(half, depth + 1)))
    }

    fn join(halves: [Self; 2]) -> Self {
        let hash = node_hash(&halves[0].hash, &halves[1].hash);
        Self { hash, content: Content::Halves(Arc::new(halves)) }
    }

    /// This subtree after sorted changes of different keys. `loaded` says whether a caller has preloaded
    /// their paths.
    fn changed(&self, changes: &[Change], depth: usize, mut loaded: bool) -> Self {
        if changes.is_empty() {
            return self.clone();
        }
        let [left, right] = match &self.content {
            Content::Leaves(leaves) => return Self::of(&merge(leaves, changes), depth),
            Content::Halves(halves) => &**halves,
        };
        if !loaded && changes.len() <= PRELOADED {
            self.preload(changes, depth);
            loaded = true;
        }
        let middle = changes.partition_point(|(key, _)| !turns_right(key, depth));
        let left = left.changed(&changes[..middle], depth + 1, loaded);
        let right = right.changed(&changes[middle..], depth + 1, loaded);
        match (&left.content, &right.content) {
            (Content::Leaves(left), Content::Leaves(right))
                if left.len() + right.len() <= BUCKET =>
            {
                Self::of(&[&**left, &**right].concat(), depth)
            }
            _ => Self::join([left, right]),
        }
    }

    /// Reads the nodes on and beside the paths of the changes, level by level. The processor then waits
    /// for many cache misses at once, while the update itself would meet them one after the other.
    fn preload(&self, changes: &[Change], depth: usize) {
        let mut reached = [self; PRELOADED];
        for depth in depth.. {
            let mut descends = false;
            for (subtree, (key, _)) in reached.iter_mut().zip(changes) {
                if let Content::Halves(halves) = &subtree.content {
                    *subtree = &halves[usize::from(turns_right(key, depth))];
                    descends = true;
                    for half in halves.iter() {
                        black_box(match &half.content {
                            Content::Leaves(leaves) => Arc::strong_count(leaves),
                            Content::Halves(halves) => Arc::strong_count(halves),
                        });
                    }
                }
            }
            if !descends {
                break;
            }
        }
    }

    /// Follows a key from the root to the first subtree with at most one leaf. Returns that leaf,
    /// and the hashes beside the path from there upwards.
    fn walk(&self, key: &Digest) -> (Option<Leaf>, Vec<Digest>) {
        let side = |depth| usize::from(turns_right(key, depth));
        let (mut subtree, mut siblings) = (self, Vec::new());
        let mut leaves = loop {
            match &subtree.content {
                Content::Leaves(leaves) => break &**leaves,
                Content::Halves(halves) => {
                    let side = side(siblings.len());
                    siblings.push(halves[1 - side].hash);
                    subtree = &halves[side];
                }
            }
        };
        while leaves.len() > 1 {
            let depth = siblings.len();
            let halves = split(leaves, depth);
            siblings.push(hash_of(halves[1 - side(depth)], depth + 1));
            leaves = halves[side(depth)];
        }
        siblings.reverse();
        (leaves.first().copied(), siblings)
    }
}

fn split(leaves: &[Leaf], depth: usize) -> [&[Leaf]; 2] {
    leaves.split_at(leaves.partition_point(|leaf| !turns_right(&leaf.key, depth))).into()
}

/// The hash of the subtree of sorted leaves.
fn hash_of(leaves: &[Leaf], depth: usize) -> Digest {
    match leaves {
        [] => EMPTY,
        [leaf] => leaf.hash(),
        _ => {
            let [left, right] = split(leaves, depth);
            node_hash(&hash_of(left, depth + 1), &hash_of(right, depth + 1))
        }
    }
}

/// Applies sorted changes to sorted leaves.
fn merge(leaves: &[Leaf], changes: &[Change]) -> SmallVec<[Leaf; 2 * BUCKET]> {
    let mut merged = SmallVec::with_capacity(leaves.len() + changes.len());
    let mut leaves = leaves.iter().copied().peekable();
    for &(key, value) in changes {
        while let Some(leaf) = leaves.next_if(|leaf| leaf.key < key) {
            merged.push(leaf);
        }
        let before = leaves.next_if(|leaf| leaf.key == key);
        if let Some(value) = value {
            let stale = before.filter(|_| mutated(Mutant::StateKeepsOldValue));
            merged.push(stale.unwrap_or(Leaf { key, value }));
        }
    }
    merged.extend(leaves);
    merged
}

#[cfg(test)]
mod tests;
