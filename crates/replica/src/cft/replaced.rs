//! Keeps the values that the latest commits have replaced, so that streams at the end of the ledger
//! need not search it for them.

use std::collections::VecDeque;

use quorate_consensus::raft::Seqno;
use quorate_ledger::state::Value;

use super::limits::{RECENT_VALUE_BYTES, RECENT_VALUES};

/// For each of the latest committed writes: its transaction, and what its key had before.
#[derive(Debug, Default)]
pub struct RecentValues {
    rows: VecDeque<(Seqno, Option<Value>)>,
    bytes: usize,
}

impl RecentValues {
    /// An empty queue.
    pub const fn new() -> Self {
        Self { rows: VecDeque::new(), bytes: 0 }
    }

    /// Adds the next write, and forgets the oldest ones beyond the limits.
    pub fn push(&mut self, seqno: Seqno, before: Option<Value>) {
        self.bytes += before.as_ref().map_or(0, |value| value.len());
        while (self.rows.len() >= RECENT_VALUES || self.bytes > RECENT_VALUE_BYTES)
            && let Some((_, oldest)) = self.rows.pop_front()
        {
            self.bytes -= oldest.map_or(0, |value| value.len());
        }
        self.rows.push_back((seqno, before));
    }

    /// The rows of the transactions `first..end`. The oldest transaction may lack its first rows.
    pub fn between(&self, first: Seqno, end: Seqno) -> Vec<(Seqno, Option<Value>)> {
        let place = |seqno| self.rows.partition_point(|(at, _)| *at < seqno);
        self.rows.range(place(first)..place(end)).cloned().collect()
    }
}
