//! Orders writes to maps, and reads what a block has written.

use std::collections::VecDeque;
use std::sync::Arc;

use quorate_ledger::chain::trx::TrxType;
use quorate_ledger::encoding::codec::Canonical as _;
use quorate_ledger::encoding::ids::{BlockId, TrxId};
use quorate_ledger::governance::Message;
use quorate_ledger::state::write_log::BlockWrites;
use quorate_replica::api::QueryError;
use tokio::sync::Mutex;

use super::Group;
use crate::clock::now_ms;
use crate::groups::AskError;
use crate::limits::MAX_DECODED_WRITES;

/// The writes of the blocks that were read last, newest first. All callers whose trxs are in one
/// block ask at the same time, so they share one decoded copy.
pub(super) type DecodedWrites = Mutex<VecDeque<(BlockId, Arc<BlockWrites>)>>;

pub(super) fn now_ns() -> i64 {
    i64::try_from(now_ms().saturating_mul(1_000_000)).unwrap_or(i64::MAX)
}

impl Group {
    /// A random id for a trx of this node's member.
    pub(crate) fn fresh_id(&self) -> TrxId {
        self.author.fresh_id(&mut rand::rng(), now_ns())
    }

    /// Signs a MAP_WRITE trx of this node's member. Returns when it is durable on this node. The group refuses it
    /// if it has a trx with the id `twin`.
    pub(crate) async fn write_maps(
        &self,
        id: TrxId,
        twin: Option<TrxId>,
        payload: &[u8],
    ) -> Result<(), AskError> {
        self.port.check_room()?;
        let draft =
            self.author.draft(&mut rand::rng(), now_ns(), TrxType::MapWrite, payload, &[])?;
        self.order_draft(draft.with_id(id), twin, true).await.map(drop)
    }

    /// As [`Self::write_maps`], for a GOVERN trx.
    pub(crate) async fn send_message(
        &self,
        id: TrxId,
        twin: Option<TrxId>,
        message: &Message,
    ) -> Result<(), AskError> {
        self.port.check_room()?;
        let payload = message.to_bytes();
        let draft =
            self.author.draft(&mut rand::rng(), now_ns(), TrxType::Govern, &payload, &[])?;
        self.order_draft(draft.with_id(id), twin, false).await.map(drop)
    }

    /// Signs a PARALLEL trx of this node's member. Returns when it is durable on this node.
    pub(crate) async fn order_parallel(&self, id: TrxId, payload: &[u8]) -> Result<(), AskError> {
        let draft =
            self.author.draft(&mut rand::rng(), now_ns(), TrxType::Parallel, payload, &[])?;
        self.order_draft(draft.with_id(id), None, false).await.map(drop)
    }

    /// Whether the nodes seal values when they execute a write. Formats never go back, so that then holds for any
    /// block that takes a trx from now on.
    pub(crate) fn seals_in_execution(&self) -> bool {
        self.port.context().views.last().is_some_and(|view| view.format.has_entries())
    }

    /// The first block that this node has.
    pub fn first_block(&self) -> u64 {
        self.live().status.first.0
    }

    /// What each trx of a block has written; `None` if this node has not stored that.
    pub(crate) async fn writes_of(
        &self,
        id: BlockId,
    ) -> Result<Option<Arc<BlockWrites>>, AskError> {
        let mut decoded = self.port.decoded.lock().await;
        if let Some((_, writes)) = decoded.iter().find(|(block, _)| *block == id) {
            return Ok(Some(Arc::clone(writes)));
        }
        let stored = self.read(move |ledger| ledger.stored_writes(&[id.0])).await?;
        let Some(Some(bytes)) = stored.first() else { return Ok(None) };
        let writes = BlockWrites::from_bytes(bytes)
            .map_err(|error| QueryError::Storage(error.to_string()))?;
        if writes.keys.len() != writes.writes.len() {
            return Ok(None);
        }
        let writes = Arc::new(writes);
        decoded.push_front((id, Arc::clone(&writes)));
        decoded.truncate(MAX_DECODED_WRITES);
        Ok(Some(writes))
    }
}
