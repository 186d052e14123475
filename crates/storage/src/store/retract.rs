//! Takes a block without a certificate out of the ledger files.
//!
//! One frame of the journal lowers the head. The block's bytes are then like those of an append that never finished,
//! which the next append or start removes. That works only in an open chunk, so the store first reopens a chunk that
//! the block has filled. After an error in any step the store can repeat all steps.

use super::GroupStore;
use crate::disk::Disk;
use crate::error::StoreError;

impl<D: Disk> GroupStore<D> {
    /// Removes the blocks and write sets from `id` on, unless block `id` is absent or certified.
    pub(super) fn retract(&mut self, id: u64) -> Result<(), StoreError> {
        let mut heads = self.journal.live().heads;
        if heads.blocks.next <= id || heads.certificates.next > id {
            return Ok(());
        }
        // A start would write the block's tail over the block that replaces it.
        self.sync_chunks()?;
        while let Some((first, last)) = self.blocks.last_closed_from(id) {
            if !self.unindexed.contains(&(first, last)) {
                self.index_from_blocks(first..=last)?;
                self.index.reopen(&mut self.disk, first, last)?;
                self.unindexed.push((first, last));
            }
            self.blocks.reopen_last(&mut self.disk)?;
            self.unindexed.retain(|range| *range != (first, last));
        }
        while self.writes.last_closed_from(id).is_some() {
            self.writes.reopen_last(&mut self.disk)?;
        }
        self.disk.sync_dir("")?;
        self.blocks.mark_open(&mut self.disk)?;
        self.writes.mark_open(&mut self.disk)?;

        heads.blocks.next = id;
        self.journal.append(&mut self.disk, heads, Vec::new())?;
        self.blocks.cut(id);
        self.writes.cut(id);
        self.index.cut(id);
        Ok(())
    }
}
