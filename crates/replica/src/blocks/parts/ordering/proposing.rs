//! When a producer proposes trxs of its pool, and for which proposals of a leader it votes.
//!
//! | line | rule |
//! |---|---|
//! | RHY-1 | A producer proposes when its core is ready and an interval has passed since its last proposal. If others have begun the epoch, it proposes at once. BLK-5 must permit it in both cases. A producer that [rests](crate::blocks::rest) proposes nothing. |
//! | RHY-2 | While the result of a consensus change waits, the interval is at most [`crate::blocks::change::limits::MIN_EPOCH_TICK`], the shortest that a group can have. The change may correct an interval that is far too long, and must not wait for the end of it. |
//! | RHY-3 | While a full block waits, a producer does not wait for the interval, unless the last two epochs have made no block. |
//! | LAG-1 | While packets wait on its own node, a producer gives the others [`crate::limits::LAGS_PER_EPOCH`] such waits for an epoch, at most [`crate::limits::MAX_LAG_GRACE_MS`], before it asks for another leader or for repeated messages (STA-1). Both would add to its load, and what it misses may be among the waiting packets. |
//! | LED-1 | Where only a leader proposes, a member votes for no batch that does not decode, has no trxs, is longer than [`MAX_PROPOSAL`] before block format 5, or has a time more than [`MAX_AHEAD_MS`] ahead of the member's clock. The block would get that time, and trxs would expire by it. If the clocks of more than `f` members are slow, they replace the leader until one leads whose clock is slow enough. A consortium has [other bounds](crate::blocks::time) on the time. |
//! | LED-2 | After two epochs in a row that made no block a leader waits an interval. A leader whose epochs make no blocks although trxs wait is replaced like one that leaves a trx out. |

use std::collections::BTreeSet;

use quorate_consensus::core::{Backlog, Core, Env, Message, Prospect, Time};
use quorate_consensus::evidence::{Evidence, Fault};
use quorate_consensus::limits::MAX_PROPOSAL;
use quorate_consensus::trace::Trace;
use quorate_ledger::encoding::format::Format;
use quorate_ledger::encoding::ids::{Epoch, TrxId};
use quorate_ledger::mutants::{Mutant, mutated};

use super::Ordering;
use super::producer::Selection;
use super::timely::Arrival;
use crate::blocks::parts::ledger::Chain;
use crate::blocks::parts::local::Local;
use crate::blocks::parts::mempool::{Judge, Mempool};
use crate::blocks::parts::{Out, nanoseconds};
use crate::blocks::pool::Pool;
use crate::executor::CheckedTrx;
use crate::executor::proposal::Proposal;
use crate::limits::{BARREN_EPOCHS, JUDGED_TRXS, MAX_AHEAD_MS};

impl<C: Core> Ordering<C> {
    /// Whether trxs wait to be ordered, and whether they wait too long.
    pub(crate) fn backlog(
        &self,
        local: &Local,
        pool: &Mempool,
        judge: &Judge<'_, C::Generation>,
    ) -> Backlog {
        if pool.is_empty() && !(mutated(Mutant::BftAwaitsRefused) & pool.has_early()) {
            Backlog::Empty
        } else if self.leader_leaves_out(local, pool)
            || self.proposals_are_barren(local, pool, judge)
        {
            Backlog::Overdue
        } else {
            Backlog::Waiting
        }
    }

    /// FLW-3: whether blocks leave out a trx that the leader must have received.
    fn leader_leaves_out(&self, local: &Local, pool: &Mempool) -> bool {
        let own = || pool.overtaken().and_then(|trx| pool.accepted_at(&trx.id));
        pool.leaves_out() && own().is_none_or(|came| self.flow.leader_until(came) <= local.now)
    }

    /// LED-2: whether epochs make no blocks although the pool has a trx that the rules allow.
    fn proposals_are_barren(
        &self,
        local: &Local,
        pool: &Mempool,
        judge: &Judge<'_, C::Generation>,
    ) -> bool {
        let barren = self.barren_epochs();
        let Some(chain) = local.chain().filter(|_| barren >= BARREN_EPOCHS) else {
            return false;
        };
        let mut oldest = pool.oldest().take(JUDGED_TRXS);
        oldest.any(|trx| judge.admit(pool, chain, trx).is_ok())
    }

    /// RHY-1: proposes a batch if that is due, and returns whether it has.
    pub(crate) fn propose_due(
        &mut self,
        local: &Local,
        pool: &Mempool,
        env: &mut Env,
        backlog: Backlog,
        out: &mut Out,
    ) -> bool {
        self.measure_round(env.now);
        // The pool compares expiry times with the last block's time and not with this machine's
        // clock, which may be ahead of the time that the next block will get.
        let block_ns = local.ledger.block_time();
        let select = |epoch: Epoch, under_way: &BTreeSet<TrxId>| {
            let accounts = local.chain().and_then(Chain::accounts);
            let mut left_out = held_back(local, pool, epoch, under_way);
            if left_out.is_empty() {
                return pool.select_in_turn(block_ns, accounts, under_way);
            }
            left_out.extend(under_way);
            pool.select_in_turn(block_ns, accounts, &left_out)
        };
        let next = self.epoch().next();
        match self.overlapped(local, env.now, pool).map(|under_way| select(next, under_way)) {
            Some(trxs) if trxs.is_empty() => self.note_nothing_early(pool),
            Some(trxs) => {
                tracing::debug!(group = %self.group, "proposes before the certificate");
                out.trace(Trace::new("OVL-2", || "proposes before the certificate".to_owned()));
                self.propose_as_leader(local, env, next, trxs, out);
                return true;
            }
            None => {}
        }
        let hurries = self.hurries(local) && !pool.is_empty();
        let Some(selection) = self.wants_batch(env.now, pool, backlog, hurries) else {
            return false;
        };
        self.skip_alone(env, local.head_id(), out);
        match selection {
            Selection::Leader => {
                self.producing.iter_mut().for_each(|it| it.gathering.note_proposal(pool.items()));
                let trxs = select(self.epoch(), &BTreeSet::new());
                self.propose_as_leader(local, env, self.epoch(), trxs, out);
            }
            Selection::Share(lot) => {
                let time_ns = nanoseconds(local.block_clock());
                let (trxs, names) = self.choose_share(local, pool, env, lot, out);
                self.propose(env, &Proposal { time_ns, trxs }, &names, out);
            }
        }
        true
    }

    fn propose_as_leader(
        &mut self,
        local: &Local,
        env: &mut Env,
        epoch: Epoch,
        mut trxs: Vec<CheckedTrx>,
        out: &mut Out,
    ) {
        if local.bounds_time() {
            trxs.truncate(self.timely_trxs());
        }
        if let Some(producing) = &mut self.producing {
            producing.proposal_times.retain(|epoch, _| *epoch >= self.next_epoch);
            producing.proposal_times.insert(epoch, env.now);
        }
        self.note_under_way(env.now, epoch, &trxs);
        self.propose(env, &Proposal { time_ns: nanoseconds(local.block_clock()), trxs }, &[], out);
    }

    /// LED-1: gives the core a message, unless it has a batch for which this member does not vote.
    pub(crate) fn receive_acceptable(
        &mut self,
        local: &Local,
        env: &mut Env,
        arrival: Arrival<C::Message>,
        out: &mut Out,
    ) {
        let format = local.view().map_or(Format::FIRST, |view| view.format);
        let message = &arrival.message;
        let may_vote = self.core().is_some_and(|core| core.prospect(message) != Prospect::NoVote);
        let is_bounded = (may_vote || message.fresh_batch().is_some()) && local.bounds_time();
        // TIM-2: where the time is bounded, no time is a reason to accuse the leader.
        let latest = if is_bounded { Time(u64::MAX) } else { env.now };
        match unacceptable(latest, format, message) {
            Some(why) => {
                out.accuse(Evidence::new(arrival.from, Fault::BadProposal, why));
            }
            None if is_bounded && may_vote => self.hold_back(arrival),
            None => self.receive(env, arrival.from, arrival.message, out),
        }
    }
}

/// RAT-2 to RAT-5: the trxs that stay out of this producer's proposal for an epoch.
pub(super) fn held_back(
    local: &Local,
    pool: &Pool,
    epoch: Epoch,
    under_way: &BTreeSet<TrxId>,
) -> BTreeSet<TrxId> {
    let Some(chain) = local.chain() else { return BTreeSet::new() };
    pool.held_back(&local.rules(chain), local.ledger.block_time(), epoch, under_way)
}

/// LED-1: why this member does not vote for the batch that a leader proposes for an epoch.
fn unacceptable(now: Time, format: Format, message: &impl Message) -> Option<String> {
    let batch = message.fresh_batch()?;
    // A member of release 0.3 could not read it, also when the next leader has to propose it again.
    if !format.takes_batches() && batch.len() > MAX_PROPOSAL {
        return Some("a proposal that is too long".to_owned());
    }
    match Proposal::decode_in(format, batch) {
        Err(error) => Some(error.to_string()),
        Ok(proposal) if proposal.trxs.is_empty() => Some("a proposal without trxs".to_owned()),
        Ok(proposal) if proposal.time_ns > nanoseconds(now.after(MAX_AHEAD_MS)) => {
            Some("a proposal from the future".to_owned())
        }
        Ok(_) => None,
    }
}

#[cfg(test)]
mod tests {
    use quorate_consensus::modsmart::message::{Body, ModSmartMessage, Regency, Value};

    use super::*;

    #[test]
    fn only_format_5_has_proposals_that_release_0_3_cannot_read() {
        let batch = Proposal { time_ns: 0, trxs: vec![vec![0; MAX_PROPOSAL / 4]; 4] }.encode();
        let (regency, value) = (Regency(0), Value::new(Regency(0), batch.into()));
        let message = ModSmartMessage { epoch: Epoch(1), body: Body::Propose { regency, value } };
        assert_eq!(unacceptable(Time(0), Format::WITH_HISTORY, &message), None);
        assert!(unacceptable(Time(0), Format::WITH_REFUSALS, &message).is_some());
    }
}
