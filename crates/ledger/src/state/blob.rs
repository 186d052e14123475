//! Bytes that may be too many for the memory, such as the snapshot of a `cft` group.

use std::fmt::{self, Debug};
use std::ops::Range;
use std::sync::{Arc, PoisonError, RwLock};

use crate::state::file::{BlobError, BlobFile, StateFiles};

/// Bytes that a reader of a long source takes at once.
pub const PIECE: usize = 1 << 20;
/// A blob goes to a file at this many bytes at the latest.
const MOST_IN_MEMORY: u64 = 256 << 20;

/// Bytes that can be read in parts.
pub trait Source {
    /// Their number.
    fn size(&self) -> u64;

    /// Exactly the bytes in a range below [`Self::size`].
    fn read(&self, range: Range<u64>) -> Result<Vec<u8>, BlobError>;
}

impl Source for Vec<u8> {
    fn size(&self) -> u64 {
        self.len() as u64
    }

    fn read(&self, range: Range<u64>) -> Result<Vec<u8>, BlobError> {
        Ok(self[range.start as usize..range.end as usize].to_vec())
    }
}

/// Reads a range, one [`PIECE`] after the other.
pub fn pieces(
    source: &dyn Source,
    range: Range<u64>,
) -> impl Iterator<Item = Result<Vec<u8>, BlobError>> {
    let end = range.end;
    range.step_by(PIECE).map(move |at| source.read(at..end.min(at + PIECE as u64)))
}

/// Bytes that grow at their end. A long blob lies in a file, which ends with its last copy. Copies are cheap, and only
/// one of them may go on to grow.
#[derive(Clone, Default)]
pub struct Blob {
    files: Option<Arc<dyn StateFiles>>,
    /// Has the first `in_file` bytes.
    file: Option<Arc<RwLock<Arc<dyn BlobFile>>>>,
    in_file: u64,
    /// The other bytes.
    parts: Vec<Arc<[u8]>>,
    size: u64,
}

impl Blob {
    /// An empty blob that goes to one of these files when it grows.
    #[must_use]
    pub fn new(files: Option<Arc<dyn StateFiles>>) -> Self {
        Self { files, ..Self::default() }
    }

    /// The first `size` bytes of a file.
    #[must_use]
    pub fn of_file(file: Arc<dyn BlobFile>, size: u64) -> Self {
        Self { file: Some(Arc::new(RwLock::new(file))), in_file: size, size, ..Self::default() }
    }

    /// The bytes that it has in memory.
    #[must_use]
    pub const fn memory(&self) -> u64 {
        self.size - self.in_file
    }

    fn file(&self) -> Option<Arc<dyn BlobFile>> {
        Some(Arc::clone(&self.file.as_ref()?.read().unwrap_or_else(PoisonError::into_inner)))
    }

    /// Lets all copies read from another file with the same bytes, and so gives up the present one.
    pub fn move_to(&self, other: Arc<dyn BlobFile>) {
        if let Some(file) = &self.file {
            *file.write().unwrap_or_else(PoisonError::into_inner) = other;
        }
    }

    /// Appends a few bytes, which stay in memory.
    pub fn extend(&mut self, bytes: &[u8]) {
        self.parts.push(bytes.into());
        self.size += bytes.len() as u64;
    }

    /// Appends bytes. After an error the blob has the bytes that it had.
    pub fn push(&mut self, bytes: &[u8]) -> Result<(), BlobError> {
        // A member has up to three snapshots at a time.
        let room = |files: &Arc<dyn StateFiles>| (files.allowance() / 8).min(MOST_IN_MEMORY);
        let size = self.size + bytes.len() as u64;
        if let Some(files) = self.files.as_ref().filter(|it| self.file.is_none() && size > room(it))
        {
            self.file = Some(Arc::new(RwLock::new(files.create_blob()?)));
        }
        let Some(file) = self.file() else {
            self.extend(bytes);
            return Ok(());
        };
        let mut at = self.in_file;
        for part in self.parts.iter().map(|part| &**part).chain([bytes]) {
            file.write(at, part)?;
            at += part.len() as u64;
        }
        (self.parts, self.in_file, self.size) = (Vec::new(), size, size);
        Ok(())
    }

    /// Replaces bytes of the first push, before there is a copy.
    pub(crate) fn overwrite(&mut self, offset: usize, bytes: &[u8]) -> Result<(), BlobError> {
        if let Some(file) = self.file() {
            return file.write(offset as u64, bytes);
        }
        Arc::make_mut(&mut self.parts[0])[offset..][..bytes.len()].copy_from_slice(bytes);
        Ok(())
    }
}

impl Source for Blob {
    fn size(&self) -> u64 {
        self.size
    }

    fn read(&self, Range { start, end }: Range<u64>) -> Result<Vec<u8>, BlobError> {
        let mut bytes = match self.file().filter(|_| start < self.in_file) {
            Some(file) => file.read(start..end.min(self.in_file))?,
            None => Vec::with_capacity((end - start) as usize),
        };
        let mut at = self.in_file;
        for part in &self.parts {
            let within = |offset: u64| offset.saturating_sub(at).min(part.len() as u64) as usize;
            bytes.extend_from_slice(&part[within(start)..within(end)]);
            at += part.len() as u64;
        }
        Ok(bytes)
    }
}

impl From<&[u8]> for Blob {
    fn from(bytes: &[u8]) -> Self {
        Self { parts: vec![bytes.into()], size: bytes.len() as u64, ..Self::default() }
    }
}

impl PartialEq for Blob {
    fn eq(&self, other: &Self) -> bool {
        self.size == other.size && pieces(self, 0..self.size).eq(pieces(other, 0..self.size))
    }
}

impl Debug for Blob {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Blob({} bytes)", self.size)
    }
}
