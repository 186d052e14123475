//! Blobs: the bytes of detached values, as nodes store them and send them to each other.

use quorate_crypto::hash::{Digest, Hasher};

use super::{CarriedOut, Entry, Manifest, Series};
use crate::encoding::codec::{CodecError, Reader, Writer};
use crate::encoding::ids::Address;
use crate::encoding::limits::MAX_SMALL_BLOB;

/// Identifies the bytes that one writer has uploaded for one key and for certain readers.
///
/// A blob fits an entry exactly if both have the same id, and no code checks that in another way. An entry that differs
/// from an upload in key, writer, readers, commitment or size names a blob that no node has.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub struct BlobId {
    /// The key and the writer.
    pub series: Series,
    /// A hash of commitment and readers.
    pub name: Digest,
    /// The length of the value, in bytes.
    pub size: u64,
}

impl BlobId {
    /// `readers` is a result of [`readers_digest`].
    #[must_use]
    pub fn new(series: Series, commitment: &Digest, readers: &Digest, size: u64) -> Self {
        let name = Hasher::new("quorate.detached-id.v5").field(&commitment.0).field(&readers.0);
        Self { series, name: name.finish(), size }
    }

    /// The id of the blob that an entry names.
    #[must_use]
    pub fn of(entry: &Entry) -> Self {
        Self::new(entry.series, &entry.commitment, &readers_digest(&entry.readers), entry.size)
    }

    /// The range of ordered ids that belong to a series.
    #[must_use]
    pub const fn range_of(series: Series) -> std::ops::RangeInclusive<Self> {
        let first = Self { series, name: Digest([0; 32]), size: 0 };
        let last = Self { series, name: Digest([u8::MAX; 32]), size: u64::MAX };
        first..=last
    }
}

/// A hash of [`Entry::readers`].
#[must_use]
pub fn readers_digest(readers: &[Address]) -> Digest {
    Hasher::new("quorate.detached-readers.v5").field(readers.as_flattened()).finish()
}

/// Whether a value of this size travels in pieces, and has a file of its own.
#[must_use]
pub const fn is_large(size: u64) -> bool {
    size > MAX_SMALL_BLOB
}

/// The header of a detached value, and the bytes of a small one.
#[derive(Clone, PartialEq, Eq)]
pub struct Blob {
    /// The key and the writer.
    pub series: Series,
    /// See [`readers_digest`].
    pub readers: Digest,
    /// The last block before the upload. An erasure of the series in a later block destroys the blob.
    pub after: u64,
    /// When the upload expires unless a write has named it, in seconds since the Unix epoch. It is 0 for a blob that the
    /// node has fetched for an entry.
    pub until: i64,
    /// The value's salt and hashes.
    pub manifest: Manifest,
    /// Empty if the value [is large](is_large).
    pub bytes: Vec<u8>,
}

impl Blob {
    /// Computes the id, which takes two hashes.
    #[must_use]
    pub fn id(&self) -> BlobId {
        BlobId::new(self.series, &self.manifest.commitment(), &self.readers, self.manifest.size())
    }

    /// See [`is_large`].
    #[must_use]
    pub const fn is_large(&self) -> bool {
        is_large(self.manifest.size())
    }

    /// The length of the encoding, in bytes.
    #[must_use]
    pub const fn length(&self) -> usize {
        36 + 32 + 3 * 8 + Manifest::encoded_length(self.manifest.size()) + self.bytes.len()
    }

    /// Writes the encoding that messages and stored records have.
    pub fn write(&self, writer: &mut Writer) {
        self.series.write(writer);
        writer.raw(&self.readers.0);
        writer.u64(self.after);
        writer.i64(self.until);
        writer.u64(self.manifest.size());
        self.manifest.write(writer);
        writer.raw(&self.bytes);
    }

    /// Reads that encoding, and checks the bytes of a small value against its manifest.
    pub fn read(reader: &mut Reader<'_>) -> Result<Self, CodecError> {
        let series = Series::read(reader)?;
        let readers = Digest(reader.array()?);
        let after = reader.u64()?;
        let until = reader.i64()?;
        let size = reader.u64()?;
        let manifest = Manifest::read(reader, size)?;
        let bytes = reader.raw(if is_large(size) { 0 } else { size as usize })?.to_vec();
        if !bytes.is_empty() && !manifest.has(0, &bytes) {
            return Err(CodecError::Invalid("bytes of a detached value"));
        }
        Ok(Self { series, readers, after, until, manifest, bytes })
    }
}

/// What a store knows about the bytes of a blob.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Condition {
    /// All bytes are durable, and no read of them has failed.
    Whole,
    /// The header of a large blob is durable, and some pieces have not arrived yet.
    Incomplete,
    /// The header of a large blob is sound, and the store could not read a piece that it once had.
    DamagedPieces,
    /// The store could not read the header. The bytes of a small blob are stored with the header.
    DamagedHeader,
}

/// What a store has in memory about a blob.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct BlobInfo {
    /// `None` if the store has not been able to read the blob's header since it opened.
    pub commitment: Option<Digest>,
    /// See [`Blob::after`].
    pub after: u64,
    /// See [`Blob::until`].
    pub until: i64,
    /// Whether the store has recorded durably that a write has named the blob. Such a blob never expires.
    pub is_named: bool,
    /// Whether the store can give the bytes.
    pub condition: Condition,
}

/// The index of a blob store. No call waits for the disk.
pub trait BlobIndex {
    /// `None` if the store has nothing of this blob.
    fn info(&self, id: &BlobId) -> Option<BlobInfo>;

    /// The blobs of a series, in the order of their ids.
    fn of_series(&self, series: Series) -> Vec<(BlobId, BlobInfo)>;

    /// The blob with the next higher id; for `None` the first blob.
    fn next(&self, after: Option<BlobId>) -> Option<(BlobId, BlobInfo)>;

    /// The node's own record of the erasures that it has carried out; `None` before its first one.
    fn carried_out(&self) -> Option<CarriedOut>;

    /// Whether the store has all bytes of a blob.
    fn has(&self, id: &BlobId) -> bool {
        self.info(id).is_some_and(|info| info.condition == Condition::Whole)
    }
}
