//! Tells the node's watchers of final blocks, in order. Those that the node has [held back](super::seed_anchor) are read
//! from the ledger and told afterwards.

use std::sync::Arc;
use std::time::{Duration, Instant};

use quorate_ledger::chain::block::Block;
use quorate_ledger::chain::certificate::Certificate;
use quorate_ledger::encoding::ids::BlockId;

use super::{BlockWorker, Committed};
use crate::limits::MAX_EVENTS;

/// Pause after some of these blocks, in which the watchers take them and the group does its other work.
const PAUSE: Duration = Duration::from_millis(5);
/// How many are told between two pauses, while the watchers keep up.
const AT_ONCE: usize = 16;

/// The blocks that watchers have not been told of.
#[derive(Clone, Copy)]
pub(super) struct Untold {
    first: BlockId,
    due: Instant,
}

impl BlockWorker {
    /// Tells of a block that has just become final, now or later.
    pub(super) fn tell(&mut self, block: Arc<Block>, certificate: Arc<Certificate>) {
        if self.untold.is_some() || self.port.holds_back() {
            self.untold.get_or_insert(Untold { first: block.header.id, due: Instant::now() });
        } else {
            self.tell_now(block, certificate);
        }
    }

    fn tell_now(&self, block: Arc<Block>, certificate: Arc<Certificate>) {
        let keys = self.port.author.key_ring();
        // There may be no watcher.
        let _ = self.events.send(Committed { group: self.group, block, certificate, keys });
    }

    /// How long it is until [`Self::tell_untold`] has something to do.
    pub(super) fn telling_wait(&self) -> Option<Duration> {
        let untold = self.untold.filter(|_| !self.port.holds_back())?;
        Some(untold.due.saturating_duration_since(Instant::now()))
    }

    /// Tells of the next blocks that were held back.
    pub(super) fn tell_untold(&mut self) {
        let is_due = self.telling_wait() == Some(Duration::ZERO);
        let Some(Untold { first, .. }) = self.untold.filter(|_| is_due) else { return };
        let status = &self.live.load().status;
        let count = if self.events.len() < MAX_EVENTS / 2 { AT_ONCE } else { 1 };
        let mut ids = (first.max(status.first).0..=status.head.0).map(BlockId);
        for id in ids.by_ref().take(count) {
            match self.driver.ledger().block(id) {
                Ok(found) => self.tell_now(found.block.into(), found.certificate.into()),
                Err(error) => {
                    tracing::error!(group = %self.group, block = id.0, %error, "watchers miss a block");
                }
            }
        }
        self.untold = ids.next().map(|first| Untold { first, due: Instant::now() + PAUSE });
    }
}
