//! Reads, receives and checks the pieces of stored blobs.
//!
//! A handle keeps no file open, and each call looks its blob up again. So a handle of a destroyed blob can neither
//! write nor hold space.

use std::sync::Arc;

use parking_lot::Mutex;
use quorate_crypto::cipher::SymmetricKey;
use quorate_ledger::governance::detached::{Blob, BlobId, Condition};

use super::BlobStore;
use super::error::{BlobStoreError, Result};
use super::file::{self, PieceFile};
use super::index::{Held, Large};
use super::record::Record;
use super::space::Reservation;
use crate::disk::SharedDisk;
use crate::limits::{MAX_BLOB_READS, MAX_UNSYNCED_PIECES};

impl BlobStore {
    /// Opens a blob for reading.
    pub fn pieces(&self, id: &BlobId) -> Result<Pieces> {
        Ok(Pieces::new(self, *id, self.record(id)?))
    }

    /// Opens a large blob whose header the store has, to write the pieces that it lacks. This reads the pieces of a
    /// blob that is not whole, and reserves the space for the lacking ones. All transfers of a blob share that space.
    pub fn receive(&self, id: &BlobId) -> Result<Incoming> {
        let pieces = self.pieces(id)?;
        let manifest = &pieces.blob().manifest;
        if self.look(id, Held::condition)? != Condition::Whole {
            for piece in 0..manifest.pieces() {
                pieces.read(piece)?;
            }
        }
        let change = self.change(&[*id])?;
        let reservation = match pieces.with_large(|large| large.reservation.upgrade())? {
            Some(shared) => shared,
            None => Arc::new(Mutex::new(change.space.reserve(&*change.disk, 0)?)),
        };
        let lacking = pieces.with_large(|large| large.lacking())?;
        let size = lacking.into_iter().map(|piece| manifest.length_of(piece) as u64).sum();
        reservation.lock().grow_to(&*change.disk, file::length_for(size))?;
        pieces.with_large(|large| large.reservation = Arc::downgrade(&reservation))?;
        Ok(Incoming { pieces, reservation })
    }

    /// Begins a [check](Self::check) between whose steps the caller can rest.
    #[must_use]
    pub fn checker(&self, id: BlobId) -> Checker {
        Checker { store: self.clone(), id, pieces: None, next: 0 }
    }
}

/// A blob that is open for reading. Clones are cheap.
#[derive(Clone)]
pub struct Pieces(Arc<OpenBlob>);

struct OpenBlob {
    store: BlobStore,
    id: BlobId,
    blob: Blob,
    /// A blob that was destroyed and stored again has another key.
    key: Option<SymmetricKey>,
    file: Option<PieceFile>,
}

impl Pieces {
    pub(super) fn new(
        store: &BlobStore,
        id: BlobId,
        Record { blob, file: key, .. }: Record,
    ) -> Self {
        let file = key.as_ref().map(PieceFile::new);
        Self(Arc::new(OpenBlob { store: store.clone(), id, blob, key, file }))
    }

    /// The header, with the bytes of a small blob.
    #[must_use]
    pub fn blob(&self) -> &Blob {
        &self.0.blob
    }

    /// The bytes of a piece; `None` if it has not arrived or is damaged. In the second case the blob gets
    /// [`Condition::DamagedPieces`].
    pub fn read(&self, piece: u32) -> Result<Option<Vec<u8>>> {
        let OpenBlob { store, id, blob, file, .. } = &*self.0;
        store.0.locks.require_open()?;
        if piece >= blob.manifest.pieces() {
            return Ok(None);
        }
        let Some(file) = file else { return store.look(id, |_| Some(blob.bytes.clone())) };
        if self.with_large(|large| large.unwritten.contains(&piece))? {
            return Ok(None);
        }
        let read = || file.read(&*store.0.disk.share(), piece, blob.manifest.length_of(piece));
        // The first read takes no lock, so it also fails while a transfer writes the piece or renames the file.
        if !self.with_large(|large| large.unreadable.contains(&piece))?
            && let Some(bytes) = read()
        {
            return Ok(Some(bytes));
        }
        let _locked = store.0.locks.lock(&[*id])?;
        let bytes = (1..MAX_BLOB_READS).find_map(|_| read());
        if bytes.is_some() {
            self.with_large(|large| large.unreadable.remove(&piece))?;
        } else if self.with_large(|large| large.note_unreadable(piece))? {
            store.report_damage(*id);
        }
        Ok(bytes)
    }

    pub(super) fn file(&self) -> Result<&PieceFile> {
        self.0.file.as_ref().ok_or(BlobStoreError::Missing)
    }

    fn with_large<T>(&self, work: impl FnOnce(&mut Large) -> T) -> Result<T> {
        let found = self.0.store.update(&self.0.id, |held| {
            let large = held.large.as_deref_mut()?;
            (Some(&large.key) == self.0.key.as_ref()).then(|| work(large))
        });
        found.flatten().ok_or(BlobStoreError::Missing)
    }

    /// A `destroy` that has failed leaves a damaged header, and no write may follow it.
    fn require_header(&self) -> Result<()> {
        let is_damaged = self.0.store.look(&self.0.id, |held| held.is_header_damaged)?;
        if is_damaged { Err(BlobStoreError::Damaged) } else { Ok(()) }
    }

    fn sync(&self, disk: &mut dyn SharedDisk, path: &str) -> Result<()> {
        let synced = file::sync(disk, path);
        self.with_large(|large| {
            let pieces = std::mem::take(&mut large.unsynced);
            if synced.is_err() {
                large.unwritten.extend(pieces);
            }
        })?;
        synced
    }

    /// The caller has tried to read each piece, so the index knows all that lack.
    fn complete(&self) -> Result<()> {
        let store = &self.0.store;
        let _locked = store.0.locks.lock(&[self.0.id])?;
        self.require_header()?;
        if self.with_large(|large| large.condition)? == Condition::Whole {
            return Ok(());
        }
        if !self.with_large(|large| large.lacking())?.is_empty() {
            return Err(BlobStoreError::Incomplete);
        }
        if store.0.space.is_some() {
            let mut disk = store.0.disk.share();
            let path = self.file()?.locate(&*disk)?;
            self.sync(&mut *disk, &path)?;
            self.file()?.publish(&mut *disk, &path)?;
        }
        self.with_large(|large| large.condition = Condition::Whole)
    }
}

/// A large blob that takes pieces. The space for them stays reserved until the last such handle of the blob is dropped.
#[derive(Clone)]
pub struct Incoming {
    pieces: Pieces,
    reservation: Arc<Mutex<Reservation>>,
}

impl Incoming {
    /// The pieces that the store lacks now, in order. A destroyed blob lacks none, and [`Self::complete`] fails for it.
    #[must_use]
    pub fn lacking(&self) -> Vec<u32> {
        self.pieces.with_large(|large| large.lacking()).unwrap_or_default()
    }

    /// Checks a piece against the manifest, and writes it unless the store has it.
    pub fn write(&self, piece: u32, bytes: Vec<u8>) -> Result<()> {
        let pieces = &self.pieces;
        let OpenBlob { store, id, blob, .. } = &*pieces.0;
        if !blob.manifest.has(piece, &bytes) {
            return Err(BlobStoreError::WrongBytes);
        }
        let sealed = pieces.file()?.seal(piece, bytes);
        let mut change = store.change(&[*id])?;
        pieces.require_header()?;
        if !pieces.with_large(|large| large.lacking())?.contains(&piece) {
            return Ok(());
        }
        let path = pieces.file()?.locate(&*change.disk)?;
        sealed.write(&mut *change.disk, &mut self.reservation.lock(), &path)?;
        let unsynced = pieces.with_large(|large| {
            large.unreadable.remove(&piece);
            large.unwritten.remove(&piece);
            large.unsynced.push(piece);
            large.unsynced.len()
        })?;
        if unsynced >= MAX_UNSYNCED_PIECES {
            pieces.sync(&mut *change.disk, &path)?;
        }
        Ok(())
    }

    /// Makes all pieces durable, and the blob whole. It fails with [`BlobStoreError::Incomplete`] while pieces lack.
    pub fn complete(&self) -> Result<()> {
        self.pieces.complete()
    }
}

/// A check of one blob.
pub struct Checker {
    store: BlobStore,
    id: BlobId,
    /// `None` until the header is read.
    pieces: Option<Pieces>,
    next: u32,
}

impl Checker {
    /// Reads the header or one piece. The last step returns the blob's condition.
    pub fn step(&mut self) -> Result<Option<Condition>> {
        match self.advance() {
            Ok(false) => Ok(None),
            Ok(true) | Err(BlobStoreError::Damaged | BlobStoreError::Incomplete) => {
                self.store.look(&self.id, Held::condition).map(Some)
            }
            Err(error) => Err(error),
        }
    }

    /// Returns whether the check has ended.
    fn advance(&mut self) -> Result<bool> {
        let Some(pieces) = &self.pieces else {
            let record = self.store.check_header(&self.id)?;
            self.pieces = record.blob.is_large().then(|| Pieces::new(&self.store, self.id, record));
            return Ok(self.pieces.is_none());
        };
        pieces.read(self.next)?;
        self.next += 1;
        if self.next < pieces.blob().manifest.pieces() {
            return Ok(false);
        }
        pieces.complete().map(|()| true)
    }
}
