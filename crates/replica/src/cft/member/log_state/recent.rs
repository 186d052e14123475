//! The newest entries of the log.

use std::collections::VecDeque;

use quorate_consensus::footprint::Footprint;
use quorate_consensus::image::{Image, ImageError, Loader, Saver};
use quorate_consensus::raft::{Entry, Seqno};

use crate::cft::limits::RECENT_BYTES;

/// The newest entries, kept in memory for followers that are a little behind.
#[derive(Debug)]
pub struct Recent {
    entries: VecDeque<Entry>,
    bytes: usize,
    /// Largest number of entries.
    most: usize,
}

impl Recent {
    pub(super) const fn new(most: usize) -> Self {
        Self { entries: VecDeque::new(), bytes: 0, most }
    }

    /// The entry at `seqno`, if it is kept.
    pub fn get(&self, seqno: Seqno) -> Option<&Entry> {
        let first = self.entries.front()?.seqno;
        self.entries.get(usize::try_from(seqno.checked_sub(first)?).ok()?)
    }

    pub(super) fn push(&mut self, entry: Entry) {
        self.bytes += entry.bytes.len();
        self.entries.push_back(entry);
        while self.entries.len() > self.most || self.bytes > RECENT_BYTES {
            let Some(oldest) = self.entries.pop_front() else { break };
            self.bytes -= oldest.bytes.len();
        }
    }

    pub(super) fn footprint(&self, into: &mut Footprint) {
        into.add("cft_recent_entries", self.entries.len(), self.most);
        into.add("cft_recent_bytes", self.bytes, RECENT_BYTES);
    }

    pub(super) fn roll_back(&mut self, after: Seqno) {
        while self.entries.back().is_some_and(|entry| entry.seqno > after) {
            let Some(newest) = self.entries.pop_back() else { break };
            self.bytes -= newest.bytes.len();
        }
    }
}

/// The entries are most of a busy member's memory, so the image copies none of them, however short.
impl Image for Recent {
    fn save(&self, to: &mut Saver) {
        (self.most, self.entries.len()).save(to);
        for Entry { view, seqno, kind, bytes } in &self.entries {
            (*view, *seqno).save(to);
            kind.save(to);
            to.shared_bytes(bytes);
        }
    }

    fn load(from: &mut Loader<'_>) -> Result<Self, ImageError> {
        let (most, entries): (usize, VecDeque<_>) = Image::load(from)?;
        let entry = |((view, seqno), kind, bytes)| Entry { view, seqno, kind, bytes };
        let entries: VecDeque<Entry> = entries.into_iter().map(entry).collect();
        Ok(Self { bytes: entries.iter().map(|entry| entry.bytes.len()).sum(), entries, most })
    }
}
