//! Lets the owner end a view that has lost a producer and tolerates no fault.
//!
//! | line | rule |
//! |---|---|
//! | HND-1 | In a view of two or three producers (f = 0) one dead producer stops the ledger, so a change that removes it could never be ordered. If the owner is a producer of the view, it then ends the view alone, once its CONSENSUS trx is ready and the group has made no progress for five intervals, but at least [`crate::limits::HANDOVER_MS`] and at most [`crate::limits::HANDOVER_LATEST_MS`]. |
//! | HND-2 | The owner makes the next block of this one trx and certifies it: with f = 0 a certificate is one signature. All other rules of blocks, certificates and views apply as always. |
//! | HND-3 | The owner does so only while no other member can know a block that it does not know: no decision waits, no peer claims a higher head, and its core may stop (EP-8 of HoneyBadgerBFT: with f = 0 every trx needs this member's decryption share, and it has released none). Block, certificate and the end of the old core become durable in one turn, so the owner sends nothing in the old view afterwards. |
//!
//! With f >= 1 the ordinary way works as long as `2f + 1` producers live, and this one is never
//! used. From block format 5 on [`super::takeover`] takes the place of HND-2 and HND-3.

use std::collections::BTreeMap;
use std::fmt::Display;

use quorate_consensus::core::{Core, Decision, Env, Journal, Time};
use quorate_consensus::trace::Trace;
use quorate_ledger::ids::TrxId;
use quorate_ledger::proto::TrxType;

use super::{Out, Replica, nanoseconds};
use crate::executor::Planned;
use crate::executor::proposal::Proposal;
use crate::limits::HANDOVER_MS;

impl<C: Core> Replica<C> {
    /// HND-1: when this member may end the view, if a change is ready and the view tolerates no
    /// fault.
    pub(super) fn handover_due(&self) -> Option<Time> {
        let at = self.ordering.dead_at().filter(|_| self.has_change_to_order())?;
        if !self.ledger.chain()?.allows_takeover() {
            return Some(at);
        }
        // TKO-1: an idle group has long made no progress, and verifiers must not lose their anchors for that.
        Some(at.max(self.change_waits_since?.after(HANDOVER_MS)))
    }

    fn has_change_to_order(&self) -> bool {
        // Every turn asks this, so it searches the pool only if that has a change.
        let may_have = self.config.is_owner() && self.pool.has_change();
        may_have && self.pool.own().any(|id| self.is_consensus(id))
    }

    fn is_consensus(&self, id: &TrxId) -> bool {
        let trx = self.pool.get(id);
        trx.and_then(|trx| trx.trx.trx_type()) == Some(TrxType::Consensus)
    }

    /// HND-1 to HND-3: ends the view alone if that is due and allowed.
    pub(super) fn hand_over<J: Journal<Error: Display>>(
        &mut self,
        env: &mut Env,
        journal: &J,
        out: &mut Out,
    ) {
        let allows_takeover = self.ledger.chain().is_some_and(super::Chain::allows_takeover);
        let waits = allows_takeover && self.has_change_to_order();
        self.change_waits_since = waits.then(|| self.change_waits_since.unwrap_or(env.now));
        if self.handover_due().is_none_or(|at| at > env.now) || self.sync.is_behind() {
            return;
        }
        if allows_takeover {
            self.take_view_over(env, journal, out);
        } else if self.ordering.may_stop()
            && let Some((decision, planned)) = self.plan_end_of_view(env.now, journal)
        {
            let id = planned.checked[0].id;
            out.trace(Trace::said(
                "HND-2",
                format!("the view stands still: ends it alone by trx {id}"),
            ));
            self.decide(env, &decision, planned, out);
        }
    }

    /// The next block, if one own CONSENSUS trx alone can end the view by it.
    pub(super) fn plan_end_of_view<J: Journal>(
        &self,
        now: Time,
        journal: &J,
    ) -> Option<(Decision, Planned)> {
        let (_, me) = self.ordering.seat().filter(|_| self.lacks_key().is_none())?;
        for id in self.pool.own().filter(|id| self.is_consensus(id)) {
            let Some(trx) = self.pool.get(id) else { continue };
            let proposal = Proposal { time_ns: nanoseconds(now), trxs: vec![trx.bytes.clone()] };
            let batches = BTreeMap::from([(me, proposal.encode())]);
            let decision = Decision { epoch: self.ordering.epoch(), batches };
            // If the journal cannot be read or the change has failed, nothing happens, and a later
            // turn tries again.
            let planned = self.plan(journal, &decision).ok()?;
            if planned.next_view.is_some() {
                return Some((decision, planned));
            }
        }
        None
    }
}
