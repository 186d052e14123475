//! The file of a large blob: each piece encrypted with AES-256-GCM, and followed by its tag.
//!
//! The key is random, and only the blob's slot and mark have it. So clearing these also makes the blocks unreadable that
//! the file leaves on the disk. A piece's number is its nonce. A repair writes the same bytes again, as the manifest
//! demands.

use quorate_crypto::cipher::{GcmKey, NONCE, SymmetricKey, TAG};
use quorate_crypto::hash::Hasher;
use quorate_ledger::governance::detached::PIECE;
use quorate_ledger::mutants::{Mutant, mutated};

use super::error::{Result, or_absent};
use super::space::Reservation;
use crate::disk::SharedDisk;

/// The ending of a file whose pieces have not all arrived. The name of a whole file has no ending.
pub const PARTIAL: &str = ".part";
/// The ending of the file of an upload. No slot has its key yet.
pub const UPLOAD: &str = ".new";
const ENDINGS: [&str; 3] = ["", PARTIAL, UPLOAD];

/// The name without its ending, if this is a file of pieces.
pub fn name_in(path: &str) -> Option<&str> {
    let (name, ending) = path.split_at_checked(32)?;
    (name.bytes().all(|byte| byte.is_ascii_hexdigit()) && ENDINGS.contains(&ending)).then_some(name)
}

/// Removes the file of this name, whatever its ending. The caller syncs the directory.
pub fn remove(disk: &mut dyn SharedDisk, name: &str) -> Result<()> {
    for ending in ENDINGS {
        or_absent(disk.remove(&format!("{name}{ending}")))?;
    }
    Ok(())
}

/// Makes the pieces in a file durable.
pub fn sync(disk: &mut dyn SharedDisk, path: &str) -> Result<()> {
    if !mutated(Mutant::BlobNotSynced) {
        disk.sync(path)?;
    }
    Ok(())
}

/// The length of the file of a blob of this size.
pub const fn length_for(size: u64) -> u64 {
    size.saturating_add(size.div_ceil(PIECE as u64) * TAG as u64)
}

fn nonce(piece: u32) -> [u8; NONCE] {
    let mut nonce = [0; NONCE];
    nonce[NONCE - 4..].copy_from_slice(&piece.to_be_bytes());
    nonce
}

/// Where a piece begins in its file.
pub const fn offset(piece: u32) -> u64 {
    piece as u64 * (PIECE + TAG) as u64
}

/// The name and the cipher that follow from a file's key. It keeps no file open.
pub struct PieceFile {
    name: String,
    cipher: GcmKey,
}

/// An encrypted piece.
pub struct SealedPiece {
    number: u32,
    text: Vec<u8>,
    tag: [u8; TAG],
}

impl PieceFile {
    pub fn new(key: &SymmetricKey) -> Self {
        Self { name: fingerprint("quorate.detached-file.v1", key), cipher: GcmKey::new(key) }
    }

    /// The path of the whole file.
    pub fn name(&self) -> &str {
        &self.name
    }

    pub fn with_ending(&self, ending: &str) -> String {
        format!("{}{ending}", self.name)
    }

    /// Where the pieces of a stored blob are. It asks the disk, because a rename that fails may have been carried out.
    pub fn locate(&self, disk: &dyn SharedDisk) -> Result<String> {
        Ok(self.with_ending(if disk.exists(&self.name)? { "" } else { PARTIAL }))
    }

    /// Durably gives the name of a whole file to the one at `path`, whose pieces are durable.
    pub fn publish(&self, disk: &mut dyn SharedDisk, path: &str) -> Result<()> {
        if path != self.name {
            disk.rename(path, &self.name)?;
        }
        Ok(disk.sync_dir("")?)
    }

    pub fn seal(&self, number: u32, mut text: Vec<u8>) -> SealedPiece {
        let tag = self.cipher.seal_in_place(nonce(number), &[], &mut text);
        SealedPiece { number, text, tag }
    }

    /// A piece of this length; `None` if it is missing or damaged, or if the disk fails.
    pub fn read(&self, disk: &dyn SharedDisk, piece: u32, length: usize) -> Option<Vec<u8>> {
        self.read_from(disk, &self.locate(disk).ok()?, piece, length)
    }

    /// As [`Self::read`], from the file at `path`.
    pub fn read_from(
        &self,
        disk: &dyn SharedDisk,
        path: &str,
        piece: u32,
        length: usize,
    ) -> Option<Vec<u8>> {
        let sealed = disk.read(path, offset(piece), length + TAG).ok()?;
        let (text, tag) = sealed.split_last_chunk()?;
        self.cipher.open(nonce(piece), &[], text, tag).ok()
    }
}

impl SealedPiece {
    pub fn into_bytes(self) -> Vec<u8> {
        [self.text.as_slice(), &self.tag].concat()
    }

    /// Two writes cost less than a copy of the piece that has room for the tag.
    pub fn write(
        &self,
        disk: &mut dyn SharedDisk,
        reservation: &mut Reservation,
        path: &str,
    ) -> Result<()> {
        let start = offset(self.number);
        reservation.write(disk, path, start, &self.text)?;
        reservation.write(disk, path, start + self.text.len() as u64, &self.tag)
    }
}

/// 32 hexadecimal digits that name a key and do not give it away.
pub fn fingerprint(domain: &'static str, key: &SymmetricKey) -> String {
    let hash = Hasher::new(domain).field(key.as_bytes()).finish();
    format!("{:032x}", u128::from_be_bytes(std::array::from_fn(|at| hash.0[at])))
}
