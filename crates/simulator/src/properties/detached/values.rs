//! The values that the ledger names, and those of them that their writers have asked to erase.

use prost::Message as _;
use quorate_ledger::chain::block::{Block, Item};
use quorate_ledger::chain::keyring::KeyRing;
use quorate_ledger::chain::map_write::Version;
use quorate_ledger::chain::result::TrxResult;
use quorate_ledger::encoding::codec::Canonical as _;
use quorate_ledger::encoding::ids::BlockId;
use quorate_ledger::encoding::proto::{MapWriteBatch, TrxType};
use quorate_ledger::governance::detached::{BlobId, ERASED, Entry, Erase, Series};
use quorate_ledger::governance::{self, Message};
use quorate_ledger::state::State;

use crate::faults::Counts;
use crate::properties::Violation;

/// One write of a detached value.
pub struct Written {
    /// The entry that the executor has made.
    pub entry: Entry,
    /// The blob that it names.
    pub id: BlobId,
    /// The time of its block, in seconds since the Unix epoch.
    pub time: i64,
    /// The block in which its writer has asked for its erasure.
    pub erased_in: Option<BlockId>,
}

/// All writes of detached values. No simulated rule lets a member erase the values of another.
#[derive(Default)]
pub struct Values {
    /// In the order of the ledger.
    pub written: Vec<Written>,
    /// The time of the last block, in seconds since the Unix epoch.
    pub time: i64,
}

impl Values {
    /// The writes that name a blob.
    pub fn naming(&self, id: BlobId) -> impl Iterator<Item = &Written> {
        self.written.iter().filter(move |it| it.id == id)
    }

    /// The writes that are not erased.
    pub fn live(&self) -> impl Iterator<Item = &Written> {
        self.written.iter().filter(|it| it.erased_in.is_none())
    }

    /// Follows a newly final block. The state after it must have erased exactly what the writers have asked for.
    pub fn ordered(
        &mut self,
        block: &Block,
        state: &State,
        keys: &KeyRing,
        counts: &mut Counts,
    ) -> Result<(), Violation> {
        let id = block.header.id;
        self.time = block.header.timestamp.div_euclid(1_000_000_000);
        for item in block.items().filter(|item| item.result == Some(TrxResult::Done)) {
            let payload = item.open(&keys.at(id)).unwrap_or_default();
            self.follow(id, &item, &payload, state, counts);
        }
        let differs = |it: &&Written| it.entry.is_erased(state) != it.erased_in.is_some();
        let Some(Written { entry, erased_in, .. }) = self.written.iter().find(differs) else {
            return Ok(());
        };
        let (property, verb) = match erased_in {
            Some(_) => ("erasure_leaves_nothing", "spares"),
            None => ("written_value_stays", "erases"),
        };
        let text = format!("block {id} {verb} version {} against its writer's will", entry.version);
        Err(Violation::new(property, text))
    }

    fn follow(
        &mut self,
        block: BlockId,
        item: &Item<'_>,
        payload: &[u8],
        state: &State,
        counts: &mut Counts,
    ) {
        let series_at = |map: &str, key: &[u8]| {
            let sender = item.sender().expect("an ordered trx has a sender");
            Series::new(map, key, governance::address_of(&sender))
        };
        if item.kind() == Some(TrxType::MapWrite) {
            for write in MapWriteBatch::decode(payload).unwrap_or_default().entries {
                let series = series_at(&write.map, &write.key);
                if write.value == ERASED {
                    counts.add_many("erased_by_mark", self.erase(block, series, None));
                } else if let Some(entry) =
                    series.entry(state, Version { block, place: item.place })
                {
                    let is_first = self.live().all(|it| it.id.series != series);
                    counts.add(if is_first { "value_written" } else { "value_overwritten" });
                    let id = BlobId::of(&entry);
                    self.written.push(Written { entry, id, time: self.time, erased_in: None });
                }
            }
        } else if item.kind() == Some(TrxType::Govern)
            && let Ok(Message::Erase(Erase { map, key, version })) = Message::from_bytes(payload)
        {
            let event = if version.is_some() { "erased_by_version" } else { "erased_by_request" };
            counts.add_many(event, self.erase(block, series_at(&map, &key), version));
        }
    }

    /// Erases a series, or one version with the other writes of its commitment. Returns the number of these writes.
    fn erase(&mut self, block: BlockId, series: Series, version: Option<Version>) -> u64 {
        let named =
            self.live().find(|it| it.id.series == series && Some(it.entry.version) == version);
        let commitment = named.map(|it| it.entry.commitment);
        let mut count = 0;
        for written in self.written.iter_mut().filter(|it| it.id.series == series) {
            let is_meant = version.is_none() || Some(written.entry.commitment) == commitment;
            if is_meant && written.erased_in.is_none() {
                written.erased_in = Some(block);
                count += 1;
            }
        }
        count
    }
}
