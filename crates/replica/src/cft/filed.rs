//! Tells a [recording](crate::incident) which bytes the ledger files keep for good, so that it need not copy them.
//!
//! Only committed entries count, because a new leader may replace the others.

use std::ops::Range;

use quorate_consensus::raft::runs::{LONGEST, runs};
use quorate_consensus::raft::{Entry, Seqno};

use super::member::Recent;
use crate::incident::filed;
use crate::incident::tape::with_tape;

/// A leader files no shorter entry, in bytes. Its inputs are commands, and a recording copies their short values.
const OF_LEADER_FROM: usize = 1024;

/// The entries whose bytes, one after the other, have this id in a recording.
#[must_use]
pub fn filed_entries(id: u64) -> Range<Seqno> {
    let first = id / LONGEST as u64;
    first..first + id % LONGEST as u64 + 1
}

fn id_of(run: &[Entry]) -> u64 {
    run[0].seqno * LONGEST as u64 + (run.len() as u64 - 1)
}

/// Files the entries that the turn commits, as far as they are still in memory.
pub(super) fn file_committed(recent: &Recent, committed: Range<Seqno>, leads: bool) {
    let mut is_recorded = false;
    with_tape(|_| is_recorded = true);
    // `Recent` forgets its oldest entries first, so these have no gap.
    let entries = committed.filter(|_| is_recorded).filter_map(|seqno| recent.get(seqno));
    if leads {
        for entry in entries.filter(|entry| entry.bytes.len() >= OF_LEADER_FROM) {
            filed(id_of(std::slice::from_ref(entry)), &entry.bytes);
        }
    } else {
        runs(&Vec::from_iter(entries.cloned())).for_each(|(run, bytes)| filed(id_of(run), &bytes));
    }
}
