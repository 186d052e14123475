//! Remembers the trxs for a chain that have failed in the main group.
//!
//! The chain's blocks do not have them, a `cft` group has no index of them, and a group with blocks
//! may have pruned them.

use std::collections::VecDeque;
use std::sync::Arc;

use quorate_consensus::core::{Record, Topic};
use quorate_consensus::footprint::Footprint;
use quorate_consensus::image::Image;
use quorate_ledger::encoding::ids::TrxId;

use crate::limits::MAX_FAILED;

/// A note of the journal: topic, key and content.
type Note = (Topic, Vec<u8>, Arc<[u8]>);

/// The ids of the latest failed trxs, oldest first.
#[derive(Image)]
pub(super) struct FailedTrxs(VecDeque<[u8; 16]>);

impl FailedTrxs {
    /// Reads the ids from the notes of a journal.
    pub fn recover(notes: &[Note]) -> Self {
        let notes = notes.iter().filter(|(topic, ..)| *topic == Topic::Pool);
        Self(notes.filter_map(|(_, key, _)| key.as_slice().try_into().ok()).collect())
    }

    pub fn footprint(&self, into: &mut Footprint) {
        into.add("failed_trxs", self.0.len(), MAX_FAILED);
    }

    pub fn contains(&self, id: TrxId) -> bool {
        self.0.contains(id.0.as_bytes())
    }

    /// Adds a trx, and returns the records that make the change durable.
    pub fn add(&mut self, id: TrxId) -> Vec<Record> {
        // After a restart a member reads the last main blocks again.
        if self.contains(id) {
            return Vec::new();
        }
        let note = |id: [u8; 16], bytes: &[u8]| Record::Note {
            topic: Topic::Pool,
            key: id.to_vec(),
            bytes: bytes.into(),
        };
        self.0.push_back(*id.0.as_bytes());
        let surplus = self.0.len().saturating_sub(MAX_FAILED);
        let forgotten = self.0.drain(..surplus).map(|old| note(old, &[]));
        forgotten.chain([note(*id.0.as_bytes(), &[1])]).collect()
    }
}
