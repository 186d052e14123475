//! What proofs of block format 5 need of a ledger's past.

use std::fmt::Display;

use quorate_consensus::core::{Core, Journal};
use quorate_ledger::chain::group::Charter;
use quorate_ledger::encoding::ids::ViewNumber;
use quorate_ledger::proofs::link::Link;

use super::BlockLedger;
use super::view_link;
use crate::api::QueryError;
use crate::blocks::history::Tree;
use crate::executor;

impl<'a, C: Core, J: Journal<Error: Display>> BlockLedger<'a, C, J> {
    /// The tree over the hashes of all blocks up to the head. `None` before format 5, and until this node has
    /// computed or fetched the tree's edge.
    pub fn history(&self) -> Result<Option<Tree<'a, J>>, QueryError> {
        let chain = self.chain()?;
        let edge = chain.edge.as_ref().filter(|_| chain.origin.is_some());
        Ok(edge.map(|edge| Tree::new(edge, self.journal).with(&self.replica.local().ledger.memo)))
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
        let chain = self.chain()?;
        let charter = chain.documents.charter.clone().or_else(|| executor::charter(&chain.state));
        charter.ok_or(QueryError::NotFound("charter"))
    }
}
