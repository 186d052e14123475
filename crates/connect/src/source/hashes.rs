//! `--hashes`: replaces the keys and values of events by salted hashes, and keeps the salts in the database.
//!
//! Each row has one salt for its whole life. So an audit can compare the versions of a row without their contents,
//! and deleting one salt erases them all.

use std::collections::{BTreeSet, HashMap};

use futures::{Stream, TryStreamExt as _};
use quorate_crypto::hash::{Digest, Hasher, sha256};
use quorate_crypto::mac::MacKey;
use quorate_ledger::state::MAX_KEY;
use serde_json::json;
use tokio_postgres::error::SqlState;
use tokio_postgres::types::Type;

use super::database::{Database, Parameter, sort};
use super::event::{Change, Op, Row, unavailable};
use crate::error::{Result, lasting, passing, within};
use crate::postgres::session::SERVER;

/// The only field of a hashed row of a table without a key. No column can have this name.
pub const WHOLE_ROW: &str = "";

const TABLE: &str = "create table if not exists quorate.salts (source text, relation text, key text, \
    salt bytea not null check (length(salt) = 32), primary key (relation, key, source))";

/// The secret of one row.
#[derive(Clone, Debug)]
pub struct Salt(MacKey);

impl Salt {
    /// The salt with these bytes.
    #[must_use]
    pub fn new(bytes: &[u8]) -> Self {
        Self(MacKey::new(bytes))
    }

    fn hash(&self, domain: &str, name: &str, text: &str) -> String {
        let fields = Hasher::new(domain).field(name.as_bytes()).field(text.as_bytes());
        Digest(self.0.tag(fields.finish().as_bytes())).to_string()
    }

    /// What the ledger has in place of a key of this table.
    #[must_use]
    pub fn key(&self, table: &str, key: &str) -> String {
        self.hash("quorate.source.key.v1", table, key)
    }

    /// What the ledger has in place of a value of this column.
    #[must_use]
    pub fn value(&self, column: &str, value: &serde_json::Value) -> String {
        self.hash("quorate.source.value.v1", column, &value.to_string())
    }

    /// What the ledger has in place of a row of a table with a key.
    #[must_use]
    pub fn row(&self, row: &Row) -> Row {
        let hidden = |(column, value): (&String, &serde_json::Value)| {
            let is_known = *value != unavailable();
            (
                column.clone(),
                if is_known { self.value(column, value).into() } else { value.clone() },
            )
        };
        row.iter().map(hidden).collect()
    }
}

/// The key under which a row of a table without a key has its salt: its JSON, or the hash of a long one.
#[must_use]
pub fn content_key(row: &Row) -> String {
    let text = json!(row).to_string();
    if text.len() > MAX_KEY { format!("%#{}", sha256(text.as_bytes())) } else { text }
}

/// The column `source` of a source's salts.
fn source_of(name: &str, group: &str) -> String {
    format!("{group}/{name}")
}

/// The text of a table's name, and the key of a row.
type Place = (String, String);

/// The salts of one source.
pub struct Hashes {
    database: Database,
    source: String,
}

impl Hashes {
    /// Opens a connection of its own, and creates the table of salts if there is none.
    pub async fn open(database: &Database, name: &str, group: &str) -> Result<Self> {
        let database = database.another().await?;
        let durable = "select set_config('synchronous_commit', 'on', false) \
            where current_setting('synchronous_commit') = 'off'; \
            set default_transaction_isolation = 'read committed'";
        database.run(durable).await?;
        let found = "select to_regnamespace('quorate') is not null, quote_ident(current_user), \
            exists (select from pg_tables where schemaname = 'quorate' and tablename = 'salts')";
        let found = database.one(found, &[]).await?;
        let (has_schema, role, has_table): (bool, &str, bool) =
            (found.get(0), found.get(1), found.get(2));
        // `if not exists` demands the right to create, also if there is nothing to do.
        let mut sql = String::from(if has_schema { "" } else { "create schema quorate; " });
        sql += if has_table { "" } else { TABLE };
        sql += "; insert into quorate.salts select * from quorate.salts where false";
        if let Err(error) =
            within(SERVER, database.limit, database.client.batch_execute(&sql)).await?
        {
            let raced =
                [SqlState::UNIQUE_VIOLATION, SqlState::DUPLICATE_SCHEMA, SqlState::DUPLICATE_TABLE];
            return Err(match error.code() {
                Some(&SqlState::INSUFFICIENT_PRIVILEGE) => lasting(
                    "--hashes keeps its salts in the table quorate.salts, which this role cannot use",
                    format!(
                        "an administrator runs: create schema if not exists quorate; {TABLE}; grant usage on schema \
                         quorate to {role}; grant select, insert on quorate.salts to {role};"
                    ),
                ),
                Some(code) if raced.contains(code) => {
                    passing("another source is creating the table quorate.salts")
                }
                _ => sort(error),
            });
        }
        Ok(Self { database, source: source_of(name, group) })
    }

    /// Replaces keys and rows by their hashes. All salts that it has used for new rows are durable when it returns.
    pub async fn conceal(&mut self, changes: &mut [&mut Change]) -> Result<()> {
        let (mut all, mut kept) = (BTreeSet::new(), BTreeSet::new());
        for change in changes.iter() {
            let [before, after] = places(change);
            kept.extend(after.clone());
            all.extend(before.into_iter().chain(after));
        }
        let mut salts = self.read(&all).await?;
        kept.retain(|place| !salts.contains_key(place));
        if !kept.is_empty() {
            self.create(&kept).await?;
            // Another source may have been first.
            salts.extend(self.read(&kept).await?);
        }
        // A deleted row without a salt has been erased. Storing a new salt would bring its key back.
        let salt_of = |place: &Place| {
            salts.get(place).cloned().unwrap_or_else(|| Salt::new(&rand::random::<[u8; 32]>()))
        };
        for change in changes {
            let (places, is_keyless) = (places(change), change.key.is_none());
            let rows = [&mut change.event.before, &mut change.event.after];
            if is_keyless {
                for (row, place) in rows.into_iter().zip(places) {
                    let hash = place.map(|place| salt_of(&place).key(&place.0, &place.1));
                    *row = hash.map(|hash| Row::from([(WHOLE_ROW.to_owned(), hash.into())]));
                }
            } else if let Some(place) = places.iter().flatten().next() {
                let salt = salt_of(place);
                rows.into_iter().flatten().for_each(|row| *row = salt.row(row));
                change.key = Some(salt.key(&place.0, &place.1));
            }
        }
        Ok(())
    }

    async fn read(&self, places: &BTreeSet<Place>) -> Result<HashMap<Place, Salt>> {
        let (tables, keys) = columns(places);
        // The limit keeps the planner from a join that scans all salts.
        let sql = "select w.relation, w.key, salt from unnest($2, $3) w (relation, key), lateral (select salt from \
            quorate.salts s where (s.relation, s.key, source) = (w.relation, w.key, $1) limit 1) s";
        let parameters: [Parameter<'_>; 3] =
            [(&self.source, Type::TEXT), (&tables, Type::TEXT_ARRAY), (&keys, Type::TEXT_ARRAY)];
        let rows = self.database.query(sql, &parameters).await?;
        Ok(rows.iter().map(|row| ((row.get(0), row.get(1)), Salt::new(row.get(2)))).collect())
    }

    /// Inserts in the order of the set, so that two sources cannot deadlock.
    async fn create(&self, places: &BTreeSet<Place>) -> Result<()> {
        let (tables, keys) = columns(places);
        let salts = Vec::from_iter(places.iter().map(|_| rand::random::<[u8; 32]>().to_vec()));
        let sql = "insert into quorate.salts (source, relation, key, salt) select $1, * from unnest($2, $3, $4) \
            on conflict do nothing";
        let parameters: [Parameter<'_>; 4] = [
            (&self.source, Type::TEXT),
            (&tables, Type::TEXT_ARRAY),
            (&keys, Type::TEXT_ARRAY),
            (&salts, Type::BYTEA_ARRAY),
        ];
        self.database.query(sql, &parameters).await.map(drop)
    }
}

fn columns(places: &BTreeSet<Place>) -> (Vec<&str>, Vec<&str>) {
    places.iter().map(|(table, key)| (table.as_str(), key.as_str())).unzip()
}

/// Where the salts of a change's old and new row are.
fn places(change: &Change) -> [Option<Place>; 2] {
    let (event, table) = (&change.event, change.event.source.name().to_string());
    let Some(key) = &change.key else {
        return [&event.before, &event.after]
            .map(|row| row.as_ref().map(|row| (table.clone(), content_key(row))));
    };
    let place = Some((table, key.clone()));
    match event.op {
        Op::Truncate => [None, None],
        Op::Delete => [place, None],
        Op::Read | Op::Create | Op::Update => [None, place],
    }
}

/// A row of `quorate.salts`.
pub struct Stored {
    /// The text of the table's name.
    pub table: String,
    /// The row's key, or its [`content_key`].
    pub key: String,
    /// The bytes of the [`Salt`].
    pub salt: Vec<u8>,
}

/// The salts of a source, in any order and in bounded memory: all, or only that of one table and key.
pub async fn stored(
    database: &Database,
    (name, group): (&str, &str),
    only: Option<(&str, &str)>,
) -> Result<impl Stream<Item = Result<Stored>> + use<>> {
    let sql = "select relation::text, key::text, salt::bytea from quorate.salts where source = $1 \
        and salt is not null and ($2 is null or (relation, key) = ($2, $3))";
    let (source, (table, key)) = (source_of(name, group), only.unzip());
    let parameters: [Parameter<'_>; 3] =
        [(&source, Type::TEXT), (&table, Type::TEXT), (&key, Type::TEXT)];
    let rows = database.client.query_typed_raw(sql, parameters).await.map_err(|error| {
        match error.code() {
            Some(&SqlState::INSUFFICIENT_PRIVILEGE | &SqlState::UNDEFINED_TABLE) => lasting(
                "the ledger has only hashes, and this role cannot read their salts in quorate.salts",
                "an administrator runs: grant usage on schema quorate to ROLE; grant select on quorate.salts to ROLE;",
            ),
            _ => sort(error),
        }
    })?;
    let stored = |row: tokio_postgres::Row| -> Result<Stored, tokio_postgres::Error> {
        Ok(Stored { table: row.try_get(0)?, key: row.try_get(1)?, salt: row.try_get(2)? })
    };
    Ok(rows.and_then(move |row| std::future::ready(stored(row))).map_err(sort))
}
