//! Turns the stream's messages, snapshots and changes of the publication into events, gaps and states of tables.

use std::collections::{BTreeMap, HashMap};
use std::sync::Arc;

use super::database::Described;
use super::event::{self, Change, Event, Op, Origin, Row, TRUNCATE_KEY, row_key, seq_key};
use super::hashes::Hashes;
use super::ledger::{Ledger, Put, parse};
use super::packer::{Mark, Packer, Step};
use super::pgoutput::{Cell, Message, Old, Relation};
use super::record::{
    Gap, MESSAGE_PREFIX, Maps, Open, POSITIONS, Position, Reason, Table, TableName, TableState,
};
use super::replication::unexpected;
use super::setup::{OWN_SCHEMA, Published};
use super::{Job, now_ms};
use crate::error::{Result, lasting};
use crate::limits::{MAX_LINE_BYTES, MAX_PENDING_STEPS};

/// The transaction that the stream is in.
struct Transaction {
    lsn: u64,
    xid: u32,
    ts_ms: i64,
    /// Its changes so far, and how many of them an earlier connection has recorded.
    changes: u64,
    recorded: u64,
}

/// The state of a source as of its last step.
pub struct Recorder<'a> {
    job: &'a Job<'a>,
    ledger: &'a Ledger<'a>,
    pub hashes: Option<Hashes>,
    packer: Packer,
    pending: Vec<Step>,
    pending_bytes: usize,
    pub mark: Mark,
    pub tables: BTreeMap<TableName, Table>,
    /// Each table of the stream, with its map.
    relations: HashMap<u32, Arc<(Relation, Arc<str>)>>,
    transaction: Option<Transaction>,
    /// The stream has had every transaction before this place. It is after the mark while the tables are idle.
    pub reached: u64,
    /// Whether a message has asked for the position.
    pub is_asked: bool,
    /// The keys of the publication's tables, for those that the stream shows first.
    keys: BTreeMap<TableName, Vec<String>>,
}

impl<'a> Recorder<'a> {
    /// Reads the state from the ledger. If that is outdated, the condition of the first line fails.
    pub async fn load(job: &'a Job<'a>, ledger: &'a Ledger<'a>) -> Result<Self> {
        let (maps, written) = (Maps(&job.name), ledger.position().await?);
        let position = written.as_ref().map(|text| parse(POSITIONS, text.as_bytes()));
        let mark =
            position.transpose()?.map(|Position { lsn, seq, open, .. }| Mark { lsn, seq, open });
        let mark = mark.unwrap_or_default();
        // The source counts on from these, and no database or record reaches 2^63.
        if [mark.seq, mark.open.map_or(0, |open| open.lsn)]
            .iter()
            .any(|n| i64::try_from(*n).is_err())
        {
            let hint = "somebody else writes to this map; choose another --name";
            return Err(lasting(
                format!("the position in the map {POSITIONS} is not that of a source"),
                hint,
            ));
        }
        let tables: Vec<Table> = ledger.list(&maps.tables()).await?;
        Ok(Self {
            job,
            ledger,
            hashes: None,
            packer: Packer::new(maps, written, mark, ledger.terms.growth),
            pending: Vec::new(),
            pending_bytes: 0,
            mark,
            tables: tables.into_iter().map(|table| (table.name.clone(), table)).collect(),
            relations: HashMap::new(),
            transaction: None,
            reached: mark.lsn,
            is_asked: false,
            keys: BTreeMap::new(),
        })
    }

    fn maps(&self) -> Maps<'a> {
        Maps(&self.job.name)
    }

    fn step(&mut self, changes: Vec<(Arc<str>, Change)>, puts: Vec<Put>, is_last: bool) {
        let ts_ms = self.transaction.as_ref().map_or_else(now_ms, |it| it.ts_ms);
        self.pending.push(Step { changes, puts, mark: self.mark, ts_ms, is_last });
    }

    /// Whether it is time for [`Self::flush`], although more messages have arrived.
    pub fn is_full(&self) -> bool {
        self.pending.len() >= MAX_PENDING_STEPS || self.pending_bytes >= MAX_LINE_BYTES
    }

    /// Whether the stream is between two transactions.
    pub const fn is_between(&self) -> bool {
        self.transaction.is_none() && self.mark.open.is_none()
    }

    /// Queues the lines that the steps so far make whole.
    pub async fn flush(&mut self) -> Result<()> {
        let mut steps = std::mem::take(&mut self.pending);
        self.pending_bytes = 0;
        if let Some(hashes) = &mut self.hashes {
            let changes = steps.iter_mut().flat_map(|step| &mut step.changes);
            let mut changes = Vec::from_iter(changes.map(|(_, change)| change));
            if !changes.is_empty() {
                hashes.conceal(&mut changes).await?;
            }
        }
        let events: usize = steps.iter().map(|step| step.changes.len()).sum();
        metrics::counter!("quorate_source_events_total", &self.job.labels())
            .increment(events as u64);
        for step in steps {
            self.packer.add(step);
            for line in std::mem::take(&mut self.packer.lines) {
                self.ledger.push(line).await;
            }
        }
        // The sender shares this task.
        tokio::task::yield_now().await;
        Ok(())
    }

    /// Ends a transaction of the ledger with these writes, and moves the position as far as the stream has come.
    pub fn commit(&mut self, puts: Vec<Put>) {
        if self.is_between() {
            self.mark.lsn = self.reached;
        }
        self.step(Vec::new(), puts, true);
    }

    /// Goes on at another place, without the transactions between.
    pub const fn jump(&mut self, lsn: u64) {
        (self.mark.lsn, self.mark.open, self.reached) = (lsn, None, lsn);
    }

    /// The write that records a gap. It must be in the next step.
    pub fn gap(&mut self, reason: Reason, table: Option<&TableName>, to_lsn: Option<u64>) -> Put {
        self.mark.seq += 1;
        let (seq, table) = (self.mark.seq, table.map(ToString::to_string));
        self.job.note(format!("a gap in {}: {reason}", table.as_deref().unwrap_or("all tables")));
        metrics::counter!("quorate_source_gaps_total", &self.job.labels()).increment(1);
        let gap = Gap { seq, reason, table, from_lsn: self.mark.lsn, to_lsn, ts_ms: now_ms() };
        metrics::gauge!("quorate_source_last_gap_timestamp_seconds", &self.job.labels())
            .set(gap.ts_ms as f64 / 1000.0);
        Put::json(self.maps().gaps(), seq_key(seq), &gap)
    }

    /// The write that records a table's state. It must be in the next step.
    fn store(&mut self, table: Table) -> Put {
        let put = Put::json(self.maps().tables(), table.name.to_string(), &table);
        self.tables.insert(table.name.clone(), table);
        put
    }

    fn change_table(&mut self, table: Table, gap: Option<Reason>) {
        if self.tables.get(&table.name) != Some(&table) {
            let mut puts = Vec::from_iter(gap.map(|why| self.gap(why, Some(&table.name), None)));
            puts.push(self.store(table));
            self.step(Vec::new(), puts, true);
        }
    }

    /// Marks the tables as left that the last comparison has not found; before the first one, all.
    pub fn leave(&mut self, gap: Option<Reason>) {
        let has_left =
            |it: &&Table| it.state != TableState::Left && !self.keys.contains_key(&it.name);
        for mut table in Vec::from_iter(self.tables.values().filter(has_left).cloned()) {
            if table.state == TableState::Copying {
                table.since = 0;
            }
            self.change_table(Table { state: TableState::Left, ..table }, gap);
        }
    }

    /// Records how the publication differs from the recorded tables. With `again` each needs a new snapshot.
    pub fn reconcile(&mut self, published: &[Published], again: bool) {
        self.keys =
            published.iter().map(|it| (it.table.name.clone(), it.table.key.clone())).collect();
        self.leave(Some(Reason::TableLeft));
        for Published { table: Described { name, key, columns, .. }, membership } in published {
            let mut table = self
                .tables
                .get(name)
                .cloned()
                .unwrap_or_else(|| Table { columns: columns.clone(), ..unrecorded(name, key) });
            let gap = match table.state {
                TableState::Copying => None,
                _ if again => Some(Reason::SnapshotAgain),
                _ if table.key != *key => Some(Reason::KeyChanged),
                _ => (table.membership != *membership).then_some(Reason::PublicationChanged),
            };
            let is_whole = table.state != TableState::Copying && table.since > 0;
            let stays = is_whole && matches!(gap, None | Some(Reason::PublicationChanged));
            table.state = if stays { TableState::Recorded } else { TableState::Copying };
            (table.key, table.membership) = (key.clone(), membership.clone());
            self.change_table(table, gap);
        }
    }

    /// The tables that need a snapshot.
    pub fn uncopied(&self) -> impl Iterator<Item = &TableName> {
        self.tables.values().filter(|it| it.state == TableState::Copying).map(|it| &it.name)
    }

    /// Begins the snapshot of a table, which replaces its earlier events. Returns its map.
    pub fn begin_copy(&mut self, Described { name, key, columns, .. }: &Described) -> Arc<str> {
        let (key, columns, since) = (key.clone(), columns.clone(), self.mark.seq + 1);
        let put = self.store(Table { key, columns, since, ..self.tables[name].clone() });
        self.commit(vec![put]);
        self.maps().rows(name).into()
    }

    /// Records a row of the snapshot at `lsn`.
    pub fn copy(&mut self, map: &Arc<str>, table: &Described, (lsn, ts_ms): (u64, i64), row: Row) {
        self.pending_bytes += row.values().map(|it| it.as_str().map_or(8, str::len)).sum::<usize>();
        let key = row_key(&table.key, &row);
        let source = self.origin(&table.name, None, lsn);
        let event = Event { before: None, after: Some(row), op: Op::Read, ts_ms, source };
        self.step(vec![(Arc::clone(map), Change { key, event })], Vec::new(), false);
    }

    /// Records that the snapshot of a table is whole.
    pub fn end_copy(&mut self, name: &TableName) {
        self.change_table(Table { state: TableState::Recorded, ..self.tables[name].clone() }, None);
    }

    fn origin(&mut self, name: &TableName, tx_id: Option<u32>, lsn: u64) -> Origin {
        self.mark.seq += 1;
        let TableName { schema, table } = name.clone();
        Origin { schema, table, tx_id, lsn, seq: self.mark.seq }
    }

    /// Takes the next message of the stream, which has so many bytes.
    pub async fn take(&mut self, message: Message<'_>, bytes: usize) -> Result<()> {
        self.pending_bytes += bytes;
        match message {
            Message::Keepalive { lsn } if self.is_between() => self.reached = self.reached.max(lsn),
            Message::Begin { lsn, ts_ms, xid } => {
                let recorded = match self.mark.open {
                    _ if lsn < self.mark.lsn => u64::MAX,
                    None => 0,
                    Some(open) if lsn == open.lsn => open.changes,
                    // The transactions before the open one were empty.
                    Some(open) if lsn < open.lsn => u64::MAX,
                    Some(open) => {
                        let gap = self.gap(Reason::Diverged, None, Some(lsn));
                        self.jump(open.lsn);
                        self.commit(vec![gap]);
                        0
                    }
                };
                self.transaction = Some(Transaction { lsn, xid, ts_ms, changes: 0, recorded });
            }
            Message::Commit { end } => {
                let lsn = self.transaction.as_ref().map(|it| it.lsn);
                if self.mark.open.is_some_and(|open| Some(open.lsn) == lsn) {
                    self.jump(end);
                    self.step(Vec::new(), Vec::new(), true);
                }
                self.transaction = None;
                if self.is_between() {
                    self.reached = self.reached.max(end);
                }
            }
            Message::Relation { oid, relation } => {
                let map = self.maps().rows(&relation.name).into();
                self.relations.insert(oid, Arc::new((relation, map)));
            }
            Message::Row { oid, is_insert, old, new } => {
                let op = match new {
                    _ if is_insert => Op::Create,
                    Some(_) => Op::Update,
                    None => Op::Delete,
                };
                self.change(oid, op, old, new).await?;
            }
            Message::Truncate { oids } => {
                for oid in oids {
                    self.change(oid, Op::Truncate, None, None).await?;
                }
            }
            Message::Emitted { is_transactional, prefix } => {
                self.is_asked |= is_transactional && prefix == MESSAGE_PREFIX.as_bytes();
            }
            Message::Keepalive { .. } | Message::Name => {}
        }
        Ok(())
    }

    async fn change(
        &mut self,
        oid: u32,
        op: Op,
        old: Option<Old<'_>>,
        new: Option<Vec<Cell<'_>>>,
    ) -> Result<()> {
        let (Some(transaction), Some(known)) = (&mut self.transaction, self.relations.get(&oid))
        else {
            return Err(unexpected("a change without its transaction or table"));
        };
        let known = Arc::clone(known);
        let (relation @ Relation { name, columns, .. }, map) = &*known;
        transaction.changes += 1;
        let Transaction { lsn, xid, ts_ms, changes, recorded } = *transaction;
        if changes <= recorded || name.schema == OWN_SCHEMA {
            return Ok(());
        }
        let mut lengths = old.iter().map(|old| &old.cells).chain(&new).map(Vec::len);
        if lengths.any(|length| length != columns.len()) {
            return Err(unexpected(format!("a row that does not have the columns of {name}")));
        }
        let mut altered = match self.tables.get(name) {
            Some(table) if table.columns == *columns => None,
            Some(table) => Some(Table { columns: columns.clone(), ..table.clone() }),
            None => {
                let key = self.keys.get(name).cloned().unwrap_or_else(|| identity(relation));
                Some(Table { columns: columns.clone(), ..unrecorded(name, &key) })
            }
        };
        let table = altered.as_ref().unwrap_or_else(|| &self.tables[name]);
        let (key, since, state) = (table.key.clone(), table.since, table.state);

        let is_whole = old.as_ref().is_some_and(|old| old.is_whole);
        let before = old.map(|old| {
            let cells = columns.iter().zip(old.cells).zip(&relation.identity);
            row_of(cells.filter(|(_, is_key)| is_whole || **is_key).map(|(cell, _)| cell))
        });
        let mut after = new.map(|cells| row_of(columns.iter().zip(cells)));
        let old_key = before.as_ref().or(after.as_ref()).and_then(|row| row_key(&key, row));
        if let Some(after) = after.as_mut().filter(|row| row.len() < columns.len()) {
            let last = match &old_key {
                Some(key) if !is_whole && self.hashes.is_none() => {
                    self.last_row(map, key, since).await?
                }
                _ => None,
            };
            for column in columns {
                after.entry(column.name.clone()).or_insert_with(|| {
                    let known = before.iter().chain(&last).find_map(|row| row.get(&column.name));
                    known.cloned().unwrap_or_else(event::unavailable)
                });
            }
        }
        let new_key = after.as_ref().map_or_else(|| old_key.clone(), |row| row_key(&key, row));
        let lacks_key = !key.is_empty() && op != Op::Truncate && old_key.is_none();
        let events = match op {
            Op::Truncate => vec![(Some(TRUNCATE_KEY.to_owned()), op, None, None)],
            Op::Update if old_key != new_key => {
                vec![(old_key, Op::Delete, before, None), (new_key, Op::Create, None, after)]
            }
            Op::Update => vec![(new_key, op, before.filter(|_| is_whole), after)],
            _ => vec![(new_key, op, before, after)],
        };

        let mut puts = Vec::new();
        if lacks_key && state == TableState::Recorded {
            puts.push(self.gap(Reason::KeyChanged, Some(name), None));
            altered.get_or_insert_with(|| self.tables[name].clone()).state = TableState::Copying;
        }
        if op == Op::Truncate {
            altered.get_or_insert_with(|| self.tables[name].clone()).since = self.mark.seq + 1;
        }
        puts.extend(altered.map(|table| self.store(table)));
        let mut made = Vec::new();
        for (key, op, before, after) in events {
            let source = self.origin(name, Some(xid), lsn);
            let event = Event { before, after, op, ts_ms, source };
            made.push((Arc::clone(map), Change { key, event }));
        }
        self.mark.open = Some(Open { lsn, changes });
        self.step(made, puts, false);
        Ok(())
    }

    /// The row as its last event has it.
    async fn last_row(&mut self, map: &str, key: &str, since: u64) -> Result<Option<Row>> {
        self.flush().await?;
        let last: Option<Event> = match self.packer.get(map, key) {
            Some(value) => Some(parse(map, value.as_bytes())?),
            None => self.ledger.get(map, key).await?,
        };
        Ok(last.filter(|event| event.source.seq >= since).and_then(|event| event.after))
    }
}

/// A table of which the ledger has nothing yet.
fn unrecorded(name: &TableName, key: &[String]) -> Table {
    let (name, key, state) = (name.clone(), key.to_vec(), TableState::Copying);
    Table { name, key, columns: Vec::new(), since: 0, state, membership: String::new() }
}

/// The key of a table as far as the stream shows it: `REPLICA IDENTITY FULL` marks all columns.
fn identity(relation: &Relation) -> Vec<String> {
    let is_key = relation.identity.contains(&false);
    let marked = relation.columns.iter().zip(&relation.identity).filter(|(_, it)| is_key && **it);
    marked.map(|(column, _)| column.name.clone()).collect()
}

/// A row without its unchanged large values.
fn row_of<'a>(cells: impl Iterator<Item = (&'a super::record::Column, Cell<'a>)>) -> Row {
    let mut row = Row::new();
    for (column, cell) in cells {
        if let Cell::Text(text) = cell {
            row.insert(column.name.clone(), event::value(column.type_oid, text));
        }
    }
    row
}
