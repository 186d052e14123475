//! Connects the consensus change ([`crate::blocks::change`]) to ledger, pool and network.

use std::collections::BTreeMap;
use std::fmt::Display;

use quorate_consensus::committee::Committee;
use quorate_consensus::core::{Core, Env, Journal, Time, Verified};
use quorate_consensus::footprint::Footprint;
use quorate_consensus::image::Image;
use quorate_crypto::keygen::KeyGeneration;
use quorate_crypto::member::MemberPublicKey;
use quorate_ledger::block::Block;
use quorate_ledger::format::Format;
use quorate_ledger::govern;
use quorate_ledger::proto::{ChangeConsensusReq, ChangeConsensusResultBundle};
use quorate_ledger::trx::TrxType;

use super::approvals::Approvals;
use super::commands::fresh_uuid;
use super::ledger::Chain;
use super::recovery::Notes;
use super::{Out, Replica, adopt, earliest, send};
use crate::api::{Address, Awaited, MissingMember, WaitingFor};
use crate::blocks::api::{CommandError, GroupConfig, Notice, Output, Reply};
use crate::blocks::change::{Change, ChangeContext, ChangeMessage, ChangeOutput, ChangeStep, Wish};
use crate::blocks::history::Edge;
use crate::blocks::wire::{self, MemberFrame};
use crate::executor::committee::Roster;
use crate::executor::{self, Payload};

/// The consensus change of a member, and its timer.
#[derive(Image)]
pub(super) struct Changing<G: KeyGeneration> {
    /// `None` until the genesis documents are known.
    change: Option<Change<G>>,
    /// The earliest time that a step has asked for since the last wake-up.
    wake: Option<Time>,
}

impl<G: KeyGeneration> Changing<G> {
    pub(super) const fn new() -> Self {
        Self { change: None, wake: None }
    }

    /// When the change needs its next step.
    pub(super) const fn wake(&self) -> Option<Time> {
        self.wake
    }

    /// The `L` of a change to format 5 for which this member has yet to respond.
    pub(super) fn upgrade(&self) -> Option<u64> {
        self.change.as_ref()?.upgrade()
    }

    /// See [`Change::newest_nonce`].
    pub(super) fn newest_nonce(&self) -> u64 {
        self.change.as_ref().map_or(0, Change::newest_nonce)
    }

    /// The participants whose answers a consensus change lacks: it needs one from each.
    pub(super) fn awaited_answers(&self, now: Time) -> Option<WaitingFor> {
        let lacking = self.change.as_ref()?.unanswered(now)?;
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

    pub(super) fn footprint(&self, into: &mut Footprint) {
        if let Some(change) = &self.change {
            change.footprint(into);
        }
    }
}

fn change_context<'a>(
    config: &'a GroupConfig,
    chain: &'a Chain,
    approvals: &'a Approvals,
) -> ChangeContext<'a> {
    ChangeContext {
        group: config.descriptor.id,
        descriptor: &config.descriptor,
        member: &config.member,
        encrypt: &config.encrypt,
        state: &chain.state,
        last_nonce: executor::last_nonce(&chain.state),
        format: chain.view().format,
        knows: Format::NEWEST,
        history: chain.edge.as_ref().map(Edge::blanked),
        time: chain.head.timestamp,
        pooled: approvals.requests(),
    }
}

impl<C: Core> Replica<C> {
    /// Opens the consensus change with its notes and secrets. The caller applies the step.
    pub(super) fn restore_change(
        &mut self,
        env: &mut Env,
        notes: Notes,
        secrets: &BTreeMap<String, Vec<u8>>,
    ) -> ChangeStep {
        let chain = self.ledger.chain().expect("called with a chain");
        let ctx = change_context(&self.config, chain, &self.approvals);
        let (change, step) = Change::restore(env, &ctx, notes, secrets);
        self.changing.change = Some(change);
        step
    }

    /// The consensus change, and what its steps read. Each step goes to [`Self::changed`].
    pub(super) fn change(&mut self) -> Option<(&mut Change<C::Generation>, ChangeContext<'_>)> {
        let ctx = change_context(&self.config, self.ledger.chain()?, &self.approvals);
        Some((self.changing.change.as_mut()?, ctx))
    }

    /// Starts the change of an owner that may act alone.
    pub(super) fn start_change(
        &mut self,
        env: &mut Env,
        wish: Wish,
        out: &mut Out,
    ) -> Result<Reply, CommandError> {
        let (change, ctx) = self.change().ok_or(CommandError::NotReady)?;
        let (trx_id, req_id, step) = change.start(env, &ctx, wish)?;
        self.changed(env, step, out);
        Ok(Reply::ChangeStarted { trx_id, req_id })
    }

    /// The request of act 1, which this node's member signs, and runs when the owners have approved it.
    pub(super) fn request_change(
        &mut self,
        env: &mut Env,
        wish: Wish,
    ) -> Result<ChangeConsensusReq, CommandError> {
        let (change, ctx) = self.change().ok_or(CommandError::NotReady)?;
        change.request(&ctx, wish, fresh_uuid(env))
    }

    /// The request of act 1 for a member that may not order any more. `None` if it is no producer, or if an election
    /// replaces it: unlike a change, that needs no answer of every member. A view of two or three needs the request,
    /// because the producer can stop before the election ends.
    pub(super) fn request_without(
        &mut self,
        env: &mut Env,
        leaving: &MemberPublicKey,
    ) -> Result<Option<ChangeConsensusReq>, CommandError> {
        let chain = self.ledger.chain().ok_or(CommandError::NotReady)?;
        let view = chain.view();
        let elects = view.protocol.elects_committees();
        if view.index_of(leaving).is_none()
            || (elects && Committee::new(view.producers.len()).faulty() > 0)
        {
            return Ok(None);
        }
        // The change replaces an election that waits, so it lists those who were elected.
        let elected = elects.then(|| Roster::of(&chain.state, view).elected).flatten();
        let elected = elected.into_iter().flat_map(|elected| elected.committee);
        let mut producers: Vec<_> = view.producers.iter().map(|producer| producer.member).collect();
        producers.extend(elected.filter(|member| view.index_of(member).is_none()));
        producers.retain(|member| member != leaving && govern::may_order(&chain.state, member));
        if producers.is_empty() {
            producers.push(self.config.member.public());
        }
        let wish = Wish::keeping(view, self.ordering.number(), producers);
        self.request_change(env, wish).map(Some)
    }

    /// Lets the consensus change continue when its time has come, or when the replica has taken
    /// keys from it.
    pub(super) fn wake_change(&mut self, env: &mut Env, out: &mut Out) {
        self.changing.wake = None;
        let Some((change, ctx)) = self.change() else { return };
        let step = change.wake(env, &ctx);
        self.changed(env, step, out);
    }

    /// Applies the step of a consensus change.
    pub(super) fn changed(&mut self, env: &mut Env, step: ChangeStep, out: &mut Out) {
        self.changing.wake = earliest([self.changing.wake, step.wake()]);
        for output in adopt(step, out) {
            match output {
                ChangeOutput::Send { to, message } => {
                    let key = &self.config.member;
                    let packet =
                        wire::encode_member(&self.config.descriptor.id, key, &to, &message);
                    send(Address::Member(to), packet, out);
                }
                ChangeOutput::Publish { trx_id, bundle } => {
                    self.publish(env, trx_id, &bundle, out);
                }
                ChangeOutput::Ended { req_id, result } => {
                    let notice = Notice::ChangeEnded { req_id, result };
                    out.output(Output::Notice(notice));
                }
            }
        }
    }

    /// Handles a consensus-change message. The signature of its frame was checked.
    pub(super) fn member_frame<J: Journal<Error: Display>>(
        &mut self,
        env: &mut Env,
        journal: &J,
        frame: MemberFrame,
        out: &mut Out,
    ) {
        // IDS-4: a node that lacks ids does not answer a consensus change that would make it a producer.
        if frame.to != self.config.member.public() || self.ledger.missing_ids().is_some() {
            return;
        }
        if let ChangeMessage::Takeover(motion) = &frame.message {
            return self.receive_motion(journal, &frame.from, motion, out);
        }
        let Some((change, ctx)) = self.change() else { return };
        let step = change.receive(env, &ctx, frame.from, Verified::assume(frame.message));
        self.changed(env, step, out);
    }

    /// Tells the consensus change which of its results are final.
    pub(super) fn settle_results(&mut self, env: &mut Env, block: &Block, out: &mut Out) {
        for bundle in &self.results_in(block) {
            let Some((change, ctx)) = self.change() else { return };
            let step = change.on_result(env, &ctx, bundle);
            self.changed(env, step, out);
        }
    }

    pub(super) fn results_in(&self, block: &Block) -> Vec<ChangeConsensusResultBundle> {
        let Some(chain) = self.ledger.chain() else { return Vec::new() };
        let keys = &chain.keys.at(block.header.id);
        let ground = executor::RuleContext { keys, ..Self::ground(&self.config, chain) };
        let results = block.trxs.iter().filter(|t| t.trx_type() == Some(TrxType::Consensus));
        results
            .filter_map(|trx| match executor::read_payload(&ground, trx, TrxType::Consensus) {
                Ok(Payload::Consensus(bundle)) => Some(*bundle),
                _ => None,
            })
            .collect()
    }
}
