//! Reads what witness records and proofs of forks need of a `poa` or `bft` group.

use std::fmt::Display;
use std::sync::Arc;

use quorate_consensus::core::{Core, Journal};
use quorate_ledger::chain::block::{Block, BlockInfo};
use quorate_ledger::chain::view::View;
use quorate_ledger::chain::view_chain::Link;
use quorate_ledger::encoding::ids::{BlockId, ViewNumber};
use quorate_ledger::proofs::witness::MAX_RECORDED_BLOCKS;

use super::view_links;
use super::{BlockLedger, block_bytes, certificate, storage};
use crate::api::QueryError;

impl<C: Core, J: Journal<Error: Display>> BlockLedger<'_, C, J> {
    /// The header of a block with an id from 1, and its certificate.
    pub fn header(&self, id: BlockId) -> Result<BlockInfo, QueryError> {
        let header = Block::peek(&block_bytes(self.journal, self.head()?, id)?).map_err(storage)?;
        Ok(BlockInfo::new(&header, &certificate(self.journal, id)?))
    }

    /// All views in order.
    pub fn views(&self) -> Result<Vec<Arc<View>>, QueryError> {
        Ok(self.chain()?.views.clone())
    }

    /// The headers of the record that follows one of block `after`: those of later blocks that end a view, then the
    /// head, as many as a record takes.
    pub fn to_record(&self, after: BlockId) -> Result<Vec<BlockInfo>, QueryError> {
        let (chain, head) = (self.chain()?, self.head()?);
        let view = chain.views.iter().rfind(|view| view.parent.0 <= after);
        let view = view.map_or(ViewNumber(0), |view| view.number);
        let mut headers = Vec::new();
        for link in view_links(&self.replica.local().ledger, self.journal, chain, view)
            .take(MAX_RECORDED_BLOCKS)
        {
            headers.push(match link? {
                Link::Change(link) => {
                    BlockInfo::new(&link.receipt.header, &link.receipt.certificate)
                }
                Link::Succession(link) => BlockInfo::new(&link.header, &link.certificate),
            });
        }
        let has_head = headers.last().is_some_and(|last| last.header.id == head);
        if !has_head && headers.len() < MAX_RECORDED_BLOCKS {
            headers.push(self.header(head)?);
        }
        Ok(headers)
    }
}
