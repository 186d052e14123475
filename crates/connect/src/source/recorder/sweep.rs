//! Deletes the keys of a source's maps that describe no present row. The blocks keep their events.

use std::collections::{HashMap, HashSet};
use std::sync::Arc;

use quorate_crypto::hash::{Digest, sha256};
use serde_json::json;

use super::Recorder;
use crate::error::Result;
use crate::limits::MAX_CHAINED_EVENTS;
use crate::source::event::{Event, Op, Row};
use crate::source::ledger::Put;
use crate::source::record::{Table, TableState};

/// An event in the state.
struct Stored {
    key: String,
    /// The hashes of the long values to which it refers.
    values: Vec<String>,
}

/// Finds the obsolete events of one table. It must get them in the order of their keys.
#[derive(Default)]
struct Sieve {
    /// In a table without a key: the events that have led to each row, by the row's hash. Equal rows have one chain each.
    chains: HashMap<Digest, Vec<Vec<Stored>>>,
    /// The number of events in `chains`.
    chained: usize,
    /// The long values of the other events that stay.
    values: HashSet<String>,
}

impl Sieve {
    /// Takes the next event, and returns the keys that it shows to be obsolete.
    fn take(&mut self, table: &Table, key: String, event: &Event) -> Vec<String> {
        let is_keyless = table.key.is_empty();
        // The next snapshot would not overwrite these rows, because it gives them other keys.
        let is_abandoned = is_keyless && table.state == TableState::Copying && event.op == Op::Read;
        let is_deleted = !is_keyless && event.op == Op::Delete;
        if event.source.seq < table.since || is_abandoned || is_deleted {
            return vec![key];
        }
        let cells = event.before.iter().chain(&event.after).flat_map(Row::values);
        let values = cells.filter_map(|cell| Some(cell.get("sha256")?.as_str()?.to_owned()));
        let chain = if is_keyless { self.chain_before(event) } else { None };
        let Some(mut chain) = chain else {
            self.values.extend(values);
            return Vec::new();
        };
        chain.push(Stored { key, values: values.collect() });
        let Some(after) = &event.after else {
            return chain.into_iter().map(|stored| stored.key).collect();
        };
        self.chained += chain.len();
        self.chains.entry(hash_of(after)).or_insert_with(|| Vec::with_capacity(1)).push(chain);
        Vec::new()
    }

    /// Takes out the chain that an event continues, which is empty for a new row. `None` if the event must stay.
    fn chain_before(&mut self, event: &Event) -> Option<Vec<Stored>> {
        if event.op != Op::Delete && self.chained >= MAX_CHAINED_EVENTS {
            return None;
        }
        if matches!(event.op, Op::Read | Op::Create) {
            return Some(Vec::with_capacity(1));
        }
        let hash = hash_of(event.before.as_ref()?);
        let mut chains = self.chains.remove(&hash)?;
        let chain = chains.pop()?;
        if !chains.is_empty() {
            self.chains.insert(hash, chains);
        }
        self.chained -= chain.len();
        Some(chain)
    }

    /// The hashes of the long values to which the remaining events refer.
    fn used_values(self) -> impl Iterator<Item = String> {
        let chained = self.chains.into_values().flatten().flatten();
        chained.flat_map(|stored| stored.values).chain(self.values)
    }
}

fn hash_of(row: &Row) -> Digest {
    sha256(json!(row).to_string().as_bytes())
}

impl Recorder<'_> {
    /// Deletes the obsolete events, and the pieces of long values to which no other event refers. Returns the number of
    /// keys once that is final. All earlier steps must be final, and no snapshot may be under way.
    ///
    /// Each deletion has the position as its condition, so it fails if another source has written the key since.
    pub async fn sweep(&mut self) -> Result<usize> {
        let mut deleted = 0;
        let mut used = HashSet::new();
        for table in self.tables.clone().values() {
            let mut sieve = Sieve::default();
            let obsolete = |key, value: &[u8]| match serde_json::from_slice::<Event>(value) {
                Ok(event) => sieve.take(table, key, &event),
                // Another program has written it, which an audit reports.
                Err(_) => Vec::new(),
            };
            deleted += self.sweep_map(self.maps().rows(&table.name).into(), obsolete).await?;
            used.extend(sieve.used_values());
        }
        self.packer.forget_values();
        let unused = |key: String, _: &[u8]| {
            let is_unused = key.split_once('/').is_some_and(|(hash, _)| !used.contains(hash));
            Vec::from_iter(is_unused.then_some(key))
        };
        deleted += self.sweep_map(self.maps().values().into(), unused).await?;
        if deleted > 0 {
            self.commit(Vec::new());
            self.flush().await?;
            self.ledger.drain().await;
        }
        Ok(deleted)
    }

    /// Shows each key and value of a map to `obsolete`, and deletes the keys that it returns.
    async fn sweep_map(
        &mut self,
        map: Arc<str>,
        mut obsolete: impl FnMut(String, &[u8]) -> Vec<String>,
    ) -> Result<usize> {
        let mut deleted = 0;
        let mut from: Option<String> = None;
        loop {
            let page = self.ledger.page(&map, from.as_deref()).await?;
            for (key, value) in page.entries {
                let Ok(key) = String::from_utf8(key) else { continue };
                for key in obsolete(key, &value.unwrap_or_default()) {
                    let deletion = Put { map: Arc::clone(&map), key, value: None };
                    self.step(Vec::new(), vec![deletion], false);
                    deleted += 1;
                }
            }
            self.flush().await?;
            from = page.token;
            if from.is_none() {
                return Ok(deleted);
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The numbers of the obsolete events, and the long values that stay. An event is its operation, its old value and
    /// its new value, with `-` for no row.
    fn sift(table: &Table, events: &str) -> [String; 2] {
        let row = |value: &str| (value != "-").then(|| json!({ "v": { "sha256": value } }));
        let mut sieve = Sieve::default();
        let mut keys = Vec::new();
        for (seq, text) in (1_u64..).zip(events.split(' ')) {
            let event = json!({
                "op": &text[..1], "before": row(&text[1..2]), "after": row(&text[2..]), "ts_ms": 0,
                "source": { "schema": "s", "table": "t", "lsn": 0, "seq": seq },
            });
            let event: Event = serde_json::from_value(event).expect("an event");
            keys.extend(sieve.take(table, seq.to_string(), &event));
        }
        let mut values = Vec::from_iter(sieve.used_values());
        values.sort();
        [keys.concat(), values.concat()]
    }

    #[test]
    fn only_the_events_of_rows_that_are_gone_are_obsolete() {
        let keyless = Table { state: TableState::Recorded, since: 2, ..Table::default() };
        let keyed = Table { key: vec!["id".to_owned()], ..keyless.clone() };
        assert_eq!(sift(&keyed, "c-a t-- c-b dc- u-d"), ["14", "bd"]);
        assert_eq!(sift(&keyless, "c-a t-- c-b c-b ubc dc- dx-"), ["1456", "bx"]);
        let copying = Table { state: TableState::Copying, ..keyless };
        assert_eq!(sift(&copying, "r-a r-b c-c"), ["12", "c"]);
    }
}
