//! Replaces the view when the owners want that.
//!
//! The consensus change ([`crate::blocks::change`]) agrees on the next view and makes its keys. Its result is a trx,
//! which the view in force orders. A view orders nothing while it lacks more than `f` producers: then
//! [`approvals`] counts the owners' votes in the pool, and [`handover`] or [`takeover`] ends the view.

pub(crate) mod approvals;
mod handover;
mod rival;
mod takeover;

use std::collections::BTreeMap;

use quorate_consensus::committee::Committee;
use quorate_consensus::core::{Core, Env, Time, Verified};
use quorate_consensus::footprint::Footprint;
use quorate_consensus::image::Image;
use quorate_crypto::member::MemberPublicKey;
use quorate_crypto::view::ViewKey;
use quorate_ledger::chain::view::View;
use quorate_ledger::encoding::format::Format;
use quorate_ledger::encoding::ids::TrxId;
use quorate_ledger::encoding::proto::{ChangeConsensusReq, ChangeConsensusResultBundle};
use quorate_ledger::governance;

use super::ledger::Chain;
use super::local::Local;
use super::opening::Notes;
use super::ordering::{JointKey, Ordering};
use super::{Out, adopt, earliest, fresh_uuid, send};
use crate::api::{Address, Awaited, MissingMember, WaitingFor};
use crate::blocks::api::{CommandError, Notice, Output, Reply};
use crate::blocks::change::{Change, ChangeContext, ChangeOutput, ChangeStep, Wish};
use crate::blocks::history::Edge;
use crate::blocks::pool::Pool;
use crate::blocks::wire::{self, MemberFrame};
use crate::executor;
use crate::executor::committee::Roster;
use approvals::Approvals;
use rival::Rival;
use takeover::Taking;

/// What [`Changing`] reads of the other parts.
pub(crate) struct Context<'a, C: Core> {
    pub(crate) local: &'a Local,
    pub(crate) pool: &'a Pool,
    pub(crate) ordering: &'a Ordering<C>,
}

/// A member's part in replacing the view.
#[derive(Image)]
pub(crate) struct Changing<C: Core> {
    /// `None` until the genesis documents are known.
    change: Option<Change<C::Generation>>,
    /// The earliest time that a step of the change has asked for since the last wake-up.
    wake: Option<Time>,
    approvals: Approvals,
    taking: Taking,
    pub(crate) rival: Rival,
    /// TKO-1: since when a CONSENSUS trx waits in a view that can be taken over.
    change_waits_since: Option<Time>,
}

fn change_context<'a>(
    local: &'a Local,
    chain: &'a Chain,
    approvals: &'a Approvals,
) -> ChangeContext<'a> {
    let config = &local.config;
    ChangeContext {
        group: config.descriptor.id,
        descriptor: &config.descriptor,
        member: &config.member,
        encrypt: &config.encrypt,
        key_source: config.key_source.as_ref().map(|source| (source, chain.view().protocol)),
        state: &chain.state,
        last_nonce: executor::last_nonce(&chain.state),
        format: chain.view().format,
        producers: &chain.view().producers,
        knows: Format::NEWEST,
        history: chain.edge.as_ref().map(Edge::blanked),
        time: chain.head.timestamp,
        pooled: approvals.requests(),
    }
}

impl<C: Core> Changing<C> {
    pub(crate) fn new() -> Self {
        Self {
            change: None,
            wake: None,
            approvals: Approvals::default(),
            taking: Taking::default(),
            rival: Rival::default(),
            change_waits_since: None,
        }
    }

    /// Whether the consensus change needs its next step.
    pub(crate) fn is_change_due(&self, now: Time) -> bool {
        self.wake.is_some_and(|at| at <= now)
    }

    /// When this part needs the next turn.
    pub(crate) fn wake(&self, cx: &Context<'_, C>) -> Option<Time> {
        // A handover that is overdue waits for another event, not for a time.
        let handover = self.handover_due(cx).filter(|at| *at > cx.local.now);
        earliest([self.wake, self.approvals.wake(), self.taking.wake(), handover])
    }

    /// The `L` of a change to format 5 for which this member has yet to respond.
    pub(crate) fn upgrade(&self) -> Option<u64> {
        self.change.as_ref()?.upgrade()
    }

    /// See [`Change::newest_nonce`].
    pub(crate) fn newest_nonce(&self) -> u64 {
        self.change.as_ref().map_or(0, Change::newest_nonce)
    }

    /// Whether this member may need the result of a change for a takeover, also if it has no view keys.
    pub(crate) fn expects_result(&self, local: &Local) -> bool {
        local.chain().is_some_and(|chain| {
            chain.allows_takeover()
                && (self.newest_nonce() > 0 || chain.view().index_of(&local.me()).is_some())
        })
    }

    /// The participants whose answers a consensus change lacks: it needs one from each.
    pub(crate) fn awaited_answers(&self, local: &Local) -> Option<WaitingFor> {
        let change = self.change.as_ref()?;
        let lacking = change.unanswered(local.now)?;
        if !change.is_wanted(&change_context(local, local.chain()?, &self.approvals)) {
            return None;
        }
        let there = lacking.participants - lacking.members.len();
        let members = lacking.members.into_iter();
        Some(WaitingFor {
            what: Awaited::ConsensusChange,
            since: lacking.began,
            members: members.map(|(member, since)| MissingMember { member, since }).collect(),
            there: Some(there),
            needed: lacking.participants,
        })
    }

    pub(crate) fn footprint(&self, into: &mut Footprint) {
        if let Some(change) = &self.change {
            change.footprint(into);
        }
    }

    /// Opens the consensus change with its notes and secrets. The caller applies the step.
    pub(crate) fn restore_change(
        &mut self,
        local: &Local,
        env: &mut Env,
        notes: Notes,
        secrets: &BTreeMap<String, Vec<u8>>,
    ) -> ChangeStep {
        let chain = local.chain().expect("called with a chain");
        let ctx = change_context(local, chain, &self.approvals);
        let (change, step) = Change::restore(env, &ctx, notes, secrets);
        self.change = Some(change);
        step
    }

    /// The consensus change, and what its steps read.
    fn change<'a>(
        &'a mut self,
        local: &'a Local,
    ) -> Option<(&'a mut Change<C::Generation>, ChangeContext<'a>)> {
        let ctx = change_context(local, local.chain()?, &self.approvals);
        Some((self.change.as_mut()?, ctx))
    }

    /// Starts the change of an owner that may act alone.
    pub(crate) fn start_change(
        &mut self,
        local: &Local,
        env: &mut Env,
        wish: Wish,
    ) -> Result<(Reply, ChangeStep), CommandError> {
        let (change, ctx) = self.change(local).ok_or(CommandError::NotReady)?;
        let (trx_id, req_id, step) = change.start(env, &ctx, wish)?;
        Ok((Reply::ChangeStarted { trx_id, req_id }, step))
    }

    /// The request of act 1, which this node's member signs, and runs when the owners have approved it.
    pub(crate) fn request_change(
        &mut self,
        local: &Local,
        env: &mut Env,
        wish: Wish,
    ) -> Result<ChangeConsensusReq, CommandError> {
        let (change, ctx) = self.change(local).ok_or(CommandError::NotReady)?;
        change.request(&ctx, wish, fresh_uuid(env))
    }

    /// The request of act 1 for a member that may not order any more. `None` if it is no producer, or if an election
    /// replaces it: unlike a change, that needs no answer of every member. A view of two or three needs the request,
    /// because the producer can stop before the election ends. The request also leaves out all that `acts` remove.
    ///
    /// `away` is `Some` if the view may lack its quorum, and so be unable to order an election. It names the producers
    /// that this node cannot reach.
    pub(crate) fn request_without(
        &mut self,
        cx: &Context<'_, C>,
        env: &mut Env,
        leaving: &MemberPublicKey,
        acts: &[governance::Act],
        away: Option<&[MemberPublicKey]>,
    ) -> Result<Option<ChangeConsensusReq>, CommandError> {
        let chain = cx.local.chain().ok_or(CommandError::NotReady)?;
        let view = chain.view();
        let elects = view.protocol.elects_committees();
        let tolerates_faults = Committee::new(view.producers.len()).faulty() > 0;
        if view.index_of(leaving).is_none() || (elects && tolerates_faults && away.is_none()) {
            return Ok(None);
        }
        // The change replaces an election that waits, so it lists those who were elected.
        let elected = elects.then(|| Roster::of(&chain.state, view).elected).flatten();
        let elected = elected.into_iter().flat_map(|elected| elected.committee);
        let mut producers: Vec<_> = view.producers.iter().map(|producer| producer.member).collect();
        producers.extend(elected.filter(|member| view.index_of(member).is_none()));
        producers.retain(|member| member != leaving && governance::may_order(&chain.state, member));
        producers.retain(|member| !acts.contains(&governance::Act::Remove(member.address())));
        if let Some(away) = away.filter(|_| tolerates_faults) {
            // A change needs all that it lists, and an earlier one of this standstill may have left out a lost producer.
            if let Some(earlier) = self.approvals.requests().last() {
                producers
                    .retain(|member| earlier.producer_pubkey_list.contains(&member.to_string()));
            }
            // A proposal replaces one key only, so it cannot name the other lost producers.
            if acts.iter().any(|act| matches!(act, governance::Act::Replace { .. })) {
                producers.retain(|member| !away.contains(member));
            }
        }
        if producers.is_empty() {
            producers.push(cx.local.me());
        }
        let wish = Wish::keeping(view, cx.ordering.number(), producers);
        self.request_change(cx.local, env, wish).map(Some)
    }

    /// Lets the consensus change continue.
    pub(crate) fn continue_change(&mut self, local: &Local, env: &mut Env) -> Option<ChangeStep> {
        self.wake = None;
        let (change, ctx) = self.change(local)?;
        Some(change.wake(env, &ctx))
    }

    /// Gives the consensus change a message whose signature was checked.
    pub(crate) fn receive(
        &mut self,
        local: &Local,
        env: &mut Env,
        frame: MemberFrame,
    ) -> Option<ChangeStep> {
        let (change, ctx) = self.change(local)?;
        Some(change.receive(env, &ctx, frame.from, Verified::assume(frame.message)))
    }

    /// Tells the consensus change that the ledger has skipped blocks.
    pub(crate) fn skip(&mut self, local: &Local, env: &mut Env) -> Option<ChangeStep> {
        let (change, ctx) = self.change(local)?;
        Some(change.on_skip(env, &ctx))
    }

    /// Tells the consensus change that a result is final.
    pub(crate) fn settle(
        &mut self,
        local: &Local,
        env: &mut Env,
        bundle: &ChangeConsensusResultBundle,
    ) -> Option<ChangeStep> {
        let (change, ctx) = self.change(local)?;
        Some(change.on_result(env, &ctx, bundle))
    }

    /// Applies a step of the consensus change. Returns the results that the pool has to take.
    #[must_use]
    pub(crate) fn absorb(
        &mut self,
        local: &Local,
        step: ChangeStep,
        out: &mut Out,
    ) -> Vec<(TrxId, ChangeConsensusResultBundle)> {
        self.wake = earliest([self.wake, step.wake()]);
        let mut results = Vec::new();
        for output in adopt(step, out) {
            match output {
                ChangeOutput::Send { to, message } => {
                    let packet =
                        wire::encode_member(&local.group(), &local.config.member, &to, &message);
                    send(Address::Member(to), packet, out);
                }
                ChangeOutput::Publish { trx_id, bundle } => results.push((trx_id, bundle)),
                ChangeOutput::Ended { req_id, result } => {
                    out.output(Output::Notice(Notice::ChangeEnded { req_id, result }));
                }
            }
        }
        results
    }

    /// The keys of a view that has just begun, if the consensus change has made them.
    pub(crate) fn take_keys(&mut self, view: &View) -> Option<(ViewKey, JointKey<C>)> {
        let (key, joint) = self.change.as_mut()?.take_keys(view)?;
        Some((key, Some(joint)))
    }
}
