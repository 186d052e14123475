//! Reads a source's maps from verified blocks, and hands their events to a sorter.

use std::collections::BTreeMap;
use std::time::Duration;

use quorate_client::KvApi;
use quorate_client::group::{self, Group, Options};
use quorate_client::stream::data::{self, Write};
use quorate_client::stream::{EventKind, FollowError, Follower, Selection};
use quorate_ledger::anchor::AnchorKind;
use quorate_ledger::seed::Seed;
use tokio::time::{Instant, timeout_at};
use tokio_postgres::types::PgLsn;

use super::history::{History, Reset};
use super::records::{Record, Tag};
use super::sorter::Sorter;
use super::{Audit, Error, Outcome, ProblemKind, Result, Stamp};
use crate::source::event::{Event, Op};
use crate::source::reader::PRIVATE;
use crate::source::record::{
    ABOUT_KEY, About, Gap, Maps, POSITIONS, Position, Table, TableName, TableState, VERSION,
};

/// The ledger up to the end of a block.
pub struct Ledger<'a> {
    audit: &'a Audit<'a>,
    follower: Follower<'a>,
    outcome: Outcome,
    about: Option<About>,
    position: Option<Position>,
    tables: Vec<History>,
    indexes: BTreeMap<TableName, u32>,
    events: Sorter,
    /// Rises with each gap, and with each sign of a snapshot by the source.
    copies: u64,
    block: Block,
}

/// What the block that is being read has written so far.
#[derive(Default)]
struct Block {
    stamp: Stamp,
    /// The position's `seq` before the block.
    after: u64,
    /// Those of its events and gaps.
    seqs: Vec<u64>,
    entries: Vec<Table>,
}

impl<'a> Ledger<'a> {
    /// Reads all blocks that are final now.
    pub async fn read(audit: &'a Audit<'a>) -> Result<Self> {
        let mut outcome =
            Outcome { accept: audit.accept, limit: audit.limit, ..Outcome::default() };
        let head = head(audit, &mut outcome).await?;
        // A mistyped number would accept whatever is found until the ledger reaches it.
        if audit.accept > head {
            return Err(Error::Unfit {
                message: format!(
                    "--accept {} is after the ledger's last block, {head}",
                    audit.accept
                ),
                hint: "give the block that an earlier audit has printed",
            });
        }
        let seed = audit.seed.as_deref().map(Seed::parse_verified).transpose();
        let selection = Selection {
            kinds: vec![EventKind::Write, EventKind::Block],
            seed: seed.map_err(group::Error::Seed)?,
            anchor: outcome.anchor,
            allow_takeover: audit.allow_takeover,
            without_state: true,
            ..Selection::default()
        };
        let mut ledger = Self {
            audit,
            follower: Follower::new(audit.api, &audit.group, "genesis".into(), &selection).await?,
            outcome,
            about: None,
            position: None,
            tables: Vec::new(),
            indexes: BTreeMap::new(),
            events: Sorter::default(),
            copies: 0,
            block: Block::default(),
        };
        while ledger.block() < head {
            (audit.progress)(format!("reading block {} of {head}", ledger.block() + 1));
            if !ledger.next_block(Instant::now() + audit.timeout).await? {
                let (next, seconds) = (ledger.block() + 1, audit.timeout.as_secs());
                return Err(Error::Stream(FollowError::Interrupted(format!(
                    "the ledger has {head} blocks, but the node has not sent block {next} within {seconds} s"
                ))));
            }
        }
        Ok(ledger)
    }

    /// The last block that was read.
    pub const fn block(&self) -> u64 {
        self.outcome.block
    }

    pub const fn copies(&self) -> u64 {
        self.copies
    }

    pub fn about(&self) -> Result<About> {
        let (message, hint) = match &self.about {
            Some(about) if about.version == VERSION => return Ok(about.clone()),
            Some(about) => (
                format!("the source writes version {} of its format", about.version),
                "audit with the release that runs the source",
            ),
            None => (
                format!("the group has no source named {:?}", self.audit.name),
                "start one with `quorate source postgres`, or give its --name",
            ),
        };
        Err(Error::Unfit { message, hint })
    }

    /// The tables that the audit compares.
    pub fn tables(&self) -> Vec<&TableName> {
        let compared = self.tables.iter().filter(|table| is_compared(table, &self.outcome));
        compared.map(|table| &table.name).collect()
    }

    fn lsn(&self) -> u64 {
        self.position.as_ref().map_or(0, |position| position.lsn)
    }

    /// Objects unless the position precedes a mark that the database has written after the last block.
    pub fn require_before(&mut self, mark: u64) {
        if self.lsn() > mark {
            let (lsn, mark) = (PgLsn::from(self.lsn()), PgLsn::from(mark));
            let text = format!(
                "the ledger has the WAL up to {lsn}, but that of the database ends at {mark}: it is an old copy"
            );
            self.outcome.object(ProblemKind::DatabaseBehind, None, None, text);
        }
    }

    /// Reads on until the ledger has all transactions before this place in the WAL, and only whole snapshots.
    pub async fn reach(&mut self, lsn: u64) -> Result<()> {
        let place = |it: &Self| it.position.as_ref().map(|position| (position.lsn, position.seq));
        let is_copying = |table: &History| table.is(TableState::Copying);
        let mut deadline = Instant::now() + self.audit.timeout;
        while self.lsn() < lsn || self.tables.iter().any(is_copying) {
            let (before, lag) = (place(self), lsn.saturating_sub(self.lsn()));
            (self.audit.progress)(format!("waiting for the source, {lag} bytes of WAL behind"));
            if !self.next_block(deadline).await? {
                return Err(Error::Behind(format!(
                    "the source is down, or the node hides its blocks: the ledger is {lag} bytes of WAL behind the \
                     database, and has not moved for {} s",
                    self.audit.timeout.as_secs()
                )));
            }
            if place(self) != before {
                deadline = Instant::now() + self.audit.timeout;
            }
        }
        Ok(())
    }

    /// What the ledger alone has shown, the tables by their indexes if they are compared, and the events.
    pub fn finish(self) -> (Outcome, Vec<Option<History>>, Sorter) {
        let Self { mut outcome, tables, events, .. } = self;
        for History { name, state, .. } in &tables {
            if let Some((TableState::Left, stamp)) = state {
                let text =
                    "the table is not in the publication, so the ledger gets none of its changes";
                outcome.object(ProblemKind::TableLeft, Some(name.to_string()), Some(*stamp), text);
            }
        }
        let tables = tables.into_iter().map(|table| is_compared(&table, &outcome).then_some(table));
        let tables = tables.collect();
        (outcome, tables, events)
    }

    /// Reads one block; `false` if its end has not come in time.
    async fn next_block(&mut self, deadline: Instant) -> Result<bool> {
        let note = self.audit.note;
        let retrying = |error: &FollowError, _: &str| note(format!("{error}; trying again"));
        loop {
            let next = timeout_at(deadline, self.follower.next_reconnecting(retrying)).await;
            let Some(event) = next.ok().transpose()?.flatten() else { return Ok(false) };
            let block = event.offset.map_or(0, |offset| offset.block);
            match event.kind {
                EventKind::Write => self.write(event.read().unwrap_or_default(), block)?,
                EventKind::Block => {
                    self.end(block);
                    return Ok(true);
                }
                EventKind::Missing => {
                    let data::Gap { first, last } = event.read().unwrap_or_default();
                    return Err(Error::Unfit {
                        message: format!("the node lacks the blocks {first} to {last}"),
                        hint: "an audit reads every block: name a node with the whole ledger with --api URL",
                    });
                }
                _ => {}
            }
        }
    }

    fn write(&mut self, write: Write, block: u64) -> Result<()> {
        let (name, map) = (self.audit.name.as_str(), write.map.as_str());
        let is_position = map == POSITIONS && write.key.as_deref() == Some(name);
        let is_own = map.strip_prefix(name).is_some_and(|rest| rest.starts_with(':'));
        if !is_position && !is_own {
            return Ok(());
        }
        if write.unreadable {
            return Err(Error::Unfit {
                message: format!(
                    "the audit cannot decrypt a value of the map {map:?} in block {block}"
                ),
                hint: PRIVATE,
            });
        }
        let origin = write.origin.unwrap_or_default();
        let time = origin.time.and_then(|time| time.parse().ok()).unwrap_or_default();
        self.block.stamp = Stamp { block, time };
        let understood = match (&write.key, &write.value) {
            _ if map == Maps(name).values() => true,
            (Some(key), Some(value)) => self.take(map, key, value)?,
            _ => false,
        };
        if !understood {
            let (key, sender) = (write.key.unwrap_or_default(), origin.sender.unwrap_or_default());
            self.foreign(format!(
                "the key {key:?} of the map {map:?} has a write by {sender} that no source makes"
            ));
        }
        Ok(())
    }

    fn foreign(&mut self, text: String) {
        self.outcome.object(ProblemKind::ForeignWrite, None, Some(self.block.stamp), text);
    }

    /// Takes a value of one of the source's maps; `false` if it does not have the source's format.
    fn take(&mut self, map: &str, key: &str, value: &str) -> Result<bool> {
        let (maps, stamp) = (Maps(&self.audit.name), self.block.stamp);
        if map == POSITIONS {
            return Ok(serde_json::from_str(value).map(|it| self.position = Some(it)).is_ok());
        } else if map == maps.source() {
            let about = serde_json::from_str(value).ok().filter(|_| key == ABOUT_KEY);
            return Ok(about.map(|about| self.about = Some(about)).is_some());
        } else if map == maps.tables() {
            return Ok(serde_json::from_str(value).map(|it| self.block.entries.push(it)).is_ok());
        } else if map == maps.gaps() {
            let Ok(Gap { seq, reason, table, .. }) = serde_json::from_str(value) else {
                return Ok(false);
            };
            self.block.seqs.push(seq);
            self.copies += 1;
            let text = format!("changes may be missing: {reason}");
            self.outcome.object(ProblemKind::Gap, table, Some(stamp), text);
            return Ok(true);
        }
        let Ok(Event { op, source, after, .. }) = serde_json::from_str(value) else {
            return Ok(false);
        };
        let (name, seq) = (source.name(), source.seq);
        if map != maps.rows(&name) || after.is_none() != matches!(op, Op::Delete | Op::Truncate) {
            return Ok(false);
        }
        let table = self.index(name);
        self.block.seqs.push(seq);
        self.copies += u64::from(op == Op::Read);
        if op == Op::Truncate {
            self.tables[table as usize].resets.insert(seq, Reset::Truncate);
        } else {
            let record = Record { table, key, tag: Tag::Event, seq, stamp, body: value.as_bytes() };
            record.push(&mut self.events)?;
        }
        Ok(true)
    }

    fn index(&mut self, name: TableName) -> u32 {
        *self.indexes.entry(name).or_insert_with_key(|name| {
            self.tables.push(History::new(name.clone()));
            self.copies += 1;
            self.tables.len() as u32 - 1
        })
    }

    fn end(&mut self, block: u64) {
        for entry in std::mem::take(&mut self.block.entries) {
            self.copies += u64::from(entry.state == TableState::Copying);
            let table = self.index(entry.name.clone());
            self.tables[table as usize].note(entry, self.block.stamp);
        }
        // A member that may write to the maps could otherwise slip in an event that passes for an old one.
        let (after, last) = (self.block.after, self.position.as_ref().map_or(0, |it| it.seq));
        self.block.seqs.sort_unstable();
        if last < after || !self.block.seqs.iter().copied().eq((after..last).map(|seq| seq + 1)) {
            self.foreign(
                "the events of this block are not those that the position counts".to_owned(),
            );
        }
        self.block.seqs.clear();
        (self.block.after, self.outcome.block) = (last, block);
        for warning in self.follower.new_warnings().iter().map(ToString::to_string) {
            if !self.outcome.warnings.contains(&warning) {
                self.outcome.warnings.push(warning);
            }
        }
    }
}

/// Whether the table has a whole snapshot, and a record whose end the auditor has not accepted.
fn is_compared(table: &History, outcome: &Outcome) -> bool {
    let has_ended = |(state, stamp)| state == TableState::Left && outcome.accepts(Some(stamp));
    table.key.is_some() && !table.state.is_some_and(has_ended)
}

/// The ledger's last block. `outcome` gets what the blocks rest on, and the anchor of that block.
async fn head(audit: &Audit<'_>, outcome: &mut Outcome) -> Result<u64> {
    let Some(trusted) = audit.seed.clone().or(audit.anchor.map(|anchor| anchor.to_string())) else {
        outcome
            .warnings
            .push("without --anchor the audit takes the node's word for the ledger".into());
        let last = KvApi::new(audit.api.clone(), Some(&audit.group)).commit().await;
        return last.map_err(FollowError::Api)?.parse().map_err(|_| FollowError::Unsigned.into());
    };
    let open = |max_age| {
        let (anchor, allow_takeover) = (audit.anchor, audit.allow_takeover);
        let options = Options { anchor, allow_takeover, max_age, ..Options::default() };
        Group::open(audit.api.clone(), &trusted, options)
    };
    let mut group = open(None)?;
    let mut proved = group.get(POSITIONS, &audit.name).await?;
    let kind = group.anchor().map(|anchor| anchor.kind);
    if matches!(kind, Some(AnchorKind::History | AnchorKind::BeforeHistory)) {
        group = open(Some(Duration::ZERO))?;
        proved = group.get(POSITIONS, &audit.name).await?;
    } else {
        let warning = "before block format 5 a node can hide the latest blocks, and so a restore of the database";
        outcome.warnings.push(warning.into());
    }
    outcome.warnings.extend(proved.standing.rests_on.iter().map(ToString::to_string));
    outcome.warnings.extend(proved.standing.takeovers.iter().map(|taken| {
        format!("the owners have ended view {} without all of its producers", taken.view)
    }));
    (outcome.verified, outcome.anchor) = (true, group.anchor());
    Ok(proved.position.block)
}
