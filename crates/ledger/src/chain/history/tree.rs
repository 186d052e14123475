//! Paths in the history at any earlier size, from the roots of its full subtrees.

use quorate_crypto::hash::Digest;

use super::{Frontier, join};
use crate::encoding::merkle::leaf_hash;

/// A store of a history's full subtrees. Each provided method asks it for O(log n) of them, and gives `None` if it
/// lacks one, or has fewer blocks than asked about.
pub trait Subtrees {
    /// The number of blocks, which is the id of the next one.
    fn size(&self) -> u64;

    /// The root over the `2^level` blocks from `index * 2^level` on. At level 0 that is a block hash's
    /// [`leaf_hash`].
    fn subtree(&self, level: u32, index: u64) -> Option<Digest>;

    /// The frontier of the first `size` blocks.
    fn frontier_at(&self, size: u64) -> Option<Frontier> {
        let mut roots = subtrees(self, 0, size)?;
        roots.reverse();
        Frontier::new(size, roots)
    }

    /// The root over the first `size` blocks: `history` of the block with the id `size`.
    fn root_at(&self, size: u64) -> Option<Digest> {
        range(self, 0, size)
    }

    /// The path of block `index` in the tree of the first `size` blocks.
    fn path(&self, index: u64, size: u64) -> Option<Vec<Digest>> {
        (index < size && size <= self.size()).then(|| siblings(self, 0, index, size))?
    }

    /// The consistency proof of RFC 6962 from the first `old` blocks to the first `new` ones.
    fn consistency(&self, old: u64, new: u64) -> Option<Vec<Digest>> {
        if old > new || new > self.size() {
            return None;
        }
        if old == 0 || old == new {
            return Some(Vec::new());
        }
        let level = old.trailing_zeros();
        let index = (old - 1) >> level;
        let mut proof = siblings(self, level, index, new)?;
        if index > 0 {
            proof.insert(0, self.subtree(level, index)?);
        }
        Some(proof)
    }
}

/// The path from a full subtree to the root of the first `size` blocks.
fn siblings(
    tree: &(impl Subtrees + ?Sized),
    level: u32,
    index: u64,
    size: u64,
) -> Option<Vec<Digest>> {
    let levels = level..u64::BITS - (size - 1).leading_zeros();
    let starts = levels.map(|up| (up, ((index >> (up - level)) ^ 1) << up));
    let present = starts.filter(|(_, start)| *start < size);
    present.map(|(up, start)| range(tree, start, start + (size - start).min(1 << up))).collect()
}

/// The root over the blocks from `start` to before `end`, which form a node of the tree of `end` blocks.
fn range(tree: &(impl Subtrees + ?Sized), start: u64, end: u64) -> Option<Digest> {
    subtrees(tree, start, end).map(|roots| join(roots.into_iter()))
}

/// The full subtrees of such a range, smallest first.
fn subtrees(tree: &(impl Subtrees + ?Sized), start: u64, end: u64) -> Option<Vec<Digest>> {
    if end > tree.size() {
        return None;
    }
    let levels = (0..u64::BITS).filter(|level| ((end - start) >> level) & 1 == 1);
    levels.map(|level| tree.subtree(level, (end >> level) - 1)).collect()
}

/// A whole history in memory.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct History {
    hashes: Vec<Digest>,
    /// The full subtrees of each level above the leaves.
    levels: Vec<Vec<Digest>>,
    frontier: Frontier,
}

impl History {
    /// The root over all blocks: `history` of the next one.
    #[must_use]
    pub fn root(&self) -> Digest {
        self.frontier.root()
    }

    /// Appends the hash of the next block.
    pub fn push(&mut self, block_hash: &Digest) {
        self.hashes.push(*block_hash);
        self.frontier.push_with(block_hash, |level, root| {
            if self.levels.len() < level as usize {
                self.levels.push(Vec::new());
            }
            self.levels[level as usize - 1].push(root);
        });
    }

    /// The hash of a block.
    #[must_use]
    pub fn hash(&self, index: u64) -> Option<Digest> {
        self.hashes.get(usize::try_from(index).ok()?).copied()
    }
}

impl Subtrees for History {
    fn size(&self) -> u64 {
        self.frontier.size()
    }

    fn subtree(&self, level: u32, index: u64) -> Option<Digest> {
        let Some(inner) = level.checked_sub(1) else {
            return self.hash(index).map(|hash| leaf_hash(&hash.0));
        };
        self.levels.get(inner as usize)?.get(usize::try_from(index).ok()?).copied()
    }
}

impl FromIterator<Digest> for History {
    fn from_iter<I: IntoIterator<Item = Digest>>(block_hashes: I) -> Self {
        let mut history = Self::default();
        block_hashes.into_iter().for_each(|hash| history.push(&hash));
        history
    }
}
