//! Linearizable reads that wait until this node knows that it has led since they arrived.

use std::collections::BTreeMap;

use quorate_consensus::footprint::Footprint;
use quorate_consensus::image::Image;
use quorate_consensus::limits::MAX_RAFT_READS;
use quorate_ledger::service::ccf::TxId;

use crate::cft::api::Reply;
use crate::cft::limits::MAX_READS;
use crate::cft::waits::Origin;
use crate::kv::{Error, Op};

/// What to do for a linearizable read when this node knows that it has led since the read arrived.
#[derive(Debug, Image)]
pub(super) enum AfterConfirmation {
    /// Read the committed state.
    Read { ops: Vec<Op>, session: Option<TxId> },
    /// Send this answer, which was found before.
    Answer(Result<Reply, Error>),
}

/// A linearizable read that waits.
#[derive(Debug, Image)]
pub(super) struct PendingRead {
    pub(super) origin: Origin,
    pub(super) then: AfterConfirmation,
}

/// All reads that wait. Each waits either for the protocol's answer or for a commit.
#[derive(Debug, Default, Image)]
pub(super) struct Reads {
    /// Reads that the protocol has to confirm, by their tokens. No token is used twice.
    asked: BTreeMap<u64, PendingRead>,
    last_token: u64,
    /// Reads that wait for the first commit of this leader.
    early: Vec<PendingRead>,
}

impl Reads {
    fn len(&self) -> usize {
        self.asked.len() + self.early.len()
    }

    /// Whether the member has to refuse new reads.
    pub(super) fn is_full(&self) -> bool {
        self.len() >= MAX_READS
    }

    /// Adds a read. Returns the token with which the caller asks the protocol.
    pub(super) fn add(&mut self, read: PendingRead) -> u64 {
        self.last_token += 1;
        self.asked.insert(self.last_token, read);
        self.last_token
    }

    /// Removes the read that the protocol has confirmed or refused.
    pub(super) fn take(&mut self, token: u64) -> Option<PendingRead> {
        self.asked.remove(&token)
    }

    /// Keeps a read that the protocol has refused because this leader has committed nothing yet.
    pub(super) fn keep_early(&mut self, read: PendingRead) {
        self.early.push(read);
    }

    /// Removes these reads, oldest first.
    pub(super) fn take_early(&mut self) -> Vec<PendingRead> {
        std::mem::take(&mut self.early)
    }

    /// Removes all reads, and returns their callers.
    pub(super) fn give_up(&mut self) -> impl Iterator<Item = Origin> {
        std::mem::take(&mut self.asked)
            .into_values()
            .chain(self.take_early())
            .map(|read| read.origin)
    }

    pub(super) fn footprint(&self, into: &mut Footprint) {
        into.add("cft_reads", self.len(), MAX_READS + MAX_RAFT_READS);
    }
}
