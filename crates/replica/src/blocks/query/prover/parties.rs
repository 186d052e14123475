//! What the group's thread gives to a [`PartiesGatherer`]: the state with the names, and the blocks with the writers.

use std::fmt::Display;
use std::sync::Arc;

use quorate_consensus::core::{Core, Journal};
use quorate_crypto::member::MemberPublicKey;
use quorate_ledger::chain::block::Block;
use quorate_ledger::chain::history::Subtrees as _;
use quorate_ledger::encoding::ids::BlockId;
use quorate_ledger::proofs::ProofError;
use quorate_ledger::proofs::anchored::{Basis, Earlier, PartiesGatherer, PartiesProof};
use quorate_ledger::state::entry::Discloser;
use quorate_ledger::state::part::StatePart;
use quorate_ledger::state::{State, StateTree};

use super::super::{BlockLedger, block_bytes, storage};
use super::claim::Keys;
use super::past::Shared;
use super::{ProveError, Source};
use crate::api::QueryError;
use crate::limits::{MAX_PAST_BLOCKS_AT_ONCE, STREAMED_BYTES};

/// A block's header with its path, and the block as it is stored.
type EarlierBlock = (Earlier, Arc<[u8]>);

/// The state after a head, and the committee that has certified it.
#[derive(Clone, Debug)]
pub struct Present {
    state: State,
    tree: StateTree,
    discloser: Discloser,
    /// All of it, because a client can put another certificate of this head into the file.
    committee: Vec<MemberPublicKey>,
}

impl Present {
    /// The state after the head.
    #[must_use]
    pub const fn state(&self) -> &State {
        &self.state
    }

    /// Proves the values of these keys of these maps, or that they have none.
    #[must_use]
    pub fn part<'a>(&self, keys: impl IntoIterator<Item = (&'a str, &'a [u8])>) -> StatePart {
        self.tree.part(&self.state, keys, &self.discloser)
    }

    /// See [`PartiesGatherer::finish`].
    pub fn finish(
        &self,
        gatherer: PartiesGatherer,
        basis: Option<Basis>,
    ) -> Result<PartiesProof, ProofError> {
        gatherer.finish(basis, (&self.state, &self.tree, &self.discloser), &self.committee)
    }
}

impl Source<'_> {
    pub(super) fn present(&self, keys: &Keys) -> Result<Present, ProveError> {
        let chain = self.chain;
        Ok(Present {
            state: chain.state.clone(),
            tree: chain.proving_tree().ok_or(ProveError::NoHeader)?,
            discloser: keys.discloser(),
            committee: chain.view_of(chain.head.id).producers.iter().map(|it| it.member).collect(),
        })
    }
}

impl<C: Core, J: Journal<Error: Display>> BlockLedger<'_, C, J> {
    /// The first of these blocks as they are stored, each with its path in the history of block `later`. It reads as
    /// many as fit into one turn, and ends before one that the node lacks.
    pub fn blocks_before(
        &self,
        ids: &[BlockId],
        later: BlockId,
    ) -> Result<Vec<EarlierBlock>, QueryError> {
        let (tree, mut found, mut size) = (self.history()?.map(Shared::new), Vec::new(), 0);
        for &id in ids.iter().take(MAX_PAST_BLOCKS_AT_ONCE) {
            let path = match id == later {
                true => Some(Vec::new()),
                false => tree.as_ref().and_then(|tree| tree.path(id.0, later.0)),
            };
            let Some(path) = path.filter(|_| size < STREAMED_BYTES) else { break };
            let block = match block_bytes(self.journal, later, id) {
                Err(QueryError::NotFound(_)) => break,
                block => block?,
            };
            size += block.len();
            found.push((Earlier { header: Block::peek(&block).map_err(storage)?, path }, block));
        }
        Ok(found)
    }
}
