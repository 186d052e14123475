//! CHG-15: changes that the owners approve by a proposal.

use quorate_consensus::trace::Trace;
use quorate_crypto::keygen::KeyGeneration;
use quorate_crypto::member::MemberPublicKey;
use quorate_ledger::chain::consensus_change::signer_in;
use quorate_ledger::encoding::ids::TrxId;
use quorate_ledger::encoding::proto::ChangeConsensusReq;
use uuid::Uuid;

use super::owner::{Wish, fresh_uuid};
use super::round::Round;
use super::{Change, ChangeContext, StepContext, proof};
use crate::blocks::api::CommandError;
use crate::executor::authority::Authority;

impl<'a> ChangeContext<'a> {
    pub(super) fn authority(&self) -> Authority<'a> {
        Authority {
            state: self.state,
            founder: &self.descriptor.owner,
            last_nonce: self.last_nonce,
        }
    }

    /// The key that must have signed a request.
    pub(super) fn signer(&self, request: &ChangeConsensusReq) -> MemberPublicKey {
        signer_in(self.format, &self.descriptor.owner, Some(request))
    }

    /// Whether the owners stand behind a request, if its [signer](Self::signer) has signed it.
    #[must_use]
    pub fn allows(&self, request: &ChangeConsensusReq) -> bool {
        !self.format.has_governance()
            || self.pooled.contains(request)
            || self.authority().allows(request, self.time)
    }
}

impl<G: KeyGeneration> Change<G> {
    /// The request of this member for act 1 of a proposal. Nothing runs before the owners have approved it.
    ///
    /// # Errors
    /// What is wrong with the wish, or [`CommandError::ChangesWait`] if a view that orders nothing has had too many.
    pub fn request(
        &self,
        ctx: &ChangeContext<'_>,
        wish: Wish,
        req_id: Uuid,
    ) -> Result<ChangeConsensusReq, CommandError> {
        wish.check(ctx)?;
        let known = ctx.pooled.last().map_or(0, |request| request.nonce).max(self.newest_nonce());
        let approvable = ctx.authority().approvable();
        let nonce = known.saturating_add(1).max(*approvable.start());
        if !approvable.contains(&nonce) {
            return Err(CommandError::ChangesWait(approvable.count()));
        }
        self.sign(ctx, wish, nonce, req_id)
    }

    /// The highest nonce of a change in which this member takes part; 0 if there is none.
    #[must_use]
    pub fn newest_nonce(&self) -> u64 {
        self.rounds.last_key_value().map_or(0, |(nonce, _)| *nonce)
    }

    /// Whether the owners stand behind the newest change. It runs on if its approvals have left the pool, but the
    /// group does not wait for it.
    #[must_use]
    pub fn is_wanted(&self, ctx: &ChangeContext<'_>) -> bool {
        self.rounds.last_key_value().is_some_and(|(_, round)| ctx.allows(&round.request))
    }

    /// Begins the last approved change, if this member has signed its request.
    pub(super) fn begin_approved(&mut self, turn: &mut StepContext<'_, '_>) {
        let ctx = turn.ctx;
        if !ctx.format.has_governance() {
            return;
        }
        let last = ctx.pooled.last().cloned().or_else(|| ctx.authority().approved(ctx.time));
        let Some(request) = last.filter(|request| {
            ctx.signer(request) == ctx.member.public()
                // The approvals in the pool are counted again only after the block with the result.
                && request.nonce > self.newest_nonce().max(ctx.last_nonce)
                && ctx.allows(request)
                && proof::check_request(ctx, request).is_ok()
        }) else {
            return;
        };
        turn.step.trace(Trace::said("CHG-15", format!("change {}: is approved", request.nonce)));
        // A round that was just dropped may have had this nonce, and so the same notes.
        for record in std::mem::take(&mut self.erasures) {
            turn.step.record(record);
        }
        let promised = TrxId(fresh_uuid(turn.env));
        self.begin_own(turn, request, promised);
        self.push_out();
    }

    /// Drops the changes whose results no block can take any more. One whose approvals have only left the pool may
    /// still succeed, so its secrets stay.
    pub(super) fn drop_hopeless(&mut self, turn: &mut StepContext<'_, '_>) {
        let approvable = turn.ctx.authority().approvable();
        self.drop_unapproved(turn, |nonce| !approvable.contains(&nonce));
    }

    /// Drops the later changes that the owners do not stand behind when a view begins. Before an upgrade the founder
    /// could begin them with any nonce.
    pub(super) fn drop_unapproved_after(&mut self, turn: &mut StepContext<'_, '_>, nonce: u64) {
        self.drop_unapproved(turn, |later| later > nonce);
    }

    fn drop_unapproved(&mut self, turn: &mut StepContext<'_, '_>, among: impl Fn(u64) -> bool) {
        let ctx = turn.ctx;
        // The state has the results of a block before the replica has reported all of them.
        let is_over = |round: &&Round<G>| {
            among(round.nonce())
                && round.settled.is_none()
                && !ctx.allows(&round.request)
                && !proof::is_known(ctx.state, &round.request.req_id)
        };
        let over: Vec<u64> = self.rounds.values().filter(is_over).map(Round::nonce).collect();
        for nonce in over {
            turn.step
                .trace(Trace::said("CHG-15", format!("change {nonce}: has no approval any more")));
            self.drop_round(nonce);
        }
    }
}
