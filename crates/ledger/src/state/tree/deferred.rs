//! Applies the writes of many blocks to a tree in one update, for a start that executes stored blocks again.
//!
//! The upper nodes of the tree are then hashed once instead of once for each block, and no node is copied.

use super::{Change, StateTree, changes_of_records};
use crate::mutants::{Mutant, mutated};
use crate::state::{Workers, WriteSet};

/// The writes of consecutive blocks that a tree does not contain yet.
#[derive(Debug, Default)]
pub struct DeferredWrites {
    /// The oldest comes first.
    changes: Vec<Change>,
}

impl DeferredWrites {
    /// Whether a block's writes can be deferred. They cannot before block format 5, or if they convert the state to it.
    #[must_use]
    pub fn accepts(writes: &WriteSet) -> bool {
        writes.has_records() && writes.converted().is_none()
    }

    /// Adds the [accepted](Self::accepts) writes of the next block.
    pub fn add(&mut self, writes: &WriteSet) {
        self.changes.extend(changes_of_records(writes).into_iter().rev());
    }

    /// Moves the writes into the tree of the state before the first block.
    pub fn apply(mut self, workers: Workers<'_>, tree: &mut StateTree) {
        if !mutated(Mutant::DeferredWritesKeepOldest) {
            // Of several changes of one key, the tree takes the first.
            self.changes.reverse();
        }
        tree.change(tree.version + 1, workers, self.changes);
    }
}
