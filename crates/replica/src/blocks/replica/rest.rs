//! What the marks of [resting](crate::blocks::rest) producers mean for the other parts of a replica.

use quorate_consensus::core::{Core, Time};

use super::Replica;
use crate::blocks::rest::{Report, Stance};

impl<C: Core> Replica<C> {
    /// What the member's [`Heartbeat`](crate::blocks::rest::Heartbeat) gets once the last turn is durable.
    #[must_use]
    pub fn stance(&self) -> Option<Stance> {
        self.ordering.stance(self.now)
    }

    /// Takes a report. A mark shows that its producer runs, as a frame does.
    pub(super) fn take_marks(&mut self, report: &Report) {
        if self.ordering.take_report(self.now, report) {
            for (sender, ms) in &report.heard_ms {
                let at = Time(self.now.0.saturating_sub(*ms));
                self.heard_at(at, report.view, *sender);
                self.door.hear_member(at);
            }
        }
    }

    /// RST-1: whether this node fetches blocks. The marks of a quorum show a resting producer that it lacks none.
    pub(super) fn asks_for_blocks(&self) -> bool {
        self.lacks_key().is_none() && (self.sync.is_busy() || !self.ordering.rests(&self.pool))
    }
}
