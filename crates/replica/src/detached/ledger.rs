//! What the keeper reads of the group's ledger.

use std::collections::BTreeSet;

use quorate_ledger::encoding::codec::Reader;
use quorate_ledger::encoding::ids::BlockId;
use quorate_ledger::governance::detached::{ENTRIES, ERASURE_MAPS, Entry, Series};
use quorate_ledger::state::{State, WriteSet};

/// A group after a block that is certified, and durable on this node.
#[derive(Clone)]
pub struct Ledger {
    /// That block.
    pub head: BlockId,
    /// Its time, in seconds since the Unix epoch. An earlier time is harmless, and a later one destroys values.
    pub time: i64,
    /// The state after the block. The system's maps are enough.
    pub state: State,
}

impl Ledger {
    /// The number of entries and erasures. No block deletes any, so an equal number means that there are no new ones.
    pub(super) fn rows(&self) -> usize {
        ERASURE_MAPS.iter().chain([&ENTRIES]).map(|map| self.state.len(map)).sum()
    }
}

/// The entries and erasures of some blocks. They save the keeper from reading the whole state.
#[derive(Default)]
pub struct Changes {
    pub(super) entries: Vec<Entry>,
    pub(super) erased: BTreeSet<Series>,
    pub(super) rows: usize,
}

impl Changes {
    /// Adds the writes of one block.
    pub fn add(&mut self, writes: &WriteSet) {
        for entry in writes.rows(ENTRIES).filter_map(|(key, value)| Entry::decode(key, value?)) {
            self.entries.push(entry);
            self.rows += 1;
        }
        for (key, _) in ERASURE_MAPS.iter().flat_map(|map| writes.rows(map)) {
            self.erased.extend(Series::read(&mut Reader::new(key)));
            self.rows += 1;
        }
    }
}
