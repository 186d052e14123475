//! The file of a large upload, which the store takes before the blob has a manifest and an id.

use std::collections::BTreeMap;
use std::io::{self, BufReader, Cursor, Read};

use quorate_crypto::cipher::SymmetricKey;
use quorate_crypto::hash::{Digest, sha256_read};
use quorate_ledger::governance::detached::{
    Blob, BlobIndex as _, MAX_DETACHED_VALUE, Manifest, PIECE, PieceHashes, Salt, is_large,
};

use super::error::{BlobStoreError, Result};
use super::file::{self, PieceFile, UPLOAD};
use super::index::Large;
use super::space::Reservation;
use super::{BlobStore, Draft, slots};
use crate::limits::MAX_UNSYNCED_PIECES;

/// A bound on the bytes of a record beside its manifest and its value.
const RECORD_FIELDS: usize = 160;

/// The bytes of the disk that a blob of this size takes.
pub fn space_for(size: u64) -> u64 {
    let header = RECORD_FIELDS + Manifest::encoded_length(size.min(MAX_DETACHED_VALUE));
    if is_large(size) {
        file::length_for(size).saturating_add(slots::space_for(header))
    } else {
        slots::space_for(header + size as usize)
    }
}

/// The file of an upload whose end has not come. Only the memory has its key. Dropping it removes the file, and gives
/// back its space.
pub struct NewFile {
    store: BlobStore,
    key: SymmetricKey,
    file: PieceFile,
    hashes: PieceHashes,
    reservation: Reservation,
    is_adopted: bool,
}

impl NewFile {
    /// Hashes, encrypts and writes the next piece. The reservation grows if the upload is larger than announced. An
    /// error ends the upload.
    ///
    /// # Panics
    /// If the piece has more than [`PIECE`] bytes, or follows a shorter one.
    pub fn append(mut self, piece: Vec<u8>) -> Result<Self> {
        if piece.is_empty() {
            return Ok(self);
        }
        if self.size() + piece.len() as u64 > MAX_DETACHED_VALUE {
            return Err(BlobStoreError::TooLarge);
        }
        let number = (self.size() / PIECE as u64) as u32;
        self.hashes.add(&piece);
        let sealed = self.file.seal(number, piece);
        let path = self.file.with_ending(UPLOAD);
        let store = self.store.clone();
        let mut change = store.change(&[])?;
        store.prepare(&mut *change.disk)?;
        sealed.write(&mut *change.disk, &mut self.reservation, &path)?;
        if (number as usize + 1).is_multiple_of(MAX_UNSYNCED_PIECES) {
            file::sync(&mut *change.disk, &path)?;
        }
        Ok(self)
    }

    /// The bytes so far.
    #[must_use]
    pub const fn size(&self) -> u64 {
        self.hashes.size()
    }

    /// The manifest of the pieces so far.
    #[must_use]
    pub fn manifest(&self, salt: Salt) -> Manifest {
        self.hashes.clone().with_salt(salt)
    }

    /// Reads the pieces so far from the disk, and returns the SHA-256 of their bytes.
    pub fn sha256(&self) -> io::Result<Digest> {
        sha256_read(BufReader::new(Contents { new: self, next: 0, piece: Cursor::default() }))
    }
}

/// Reads the bytes of a [`NewFile`], and holds one piece in memory.
struct Contents<'a> {
    new: &'a NewFile,
    next: u32,
    piece: Cursor<Vec<u8>>,
}

impl Read for Contents<'_> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let left = self.new.size().saturating_sub(u64::from(self.next) * PIECE as u64);
        if left > 0 && self.piece.position() == self.piece.get_ref().len() as u64 {
            let NewFile { store, file, .. } = self.new;
            let length = left.min(PIECE as u64) as usize;
            let piece = file
                .read_from(&*store.0.disk.share(), &file.with_ending(UPLOAD), self.next, length)
                .ok_or_else(|| io::Error::other("a piece of the upload is unreadable"))?;
            self.piece = Cursor::new(piece);
            self.next += 1;
        }
        self.piece.read(buffer)
    }
}

impl Drop for NewFile {
    fn drop(&mut self) {
        if !self.is_adopted
            && self.size() > 0
            && let Ok(mut change) = self.store.change(&[])
            && file::remove(&mut *change.disk, self.file.name()).is_err()
        {
            self.store.0.unidentified.lock().add_file(self.file.name());
        }
    }
}

impl BlobStore {
    /// Reserves the space for an upload of at least so many bytes. It writes nothing yet.
    pub fn new_file(&self, least_size: u64) -> Result<NewFile> {
        self.0.locks.require_open()?;
        if least_size > MAX_DETACHED_VALUE {
            return Err(BlobStoreError::TooLarge);
        }
        let reservation = self.space()?.reserve(&*self.0.disk, space_for(least_size))?;
        let key = SymmetricKey::generate(&mut self.rng());
        Ok(NewFile {
            store: self.clone(),
            file: PieceFile::new(&key),
            key,
            hashes: PieceHashes::default(),
            reservation,
            is_adopted: false,
        })
    }

    /// Durably stores a large blob whose pieces are in this file. If the store has the blob already, this is
    /// [`Self::put`], and fails unless the blob is whole.
    pub fn adopt(&self, mut new: NewFile, blob: &Blob, request: u64) -> Result<()> {
        if !blob.is_large() || new.manifest(*blob.manifest.salt()) != blob.manifest {
            return Err(BlobStoreError::WrongBytes);
        }
        let id = blob.id();
        let mut change = self.change(&[id])?;
        if self.info(&id).is_some() {
            drop(change);
            self.put(&[(blob.clone(), request)])?;
            return if self.has(&id) { Ok(()) } else { Err(BlobStoreError::Incomplete) };
        }
        let path = new.file.with_ending(UPLOAD);
        file::sync(&mut *change.disk, &path)?;
        new.file.publish(&mut *change.disk, &path)?;
        let draft = Draft::new(blob.clone(), request, Some(Large::new(new.key.clone(), true)));
        self.store(&mut *change.disk, &mut new.reservation, BTreeMap::from([(id, draft)]))?;
        new.is_adopted = true;
        Ok(())
    }
}
