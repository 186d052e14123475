//! Finds the tables that must join the source's own publication, because they have taken a recorded name.
//!
//! The source keeps the names in the publication's comment, where the event trigger reads them too. It does not take
//! them from the ledger: other members may write there, and must not choose which tables the source publishes.
//!
//! All members read what the source publishes. So only a name of `--table` stays watched while no table has it: any
//! other one may have served a single migration, and its next table may be unrelated. An audit watches all names.

use std::collections::BTreeSet;

use tokio_postgres::types::Type;

use super::catalog::Described;
use super::database::Database;
use super::record::{Table, TableName};
use super::{Job, setup};
use crate::error::Result;

/// A condition on the table `c`, with the publication in place of `{name}`.
pub const TAKER: &str = include_str!("taker.sql");

/// The OID and the name by which applications reach a record's rows: those of its root, if it is a partition.
fn whole(record: &Table) -> (u32, &TableName) {
    match &record.root {
        Some(root) if !record.detached => (root.oid, &root.name),
        _ => (record.oid, record.present_name()),
    }
}

/// The tables that have made way for a successor. A later migration may put an unrecorded table aside under the same name.
fn put_aside<'a>(records: &[&'a Table]) -> BTreeSet<(u32, &'a TableName)> {
    let present = records.iter().filter(|it| !it.retired && !it.transient);
    let taken = BTreeSet::from_iter(present.map(|it| whole(it).1));
    let mut aside = BTreeSet::new();
    for &record in records {
        if record.transient {
            aside.insert((record.oid, record.present_name()));
        } else if !record.retired && record.former_names.iter().any(|name| taken.contains(name)) {
            aside.insert(whole(record));
        }
    }
    aside
}

/// Stores the names that the source watches, and returns the other tables that have a stored name.
pub async fn watch(
    job: &Job<'_>,
    database: &Database,
    records: &[&Table],
) -> Result<Vec<Described>> {
    let name = job.default_slot();
    if job.publication() != name {
        return Ok(Vec::new());
    }
    let aside = put_aside(records);
    let aside_oids = Vec::from_iter(aside.iter().map(|it| it.0));
    let schemas = Vec::from_iter(aside.iter().map(|it| it.1.schema.as_str()));
    let tables = Vec::from_iter(aside.iter().map(|it| it.1.table.as_str()));
    let chosen = setup::resolve(database, &job.tables).await?;
    let chosen = Vec::from_iter(chosen.into_iter().flat_map(|(_, oids)| oids));
    let updates = database
        .query(
            include_str!("names.sql"),
            &[
                (&name, Type::TEXT),
                (&aside_oids, Type::OID_ARRAY),
                (&schemas, Type::TEXT_ARRAY),
                (&tables, Type::TEXT_ARRAY),
                (&chosen, Type::OID_ARRAY),
            ],
        )
        .await?;
    for row in updates {
        let sql = format!("set local lock_timeout = '200ms'; {}", row.get::<_, &str>(0));
        if let Err(error) = database.attempt(&sql).await? {
            let why = error.as_db_error().map_or_else(|| error.to_string(), ToString::to_string);
            job.note(format!(
                "cannot store the tables' names in the publication: {why}; trying again"
            ));
        }
    }
    let sql = format!(
        "select array(select c.oid from pg_class c where relkind in ('r', 'p') and relpersistence = 'p' and {})",
        TAKER.replace("{name}", &name)
    );
    let oids: Vec<u32> = database.one(&sql, &[]).await?.get(0);
    if oids.is_empty() {
        return Ok(Vec::new());
    }
    database.describe(&oids).await
}
