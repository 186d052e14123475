//! The file of a large value: each piece encrypted with AES-256-GCM, and followed by its tag.
//!
//! The key is random, and only the value's slot has it. So clearing that slot also makes the blocks unreadable that the
//! file leaves on the disk. A piece's number is its nonce. A repair writes the same bytes again, as the manifest demands.

use std::fs::{self, File};
use std::io::{self, ErrorKind};
use std::os::unix::fs::FileExt as _;
use std::path::{Path, PathBuf};

use quorate_crypto::cipher::{GcmKey, NONCE, SymmetricKey, TAG};
use quorate_crypto::hash::Hasher;
use quorate_ledger::governance::detached::PIECE;

use super::INCOMPLETE;
use super::slots::open_file;

/// The file is synced after so many pieces. A ledger's sync on the same disk then waits for no more than these.
const UNSYNCED: u32 = 4;

/// An open file of pieces.
pub struct Pieces {
    file: File,
    key: GcmKey,
}

/// The name of a file. It does not give the file's key away, so the memory can keep it.
#[derive(Clone, Copy)]
pub struct Name([u8; 16]);

impl Name {
    /// That of the file with this key.
    pub fn of(key: &SymmetricKey) -> Self {
        let hash = Hasher::new("quorate.detached-file.v1").field(key.as_bytes()).finish();
        Self(std::array::from_fn(|at| hash.0[at]))
    }

    /// That of an incomplete file has an ending.
    pub fn path(self, dir: &Path, is_whole: bool) -> PathBuf {
        dir.join(hex::encode(self.0)).with_extension(if is_whole { "" } else { INCOMPLETE })
    }

    /// Removes the file, if there is one.
    pub fn remove(self, dir: &Path) -> io::Result<()> {
        [true, false].into_iter().try_for_each(|is_whole| {
            match fs::remove_file(self.path(dir, is_whole)) {
                Err(error) if error.kind() == ErrorKind::NotFound => Ok(()),
                removed => removed,
            }
        })
    }
}

fn nonce(piece: u32) -> [u8; NONCE] {
    let mut nonce = [0; NONCE];
    nonce[NONCE - 4..].copy_from_slice(&piece.to_be_bytes());
    nonce
}

const fn offset(piece: u32) -> u64 {
    piece as u64 * (PIECE + TAG) as u64
}

impl Pieces {
    /// Opens the file with this key. It makes an incomplete one if that is missing.
    pub fn open(dir: &Path, key: &SymmetricKey, is_whole: bool) -> io::Result<Self> {
        Ok(Self {
            file: open_file(&Name::of(key).path(dir, is_whole), !is_whole)?,
            key: GcmKey::new(key),
        })
    }

    /// Encrypts and writes a piece.
    pub fn write(&self, piece: u32, mut bytes: Vec<u8>) -> io::Result<()> {
        let tag = self.key.seal_in_place(nonce(piece), &[], &mut bytes);
        self.file.write_all_at(&bytes, offset(piece))?;
        self.file.write_all_at(&tag, offset(piece) + bytes.len() as u64)?;
        if (piece + 1).is_multiple_of(UNSYNCED) { self.sync() } else { Ok(()) }
    }

    /// Makes all pieces durable.
    pub fn sync(&self) -> io::Result<()> {
        self.file.sync_data()
    }

    /// A piece of this length; `None` if it is missing or damaged, also if the disk cannot read it.
    pub fn read(&self, piece: u32, length: usize) -> Option<Vec<u8>> {
        let mut sealed = vec![0; length + TAG];
        self.file.read_exact_at(&mut sealed, offset(piece)).ok()?;
        let (text, tag) = sealed.split_last_chunk()?;
        self.key.open(nonce(piece), &[], text, tag).ok()
    }
}
