//! When a record has had which name, and has been a partition of which root.

use std::ops::Range;

use super::Stamp;
use crate::source::record::{Root, Table, TableName, TableState};

/// An entry that changes a record's name or root. The ledger dates most entries only by their blocks.
#[derive(Clone, Copy, Debug)]
pub struct Move {
    /// The first `seq` that may follow it.
    pub earliest: u64,
    /// The first `seq` that certainly follows it.
    pub seq: u64,
    pub stamp: Stamp,
    /// Whether only the next snapshot shows the table's rows.
    pub needs_copy: bool,
    pub is_retired: bool,
    /// Whether the table has left a root, and has no other one.
    pub is_detached: bool,
}

/// The time for which a record has had a name or a root.
#[derive(Clone, Copy, Debug)]
pub struct Stay {
    pub begin: Move,
    pub end: Option<Move>,
}

impl Stay {
    /// Whether it may have begun by this `seq` and block. The copy of an empty table takes no `seq`, so both must tell.
    pub const fn has_begun_by(&self, seq: u64, block: u64) -> bool {
        self.begin.earliest <= seq && self.begin.stamp.block <= block
    }

    /// The first `seq` after the stay.
    pub fn until(&self) -> u64 {
        self.end.map_or(u64::MAX, |it| it.seq)
    }
}

/// Where queries find a record's rows. A retired record has neither name nor root.
#[derive(Clone, PartialEq, Eq, Debug)]
struct Place {
    name: Option<TableName>,
    root: Option<Root>,
}

/// The places of a record, in the order of time.
#[derive(Clone, Default, Debug)]
pub struct Stays(Vec<(Move, Place)>);

impl Stays {
    /// Takes the entry that follows `last`, in a block whose events have these `seqs`.
    pub fn note(&mut self, last: &Table, entry: &Table, seqs: Range<u64>, stamp: Stamp) {
        let place = Place {
            name: (!entry.retired).then(|| entry.present_name().clone()),
            root: entry.present_root().and(entry.root.clone()),
        };
        if self.0.last().is_some_and(|it| it.1 == place) {
            return;
        }
        let replacement = entry.replaced.last().filter(|_| entry.replaced != last.replaced);
        let exact = entry.retired.then_some(entry.since).or(replacement.map(|it| it.seq));
        let step = Move {
            earliest: exact.unwrap_or(seqs.start),
            seq: exact.unwrap_or(seqs.end),
            stamp,
            needs_copy: entry.state == TableState::Copying,
            is_retired: entry.retired,
            is_detached: entry.detached,
        };
        self.0.push((step, place));
    }

    /// Each root and name of a root that the record has had, with the block that shows it.
    pub fn roots(&self) -> impl Iterator<Item = (Stamp, &Root)> {
        self.0.iter().filter_map(|(step, place)| Some((step.stamp, place.root.as_ref()?)))
    }

    /// The record's first name, and its stay under that name.
    pub fn first(&self) -> Option<(&TableName, Stay)> {
        let name = self.0.first()?.1.name.as_ref()?;
        Some((name, *self.under_name(name).first()?))
    }

    pub fn in_root(&self, oid: u32) -> Vec<Stay> {
        self.at(|place| place.root.as_ref().is_some_and(|it| it.oid == oid))
    }

    pub fn under_root_name(&self, oid: u32, name: &TableName) -> Vec<Stay> {
        self.at(|place| place.root.as_ref().is_some_and(|it| it.oid == oid && it.name == *name))
    }

    pub fn under_name(&self, name: &TableName) -> Vec<Stay> {
        self.at(|place| place.name.as_ref() == Some(name))
    }

    fn at(&self, is_meant: impl Fn(&Place) -> bool) -> Vec<Stay> {
        let mut stays = Vec::<Stay>::new();
        for (step, place) in &self.0 {
            match stays.last_mut().filter(|it| it.end.is_none()) {
                Some(open) if !is_meant(place) => open.end = Some(*step),
                None if is_meant(place) => stays.push(Stay { begin: *step, end: None }),
                _ => {}
            }
        }
        stays
    }
}
