//! An ordinary connection to the recorded database: its settings, its catalog and its rows.

use std::path::Path;
use std::time::Duration;

use futures::{Stream, TryStreamExt as _};
use rustls::ClientConfig;
use tokio::task::JoinHandle;
use tokio_postgres::config::Host;
use tokio_postgres::types::{ToSql, Type};
use tokio_postgres::{Client, Config, SimpleQueryMessage};
use tokio_postgres_rustls::MakeRustlsConnect;

use super::event::{self, Row};
use super::record::{Column, TableName, quoted};
use crate::error::{Error, Result, SinkError, first_of, lasting, within};
use crate::postgres::defaults;
use crate::postgres::session::{SERVER, sort_with};

/// Fixes the text of values, whatever the server, the database and the role have set. With `row_security` off a policy
/// is an error, and cannot hide rows.
pub(super) const SETTINGS: &str = "set timezone = 'UTC'; set datestyle = 'ISO, MDY'; set intervalstyle = 'postgres'; \
    set extra_float_digits = 3; set bytea_output = 'hex'; set lc_monetary = 'C'; set search_path = pg_catalog; \
    set quote_all_identifiers = off; set standard_conforming_strings = on; set row_security = off; \
    set statement_timeout = 0; set idle_in_transaction_session_timeout = 0; \
    select set_config(name, '0', false) from pg_settings where name in ('idle_session_timeout', 'transaction_timeout')";

/// The columns of [`Described`] for the tables `c` in the schemas `n`. A key with a generated column counts as none,
/// because the stream lacks that column.
const DESCRIPTION: &str = "c.oid, n.nspname::text, c.relname::text, c.relkind = 'p', c.relreplident = 'f', \
    c.reltoastrelid <> 0, greatest(c.reltuples, 0)::int8, \
    array(select attname::text from pg_attribute where attrelid = c.oid and attnum > 0 and not attisdropped \
        and attgenerated = '' order by attnum), \
    array(select atttypid from pg_attribute where attrelid = c.oid and attnum > 0 and not attisdropped \
        and attgenerated = '' order by attnum), \
    coalesce((select array_agg(attname::text order by attnum) from pg_index i join pg_attribute on attrelid = c.oid \
        and attnum = any((i.indkey::int2[])[0:i.indnkeyatts - 1]) where i.indrelid = c.oid and i.indimmediate \
        and case c.relreplident when 'i' then i.indisreplident when 'n' then false else i.indisprimary end \
        having bool_and(attgenerated = '')), '{}')";

/// A parameter of a statement, with its type.
pub type Parameter<'a> = (&'a (dyn ToSql + Sync), Type);

/// A table as the catalog has it.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Described {
    /// Its OID.
    pub oid: u32,
    /// Its name.
    pub name: TableName,
    /// Whether its rows are in partitions.
    pub is_partitioned: bool,
    /// Whether it has `REPLICA IDENTITY FULL`.
    pub is_full: bool,
    /// Whether it can have values that an update leaves out.
    pub has_large_values: bool,
    /// The planner's estimate of its rows.
    pub estimated_rows: u64,
    /// Its columns, without the generated ones.
    pub columns: Vec<Column>,
    /// The columns of its key, in the table's order; empty if it has none.
    pub key: Vec<String>,
}

/// A connection whose settings fix the text of values.
pub struct Database {
    /// For statements that the methods do not cover. [`sort`] classifies its errors.
    pub client: Client,
    connection: JoinHandle<Result<(), tokio_postgres::Error>>,
    /// The server that has accepted the connection.
    pub(super) config: Config,
    pub(super) tls: ClientConfig,
    /// How long the server may take for a small statement.
    pub(super) limit: Duration,
}

impl Drop for Database {
    fn drop(&mut self) {
        self.connection.abort();
    }
}

impl Database {
    /// Connects to the first host of the URL that takes writes. `ca` replaces `sslrootcert`, `limit` is the timeout of
    /// small statements, and `note` gets warnings.
    pub async fn open(
        url: &str,
        ca: Option<&Path>,
        limit: Duration,
        note: &(dyn Fn(String) + Sync),
    ) -> Result<Self> {
        let servers = defaults::servers(note, url, ca)?;
        let tls = servers.tls_config()?;
        first_of(&servers.configs, async |config| Self::connect(config, &tls, limit).await).await
    }

    /// Opens a further connection to the same server.
    pub async fn another(&self) -> Result<Self> {
        Self::connect(&self.config, &self.tls, self.limit).await
    }

    async fn connect(config: &Config, tls: &ClientConfig, limit: Duration) -> Result<Self> {
        let (mut config, tls) = (config.clone(), tls.clone());
        if config.get_application_name() == Some("quorate sink") {
            config.application_name("quorate source");
        }
        let patience = config.get_connect_timeout().copied().unwrap_or(limit);
        let connected =
            within(SERVER, patience, config.connect(MakeRustlsConnect::new(tls.clone()))).await?;
        let (client, connection) = connected.map_err(|error| match sort(error) {
            // A word that is no URL names a database on the local socket, as for psql.
            SinkError::Passing(Error::Failed { message, hint }) => SinkError::Passing(
                Error::failed(format!("{message}, at {}", place_of(&config)), hint),
            ),
            other => other,
        })?;
        let database = Self { client, connection: tokio::spawn(connection), config, tls, limit };
        database.run(SETTINGS).await?;
        Ok(database)
    }

    /// Runs small statements without parameters.
    pub async fn run(&self, sql: &str) -> Result<()> {
        within(SERVER, self.limit, self.client.batch_execute(sql)).await?.map_err(sort)
    }

    /// Runs one small statement, and returns its rows.
    pub async fn query(
        &self,
        sql: &str,
        parameters: &[Parameter<'_>],
    ) -> Result<Vec<tokio_postgres::Row>> {
        within(SERVER, self.limit, self.client.query_typed(sql, parameters)).await?.map_err(sort)
    }

    /// Runs a small statement that returns one row.
    pub async fn one(
        &self,
        sql: &str,
        parameters: &[Parameter<'_>],
    ) -> Result<tokio_postgres::Row> {
        let row = self.query(sql, parameters).await?.pop();
        row.ok_or_else(|| lasting(format!("{SERVER}: no row for `{sql}`"), "check the URL"))
    }

    /// A table; `None` if there is none of this name.
    pub async fn describe(&self, name: &TableName) -> Result<Option<Described>> {
        let condition = "n.nspname = $1 and c.relname = $2";
        let parameters: [Parameter<'_>; 2] =
            [(&name.schema, Type::TEXT), (&name.table, Type::TEXT)];
        Ok(self.describe_all(condition, &parameters).await?.pop())
    }

    /// The tables `c` in the schemas `n` that meet a condition, by name.
    pub async fn describe_all(
        &self,
        condition: &str,
        parameters: &[Parameter<'_>],
    ) -> Result<Vec<Described>> {
        let sql = format!(
            "select {DESCRIPTION} from pg_class c join pg_namespace n on n.oid = c.relnamespace \
             where c.relkind in ('r', 'p') and ({condition}) order by 2, 3"
        );
        let described = |row: &tokio_postgres::Row| {
            let columns = row.get::<_, Vec<String>>(7).into_iter().zip(row.get::<_, Vec<u32>>(8));
            Described {
                oid: row.get(0),
                name: TableName { schema: row.get(1), table: row.get(2) },
                is_partitioned: row.get(3),
                is_full: row.get(4),
                has_large_values: row.get(5),
                estimated_rows: row.get::<_, i64>(6).unsigned_abs(),
                columns: columns.map(|(name, type_oid)| Column { name, type_oid }).collect(),
                key: row.get(9),
            }
        };
        Ok(self.query(&sql, parameters).await?.iter().map(described).collect())
    }

    /// All rows of a table, in any order and in bounded memory. Their values are those of events, but never hashes.
    pub async fn rows<'a>(
        &self,
        table: &'a Described,
    ) -> Result<impl Stream<Item = Result<Row>> + use<'a>> {
        self.rows_where(table, "true").await
    }

    /// Those of the [`Self::rows`] that meet a condition in SQL.
    pub async fn rows_where<'a>(
        &self,
        table: &'a Described,
        condition: &str,
    ) -> Result<impl Stream<Item = Result<Row>> + use<'a>> {
        let names = Vec::from_iter(table.columns.iter().map(|column| quoted(&column.name)));
        let only = if table.is_partitioned { "" } else { "only " };
        let sql = format!(
            "select {} from {only}{} where {condition}",
            names.join(", "),
            table.name.sql()
        );
        let messages = self.client.simple_query_raw(&sql).await.map_err(sort)?;
        Ok(messages.map_err(sort).try_filter_map(move |message| {
            std::future::ready(Ok(match message {
                SimpleQueryMessage::Row(row) => {
                    Some(event::row(&table.columns, (0..row.len()).map(|index| row.get(index))))
                }
                _ => None,
            }))
        }))
    }
}

/// The address that a connection has tried.
fn place_of(config: &Config) -> String {
    let port = config.get_ports().first().copied().unwrap_or_default();
    match config.get_hosts().first() {
        Some(Host::Tcp(host)) => format!("{host} port {port}"),
        Some(Host::Unix(folder)) => format!("the socket {}/.s.PGSQL.{port}", folder.display()),
        None => format!("port {port}"),
    }
}

/// Tells whether another attempt can succeed after an error, and adds a hint.
#[must_use]
#[allow(clippy::needless_pass_by_value, reason = "it is the argument of `map_err`")]
pub fn sort(error: tokio_postgres::Error) -> SinkError {
    sort_with(&error, &hint)
}

/// The hint for a SQLSTATE that has nothing to do with connecting.
pub(super) fn hint(code: &str) -> String {
    match code {
        "42501" => {
            "the role needs CONNECT, REPLICATION, USAGE on the schemas and SELECT on the tables, and BYPASSRLS for tables \
             with row security"
        }
        "22021" | "22P05" => "a value has no form in UTF-8; the server's log has its table",
        _ => "look at the URL and the server's log",
    }
    .to_owned()
}
