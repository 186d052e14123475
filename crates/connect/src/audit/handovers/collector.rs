//! Watches the replay of one key, and takes the versions of its row that leave or enter in a handover.

use std::collections::BTreeMap;
use std::io;
use std::ops::Bound::{Excluded, Included};

use super::passage::{Cell, Passage, Way, contents};
use super::{Handovers, Side};
use crate::audit::Stamp;
use crate::audit::compare::Recorded;
use crate::audit::records::{Record, Tag};
use crate::audit::scan::Subject;
use crate::audit::sorter::Sorter;
use crate::limits::MAX_WAITING_VERSIONS;
use crate::source::event::{Event, Op, Row, is_unavailable};

/// What the events of the key have meant for one side so far.
struct Watch<'a> {
    index: usize,
    side: &'a Side,
    /// Whether the collector has yet to take the rows that the side has at its `seq`.
    is_due: bool,
    /// The inserts between the beginning of the stay and that `seq`.
    filled: u64,
}

/// The passages of one key.
pub struct Collector<'a> {
    handovers: &'a Handovers,
    sorter: &'a mut Sorter,
    watches: Vec<Watch<'a>>,
    /// The key in clear; `None` if its salt is deleted.
    key: Option<String>,
    salt: Option<Vec<u8>>,
    /// The `seq` of the last event.
    seq: u64,
    /// The `seq` of the last insert.
    inserted: u64,
    /// They wait for the row of the database, which reveals hashed values.
    waiting: Vec<(Passage, Stamp)>,
}

impl<'a> Collector<'a> {
    /// Begins with the key of this record.
    pub fn new(
        handovers: &'a Handovers,
        sorter: &'a mut Sorter,
        subject: &Subject,
        first: &Record<'_>,
    ) -> io::Result<Self> {
        let sides = handovers.by_era.get(&first.table).into_iter().flatten();
        let watches = Vec::from_iter(sides.map(|&index| {
            let side = &handovers.sides[index];
            Watch { index, side, is_due: subject.span.seqs.contains(&side.last_seq()), filled: 0 }
        }));
        let (key, salt) = if first.tag == Tag::Salt && !watches.is_empty() {
            serde_json::from_slice(first.body)?
        } else {
            ((!subject.has_hashes).then(|| first.key.to_owned()), None)
        };
        Ok(Self { handovers, sorter, watches, key, salt, seq: 0, inserted: 0, waiting: Vec::new() })
    }

    /// Takes the next event, and the rows that the earlier events have left.
    pub fn event(
        &mut self,
        subject: &Subject,
        recorded: &Recorded,
        event: &Event,
        stamp: Stamp,
    ) -> io::Result<()> {
        let seq = event.source.seq;
        // A row of a snapshot shows the table as it was when the snapshot began.
        let snapshot = subject.span.resets.range(..=seq).next_back().map_or(0, |it| *it.0);
        self.reach(
            subject,
            recorded,
            if event.op == Op::Read { snapshot } else { seq.saturating_add(1) },
        );
        let layout = subject.history.layouts.at(seq);
        let mut watches = std::mem::take(&mut self.watches);
        for watch in watches.iter_mut().filter(|it| !it.side.is_leaving) {
            let Side { stay, .. } = watch.side;
            let (way, row) = match event.op {
                _ if !(stay.begin.earliest..stay.until()).contains(&seq) => continue,
                Op::Create if seq < watch.side.seq => {
                    watch.filled += 1;
                    continue;
                }
                Op::Create => (Way::Inserted, &event.after),
                // The first copy comes too late for this row, so only the event can show how it has come.
                Op::Update | Op::Delete if watch.is_due && recorded.count == 0 => {
                    watch.is_due = !subject.has_key;
                    (Way::Brought, &event.before)
                }
                _ => continue,
            };
            let cells = self.cells(subject, row.as_ref(), layout, layout);
            let salt = self.salt.clone();
            let passage = Passage { side: watch.index, way, count: 1, seq, key: None, cells, salt };
            self.waiting.push((passage, stamp));
        }
        self.watches = watches;
        self.seq = seq;
        if event.op == Op::Create {
            self.inserted = seq;
        }
        if self.waiting.len() >= MAX_WAITING_VERSIONS {
            self.flush(subject, None)?;
        }
        Ok(())
    }

    /// Takes the rows that all events have left, and the row of the database.
    pub fn finish(
        &mut self,
        subject: &Subject,
        recorded: &Recorded,
        present: Option<&Row>,
    ) -> io::Result<()> {
        self.reach(subject, recorded, u64::MAX);
        self.flush(subject, present)
    }

    /// Takes the recorded rows for each side whose `seq` precedes `next`.
    fn reach(&mut self, subject: &Subject, recorded: &Recorded, next: u64) {
        let mut watches = std::mem::take(&mut self.watches);
        for watch in watches.iter_mut().filter(|it| it.is_due) {
            let side = watch.side;
            if side.seq >= next && next < u64::MAX {
                continue;
            }
            watch.is_due = false;
            let since = (Excluded(self.seq), Included(side.last_seq().max(self.seq)));
            let is_reset = subject.span.resets.range(since).next().is_some();
            let Some(version) = recorded.last.as_ref().filter(|_| !is_reset) else { continue };
            let filled = watch.filled.min(recorded.count);
            let (way, seq) =
                if side.is_leaving { (Way::Left, self.inserted) } else { (Way::Brought, side.seq) };
            for (way, count) in [(way, recorded.count - filled), (Way::Filled, filled)] {
                if count > 0 {
                    let layout = side.layout().max(recorded.layout);
                    let cells = self.cells(subject, version.row.as_ref(), recorded.layout, layout);
                    let salt = self.salt.clone();
                    let passage =
                        Passage { side: watch.index, way, count, seq, key: None, cells, salt };
                    self.waiting.push((passage, version.stamp));
                }
            }
        }
        self.watches = watches;
    }

    /// The values of a row of the layout `from`, in the columns of the layout `to`.
    fn cells(
        &self,
        subject: &Subject,
        row: Option<&Row>,
        from: usize,
        to: usize,
    ) -> BTreeMap<String, Cell> {
        let layouts = &subject.history.layouts;
        // A short row without a key is itself the key of its salt.
        let whole = self.key.as_ref().filter(|_| subject.has_hashes && !subject.has_key);
        let whole = whole.and_then(|key| serde_json::from_str::<Row>(key).ok());
        let mut cells = BTreeMap::new();
        for column in &layouts.table(to).columns {
            let origin = layouts.origin(column, from, to);
            let value = row.and_then(|it| origin.value(it)).filter(|it| !is_unavailable(it));
            let (clear, hash) = match &whole {
                Some(whole) => (Some(whole.get(column.id()).cloned().unwrap_or_default()), None),
                None if subject.has_hashes && !origin.is_added => (None, value.cloned()),
                None => (value.cloned(), None),
            };
            cells.insert(column.name.clone(), Cell { column: column.clone(), clear, hash });
        }
        cells
    }

    /// Files the waiting passages under what identifies their rows in the handover.
    fn flush(&mut self, subject: &Subject, present: Option<&Row>) -> io::Result<()> {
        let table = subject.history.layouts.table(subject.span.layout);
        for (mut passage, stamp) in std::mem::take(&mut self.waiting) {
            if let Some(present) = present.filter(|_| subject.has_hashes) {
                let by_id = present.iter().map(|it| (table.id_of(it.0).to_owned(), it.1.clone()));
                passage.reveal(&by_id.collect());
            }
            let handover = self.handovers.sides[passage.side].handover;
            let identity = self.identify(subject, &mut passage);
            // This order of the tags lets the pairing read the rows that have left first.
            let tag = match identity {
                None => Tag::Salt,
                Some(_) if passage.way == Way::Left => Tag::Event,
                Some(_) => Tag::Row,
            };
            let table = u32::try_from(handover).map_err(io::Error::other)?;
            let key = &identity.unwrap_or_default();
            let body = &serde_json::to_vec(&passage)?;
            Record { table, key, tag, seq: passage.seq, stamp, body }.push(self.sorter)?;
        }
        Ok(())
    }

    /// What identifies a row in its handover, if the audit knows that. Sets the passage's key.
    fn identify(&self, subject: &Subject, passage: &mut Passage) -> Option<String> {
        let side = &self.handovers.sides[passage.side];
        let swap = self.handovers.all[side.handover].swap.as_ref();
        let identity = match swap {
            Some(swap) => passage.identity(swap, &subject.long_values).or_else(|| {
                self.key.clone().filter(|_| subject.has_key && side.table().key == swap.key)
            }),
            None if !subject.has_key && passage.cells.values().all(|it| it.clear.is_some()) => {
                Some(contents(&passage.row()))
            }
            None => self.key.clone(),
        };
        let has_key = swap.map_or(subject.has_key, |it| !it.key.is_empty());
        passage.key = identity.clone().filter(|_| has_key);
        identity
    }
}
