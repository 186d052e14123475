//! Finds out how far a trx has come on this node.

use std::fmt::Display;
use std::sync::Arc;

use quorate_consensus::core::{Core, Journal};
use quorate_ledger::block::Block;
use quorate_ledger::ids::TrxId;
use quorate_ledger::proto::Trx;

use super::{BlockLedger, block};
use crate::api::QueryError;
use crate::blocks::dropped::Dropped;
use crate::executor::CheckedTrx;

/// How far a trx has come on this node.
#[derive(Clone, Debug)]
pub enum Progress {
    /// The node has no trx with this id.
    Unknown,
    /// The trx is in the pool.
    Waiting(Box<Trx>),
    /// The node has accepted the trx and dropped it.
    Dropped(Arc<Dropped>),
    /// The trx is at this place of a certified block.
    Ordered(Arc<Block>, usize),
    /// The trx is in a block before the first one of this node.
    Pruned,
}

impl<C: Core, J: Journal<Error: Display>> BlockLedger<'_, C, J> {
    /// A trx of the pool, without what the disk refuses.
    fn pooled(&self, id: &TrxId) -> Option<&CheckedTrx> {
        self.unstored_trxs().get(id).map_or_else(|| self.replica.pool.get(id), Option::as_ref)
    }

    /// How far a trx has come.
    pub fn progress(&self, id: TrxId) -> Result<Progress, QueryError> {
        match self.place(id) {
            Ok((found, _)) if found < self.status.first => Ok(Progress::Pruned),
            Ok((found, place)) => {
                Ok(Progress::Ordered(Arc::new(block(self.journal, self.head()?, found)?), place))
            }
            Err(QueryError::NotFound(_)) => Ok(match self.pooled(&id) {
                Some(waiting) => Progress::Waiting(Box::new(Trx::clone(&waiting.trx))),
                None => self.dropped(Some(id))?.pop().map_or(Progress::Unknown, Progress::Dropped),
            }),
            Err(error) => Err(error),
        }
    }
}
