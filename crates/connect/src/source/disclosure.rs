//! Reads the texts that a row's proof embeds, within the memory bound of a verifier.

use std::borrow::Cow;
use std::collections::BTreeMap;

use quorate_ledger::encoding::json::RawJson;
use quorate_ledger::encoding::json::require_few_values;
use serde::Deserialize;
use serde::de::IgnoredAny;
use serde_json::Value;

use super::event::Event;
use super::hashes::Salt;
use super::record::Table;
use crate::limits::{ENTRY_BYTES_PER_CONTAINER, MAX_ENTRY_CONTAINERS};

/// The values that a row's proof discloses.
pub struct Disclosure {
    salt: Salt,
    by_hash: BTreeMap<String, Value>,
}

impl Disclosure {
    pub(super) fn new(salt: Salt, values: &[(String, Value)]) -> Self {
        let hashed = values.iter().map(|(id, value)| (salt.value(id, value), value.clone()));
        let by_hash = hashed.collect();
        Self { salt, by_hash }
    }

    /// The value behind a column's hash, or `{"hash": …}` if the file does not disclose it. A disclosed value is
    /// borrowed, because any number of columns and events can repeat it.
    #[must_use]
    pub fn reveal<'a>(&'a self, table: &Table, column: &str, stored: &'a Value) -> Cow<'a, Value> {
        let Some(hash) = stored.as_str() else { return Cow::Borrowed(stored) };
        if let Some(value) = self.by_hash.get(hash) {
            return Cow::Borrowed(value);
        }
        // Null and the booleans need no disclosure: the salt gives them away.
        let simple = [Value::Null, true.into(), false.into()].into_iter().find(|it| {
            [column, table.id_of(column)].iter().any(|id| self.salt.value(id, it) == hash)
        });
        Cow::Owned(simple.unwrap_or_else(|| serde_json::json!({ "hash": hash })))
    }
}

/// An [`Event`] with unparsed rows. It lists every field in the same order, because serde also accepts an array.
#[derive(Deserialize)]
struct Outline<'a> {
    #[serde(borrow)]
    before: Option<RawJson<'a>>,
    #[serde(borrow)]
    after: Option<RawJson<'a>>,
    #[serde(rename = "op")]
    _op: IgnoredAny,
    #[serde(rename = "ts_ms")]
    _ts_ms: IgnoredAny,
    #[serde(rename = "source")]
    _source: IgnoredAny,
}

/// `None` if the text is not an event. A PostgreSQL table has at most 1,600 columns, so a row with more values than
/// the verifier parses is not one that a source has written.
pub(super) fn parse_event(text: &[u8]) -> Option<Event> {
    let Outline { before, after, .. } = serde_json::from_slice(text).ok()?;
    for row in before.into_iter().chain(after) {
        require_few_values(row.get().as_bytes()).ok()?;
    }
    serde_json::from_slice(text).ok()
}

/// Whether a table's entry has few enough arrays and objects to be parsed.
pub(super) fn is_small_entry(text: &[u8]) -> bool {
    let mut containers = 0;
    let mut is_in_string = false;
    let mut bytes = text.iter();
    while let Some(byte) = bytes.next() {
        match byte {
            b'"' => is_in_string = !is_in_string,
            b'\\' if is_in_string => _ = bytes.next(),
            b'[' | b'{' if !is_in_string => containers += 1,
            _ => {}
        }
    }
    containers <= MAX_ENTRY_CONTAINERS + text.len() / ENTRY_BYTES_PER_CONTAINER
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn event(row: &Value) -> Vec<u8> {
        let source = json!({ "schema": "public", "table": "t", "txId": 1, "lsn": 1, "seq": 1 });
        let event = json!({ "before": row, "after": row, "op": "u", "ts_ms": 1, "source": source });
        event.to_string().into_bytes()
    }

    #[test]
    fn the_widest_row_is_an_event_and_a_row_of_many_small_objects_is_not() {
        let column = |n: u32| (n.to_string(), json!({ "sha256": "", "length": 1 }));
        assert!(parse_event(&event(&(0..1600).map(column).collect())).is_some());
        assert!(parse_event(&event(&json!({ "v": vec![json!({ "": 0 }); 10_000] }))).is_none());
    }

    #[test]
    fn an_entry_may_list_many_partitions_but_not_many_small_objects() {
        let is_small = |entry: Value| is_small_entry(entry.to_string().as_bytes());
        let part = json!({ "oid": 16384, "file": 16384, "attached": 1, "born": true });
        assert!(is_small(json!({ "parts": vec![part; 50_000] })));
        assert!(is_small(json!({ "text": "\"{".repeat(50_000) })));
        assert!(!is_small(json!({ "parts": vec![json!({ "": 0 }); 50_000] })));
    }
}
