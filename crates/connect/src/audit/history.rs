//! The history of a table's record: its snapshots, truncations and columns.

use std::collections::{BTreeMap, BTreeSet};

use super::Stamp;
use crate::source::event::Op;
use crate::source::record::{Table, TableName, TableState};

/// An event after which no earlier event describes a row.
#[derive(Clone, Copy, Debug)]
pub enum Reset {
    Truncate,
    /// A further snapshot, which should have the rows that the events before it have left.
    Snapshot(Stamp),
}

/// What the ledger says about a table, besides the events of its rows.
#[derive(Clone, Debug)]
pub struct History {
    pub name: TableName,
    /// Its state, and the block in which it got that.
    pub state: Option<(TableState, Stamp)>,
    /// The columns of the key in its last whole snapshot; `None` before the first.
    pub key: Option<Vec<String>>,
    /// By the first `seq` after them.
    pub resets: BTreeMap<u64, Reset>,
    /// The columns that all events from `first` on have.
    pub common: BTreeSet<String>,
    /// Whether some of these events have further columns.
    pub has_varied: bool,
    /// Events before this `seq` have other keys than the present rows, or precede the first whole snapshot.
    first: u64,
    /// [`Table::since`] of the last entry.
    since: u64,
    /// For the first `seq` of each snapshot, whether the source has finished it.
    snapshots: BTreeMap<u64, bool>,
}

impl History {
    pub const fn new(name: TableName) -> Self {
        Self {
            name,
            state: None,
            key: None,
            resets: BTreeMap::new(),
            common: BTreeSet::new(),
            has_varied: false,
            first: 0,
            since: 0,
            snapshots: BTreeMap::new(),
        }
    }

    pub fn is(&self, wanted: TableState) -> bool {
        self.state.is_some_and(|(state, _)| state == wanted)
    }

    /// Whether the audit compares an event.
    pub fn counts(&self, seq: u64, op: Op) -> bool {
        let is_whole = || self.snapshots.range(..=seq).next_back().is_some_and(|it| *it.1);
        seq >= self.first && (op != Op::Read || is_whole())
    }

    /// Takes the table's next entry, after the truncations of its block.
    pub fn note(&mut self, table: Table, stamp: Stamp) {
        let Table { key, columns, since, state, .. } = table;
        let columns = BTreeSet::from_iter(columns.into_iter().map(|column| column.name));
        self.has_varied |= columns != self.common;
        self.common.retain(|column| columns.contains(column));
        if std::mem::replace(&mut self.since, since) != since && state == TableState::Copying {
            self.snapshots.entry(since).or_insert(false);
        }
        if self.is(TableState::Copying) && state == TableState::Recorded {
            self.snapshots.insert(since, true);
            // Without a key, all columns together identify a row.
            if self.key.as_ref() == Some(&key) && !(key.is_empty() && self.has_varied) {
                self.resets.entry(since).or_insert(Reset::Snapshot(stamp));
            } else {
                (self.first, self.key) = (since, Some(key));
                (self.common, self.has_varied) = (columns, false);
                self.resets.retain(|reset, _| *reset >= since);
            }
        }
        if !self.is(state) {
            self.state = Some((state, stamp));
        }
    }
}
