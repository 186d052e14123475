//! The right edge of the history, which is enough to extend it.

use quorate_crypto::hash::Digest;

use super::{MAX_TREE_PATH, join};
use crate::encoding::codec::{Canonical, CodecError, Reader, VERSION_WITH_HISTORY, Writer};
use crate::encoding::merkle::{leaf_hash, node_hash};
use crate::mutants::{Mutant, mutated};

/// The roots of the full subtrees of a history, one for each set bit of its size. The default is the empty tree.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Frontier {
    size: u64,
    /// Largest first.
    roots: Vec<Digest>,
}

impl Frontier {
    /// The frontier with these roots, largest first. `None` if the size has another number of them.
    #[must_use]
    pub fn new(size: u64, roots: Vec<Digest>) -> Option<Self> {
        (size < u64::MAX && roots.len() == size.count_ones() as usize)
            .then_some(Self { size, roots })
    }

    /// The number of blocks, which is the id of the next one.
    #[must_use]
    pub const fn size(&self) -> u64 {
        self.size
    }

    /// The roots of the full subtrees, largest first.
    #[must_use]
    pub fn roots(&self) -> &[Digest] {
        &self.roots
    }

    /// The root of the tree: `history` of the next block.
    #[must_use]
    pub fn root(&self) -> Digest {
        if mutated(Mutant::FrontierReversed) {
            return join(self.roots.iter().copied());
        }
        join(self.roots.iter().rev().copied())
    }

    /// Appends the hash of the next block.
    pub fn push(&mut self, block_hash: &Digest) {
        self.push_with(block_hash, |_, _| {});
    }

    /// Appends a block, and reports level and root of each inner subtree that it completes.
    pub fn push_with(&mut self, block_hash: &Digest, mut completed: impl FnMut(u32, Digest)) {
        let mut hash = leaf_hash(&block_hash.0);
        for level in 1..=self.size.trailing_ones() {
            hash = node_hash(&self.roots.pop().expect("a root for each set bit"), &hash);
            completed(level, hash);
        }
        self.roots.push(hash);
        self.size += 1;
    }

    /// The root of subtree `index` of this level, if it is part of the frontier.
    #[must_use]
    pub fn subtree(&self, level: u32, index: u64) -> Option<Digest> {
        let count = self.size.checked_shr(level)?;
        (count & 1 == 1 && index == count - 1).then(|| self.roots[index.count_ones() as usize])
    }
}

impl FromIterator<Digest> for Frontier {
    fn from_iter<I: IntoIterator<Item = Digest>>(block_hashes: I) -> Self {
        let mut frontier = Self::default();
        block_hashes.into_iter().for_each(|hash| frontier.push(&hash));
        frontier
    }
}

/// The size in 8 bytes, then the list of roots.
impl Canonical for Frontier {
    const MAX_BYTES: usize = 1 + 8 + 4 + 32 * MAX_TREE_PATH;
    const NEWEST_VERSION: u8 = VERSION_WITH_HISTORY;

    fn version(&self) -> u8 {
        VERSION_WITH_HISTORY
    }

    fn write(&self, writer: &mut Writer) {
        writer.u64(self.size);
        super::write_path(writer, &self.roots);
    }

    fn read(reader: &mut Reader<'_>) -> Result<Self, CodecError> {
        Self::new(reader.u64()?, super::read_path(reader)?).ok_or(CodecError::Invalid("frontier"))
    }
}
