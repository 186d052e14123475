//! Finds the erasures that the access log records.

use std::sync::{Arc, Weak};
use std::time::Duration;

use quorate_ledger::chain::map_write::read_map_writes;
use quorate_ledger::encoding::limits::{MAX_KEY, MAX_MAP_NAME};
use quorate_ledger::encoding::proto::Trx;
use quorate_ledger::governance;
use quorate_ledger::governance::detached::{BlobId, ERASED, Entry, erasures};
use quorate_ledger::state::State;
use serde_json::Map;

use crate::audit::{Actor, Category, Object, Outcome, Record};
use crate::groups::blocks::Group;
use crate::kv::blocks::values;

/// How often the node looks for the erasures of undecided requests.
const POLL: Duration = Duration::from_millis(250);

/// A key that a request asks to erase.
pub struct Mark {
    group: Arc<Group>,
    /// The number of the group's last erasure before the request.
    after: u64,
    /// The name of the map.
    pub map: String,
    /// The key in that map.
    pub key: Vec<u8>,
}

impl Mark {
    /// It must be created before the request is sent to the group.
    #[must_use]
    pub fn new(group: &Arc<Group>, map: String, key: Vec<u8>) -> Self {
        let after = group.permissions().map_or(0, |known| erasures(known.state()));
        Self { group: Arc::clone(group), after, map, key }
    }

    /// Copies the request's record to the log of erasures as soon as the ledger shows an erasure of the key.
    pub fn follow(self, record: Record) {
        let Self { group, after, map, key } = self;
        let is_valid = map.len() <= MAX_MAP_NAME && key.len() <= MAX_KEY;
        let Some(known) = group.permissions().filter(|_| is_valid) else { return };
        let mut awaited = group.detached.awaited_erasures.lock();
        for record in awaited.add((map, key), after, record, (known.head, known.state())) {
            group.detached.access_log.push(record);
        }
        // A request can be dropped while the runtime stops.
        if let Ok(runtime) = tokio::runtime::Handle::try_current()
            && !std::mem::replace(&mut awaited.is_followed, true)
        {
            runtime.spawn(follow_ledger(Arc::downgrade(&group)));
        }
    }
}

async fn follow_ledger(group: Weak<Group>) {
    loop {
        tokio::time::sleep(POLL).await;
        let Some(group) = group.upgrade() else { return };
        let Some(known) = group.permissions() else { continue };
        let mut awaited = group.detached.awaited_erasures.lock();
        for record in awaited.check((known.head, known.state())) {
            group.detached.access_log.push(record);
        }
        if awaited.is_empty() {
            awaited.is_followed = false;
            return;
        }
    }
}

/// Whether a write of the mark can be an erasure. Outside a consortium it is an ordinary value.
#[must_use]
pub fn can_erase(group: &Group) -> bool {
    group.permissions().is_none_or(|known| known.is_closed())
}

/// The maps and keys to which a client's signed trx or batch writes the mark.
#[must_use]
pub fn marks_in(group: &Arc<Group>, trx: &Trx) -> Vec<Mark> {
    if !can_erase(group) {
        return Vec::new();
    }
    let payloads = trx.items().filter_map(|item| values::payload_of(group, &item));
    let writes = payloads.filter_map(|payload| read_map_writes(&payload).ok());
    let marks = writes.flat_map(|batch| batch.entries).filter(|write| write.value == ERASED);
    marks.map(|write| Mark::new(group, write.map, write.key)).collect()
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
