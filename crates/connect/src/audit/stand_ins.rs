//! Finds the partitions that may be edited copies of earlier ones. Applications read a partition by the name of its
//! root, so such a copy needs no recorded name.
//!
//! A partition is suspect if it has come with rows after another one had left, or if it has the key of a row that has
//! left with another one. The second sign also shows a copy whose rows have come as recorded inserts.

use std::collections::{BTreeMap, BTreeSet};
use std::io;

use super::records::{Record, Tag};
use super::scan::Subject;
use super::sorter::Sorter;
use super::{Outcome, Stamp};

/// The keys of the partitioned tables that have lost a partition.
pub struct StandIns {
    /// The OIDs of these tables.
    roots: BTreeSet<u32>,
    /// By root and key: a [`Tag::Event`] for each departure, then a [`Tag::Row`] with the name of each present partition.
    keys: Sorter,
}

impl StandIns {
    pub fn new(subjects: &BTreeMap<u32, Subject>) -> Self {
        // Each partition has its own salts, so hashed keys never meet.
        let plain = subjects.values().filter(|it| !it.history.entry.hashes);
        let roots = plain.flat_map(|it| it.history.departures.keys().copied()).collect();
        Self { roots, keys: Sorter::default() }
    }

    /// Takes the key of a row that a table has now, or had when it retired.
    pub fn add(&mut self, subject: &Subject, key: &str) -> io::Result<()> {
        let history = &subject.history;
        for (&root, &(seq, stamp)) in &history.departures {
            if self.roots.contains(&root) {
                let departure = Record::new(root, key, Tag::Event, &[]);
                Record { seq, stamp, ..departure }.push(&mut self.keys)?;
            }
        }
        if let Some(root) = history.entry.present_root().filter(|it| self.roots.contains(it)) {
            let row = Record::new(root, key, Tag::Row, subject.name.as_bytes());
            Record { stamp: history.attached, ..row }.push(&mut self.keys)?;
        }
        Ok(())
    }

    /// Lists each suspect partition once, with the latest block that makes it so.
    pub fn report(
        self,
        subjects: &BTreeMap<u32, Subject>,
        outcome: &mut Outcome,
    ) -> io::Result<()> {
        let mut suspects = BTreeMap::<String, Stamp>::new();
        let mut note = |name: &str, stamp: Stamp| {
            let latest = suspects.entry(name.to_owned()).or_insert(stamp);
            if stamp.block > latest.block {
                *latest = stamp;
            }
        };
        for Subject { name, history, came_with_rows, .. } in subjects.values() {
            if let Some(stamp) = *came_with_rows
                && subjects.values().any(|other| history.may_stand_in_for(&other.history))
            {
                note(name, stamp);
            }
        }
        let mut departed: Option<(u32, String, Stamp)> = None;
        for bytes in self.keys.finish()? {
            let bytes = bytes?;
            let Record { table: root, key, tag, stamp, body, .. } = Record::read(&bytes)?;
            if tag == Tag::Event {
                departed = Some((root, key.to_owned(), stamp));
            } else if let Some((_, _, left)) =
                departed.as_ref().filter(|it| it.0 == root && it.1 == key)
            {
                let later = std::cmp::max_by_key(*left, stamp, |it| it.block);
                note(&String::from_utf8_lossy(body), later);
            }
        }
        for (name, stamp) in suspects {
            let text = "the partition may be an edited copy of another one that has left the table";
            outcome.skip_since(stamp, &name, text.to_owned());
        }
        Ok(())
    }
}
