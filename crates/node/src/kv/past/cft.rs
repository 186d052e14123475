//! Finds the entry of a `cft` group that a time means.

use std::sync::Arc;

use quorate_ledger::cft::stamp::Stamp;
use quorate_replica::api::QueryError;

use super::{Unread, last_until};
use crate::groups::cft::CftGroup;
use crate::groups::{AskError, Hosted};
use crate::stream::{FinalEntry, StreamedLedger, entry};

/// The last entry up to `head` that its leader has appended by this time.
pub(super) async fn entry_at(cft: &Arc<CftGroup>, time: i64, head: u64) -> Result<u64, Unread> {
    let ledger = &StreamedLedger::Group(Hosted::Cft(Arc::clone(cft)));
    last_until(time, (1, head), |seqno| time_of(ledger, seqno)).await
}

/// Signatures and the entries of the service itself have no time, and count with the write before them.
async fn time_of(ledger: &StreamedLedger, seqno: u64) -> Result<i64, AskError> {
    for seqno in (1..=seqno).rev() {
        let Some(FinalEntry::Transaction { transaction, .. }) = entry(ledger, seqno).await? else {
            return Err(QueryError::NotFound("entry").into());
        };
        if let Some(stamp) = Stamp::read(&transaction.claims, None) {
            return Ok(stamp.time_ns().try_into().unwrap_or(i64::MAX));
        }
    }
    Ok(i64::MIN)
}
