//! Keeps the committed state in its file, with all that a snapshot has beside a state. So a start treats both alike.

use std::sync::Arc;

use quorate_consensus::raft::{Seqno, View};
use quorate_ledger::encoding::ids::BlockId;
use quorate_ledger::service::ccf::TxId;
use quorate_ledger::service::ccf::snapshot::Snapshot;
use quorate_ledger::state::file::StateFiles;
use quorate_ledger::state::{KeptState, NotWritten};

use super::LogState;
use crate::backlog::Backlog;
use crate::cft::member::snapshots::views;

impl LogState {
    /// Lets the state go to one of these files when it grows.
    pub(in crate::cft::member) fn set_files(&mut self, files: Option<Arc<dyn StateFiles>>) {
        self.store.committed_mut().set_files(files);
    }

    /// Makes the next [`Self::keep_state`] the last before a stop.
    pub(in crate::cft::member) fn announce_stop(&mut self) {
        self.store.committed_mut().announce_stop();
    }

    /// Drops rows that the file has, and returns whether [`Self::keep_state`] has work.
    pub(in crate::cft::member) fn is_commit_due(&mut self) -> bool {
        self.store.committed_mut().tend()
    }

    /// `starts` has the first entry of each view. Without it, no start begins with this state.
    pub(in crate::cft::member) fn keep_state(
        &mut self,
        starts: Option<&[(View, Seqno)]>,
    ) -> Result<(), NotWritten> {
        let seqno = self.store.commit_idx();
        let leaf = self.chain.tree().leaf(seqno);
        let leaf = leaf.filter(|_| seqno == self.chain.committed_signature());
        let state = self.store.committed_mut();
        let Some((starts, leaf)) = starts.zip(leaf) else { return state.spill() };
        let mut note = self.backlog.to_note().to_vec();
        note.extend(views(starts, seqno).iter().flat_map(|first| first.to_le_bytes()));
        state.keep(None, (BlockId(seqno), leaf), &note)
    }
}

/// Reads what [`LogState::keep_state`] has kept.
pub fn read(kept: &KeptState) -> Option<(Snapshot, Backlog)> {
    let (backlog, views) = kept.note.split_first_chunk::<16>()?;
    let views = Vec::from_iter(views.as_chunks().0.iter().map(|first| u64::from_le_bytes(*first)));
    let ((seqno, leaf), state) = (kept.block, kept.state.clone());
    let id = TxId::new(views.len() as u64, seqno.0);
    Some((Snapshot { id, leaf, views, state }, Backlog::from_note(backlog)?))
}
