//! The Merkle tree over a state. `hashes.rs` defines its hashes, and `pages.rs` how it lies in a file.
//!
//! [`StateTree::after`] makes a second tree that shares all untouched subtrees with the first, so a block can wait for
//! its certificate beside the certified state. It hashes each changed node once, however many writes lie below it.

mod deferred;
mod head;
mod pages;
mod part;
mod stages;

use std::borrow::Cow;
use std::fmt;
use std::hint::black_box;
use std::sync::Arc;

use quorate_crypto::hash::{Digest, sha256};
use smallvec::SmallVec;

pub use self::deferred::DeferredWrites;
pub use self::head::HeadTree;
use self::pages::{Builder, PAGE_LEAVES, toward};
use self::stages::UNHASHED;
use super::file::Committed;
use super::hashes::{EMPTY, Leaf, key_hash, node_hash, turns_right};
use super::{State, Workers, WriteSet};
use crate::chain::header::BlockHeader;
use crate::encoding::ids::BlockId;
use crate::mutants::{Mutant, mutated};

/// A subtree with at most this many leaves stores no inner nodes. Four saves three quarters of all
/// nodes, and costs a write about two more hashes. The root does not depend on this number.
const BUCKET: usize = 4;

/// Number of paths that an update loads together. Their nodes fit the processor's first cache.
const PRELOADED: usize = 32;

/// An update hashes the new nodes of at most so many paths together. They are then still in the processor's second cache.
const STAGED: usize = 256;

/// The hash of a key, and that of its new value or `None` for a delete.
type Change = (Digest, Option<Digest>);

/// The changes of a set with records. The latest record of a key comes first, and so counts.
fn changes_of_records(writes: &WriteSet) -> Vec<Change> {
    let records = writes.records().iter().rev();
    records.map(|it| (it.record.key, it.stays().then_some(it.record.entry))).collect()
}

/// What an update has done beside changing nodes.
struct Effects {
    /// The memory of the pages that it has loaded.
    memory: u64,
    /// What each changed key had before.
    replaced: Vec<Change>,
}

/// The Merkle tree over all maps of a state. Its root depends on the entries alone, not on the
/// writes that have led to them. Cloning takes constant time.
#[derive(Clone)]
pub struct StateTree {
    top: Subtree,
    /// Counts the trees that have led to this one.
    version: u64,
    /// Has the pages that are not in memory.
    file: Option<Arc<dyn Committed>>,
    /// The version that the file has.
    stored: u64,
    /// See [`Self::memory`].
    memory: u64,
}

/// A state is not the one that a block's header names.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[error("the state does not have the root in the header of block {0}")]
pub struct WrongState(pub BlockId);

impl StateTree {
    fn empty() -> Self {
        let top = Subtree { hash: EMPTY, ..Subtree::of(&[], 0, 0) };
        Self { top, version: 0, file: None, stored: 0, memory: 0 }
    }

    /// Builds the tree of a state, with about 4.5 hashes for each entry. The first tree of a state with a file goes
    /// into that file.
    #[must_use]
    pub fn of(state: &State) -> Self {
        let mut builder = Builder::new(state.file_for_tree());
        for (map, key, entry) in state.all_entries() {
            builder.add(Leaf { key: key_hash(map, &key), value: entry.hash() });
        }
        for map in state.maps().filter(|_| !state.has_entries()) {
            state.iter(map).for_each(|(key, value)| builder.add(Leaf::of(map, &key, &value)));
        }
        builder.finish()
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
        let fits = state.has_entries() == header.format().has_entries();
        if fits && tree.root() == root { Ok(Some(tree)) } else { Err(WrongState(header.id)) }
    }

    /// The tree of the state after these writes.
    #[must_use]
    pub fn after(&self, writes: &WriteSet) -> Self {
        self.after_by(Workers::default(), writes)
    }

    /// [`Self::after`] on these threads.
    #[must_use]
    pub fn after_by(&self, workers: Workers<'_>, writes: &WriteSet) -> Self {
        if writes.has_records() {
            let before = writes.converted().map_or_else(|| self.clone(), Self::of);
            return before.changed(workers, changes_of_records(writes));
        }
        let mut changes = Vec::with_capacity(writes.len());
        for (map, key, value) in writes.iter() {
            if value.is_some() || !mutated(Mutant::StateKeepsDeleted) {
                changes.push((key_hash(map, key), value.map(|value| sha256(value))));
            }
        }
        self.clone().changed(workers, changes)
    }

    fn changed(mut self, workers: Workers<'_>, changes: Vec<Change>) -> Self {
        self.change(self.version + 1, workers, changes);
        self
    }

    /// Makes it the tree with this version. Of several changes of one key the first counts. It copies only the nodes
    /// that another tree shares. Returns the changes that lead back.
    fn change(
        &mut self,
        version: u64,
        workers: Workers<'_>,
        mut changes: Vec<Change>,
    ) -> Vec<Change> {
        // Nearly all comparisons end at the first word, which is faster than comparing bytes.
        let word = |key: &Digest| key.0.first_chunk().copied().map(u64::from_be_bytes);
        changes.sort_by(|(a, _), (b, _)| word(a).cmp(&word(b)).then_with(|| a.cmp(b)));
        changes.dedup_by_key(|(key, _)| *key);
        self.version = version;
        let mut top = std::mem::replace(&mut self.top, Subtree::ABSENT);
        let effects = top.update((&*self, workers), &changes, 0);
        (self.top, self.memory) = (top, self.memory + effects.memory);
        effects.replaced
    }

    /// A subtree on the path of `key`, read from the file if need be.
    fn open<'a>(&self, subtree: &'a Subtree, key: &Digest, depth: usize) -> Cow<'a, Subtree> {
        match subtree.content {
            Content::Stored(_) => Cow::Owned(self.load(subtree, key, depth).0),
            _ => Cow::Borrowed(subtree),
        }
    }

    /// The leaf at which the path of a key ends, if any, and the hashes beside the path from there up to the root.
    pub(super) fn descend(&self, key: &Digest) -> (Option<Leaf>, Vec<Digest>) {
        let mut siblings = Vec::new();
        let leaf = self.top.walk(self, key, &mut siblings);
        siblings.reverse();
        (leaf, siblings)
    }

    /// The root.
    #[must_use]
    pub const fn root(&self) -> Digest {
        self.top.hash
    }
}

/// Frees several nodes at a time, so that the processor waits for their cache misses at once.
impl Drop for StateTree {
    fn drop(&mut self) {
        let mut open = SmallVec::<Content, { 2 * PRELOADED }>::new();
        open.push(std::mem::replace(&mut self.top, Subtree::ABSENT).content);
        while !open.is_empty() {
            let first = open.len().saturating_sub(PRELOADED);
            open[first..].iter().for_each(Content::preload);
            for content in &open[first..] {
                if let Content::Halves(_, halves) = content
                    && Arc::strong_count(halves) == 1
                {
                    black_box(halves.each_ref().map(|half| (half.version, half.leaves())));
                }
            }
            for content in SmallVec::<Content, PRELOADED>::from_iter(open.drain(first..)) {
                if let Content::Halves(_, halves) = content
                    && let Some([left, right]) = Arc::into_inner(halves)
                {
                    open.push(left.content);
                    open.push(right.content);
                }
            }
        }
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
    /// That of the tree which has last changed it.
    version: u64,
    content: Content,
}

#[derive(Clone)]
enum Content {
    /// At most [`BUCKET`] leaves, sorted by key.
    Leaves(Arc<[Leaf]>),
    /// The number of [leaves](Subtree::leaves), which is greater, and the left and the right half.
    Halves(u8, Arc<[Subtree; 2]>),
    /// A page in the file, with the number of its leaves.
    Stored(u8),
}

impl Content {
    /// Reads the count that a copy or a drop changes.
    fn preload(&self) {
        black_box(match self {
            Self::Leaves(leaves) => Arc::strong_count(leaves),
            Self::Halves(_, halves) => Arc::strong_count(halves),
            Self::Stored(_) => 0,
        });
    }
}

impl Subtree {
    /// Stands in for a subtree that was taken out.
    const ABSENT: Self = Self { hash: UNHASHED, version: 0, content: Content::Stored(0) };

    /// The subtree of sorted leaves, without its hashes.
    fn of(leaves: &[Leaf], depth: usize, version: u64) -> Self {
        if leaves.len() <= BUCKET {
            let content = Content::Leaves(leaves.into());
            return Self { hash: UNHASHED, version, content };
        }
        let halves = split(leaves, depth).map(|half| Self::of(half, depth + 1, version));
        let count = u8::try_from(leaves.len()).unwrap_or(u8::MAX);
        Self { hash: UNHASHED, version, content: Content::Halves(count, Arc::new(halves)) }
    }

    /// The number of its leaves, up to 255.
    fn leaves(&self) -> u8 {
        match &self.content {
            Content::Leaves(leaves) => leaves.len() as u8,
            Content::Halves(leaves, _) | Content::Stored(leaves) => *leaves,
        }
    }

    /// [`Self::change`] with all hashes.
    fn update(
        &mut self,
        by: (&StateTree, Workers<'_>),
        changes: &[Change],
        depth: usize,
    ) -> Effects {
        let mut effects = Effects { memory: 0, replaced: Vec::with_capacity(changes.len()) };
        self.change(by, &mut effects, changes, depth, false);
        self.hash_new_nodes(depth, changes.len());
        effects
    }

    /// Makes sorted changes of different keys for the new `tree`. Changed nodes may lack their hashes.
    /// `loaded` says whether a caller has preloaded the paths.
    fn change(
        &mut self,
        by @ (tree, workers): (&StateTree, Workers<'_>),
        effects: &mut Effects,
        changes: &[Change],
        depth: usize,
        mut loaded: bool,
    ) {
        let Some((first, _)) = changes.first() else { return };
        let (version, was_one_page) = (tree.version, self.leaves() <= PAGE_LEAVES);
        if !loaded && changes.len() <= PRELOADED {
            self.preload(changes, depth);
            loaded = true;
        }
        let (leaves, halves) = match &mut self.content {
            Content::Leaves(leaves) => {
                *self = Self::of(&merge(leaves, changes, &mut effects.replaced), depth, version);
                return;
            }
            Content::Halves(leaves, halves) => (leaves, Arc::make_mut(halves)),
            Content::Stored(_) => {
                let (page, bytes) = tree.load(self, first, depth);
                (*self, effects.memory) = (page, effects.memory + bytes);
                return self.change(by, effects, changes, depth, true);
            }
        };
        let [left, right] = &mut *halves;
        let (of_left, of_right) =
            changes.split_at(changes.partition_point(|(key, _)| !turns_right(key, depth)));
        if changes.len() > STAGED {
            let sides = [(left, of_left), (right, of_right)];
            for own in workers.both(changes.len(), sides, |(half, changes), workers| {
                half.update((tree, workers), changes, depth + 1)
            }) {
                effects.memory += own.memory;
                effects.replaced.extend(own.replaced);
            }
        } else {
            left.change(by, effects, of_left, depth + 1, loaded);
            right.change(by, effects, of_right, depth + 1, loaded);
        }
        *leaves = halves[0].leaves().saturating_add(halves[1].leaves());
        if was_one_page != (*leaves <= PAGE_LEAVES) {
            // Pages merge or split, so the next commit has to write the unchanged half too.
            for (side, half) in halves.iter_mut().enumerate() {
                let opened = tree.open(half, &toward(first, depth, side), depth + 1).into_owned();
                *half = Self { version, ..opened };
            }
        }
        match (&halves[0].content, &halves[1].content) {
            (Content::Leaves(left), Content::Leaves(right)) if usize::from(*leaves) <= BUCKET => {
                *self = Self::of(&[&**left, &**right].concat(), depth, version);
            }
            _ => (self.hash, self.version) = (UNHASHED, version),
        }
    }

    /// Reads the nodes on the paths of the changes, level by level. The processor then waits for many cache misses at
    /// once, while the update itself would meet them one after the other.
    fn preload(&self, changes: &[Change], depth: usize) {
        // The copy of a node also counts a reference to the node beside the path.
        let is_copied =
            matches!(&self.content, Content::Halves(_, it) if Arc::strong_count(it) > 1);
        let mut reached = [self; PRELOADED];
        for depth in depth.. {
            let mut descends = false;
            for (subtree, (key, _)) in reached.iter_mut().zip(changes) {
                if let Content::Halves(_, halves) = &subtree.content {
                    let side = usize::from(turns_right(key, depth));
                    (*subtree, descends) = (&halves[side], true);
                    halves[side].content.preload();
                    if is_copied {
                        halves[1 - side].content.preload();
                    }
                    black_box((halves[0].hash.0[0], halves[1].hash.0[31], halves[1].version));
                }
            }
            if !descends {
                break;
            }
        }
    }

    /// Follows a key to the first subtree with at most one leaf, and returns that leaf. `siblings` has the hashes
    /// beside the path, from the root downwards.
    fn walk(&self, tree: &StateTree, key: &Digest, siblings: &mut Vec<Digest>) -> Option<Leaf> {
        let side = |depth| usize::from(turns_right(key, depth));
        let mut leaves = match &self.content {
            Content::Leaves(leaves) => &**leaves,
            Content::Halves(_, halves) => {
                let side = side(siblings.len());
                siblings.push(halves[1 - side].hash);
                return halves[side].walk(tree, key, siblings);
            }
            Content::Stored(_) => {
                return tree.open(self, key, siblings.len()).walk(tree, key, siblings);
            }
        };
        while leaves.len() > 1 {
            let depth = siblings.len();
            let halves = split(leaves, depth);
            siblings.push(hash_of(halves[1 - side(depth)], depth + 1));
            leaves = halves[side(depth)];
        }
        leaves.first().copied()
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

/// Applies sorted changes to sorted leaves, and adds what their keys had to `replaced`.
fn merge(
    leaves: &[Leaf],
    changes: &[Change],
    replaced: &mut Vec<Change>,
) -> SmallVec<Leaf, { 2 * BUCKET }> {
    let mut merged = SmallVec::with_capacity(leaves.len() + changes.len());
    let mut leaves = leaves.iter().copied().peekable();
    for &(key, value) in changes {
        while let Some(leaf) = leaves.next_if(|leaf| leaf.key < key) {
            merged.push(leaf);
        }
        let before = leaves.next_if(|leaf| leaf.key == key);
        replaced.push((key, before.map(|leaf| leaf.value)));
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
