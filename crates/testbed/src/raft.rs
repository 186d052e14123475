//! The disk of a Raft core that runs without a replica.

use std::convert::Infallible;

use quorate_consensus::core::Durable;
use quorate_consensus::raft::{
    Entry, LogRecord, NodeId, PersistedState, RaftMessage, Seqno, Snapshot, View,
};

/// A log and a vote in memory. Writes never fail.
#[derive(Clone, Debug, Default)]
pub struct RaftDisk {
    /// The snapshot after which the log begins; without one it begins with entry 1.
    pub snapshot: Option<Snapshot>,
    /// The entries.
    pub log: Vec<Entry>,
    /// The last view, and the vote in it.
    pub vote: (View, Option<NodeId>),
    /// The last commit that ended a configuration.
    pub commit: Seqno,
}

impl RaftDisk {
    /// What a node resumes with if it has stored `commit_idx` beside its records.
    #[must_use]
    pub fn kept(&self, commit_idx: Seqno) -> PersistedState {
        PersistedState {
            view: self.vote.0,
            voted_for: self.vote.1,
            snapshot: self.snapshot.clone(),
            entries: self.log.iter().map(|entry| (entry.view, entry.kind.clone())).collect(),
            commit_idx: commit_idx.max(self.commit),
            ..PersistedState::default()
        }
    }

    /// Puts the entries that a message names into it, as a driver does. Returns `false` if the log
    /// no longer has them.
    pub fn fill(&self, message: &mut RaftMessage) -> bool {
        let RaftMessage::AppendEntries(append) = message else { return true };
        let entries = self.log.iter().skip(self.count_to(append.prev_idx));
        self.count_to(append.idx) <= self.log.len() && append.fill(entries.cloned())
    }

    /// The length of the log if `seqno` is its last entry.
    fn count_to(&self, seqno: Seqno) -> usize {
        (seqno - self.snapshot.as_ref().map_or(0, |snapshot| snapshot.seqno)) as usize
    }
}

impl Durable<LogRecord> for RaftDisk {
    type Error = Infallible;

    fn append(&mut self, records: &[LogRecord]) -> Result<(), Infallible> {
        for record in records {
            match record {
                LogRecord::Vote { view, voted_for } => self.vote = (*view, *voted_for),
                LogRecord::Append(entry) => self.log.push(entry.clone()),
                LogRecord::Truncate { after } => self.log.truncate(self.count_to(*after)),
                LogRecord::Commit(seqno) => self.commit = *seqno,
            }
        }
        Ok(())
    }
}
