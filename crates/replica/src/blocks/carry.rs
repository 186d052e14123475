//! What a member takes along when its operator replaces its ledger by another history of the same group.

use std::sync::Arc;

use quorate_consensus::core::{Record, Recovered, Time, Topic};
use quorate_ledger::chain::keyring::KeyRing;
use quorate_ledger::chain::trx::TrxType;
use quorate_ledger::encoding::ids::BlockId;
use quorate_ledger::governance::Message;
use quorate_ledger::governance::detached::Erase;

use super::dropped::{self, DropLog, Dropped};
use super::parts::genesis::GENESIS_NOTE;
use super::parts::mempool::own_message;
use super::pool;

/// The records for the new, empty journal: the genesis documents, the acknowledged transactions that still wait for a
/// block, and the reports of those that were dropped earlier.
///
/// Waiting transactions are encrypted with the key in force. With `is_key_dropped` they are reported as dropped
/// instead. Encrypting them again would disclose them to the members that the key was meant to exclude.
///
/// The erasure of a version after `last_common` is reported as dropped too, because the new history can give that
/// version to another value. So is a GOVERN transaction that `keys` cannot decrypt, which may be such an erasure.
#[must_use]
pub fn carried_over(
    old: &Recovered,
    keys: &KeyRing,
    last_common: BlockId,
    is_key_dropped: bool,
    now: Time,
) -> Vec<Record> {
    let mut records = Vec::new();
    let mut reports = DropLog::default();
    let mut waiting = Vec::new();
    for (topic, key, bytes) in &old.notes {
        let note = Record::Note { topic: *topic, key: key.clone(), bytes: Arc::clone(bytes) };
        match topic {
            Topic::Group if key == GENESIS_NOTE => records.push(note),
            Topic::Group if key.starts_with(dropped::NOTE) => {
                reports.restore(bytes);
                records.push(note);
            }
            Topic::Pool => waiting.extend(pool::read_note(key, bytes).map(|(_, trx)| (trx, note))),
            Topic::Group | Topic::Vote | Topic::Change => {}
        }
    }
    // The node sends these two kinds on its own, for a view that the new history may not contain.
    waiting.retain(|(trx, _)| !matches!(trx.kind, TrxType::Committee | TrxType::Consensus));
    for (trx, note) in waiting {
        let reason = match own_message(keys, &trx) {
            // DRP-5.
            Some(message) if message.is_bare_confirmation() => continue,
            _ if is_key_dropped => {
                "it is encrypted with a group key that only a dropped history contains"
            }
            Some(Message::Erase(Erase { version: Some(version), .. }))
                if version.block > last_common =>
            {
                "it erases a version that only a dropped history contains"
            }
            None if trx.kind == TrxType::Govern => "the node could not decrypt it during a move",
            _ => {
                records.push(note);
                continue;
            }
        };
        let report = Dropped {
            number: reports.next_number(),
            at: now,
            block: old.last_certificate,
            expired: false,
            reason: reason.to_owned(),
            trx: trx.trx.clone(),
        };
        records.extend(reports.add(trx.id, Arc::new(report)));
    }
    records
}
