//! Tells from a block alone which of its trxs have written which keys.
//!
//! Readers need that if they have not executed the block, or have kept only its write set. The
//! result names no wrong trx. It lacks the system's own maps, writes that have waited for a parallel
//! chain, and keys for which conditional trxs compete in format 1, which records no results.

use std::collections::BTreeMap;

use crate::chain::block::Block;
use crate::chain::group::GroupDescriptor;
use crate::chain::map_write::read_map_writes;
use crate::chain::result::TrxResult;
use crate::chain::trx::decrypt_payload;
use crate::encoding::proto::{MapWrite, Trx, TrxType};
use crate::parallel::read_item;
use crate::state::write_log::{Author, WriteLog};

/// The log of a certified block of a format before 5, as far as the block shows it.
#[must_use]
pub fn infer_log(descriptor: &GroupDescriptor, block: &Block) -> WriteLog {
    let batch_of = |trx: &Trx| {
        let payload = || decrypt_payload(&descriptor.cipher_key, &trx.data).ok();
        match trx.trx_type()? {
            TrxType::MapWrite => read_map_writes(&payload()?).ok(),
            TrxType::Parallel => {
                let item = read_item(&payload()?, &trx.group_id).ok()?;
                item.immediate(block.header.format()).cloned()
            }
            _ => None,
        }
    };
    let trxs = block.trxs.iter().enumerate();
    let batches: Vec<_> = trxs
        .filter(|(place, _)| block.results.get(*place).is_none_or(|r| *r == TrxResult::Done))
        .filter_map(|(_, trx)| Some((trx, batch_of(trx)?.entries)))
        .collect();
    // Without results: for each key its first trx, whether it has others, and whether one may have failed.
    let mut rivals = BTreeMap::new();
    for (trx, writes) in batches.iter().filter(|_| block.results.is_empty()) {
        let may_fail = writes.iter().any(MapWrite::is_condition);
        for write in writes {
            let (first, several, doubt) =
                rivals.entry((&write.map, &write.key)).or_insert((&trx.trx_id, false, false));
            *several |= **first != trx.trx_id;
            *doubt |= may_fail;
        }
    }
    let mut log = WriteLog::default();
    for (trx, writes) in &batches {
        let certain = writes.iter().filter(|write| {
            !matches!(rivals.get(&(&write.map, &write.key)), Some((_, true, true)))
        });
        log.extend(certain, || Author::of(trx));
    }
    log
}
