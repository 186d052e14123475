//! Connects the [bounds on the time of blocks](crate::blocks::time) with the core and with signed heads.

use quorate_consensus::core::{Backlog, Core, Decision, Env, Prospect, Time};
use quorate_consensus::image::Image;
use quorate_crypto::threshold::NodeIndex;
use quorate_ledger::chain::header::BlockHeader;

use super::Ordering;
use crate::blocks::parts::local::Local;
use crate::blocks::parts::{Out, nanoseconds};
use crate::blocks::time::{Bounds, vouchers};
use crate::executor::proposal::time_of;
use crate::limits::{HEAD_MARGIN_MS, MAX_HELD_PROPOSALS, MAX_PROPOSAL_TRXS};

/// A message of a producer.
#[derive(Image)]
pub(crate) struct Arrival<M> {
    pub(crate) from: NodeIndex,
    pub(crate) message: M,
    /// When it began to arrive.
    pub(crate) began: Time,
}

impl<C: Core> Ordering<C> {
    /// TIM-2: holds a proposal back for [`Self::release_proposal`].
    pub(super) fn hold_back(&mut self, arrival: Arrival<C::Message>) {
        let Some(held) = self.producing.as_mut().map(|it| &mut it.held) else { return };
        let theirs = held.iter().enumerate().filter(|(_, it)| it.from == arrival.from);
        if let Some((oldest, _)) = theirs.rev().nth(MAX_HELD_PROPOSALS - 1) {
            held.remove(oldest);
        }
        held.push(arrival);
    }

    /// TIM-2: gives the core a proposal that need not wait any more, and returns whether there was one. `signed` is
    /// the time of the last head that this process has signed.
    pub(crate) fn release_proposal(
        &mut self,
        local: &Local,
        signed: Time,
        env: &mut Env,
        out: &mut Out,
    ) -> bool {
        let (Some(producing), Some(core)) = (&self.producing, self.core()) else { return false };
        let is_due = |held: &Arrival<C::Message>| match core.prospect(&held.message) {
            Prospect::NoVote => true,
            Prospect::Later => false,
            Prospect::Vote { batch, votes } => {
                let waited_ms = local.now.0.saturating_sub(held.began.0);
                // A batch without a time makes no block.
                votes >= vouchers(producing.committee)
                    || time_of(batch)
                        .is_none_or(|it| self.bounds(local, signed).is_timely(it, waited_ms))
            }
        };
        let due = producing.held.iter().position(is_due);
        let Some((place, producing)) = due.zip(self.producing.as_mut()) else { return false };
        let Arrival { from, message, .. } = producing.held.remove(place);
        self.receive(env, from, message, out);
        true
    }

    fn bounds(&self, local: &Local, signed: Time) -> Bounds {
        let now = local.wall_clock();
        let opened = self.producing.as_ref().map_or(now, |it| it.opened);
        // After the clock was set back, its former times would keep this producer from voting.
        let promised = signed.max(opened.before(HEAD_MARGIN_MS)).min(now.before(HEAD_MARGIN_MS));
        Bounds { now, parent_ns: self.last_block_ns(local), promised }
    }

    /// The time of the last block for which this producer has voted.
    fn last_block_ns(&self, local: &Local) -> i64 {
        self.pending().map_or(local.ledger.block_time(), |it| it.block.header.timestamp)
    }

    /// TIM-4: the time for a signed head in nanoseconds, and the promise that the producer makes with it.
    pub(crate) fn head_time(&self, local: &Local) -> (i64, Time) {
        let now = local.wall_clock();
        if !local.bounds_time() {
            return (nanoseconds(local.now), Time(0));
        }
        // The proposal for a waiting trx may be on its way, and on a slow link for longer than the margin.
        let is_ordering = self.producing.as_ref().is_some_and(|it| it.told != Backlog::Empty)
            || !self.queue.is_empty()
            || self.abandoned(local).is_some()
            || self.core().is_none_or(C::has_votes);
        let promise = if is_ordering { Time(0) } else { now.before(HEAD_MARGIN_MS) };
        // No block is earlier than its parent, so that time needs no promise.
        let certain_ns = self.last_block_ns(local).saturating_sub(1).min(nanoseconds(now));
        (certain_ns.max(nanoseconds(promise)), promise)
    }

    /// TIM-5: keeps what the core has accepted, before it leaves its epoch undecided.
    pub(super) fn note_abandoned(&mut self) {
        if let Some(producing) = self.producing.as_mut().filter(|it| it.committee.faulty() == 0)
            && let Some(accepted) = producing.core.as_ref().and_then(C::accepted)
        {
            producing.abandoned = Some(accepted);
        }
    }

    /// TIM-5: what this producer has accepted and not decided, if that can still become the next block.
    pub(crate) fn abandoned(&self, local: &Local) -> Option<&Decision> {
        let first = local.chain()?.next_epoch();
        self.producing.as_ref()?.abandoned.as_ref().filter(|decision| decision.epoch >= first)
    }

    /// TIM-5: whether this producer may vote for any block of the others that has this header's time.
    pub(crate) fn takes_time_of(&self, local: &Local, signed: Time, header: &BlockHeader) -> bool {
        let Some(committee) = self.producing.as_ref().map(|it| it.committee) else { return false };
        !local.bounds_time()
            || committee.faulty() > 0
            || self.remembered > header.epoch
            || self.votes.of(header.id, header.hash()).count() >= vouchers(committee)
            || self.bounds(local, signed).is_timely(header.timestamp, 0)
    }

    /// TIM-6: how many trxs this leader proposes at most.
    pub(super) fn timely_trxs(&self) -> usize {
        let backoff = self.core().and_then(C::leadership).map_or(0, |led| led.backoff);
        MAX_PROPOSAL_TRXS >> backoff.saturating_sub(2)
    }
}
