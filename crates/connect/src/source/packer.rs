//! Packs events into transactions of the ledger, each with the position after it.

use std::collections::HashSet;
use std::sync::Arc;

use quorate_crypto::hash::{Digest, sha256};
use serde_json::{Value, json};

use super::event::{Change, Row, Written, seq_key};
use super::ledger::{Line, Put};
use super::record::{Maps, Open, Position};
use crate::limits::{
    MAX_LINE_BYTES, MAX_LINE_WRITES, MAX_PIECE_BYTES, MAX_REMEMBERED_VALUES, MAX_ROW_BYTES,
};

/// A [`Position`] without its `run`.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct Mark {
    pub lsn: u64,
    pub seq: u64,
    pub open: Option<Open>,
}

/// What must be in one transaction of the ledger.
#[derive(Default)]
pub struct Step {
    /// Each event with its map.
    pub changes: Vec<(Arc<str>, Change)>,
    pub puts: Vec<Put>,
    /// The position after it.
    pub mark: Mark,
    pub ts_ms: i64,
    /// Whether the transaction of the ledger ends with it.
    pub is_last: bool,
}

/// Makes [`Line`]s of [`Step`]s.
pub struct Packer {
    values: Arc<str>,
    /// The hashes of long values whose pieces are written. An update repeats those that it has not changed.
    stored: HashSet<Digest>,
    /// Bytes that the node adds to each value.
    growth: usize,
    run: u32,
    count: u64,
    /// The text of the last line's position.
    written: Option<String>,
    mark: Mark,
    ts_ms: i64,
    puts: Vec<Put>,
    bytes: usize,
    /// The lines that are whole.
    pub lines: Vec<Line>,
}

impl Packer {
    /// `written` is the text of the ledger's position, and `mark` its content.
    pub fn new(maps: Maps<'_>, written: Option<String>, mark: Mark, growth: usize) -> Self {
        let (values, run) = (maps.values().into(), rand::random());
        let (puts, lines) = (Vec::new(), Vec::new());
        Self {
            values,
            stored: HashSet::new(),
            growth,
            run,
            count: 0,
            written,
            mark,
            ts_ms: 0,
            puts,
            bytes: 0,
            lines,
        }
    }

    /// The value of a key in the line that is not whole yet.
    pub fn get(&self, map: &str, key: &str) -> Option<&str> {
        let put = self.puts.iter().find(|put| put.key == key && *put.map == *map);
        put.and_then(|put| put.value.as_deref())
    }

    /// Forgets which long values the ledger has, because a sweep may delete their pieces.
    pub fn forget_values(&mut self) {
        self.stored.clear();
    }

    pub fn add(&mut self, Step { changes, mut puts, mark, ts_ms, is_last }: Step) {
        self.ts_ms = ts_ms;
        for (map, Change { key, mut event, beside, .. }) in changes {
            let key = key.unwrap_or_else(|| seq_key(event.source.seq));
            let mut put = Put::json(map, key, &Written { event: &event, beside: &beside });
            if put.value.as_ref().is_some_and(|value| value.len() > MAX_ROW_BYTES) {
                event.before.iter_mut().chain(&mut event.after).for_each(|row| self.shorten(row));
                put = Put::json(put.map, put.key, &Written { event: &event, beside: &beside });
            }
            puts.push(put);
        }
        self.append(puts);
        self.mark = mark;
        if is_last {
            self.end_line();
        }
    }

    fn append(&mut self, puts: Vec<Put>) {
        let bytes: usize = puts.iter().map(|put| put.bytes() + self.growth).sum();
        // A transaction of the ledger keeps only its last write to a key.
        let repeats = puts.iter().any(|put| self.get(&put.map, &put.key).is_some());
        let is_full =
            self.bytes + bytes > MAX_LINE_BYTES || self.puts.len() + puts.len() > MAX_LINE_WRITES;
        if repeats || (is_full && !self.puts.is_empty() && !puts.is_empty()) {
            self.end_line();
        }
        self.bytes += bytes;
        self.puts.extend(puts);
    }

    fn end_line(&mut self) {
        self.count += 1;
        let Mark { lsn, seq, open } = self.mark;
        let position = Position { lsn, seq, open, run: format!("{:08x}.{}", self.run, self.count) };
        let after = serde_json::to_string(&position).expect("it is JSON");
        let (before, puts) = (self.written.replace(after.clone()), std::mem::take(&mut self.puts));
        self.bytes = 0;
        self.lines.push(Line { puts, before, after, lsn, ts_ms: self.ts_ms });
    }

    /// Moves the longest texts into pieces until the row fits.
    fn shorten(&mut self, row: &mut Row) {
        let size = |value: &Value| value.to_string().len();
        let mut total: usize = row.iter().map(|(name, value)| name.len() + 4 + size(value)).sum();
        let mut values = Vec::from_iter(row.values_mut().map(|value| (size(value), value)));
        values.sort_by_key(|(size, _)| std::cmp::Reverse(*size));
        for (length, value) in values {
            // A reference has about 110 bytes.
            if total <= MAX_ROW_BYTES || length < 128 {
                break;
            }
            let Value::String(text) = &*value else { continue };
            let (hash, mut rest, mut pieces) = (sha256(text.as_bytes()), text.as_str(), 0);
            if self.stored.len() >= MAX_REMEMBERED_VALUES {
                self.stored.clear();
            }
            let is_new = self.stored.insert(hash);
            while !rest.is_empty() {
                let most = rest.len().min(MAX_PIECE_BYTES);
                let piece;
                (piece, rest) = (1..=most)
                    .rev()
                    .find_map(|at| rest.split_at_checked(at))
                    .expect("a character fits");
                let (map, key) = (Arc::clone(&self.values), format!("{hash}/{pieces:05}"));
                if is_new {
                    self.append(vec![Put { map, key, value: Some(piece.to_owned()) }]);
                }
                pieces += 1;
            }
            *value = json!({ "sha256": hash.to_string(), "bytes": text.len(), "pieces": pieces });
            total = total - length + size(value);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::source::event::{Event, Op, Origin, is_same};

    /// The lines of a transaction that commits between 10 and 20.
    fn packed(rows: &[(&str, &str)]) -> Vec<Line> {
        packed_with(0, rows)
    }

    fn packed_with(growth: usize, rows: &[(&str, &str)]) -> Vec<Line> {
        let mut packer = Packer::new(Maps("pg"), None, Mark::default(), growth);
        for (seq, (key, text)) in (1..).zip(rows) {
            let source =
                Origin { schema: "s".into(), table: "t".into(), tx_id: None, lsn: 10, seq };
            let after = Some(Row::from([("v".into(), (*text).into())]));
            let event = Event { before: None, after, op: Op::Create, ts_ms: 0, source };
            let (table, beside) = Default::default();
            let changes =
                vec![("pg:s.t".into(), Change { key: Some((*key).into()), event, table, beside })];
            let mark = Mark { lsn: 0, seq, open: Some(Open { lsn: 10, changes: seq }) };
            packer.add(Step { changes, mark, ..Step::default() });
        }
        let mark = Mark { lsn: 20, seq: rows.len() as u64, open: None };
        packer.add(Step { mark, is_last: true, ..Step::default() });
        packer.lines
    }

    fn position(line: &Line) -> Position {
        serde_json::from_str(&line.after).expect("a position")
    }

    #[test]
    fn a_row_that_changes_twice_begins_a_part_and_the_last_part_commits() {
        assert_eq!(packed(&[("a", "1"), ("b", "1")]).len(), 1);
        let lines = packed(&[("a", "1"), ("b", "1"), ("a", "2")]);
        let [first, last] = &lines[..] else { panic!("two parts") };
        assert_eq!((first.puts.len(), first.lsn, &first.before), (2, 0, &None));
        assert_eq!(position(first).open, Some(Open { lsn: 10, changes: 2 }));
        assert_eq!((last.lsn, position(last).open), (20, None));
        assert_eq!(last.before.as_ref(), Some(&first.after));
    }

    #[test]
    fn a_line_has_room_for_the_encryption_to_many_readers() {
        let lines = packed_with(MAX_LINE_BYTES / 3, &[("a", "1"), ("b", "1"), ("c", "1")]);
        assert_eq!(Vec::from_iter(lines.iter().map(|line| line.puts.len())), [2, 1]);
    }

    #[test]
    fn a_long_value_precedes_its_event_in_pieces_that_each_move_the_position() {
        let long = "€".repeat(300_000);
        let lines = packed(&[("a", &long)]);
        let puts = Vec::from_iter(lines.iter().flat_map(|line| &line.puts));
        let (event, pieces) = puts.split_last().expect("puts");
        assert_eq!(String::from_iter(pieces.iter().filter_map(|put| put.value.as_deref())), long);
        let event: Event =
            serde_json::from_str(event.value.as_deref().expect("a value")).expect("an event");
        let reference = &event.after.expect("a row")["v"];
        assert!(is_same(reference, &long.into()) && !is_same(reference, &"€".into()));
        assert_eq!(reference["pieces"], pieces.len());
        for (line, next) in lines.iter().zip(&lines[1..]) {
            assert!(line.puts.iter().map(Put::bytes).sum::<usize>() <= MAX_LINE_BYTES);
            assert_eq!(position(line).seq, 0);
            assert_ne!(line.after, next.after);
        }
    }
}
