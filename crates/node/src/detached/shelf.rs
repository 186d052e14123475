//! The detached values of one group on this node. All methods that take the gate block on the disk.
//!
//! A value is *named* once this node has seen the ledger's entry for it. The disk does not say so: after a start the
//! keeper names the values again from the state.

use std::collections::{BTreeMap, BTreeSet};
use std::fs::{self, File};
use std::io::{self, ErrorKind};
use std::ops::Bound;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use parking_lot::{Mutex, RwLock, RwLockReadGuard, RwLockWriteGuard};
use quorate_crypto::cipher::SymmetricKey;
use quorate_crypto::hash::Digest;
use quorate_ledger::encoding::codec::{Reader, Writer};
use quorate_ledger::encoding::ids::Address;
use quorate_ledger::governance::detached::Series;

use super::pieces::Name;
pub use super::pieces::Pieces;
use super::slots::{Place, Slots};
use super::wire::{Id, Parcel, is_large};
use super::{DetachedError, RESTORED};
use crate::limits::{MAX_SLOT_VALUE, MAX_UNNAMED_BYTES, MIN_FREE_FOR_LEDGERS};

type Result<T> = std::result::Result<T, DetachedError>;

/// What a slot has.
#[derive(Clone)]
pub struct Record {
    /// The value, or the description of a large one.
    pub parcel: Parcel,
    /// A hash of the idempotency key of this node's upload; 0 without one.
    pub request: u64,
    /// The key of a large value's file.
    file: Option<SymmetricKey>,
}

impl Record {
    /// The record of a value. A large one gets a new file without pieces.
    #[must_use]
    pub fn new(parcel: Parcel, request: u64) -> Self {
        let file = parcel.is_large().then(|| SymmetricKey::generate(&mut rand::rng()));
        Self { parcel, request, file }
    }

    /// The plaintext of its slot.
    #[must_use]
    pub fn encode(&self) -> Vec<u8> {
        let mut writer = Writer::with_capacity(self.parcel.length() + 40);
        self.parcel.write(&mut writer);
        writer.u64(self.request);
        self.file.iter().for_each(|key| writer.raw(key.as_bytes()));
        writer.finish()
    }

    /// Reads what [`Self::encode`] wrote.
    #[must_use]
    pub fn decode(bytes: &[u8]) -> Option<Self> {
        let mut reader = Reader::new(bytes);
        let (parcel, request) = (Parcel::read(&mut reader).ok()?, reader.u64().ok()?);
        let file = if parcel.is_large() { Some(SymmetricKey(reader.array().ok()?)) } else { None };
        Some(Self { parcel, request, file })
    }
}

/// What the memory has of a value.
#[derive(Clone, Copy)]
struct Held {
    place: Place,
    /// So the file of a large value can be removed although its slot is damaged.
    file: Option<Name>,
    size: u64,
    after: u64,
    until: i64,
    request: u64,
    is_named: bool,
    is_whole: bool,
}

impl Held {
    fn new(place: Place, Record { parcel, request, file }: &Record) -> Self {
        let (size, Parcel { after, until, .. }) = (parcel.manifest.size(), parcel);
        let is_whole = !is_large(size);
        Self {
            place,
            file: file.as_ref().map(Name::of),
            size,
            after: *after,
            until: *until,
            request: *request,
            is_named: false,
            is_whole,
        }
    }
}

/// What a value of this size takes of its writer's allowance.
fn weight(size: u64) -> u64 {
    size.max(MAX_SLOT_VALUE)
}

/// How much a shelf has.
#[derive(Clone, Copy, Default, Debug, PartialEq, Eq)]
pub struct Totals {
    /// The values that the ledger names, and that are whole.
    pub values: u64,
    /// Their bytes.
    pub bytes: u64,
    /// The bytes of the values that it does not name.
    pub unnamed_bytes: u64,
}

#[derive(Default)]
struct Index {
    values: BTreeMap<Id, Held>,
    /// By their expiry.
    unnamed: BTreeSet<(i64, Id)>,
    /// The weights of each writer's unnamed values, with those that are being written.
    allowances: BTreeMap<Address, u64>,
    /// The large values that a transfer is busy with.
    claimed: BTreeSet<Id>,
    totals: Totals,
}

impl Index {
    /// Adds a value to the sums.
    fn count(&mut self, id: Id, held: &Held) {
        if !held.is_named {
            self.unnamed.insert((held.until, id));
            *self.allowances.entry(id.series.writer).or_default() += weight(held.size);
            self.totals.unnamed_bytes += held.size;
        } else if held.is_whole {
            self.totals.values += 1;
            self.totals.bytes += held.size;
        }
    }

    /// Takes it out of them.
    fn discount(&mut self, id: &Id, held: &Held) {
        if !held.is_named {
            self.unnamed.remove(&(held.until, *id));
            *self.allowances.entry(id.series.writer).or_default() -= weight(held.size);
            self.totals.unnamed_bytes -= held.size;
        } else if held.is_whole {
            self.totals.values -= 1;
            self.totals.bytes -= held.size;
        }
    }

    fn insert(&mut self, id: Id, held: Held) {
        self.count(id, &held);
        self.values.insert(id, held);
    }

    fn remove(&mut self, id: &Id) -> Option<Held> {
        self.values.remove(id).inspect(|held| self.discount(id, held))
    }

    fn change(&mut self, id: &Id, change: impl FnOnce(&mut Held)) -> Option<Held> {
        let held = self.values.get_mut(id)?;
        let before = *held;
        change(held);
        let after = *held;
        self.discount(id, &before);
        self.count(*id, &after);
        Some(after)
    }

    fn of_series(&self, series: Series) -> impl Iterator<Item = (&Id, &Held)> {
        self.values
            .range(Id { series, name: Digest([0; 32]) }..=Id { series, name: Digest([255; 32]) })
    }

    fn has_room(&self, writer: &Address, weight: u64) -> Result<()> {
        let used = self.allowances.get(writer).copied().unwrap_or_default();
        if used + weight > MAX_UNNAMED_BYTES { Err(DetachedError::TooManyUploads) } else { Ok(()) }
    }
}

/// The values of one group.
pub struct Shelf {
    dir: PathBuf,
    slots: Slots,
    /// Whether the shelf is open. Destroying takes it alone, so no addition that began before an erasure ends after it.
    gate: RwLock<bool>,
    index: Mutex<Index>,
}

/// The right to transfer one large value, which does not expire meanwhile.
pub struct Claim(Arc<Shelf>, Id);

impl Drop for Claim {
    fn drop(&mut self) {
        self.0.index.lock().claimed.remove(&self.1);
    }
}

/// The file of an upload whose end has not come. Only the memory has its key, and dropping it removes the file.
pub struct NewFile {
    dir: PathBuf,
    key: SymmetricKey,
    /// Takes the pieces.
    pub pieces: Pieces,
    is_kept: bool,
}

impl Drop for NewFile {
    fn drop(&mut self) {
        if !self.is_kept {
            // The next start removes a file that stays.
            drop(Name::of(&self.key).remove(&self.dir));
        }
    }
}

impl Shelf {
    /// Reads the values in a directory, which need not exist. It removes what is damaged, and files without a slot.
    pub fn open(dir: &Path, key: SymmetricKey) -> io::Result<Self> {
        let (mut index, mut files, mut replaced) = (Index::default(), BTreeSet::new(), Vec::new());
        let slots = Slots::open(dir, key, |place, bytes| {
            let Some(record) = Record::decode(bytes) else { return false };
            let (id, mut held) = (record.parcel.id(), Held::new(place, &record));
            // A crash can leave a value in two slots.
            if index.values.get(&id).is_some_and(|other| other.until >= held.until) {
                return false;
            }
            replaced.extend(index.remove(&id).map(|other| other.place));
            if let Some(name) = held.file {
                held.is_whole = name.path(dir, true).exists();
                files.insert(name.path(dir, held.is_whole));
            }
            index.insert(id, held);
            true
        })?;
        slots.clear(&replaced)?;
        for entry in fs::read_dir(dir).into_iter().flatten() {
            let entry = entry?;
            let is_other = |name: &str| name.starts_with("slots-") || name == RESTORED;
            let is_kept = entry.file_name().to_str().is_some_and(is_other);
            if !is_kept && entry.file_type()?.is_file() && !files.contains(&entry.path()) {
                fs::remove_file(entry.path())?;
            }
        }
        Ok(Self { dir: dir.to_owned(), slots, gate: RwLock::new(true), index: index.into() })
    }

    /// Waits for the work in progress, and refuses all later work.
    pub fn close(&self) {
        *self.gate.write() = false;
    }

    fn shared(&self) -> Result<RwLockReadGuard<'_, bool>> {
        Some(self.gate.read()).filter(|is_open| **is_open).ok_or(DetachedError::NotReady)
    }

    fn alone(&self) -> Result<RwLockWriteGuard<'_, bool>> {
        Some(self.gate.write()).filter(|is_open| **is_open).ok_or(DetachedError::NotReady)
    }

    fn held(&self, id: &Id) -> Option<Held> {
        self.index.lock().values.get(id).copied()
    }

    /// Whether it has all bytes of a value.
    pub fn has(&self, id: &Id) -> bool {
        self.held(id).is_some_and(|held| held.is_whole)
    }

    /// Whether it has the record of a value, whatever pieces that lacks.
    pub fn lists(&self, id: &Id) -> bool {
        self.held(id).is_some()
    }

    /// Whether it has a value that the ledger names.
    pub fn is_named(&self, id: &Id) -> bool {
        self.held(id).is_some_and(|held| held.is_named)
    }

    /// Notes that the ledger names a value. Returns whether the shelf has all its bytes.
    pub fn name(&self, id: &Id) -> bool {
        self.index.lock().change(id, |held| held.is_named = true).is_some_and(|held| held.is_whole)
    }

    /// How much it has.
    pub fn totals(&self) -> Totals {
        self.index.lock().totals
    }

    /// The first value behind this one.
    pub fn next(&self, after: Option<Id>) -> Option<Id> {
        let range = (after.map_or(Bound::Unbounded, Bound::Excluded), Bound::Unbounded);
        self.index.lock().values.range(range).next().map(|(id, _)| *id)
    }

    /// The unnamed values whose time has ended before this one, in seconds.
    pub fn expired(&self, now: i64) -> Vec<Id> {
        let index = self.index.lock();
        let ended = index.unnamed.iter().take_while(|(until, _)| *until < now).map(|(_, id)| *id);
        ended.filter(|id| !index.claimed.contains(id)).collect()
    }

    /// The values of the uploads with this idempotency key.
    pub fn requested(&self, series: Series, request: u64) -> Vec<Id> {
        let index = self.index.lock();
        let found = index.of_series(series).filter(|(_, held)| held.request == request);
        found.map(|(id, _)| *id).collect()
    }

    /// `None` while another transfer has this value.
    pub fn claim(self: &Arc<Self>, id: Id) -> Option<Claim> {
        let is_free = self.index.lock().claimed.insert(id);
        is_free.then(|| Claim(Arc::clone(self), id))
    }

    /// Checks that the disk, and the allowance of a writer if one is given, have room for a value.
    pub fn has_room(&self, writer: Option<&Address>, size: u64) -> Result<()> {
        writer.map_or(Ok(()), |writer| self.index.lock().has_room(writer, weight(size)))?;
        let disk = self.dir.ancestors().find_map(|dir| rustix::fs::statvfs(dir).ok());
        if disk
            .is_some_and(|it| it.f_bavail.saturating_mul(it.f_frsize) < size + MIN_FREE_FOR_LEDGERS)
        {
            return Err(io::Error::from(ErrorKind::StorageFull).into());
        }
        Ok(())
    }

    /// Stores values of one writer durably, unless they are here already. An unnamed one then gets the later expiry.
    /// `is_wanted` must consult the latest state: it runs while no erasure does.
    pub fn add(
        &self,
        mut records: Vec<(Id, Record)>,
        are_named: bool,
        is_wanted: impl Fn(&Id, &Parcel) -> bool,
    ) -> Result<()> {
        let mut longer = Vec::new();
        let gate = self.shared()?;
        if !records.iter().all(|(id, record)| is_wanted(id, &record.parcel)) {
            return Err(DetachedError::Outdated);
        }
        records.retain(|(id, Record { parcel, .. })| {
            let held = self.held(id);
            let outlasts = held.is_some_and(|it| !it.is_named && it.until < parcel.until);
            longer.extend((outlasts && !are_named).then_some((*id, parcel.until)));
            held.is_none()
        });
        let sizes = || records.iter().map(|(_, record)| record.parcel.manifest.size());
        if let Some((Id { series: Series { writer, .. }, .. }, _)) = records.first() {
            self.has_room(None, sizes().sum())?;
            let reserved = if are_named { 0 } else { sizes().map(weight).sum() };
            let mut index = self.index.lock();
            if !are_named {
                index.has_room(writer, reserved)?;
            }
            *index.allowances.entry(*writer).or_default() += reserved;
            drop(index);
            let places =
                self.slots.write(&Vec::from_iter(records.iter().map(|(_, it)| it.encode())));
            let (mut index, mut repeated) = (self.index.lock(), Vec::new());
            *index.allowances.entry(*writer).or_default() -= reserved;
            for ((id, record), place) in records.iter().zip(places?) {
                if index.values.contains_key(id) {
                    repeated.push(place);
                } else {
                    index.insert(*id, Held { is_named: are_named, ..Held::new(place, record) });
                }
            }
            drop(index);
            self.slots.clear(&repeated)?;
        }
        drop(gate);
        longer.into_iter().try_for_each(|(id, until)| self.prolong(&id, until))
    }

    /// A torn write in place could lose the value, so the record moves.
    fn prolong(&self, id: &Id, until: i64) -> Result<()> {
        let _gate = self.alone()?;
        let (held, mut record) = self.read(id)?.ok_or(DetachedError::Missing)?;
        record.parcel.until = until;
        let place = self.slots.write(&[record.encode()])?[0];
        self.index.lock().change(id, |held| (held.place, held.until) = (place, until));
        Ok(self.slots.clear(&[held.place])?)
    }

    fn read(&self, id: &Id) -> Result<Option<(Held, Record)>> {
        let Some(held) = self.held(id) else { return Ok(None) };
        Ok(self.slots.read(held.place)?.and_then(|it| Record::decode(&it)).map(|it| (held, it)))
    }

    /// The record of a value; `None` if the shelf lacks it. A damaged one leaves the shelf.
    pub fn record(&self, id: &Id) -> Result<Option<Record>> {
        let gate = self.shared()?;
        let (is_listed, found) = (self.held(id).is_some(), self.read(id)?);
        drop(gate);
        if is_listed && found.is_none() {
            self.destroy(&[*id])?;
        }
        Ok(found.map(|(_, record)| record))
    }

    /// Begins the file of an upload.
    pub fn new_file(&self) -> Result<NewFile> {
        let (_gate, key) = (self.shared()?, SymmetricKey::generate(&mut rand::rng()));
        let pieces = Pieces::open(&self.dir, &key, false)?;
        Ok(NewFile { dir: self.dir.clone(), key, pieces, is_kept: false })
    }

    /// [`Self::add`] for an upload whose file has all pieces.
    pub fn adopt(
        &self,
        mut file: NewFile,
        (parcel, request): (Parcel, u64),
        is_wanted: impl Fn(&Id, &Parcel) -> bool,
    ) -> Result<()> {
        file.pieces.sync()?;
        let id = parcel.id();
        self.add(
            vec![(id, Record { parcel, request, file: Some(file.key.clone()) })],
            false,
            is_wanted,
        )?;
        file.is_kept = true;
        self.set_whole(&id, true)
    }

    /// Opens the file of a large value; `None` if the shelf lacks the value.
    pub fn pieces(&self, id: &Id) -> Result<Option<Pieces>> {
        let gate = self.shared()?;
        let Some((held, Record { file: Some(key), .. })) = self.read(id)? else { return Ok(None) };
        match Pieces::open(&self.dir, &key, held.is_whole) {
            Err(error) if error.kind() == ErrorKind::NotFound && held.is_whole => {
                drop(gate);
                self.set_whole(id, false).map(|()| None)
            }
            opened => Ok(Some(opened?)),
        }
    }

    /// Notes durably whether the file of a large value has all pieces. These must be durable before.
    pub fn set_whole(&self, id: &Id, is_whole: bool) -> Result<()> {
        let _gate = self.alone()?;
        let Some(held @ Held { file: Some(name), .. }) = self.held(id) else {
            return Err(DetachedError::Missing);
        };
        if held.is_whole != is_whole {
            let [from, to] = [held.is_whole, is_whole].map(|it| name.path(&self.dir, it));
            match fs::rename(from, to) {
                Err(error) if error.kind() == ErrorKind::NotFound && !is_whole => {}
                renamed => renamed.and_then(|()| File::open(&self.dir)?.sync_all())?,
            }
            self.index.lock().change(id, |held| held.is_whole = is_whole);
        }
        Ok(())
    }

    /// Destroys values durably, with their keys and salts.
    pub fn destroy(&self, ids: &[Id]) -> Result<()> {
        self.erase(ids, &[])
    }

    /// As [`Self::destroy`]. For each series it also destroys the unnamed values that were uploaded before a block.
    pub fn erase(&self, ids: &[Id], uploads: &[(Series, u64)]) -> Result<()> {
        let _gate = self.alone()?;
        let (index, mut doomed) = (self.index.lock(), BTreeMap::new());
        doomed.extend(ids.iter().filter_map(|id| Some((*id, *index.values.get(id)?))));
        for &(series, block) in uploads {
            let earlier =
                index.of_series(series).filter(|(_, it)| !it.is_named && it.after < block);
            doomed.extend(earlier.map(|(id, held)| (*id, *held)));
        }
        drop(index);
        let large = Vec::from_iter(doomed.values().filter_map(|held| held.file));
        large.iter().try_for_each(|name| name.remove(&self.dir))?;
        if !large.is_empty() {
            File::open(&self.dir)?.sync_all()?;
        }
        self.slots.clear(&Vec::from_iter(doomed.values().map(|held| held.place)))?;
        let mut index = self.index.lock();
        for id in doomed.keys() {
            index.remove(id);
        }
        Ok(())
    }
}
