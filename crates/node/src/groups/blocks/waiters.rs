//! Callers that wait for a block, or for the end of a trx.

use std::collections::BTreeMap;
use std::sync::Arc;

use parking_lot::Mutex;
use quorate_ledger::chain::block::{Block, with_places};
use quorate_ledger::encoding::ids::{BlockId, TrxId};
use quorate_ledger::encoding::proto::Trx;
use quorate_replica::blocks::dropped::Dropped;
use quorate_replica::blocks::query::progress::Progress;
use tokio::sync::watch;
use tokio::time::{Instant, timeout_at};

use super::Group;
use crate::groups::AskError;
use crate::limits::MAX_AWAITED_TRXS;

/// An id as its batch and index, so that the callers of one batch are neighbours. Any other id has the index 0.
type Key = (TrxId, u16);
type Callers = watch::Sender<Option<Progress>>;

fn key_of(id: TrxId) -> Key {
    id.in_batch().unwrap_or((id, 0))
}

/// The callers that wait for items of a trx, each with the index of its item. Other items cost nothing.
fn callers_of<'a>(
    waiting: &'a BTreeMap<Key, Callers>,
    trx: &Trx,
) -> impl Iterator<Item = (usize, &'a Callers)> {
    let found = trx.id().map(key_of).map(|(whole, first)| {
        let items = waiting.range((whole, first)..(whole, first + trx.item_count() as u16));
        items.map(move |((_, index), callers)| (usize::from(index - first), callers))
    });
    found.into_iter().flatten()
}

/// The channels by which a group's thread wakes waiting callers.
#[derive(Default)]
pub(super) struct Waiters {
    trxs: Mutex<BTreeMap<Key, Callers>>,
    /// Changes after the group has published a new head.
    head: watch::Sender<()>,
}

impl Waiters {
    pub(super) fn ordered(&self, block: &Arc<Block>) {
        let waiting = self.trxs.lock();
        if waiting.is_empty() {
            return;
        }
        for (first, trx) in with_places(&block.trxs) {
            for (index, callers) in callers_of(&waiting, trx) {
                let place = first as usize + index;
                callers.send_replace(Some(Progress::Ordered(Arc::clone(block), place)));
            }
        }
    }

    pub(super) fn dropped(&self, dropped: &Arc<Dropped>) {
        for (_, callers) in callers_of(&self.trxs.lock(), &dropped.trx) {
            callers.send_replace(Some(Progress::Dropped(Arc::clone(dropped))));
        }
    }

    pub(super) fn head_moved(&self) {
        self.head.send_replace(());
    }

    /// Ends all waits for trxs.
    pub(super) fn close(&self) {
        self.trxs.lock().clear();
    }
}

/// A caller's registration for the end of one trx.
pub(crate) struct Awaited {
    waiters: Arc<Waiters>,
    key: Key,
    /// `None` only during the drop.
    end: Option<watch::Receiver<Option<Progress>>>,
}

impl Awaited {
    /// Returns when the trx is ordered or dropped; `None` at the deadline, or if the group stops.
    pub(crate) async fn until(&mut self, deadline: Instant) -> Option<Progress> {
        let end = self.end.as_mut()?;
        timeout_at(deadline, end.changed()).await.ok()?.ok()?;
        end.borrow().clone()
    }
}

impl Drop for Awaited {
    fn drop(&mut self) {
        self.end = None;
        let mut waiting = self.waiters.trxs.lock();
        if waiting.get(&self.key).is_some_and(watch::Sender::is_closed) {
            waiting.remove(&self.key);
        }
    }
}

impl Group {
    /// Registers for a later end of a trx or of a batch's item. Register before you submit it or look it up.
    pub(crate) fn await_trx(&self, id: TrxId) -> Result<Awaited, AskError> {
        let (waiters, key) = (&self.port.waiters, key_of(id));
        let mut waiting = waiters.trxs.lock();
        if waiting.len() >= MAX_AWAITED_TRXS {
            return Err(AskError::Busy);
        }
        let end = Some(waiting.entry(key).or_default().subscribe());
        Ok(Awaited { waiters: Arc::clone(waiters), key, end })
    }

    /// How far a trx has come when it ends, or else at the deadline.
    pub(crate) async fn progress(
        &self,
        id: TrxId,
        deadline: Instant,
    ) -> Result<Progress, AskError> {
        let mut awaited = self.await_trx(id)?;
        Ok(match self.read(move |ledger| ledger.progress(id)).await? {
            open @ (Progress::Unknown | Progress::Waiting(_)) => {
                awaited.until(deadline).await.unwrap_or(open)
            }
            ended => ended,
        })
    }

    /// Waits for a block. Returns whether this node has it by the deadline.
    pub(crate) async fn reaches(&self, block: BlockId, deadline: Instant) -> bool {
        let mut moved = self.port.waiters.head.subscribe();
        timeout_at(deadline, moved.wait_for(|()| self.live().status.head >= block)).await.is_ok()
    }
}
