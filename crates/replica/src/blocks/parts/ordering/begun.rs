//! Remembers which block was the head when the latest epochs began.
//!
//! A member remembers its votes of the last few epochs only. If damage removes the end of its
//! ledger, the member decides those epochs again, but not the epochs between the ledger's new end
//! and them. [`EpochHeads`] tells whether these epochs made any block. Without it a sole producer would
//! wait for their decisions for ever.

use std::collections::BTreeMap;

use quorate_consensus::image::Image;
use quorate_consensus::limits::PAST_EPOCHS;
use quorate_ledger::encoding::codec::{Reader, Writer};
use quorate_ledger::encoding::ids::{BlockId, Epoch};

/// For each of the latest epochs of a view: the block that was the head when the epoch began, or a
/// later one.
#[derive(Clone, Default, Debug, Image)]
pub(super) struct EpochHeads(BTreeMap<Epoch, BlockId>);

impl EpochHeads {
    pub(super) fn note(&mut self, epoch: Epoch, head: BlockId) {
        self.0.insert(epoch, head);
        while self.0.len() as u64 > PAST_EPOCHS + 2 {
            self.0.pop_first();
        }
    }

    /// The latest epoch that is known to have begun while `head` was still the last block.
    pub(super) fn after(&self, head: BlockId) -> Option<Epoch> {
        self.0.iter().rev().find(|(_, at)| **at <= head).map(|(epoch, _)| *epoch)
    }

    /// The latest block that was ever the head. The ledger ends before it only after damage.
    pub(super) fn last_head(&self) -> BlockId {
        self.0.values().max().copied().unwrap_or_default()
    }

    /// Writes the first epoch whose votes a core in epoch `core` still remembers, with its head.
    pub(super) fn write(&self, core: Epoch, writer: &mut Writer) {
        let remembered = Epoch(core.0.saturating_sub(PAST_EPOCHS));
        if let Some((epoch, head)) = self.0.range(remembered..).next() {
            writer.u64(epoch.0);
            writer.u64(head.0);
        }
    }

    /// Reads what [`Self::write`] has written. Earlier releases have written nothing.
    pub(super) fn read(&mut self, reader: &mut Reader<'_>) {
        if let (Ok(epoch), Ok(head)) = (super::read_epoch(reader), reader.u64()) {
            self.note(epoch, BlockId(head));
        }
    }
}
