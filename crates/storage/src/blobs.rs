//! The blob store: the bytes of one group's detached values on this node.
//!
//! The store decides nothing. Its caller says what to keep and what to destroy. All methods but those that read the
//! index block on the disk, and threads that work on different blobs write and sync at the same time.
//!
//! Each blob has a *slot* with its header, and with its bytes if it is small. A large blob also has a file of pieces.
//! A blob that a write has named also has a *mark* in a second file, which repeats its id and the key of its file.
//!
//! | module | what it does |
//! |---|---|
//! | `record` | encodes the contents of slots and marks |
//! | `table`, `slots` | the files of slots and marks, and which slots are free |
//! | `file`, `upload`, `pieces` | the file of a large blob; how an upload fills it; how transfers read and fill it |
//! | `index`, `locks` | what the memory has of each blob; one change of a blob at a time |
//! | `recovery` | opens the store, and removes what a crash has left |
//! | `upkeep` | counts, checks and copies all blobs |
//! | `carried_out` | the record of the erasures that the node has carried out |
//! | `space` | the node's account of disk space |
//!
//! # Damage and crashes
//!
//! The store makes two promises that pull against each other: a bad read destroys nothing, and a confirmed erasure
//! leaves nothing. But a slot that a crash has torn looks like a slot that the disk has read badly. So the store writes
//! a mark only after its slot is durable, and clears it only after the slot's zeros are. It reads again whatever does
//! not open, and then judges each place so:
//!
//! | slot | mark | cause | what the store does |
//! |---|---|---|---|
//! | sound | zeros | an upload | It holds the blob. |
//! | sound | sound or unreadable | a write has named the blob | It holds the blob as named, and mends the mark. |
//! | unreadable or zeros | sound | damage, a bad read, or a torn `destroy` | It keeps slot and file, and reports [`Condition::DamagedHeader`]. The caller knows the id, so it repairs the blob or destroys it again. |
//! | zeros | zeros | nothing, or a finished `destroy` | The place is free. |
//! | any other pair | | a torn `put` or `destroy`, or damage to a blob without a mark | The place is *unidentified*. |
//!
//! The store keeps an unidentified place, and with it each file of pieces that no blob owns. These may be a firm's
//! value, which the next start reads well. They may also be the rest of a value that is erased later, and no one can
//! tell. So the caller runs [`BlobStore::sweep`] before it confirms an erasure. The sweep reads such a place again, and
//! clears it only if the disk answers and the bytes still do not open. Hence only an erasure destroys bytes of unknown
//! origin, and a marked blob is at risk only if two files are damaged at the same place.
//!
//! With a wrong key every place would be unidentified. So an empty file has the key's fingerprint in its name. If that
//! file is missing and no used slot opens, the store refuses to open.

mod carried_out;
mod error;
mod file;
mod index;
mod locks;
mod pieces;
mod record;
mod recovery;
mod slots;
mod space;
mod table;
mod upkeep;
mod upload;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use parking_lot::Mutex;
use quorate_crypto::cipher::SymmetricKey;
use quorate_ledger::governance::detached::{
    Blob, BlobId, BlobIndex, BlobInfo, CarriedOut, Condition, Series,
};
use rand_chacha::ChaCha20Rng;
use rand_core::SeedableRng as _;

pub use self::error::BlobStoreError;
use self::error::{Result, or_absent};
use self::file::PieceFile;
pub use self::index::Totals;
use self::index::{Held, Index, Large};
use self::locks::{Locked, Locks};
pub use self::pieces::{Checker, Incoming, Pieces};
use self::record::Record;
use self::recovery::Unidentified;
pub use self::recovery::slot_key;
use self::slots::Slots;
use self::space::Reservation;
pub use self::space::Space;
pub use self::upkeep::Census;
pub use self::upload::NewFile;
use crate::disk::SharedDisk;

/// The name of an empty file that a restore leaves in the store. The group may have erased values since the backup.
pub const RESTORED: &str = "restored";

/// The blobs of one group. Clones share the store.
#[derive(Clone)]
pub struct BlobStore(Arc<Shared>);

struct Shared {
    /// It reads slots. All other work takes a handle for one call, so no handle keeps a destroyed file on the disk.
    disk: Box<dyn SharedDisk>,
    /// `None` if the store is read-only.
    space: Option<Space>,
    slots: Slots,
    index: Mutex<Index>,
    locks: Locks,
    rng: Mutex<ChaCha20Rng>,
    unidentified: Mutex<Unidentified>,
    /// The name of the file with the key's fingerprint.
    fingerprint: String,
    /// Whether the directory and that file are durable.
    is_prepared: Mutex<bool>,
    is_restored: AtomicBool,
    carried_out: Mutex<Option<CarriedOut>>,
    damage_listener: Mutex<Option<DamageListener>>,
}

type DamageListener = Box<dyn Fn(BlobId) + Send>;

/// What a call needs to change blobs.
struct Change<'a> {
    disk: Box<dyn SharedDisk>,
    space: &'a Space,
    _locked: Locked<'a>,
}

impl BlobStore {
    /// Waits for the calls in progress, and refuses all later calls that use the disk.
    pub fn close(&self) {
        self.0.locks.close();
    }

    /// Calls `listener` with each blob that a later read by any thread finds newly damaged. The reader holds the blob's
    /// lock during that call, so the listener must not use the store.
    pub fn on_damage(&self, listener: impl Fn(BlobId) + Send + 'static) {
        *self.0.damage_listener.lock() = Some(Box::new(listener));
    }

    /// How much the store holds.
    #[must_use]
    pub fn totals(&self) -> Totals {
        self.0.index.lock().totals()
    }

    /// The blobs that were stored with this idempotency number.
    #[must_use]
    pub fn requested(&self, series: Series, request: u64) -> Vec<BlobId> {
        let index = self.0.index.lock();
        let found = index.of_series(series).filter(|(_, held)| held.request == request);
        found.map(|(id, _)| *id).collect()
    }

    /// Whether the store has the file [`RESTORED`].
    #[must_use]
    pub fn is_restored(&self) -> bool {
        self.0.is_restored.load(Ordering::SeqCst)
    }

    /// Removes that file durably.
    pub fn clear_restored(&self) -> Result<()> {
        let mut change = self.change(&[])?;
        if self.is_restored() {
            or_absent(change.disk.remove(RESTORED))?;
            change.disk.sync_dir("")?;
            self.0.is_restored.store(false, Ordering::SeqCst);
        }
        Ok(())
    }

    /// Checks that the node could reserve space for a value of this size now.
    pub fn has_room(&self, size: u64) -> Result<()> {
        self.space()?.reserve(&*self.0.disk, upload::space_for(size)).map(drop)
    }

    /// Stores blobs durably, each with its idempotency number or 0. Of a large blob it stores the header, and
    /// [`Self::receive`] then takes the pieces. A blob whose `until` is 0 counts as named.
    ///
    /// A blob that the store has already gets the later `until`, and a new header if its header is damaged. A named blob
    /// with an idempotency number keeps its `until`, so that a retry gets the same reference, unless a new number replaces
    /// both. After an error the store may hold some of the blobs.
    pub fn put(&self, blobs: &[(Blob, u64)]) -> Result<()> {
        let ids = Vec::from_iter(blobs.iter().map(|(blob, _)| blob.id()));
        let mut change = self.change(&ids)?;
        let mut drafts = BTreeMap::<BlobId, Draft>::new();
        let mut named = Vec::new();
        for (id, (blob, request)) in ids.into_iter().zip(blobs) {
            if blob.until == 0 {
                named.push(id);
            }
            if drafts.get(&id).is_none_or(|draft| draft.record.blob.until < blob.until) {
                drafts.extend(self.draft(&id, blob, *request).map(|draft| (id, draft)));
            }
        }
        let mut reservation = change.space.reserve(&*change.disk, 0)?;
        self.store(&mut *change.disk, &mut reservation, drafts)?;
        self.mark(&mut change, &named)
    }

    /// The header of a blob, with the bytes of a small one. The result also sets or clears
    /// [`Condition::DamagedHeader`].
    pub fn read(&self, id: &BlobId) -> Result<Blob> {
        self.record(id).map(|record| record.blob)
    }

    /// Records durably that a write has named these blobs. It skips those that the store lacks.
    pub fn name(&self, ids: &[BlobId]) -> Result<()> {
        self.mark(&mut self.change(ids)?, ids)
    }

    /// Destroys blobs durably, with their keys and salts, and frees their space. It skips those that the store lacks,
    /// and needs no free space. After an error the blobs have [`Condition::DamagedHeader`], and the caller tries again.
    pub fn destroy(&self, ids: &[BlobId]) -> Result<()> {
        let mut change = self.change(ids)?;
        let mut places = Vec::new();
        let mut keys = Vec::new();
        for id in ids {
            self.update(id, |held| {
                held.is_header_damaged = true;
                places.push(held.place);
                if let Some(large) = &mut held.large {
                    large.forget_pieces(id);
                    keys.push(large.key.clone());
                }
            });
        }
        for key in &keys {
            file::remove(&mut *change.disk, PieceFile::new(key).name())?;
        }
        if !keys.is_empty() {
            or_absent(change.disk.sync_dir(""))?;
        }
        // A stale slot may have an earlier header of one of these blobs.
        self.0.slots.clear_stale(&mut *change.disk)?;
        self.0.slots.clear(&mut *change.disk, &places)?;
        let mut index = self.0.index.lock();
        for id in ids {
            index.remove(id);
        }
        Ok(())
    }

    /// Reads all bytes of a blob, and sets its condition by what it finds. [`Self::checker`] does so in steps.
    pub fn check(&self, id: &BlobId) -> Result<Condition> {
        let mut checker = self.checker(*id);
        loop {
            if let Some(condition) = checker.step()? {
                return Ok(condition);
            }
        }
    }

    fn space(&self) -> Result<&Space> {
        self.0.space.as_ref().ok_or(BlobStoreError::ReadOnly)
    }

    /// Waits until no other call changes one of these blobs.
    fn change(&self, ids: &[BlobId]) -> Result<Change<'_>> {
        let space = self.space()?;
        let locked = self.0.locks.lock(ids)?;
        Ok(Change { disk: self.0.disk.share(), space, _locked: locked })
    }

    /// A generator for one call.
    fn rng(&self) -> ChaCha20Rng {
        ChaCha20Rng::from_rng(&mut *self.0.rng.lock())
    }

    fn look<T>(&self, id: &BlobId, look: impl FnOnce(&Held) -> T) -> Result<T> {
        self.0.index.lock().get(id).map(look).ok_or(BlobStoreError::Missing)
    }

    fn update<T>(&self, id: &BlobId, update: impl FnOnce(&mut Held) -> T) -> Option<T> {
        self.0.index.lock().update(id, update)
    }

    /// Makes the directory and the file with the fingerprint, before the first write.
    fn prepare(&self, disk: &mut dyn SharedDisk) -> Result<()> {
        let mut is_prepared = self.0.is_prepared.lock();
        // An operator may have removed the directory.
        *is_prepared &= disk.exists(&self.0.fingerprint)?;
        if !*is_prepared {
            disk.create_dir_all("")?;
            disk.write(&self.0.fingerprint, 0, &[])?;
            disk.sync_dir("")?;
            *is_prepared = true;
        }
        Ok(())
    }

    /// What `put` must write for a blob; `None` if the present slot serves.
    fn draft(&self, id: &BlobId, blob: &Blob, request: u64) -> Option<Draft> {
        let Ok(held) = self.look(id, Held::clone) else {
            let large = blob.is_large().then(|| {
                let mut large = Large::new(SymmetricKey::generate(&mut self.rng()), false);
                large.forget_pieces(id);
                large
            });
            return Some(Draft::new(blob.clone(), request, large));
        };
        let is_new_request = request != 0 && request != held.request;
        let serves_retries = held.is_named && held.request != 0;
        let is_prolonged = held.until < blob.until && (!serves_retries || is_new_request);
        if !is_prolonged && !held.is_header_damaged {
            return None;
        }
        // A repeated upload must not move a blob behind an erasure, so `after` stays.
        let until = if is_prolonged { blob.until } else { held.until };
        let blob = Blob { after: held.after, until, ..blob.clone() };
        let request = if is_prolonged && is_new_request { request } else { held.request };
        let large = held.large.map(|large| *large);
        Some(Draft { is_named: held.is_named, ..Draft::new(blob, request, large) })
    }

    /// Writes records into free slots. A torn write in place could lose a blob, so a changed record moves.
    fn store(
        &self,
        disk: &mut dyn SharedDisk,
        reservation: &mut Reservation,
        drafts: BTreeMap<BlobId, Draft>,
    ) -> Result<()> {
        if drafts.is_empty() {
            return Ok(());
        }
        let contents = Vec::from_iter(drafts.iter().map(|(id, draft)| {
            (draft.record.encode(), draft.is_named.then(|| draft.record.mark(*id)))
        }));
        let needed = contents.iter().map(|(record, _)| slots::space_for(record.len())).sum();
        reservation.grow_to(disk, needed)?;
        self.prepare(disk)?;
        let places = self.0.slots.write(disk, reservation, &mut self.rng(), &contents)?;

        let mut index = self.0.index.lock();
        let mut replaced = Vec::new();
        for ((id, draft), place) in drafts.into_iter().zip(places) {
            let held = Held::new(place, &draft.record, draft.is_named, draft.large);
            replaced.extend(index.insert(id, held).map(|earlier| earlier.place));
        }
        drop(index);
        self.0.slots.discard(disk, &replaced);
        Ok(())
    }

    /// Writes the marks of those blobs that are not named yet.
    fn mark(&self, change: &mut Change<'_>, ids: &[BlobId]) -> Result<()> {
        let index = self.0.index.lock();
        let marks = BTreeMap::from_iter(ids.iter().filter_map(|id| {
            let held = index.get(id).filter(|held| !held.is_named)?;
            Some((held.place, held.mark(*id)))
        }));
        drop(index);
        self.0.slots.mark(&mut *change.disk, &mut self.rng(), &marks)?;
        for mark in marks.values() {
            self.update(&mark.id, |held| held.is_named = true);
        }
        Ok(())
    }

    /// The first read takes no lock, so it also fails if the record has just moved.
    fn record(&self, id: &BlobId) -> Result<Record> {
        self.0.locks.require_open()?;
        let sound = self.look(id, |held| (!held.is_header_damaged).then_some(held.place))?;
        match sound.and_then(|place| self.0.slots.read(&*self.0.disk, place, id)) {
            Some(record) => Ok(record),
            None => self.check_header(id),
        }
    }

    /// Reads a record while nothing changes its blob, and notes the result.
    fn check_header(&self, id: &BlobId) -> Result<Record> {
        let _locked = self.0.locks.lock(&[*id])?;
        let (place, was_damaged) = self.look(id, |held| (held.place, held.is_header_damaged))?;
        let record = self.0.slots.read(&*self.0.disk.share(), place, id);
        self.update(id, |held| {
            held.is_header_damaged = record.is_none();
            // The index lacks these three if it knows the blob from its mark.
            if let Some(record) = &record {
                held.commitment = Some(record.blob.manifest.commitment());
                held.until = record.blob.until;
                held.request = record.request;
            }
        });
        if record.is_none() && !was_damaged {
            self.report_damage(*id);
        }
        record.ok_or(BlobStoreError::Damaged)
    }

    fn report_damage(&self, id: BlobId) {
        if let Some(listener) = &*self.0.damage_listener.lock() {
            listener(id);
        }
    }
}

/// A record that waits for its slot.
struct Draft {
    record: Record,
    is_named: bool,
    large: Option<Large>,
}

impl Draft {
    fn new(blob: Blob, request: u64, large: Option<Large>) -> Self {
        let file = large.as_ref().map(|large| large.key.clone());
        Self { is_named: blob.until == 0, record: Record { blob, request, file }, large }
    }
}

impl BlobIndex for BlobStore {
    fn info(&self, id: &BlobId) -> Option<BlobInfo> {
        self.look(id, Held::info).ok()
    }

    fn of_series(&self, series: Series) -> Vec<(BlobId, BlobInfo)> {
        self.0.index.lock().of_series(series).map(|(id, held)| (*id, held.info())).collect()
    }

    fn next(&self, after: Option<BlobId>) -> Option<(BlobId, BlobInfo)> {
        self.0.index.lock().after(after).map(|(id, held)| (*id, held.info()))
    }

    fn carried_out(&self) -> Option<CarriedOut> {
        *self.0.carried_out.lock()
    }
}

#[cfg(test)]
mod tests;
