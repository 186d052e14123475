//! A stream of bytes that is encrypted in pieces, so that a reader can use all pieces before a torn one.
//!
//! ```text
//! stream = salt(32) piece*
//! piece  = length(4) ciphertext tag(16)       the length is little-endian
//! ```
//! The salt gives each stream a key of its own for AES-256-GCM. The nonce is the number of the piece.

use std::io::{self, Read, Write};

use quorate_crypto::cipher::{GcmKey, NONCE, SymmetricKey, TAG};
use quorate_crypto::hash::Hasher;
use rand_core::Rng as _;

use crate::limits::MAX_RING_PIECE;

/// Length of a piece's length, in bytes.
const LENGTH: usize = 4;

/// The key of a stream, and how many pieces it has.
pub(super) struct Seal {
    key: GcmKey,
    pieces: u64,
}

impl Seal {
    fn new(key: &SymmetricKey, salt: &[u8; 32]) -> Self {
        let key = Hasher::new("quorate.incident.v1").field(key.as_bytes()).field(salt).finish();
        Self { key: GcmKey::new(&SymmetricKey(key.0)), pieces: 0 }
    }

    /// Begins a stream.
    pub fn begin(key: &SymmetricKey, out: &mut dyn Write) -> io::Result<Self> {
        let mut salt = [0; 32];
        rand::rng().fill_bytes(&mut salt);
        out.write_all(&salt)?;
        Ok(Self::new(key, &salt))
    }

    fn next_nonce(&mut self) -> [u8; NONCE] {
        let mut nonce = [0; NONCE];
        nonce[..8].copy_from_slice(&self.pieces.to_le_bytes());
        self.pieces += 1;
        nonce
    }

    /// A writer that continues the stream in `out`, with `piece` as its buffer. The caller must flush it.
    pub fn writer<'a>(&'a mut self, piece: &'a mut Vec<u8>, out: &'a mut dyn Write) -> Sealing<'a> {
        piece.clear();
        piece.resize(LENGTH, 0);
        Sealing { seal: self, piece, out }
    }
}

/// Encrypts what it gets. A flush ends a piece.
pub(super) struct Sealing<'a> {
    seal: &'a mut Seal,
    piece: &'a mut Vec<u8>,
    out: &'a mut dyn Write,
}

impl Write for Sealing<'_> {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        if self.piece.len() == LENGTH + MAX_RING_PIECE {
            self.flush()?;
        }
        let taken = bytes.len().min(LENGTH + MAX_RING_PIECE - self.piece.len());
        self.piece.extend_from_slice(&bytes[..taken]);
        Ok(taken)
    }

    fn flush(&mut self) -> io::Result<()> {
        let (length, text) = self.piece.split_at_mut(LENGTH);
        if text.is_empty() {
            return Ok(());
        }
        length.copy_from_slice(&(text.len() as u32).to_le_bytes());
        let nonce = self.seal.next_nonce();
        let tag = self.seal.key.seal_in_place(nonce, &[], text);
        self.piece.extend_from_slice(&tag);
        let written = self.out.write_all(self.piece);
        self.piece.truncate(LENGTH);
        written
    }
}

/// Decrypts a stream. It fails with `UnexpectedEof` where the bytes end, and with `InvalidData` at a piece that
/// was changed or has another key.
pub(super) struct Unsealing<R> {
    from: R,
    seal: Seal,
    piece: io::Cursor<Vec<u8>>,
}

impl<R: Read> Unsealing<R> {
    pub fn begin(key: &SymmetricKey, mut from: R) -> io::Result<Self> {
        let mut salt = [0; 32];
        from.read_exact(&mut salt)?;
        Ok(Self { from, seal: Seal::new(key, &salt), piece: io::Cursor::default() })
    }

    fn next_piece(&mut self) -> io::Result<Vec<u8>> {
        let (mut length, mut tag) = ([0; LENGTH], [0; TAG]);
        self.from.read_exact(&mut length)?;
        let length = u32::from_le_bytes(length) as usize;
        if !(1..=MAX_RING_PIECE).contains(&length) {
            return Err(io::ErrorKind::InvalidData.into());
        }
        let mut text = vec![0; length];
        self.from.read_exact(&mut text)?;
        self.from.read_exact(&mut tag)?;
        let nonce = self.seal.next_nonce();
        self.seal.key.open(nonce, &[], &text, &tag).map_err(|_| io::ErrorKind::InvalidData.into())
    }
}

impl<R: Read> Read for Unsealing<R> {
    fn read(&mut self, into: &mut [u8]) -> io::Result<usize> {
        if self.piece.position() == self.piece.get_ref().len() as u64 {
            self.piece = io::Cursor::new(self.next_piece()?);
        }
        self.piece.read(into)
    }
}
