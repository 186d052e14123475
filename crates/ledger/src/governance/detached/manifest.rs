//! The commitment to the bytes of a detached value.

use std::fmt;

use quorate_crypto::hash::{Digest, Hasher, sha256, sha256_parts};

use crate::encoding::codec::{CodecError, Reader, Writer};
use crate::encoding::limits::MAX_DETACHED_VALUE;

/// Bytes of each piece but the last. A receiver checks each piece by itself, and holds one in memory.
pub const PIECE: usize = 1 << 20;

/// A piece is hashed in 16 parts, because some processors hash so many at once in the time of two.
fn hash_of(piece: &[u8]) -> Digest {
    sha256(&Vec::from_iter(sha256_parts(piece, PIECE / 16).iter().flat_map(|part| part.0)))
}

/// Random bytes that keep others from testing a guess against a commitment.
pub type Salt = [u8; 32];

/// The salt of a value, and the hashes of its pieces. It is as secret as the value, so `Debug` shows only the size.
#[derive(Clone, PartialEq, Eq)]
pub struct Manifest {
    salt: Salt,
    size: u64,
    pieces: Vec<Digest>,
}

impl fmt::Debug for Manifest {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Manifest({} bytes)", self.size)
    }
}

impl Manifest {
    /// That of a value in memory.
    #[must_use]
    pub fn of(salt: Salt, value: &[u8]) -> Self {
        Self { salt, size: value.len() as u64, pieces: value.chunks(PIECE).map(hash_of).collect() }
    }

    /// What the ledger has of the value.
    #[must_use]
    pub fn commitment(&self) -> Digest {
        let pieces = Vec::from_iter(self.pieces.iter().flat_map(|piece| piece.0));
        Hasher::new("quorate.detached.v5").field(&self.salt).u64(self.size).field(&pieces).finish()
    }

    /// The salt.
    #[must_use]
    pub const fn salt(&self) -> &Salt {
        &self.salt
    }

    /// How many bytes the value has.
    #[must_use]
    pub const fn size(&self) -> u64 {
        self.size
    }

    /// How many pieces the value has.
    #[must_use]
    pub const fn pieces(&self) -> u32 {
        self.pieces.len() as u32
    }

    /// How many bytes a piece has.
    #[must_use]
    pub fn length_of(&self, piece: u32) -> usize {
        self.size.saturating_sub(u64::from(piece) * PIECE as u64).min(PIECE as u64) as usize
    }

    /// Whether these are the bytes of a piece.
    #[must_use]
    pub fn has(&self, piece: u32, bytes: &[u8]) -> bool {
        bytes.len() == self.length_of(piece)
            && self.pieces.get(piece as usize) == Some(&hash_of(bytes))
    }

    /// Whether both are of the same bytes, whatever their salts.
    #[must_use]
    pub fn has_bytes_of(&self, other: &Self) -> bool {
        (self.size, &self.pieces) == (other.size, &other.pieces)
    }

    /// The length of the encoding for a value of this size.
    #[must_use]
    pub const fn encoded_length(size: u64) -> usize {
        32 + 32 * size.div_ceil(PIECE as u64) as usize
    }

    /// Writes the salt and the hashes. A reader knows the size from elsewhere.
    pub fn write(&self, writer: &mut Writer) {
        writer.raw(&self.salt);
        self.pieces.iter().for_each(|piece| writer.raw(&piece.0));
    }

    /// Reads the manifest of a value of this size.
    pub fn read(reader: &mut Reader<'_>, size: u64) -> Result<Self, CodecError> {
        if size > MAX_DETACHED_VALUE {
            return Err(CodecError::Invalid("size of a detached value"));
        }
        let salt = reader.array()?;
        let pieces = (0..size.div_ceil(PIECE as u64)).map(|_| reader.array().map(Digest));
        Ok(Self { salt, size, pieces: pieces.collect::<Result<_, _>>()? })
    }
}

/// Hashes a value piece by piece.
#[derive(Clone, Default)]
pub struct PieceHashes {
    size: u64,
    pieces: Vec<Digest>,
}

impl PieceHashes {
    /// Takes the next piece. An empty one counts for nothing.
    ///
    /// # Panics
    /// If it has more than [`PIECE`] bytes, or follows a shorter one.
    pub fn add(&mut self, piece: &[u8]) {
        if !piece.is_empty() {
            assert!(piece.len() <= PIECE && self.size.is_multiple_of(PIECE as u64), "whole pieces");
            self.size += piece.len() as u64;
            self.pieces.push(hash_of(piece));
        }
    }

    /// The bytes so far.
    #[must_use]
    pub const fn size(&self) -> u64 {
        self.size
    }

    /// The manifest of these pieces.
    #[must_use]
    pub fn with_salt(self, salt: Salt) -> Manifest {
        Manifest { salt, size: self.size, pieces: self.pieces }
    }
}
