//! The contents of slots and marks.
//!
//! ```text
//! record = blob request(8) [key of the file(32)]
//! mark   = series(36) name(32) size(8) after(8) [key of the file(32)]
//! ```

use quorate_crypto::cipher::SymmetricKey;
use quorate_crypto::hash::Digest;
use quorate_ledger::encoding::codec::{CodecError, Reader, Writer};
use quorate_ledger::governance::detached::{Blob, BlobId, Series, is_large};

/// What a slot has.
pub struct Record {
    pub blob: Blob,
    /// A hash of the idempotency key of this node's upload; 0 without one.
    pub request: u64,
    /// The key of a large blob's file.
    pub file: Option<SymmetricKey>,
}

impl Record {
    pub fn encode(&self) -> Vec<u8> {
        let mut writer = Writer::with_capacity(self.blob.length() + 8 + 32);
        self.blob.write(&mut writer);
        writer.u64(self.request);
        self.file.iter().for_each(|key| writer.raw(key.as_bytes()));
        writer.finish()
    }

    pub fn decode(bytes: &[u8]) -> Result<Self, CodecError> {
        let mut reader = Reader::new(bytes);
        let blob = Blob::read(&mut reader)?;
        let request = reader.u64()?;
        let file = read_key(&mut reader, blob.manifest.size())?;
        Ok(Self { blob, request, file })
    }

    pub fn mark(&self, id: BlobId) -> Mark {
        Mark { id, after: self.blob.after, file: self.file.clone() }
    }
}

/// Says that a write has named a blob. It has enough to report, repair and destroy a blob whose slot is unreadable.
#[derive(Clone)]
pub struct Mark {
    pub id: BlobId,
    pub after: u64,
    pub file: Option<SymmetricKey>,
}

impl Mark {
    /// The bytes of the longest encoding.
    pub const LENGTH: usize = 36 + 32 + 8 + 8 + 32;

    pub fn encode(&self) -> Vec<u8> {
        let mut writer = Writer::with_capacity(Self::LENGTH);
        self.id.series.write(&mut writer);
        writer.raw(&self.id.name.0);
        writer.u64(self.id.size);
        writer.u64(self.after);
        self.file.iter().for_each(|key| writer.raw(key.as_bytes()));
        writer.finish()
    }

    pub fn decode(bytes: &[u8]) -> Result<Self, CodecError> {
        let mut reader = Reader::new(bytes);
        let series = Series::read(&mut reader)?;
        let name = Digest(reader.array()?);
        let size = reader.u64()?;
        let after = reader.u64()?;
        let file = read_key(&mut reader, size)?;
        Ok(Self { id: BlobId { series, name, size }, after, file })
    }
}

fn read_key(reader: &mut Reader<'_>, size: u64) -> Result<Option<SymmetricKey>, CodecError> {
    is_large(size).then(|| reader.array().map(SymmetricKey)).transpose()
}
