//! Reads the stored states of a stopped group and what proves them, without changing anything.

use std::sync::Arc;

use quorate_consensus::core::Topic;

use super::{Problem, Repaired, quarantine, read_notes};
use crate::chunk::{self, list_chunks};
use crate::disk::{Disk, DiskError};
use crate::entry::{self, Parsed};
use crate::error::StoreError;
use crate::snapshot;
use crate::store::{CERTIFICATES, LEDGER};

/// The stored states of a directory in which [`super::check`] has found no damage.
#[derive(Debug)]
pub struct StoredStates<'a, D> {
    disk: &'a D,
    /// The last block in each state whose block and certificate the directory has.
    pub blocks: Vec<u64>,
    /// The journal's notes.
    pub notes: Vec<(Topic, Vec<u8>, Arc<[u8]>)>,
}

impl<'a, D: Disk> StoredStates<'a, D> {
    /// Reads the journal.
    ///
    /// # Errors
    /// The disk's.
    pub fn read(disk: &'a D) -> Result<Self, DiskError> {
        let live = read_notes(disk)?.live;
        let (blocks, certificates) = (live.heads.blocks, live.heads.certificates);
        let certified = blocks.first.max(certificates.first)..certificates.next;
        let blocks = live.snapshots.iter().copied().filter(|id| certified.contains(id)).collect();
        Ok(Self { disk, blocks, notes: live.notes() })
    }

    /// The encoded state after a block.
    ///
    /// # Errors
    /// The disk's, or corruption.
    pub fn state(&self, block: u64) -> Result<Arc<[u8]>, StoreError> {
        snapshot::read(self.disk, block)
    }

    /// The encodings of a block and of its certificate; `None` if one cannot be read.
    #[must_use]
    pub fn certified(&self, block: u64) -> Option<[Arc<[u8]>; 2]> {
        Some([self.entry(LEDGER, block)?, self.entry(CERTIFICATES, block)?])
    }

    fn entry(&self, prefix: &str, id: u64) -> Option<Arc<[u8]>> {
        let name =
            list_chunks(self.disk, prefix).ok()?.into_iter().rfind(|name| name.first <= id)?;
        let bytes = chunk::read_chunk(self.disk, &name.text(prefix)).ok()?;
        match entry::parse(&bytes, chunk::run(&bytes, name.first, |next, _| next == id).end) {
            Parsed::Entry { id: found, payload, .. } if found == id => Some(payload.into()),
            _ => None,
        }
    }
}

impl Problem {
    /// A finding about the state after a block.
    #[must_use]
    pub fn of_state(block: u64, what: String, hint: &'static str) -> Self {
        Self { file: snapshot::snapshot_name(block), offset: 0, id: Some(block), what, hint }
    }
}

/// Renames the state after a block, so that [`super::repair`] drops it. Returns what it has done.
///
/// # Errors
/// The disk's.
pub fn put_state_aside(disk: &mut impl Disk, block: u64) -> Result<Vec<String>, DiskError> {
    let mut done = Repaired::default();
    quarantine(disk, &snapshot::snapshot_name(block), &mut done)?;
    Ok(done.actions)
}
