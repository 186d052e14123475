//! Reads what a blob store has durably, without its node.

use std::collections::BTreeMap;

use quorate_ledger::governance::detached::{BlobId, BlobIndex, BlobInfo, Condition, is_large};
use quorate_storage::blobs::BlobStore;
use quorate_storage::disk::Disk as _;

use crate::detached::STORAGE_KEY;
use crate::disk::FaultyDisk;

/// All blobs of an index.
pub fn blobs_of(index: &dyn BlobIndex) -> impl Iterator<Item = (BlobId, BlobInfo)> {
    std::iter::successors(index.next(None), |(id, _)| index.next(Some(*id)))
}

/// What a node would find after a crash that loses all unsynced writes.
pub struct Survey {
    /// Each blob, with its condition after a read of all bytes.
    pub(super) blobs: BTreeMap<BlobId, BlobInfo>,
    /// The number of slots and files whose bytes belong to no blob and to no running upload.
    pub(super) remnants: usize,
}

impl Survey {
    /// Reads the directory of a store.
    ///
    /// # Panics
    /// If the store does not open, which no crash or damage may cause.
    #[must_use]
    pub fn of(directory: &FaultyDisk) -> Self {
        let copy = FaultyDisk::new(0);
        copy.install(directory.durable_files());
        let store = BlobStore::read_only(copy, &STORAGE_KEY).expect("a blob store opens");
        let mut blobs = BTreeMap::from_iter(blobs_of(&store));
        let mut large = 0;
        // Opening the store has read the small blobs.
        for (id, info) in blobs.iter_mut().filter(|(id, _)| is_large(id.size)) {
            info.condition = store.check(id).expect("the copy has no faults");
            large += 1;
        }
        let names = directory.list("").expect("a simulated disk lists its files");
        let has_pieces =
            |name: &&String| u128::from_str_radix(name.trim_end_matches(".part"), 16).is_ok();
        let orphans = names.iter().filter(has_pieces).count().saturating_sub(large);
        Self { blobs, remnants: store.unidentified() + orphans }
    }

    /// `None` unless the disk has all bytes of the blob.
    pub(super) fn whole(&self, id: &BlobId) -> Option<BlobInfo> {
        self.blobs.get(id).copied().filter(|info| info.condition == Condition::Whole)
    }
}
