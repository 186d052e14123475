//! Lets a producer execute a proposal while the ACCEPTs for it travel.
//!
//! | line | rule |
//! |---|---|
//! | DFT-1 | [`DRAFT_PAUSE_MS`] after its ACCEPT for at least [`DRAFTED_BYTES`] has left, a producer builds the block in memory, once in each epoch. It records that draft and votes for it only if the epoch decides the same value on the same head. |

use quorate_consensus::core::{Core, Decision, Time};
use quorate_consensus::image::Image;
use quorate_ledger::encoding::ids::Epoch;

use super::Ordering;
use crate::blocks::block_maker::{Built, Head};
use crate::limits::{DRAFT_PAUSE_MS, DRAFTED_BYTES};

/// The value that a producer has last accepted, and its block.
#[derive(Default, Image)]
pub(super) struct Drafting {
    /// The last epoch in which the producer has accepted a value.
    epoch: Option<Epoch>,
    /// The value without a block, and the time of the next step for it.
    due: Option<(Time, Decision)>,
    /// Whether the turn that recorded the ACCEPT has ended.
    has_left: bool,
    pub(super) draft: Option<(Decision, Built)>,
}

impl Drafting {
    pub(super) fn wake(&self) -> Option<Time> {
        self.due.as_ref().map(|(at, _)| *at)
    }
}

impl<C: Core> Ordering<C> {
    /// DFT-1: the value whose block the caller should build now.
    pub(crate) fn due_draft(&mut self, now: Time) -> Option<Decision> {
        let (epoch, is_undecided) = (self.next_epoch, self.gate_open());
        let producing = self.producing.as_mut()?;
        if !is_undecided || !producing.accepts_on_certificates() {
            producing.drafting.due = None;
            return None;
        }
        let drafting = &mut producing.drafting;
        if drafting.epoch != Some(epoch) {
            *drafting = Drafting::default();
            let accepted = producing.core.as_ref()?.accepted()?;
            let is_large = accepted.batches.values().any(|batch| batch.len() >= DRAFTED_BYTES);
            drafting.epoch = Some(epoch);
            // The ACCEPT leaves after this turn's sync. Only a later turn knows when that was.
            drafting.due = is_large.then(|| (now.after(1), accepted));
        }
        let (_, accepted) = drafting.due.take_if(|(at, _)| *at <= now)?;
        if drafting.has_left {
            return Some(accepted);
        }
        drafting.has_left = true;
        drafting.due = Some((now.after(DRAFT_PAUSE_MS), accepted));
        None
    }

    /// Keeps the block that the caller has built for [`Self::due_draft`].
    pub(crate) fn keep_draft(&mut self, accepted: Decision, built: Built) {
        if let Some(producing) = &mut self.producing {
            producing.drafting.draft = Some((accepted, built));
        }
    }

    /// DFT-1: takes the draft, if it is the block of this decision.
    pub(crate) fn take_draft(&mut self, head: &Head, decision: &Decision) -> Option<Built> {
        let (accepted, built) = self.producing.as_mut()?.drafting.draft.take()?;
        (accepted == *decision && built.pending.block.header.previous == head.hash).then_some(built)
    }
}
