//! Callers that wait for a block, or for the end of a trx.

use std::collections::HashMap;
use std::sync::Arc;

use parking_lot::Mutex;
use quorate_ledger::block::Block;
use quorate_ledger::ids::{BlockId, TrxId};
use quorate_replica::blocks::dropped::Dropped;
use quorate_replica::blocks::query::progress::Progress;
use tokio::sync::watch;
use tokio::time::{Instant, timeout_at};

use super::Group;
use crate::groups::AskError;
use crate::limits::MAX_AWAITED_TRXS;

/// The channels by which a group's thread wakes waiting callers.
#[derive(Default)]
pub(super) struct Waiters {
    /// By the text of the id, so that the group's thread parses none.
    trxs: Mutex<HashMap<String, watch::Sender<Option<Progress>>>>,
    /// Changes after the group has published a new head.
    head: watch::Sender<()>,
}

impl Waiters {
    pub(super) fn ordered(&self, block: &Arc<Block>) {
        let waiting = self.trxs.lock();
        for (place, trx) in block.trxs.iter().enumerate() {
            if let Some(callers) = waiting.get(&trx.trx_id) {
                callers.send_replace(Some(Progress::Ordered(Arc::clone(block), place)));
            }
        }
    }

    pub(super) fn dropped(&self, dropped: &Arc<Dropped>) {
        if let Some(callers) = self.trxs.lock().get(&dropped.trx.trx_id) {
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
pub(crate) struct Awaited<'a> {
    waiters: &'a Waiters,
    id: String,
    /// `None` only during the drop.
    end: Option<watch::Receiver<Option<Progress>>>,
}

impl Awaited<'_> {
    /// Returns when the trx is ordered or dropped; `None` at the deadline, or if the group stops.
    pub(crate) async fn until(&mut self, deadline: Instant) -> Option<Progress> {
        let end = self.end.as_mut()?;
        timeout_at(deadline, end.changed()).await.ok()?.ok()?;
        end.borrow().clone()
    }
}

impl Drop for Awaited<'_> {
    fn drop(&mut self) {
        self.end = None;
        let mut waiting = self.waiters.trxs.lock();
        if waiting.get(&self.id).is_some_and(watch::Sender::is_closed) {
            waiting.remove(&self.id);
        }
    }
}

impl Group {
    /// Registers for a later end of a trx. Register before you submit the trx or look it up.
    pub(crate) fn await_trx(&self, id: TrxId) -> Result<Awaited<'_>, AskError> {
        let (waiters, id) = (&self.port.waiters, id.to_string());
        let mut waiting = waiters.trxs.lock();
        if waiting.len() >= MAX_AWAITED_TRXS {
            return Err(AskError::Busy);
        }
        let end = Some(waiting.entry(id.clone()).or_default().subscribe());
        Ok(Awaited { waiters, id, end })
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
