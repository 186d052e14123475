//! The items of the list `pubqueue` that clients have acknowledged.

use std::collections::{BTreeSet, VecDeque};

use parking_lot::Mutex;
use quorate_client::answers::quorum::QueueState;
use quorate_ledger::encoding::ids::TrxId;

use crate::limits::MAX_ACKNOWLEDGED;

/// A trx and its state. A client that has acknowledged a FAIL must still see a later SUCCESS.
type TrxState = (TrxId, QueueState);

/// The trxs that clients have acknowledged since the node started.
#[derive(Default)]
pub struct Acknowledged(Mutex<(BTreeSet<TrxState>, VecDeque<TrxState>)>);

impl Acknowledged {
    /// Returns false if the trx was acknowledged before.
    pub fn add(&self, outcome: TrxState) -> bool {
        let (ids, order) = &mut *self.0.lock();
        if !ids.insert(outcome) {
            return false;
        }
        order.push_back(outcome);
        if order.len() > MAX_ACKNOWLEDGED
            && let Some(oldest) = order.pop_front()
        {
            ids.remove(&oldest);
        }
        true
    }

    pub fn has(&self, id: Option<TrxId>, state: QueueState) -> bool {
        id.is_some_and(|id| self.0.lock().0.contains(&(id, state)))
    }
}
