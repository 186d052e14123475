//! Tells from a block alone which of its trxs have written which keys.
//!
//! Readers need that if they have not executed the block, or have kept only its write set. The
//! result names no wrong trx. It lacks the system's own maps, writes that have waited for a parallel
//! chain, and keys for which conditional trxs compete in format 1, which records no results.

use std::collections::BTreeMap;

use quorate_ledger::block::Block;
use quorate_ledger::changes::{Author, WriteLog};
use quorate_ledger::group::GroupDescriptor;
use quorate_ledger::proto::{MapWrite, MapWriteOp, Trx, TrxType};
use quorate_ledger::result::TrxResult;
use quorate_ledger::state::State;

use super::{Payload, RuleContext, read_payload};

/// A trx as the author of writes.
pub(super) fn author(trx: &Trx) -> Author {
    Author { trx: trx.trx_id.clone(), sender: trx.sender_pubkey.clone() }
}

/// Adds the writes of a trx that has taken effect to a log.
pub(crate) fn log_writes<'a>(
    log: &mut WriteLog,
    writes: impl Iterator<Item = &'a MapWrite>,
    author: impl FnOnce() -> Author,
) {
    let mark = log.mark();
    for write in writes {
        let value = (write.op() != MapWriteOp::Delete).then(|| write.value.as_slice().into());
        log.push(&write.map, &write.key, value);
    }
    log.attribute(mark, author);
}

/// The log of a certified block, as far as the block shows it.
#[must_use]
pub fn infer_log(descriptor: &GroupDescriptor, block: &Block) -> WriteLog {
    let ground = RuleContext { descriptor, state: &State::new() };
    let batch_of = |trx: &Trx| {
        let kind = trx.trx_type().filter(|k| matches!(k, TrxType::MapWrite | TrxType::Parallel))?;
        match read_payload(&ground, trx, kind).ok()? {
            Payload::Maps(batch) => Some(batch),
            Payload::Parallel(item) => item.immediate(block.header.format()).cloned(),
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
        log_writes(&mut log, certain, || author(trx));
    }
    log
}
