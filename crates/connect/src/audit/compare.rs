//! Replays the events of each row, and compares each version with what the next event, snapshot or the table has.

use std::io;
use std::ops::Bound::{Excluded, Included};

use serde_json::Value;

use super::erasures::Erasures;
use super::history::Reset;
use super::records::{Record, Tag};
use super::scan::{Scanned, Subject};
use super::snapshot::Snapshot;
use super::sorter::Sorter;
use super::{Difference, Kind, Outcome, Stamp, Summary, Version};
use crate::source::event::{Event, Op, Row, is_same, unavailable};
use crate::source::hashes::Salt;

/// Adds all differences and the tables' summaries to `outcome`.
pub fn all(scanned: Scanned, snapshot: &Snapshot, outcome: &mut Outcome) -> io::Result<()> {
    let Scanned { mut subjects, keyed, mut keyless } = scanned;
    replay(keyed, Some(&mut keyless), &mut subjects, snapshot, outcome)?;
    replay(keyless, None, &mut subjects, snapshot, outcome)?;
    for Subject { name, rows, erased, erasures, unchecked, .. } in subjects.into_iter().flatten() {
        erasures.settle(&name, outcome);
        for (column, rows) in unchecked {
            let text = format!(
                "rows whose column {column:?} only the table or only the ledger has, as after ALTER TABLE: {rows}"
            );
            outcome.skip(&name, text);
        }
        outcome.tables.push(Summary { table: name, rows, erased });
    }
    outcome.tables.sort_by(|a, b| a.table.cmp(&b.table));
    Ok(())
}

/// Replays each key of a sorter. It passes the events of tables without keys on to `keyless`, if that is given.
fn replay(
    sorter: Sorter,
    mut keyless: Option<&mut Sorter>,
    subjects: &mut [Option<Subject>],
    snapshot: &Snapshot,
    outcome: &mut Outcome,
) -> io::Result<()> {
    let mut records = sorter.finish()?;
    let mut next = records.next().transpose()?;
    while let Some(first) = next.take() {
        let start = Record::read(&first)?;
        let Some(subject) = &mut subjects[start.table as usize] else {
            next = records.next().transpose()?;
            continue;
        };
        if let Some(keyless) = keyless.as_mut().filter(|_| subject.key.is_empty()) {
            by_content(&start, subject, keyless)?;
            next = records.next().transpose()?;
            continue;
        }
        let mut row = Replay { subject, snapshot, outcome, key: start.key, is: State::default() };
        row.take(&start)?;
        for bytes in records.by_ref() {
            let bytes = bytes?;
            let record = Record::read(&bytes)?;
            if (record.table, record.key) != (start.table, start.key) {
                next = Some(bytes);
                break;
            }
            row.take(&record)?;
        }
        row.finish();
    }
    Ok(())
}

/// Files an event of a table without a key under its rows' contents. An update deletes one row and inserts another.
fn by_content(record: &Record<'_>, subject: &Subject, keyless: &mut Sorter) -> io::Result<()> {
    let event = record.event()?;
    let op = if event.op == Op::Read { Op::Read } else { Op::Create };
    let deletion = Event { op: Op::Delete, after: None, ..event.clone() };
    for half in [deletion, Event { op, before: None, ..event }] {
        if let Some(row) = half.before.as_ref().or(half.after.as_ref()) {
            let (key, body) = (subject.identity(row), serde_json::to_vec(&half)?);
            Record { key: &key, body: &body, ..*record }.push(keyless)?;
        }
    }
    Ok(())
}

/// The records of one key.
struct Replay<'a> {
    subject: &'a mut Subject,
    snapshot: &'a Snapshot,
    outcome: &'a mut Outcome,
    key: &'a str,
    is: State,
}

/// Equal rows. A table with a key has at most one.
#[derive(Clone, Default)]
struct Recorded {
    count: u64,
    last: Option<Version>,
}

#[derive(Default)]
struct State {
    /// The key that the salt hides, and the salt.
    salt: Option<(String, Salt)>,
    /// That of the last event.
    seq: u64,
    recorded: Recorded,
    /// While the events of a further snapshot are read: the rows before it.
    before_snapshot: Option<(Recorded, Stamp)>,
    /// Whether the ledger has ever had a row under this key.
    has_existed: bool,
    /// Whether the key's first event is an update that is later than the snapshot.
    begins_later: bool,
    /// The rows of the database, and one of them.
    found: (u64, Option<Row>),
}

impl Replay<'_> {
    fn take(&mut self, record: &Record<'_>) -> io::Result<()> {
        match record.tag {
            Tag::Salt => self.is.salt = Some(record.salt()?),
            Tag::Event => {
                let event = record.event()?;
                if !self.subject.history.counts(record.seq, event.op) {
                    return Ok(());
                }
                if self.snapshot.contains(&event.source, record.stamp.block) {
                    self.apply(event, record.stamp);
                } else if self.is.seq == 0 && event.op == Op::Update {
                    self.is.begins_later = true;
                }
            }
            Tag::Row => {
                // Of several rows with one key, the report should show one that the ledger lacks.
                let (count, row) = std::mem::take(&mut self.is.found);
                let row = row.filter(|row| !self.changed(&self.is.recorded, row, true).is_empty());
                self.is.found = (count + 1, Some(row.map_or_else(|| record.row(), Ok)?));
            }
        }
        Ok(())
    }

    fn apply(&mut self, event: Event, stamp: Stamp) {
        let Event { op, before, after, source, .. } = event;
        self.pass(source.seq);
        if op != Op::Read {
            self.end_snapshot();
        }
        let (recorded, has_key) =
            (std::mem::take(&mut self.is.recorded), !self.subject.key.is_empty());
        match op {
            Op::Create if has_key => self.compare(&recorded, (0, None), Some(stamp)),
            Op::Update | Op::Delete if recorded.count == 0 => {
                self.unknown(op, &recorded, before.or(after.clone()), stamp);
            }
            Op::Update | Op::Delete => {
                self.compare(&recorded, (recorded.count, before), Some(stamp))
            }
            _ => {}
        }
        let count = match op {
            Op::Delete => recorded.count.saturating_sub(1),
            _ if has_key => 1,
            _ => recorded.count + 1,
        };
        self.is.has_existed |= count > 0;
        // If equal rows remain, their version is still the last one.
        let kept = recorded.last.filter(|_| after.is_none() && count > 0);
        self.is.recorded = Recorded { count, last: kept.or(Some(Version { stamp, row: after })) };
    }

    /// Applies the resets up to this `seq`. After the first one no row is left, so only the last one matters besides.
    fn pass(&mut self, seq: u64) {
        let after = std::mem::replace(&mut self.is.seq, seq);
        let mut resets = self.subject.history.resets.range((Excluded(after), Included(seq)));
        for reset in
            [resets.next(), resets.next_back()].map(|it| it.map(|it| *it.1)).into_iter().flatten()
        {
            self.end_snapshot();
            let recorded = std::mem::take(&mut self.is.recorded);
            if let Reset::Snapshot(stamp) = reset {
                self.is.before_snapshot = Some((recorded, stamp));
            }
        }
    }

    fn end_snapshot(&mut self) {
        if let Some((before, stamp)) = self.is.before_snapshot.take() {
            let Recorded { count, last } = self.is.recorded.clone();
            self.compare(&before, (count, last.and_then(|last| last.row)), Some(stamp));
        }
    }

    /// Reports an event that changes a row which the ledger lacks.
    fn unknown(&mut self, op: Op, recorded: &Recorded, row: Option<Row>, stamp: Stamp) {
        if !self.subject.is_salted || self.is.has_existed {
            return self.compare(recorded, (1, row), Some(stamp));
        }
        // It may continue an erased row. After a reset that row no longer counts.
        if self
            .subject
            .history
            .resets
            .range((Excluded(self.is.seq), Included(u64::MAX)))
            .next()
            .is_some()
        {
            return;
        }
        if self.outcome.accepts(Some(stamp)) {
            self.subject.erasures.accepted += 1;
        } else {
            let added =
                Difference { found: row, noticed: Some(stamp), ..self.difference(Kind::Added) };
            let Erasures { found, deleted, .. } = &mut self.subject.erasures;
            let rows = if op == Op::Delete { deleted } else { found };
            rows.add(added, self.outcome);
        }
    }

    fn finish(mut self) {
        self.pass(u64::MAX);
        self.end_snapshot();
        let (recorded, (count, found)) =
            (std::mem::take(&mut self.is.recorded), std::mem::take(&mut self.is.found));
        if self.subject.is_salted && self.is.salt.is_none() {
            self.subject.erased += u64::from(self.is.has_existed);
            if recorded.count > 0 {
                let Recorded { count, last } = recorded;
                let deleted =
                    Difference { count, recorded: last, ..self.difference(Kind::Deleted) };
                self.subject.erasures.recorded.add(deleted, self.outcome);
            }
        } else if self.subject.is_salted && self.is.begins_later && !self.is.has_existed {
            // At the time of the snapshot the row had no salt.
            if count > 0 {
                let added = Difference { count, found, ..self.difference(Kind::Added) };
                self.subject.erasures.found.add(added, self.outcome);
            }
        } else {
            if let (Some(old), Some(new)) = (self.row_of(&recorded), &found) {
                let lacks = |row: &Row, column: &String| row.get(column).is_none_or(is_unavailable);
                let dropped = old.keys().filter(|column| !new.contains_key(*column));
                for column in new.keys().filter(|column| lacks(old, column)).chain(dropped) {
                    *self.subject.unchecked.entry(column.clone()).or_default() += 1;
                }
            }
            self.compare(&recorded, (count, found), None);
        }
    }

    /// The recorded row, if it has columns to compare. Without a key, equal contents have brought the records together.
    fn row_of<'r>(&self, recorded: &'r Recorded) -> Option<&'r Row> {
        recorded.last.as_ref().filter(|_| !self.subject.key.is_empty())?.row.as_ref()
    }

    /// The columns that both rows have, with different values. `is_plain`: `found` is from the database.
    fn changed(&self, recorded: &Recorded, found: &Row, is_plain: bool) -> Vec<String> {
        let Some(old) = self.row_of(recorded) else { return Vec::new() };
        let hashed = self.is.salt.as_ref().filter(|_| is_plain).map(|(_, salt)| salt.row(found));
        let differs = |(column, new): &(&String, &Value)| {
            let known = old.get(*column).filter(|old| !is_unavailable(old) && !is_unavailable(new));
            known.is_some_and(|old| !is_same(old, new) && !is_same(new, old))
        };
        hashed.as_ref().unwrap_or(found).iter().filter(differs).map(|it| it.0.clone()).collect()
    }

    /// Reports if the rows that the database (`noticed` is `None`) or a block has found are not the recorded ones.
    fn compare(
        &mut self,
        recorded: &Recorded,
        (count, found): (u64, Option<Row>),
        noticed: Option<Stamp>,
    ) {
        let changed = found.as_ref().map(|found| self.changed(recorded, found, noticed.is_none()));
        let columns = changed.unwrap_or_default();
        let kind = match count.cmp(&recorded.count) {
            std::cmp::Ordering::Less => Kind::Deleted,
            std::cmp::Ordering::Greater => Kind::Added,
            std::cmp::Ordering::Equal if columns.is_empty() => return,
            std::cmp::Ordering::Equal => Kind::Changed,
        };
        let (count, recorded) = (count.abs_diff(recorded.count).max(1), recorded.last.clone());
        let found = found.filter(|_| kind != Kind::Deleted);
        let difference =
            Difference { count, columns, recorded, found, noticed, ..self.difference(kind) };
        self.outcome.differ(difference);
    }

    fn difference(&self, kind: Kind) -> Difference {
        self.subject.difference(self.is.salt.as_ref().map_or(self.key, |(key, _)| key), kind)
    }
}

fn is_unavailable(value: &Value) -> bool {
    value.is_object() && *value == unavailable()
}
