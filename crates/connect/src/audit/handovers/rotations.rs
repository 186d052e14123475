//! Tells the rotation of a plain table from a swap.
//!
//! In a *rotation* a table gets another name and stays recorded, and its successor has none of its rows. These rows are
//! not deleted, so the audit compares them with the first copy under the new name. Only the replay of all keys shows
//! that the successor has none, so [`Rotations`] holds the missing rows back until then.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use super::{Handover, Handovers, Side, Swap};
use crate::audit::history::History;
use crate::audit::{Difference, Outcome, Stamp};
use crate::source::record::Replacement;

/// The migration that the audit lists for a rotation.
pub const ROTATED: &str = "the table was rotated: its earlier rows are recorded under another name";

/// A replacement that is a rotation, unless the replay finds an earlier row in the successor.
pub struct Candidate {
    /// The first `seq` of the successor's snapshot.
    since: u64,
    stamp: Stamp,
    name: String,
    /// The handover to the replaced table's new record; `None` if the passing of its new name is one already.
    handover: Option<usize>,
    /// Whether the successor has a row of the replaced table.
    pub is_copy: bool,
    /// The number of rows that the successor lacks.
    missing: u64,
    /// As many of them as a report can show.
    examples: Vec<Difference>,
}

impl Candidate {
    /// Holds back rows of the replaced table that the successor lacks.
    pub fn hold(&mut self, deleted: Difference, outcome: &Outcome) {
        self.missing += deleted.count;
        if self.examples.len() < outcome.limit && !outcome.accepts(deleted.noticed) {
            self.examples.push(deleted.shortened());
        }
    }
}

/// The candidates, by the `seq` of their replacements.
#[derive(Default)]
pub struct Rotations(BTreeMap<u64, Candidate>);

impl Rotations {
    /// Finds the candidates, and adds their handovers.
    pub(super) fn new(histories: &[&Arc<History>], handovers: &mut Handovers) -> Self {
        let mut rotations = Self::default();
        for history in histories {
            for (seq, replacement) in &history.replacements {
                if let Some(candidate) = handovers.add_rotation(history, replacement, histories) {
                    rotations.0.insert(*seq, candidate);
                }
            }
        }
        rotations
    }

    pub fn at(&mut self, replacement: u64) -> Option<&mut Candidate> {
        self.0.get_mut(&replacement)
    }

    /// The `seq` of the candidate that follows the event `after`, if its snapshot is the one at `since`.
    pub fn between(&self, history: &History, after: u64, since: u64) -> Option<u64> {
        let (seq, _) = history.replacements.range(after..since).next()?;
        (self.0.get(seq)?.since == since).then_some(*seq)
    }

    /// Lists the rotations, and reports the rows that copies lack. Returns the handovers that were no rotations.
    pub fn settle(self, outcome: &mut Outcome) -> BTreeSet<usize> {
        let mut void = BTreeSet::new();
        for candidate in self.0.into_values() {
            if !candidate.is_copy && candidate.missing > 0 {
                outcome.migrate(candidate.name, candidate.stamp, ROTATED.to_owned());
                continue;
            }
            void.extend(candidate.handover);
            if outcome.accepts(Some(candidate.stamp)) {
                outcome.accepted += candidate.missing;
            } else {
                outcome.differences += candidate.missing;
                let room = outcome.limit.saturating_sub(outcome.rows.len());
                outcome.rows.extend(candidate.examples.into_iter().take(room));
            }
        }
        void
    }
}

impl Handovers {
    /// Adds the handover from a record to the new record of its replaced table; `None` if the audit cannot compare the two.
    fn add_rotation(
        &mut self,
        history: &Arc<History>,
        replacement: &Replacement,
        histories: &[&Arc<History>],
    ) -> Option<Candidate> {
        let seq = replacement.seq;
        let (since, stamp) = history.snapshot_from(seq)?;
        // After two replacements without a snapshot between them, the record has the rows of several tables.
        let mut others = history.replacements.range(..since).rev().filter(|it| *it.0 != seq);
        if others.next().and_then(|it| history.snapshot_from(*it.0)).is_some_and(|it| it.0 == since)
        {
            return None;
        }
        let (aside, (name, stay)) = histories
            .iter()
            .filter(|it| it.first_oid == replacement.oid && !Arc::ptr_eq(it, history))
            .filter_map(|it| Some((*it, it.stays.first()?)))
            .find(|(_, (_, stay))| stay.begin.seq > seq)?;
        let index = self.all.len();
        let stays = history.stays.under_name(&replacement.name);
        let last = stays.into_iter().rfind(|it| it.begin.earliest <= seq)?;
        let old = Side { seq, stamp, ..Side::leaving(index, history, last) };
        let new = Side::entering(index, aside, stay);
        let swap = Swap::between(&[&old, &new], new.seq)?;
        if !old.is_whole() || !new.is_whole() || swap.columns.len() < old.table().columns.len() {
            return None;
        }
        let handover = (*name != replacement.name).then_some(index);
        if handover.is_some() {
            self.sides.extend([old, new]);
            self.all.push(Handover { name: name.to_string(), swap: Some(swap) });
        }
        let name = history.entry.present_name().to_string();
        Some(Candidate {
            since,
            stamp,
            name,
            handover,
            is_copy: false,
            missing: 0,
            examples: Vec::new(),
        })
    }
}
