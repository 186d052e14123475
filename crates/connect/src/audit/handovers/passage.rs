//! A row that leaves or enters in a handover, in a form that the audit can compare across records.
//!
//! Each record has its own salts. So the audit can compare two hashes only if the database still has one of the values.

use std::collections::BTreeMap;

use quorate_crypto::hash::Hasher;
use serde::{Deserialize, Deserializer, Serialize};
use serde_json::Value;

use super::Swap;
use crate::audit::long_values::{LongValues, fingerprint};
use crate::source::event::{Row, is_same, row_key};
use crate::source::hashes::Salt;
use crate::source::record::Column;
use crate::source::spelling::spellings;

/// How a row leaves or enters.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum Way {
    /// It has left with its table.
    Left,
    /// It has come with its table.
    Brought,
    /// A recorded insert has added it before its table's first copy.
    Filled,
    /// A recorded insert has added it later.
    Inserted,
}

/// What the audit knows of one value.
#[derive(Serialize, Deserialize)]
pub struct Cell {
    pub column: Column,
    #[serde(default, skip_serializing_if = "Option::is_none", deserialize_with = "known")]
    pub clear: Option<Value>,
    pub hash: Option<Value>,
}

/// Reads NULL as a known value. By default serde would make it `None`.
fn known<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Option<Value>, D::Error> {
    Value::deserialize(deserializer).map(Some)
}

/// Equal rows of one side.
#[derive(Serialize, Deserialize)]
pub struct Passage {
    pub side: usize,
    pub way: Way,
    pub count: u64,
    /// When the rows have entered their record. For those that have come with their table, the side's `seq`.
    pub seq: u64,
    /// The key in a report; `None` if the audit pairs the rows by their contents.
    pub key: Option<String>,
    /// By the names of their columns.
    pub cells: BTreeMap<String, Cell>,
    /// The bytes of the row's salt.
    pub salt: Option<Vec<u8>>,
}

impl Passage {
    /// Learns the hashed values that the row still has in the database.
    pub fn reveal(&mut self, present: &Row) {
        let Some(salt) = self.salt.as_deref().map(Salt::new) else { return };
        for Cell { column, clear, hash } in self.cells.values_mut() {
            if let Some(hash) = hash
                && let Some(value) = present.get(column.id())
                && *hash == salt.value(column.id(), value)
            {
                *clear = Some(value.clone());
            }
        }
    }

    /// The row in a report.
    pub fn row(&self) -> Row {
        let shown = |it: &Cell| it.clear.clone().or_else(|| it.hash.clone());
        self.cells.iter().filter_map(|(name, it)| Some((name.clone(), shown(it)?))).collect()
    }

    /// What identifies the row in both tables of a swap; `None` if the audit lacks one of these values.
    pub fn identity(&self, swap: &Swap, long_values: &LongValues) -> Option<String> {
        let mut row = Row::new();
        for (name, is_retyped) in &swap.columns {
            if swap.key.is_empty() || swap.key.contains(name) {
                let value = self.cells.get(name)?.clear.as_ref()?;
                let value = if *is_retyped { long_values.plain(value) } else { value.clone() };
                row.insert(name.clone(), value);
            }
        }
        if swap.key.is_empty() { Some(contents(&row)) } else { row_key(&swap.key, &row) }
    }

    /// Whether `next` has the same value in a column of this row; `None` if the audit cannot tell.
    pub fn keeps(&self, name: &str, next: &Self, long_values: &LongValues) -> Option<bool> {
        let old = self.cells.get(name)?;
        let new = next.cells.get(name)?;
        let is_retyped = !old.column.has_type_of(&new.column);
        let (value, hidden, salt) = match (&old.clear, &new.clear) {
            (Some(old), Some(new)) => {
                let is_respelled = is_retyped && long_values.plain(old) == long_values.plain(new);
                return Some(is_same(old, new) || is_same(new, old) || is_respelled);
            }
            (Some(value), None) => (value, new, &next.salt),
            (None, Some(value)) => (value, old, &self.salt),
            (None, None) => return None,
        };
        let salt = Salt::new(salt.as_ref()?);
        let hash = hidden.hash.as_ref()?;
        let is_hashed = |it: &Value| *hash == salt.value(hidden.column.id(), it);
        Some(is_hashed(value) || (is_retyped && spellings(value).iter().any(is_hashed)))
    }
}

/// A hash of a row's values. It leaves out nulls, so that a further empty column does not change it.
pub fn contents(row: &Row) -> String {
    let mut hasher = Hasher::new("quorate.audit.contents");
    for (name, value) in row.iter().filter(|it| !it.1.is_null()) {
        hasher = hasher.field(name.as_bytes()).field(fingerprint(value).as_bytes());
    }
    hasher.finish().to_string()
}
