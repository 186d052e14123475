//! Reads complete chunks while another thread writes the log.

use std::sync::Arc;

use quorate_ledger::service::ccf::files::ChunkName;

use super::archive::Archive;
use super::files::{Chunk, read_whole, table_offset};
use super::names::FileName as _;
use crate::disk::{Disk, DiskError};
use crate::error::StoreError;

/// How often the reader looks for a chunk. The log renames a chunk when all of it is committed, so a name can be
/// out of date.
const LOOKS: usize = 4;

/// A reader of one log, with handles of its own.
#[derive(Debug)]
pub struct Reader<D> {
    pub(super) disk: D,
    archive: Archive<D>,
}

impl<D: Disk> Reader<D> {
    /// Reads the log in this directory, and what it lacks in the read-only directories.
    #[must_use]
    pub fn new(disk: D, read_only: Vec<D>) -> Self {
        Self { disk, archive: Archive::new(read_only) }
    }

    /// The entries of a complete chunk, from the given one on. None if no complete chunk has it.
    ///
    /// # Errors
    /// The disk's, or damage.
    pub fn entries(&self, from: u64) -> Result<Vec<Arc<[u8]>>, StoreError> {
        let mut looks = 0;
        loop {
            looks += 1;
            match self.look(from) {
                Err(StoreError::Disk(DiskError::NotFound { .. })) if looks < LOOKS => {}
                result => return result,
            }
        }
    }

    fn look(&self, from: u64) -> Result<Vec<Arc<[u8]>>, StoreError> {
        let names = ChunkName::list(&self.disk)?;
        let has =
            |name: &&ChunkName| name.first <= from && name.last.is_some_and(|last| from <= last);
        let own = names.iter().find(has).and_then(|name| Some((*name, name.last?)));
        let (first, entries) = match own {
            Some((name, last)) => {
                let path = name.path();
                let end = table_offset(&self.disk, &path, name, last)?;
                (name.first, read_whole(&self.disk, &path, &Chunk::complete(name, last, end))?)
            }
            None => match self.archive.find(from)? {
                Some((chunk, place)) => {
                    (chunk.name.first, read_whole(place, &chunk.name.to_string(), &chunk)?)
                }
                None => return Ok(Vec::new()),
            },
        };
        let skip = usize::try_from(from - first).expect("in the chunk");
        Ok(entries.into_iter().skip(skip).map(|(_, bytes)| bytes.into()).collect())
    }
}
