//! The tree of a certified state, which can give its nodes to the tree of the next block.
//!
//! Copying the nodes above a write, and freeing the old ones, costs as much as hashing them. A block nearly always gets
//! its certificate, so the old tree is needed only for a proof in the meantime. It is then made again from the new one.

use std::cell::{Cell, OnceCell};
use std::sync::Arc;

use quorate_crypto::hash::Digest;

use super::{Change, StateTree, changes_of_records};
use crate::state::{Workers, WriteSet};

/// After a proof so many blocks leave the certified tree as it is, because further proofs are likely.
const QUIET_BLOCKS: u8 = 4;

/// The tree of the next block, and the way back from it.
struct Lent {
    next: StateTree,
    replaced: Vec<Change>,
    root: Digest,
}

/// The tree of the state after the last certified block.
#[derive(Clone)]
pub struct HeadTree {
    /// Empty only while `lent` is not.
    tree: OnceCell<StateTree>,
    lent: Option<Arc<Lent>>,
    /// How many further blocks copy their nodes.
    copying: Cell<u8>,
}

impl std::fmt::Debug for HeadTree {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("HeadTree").field("is_lent", &self.is_lent()).finish_non_exhaustive()
    }
}

impl HeadTree {
    /// That of a new head. `before` is that of the head before it.
    #[must_use]
    pub fn new(tree: StateTree, before: Option<&Self>) -> Self {
        let copying = before.map_or(0, |before| before.copying.get().saturating_sub(1));
        Self { tree: tree.into(), lent: None, copying: copying.into() }
    }

    /// Whether [`Self::get`] may have to make the tree again.
    #[must_use]
    pub const fn is_lent(&self) -> bool {
        self.lent.is_some()
    }

    /// The tree.
    ///
    /// # Panics
    /// If the way back leads to another root, which only a mistake in this program can cause.
    #[must_use]
    pub fn get(&self) -> &StateTree {
        self.tree.get_or_init(|| {
            let Lent { next, replaced, root } = self.lent.as_deref().expect("it is lent");
            // With a later version, a commit of this tree would pass for one of the next.
            let mut tree = next.clone();
            tree.change(next.version - 1, Workers::default(), replaced.clone());
            assert_eq!(tree.root(), *root, "a root depends only on the leaves");
            tree
        })
    }

    /// [`Self::get`] for a proof.
    #[must_use]
    pub fn for_proof(&self) -> &StateTree {
        self.copying.set(QUIET_BLOCKS);
        self.get()
    }

    /// [`Self::get`] to change it.
    pub fn get_mut(&mut self) -> &mut StateTree {
        let _ = self.get();
        self.lent = None;
        self.tree.get_mut().expect("it was just made")
    }

    /// See [`StateTree::memory`].
    #[must_use]
    pub fn memory(&self) -> u64 {
        self.lent.as_ref().map_or_else(|| self.get().memory(), |lent| lent.next.memory())
    }

    /// [`StateTree::after_by`] for a block that will probably be the next head.
    #[must_use]
    pub fn lend(&mut self, workers: Workers<'_>, writes: &WriteSet) -> StateTree {
        let may_lend =
            self.copying.get() == 0 && writes.has_records() && writes.converted().is_none();
        let Some(mut next) = may_lend.then(|| self.tree.take()).flatten() else {
            return self.get().after_by(workers, writes);
        };
        let root = next.root();
        let replaced = next.change(next.version + 1, workers, changes_of_records(writes));
        self.lent = Some(Arc::new(Lent { next: next.clone(), replaced, root }));
        next
    }
}
