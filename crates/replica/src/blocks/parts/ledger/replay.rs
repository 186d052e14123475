//! Executes a member's own blocks again outside a replica, to learn what each has written.

use std::marker::PhantomData;
use std::sync::Arc;

use quorate_consensus::core::Core;
use quorate_ledger::chain::block::Block;
use quorate_ledger::chain::group::{GenesisDocuments, GroupDescriptor};
use quorate_ledger::chain::keyring::KeyRing;
use quorate_ledger::chain::view::View;
use quorate_ledger::state::file::StateFiles;
use quorate_ledger::state::write_log::{BlockWrites, SentValues};

use super::Chain;
use crate::blocks::parts::opening::OpenError;

/// A ledger that is executed from its first block on. It checks links, write sets and state roots,
/// but no signatures, so the blocks must come from a trusted source, such as a backup.
pub struct Replay<C> {
    descriptor: GroupDescriptor,
    chain: Chain,
    core: PhantomData<fn() -> C>,
}

impl<C: Core> Replay<C> {
    /// Begins before the first block.
    ///
    /// # Errors
    /// [`OpenError::Documents`] if the documents are not those of this group.
    pub fn new(
        descriptor: GroupDescriptor,
        keys: KeyRing,
        documents: GenesisDocuments,
    ) -> Result<Self, OpenError> {
        let chain = Chain::new::<C::Generation>(&descriptor, keys, documents)
            .map_err(|error| OpenError::Documents(error.to_string()))?;
        Ok(Self { descriptor, chain, core: PhantomData })
    }

    /// Lets the state go to one of these files when it grows.
    pub fn set_files(&mut self, files: Arc<dyn StateFiles>) {
        self.chain.state.set_files(Some(files));
    }

    /// The views that the blocks so far have made, from the genesis view on.
    #[must_use]
    pub fn views(&self) -> Vec<View> {
        self.chain.views.iter().map(|view| View::clone(view)).collect()
    }

    /// The bytes that a node stores for what a block has written.
    #[must_use]
    pub fn record(&self, block: &Block, writes: &BlockWrites) -> Arc<[u8]> {
        writes.to_record(|| SentValues::of(block, &self.chain.keys))
    }

    /// Executes the next block, and returns what it writes.
    ///
    /// # Errors
    /// [`OpenError::Damaged`] if it is not the next one, or writes something else than its header says.
    /// [`OpenError::NoKey`] if the ring lacks a key.
    pub fn execute(&mut self, block: &Block) -> Result<BlockWrites, OpenError> {
        self.chain.keep_state().map_err(|error| OpenError::Journal(error.to_string()))?;
        self.chain.replay::<C::Generation>(&self.descriptor, block)
    }
}
