//! Checks the database's settings and the role's rights, and keeps the publication and the slot.

use std::collections::BTreeMap;

use tokio_postgres::error::SqlState;
use tokio_postgres::types::Type;

use super::Job;
use super::database::{Database, Described, sort};
use super::record::{About, quoted};
use super::replication::parse_lsn;
use crate::error::{Result, SinkError, lasting, passing};

/// The schema of sinks and salts. A source that recorded it would record its own output.
pub const OWN_SCHEMA: &str = "quorate";
/// The oldest `server_version_num` whose `pgoutput` sends logical messages.
const OLDEST_VERSION: i32 = 140_000;

/// A table of the publication.
pub struct Published {
    pub table: Described,
    /// See [`super::record::Table::membership`].
    pub membership: String,
}

/// The state of a replication slot.
pub struct Slot {
    /// The server sends no transaction before this place again.
    pub confirmed: u64,
    pub is_lost: bool,
    pub is_active: bool,
    /// Bytes of WAL that it keeps on the server's disk, and that lie after `confirmed`.
    pub retained: f64,
    pub behind: f64,
}

async fn version(database: &Database) -> Result<i32> {
    Ok(database.one("select current_setting('server_version_num')::int", &[]).await?.get(0))
}

/// The tables of a publication; none if it does not exist.
pub async fn published(database: &Database, publication: &str) -> Result<Vec<Published>> {
    // A row of these catalogs gets a new OID when its table or schema returns, and a new `xmin` when the publication is
    // altered or a partition is attached again.
    let schemas = match version(database).await? {
        ..150_000 => "null",
        _ => {
            "(select min(s.oid) from pg_publication_namespace s join pg_class c on c.relnamespace = s.pnnspid \
              where s.pnpubid = p.oid and c.oid = t.relid)"
        }
    };
    let sql = format!(
        "select t.relid, concat_ws('.', t.relid, p.oid, p.xmin, {schemas}, \
         (select min(oid) from pg_publication_rel where prpubid = p.oid and prrelid = any(line)), \
         (select sum(xmin::text::int8) from pg_inherits where inhrelid = any(line))) \
         from pg_publication p, pg_get_publication_tables(p.pubname::text) t, \
         lateral (select array(select pg_partition_ancestors(t.relid)::oid) || t.relid) as a(line) where p.pubname = $1"
    );
    let rows = database.query(&sql, &[(&publication, Type::TEXT)]).await?;
    let mut found: BTreeMap<u32, String> =
        rows.iter().map(|row| (row.get(0), row.get(1))).collect();
    let tables = describe(database, &Vec::from_iter(found.keys().copied())).await?;
    let with = |table: Described| Some(Published { membership: found.remove(&table.oid)?, table });
    Ok(tables.into_iter().filter(|it| it.name.schema != OWN_SCHEMA).filter_map(with).collect())
}

async fn describe(database: &Database, oids: &[u32]) -> Result<Vec<Described>> {
    database.describe_all("c.oid = any($1)", &[(&oids, Type::OID_ARRAY)]).await
}

/// The tables of `--table`, found by the role's own search path.
async fn chosen(job: &Job<'_>, database: &Database) -> Result<Vec<Described>> {
    let mut oids = Vec::new();
    database.run("set search_path to default").await?;
    for name in &job.tables {
        // `to_regclass` would need the right to use the schema, which the role may still lack.
        let sql = "select c.oid from pg_class c join pg_namespace n on n.oid = relnamespace, parse_ident($1) as parts \
            where relpersistence = 'p' and (array[nspname, relname] = parts::name[] \
            or array[relname] = parts::name[] and pg_table_is_visible(c.oid))";
        let found = match database.query(sql, &[(name, Type::TEXT)]).await {
            // The text is no name.
            Err(SinkError::Lasting(_)) => Vec::new(),
            found => found?,
        };
        oids.push(found.first().map(|row| row.get::<_, u32>(0)));
    }
    database.run("set search_path = pg_catalog").await?;
    let tables = describe(database, &Vec::from_iter(oids.iter().copied().flatten())).await?;
    for (name, oid) in job.tables.iter().zip(oids) {
        if !tables.iter().any(|it| Some(it.oid) == oid && it.name.schema != OWN_SCHEMA) {
            let hint = format!(
                "name it as in SQL: SCHEMA.TABLE, with double quotes around capitals, and repeat --table for each. Views, \
                 unlogged tables and the schema {OWN_SCHEMA} cannot be recorded"
            );
            return Err(lasting(format!("the database has no table {name}"), hint));
        }
    }
    Ok(tables)
}

/// The statements that the server's settings and the role's rights lack.
async fn rights(database: &Database, slot: &str, oids: &[u32]) -> Result<Vec<String>> {
    let sql = "with me as (select quote_ident(rolname) as name, * from pg_roles where rolname = current_user), \
        t as (select oid, relnamespace from pg_class where oid = any($2)) \
        select 'alter system set wal_level = logical;' \
            where current_setting('wal_level') <> 'logical' \
        union all select format('alter system set %s = %s;', name, used + 4) from (values \
            ('max_replication_slots', (select count(*) from pg_replication_slots where slot_name <> $1 and not temporary)), \
            ('max_wal_senders', 0)) as v(name, used) where current_setting(name)::int < used + 2 \
        union all select case when to_regrole('rds_replication') is null then format('alter role %s replication;', name) \
            else format('grant rds_replication to %s;', name) end from me where not (rolsuper or rolreplication \
            or coalesce(pg_has_role(to_regrole('rds_replication')::oid, 'usage'), false)) \
        union all select distinct format('grant usage on schema %s to %s;', relnamespace::regnamespace, name) from t, me \
            where not has_schema_privilege(relnamespace, 'usage') \
        union all select format('grant select on %s to %s;', t.oid::regclass, name) from t, me \
            where not has_table_privilege(t.oid, 'select') \
        union all select distinct format('alter role %s bypassrls;', name) from t, me where row_security_active(t.oid)";
    let rows = database.query(sql, &[(&slot, Type::TEXT), (&oids, Type::OID_ARRAY)]).await?;
    Ok(rows.iter().map(|row| row.get(0)).collect())
}

fn for_administrator(statements: &[String]) -> SinkError {
    let restarts = statements.iter().any(|statement| statement.starts_with("alter system"));
    let then = if restarts { ", and then restarts the server" } else { "" };
    let hint =
        format!("an administrator runs this in the database{then}:\n  {}", statements.join("\n  "));
    lasting("the database is not ready for a source", hint)
}

/// Checks all that a source needs. With `--table` it makes the publication, or adds the tables to it.
pub async fn prepare(job: &Job<'_>, database: &Database, about: &About) -> Result<()> {
    let version = version(database).await?;
    if version < OLDEST_VERSION {
        return Err(lasting("a source needs PostgreSQL 14 or later", "upgrade the server"));
    }
    let (name, publication) = (&about.publication, quoted(&about.publication));
    let sql = "select pubinsert and pubupdate and pubdelete and pubtruncate, \
        array(select prrelid from pg_publication_rel where prpubid = p.oid), \
        exists(select from pg_publication_rel r where prpubid = p.oid \
            and coalesce(to_jsonb(r) ->> 'prqual', to_jsonb(r) ->> 'prattrs') is not null) \
        from pg_publication p where pubname = $1";
    let found = database.query(sql, &[(name, Type::TEXT)]).await?.pop();
    let chosen = chosen(job, database).await?;
    let (mut missing, mut ours) = (Vec::new(), Vec::new());
    let members: Vec<u32> = found.as_ref().map(|row| row.get(1)).unwrap_or_default();
    let added = chosen.iter().filter(|table| !members.contains(&table.oid));
    let added = Vec::from_iter(added.map(|table| format!("only {}", table.name.sql()))).join(", ");
    match &found {
        None if chosen.is_empty() => {
            let hint =
                "name the tables with --table, or an existing publication with --publication";
            return Err(lasting(format!("the database has no publication {name}"), hint));
        }
        None => ours.push(format!("create publication {publication} for table {added};")),
        Some(row) if row.get(2) => {
            let message = format!("the publication {name} leaves out rows or columns");
            return Err(lasting(
                message,
                "use one without filters and lists of columns, or --table",
            ));
        }
        Some(row) => {
            if !row.get::<_, bool>(0) {
                let all = "publish = 'insert, update, delete, truncate'";
                missing.push(format!("alter publication {publication} set ({all});"));
            }
            if !added.is_empty() {
                ours.push(format!("alter publication {publication} add table {added};"));
            }
        }
    }

    let roots = Vec::from_iter(chosen.iter().map(|table| table.oid));
    let leaves = "c.relkind = 'r' and (c.oid = any($1) \
        or c.oid in (select relid::oid from unnest($1) as root, pg_partition_tree(root::regclass)))";
    let mut tables = database.describe_all(leaves, &[(&roots, Type::OID_ARRAY)]).await?;
    if chosen.is_empty() {
        tables.extend(published(database, name).await?.into_iter().map(|it| it.table));
    }
    for table in tables.iter().filter(|table| !table.is_full) {
        let statement = format!("alter table {} replica identity full;", table.name.sql());
        let hides_values = about.hashes && table.has_large_values;
        if !chosen.is_empty() && (table.key.is_empty() || hides_values) {
            // Without an identity, PostgreSQL refuses the application's updates of a published table.
            ours.insert(0, statement);
        } else if hides_values {
            missing.push(statement);
        } else if table.key.is_empty() {
            let name = &table.name;
            job.note(format!(
                "{name} has no key, so PostgreSQL refuses updates and deletes until: {statement}"
            ));
        }
    }
    let heirs = "not c.relispartition and c.oid <> all($1) \
        and c.oid in (select inhrelid from pg_inherits where inhparent = any($1))";
    for heir in database.describe_all(heirs, &[(&roots, Type::OID_ARRAY)]).await? {
        job.note(format!(
            "{} inherits from a recorded table, and needs a --table of its own",
            heir.name
        ));
    }
    let oids = Vec::from_iter(tables.iter().map(|table| table.oid));
    missing.extend(rights(database, &about.slot, &oids).await?);
    if !missing.is_empty() {
        return Err(for_administrator(&[ours, missing].concat()));
    }
    let any_standby = "select current_setting('synchronous_standby_names') like '%*%'";
    if database.one(any_standby, &[]).await?.get(0) {
        job.note("warning: with `*` in synchronous_standby_names, commits can wait for the source; name the standbys");
    }
    if ours.is_empty() {
        return Ok(());
    }
    // The application's statements queue behind a statement that waits for a lock.
    let sql = format!("set local lock_timeout = '2s'; {}", ours.join(" "));
    match database.client.batch_execute(&sql).await {
        Err(error) if error.code() == Some(&SqlState::INSUFFICIENT_PRIVILEGE) => {
            Err(for_administrator(&ours))
        }
        Err(error) => Err(sort_creation(error)),
        Ok(()) => {
            ours.iter().for_each(|statement| job.note(format!("ran: {statement}")));
            Ok(())
        }
    }
}

/// Another source may have made the same object a moment ago.
fn sort_creation(error: tokio_postgres::Error) -> SinkError {
    match error.code() {
        Some(code) if [SqlState::DUPLICATE_OBJECT, SqlState::UNIQUE_VIOLATION].contains(code) => {
            passing("another source prepares the database")
        }
        _ => sort(error),
    }
}

/// A slot; `None` if there is none of this name.
pub async fn slot(database: &Database, name: &str) -> Result<Option<Slot>> {
    let sql = "select coalesce(plugin = 'pgoutput' and database = current_database(), false), \
        coalesce(confirmed_flush_lsn, '0/0')::text, coalesce(wal_status = 'lost', false), active, \
        coalesce(pg_current_wal_lsn() - restart_lsn, 0)::float8, \
        coalesce(pg_current_wal_lsn() - confirmed_flush_lsn, 0)::float8 from pg_replication_slots where slot_name = $1";
    let Some(row) = database.query(sql, &[(&name, Type::TEXT)]).await?.pop() else {
        return Ok(None);
    };
    if !row.get::<_, bool>(0) {
        let message = format!("the slot {name} belongs to another database or plugin");
        return Err(lasting(message, "check the URL, or choose another --slot"));
    }
    let (confirmed, is_lost, is_active) = (parse_lsn(row.get(1))?, row.get(2), row.get(3));
    Ok(Some(Slot { confirmed, is_lost, is_active, retained: row.get(4), behind: row.get(5) }))
}

/// Makes a slot. That waits for the transactions that are writing.
pub async fn create_slot(database: &Database, name: &str) -> Result<()> {
    // From PostgreSQL 17 on, standbys can keep a copy of the slot.
    let failover = if version(database).await? >= 170_000 { ", failover => true" } else { "" };
    let sql =
        format!("select from pg_create_logical_replication_slot($1::name, 'pgoutput'{failover})");
    database.client.query_typed(&sql, &[(&name, Type::TEXT)]).await.map(drop).map_err(sort_creation)
}

/// Drops a slot if it exists.
pub async fn drop_slot(database: &Database, name: &str) -> Result<()> {
    let sql =
        "select pg_drop_replication_slot(slot_name) from pg_replication_slots where slot_name = $1";
    database.query(sql, &[(&name, Type::TEXT)]).await.map(drop)
}
