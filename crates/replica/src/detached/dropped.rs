//! The blobs from blocks that a takeover or a restore has dropped.

use std::collections::{BTreeMap, BTreeSet};

use quorate_ledger::governance::detached::{BlobId, Series};

/// A blob from another history than the group's current one. No entry references it.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct DroppedBlob {
    /// The blob.
    pub id: BlobId,
    /// The latest block time at which its reference can be accepted, in seconds since the Unix epoch.
    pub until: i64,
    /// The number of the first erasure that covers it. The node destroys such a blob after `until`.
    pub erasure: Option<u64>,
    /// How many erasures the ledger had when the keeper found the blob. Any further one is later than its upload.
    pub erasures_when_found: u64,
}

/// The totals of a node's [dropped blobs](DroppedBlob).
#[derive(Clone, Copy, Default, PartialEq, Eq, Debug)]
pub struct DroppedTotals {
    /// How many there are.
    pub count: u64,
    /// The sum of their sizes.
    pub bytes: u64,
    /// How many of them an erasure covers.
    pub erased: u64,
    /// The latest [`DroppedBlob::until`], if the ledger has not passed it yet.
    pub until: Option<i64>,
}

#[derive(Default)]
pub struct Dropped {
    all: BTreeMap<BlobId, DroppedBlob>,
    /// The blobs whose expiry the keeper has not handled yet, in the order of expiry.
    expiring: BTreeSet<(i64, BlobId)>,
    /// The blobs that an erasure covers, in the order of the erasures.
    erased: BTreeSet<(u64, BlobId)>,
    bytes: u64,
}

impl Dropped {
    pub fn get(&self, id: &BlobId) -> Option<&DroppedBlob> {
        self.all.get(id)
    }

    pub fn iter(&self) -> impl Iterator<Item = DroppedBlob> {
        self.all.values().copied()
    }

    pub fn of_series(&self, series: Series) -> impl Iterator<Item = DroppedBlob> {
        self.all.range(BlobId::range_of(series)).map(|(_, blob)| *blob)
    }

    pub fn insert(&mut self, blob: DroppedBlob) {
        self.remove(&blob.id);
        self.all.insert(blob.id, blob);
        self.expiring.insert((blob.until, blob.id));
        self.erased.extend(blob.erasure.map(|number| (number, blob.id)));
        self.bytes += blob.id.size;
    }

    /// Raises the expiry of a blob, if it is a dropped one.
    pub fn prolong(&mut self, id: &BlobId, until: i64) {
        if let Some(blob) = self.get(id).copied().filter(|blob| blob.until < until) {
            self.insert(DroppedBlob { until, ..blob });
        }
    }

    pub fn remove(&mut self, id: &BlobId) {
        let Some(blob) = self.all.remove(id) else { return };
        self.expiring.remove(&(blob.until, *id));
        if let Some(number) = blob.erasure {
            self.erased.remove(&(number, *id));
        }
        self.bytes -= id.size;
    }

    /// The earliest expiry that [`Self::next_expired`] has not returned yet.
    pub fn first_expiry(&self) -> Option<i64> {
        self.expiring.first().map(|(until, _)| *until)
    }

    /// Returns a blob whose reference no block with this time accepts, once for each insertion. It stays in the set.
    pub fn next_expired(&mut self, time: i64) -> Option<DroppedBlob> {
        self.first_expiry().filter(|until| *until < time)?;
        let (_, id) = self.expiring.pop_first()?;
        self.all.get(&id).copied()
    }

    /// The number of the first erasure that is waiting for a blob to expire.
    pub fn first_erasure(&self) -> Option<u64> {
        self.erased.first().map(|(number, _)| *number)
    }

    pub fn totals(&self) -> DroppedTotals {
        DroppedTotals {
            count: self.all.len() as u64,
            bytes: self.bytes,
            erased: self.erased.len() as u64,
            until: self.expiring.last().map(|(until, _)| *until),
        }
    }
}
