//! Finds single entries in the directory of a log, which may be in use or left by a crash.

use std::sync::Arc;

use quorate_ledger::service::ccf::files::ChunkName;

use super::check::is_signed;
use super::entry::Header;
use super::files::{CHUNK_HEADER, MAX_CHUNK_FILE};
use super::journal::Journal;
use super::names::FileName as _;
use super::recovery::Replayed;
use super::{JOURNAL_SIZE, Reader};
use crate::chunk::read_all;
use crate::disk::Disk;

/// Reads entries, fastest in their order. It does not verify them, so its caller needs a checksum.
#[derive(Debug)]
pub struct Lookup<D> {
    reader: Reader<D>,
    /// The journal as it was at the opening. The chunk files may lack its entries.
    journal: Option<Replayed>,
    /// The entries that were last read from a chunk, and the number of the first.
    window: (u64, Vec<Arc<[u8]>>),
}

impl<D: Disk> Lookup<D> {
    /// Opens a directory, and the read-only ones with copies of its chunks. `None` if it has no log.
    pub fn open(disk: D, read_only: Vec<D>) -> Option<Self> {
        is_signed(&disk).ok()?.then(|| {
            let generation = Journal::read(&disk, JOURNAL_SIZE).ok().flatten();
            let journal = generation.and_then(|generation| Replayed::new(&generation).ok());
            Self { reader: Reader::new(disk, read_only), journal, window: (0, Vec::new()) }
        })
    }

    /// An entry; `None` if no file has it, or it cannot be read.
    pub fn get(&mut self, seqno: u64) -> Option<Arc<[u8]>> {
        let place = |first: u64| usize::try_from(seqno.checked_sub(first)?).ok();
        let journal = self.journal.as_ref();
        let known = journal.and_then(|journal| journal.entries.get(place(journal.stable + 1)?));
        if let Some(entry) = known.or_else(|| self.window.1.get(place(self.window.0)?)) {
            return Some(Arc::clone(entry));
        }
        // In this order, because the open chunk may be completed meanwhile.
        self.window =
            self.open_chunk(seqno).or_else(|| Some((seqno, self.reader.entries(seqno).ok()?)))?;
        self.window.1.get(place(self.window.0)?).cloned()
    }

    /// The first number and the entries of the open chunk, if that has `seqno`.
    fn open_chunk(&self, seqno: u64) -> Option<(u64, Vec<Arc<[u8]>>)> {
        let disk = &self.reader.disk;
        let names = ChunkName::list(disk).ok()?;
        let name = names.iter().rfind(|name| name.last.is_none() && name.first <= seqno)?;
        let bytes = read_all(disk, &name.path(), MAX_CHUNK_FILE).ok()?;
        let mut rest = bytes.get(CHUNK_HEADER as usize..)?;
        let next = || rest.split_off(..Header::parse(rest)?.len).map(Arc::from);
        let entries = Vec::from_iter(std::iter::from_fn(next));
        (seqno - name.first < entries.len() as u64).then_some((name.first, entries))
    }
}
