//! A snapshot of the database whose place among the transactions is known.

use super::database::Database;
use super::replication::{Replication, parse_lsn};
use crate::error::Result;

/// An open read-only transaction.
pub struct Snapshot {
    /// Its connection.
    pub database: Database,
    /// It sees exactly the transactions whose commit records begin before this place.
    pub lsn: u64,
}

/// Takes a snapshot on a further connection. That needs a free replication slot for a moment, and waits for the
/// transactions that are writing.
pub async fn begin(database: &Database) -> Result<Snapshot> {
    let (mut exporter, database) = (Replication::open(database).await?, database.another().await?);
    let slot = format!("quorate_snapshot_{:016x}", rand::random::<u64>());
    let create =
        format!("CREATE_REPLICATION_SLOT {slot} TEMPORARY LOGICAL pgoutput EXPORT_SNAPSHOT");
    let [_, lsn, name] = exporter.row(&create).await?;
    let name = name.replace('\'', "''");
    let import = format!("set transaction snapshot '{name}'");
    database.run(&format!("begin isolation level repeatable read read only; {import}")).await?;
    exporter.command(&format!("DROP_REPLICATION_SLOT {slot}")).await?;
    Ok(Snapshot { database, lsn: parse_lsn(&lsn)? })
}
