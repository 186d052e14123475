//! What proofs of block format 5 need of a ledger's past.

use std::fmt::Display;

use quorate_consensus::core::{Core, Journal};
use quorate_ledger::chain::group::Charter;
use quorate_ledger::encoding::ids::ViewNumber;
use quorate_ledger::proofs::link::Link;

use super::BlockLedger;
use super::view_link;
use crate::api::QueryError;
use crate::blocks::history::{Memo, StoredTiles, Tree};
use crate::blocks::parts::ledger::Chain;
use crate::executor;

impl<'a, C: Core, J: Journal<Error: Display>> BlockLedger<'a, C, J> {
    /// The tree over the hashes of all blocks up to the head. `None` before format 5, and until this node has
    /// computed or fetched the tree's edge.
    pub fn history(&self) -> Result<Option<Tree<'a>>, QueryError> {
        Ok(self.chain()?.history(self.journal, &self.replica.local().ledger.memo))
    }

    /// The link that makes a view, as proofs have it. Only the first call for a view reads its block.
    pub fn summary_link(&self, number: ViewNumber) -> Result<Link, QueryError> {
        let (chain, unknown) = (self.chain()?, || QueryError::NotFound("view"));
        let view = chain.views.get(number.0 as usize).filter(|_| number > ViewNumber(0));
        let view = view.ok_or_else(unknown)?;
        self.replica.local().ledger.summary_link(number, || {
            let entry = executor::view_entry(&chain.state, number).ok_or_else(unknown)?;
            Ok(Link::of(
                &view_link(&self.replica.local().ledger, self.journal, chain, &entry)?,
                view,
            ))
        })
    }

    /// The group's charter. An upgraded group has one from its first block of format 5 on.
    pub fn charter(&self) -> Result<Charter, QueryError> {
        self.chain()?.charter()
    }
}

impl Chain {
    pub(super) fn history<'a>(
        &'a self,
        tiles: &'a impl StoredTiles,
        memo: &'a Memo,
    ) -> Option<Tree<'a>> {
        let edge = self.edge.as_ref().filter(|_| self.origin.is_some())?;
        Some(Tree::new(edge, tiles).with(memo))
    }

    pub(super) fn charter(&self) -> Result<Charter, QueryError> {
        let charter = self.documents.charter.clone().or_else(|| executor::charter(&self.state));
        charter.ok_or(QueryError::NotFound("charter"))
    }
}
