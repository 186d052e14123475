//! What a source keeps on the ledger besides events, and the names of its maps.

use std::fmt;

use quorate_crypto::hash::sha256;
use quorate_ledger::state::MAX_MAP_NAME;
use serde::{Deserialize, Serialize};

/// The map of all sources' positions, by their names. It is public because a private group compares the ciphertext of other
/// values, which a node does not have before their block.
pub const POSITIONS: &str = "public:sources";
/// The key of [`About`] in [`Maps::source`].
pub const ABOUT_KEY: &str = "about";
/// [`About::version`] of this release.
pub const VERSION: u32 = 1;
/// A transactional logical message with this prefix makes an idle source write its position at once.
pub const MESSAGE_PREFIX: &str = "quorate";

/// The maps of the source with this name.
#[derive(Clone, Copy, Debug)]
pub struct Maps<'a>(pub &'a str);

impl Maps<'_> {
    /// The map of a table's events.
    #[must_use]
    pub fn rows(self, table: &TableName) -> String {
        let name = format!("{}:{table}", self.0);
        if name.len() <= MAX_MAP_NAME {
            return name;
        }
        let end = (0..=MAX_MAP_NAME - 17).rfind(|&end| name.is_char_boundary(end)).unwrap_or(0);
        format!("{}#{}", &name[..end], &sha256(name.as_bytes()).to_string()[..16])
    }

    /// The map of each [`Table`], by the text of its [`TableName`].
    #[must_use]
    pub fn tables(self) -> String {
        format!("{}:tables", self.0)
    }

    /// The map of each [`Gap`].
    #[must_use]
    pub fn gaps(self) -> String {
        format!("{}:gaps", self.0)
    }

    /// The map of the pieces of long values.
    #[must_use]
    pub fn values(self) -> String {
        format!("{}:values", self.0)
    }

    /// The map of [`About`].
    #[must_use]
    pub fn source(self) -> String {
        format!("{}:source", self.0)
    }
}

/// The database that a source records.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct About {
    /// The version of the format.
    pub version: u32,
    /// The cluster's system identifier, which its standbys share.
    pub system: String,
    /// The cluster's timeline, which a failover changes.
    pub timeline: u32,
    /// The database's name.
    pub db: String,
    /// The replication slot.
    pub slot: String,
    /// The publication.
    pub publication: String,
    /// Whether the publication exists only for this source.
    pub owns_publication: bool,
    /// Whether the ledger has salted hashes in place of keys and rows.
    pub hashes: bool,
}

/// How far the ledger has the database's transactions.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Position {
    /// The ledger has every transaction whose commit record begins before this place in the WAL.
    pub lsn: u64,
    /// The number of the last event or gap.
    pub seq: u64,
    /// The transaction of which the ledger has only some parts.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub open: Option<Open>,
    /// Random for each connection, so that no write of one continues those of another.
    pub run: String,
}

/// A transaction whose last part is still missing.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Open {
    /// Where its commit record begins.
    pub lsn: u64,
    /// How many of its changes the ledger has.
    pub changes: u64,
}

/// The name of a table. Its text is unambiguous, but no SQL.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Debug, Serialize, Deserialize)]
pub struct TableName {
    /// The schema.
    pub schema: String,
    /// The name within the schema.
    pub table: String,
}

impl TableName {
    /// The name in a statement.
    #[must_use]
    pub fn sql(&self) -> String {
        format!("{}.{}", quoted(&self.schema), quoted(&self.table))
    }
}

impl fmt::Display for TableName {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let part = |name: &str| if name.contains(['.', '"']) { quoted(name) } else { name.into() };
        write!(f, "{}.{}", part(&self.schema), part(&self.table))
    }
}

/// An identifier in a statement.
#[must_use]
pub fn quoted(name: &str) -> String {
    format!("\"{}\"", name.replace('"', "\"\""))
}

/// A column of a table.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Column {
    /// Its name.
    pub name: String,
    /// The OID of its type.
    #[serde(rename = "type")]
    pub type_oid: u32,
}

/// The state of a table's record.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Table {
    /// The table.
    #[serde(flatten)]
    pub name: TableName,
    /// The columns of its key, in the table's order; empty if it has none.
    pub key: Vec<String>,
    /// Its columns as of its last event.
    pub columns: Vec<Column>,
    /// Events with a lower `seq` describe no present row.
    pub since: u64,
    /// Whether the ledger has all its rows.
    pub state: TableState,
    /// Changes when the table leaves the publication, and when the publication changes.
    pub membership: String,
}

/// Whether the ledger has all rows of a table.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum TableState {
    /// Its snapshot is not whole yet.
    Copying,
    /// The ledger has its snapshot, and gets its changes.
    Recorded,
    /// The ledger has its snapshot, but the table is not in the publication.
    Left,
}

/// A stretch of the WAL from which changes may be missing.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Gap {
    /// Its place among the events.
    pub seq: u64,
    /// What has happened.
    pub reason: Reason,
    /// The text of the table's name; `None` for all tables.
    pub table: Option<String>,
    /// The position when the source noticed it. The table may have left earlier.
    pub from_lsn: u64,
    /// Where the record goes on, if that is known.
    pub to_lsn: Option<u64>,
    /// When the source noticed it, in milliseconds since 1970.
    pub ts_ms: i64,
}

/// The cause of a [`Gap`].
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Reason {
    /// The slot was dropped or invalidated, or is missing after a failover.
    SlotLost,
    /// Another client of the database has moved the slot beyond the position.
    SlotAdvanced,
    /// The database has lost transactions that the ledger has.
    Diverged,
    /// The table has left the publication, or was dropped or renamed.
    TableLeft,
    /// The table has left and returned, or the publication was altered.
    PublicationChanged,
    /// The table has another key.
    KeyChanged,
    /// The operator has asked for a new snapshot.
    SnapshotAgain,
    /// The operator has ended the record.
    Removed,
}

impl fmt::Display for Reason {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::SlotLost => "the replication slot was lost",
            Self::SlotAdvanced => "somebody else has advanced the replication slot",
            Self::Diverged => "the database has lost transactions that the ledger has",
            Self::TableLeft => "the table has left the publication",
            Self::PublicationChanged => "the publication has changed",
            Self::KeyChanged => "the table has another key",
            Self::SnapshotAgain => "the operator has asked for a new snapshot",
            Self::Removed => "the source was removed",
        })
    }
}
