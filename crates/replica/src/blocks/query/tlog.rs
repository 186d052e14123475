//! Reads the history as a transparency log, for outside witnesses.

use std::fmt::Display;

use quorate_consensus::core::{Core, Journal};
use quorate_crypto::hash::Digest;
use quorate_ledger::chain::history::Subtrees as _;
use quorate_ledger::encoding::ids::BlockId;
use quorate_ledger::proofs::tlog::TreeHead;

use super::BlockLedger;
use super::prover::ProveError;
use crate::blocks::history::Tree;

impl<'a, C: Core, J: Journal<Error: Display>> BlockLedger<'a, C, J> {
    fn log(&self) -> Result<Tree<'a>, ProveError> {
        match self.view()?.format {
            format if format.proves_history() => self.history()?.ok_or(ProveError::NoHashes),
            format => Err(ProveError::OldFormat(format)),
        }
    }

    /// The tree over the first `size` blocks, by default over all up to the head.
    pub fn tree_head(&self, size: Option<u64>) -> Result<TreeHead, ProveError> {
        let size = size.unwrap_or(self.head()?.next().0);
        Ok(TreeHead { size, root: self.log()?.root_at(size).ok_or(ProveError::NoHashes)? })
    }

    /// The proof that the tree of `size` blocks continues that of `old` blocks.
    pub fn consistency(&self, old: u64, size: u64) -> Result<Vec<Digest>, ProveError> {
        self.log()?.consistency(old, size).ok_or(ProveError::NoHashes)
    }

    /// The path of a block in the tree of `size` blocks.
    pub fn inclusion(&self, block: BlockId, size: u64) -> Result<Vec<Digest>, ProveError> {
        self.log()?.path(block.0, size).ok_or(ProveError::NoHashes)
    }
}
