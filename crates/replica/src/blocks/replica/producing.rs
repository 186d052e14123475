//! What a member does as a producer: it proposes trxs of its pool, and handles frames.
//!
//! | line | rule |
//! |---|---|
//! | RHY-1 | A producer proposes when its core is ready and an interval has passed since its last proposal. If others have begun the epoch, it proposes at once. BLK-5 must permit it in both cases. A producer that [rests](crate::blocks::rest) proposes nothing. |
//! | RHY-2 | While the result of a consensus change waits, the interval is at most [`crate::blocks::change::limits::MIN_EPOCH_TICK`], the shortest that a group can have. The change may correct an interval that is far too long, and must not wait for the end of it. |
//! | RHY-3 | While a full block waits, a producer does not wait for the interval, unless the last two epochs have made no block. |
//! | LAG-1 | While packets wait on its own node, a producer gives the others [`crate::limits::LAGS_PER_EPOCH`] such waits for an epoch, at most [`crate::limits::MAX_LAG_GRACE_MS`], before it asks for another leader or for repeated messages (STA-1). Both would add to its load, and what it misses may be among the waiting packets. |
//! | LED-1 | Where only a leader proposes, a member votes for no batch that does not decode, has no trxs, is longer than [`MAX_PROPOSAL`] before block format 5, or has a time more than [`MAX_AHEAD_MS`] ahead of the member's clock. The block would get that time, and trxs would expire by it. If the clocks of more than `f` members are slow, they replace the leader until one leads whose clock is slow enough. |
//! | LED-2 | After two epochs in a row that made no block a leader waits an interval. A leader whose epochs make no blocks although trxs wait is replaced like one that leaves a trx out. |
//!
//! [`super::ordering`] has the producer's state, its statuses and what it does after a restart.

use std::fmt::Display;
use std::sync::Arc;

use quorate_consensus::core::{Backlog, Core, Env, Journal, Message, Time};
use quorate_consensus::evidence::{Evidence, Fault};
use quorate_consensus::limits::MAX_PROPOSAL;
use quorate_consensus::trace::Trace;
use quorate_crypto::threshold::NodeIndex;
use quorate_ledger::block::Block;
use quorate_ledger::codec::Canonical as _;
use quorate_ledger::format::Format;
use quorate_ledger::ids::TrxId;
use quorate_ledger::mutants::{Mutant, mutated};

use super::ledger::Chain;
use super::ordering::producer::Selection;
use super::{Out, Replica, nanoseconds};
use crate::api::PeerRef;
use crate::blocks::block_maker;
use crate::blocks::names::names_trxs;
use crate::blocks::wire::{CommitteeFrame, CommitteeMessage, Status};
use crate::executor::proposal::Proposal;
use crate::limits::{BARREN_EPOCHS, JUDGED_TRXS, MAX_AHEAD_MS};

impl<C: Core> Replica<C> {
    /// Whether trxs wait to be ordered, and whether they wait too long.
    pub(super) fn backlog(&self) -> Backlog {
        if self.pool.is_empty() && !(mutated(Mutant::BftAwaitsRefused) && self.pool.has_early()) {
            Backlog::Empty
        } else if self.leader_leaves_out() || self.proposals_are_barren() {
            Backlog::Overdue
        } else {
            Backlog::Waiting
        }
    }

    /// FLW-3: whether blocks leave out a trx that the leader must have received.
    fn leader_leaves_out(&self) -> bool {
        let own = || self.pool.oldest().next().and_then(|trx| self.pool.accepted_at(&trx.id));
        self.pool.leaves_out()
            && own().is_none_or(|came| self.ordering.flow.leader_until(came) <= self.now)
    }

    /// LED-2: whether epochs make no blocks although the pool has a trx that the rules allow.
    fn proposals_are_barren(&self) -> bool {
        let barren = self.ordering.barren_epochs();
        let Some(chain) = self.ledger.chain().filter(|_| barren >= BARREN_EPOCHS) else {
            return false;
        };
        let mut oldest = self.pool.oldest().take(JUDGED_TRXS);
        oldest.any(|trx| self.judge(chain, trx).is_ok())
    }
}

/// LED-1: why this member does not vote for the batch that a leader proposes for an epoch.
fn unacceptable(now: Time, format: Format, message: &impl Message) -> Option<String> {
    let batch = message.fresh_batch()?;
    // A member of release 0.3 could not read it, also when the next leader has to propose it again.
    if !format.has_history() && batch.len() > MAX_PROPOSAL {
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

impl<C: Core> Replica<C> {
    /// RHY-1: proposes a batch if that is due.
    pub(super) fn propose(&mut self, env: &mut Env, out: &mut Out) {
        let hurries = self.hurries() && !self.pool.is_empty();
        let Some(selection) =
            self.ordering.wants_batch(env.now, &self.pool, self.backlog(), hurries)
        else {
            return;
        };
        self.ordering.skip_alone(env, self.ledger.head_id(), out);
        let time_ns = nanoseconds(env.now);
        // The pool compares expiry times with the last block's time and not with this machine's
        // clock, which may be ahead of the time that the next block will get.
        let (trxs, names) = match selection {
            Selection::Leader => {
                let accounts = self.ledger.chain().and_then(Chain::accounts);
                (self.pool.select_in_turn(self.ledger.block_time(), accounts), Vec::new())
            }
            Selection::Share(lot) => self.choose_share(env, lot, out),
        };
        self.pool.end_gossip_pause();
        self.ordering.propose(env, &Proposal { time_ns, trxs }, &names, out);
    }

    /// LED-1: gives the core a message, unless it has a batch for which this member does not vote.
    fn core_message(&mut self, env: &mut Env, from: NodeIndex, message: C::Message, out: &mut Out) {
        // TKO-1: a producer that returns would decide a block, and could not consent to the takeover any more.
        if self.taking.motion().is_some() {
            return;
        }
        let format = self.view().map_or(Format::FIRST, |view| view.format);
        match unacceptable(env.now, format, &message) {
            Some(why) => {
                out.accuse(Evidence::new(from, Fault::BadProposal, why));
            }
            None => self.ordering.receive(env, from, message, out),
        }
    }

    /// CMP-2: gives the core the compact proposals whose trxs have all arrived.
    pub(super) fn complete_proposals(&mut self, env: &mut Env, out: &mut Out) {
        for (from, message) in self.ordering.complete_proposals(env.now, &self.pool, out) {
            self.core_message(env, from, message, out);
        }
    }

    /// Handles a frame of a producer. Its signature was checked.
    pub(super) fn committee<J: Journal<Error: Display>>(
        &mut self,
        env: &mut Env,
        journal: &J,
        peer: &PeerRef,
        frame: CommitteeFrame<C::Message>,
        out: &mut Out,
    ) {
        self.heard_at(self.now, frame.view, frame.sender);
        for (fault, detail) in frame.faults {
            out.accuse(Evidence::new(frame.sender, fault, detail));
        }
        for payload in frame.payloads {
            // Each payload may end the view or this member's part in it.
            let stale = mutated(Mutant::StaleView);
            let seat = self.ordering.seat().filter(|(view, _)| view.number == frame.view || stale);
            let place = seat.map(|(_, me)| me);
            let names = seat.is_some_and(|(view, _)| names_trxs(view));
            let other = place.is_some_and(|me| me != frame.sender);
            match payload {
                CommitteeMessage::Core(message) if other => {
                    self.core_message(env, frame.sender, message, out);
                }
                CommitteeMessage::Compact(message) if other && names => {
                    self.receive_named(frame.sender, message, out);
                }
                CommitteeMessage::Compact(message) if other => {
                    self.ordering.receive_compact(env.now, &self.pool, frame.sender, message);
                }
                CommitteeMessage::Vote(vote) if other => {
                    self.ordering.vote(self.ledger.head_id(), *vote, out);
                }
                CommitteeMessage::Block(bytes) if other => {
                    self.vote_for_missed(journal, &bytes, out)
                }
                CommitteeMessage::Status(status) if place != Some(frame.sender) => {
                    self.status_of(peer, &status, out);
                    if other {
                        self.committee_status(env, journal, frame.sender, status, out);
                    }
                }
                _ => {}
            }
            self.advance_chain(env, journal, out);
        }
    }

    /// BLK-6: votes for a block that other producers have decided without this one.
    fn vote_for_missed<J: Journal<Error: Display>>(
        &mut self,
        journal: &J,
        bytes: &[u8],
        out: &mut Out,
    ) {
        let Some(chain) = self.ledger.chain().filter(|_| self.may_make_block()) else { return };
        let latest = nanoseconds(self.now.after(MAX_AHEAD_MS)).max(chain.head.timestamp);
        let header = Block::peek(bytes).ok().filter(|header| header.timestamp <= latest);
        if header.is_none_or(|header| !self.ordering.has_missed(&header, chain.next_epoch())) {
            return;
        }
        let Ok(block) = Block::from_bytes(bytes).map(Arc::new) else { return };
        let follows = block_maker::check_link(&block, self.group(), &chain.head, chain.view())
            .and_then(|()| chain.check_lineage(&block, None));
        let pooled = |id: &TrxId| self.pool.get(id).cloned();
        if follows.is_ok()
            && let Ok(Ok((mut pending, log))) =
                self.execute_block(journal, &self.config.descriptor, block, &pooled)
        {
            out.trace(Trace::said(
                "BLK-6",
                format!("votes for block {} of the others", pending.id()),
            ));
            self.ledger.record_for_vote(&mut pending, log, out);
            self.ordering.made_block(self.ledger.head_id(), pending, out);
        }
    }

    /// STA-2 and STA-3: handles a status of a producer of the view in force.
    fn committee_status<J: Journal<Error: Display>>(
        &mut self,
        env: &mut Env,
        journal: &J,
        sender: NodeIndex,
        status: Status,
        out: &mut Out,
    ) {
        let Some(chain) = self.ledger.chain() else { return };
        self.ordering.receive_status(env, &chain.head, sender, status, out);
        self.advance_chain(env, journal, out);
        self.recall(env, out);
        self.advance_chain(env, journal, out);
        self.ordering.skip(env.now, self.ledger.head_id(), out);
    }

    /// REC-1: starts the core of a silent producer if it may send protocol messages again.
    pub(super) fn recall(&mut self, env: &mut Env, out: &mut Out) {
        if let Some(chain) = self.ledger.chain()
            && self.ordering.silence(chain.head.id).is_some()
        {
            let alone = self.handover_due().is_some_and(|at| at <= env.now);
            self.ordering.recall(env, &chain.head, self.sync.is_behind(), alone, out);
        }
    }

    /// Learns a head from a status. Every node does this, also for a status of the view before.
    fn status_of(&mut self, peer: &PeerRef, status: &Status, out: &mut Out) {
        let Some(chain) = self.ledger.chain() else { return };
        let head = chain.head.id;
        if status.head > head {
            self.sync.claim(peer, status.head, head);
        } else if status.head < head {
            self.send_head(peer, out);
        }
    }
}

#[cfg(test)]
mod tests {
    use quorate_consensus::modsmart::message::{Body, ModSmartMessage, Regency, Value};
    use quorate_ledger::ids::Epoch;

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
