//! Finds the erasures that the access log records.

use quorate_ledger::chain::map_write::read_map_writes;
use quorate_ledger::encoding::proto::Trx;
use quorate_ledger::governance;
use quorate_ledger::governance::detached::{BlobId, ERASED, Entry};
use quorate_ledger::state::State;
use serde_json::Map;

use crate::audit::{Actor, Category, Object, Outcome, Record};
use crate::groups::blocks::Group;
use crate::kv::blocks::values;

/// Whether a write of the mark can be an erasure. Outside a consortium it is an ordinary value.
#[must_use]
pub fn can_erase(group: &Group) -> bool {
    group.permissions().is_none_or(|known| known.is_closed())
}

/// The maps and keys to which a client's signed trx or batch writes the mark.
#[must_use]
pub fn marks_in(group: &Group, trx: &Trx) -> Vec<(String, Vec<u8>)> {
    if !can_erase(group) {
        return Vec::new();
    }
    let payloads = trx.items().filter_map(|item| values::payload_of(group, &item));
    let writes = payloads.filter_map(|payload| read_map_writes(&payload).ok());
    let marks = writes.flat_map(|batch| batch.entries).filter(|write| write.value == ERASED);
    marks.map(|write| (write.map, write.key)).collect()
}

/// A record for each of these sorted blobs that an erasure has ended. The others are uploads that no write has named,
/// or values that the operator discards.
pub(super) fn destructions(group: &str, state: &State, ids: &[BlobId]) -> Vec<Record> {
    let record = |entry: Entry| {
        let erasure = entry.erasure(state)?;
        let details = Map::from_iter([
            ("version".to_owned(), entry.version.to_string().into()),
            ("erased_by".to_owned(), governance::name_of(state, &erasure.eraser).into()),
            ("erased_in_block".to_owned(), erasure.block.0.into()),
        ]);
        let key = Some(String::from_utf8_lossy(&entry.key).into_owned());
        Some(Record {
            actor: Actor { caller: Some("node".to_owned()), ..Actor::default() },
            object: Object { group: Some(group.to_owned()), map: Some(entry.map), key, details },
            ..Record::new(Category::Erasure, "destroy erased value", Outcome::Success)
        })
    };
    let mut records = Vec::new();
    for blobs in ids.chunk_by(|a, b| a.series == b.series) {
        let series = blobs[0].series;
        let is_destroyed = |entry: &Entry| blobs.binary_search(&BlobId::of(entry)).is_ok();
        records.extend(series.entries(state).filter(is_destroyed).filter_map(record));
    }
    records
}
