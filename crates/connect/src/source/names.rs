//! Finds the tables that must join the source's own publication, because they have taken a recorded name.
//!
//! The source keeps the names in the publication's comment, where the event trigger reads them too. It does not take
//! them from the ledger: other members may write there, and must not choose which tables the source publishes.

use tokio_postgres::types::Type;

use super::Job;
use super::catalog::Described;
use super::database::Database;
use super::record::Table;
use crate::error::Result;

/// A condition on the table `c`, with the publication in place of `{name}`.
pub const TAKER: &str = include_str!("taker.sql");

/// Stores the present names of the published tables, and returns the other tables that have a stored name.
///
/// It leaves out the names of `transient` tables. A later migration may put an unrecorded table aside under the same
/// name, whose rows must not reach the ledger.
pub async fn watch(
    job: &Job<'_>,
    database: &Database,
    transient: &[&Table],
) -> Result<Vec<Described>> {
    let name = job.default_slot();
    if job.publication() != name {
        return Ok(Vec::new());
    }
    let aside = Vec::from_iter(transient.iter().map(|it| it.oid));
    let schemas = Vec::from_iter(transient.iter().map(|it| it.present_name().schema.as_str()));
    let tables = Vec::from_iter(transient.iter().map(|it| it.present_name().table.as_str()));
    let updates = database
        .query(
            include_str!("names.sql"),
            &[
                (&name, Type::TEXT),
                (&aside, Type::OID_ARRAY),
                (&schemas, Type::TEXT_ARRAY),
                (&tables, Type::TEXT_ARRAY),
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
