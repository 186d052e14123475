//! Encodes a snapshot.

use quorate_crypto::cipher::{GcmStream, TAG};

use super::{KIND, MARK, MAX_SNAPSHOT, MAX_VIEWS, Snapshot, SnapshotError, padding};
use crate::service::ccf::entry::{EntryError, HEAD, HEADER, PUBLIC, VERSION};
use crate::service::ccf::secret::LedgerSecret;
use crate::state::blob::{Blob, PIECE};
use crate::state::file::BlobError;

/// Bytes of the public part before its view history: type, seqno, 0, the leaf with its length, and another length.
const PREAMBLE: u64 = 1 + 8 + 8 + 8 + 32 + 8;

/// Gives a blob whole pieces, which the disk writes past its cache.
struct Output {
    blob: Blob,
    buffer: Vec<u8>,
    /// The bytes of the buffer that the cipher has had.
    done: usize,
    cipher: GcmStream,
    is_private: bool,
}

impl Output {
    fn number(&mut self, number: u64) {
        self.buffer.extend_from_slice(&number.to_le_bytes());
    }

    fn padded(&mut self, bytes: &[u8]) {
        self.buffer.extend_from_slice(bytes);
        self.buffer.resize(self.buffer.len() + padding(bytes.len()), 0);
    }

    fn apply_cipher(&mut self) {
        let new = &mut self.buffer[self.done..];
        if self.is_private {
            self.cipher.seal(new)
        } else {
            self.cipher.associate(new)
        }
        self.done = self.buffer.len();
    }

    fn flush(&mut self, bytes: usize) -> Result<(), BlobError> {
        self.apply_cipher();
        self.blob.push(&self.buffer[..bytes])?;
        self.buffer.drain(..bytes);
        self.done -= bytes;
        Ok(())
    }
}

impl Snapshot {
    /// Encodes the snapshot, into a file of its state if it is long. Every node produces the same bytes.
    ///
    /// # Errors
    /// [`SnapshotError`] if it is too long, its id is invalid, or the disk fails.
    pub fn encode(&self, secret: &LedgerSecret) -> Result<Blob, SnapshotError> {
        if !self.id.is_valid() || self.views.len() > MAX_VIEWS {
            return Err(EntryError::Invalid("transaction id or view history").into());
        }
        let (public, private): (Vec<_>, Vec<_>) = (self.state.maps())
            .map(|map| (map, self.bytes_of_rows(map)))
            .partition(|(map, _)| map.starts_with(PUBLIC));
        let bytes_of = |maps: &[(&str, u64)]| -> u64 {
            maps.iter().map(|(map, rows)| 3 * 8 + map.len() as u64 + rows).sum()
        };
        let public_bytes = PREAMBLE + 8 * self.views.len() as u64 + bytes_of(&public);
        let length = HEAD as u64 + public_bytes + bytes_of(&private);
        if length > MAX_SNAPSHOT as u64 {
            return Err(EntryError::TooLong(length).into());
        }
        let head = [
            &[VERSION, 0],
            &(length - HEADER as u64).to_le_bytes()[..6],
            &[0; TAG],
            &self.id.seqno.to_le_bytes(),
            &(self.id.view as u32 | MARK).to_le_bytes(),
            &public_bytes.to_le_bytes(),
            &[KIND],
        ];
        let (blob, cipher) = (Blob::new(self.state.files()), secret.snapshot_cipher(self.id));
        let mut out = Output { blob, buffer: head.concat(), done: HEAD, cipher, is_private: false };
        [self.id.seqno, 0, 32].into_iter().for_each(|number| out.number(number));
        out.padded(&self.leaf.0);
        out.number(8 * self.views.len() as u64);
        self.views.iter().for_each(|first| out.number(*first));
        self.write_maps(&public, &mut out)?;
        out.apply_cipher();
        out.is_private = true;
        self.write_maps(&private, &mut out)?;
        out.flush(out.buffer.len())?;
        if !private.is_empty() {
            out.blob.overwrite(HEADER, &out.cipher.tag())?;
        }
        Ok(out.blob)
    }

    /// The format has this length before the rows, and the cipher takes it first. So the encoder reads them twice.
    fn bytes_of_rows(&self, map: &str) -> u64 {
        let padded = |bytes: &[u8]| bytes.len().next_multiple_of(8) as u64;
        self.state.iter(map).map(|(key, value)| 3 * 8 + padded(&key) + padded(&value)).sum()
    }

    fn write_maps(&self, maps: &[(&str, u64)], out: &mut Output) -> Result<(), BlobError> {
        for (map, bytes) in maps {
            out.number(map.len() as u64);
            out.buffer.extend_from_slice(map.as_bytes());
            out.number(self.id.seqno);
            out.number(*bytes);
            for (key, value) in self.state.iter(map) {
                out.number(key.len() as u64);
                out.padded(&key);
                out.number(8 + value.len() as u64);
                out.number(self.id.seqno);
                out.padded(&value);
                while out.buffer.len() >= PIECE {
                    out.flush(PIECE)?;
                }
            }
        }
        Ok(())
    }
}
