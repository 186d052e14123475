//! Reads the ledger as it is stored, for clients that follow it from a block of their choice.

use std::fmt::Display;
use std::sync::Arc;

use quorate_consensus::core::Journal;
use quorate_ledger::ids::BlockId;

use super::storage;
use crate::api::QueryError;
use crate::limits::{MAX_STREAMED_BLOCKS, STREAMED_BYTES};

/// A certified block in its canonical encoding.
#[derive(Clone, Debug)]
pub struct Stored {
    /// Its id.
    pub id: BlockId,
    /// The block.
    pub block: Arc<[u8]>,
    /// Its certificate.
    pub certificate: Arc<[u8]>,
    /// Its encoded `BlockWrites`. `None` if a node of an earlier release stored the block, because
    /// those did not keep it.
    pub writes: Option<Arc<[u8]>>,
}

/// The blocks from `first` on, as many as fit in one answer. None if `head` is before `first`.
pub(super) fn read<J: Journal<Error: Display>>(
    journal: &J,
    first: BlockId,
    head: BlockId,
) -> Result<Vec<Stored>, QueryError> {
    let (mut blocks, mut size, mut id) = (Vec::new(), 0, first.max(BlockId(1)));
    while id <= head && blocks.len() < MAX_STREAMED_BLOCKS && size < STREAMED_BYTES {
        let missing = || QueryError::NotFound("block");
        let block = journal.block(id).map_err(storage)?.ok_or_else(missing)?;
        let certificate = journal.certificate(id).map_err(storage)?.ok_or_else(missing)?;
        let writes = journal.writes(id).map_err(storage)?;
        size += block.len() + writes.as_ref().map_or(0, |writes| writes.len());
        blocks.push(Stored { id, block, certificate, writes });
        id = id.next();
    }
    Ok(blocks)
}
