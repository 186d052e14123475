//! Lets the ring name the bytes that a group's ledger has, and finds them again for an incident file.
//!
//! A trx is an input of a turn before it is in a block. So the ring writes large causes late: they wait in memory until
//! the ledger has most of their bytes, or for [`HOLD`], and then go to the file as [pieces](quorate_storage::sharing)
//! of blocks. What no block has by then is written whole. In a `cft` group runs of committed entries stand for blocks.

use std::collections::VecDeque;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::{Duration, Instant};

use quorate_replica::cft::filed_entries;
use quorate_replica::incident::{Entry, Filed};
use quorate_storage::blocks::BlockFiles;
use quorate_storage::cft::Lookup;
use quorate_storage::disk::RealDisk;
use quorate_storage::sharing::{self, Sources};

use super::Subject;
use super::batch::Batch;
use crate::data_dir::group_dir;
use crate::groups::cft::files;
use crate::limits::RING_REACH;

/// How long causes wait for their blocks. A busy group orders a trx in less, and a node that is killed loses them.
pub(super) const HOLD: Duration = Duration::from_secs(1);

/// The causes of one segment that are not written yet, and the latest blocks of its group.
pub(crate) struct Held {
    causes: VecDeque<(Instant, Entry)>,
    /// When each source was added, its id, and its length.
    blocks: VecDeque<(Instant, u64, u64)>,
    sources: Sources,
    bytes: u64,
}

impl Default for Held {
    fn default() -> Self {
        let (causes, blocks) = Default::default();
        Self { causes, blocks, sources: Sources::new(RING_REACH), bytes: 0 }
    }
}

impl Held {
    /// The bytes that this keeps in memory.
    pub const fn bytes(&self) -> u64 {
        self.bytes
    }

    /// Takes what a batch has left out of its segment.
    pub fn extend(&mut self, now: Instant, (causes, filed): (Vec<Entry>, Vec<Filed>)) {
        for entry in causes {
            self.bytes += entry.size();
            self.causes.push_back((now, entry));
        }
        for (id, bytes) in filed {
            self.sources.set(&id.to_le_bytes(), &bytes);
            self.bytes += bytes.len() as u64;
            self.blocks.push_back((now, id, bytes.len() as u64));
        }
    }

    /// Moves the causes that need not wait any longer into `batch`, in their order. `all`: none may wait.
    pub fn release(&mut self, now: Instant, all: bool, batch: &mut Batch) {
        let is_over = |since: &Instant| now.duration_since(*since) >= HOLD;
        while let Some((since, entry)) = self.causes.front() {
            let is_released = entry.image.parts(|parts| {
                let pieces = self.sources.divide(parts);
                // The rest is framing, and the turn's small inputs.
                let is_found = pieces.shared() as u64 >= entry.image.shared() / 8 * 7;
                let is_due = is_found || all || is_over(since);
                if is_due {
                    batch.push_late(&pieces);
                }
                is_due
            });
            if !is_released {
                break;
            }
            self.bytes -= entry.size();
            self.causes.pop_front();
        }
        while let Some(&(_, id, length)) = self.blocks.front().filter(|(since, ..)| is_over(since))
        {
            self.blocks.pop_front();
            self.sources.remove(&id.to_le_bytes());
            self.bytes -= length;
        }
    }
}

/// Returns a function that decodes the late causes of a subject with the help of its ledger files. A `cft` group may
/// have moved some of these to the `read_only` directories.
pub(super) fn decoder(
    data_dir: &Path,
    read_only: &[PathBuf],
    subject: &Subject,
) -> impl FnMut(&[u8]) -> Option<Vec<u8>> + use<> {
    let disk = || RealDisk::read_only(group_dir(data_dir, subject.group));
    let copies = files::read_only(read_only, subject.group).into_iter().map(RealDisk::read_only);
    let (mut blocks, mut log) = (BlockFiles::new(disk()), Lookup::open(disk(), copies.collect()));
    let mut filed = move |id: u64| -> Option<Arc<[u8]>> {
        let Some(log) = &mut log else { return blocks.get(id) };
        let entries: Option<Vec<_>> = filed_entries(id).map(|seqno| log.get(seqno)).collect();
        Some(entries?.concat().into())
    };
    move |late| sharing::decode(late, |name| filed(u64::from_le_bytes(name.try_into().ok()?)))
}
