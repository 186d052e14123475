//! Reads the rows of a snapshot into the sorters, under the keys that the ledger has for them.

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::pin::pin;

use futures::{Stream, TryStreamExt as _};
use quorate_crypto::hash::{Hasher, sha256};
use serde_json::Value;
use tokio_postgres::types::Type;

use super::erasures::Erasures;
use super::history::History;
use super::records::{Record, Tag};
use super::snapshot::Snapshot;
use super::sorter::Sorter;
use super::{Audit, Difference, Kind, Outcome, ProblemKind, Result};
use crate::SinkError;
use crate::error::within;
use crate::postgres::session::SERVER;
use crate::source::database::{Database, Described};
use crate::source::event::{Row, row_key};
use crate::source::hashes::{self, Salt, WHOLE_ROW, content_key};

/// A table under comparison.
pub struct Subject {
    pub name: String,
    pub history: History,
    /// The columns of its key; empty if it has none.
    pub key: Vec<String>,
    /// Without a key, the columns that identify a row.
    common: BTreeSet<String>,
    /// Whether its rows are compared by their salted hashes.
    pub is_salted: bool,
    pub rows: u64,
    pub erased: u64,
    pub erasures: Erasures,
    /// For each column, the rows in which only one side has it.
    pub unchecked: BTreeMap<String, u64>,
}

/// Everything to compare.
pub struct Scanned {
    /// By their indexes; `None` for those that are not compared.
    pub subjects: Vec<Option<Subject>>,
    /// All events, and the rows and salts of tables with keys.
    pub keyed: Sorter,
    /// The rows and salts of the other tables.
    pub keyless: Sorter,
}

impl Subject {
    fn new(
        history: History,
        found: Option<&Described>,
        hashes: bool,
        outcome: &mut Outcome,
    ) -> Self {
        let name = history.name.to_string();
        let mut key = history.key.clone().unwrap_or_default();
        let (mut common, mut is_salted) = (history.common.clone(), hashes);
        if let Some(found) = found {
            let columns = BTreeSet::from_iter(found.columns.iter().map(|it| it.name.clone()));
            // The source learns of a renamed column only with the table's next event.
            if found.key.len() == key.len() && !key.iter().all(|column| columns.contains(column)) {
                key.clone_from(&found.key);
            }
            if key.is_empty() && (history.has_varied || columns != common) {
                // One hash covers the whole row, so no part of it can be compared.
                common.retain(|column| !hashes && columns.contains(column));
                is_salted = false;
                let text = format!(
                    "the table has no key and its columns have changed, so only the number of rows and the columns \
                     {:?} are compared",
                    Vec::from_iter(&common)
                );
                outcome.skip(&name, text);
            }
        } else {
            let text = "the database has no such table";
            outcome.object(ProblemKind::TableMissing, Some(name.clone()), None, text);
        }
        let (erasures, unchecked) = Default::default();
        Self { name, history, key, common, is_salted, rows: 0, erased: 0, erasures, unchecked }
    }

    /// What identifies a row of a table without a key, on the ledger and, unless it is salted, in the database.
    pub fn identity(&self, row: &Row) -> String {
        if self.is_salted {
            return row.get(WHOLE_ROW).and_then(Value::as_str).unwrap_or_default().to_owned();
        }
        let add = |hasher: Hasher, column| {
            let value = row.get(column).unwrap_or(&Value::Null);
            // An event may have only the hash of a long text.
            let text = match (value, value.get("sha256").and_then(Value::as_str)) {
                (Value::String(text), _) => sha256(text.as_bytes()).to_string(),
                (_, Some(hash)) => hash.to_owned(),
                _ => value.to_string(),
            };
            hasher.field(text.as_bytes())
        };
        self.common.iter().fold(Hasher::new("quorate.audit.row"), add).finish().to_string()
    }

    /// A difference of one row, without its versions.
    pub fn difference(&self, key: &str, kind: Kind) -> Difference {
        Difference {
            table: self.name.clone(),
            key: (self.is_salted || !self.key.is_empty()).then(|| key.to_owned()),
            kind,
            count: 1,
            columns: Vec::new(),
            recorded: None,
            found: None,
            noticed: None,
        }
    }
}

/// Reads all tables on `reader`. `salts` is another connection if the ledger has hashes: a row's salt is younger than the row.
pub async fn all(
    audit: &Audit<'_>,
    (reader, salts): (&Database, Option<&Database>),
    snapshot: &Snapshot,
    tables: Vec<Option<History>>,
    events: Sorter,
    outcome: &mut Outcome,
) -> Result<Scanned> {
    let subjects = tables.into_iter().map(|history| {
        let found = snapshot.tables.get(&history.as_ref()?.name);
        Some(Subject::new(history?, found, salts.is_some(), outcome))
    });
    let mut scanned =
        Scanned { subjects: subjects.collect(), keyed: events, keyless: Sorter::default() };
    let (mut unsalted, mut indexes) = (Sorter::default(), BTreeMap::new());
    for (index, subject) in (0..).zip(&mut scanned.subjects) {
        let Some(subject) = subject else { continue };
        if subject.is_salted {
            indexes.insert(subject.name.clone(), index);
        }
        let Some(table) = snapshot.tables.get(&subject.history.name) else { continue };
        (audit.progress)(format!("reading {}", subject.name));
        each(audit, reader.rows(table).await?, |row| {
            // Only a row whose constraints were dropped lacks its key. It matches no event.
            let keyed = || row_key(&subject.key, &row).unwrap_or_else(|| "%null".to_owned());
            let (key, sorter) = match (subject.key.is_empty(), subject.is_salted) {
                (false, false) => (keyed(), &mut scanned.keyed),
                (false, true) => (keyed(), &mut unsalted),
                (true, false) => (subject.identity(&row), &mut scanned.keyless),
                (true, true) => (content_key(&row), &mut unsalted),
            };
            subject.rows += 1;
            Record::new(index, &key, Tag::Row, &serde_json::to_vec(&row)?).push(sorter)
        })
        .await?;
    }
    relatives(reader, snapshot, outcome).await?;
    if let Some(database) = salts {
        (audit.progress)("reading the salts".to_owned());
        let stored = hashes::stored(database, (&audit.name, &audit.group), None).await?;
        each(audit, stored, |stored| {
            let Some(index) = indexes.get(&stored.table) else { return Ok(()) };
            let body = serde_json::to_vec(&(&stored.key, stored.salt))?;
            Record::new(*index, &stored.key, Tag::Salt, &body).push(&mut unsalted)
        })
        .await?;
        scanned.join(unsalted, outcome)?;
    }
    Ok(scanned)
}

async fn each<T>(
    audit: &Audit<'_>,
    items: impl Stream<Item = Result<T, SinkError>>,
    mut take: impl FnMut(T) -> io::Result<()>,
) -> Result<()> {
    let mut items = pin!(items);
    while let Some(item) = within(SERVER, audit.timeout, items.try_next()).await?? {
        take(item)?;
    }
    Ok(())
}

/// Names the unrecorded tables whose rows a query shows together with recorded ones: children, and sibling partitions.
async fn relatives(reader: &Database, snapshot: &Snapshot, outcome: &mut Outcome) -> Result<()> {
    let oids = Vec::from_iter(snapshot.tables.values().map(|table| table.oid));
    let sql = "with recursive family (oid, is_covered) as (\
            select coalesce(pg_partition_root(o)::oid, o), coalesce(pg_partition_root(o)::oid, o) = o \
                and pg_partition_root(o) is not null from unnest($1) o \
            union select inhrelid, is_covered or (inhrelid = any($1) and pg_partition_root(inhrelid) is not null) \
                from pg_inherits join family on inhparent = family.oid) \
        select distinct c.oid::regclass::text from family join pg_class c using (oid) \
        where not is_covered and c.oid <> all($1) and c.relkind <> 'p' order by 1";
    for row in reader.query(sql, &[(&oids, Type::OID_ARRAY)]).await? {
        let text =
            "the table is not recorded, but queries show its rows with those of a recorded one";
        outcome.skip(row.get(0), text.to_owned());
    }
    Ok(())
}

impl Scanned {
    /// Moves rows and salts from their keys to the hashes of these.
    fn join(&mut self, unsalted: Sorter, outcome: &Outcome) -> io::Result<()> {
        let mut last: Option<(u32, String, Salt)> = None;
        for bytes in unsalted.finish()? {
            let bytes = bytes?;
            let record = Record::read(&bytes)?;
            let Some(subject) = &mut self.subjects[record.table as usize] else { continue };
            if record.tag == Tag::Salt {
                let (key, salt) = record.salt()?;
                last = Some((record.table, key, salt));
            }
            match last.as_ref().filter(|it| it.0 == record.table && it.1 == record.key) {
                Some((_, key, salt)) => {
                    let sorter =
                        if subject.key.is_empty() { &mut self.keyless } else { &mut self.keyed };
                    Record { key: &salt.key(&subject.name, key), ..record }.push(sorter)?;
                }
                None => {
                    let (found, added) =
                        (record.row()?, subject.difference(record.key, Kind::Added));
                    subject.erasures.found.add(Difference { found: Some(found), ..added }, outcome);
                }
            }
        }
        Ok(())
    }
}
