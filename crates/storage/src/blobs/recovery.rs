//! Opens a store, and removes what a crash has left. The [parent module](super) gives the rules and their reasons.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::sync::atomic::AtomicBool;

use parking_lot::Mutex;
use quorate_crypto::cipher::SymmetricKey;
use quorate_crypto::hash::Hasher;
use quorate_ledger::governance::detached::{BlobId, BlobIndex as _, Condition};
use rand_chacha::ChaCha20Rng;
use rand_core::SeedableRng as _;

use super::error::{BlobStoreError, Result, or_absent};
use super::file::{self, PieceFile, UPLOAD};
use super::index::{Held, Large};
use super::locks::Locks;
use super::record::{Mark, Record};
use super::slots::{Place, Slots};
use super::table::Cell;
use super::{BlobStore, RESTORED, Shared, Space, carried_out};
use crate::disk::SharedDisk;

/// Begins the name of the file with the key's fingerprint. Release 0.5.0 keeps all files that begin with `slots-`.
const FINGERPRINT: &str = "slots-key-";

/// The key that seals the slots and marks of the group with this storage key.
#[must_use]
pub fn slot_key(storage_key: &SymmetricKey) -> SymmetricKey {
    SymmetricKey(Hasher::new("quorate.detached-slots.v1").field(storage_key.as_bytes()).finish().0)
}

/// What the directory has beside the known blobs.
#[derive(Default)]
pub struct Unidentified {
    places: Vec<Place>,
    /// The names of the files of pieces that no blob owns.
    files: BTreeSet<String>,
    /// The blobs that a sweep has found, until a sweep returns them.
    found: Vec<BlobId>,
}

impl Unidentified {
    pub fn add_file(&mut self, name: &str) {
        self.files.insert(name.to_owned());
    }

    fn remove_files(&mut self, disk: &mut dyn SharedDisk) -> Result<()> {
        if !self.files.is_empty() {
            self.files.iter().try_for_each(|name| file::remove(disk, name))?;
            disk.sync_dir("")?;
            self.files.clear();
        }
        Ok(())
    }
}

/// A blob that a slot or a mark names.
struct Identified {
    id: BlobId,
    held: Held,
    /// Whether the place has the mark that the blob should have: its own if it is named, and else none.
    is_mark_right: bool,
}

impl Identified {
    fn at(
        disk: &dyn SharedDisk,
        place: Place,
        slot: &Cell<Record>,
        mark: &Cell<Mark>,
    ) -> Result<Option<Self>> {
        let large = |key: &Option<SymmetricKey>| -> Result<Option<Large>> {
            let Some(key) = key else { return Ok(None) };
            Ok(Some(Large::new(key.clone(), disk.exists(PieceFile::new(key).name())?)))
        };
        Ok(match (slot, mark) {
            (Cell::Sound(record), _) => {
                let id = record.blob.id();
                let is_fetched = record.blob.until == 0;
                let (is_named, is_mark_right) = match mark {
                    Cell::Sound(mark) if mark.id == id => (true, mark.file == record.file),
                    // Release 0.5.0 knows no marks, and may have used the slot again.
                    Cell::Sound(_) => (is_fetched, false),
                    Cell::Empty => (is_fetched, !is_fetched),
                    Cell::Garbled => (true, false),
                    // Either guess could be wrong for ever, so the blob stays and the next start reads the mark again.
                    Cell::Failed(_) => (true, true),
                };
                Some(Self {
                    id,
                    held: Held::new(place, record, is_named, large(&record.file)?),
                    is_mark_right,
                })
            }
            (_, Cell::Sound(mark)) => {
                let held = Held::of_mark(place, mark, large(&mark.file)?);
                Some(Self { id: mark.id, held, is_mark_right: true })
            }
            _ => None,
        })
    }
}

/// Orders two places of one blob, which a crash leaves while a record moves.
fn merit(held: &Held) -> impl Ord + use<> {
    let has_file = held.large.as_ref().is_none_or(|large| large.condition == Condition::Whole);
    (has_file, !held.is_header_damaged, held.is_named, held.until)
}

fn file_name(held: &Held) -> Option<String> {
    held.large.as_ref().map(|large| PieceFile::new(&large.key).name().to_owned())
}

impl BlobStore {
    /// Opens the store in a directory, which need not exist before the first write. `seed` gives all keys and nonces,
    /// so it must be secret, and new for each call.
    pub fn open(
        disk: impl SharedDisk,
        storage_key: &SymmetricKey,
        space: Space,
        seed: [u8; 32],
    ) -> Result<Self> {
        Self::load(Box::new(disk), storage_key, Some(space), seed)
    }

    /// Opens a store that changes no file.
    pub fn read_only(disk: impl SharedDisk, storage_key: &SymmetricKey) -> Result<Self> {
        Self::load(Box::new(disk), storage_key, None, [0; 32])
    }

    /// How many slots neither open nor have a mark that says whose they are.
    #[must_use]
    pub fn unidentified(&self) -> usize {
        self.0.unidentified.lock().places.len()
    }

    /// Durably removes all bytes that belong to no known blob. The caller runs it before it confirms an erasure.
    ///
    /// It returns the blobs that were readable after all. They are in the index now, and the erasure may cover them.
    pub fn sweep(&self) -> Result<Vec<BlobId>> {
        let mut change = self.change(&[])?;
        let disk = &mut *change.disk;
        let mut unidentified = self.0.unidentified.lock();
        while let Some(&place) = unidentified.places.last() {
            let (slot, mark) = self.0.slots.inspect(disk, place);
            if let Some(found) = Identified::at(disk, place, &slot, &mark)? {
                let _locked = self.0.locks.lock(&[found.id])?;
                unidentified.found.push(found.id);
                let wrongly_marked = self.admit(found, &mut unidentified);
                self.mend_marks(disk, wrongly_marked.as_slice());
            } else if let (Cell::Failed(error), _) | (_, Cell::Failed(error)) = (slot, mark) {
                return Err(error.into());
            } else {
                self.0.slots.postpone(&[place]);
            }
            unidentified.places.pop();
        }
        self.0.slots.clear_stale(disk)?;
        unidentified.remove_files(disk)?;
        Ok(std::mem::take(&mut unidentified.found))
    }

    fn load(
        disk: Box<dyn SharedDisk>,
        storage_key: &SymmetricKey,
        space: Option<Space>,
        seed: [u8; 32],
    ) -> Result<Self> {
        let paths = or_absent(disk.list(""))?;
        let key = slot_key(storage_key);
        let store = Self(Arc::new(Shared {
            disk,
            space,
            slots: Slots::new(&key),
            index: Mutex::default(),
            locks: Locks::default(),
            rng: Mutex::new(ChaCha20Rng::from_seed(seed)),
            unidentified: Mutex::default(),
            fingerprint: format!(
                "{FINGERPRINT}{}",
                file::fingerprint("quorate.detached-key.v1", &key)
            ),
            is_prepared: Mutex::new(false),
            is_restored: AtomicBool::new(paths.iter().any(|path| path == RESTORED)),
            carried_out: Mutex::new(carried_out::find(&paths)),
            damage_listener: Mutex::default(),
        }));
        if !paths.is_empty() {
            let wrongly_marked = store.scan(&paths)?;
            if store.0.space.is_some() {
                store.tidy(&paths, &wrongly_marked)?;
            }
        }
        Ok(store)
    }

    /// Fills the index, and returns the blobs whose marks need mending.
    fn scan(&self, paths: &[String]) -> Result<Vec<BlobId>> {
        let disk = self.0.disk.share();
        let mut unidentified = self.0.unidentified.lock();
        unidentified
            .files
            .extend(paths.iter().filter_map(|path| file::name_in(path)).map(str::to_owned));
        let mut wrongly_marked = Vec::new();
        let mut refusal = BlobStoreError::WrongKey;
        self.0.slots.scan(&*disk, |place, slot, mark| {
            match Identified::at(&*disk, place, &slot, &mark)? {
                Some(found) => wrongly_marked.extend(self.admit(found, &mut unidentified)),
                None => unidentified.places.push(place),
            }
            if let Cell::Failed(error) = slot {
                refusal = error.into();
            }
            Ok(())
        })?;
        let is_key_proven = paths.contains(&self.0.fingerprint) || self.next(None).is_some();
        if is_key_proven || unidentified.places.is_empty() {
            Ok(wrongly_marked)
        } else {
            Err(refusal)
        }
    }

    /// Puts a blob into the index, and returns its id if its mark needs mending.
    fn admit(&self, found: Identified, unidentified: &mut Unidentified) -> Option<BlobId> {
        let Identified { id, mut held, mut is_mark_right } = found;
        let mut index = self.0.index.lock();
        if let Some(mut other) = index.remove(&id) {
            if merit(&other) >= merit(&held) {
                std::mem::swap(&mut held, &mut other);
            }
            is_mark_right &= held.is_named || !other.is_named;
            held.is_named |= other.is_named;
            unidentified.files.extend(file_name(&other));
            self.0.slots.postpone(&[other.place]);
        }
        if let Some(name) = file_name(&held) {
            unidentified.files.remove(&name);
        }
        index.insert(id, held);
        (!is_mark_right).then_some(id)
    }

    /// Returns whether the disk has taken the marks. A store on a full disk must still open, to serve and to erase, and
    /// the next start tries again.
    fn mend_marks(&self, disk: &mut dyn SharedDisk, ids: &[BlobId]) -> bool {
        let mut marks = BTreeMap::new();
        let mut unnamed = Vec::new();
        let index = self.0.index.lock();
        for (id, held) in ids.iter().filter_map(|id| Some((*id, index.get(id)?))) {
            if held.is_named {
                marks.insert(held.place, held.mark(id));
            } else {
                unnamed.push(held.place);
            }
        }
        drop(index);
        let slots = &self.0.slots;
        slots
            .unmark(disk, &unnamed)
            .and_then(|()| slots.mark(disk, &mut self.rng(), &marks))
            .inspect_err(
                |error| tracing::warn!(%error, "cannot repair the markers of detached values"),
            )
            .is_ok()
    }

    /// Removes the leftovers that cannot be a blob's only bytes.
    fn tidy(&self, paths: &[String], wrongly_marked: &[BlobId]) -> Result<()> {
        let mut change = self.change(&[])?;
        let disk = &mut *change.disk;
        for path in paths {
            let is_upload = file::name_in(path).is_some() && path.ends_with(UPLOAD);
            if is_upload || (path.starts_with(FINGERPRINT) && *path != self.0.fingerprint) {
                disk.remove(path)?;
            }
        }
        self.0.slots.settle(disk)?;
        match self.prepare(disk) {
            Err(BlobStoreError::NoSpace) => disk.sync_dir("")?,
            prepared => prepared?,
        }
        if self.mend_marks(disk, wrongly_marked) {
            self.0.slots.clear_stale(disk)?;
        }
        let mut unidentified = self.0.unidentified.lock();
        if unidentified.places.is_empty() {
            unidentified.remove_files(disk)?;
        }
        Ok(())
    }
}
