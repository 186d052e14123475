//! Keeps the blocks of the latest receipts, because the writers of one block ask for theirs at about the same time.

use std::cell::RefCell;
use std::collections::VecDeque;
use std::sync::{Arc, OnceLock};

use quorate_ledger::chain::certificate::Certificate;
use quorate_ledger::chain::header::BlockHeader;
use quorate_ledger::chain::receipt::ItemPaths;
use quorate_ledger::chain::stored;
use quorate_ledger::encoding::codec::CodecError;
use quorate_ledger::encoding::ids::BlockId;

use crate::limits::{MAX_RECEIPT_BLOCKS, MAX_RECEIPT_BYTES};

/// A certified block. The first thread that needs its trees builds them for all.
pub(crate) struct ReceiptBlock {
    pub(crate) header: BlockHeader,
    pub(crate) certificate: Certificate,
    bytes: Arc<[u8]>,
    paths: OnceLock<Result<ItemPaths<'static>, CodecError>>,
}

impl ReceiptBlock {
    pub(crate) fn new(header: BlockHeader, bytes: Arc<[u8]>, certificate: Certificate) -> Self {
        Self { header, certificate, bytes, paths: OnceLock::new() }
    }

    /// The first call takes milliseconds for a full block, so the group's thread does not make it.
    pub(crate) fn paths(&self) -> Result<&ItemPaths<'static>, &CodecError> {
        self.paths.get_or_init(|| stored::block(&self.bytes).map(ItemPaths::owning)).as_ref()
    }
}

/// The blocks that were read last, newest first.
#[derive(Default)]
pub(crate) struct ReceiptBlocks(RefCell<VecDeque<Arc<ReceiptBlock>>>);

impl ReceiptBlocks {
    /// The block with this id. It calls `read` unless it has the block.
    pub(crate) fn get<E>(
        &self,
        id: BlockId,
        read: impl FnOnce() -> Result<ReceiptBlock, E>,
    ) -> Result<Arc<ReceiptBlock>, E> {
        let mut kept = self.0.borrow_mut();
        if let Some(known) = kept.iter().find(|known| known.header.id == id) {
            return Ok(Arc::clone(known));
        }
        let (block, mut bytes) = (Arc::new(read()?), 0);
        kept.truncate(MAX_RECEIPT_BLOCKS - 1);
        kept.retain(|earlier| {
            bytes += earlier.bytes.len();
            bytes + block.bytes.len() <= MAX_RECEIPT_BYTES
        });
        kept.push_front(Arc::clone(&block));
        Ok(block)
    }
}
