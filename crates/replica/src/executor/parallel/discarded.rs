//! The pending writes that the group has discarded although their chain has taken its part (ACC-3, VAL-3). No block
//! has a result for them, so the state has one for as long as it has the final height.
//!
//! | map | key | value |
//! |---|---|---|
//! | `quorate.parallel.discarded` | title, 0, height (8) | a list of trx id (16) and result |

use quorate_ledger::chain::map_write::WriteError;
use quorate_ledger::chain::result::TrxResult;
use quorate_ledger::encoding::codec::{Canonical, CodecError, Reader, Writer};
use quorate_ledger::encoding::ids::TrxId;
use quorate_ledger::encoding::proto::MapWrite;
use quorate_ledger::parallel::{Title, key};
use quorate_ledger::state::{Maps, StateView};

use crate::limits::MAX_PENDING_TRXS;

const DISCARDED: &str = "quorate.parallel.discarded";

/// Those of one height.
#[derive(Debug, Default)]
pub struct Discarded(pub Vec<(TrxId, TrxResult)>);

impl Canonical for Discarded {
    const MAX_BYTES: usize = 1 + 4 + MAX_PENDING_TRXS * (16 + TrxResult::MAX_BYTES);

    fn write(&self, writer: &mut Writer) {
        writer.list(&self.0, |writer, (trx, result)| {
            trx.write(writer);
            result.write(writer);
        });
    }

    fn read(reader: &mut Reader<'_>) -> Result<Self, CodecError> {
        let read = |reader: &mut Reader<'_>| Ok((TrxId::read(reader)?, TrxResult::read(reader)?));
        reader.list("discarded writes", MAX_PENDING_TRXS, read).map(Self)
    }
}

impl Discarded {
    /// Stores the list, or removes the row if it is empty. A height without either writes nothing.
    pub(super) fn save(
        &self,
        state: &mut StateView<'_>,
        title: &Title,
        height: u64,
    ) -> Result<(), WriteError> {
        let row = key(title, &height.to_be_bytes());
        match state.get(DISCARDED, &row) {
            _ if !self.0.is_empty() => state.put(DISCARDED, row, self.to_bytes()),
            Some(_) => state.delete(DISCARDED, row),
            None => Ok(()),
        }
    }
}

/// Why the group has discarded its part of a trx at a final height. A breach counts the writes as [`by_key`] has them.
#[must_use]
pub fn result(state: &dyn Maps, title: &Title, height: u64, trx: TrxId) -> Option<TrxResult> {
    let row = state.get(DISCARDED, &key(title, &height.to_be_bytes()))?;
    let all = Discarded::from_bytes(&row).expect("the executor writes what it can read");
    all.0.into_iter().find(|(id, _)| *id == trx).map(|(_, result)| result)
}

/// The last write to each key, in the order of map and key.
#[must_use]
pub fn by_key(mut writes: Vec<MapWrite>) -> Vec<MapWrite> {
    writes.reverse();
    writes.sort_by(|a, b| (&a.map, &a.key).cmp(&(&b.map, &b.key)));
    writes.dedup_by(|a, b| a.map == b.map && a.key == b.key);
    writes
}
