//! A snapshot of the database, and which events it contains.
//!
//! The WAL has transactions in the order of their commit records, but others see a transaction only later, when it has
//! left the list of running ones. So no place in the WAL separates the events of a snapshot from the others.

use std::collections::{BTreeMap, BTreeSet};

use tokio_postgres::types::{PgLsn, Type};

use crate::error::Result;
use crate::source::database::{Database, Described};
use crate::source::event::Origin;
use crate::source::record::{MESSAGE_PREFIX, TableName};

/// Bytes of WAL within which no transaction id of 32 bits repeats: each of 2^32 transactions writes more than 8.
const UNIQUE_IDS: u64 = 8 << 32;

/// An open transaction of the database.
#[derive(Default)]
pub struct Snapshot {
    /// Those of the requested tables that exist.
    pub tables: BTreeMap<TableName, Described>,
    /// A place in the WAL after the commits of all its transactions.
    pub end: u64,
    /// The last block that was final before the snapshot.
    settled: u64,
    /// The transactions from this one on had not ended.
    xmax: u32,
    /// The earlier ones that had not ended.
    running: BTreeSet<u32>,
}

/// Commits a message that makes an idle source write its position, and returns its place in the WAL. Afterwards every
/// snapshot's `xmax` is above the ids of all transactions that have committed before.
pub async fn mark(database: &Database) -> Result<u64> {
    // The message must reach the disk to be decoded, but no standby.
    database.run("set synchronous_commit = local").await?;
    let sql = "select pg_logical_emit_message(true, $1, ''::text)";
    Ok(database.one(sql, &[(&MESSAGE_PREFIX, Type::TEXT)]).await?.get::<_, PgLsn>(0).into())
}

impl Snapshot {
    /// Begins a transaction on `reader`. A [`mark`] must have followed the block `settled`.
    pub async fn take(
        database: &Database,
        reader: &Database,
        names: &[&TableName],
        settled: u64,
    ) -> Result<Self> {
        // TRUNCATE and ALTER TABLE ignore snapshots. The locks keep them out, and come first because LOCK takes no snapshot.
        let mut sql = "begin isolation level repeatable read read only".to_owned();
        for name in describe(reader, names).await?.keys() {
            sql += &format!("; lock table {} in access share mode", name.sql());
        }
        reader.run(&sql).await?;
        let ids = "select pg_snapshot_xmax(s)::text::int8, array(select pg_snapshot_xip(s)::text::int8) \
            from pg_current_snapshot() s";
        let ids = reader.one(ids, &[]).await?;
        // Events have the low 32 bits of an id.
        let running = ids.get::<_, Vec<i64>>(1).into_iter().map(|id| id as u32).collect();
        let (xmax, tables) = (ids.get::<_, i64>(0) as u32, describe(reader, names).await?);
        Ok(Self { tables, end: mark(database).await?, settled, xmax, running })
    }

    /// Whether the snapshot has, or should have, the change of an event in this block.
    pub fn contains(&self, origin: &Origin, block: u64) -> bool {
        let Some(id) = origin.tx_id else { return true };
        // A transaction that waits for a synchronous standby is on the ledger, and still runs.
        let runs = self.running.contains(&id) && self.end.saturating_sub(origin.lsn) < UNIQUE_IDS;
        let is_later = block > self.settled && id.wrapping_sub(self.xmax).cast_signed() >= 0;
        !runs && !is_later
    }
}

async fn describe(
    database: &Database,
    names: &[&TableName],
) -> Result<BTreeMap<TableName, Described>> {
    let (schemas, tables): (Vec<&str>, Vec<&str>) =
        names.iter().map(|name| (name.schema.as_str(), name.table.as_str())).unzip();
    let condition = "(n.nspname::text, c.relname::text) in (select * from unnest($1, $2))";
    let found = database
        .describe_all(condition, &[(&schemas, Type::TEXT_ARRAY), (&tables, Type::TEXT_ARRAY)])
        .await?;
    Ok(found.into_iter().map(|table| (table.name.clone(), table)).collect())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ids_are_compared_across_their_wraparound() {
        let (end, running) = (3 * UNIQUE_IDS, BTreeSet::from([u32::MAX - 1]));
        let snapshot = Snapshot { end, settled: 10, xmax: 5, running, ..Snapshot::default() };
        let contains = |id, lsn, block| {
            let (schema, table) = (String::new(), String::new());
            snapshot.contains(&Origin { schema, table, tx_id: Some(id), lsn, seq: 1 }, block)
        };
        assert!(contains(u32::MAX, end - 1, 11) && contains(4, end - 1, 11));
        assert!(!contains(5, end - 1, 11) && !contains(u32::MAX - 1, end - 1, 11));
        assert!(!contains(u32::MAX - 1, end - 1, 10), "it waits for a standby");
        assert!(contains(u32::MAX - 1, 1, 2), "an old transaction with the same low bits");
        assert!(contains(6, end + 1, 10), "a restore has lost it");
    }
}
