//! Measures what waits against the three limits of a pool: trxs, items and bytes.

use super::{Pool, PoolLimits, TrxOrigin};
use crate::executor::CheckedTrx;
use crate::limits::POOL_ITEMS_PER_TRX;

impl PoolLimits {
    /// Largest number of items.
    pub(super) const fn items(self) -> usize {
        self.trxs.saturating_mul(POOL_ITEMS_PER_TRX)
    }

    /// The largest part that a trx takes of any limit, as bytes.
    pub(super) fn weight(self, trx: &CheckedTrx) -> usize {
        let items = trx.items * (self.bytes / self.items().max(1));
        trx.bytes.len().max(items).max(self.bytes / self.trxs.max(1))
    }
}

/// How many items wait, and what they take of the content of blocks.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct ItemCounts {
    pub(super) all: usize,
    pub(super) gossiped: usize,
    pub(super) content: usize,
}

impl ItemCounts {
    pub(super) fn add(&mut self, trx: &CheckedTrx, origin: TrxOrigin) {
        self.all += trx.items;
        self.content += trx.content;
        self.gossiped += if origin == TrxOrigin::Gossiped { trx.items } else { 0 };
    }

    pub(super) fn remove(&mut self, trx: &CheckedTrx, origin: TrxOrigin) {
        self.all -= trx.items;
        self.content -= trx.content;
        self.gossiped -= if origin == TrxOrigin::Gossiped { trx.items } else { 0 };
    }
}

/// What some trxs take of a pool.
#[derive(Clone, Copy)]
pub(super) struct Load {
    trxs: usize,
    items: usize,
    bytes: usize,
}

impl Load {
    /// The load with a further trx, which replaces `old`.
    pub(super) fn replacing(self, old: Option<&CheckedTrx>, new: &CheckedTrx) -> Self {
        Self {
            trxs: self.trxs + usize::from(old.is_none()),
            items: self.items + new.items - old.map_or(0, |old| old.items),
            bytes: self.bytes + new.bytes.len() - old.map_or(0, |old| old.bytes.len()),
        }
    }

    pub(super) const fn fits(self, limits: PoolLimits) -> bool {
        self.trxs <= limits.trxs && self.items <= limits.items() && self.bytes <= limits.bytes
    }
}

impl Pool {
    pub(super) fn load(&self) -> Load {
        Load { trxs: self.entries.len(), items: self.items.all, bytes: self.bytes }
    }

    pub(super) const fn gossiped_load(&self) -> Load {
        Load { trxs: self.gossiped, items: self.items.gossiped, bytes: self.gossiped_bytes }
    }

    /// Whether [`Self::add_own`] would take all these trxs, one after the other. Their ids must differ.
    #[must_use]
    pub fn has_room_for(&self, trxs: &[CheckedTrx]) -> bool {
        let add = |load: Load, trx: &CheckedTrx| {
            Some(load.replacing(self.get(&trx.id), trx)).filter(|load| load.fits(self.limits))
        };
        trxs.iter().try_fold(self.load(), add).is_some()
    }
}
