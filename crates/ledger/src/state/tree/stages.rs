//! Hashes the nodes that an update has made, a level at a time.
//!
//! The nodes of one level do not depend on each other, so the processor can hash [many at once](Messages).

use std::sync::Arc;

use quorate_crypto::hash::{Digest, Messages};

use super::{Content, STAGED, Subtree, split};
use crate::state::hashes::{EMPTY, Leaf, node_parts};

/// Stands for the hash of a new subtree until [`Subtree::hash_new_nodes`] has run.
pub(super) const UNHASHED: Digest = Digest([0; 32]);

/// The index of a hash in [`Stages::hashes`].
type Slot = usize;

struct Stages {
    /// The known hashes, and room for the others.
    hashes: Vec<Digest>,
    leaves: Messages,
    leaf_slots: Vec<Slot>,
    /// For each depth its inner nodes: their own slot, and those of the left and the right half.
    levels: Vec<Vec<[Slot; 3]>>,
    /// The slots of the new subtrees, each after those of its halves.
    subtrees: Vec<Slot>,
}

impl Stages {
    /// With room for so many paths in a tree of a million keys.
    fn for_paths(paths: usize) -> Self {
        Self {
            hashes: Vec::with_capacity(32 * paths),
            leaves: Messages::with_capacity(4 * paths, 80),
            leaf_slots: Vec::with_capacity(4 * paths),
            levels: Vec::new(),
            subtrees: Vec::with_capacity(16 * paths),
        }
    }

    fn slot(&mut self, hash: Digest) -> Slot {
        self.hashes.push(hash);
        self.hashes.len() - 1
    }

    fn add_subtree(&mut self, subtree: &Subtree, depth: usize) -> Slot {
        let slot = match &subtree.content {
            Content::Leaves(leaves) if subtree.is_new() => self.add_leaves(leaves, depth),
            Content::Halves(_, halves) if subtree.is_new() => {
                let halves = halves.each_ref().map(|half| self.add_subtree(half, depth + 1));
                self.add_node(halves, depth)
            }
            _ => return self.slot(subtree.hash),
        };
        self.subtrees.push(slot);
        slot
    }

    fn add_leaves(&mut self, leaves: &[Leaf], depth: usize) -> Slot {
        match leaves {
            [] => self.slot(EMPTY),
            [leaf] => {
                let slot = self.slot(UNHASHED);
                self.leaves.push(&leaf.parts());
                self.leaf_slots.push(slot);
                slot
            }
            _ => {
                let halves = split(leaves, depth).map(|half| self.add_leaves(half, depth + 1));
                self.add_node(halves, depth)
            }
        }
    }

    fn add_node(&mut self, [left, right]: [Slot; 2], depth: usize) -> Slot {
        let slot = self.slot(UNHASHED);
        if self.levels.len() <= depth {
            self.levels.resize_with(depth + 1, Vec::new);
        }
        self.levels[depth].push([slot, left, right]);
        slot
    }

    /// The hashes of the new subtrees, in the order of [`Self::subtrees`].
    fn finish(self) -> impl Iterator<Item = Digest> {
        let Self { mut hashes, leaves: mut messages, leaf_slots, levels, subtrees } = self;
        for (slot, hash) in leaf_slots.into_iter().zip(messages.drain()) {
            hashes[slot] = hash;
        }
        for level in levels.iter().rev() {
            for [_, left, right] in level {
                messages.push(&node_parts(&hashes[*left], &hashes[*right]));
            }
            for ([slot, ..], hash) in level.iter().zip(messages.drain()) {
                hashes[*slot] = hash;
            }
        }
        subtrees.into_iter().map(move |slot| hashes[slot])
    }
}

impl Subtree {
    fn is_new(&self) -> bool {
        self.hash == UNHASHED && !matches!(self.content, Content::Stored(_))
    }

    /// Gives each new subtree in this one its hash. So many keys have changed in it.
    pub(super) fn hash_new_nodes(&mut self, depth: usize, changes: usize) {
        let mut stages = Stages::for_paths(changes.min(STAGED));
        stages.add_subtree(self, depth);
        self.take_hashes(&mut stages.finish());
    }

    fn take_hashes(&mut self, hashes: &mut impl Iterator<Item = Digest>) {
        if !self.is_new() {
            return;
        }
        if let Content::Halves(_, halves) = &mut self.content {
            Arc::make_mut(halves).iter_mut().for_each(|half| half.take_hashes(hashes));
        }
        self.hash = hashes.next().expect("both walks meet the same subtrees");
    }
}
