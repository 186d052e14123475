//! Connects the consensus change ([`crate::blocks::change`]) to ledger, pool and network.

use std::collections::BTreeMap;

use quorate_consensus::core::{Core, Env, Time, Verified};
use quorate_consensus::footprint::Footprint;
use quorate_consensus::image::Image;
use quorate_crypto::keygen::KeyGeneration;
use quorate_ledger::block::Block;
use quorate_ledger::format::Format;
use quorate_ledger::proto::ChangeConsensusResultBundle;
use quorate_ledger::trx::TrxType;

use super::ledger::Chain;
use super::recovery::Notes;
use super::{Out, Replica, adopt, earliest, send};
use crate::api::{Address, Awaited, MissingMember, WaitingFor};
use crate::blocks::api::{GroupConfig, Notice, Output};
use crate::blocks::change::{Change, ChangeContext, ChangeOutput, ChangeStep};
use crate::blocks::history::Edge;
use crate::blocks::wire::{self, MemberFrame};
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

fn change_context<'a>(config: &'a GroupConfig, chain: &'a Chain) -> ChangeContext<'a> {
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
        let ctx = change_context(&self.config, self.ledger.chain().expect("called with a chain"));
        let (change, step) = Change::restore(env, &ctx, notes, secrets);
        self.changing.change = Some(change);
        step
    }

    /// The consensus change, and what its steps read. Each step goes to [`Self::changed`].
    pub(super) fn change(&mut self) -> Option<(&mut Change<C::Generation>, ChangeContext<'_>)> {
        Some((self.changing.change.as_mut()?, change_context(&self.config, self.ledger.chain()?)))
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
    pub(super) fn member_frame(&mut self, env: &mut Env, frame: MemberFrame, out: &mut Out) {
        // IDS-4: a node that lacks ids does not answer a consensus change that would make it a producer.
        if frame.to != self.config.member.public() || self.ledger.missing_ids().is_some() {
            return;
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

    fn results_in(&self, block: &Block) -> Vec<ChangeConsensusResultBundle> {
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
