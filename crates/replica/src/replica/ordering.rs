//! Makes blocks of decisions, certificates of votes, and state of certified blocks. A block may end
//! the view.

use std::fmt::Display;
use std::sync::Arc;

use quorate_consensus::core::{Core, Decision, Env, Event, Journal, Record, Topic};
use quorate_consensus::evidence::{Evidence, Fault};
use quorate_consensus::trace::Trace;
use quorate_crypto::threshold::NodeIndex;
use quorate_crypto::view::ViewKey;
use quorate_ledger::block::Block;
use quorate_ledger::certificate::{BlockVote, Certificate};
use quorate_ledger::codec::Canonical as _;
use quorate_ledger::ids::{Epoch, TrxId, ViewNumber};
use quorate_ledger::mutants::{Mutant, mutated};
use quorate_ledger::proto::{ChangeConsensusResultBundle, TrxType};
use quorate_ledger::view::View;

use super::begun::Begun;
use super::producing::{JointKey, Memory};
use super::{Chain, Out, Replica, nanoseconds};
use crate::api::{Address, Decided, Notice, Output};
use crate::block_maker::{self, Head, Pending};
use crate::executor::{self, Ledger, Payload, Planned};
use crate::limits::READ_RETRY_MS;
use crate::wire;

/// First part of the name of a secret with the keys of a view. The number of the view follows.
pub(super) const VIEW_SECRET: &str = "view-";

/// Name of the secret with the keys of a view.
pub(super) fn view_secret(number: ViewNumber) -> String {
    format!("{VIEW_SECRET}{number}")
}

impl<C: Core> Replica<C> {
    /// Takes every step of the ledger that has become possible: a recorded block gets its
    /// certificate, the core moves on to the epoch in progress, or the next decision becomes a
    /// block. The functions that handle inputs only change what these steps depend on.
    pub(super) fn advance_chain<J: Journal<Error: Display>>(
        &mut self,
        env: &mut Env,
        journal: &J,
        out: &mut Out,
    ) {
        while self.certify_pending(env, out)
            || self.end_forgotten_epochs(env, out)
            || self.bring_core_forward(env, out)
            || self.plan_next_decision(env, journal, out)
        {}
    }

    /// BLK-4: the recorded block becomes final if enough producers have voted for it.
    fn certify_pending(&mut self, env: &mut Env, out: &mut Out) -> bool {
        let (Some(pending), Some(chain)) = (&self.pending, &self.chain) else { return false };
        let (id, hash, size) = (pending.id(), pending.hash, chain.view().producers.len());
        let Some(certificate) = self.votes.certificate(id, hash, size) else { return false };
        for voter in self.votes.dissenters(id, hash) {
            let detail = format!("a vote for another block {id}");
            out.accuse(Evidence::new(voter, Fault::BadVote, detail));
        }
        let pending = self.pending.take().expect("just seen");
        self.spread(&pending, &certificate, out);
        self.certified(env, pending, certificate, out);
        true
    }

    /// Ends the epochs that are known to have made no block after the head.
    fn end_forgotten_epochs(&mut self, env: &Env, out: &mut Out) -> bool {
        let (None, Some(chain)) = (&self.pending, &self.chain) else { return false };
        let epoch = self.begun.after(chain.head.id).filter(|epoch| *epoch > self.next_epoch);
        let Some(epoch) = epoch else { return false };
        self.end_epochs_before(env.now, epoch, out);
        true
    }

    /// Moves a core that is in an earlier epoch than the ledger to the epoch in progress.
    fn bring_core_forward(&mut self, env: &mut Env, out: &mut Out) -> bool {
        let epoch = self.core().map(C::epoch);
        if epoch.is_none_or(|epoch| epoch >= self.next_epoch) {
            return false;
        }
        self.step_core(env, Event::Advance(self.next_epoch), out);
        self.core().map(C::epoch) > epoch
    }

    /// BLK-5: executes the decision of the epoch in progress, unless a block waits for its certificate.
    fn plan_next_decision<J: Journal<Error: Display>>(
        &mut self,
        env: &mut Env,
        journal: &J,
        out: &mut Out,
    ) -> bool {
        if self.pending.is_some() || self.reread_at.is_some() {
            return false;
        }
        let Some(decision) = self.queue.remove(&self.next_epoch) else { return false };
        match self.plan(journal, &decision) {
            Ok(planned) => {
                self.decide(env, &decision, planned, out);
                true
            }
            Err(error) => {
                // The decision stays valid. This member tries again when the journal may be
                // readable.
                out.trace(Trace::said("BLK-1", format!("the journal cannot be read: {error}")));
                self.reread_at = Some(env.now.after(READ_RETRY_MS));
                self.queue.insert(decision.epoch, decision);
                false
            }
        }
    }

    pub(super) fn plan<J: Journal>(
        &self,
        journal: &J,
        decision: &Decision,
    ) -> Result<Planned, J::Error> {
        let chain = self.chain.as_ref().expect("a producer has a chain");
        let block = chain.head.id.next();
        executor::plan::<C::Generation, _>(
            &Self::ground(&self.config, chain),
            chain.view(),
            chain.head.parent(),
            decision.epoch,
            &decision.batches,
            &Ledger {
                checked: &|id, bytes| self.pool.has_bytes(id, bytes),
                packaged: &|id| self.packaged(journal, id, block),
            },
        )
    }

    /// BLK-1: makes a planned decision a block that waits for votes, or only ends its epoch if it
    /// has no trxs.
    pub(super) fn decide(
        &mut self,
        env: &Env,
        decision: &Decision,
        planned: Planned,
        out: &mut Out,
    ) {
        for evidence in planned.evidence {
            out.accuse(evidence);
        }
        let barren = planned.trxs.is_empty();
        if let Some(chain) = &self.chain {
            let producers = &chain.view().producers;
            let member =
                |(index, trxs): (&NodeIndex, &usize)| (producers[index.get()].member, *trxs);
            let included = planned.included.iter().map(member).collect();
            let block = (!barren).then(|| chain.head.id.next());
            let decided = Decided { epoch: decision.epoch, block, included };
            out.output(Output::Notice(Notice::Decided(decided)));
        }
        if let Some(producing) = &mut self.producing {
            producing.barren = if barren { producing.barren.saturating_add(1) } else { 0 };
        }
        if barren {
            self.sweep_after_epoch(planned.timestamp);
            self.end_epochs_before(env.now, decision.epoch.next(), out);
            return;
        }
        let chain = self.chain.as_ref().expect("a producer has a chain");
        let Planned { trxs, results, writes, timestamp, next_view, .. } = planned;
        let own = mutated(Mutant::OwnTimestamp);
        let timestamp = if own { timestamp.max(nanoseconds(env.now)) } else { timestamp };
        let (view, epoch) = (chain.view(), decision.epoch);
        let next = next_view.as_ref();
        let block =
            block_maker::build(view, &chain.head, epoch, timestamp, trxs, results, &writes, next);
        let pending = Pending::new(block, writes, next_view);
        let text = format!("block {} of epoch {}", pending.id(), decision.epoch);
        out.trace(Trace::said("BLK-1", text));
        self.record_block(&pending, out);
        self.pending = Some(pending);
        self.vote_for_pending(out);
    }

    /// Records a block in the ledger files.
    pub(super) fn record_block(&mut self, pending: &Pending, out: &mut Out) {
        let ids: Vec<TrxId> = pending.block.trxs.iter().filter_map(|trx| trx.id()).collect();
        assert_eq!(ids.len(), pending.block.trxs.len(), "the rules checked the ids");
        out.record(Record::Block {
            id: pending.id(),
            bytes: pending.bytes(),
            trx_ids: ids.iter().map(|id| *id.0.as_bytes()).collect(),
        });
        out.record(Record::Writes { id: pending.id(), bytes: pending.writes.to_bytes().into() });
        self.fresh.extend(ids);
    }

    /// BLK-2: votes for the uncertified block, if this member is a producer of the block's view.
    pub(super) fn vote_for_pending(&mut self, out: &mut Out) {
        let Some(vote) = self.own_vote() else { return };
        if let Some(producing) = &mut self.producing {
            producing.say_vote(vote.clone());
        }
        self.vote(vote, out);
    }

    /// BLK-3: counts a vote with valid signatures, which may be this member's own.
    pub(super) fn vote(&mut self, vote: BlockVote, out: &mut Out) {
        let Some(chain) = &self.chain else { return };
        let (id, voter, hash) = (vote.id, vote.voter, vote.hash);
        if let Err(evidence) = self.votes.add(chain.head.id, vote) {
            out.accuse(evidence);
            return;
        }
        let pending = self.pending.as_ref().filter(|pending| pending.id() == id);
        if pending.is_some_and(|pending| pending.hash != hash) {
            let detail = format!("a vote for another block {id}");
            out.accuse(Evidence::new(voter, Fault::BadVote, detail));
        }
    }

    /// Applies a block that has its certificate and is therefore final.
    pub(super) fn certified(
        &mut self,
        env: &mut Env,
        pending: Pending,
        certificate: Certificate,
        out: &mut Out,
    ) {
        let certificate = Arc::new(certificate);
        let bytes = certificate.to_bytes().into();
        out.record(Record::Certificate { id: pending.id(), bytes });
        out.trace(Trace::said("BLK-4", format!("block {} is certified", pending.id())));
        let Pending { block, hash, writes, next_view } = pending;
        let chain = self.chain.as_mut().expect("a certified block follows a chain");
        chain.state.apply(&writes);
        chain.head = Head::after(&block.header, hash, next_view.is_some());
        let head = chain.head;
        if head.id.0.is_multiple_of(self.config.snapshot_blocks(&chain.state)) {
            out.record(Record::Snapshot { id: head.id, state: chain.state.clone() });
        }
        self.votes.prune(head.id);
        self.catchup.progress(env.now, head.id);
        for trx in &block.trxs {
            if let Some(id) = trx.id() {
                self.remove_ordered(&id, out);
            }
        }
        self.pool.note_block(env.now, head.timestamp);
        out.output(Output::Notice(Notice::Committed { block: Arc::clone(&block), certificate }));
        let ended = head.epoch.next();
        match next_view {
            Some(view) => self.end_view(env, view, &block, out),
            None => {
                self.settle_results(env, &block, out);
                self.end_epochs_before(env.now, ended, out);
            }
        }
        self.sweep_after_block(&block.trxs, &writes);
    }

    /// Gossips a certified block if this member is one of the two producers chosen for it. The
    /// others only send it to nodes that ask.
    fn spread(&self, pending: &Pending, certificate: &Certificate, out: &mut Out) {
        let Some(producing) = &self.producing else { return };
        let n = producing.committee.size() as u64;
        let me = u64::from(producing.me.0);
        let id = pending.id().0;
        if me == id % n || me == (id + 1) % n {
            let pair = (pending.bytes(), certificate.to_bytes().into());
            let packet = wire::encode_blocks(&self.group(), &[pair]);
            out.output(Output::Send { to: Address::Everybody, packet });
        }
    }

    /// Tells the consensus change which of its results are final.
    fn settle_results(&mut self, env: &mut Env, block: &Block, out: &mut Out) {
        let bundles = self.results_in(block);
        if bundles.is_empty() {
            return;
        }
        for bundle in &bundles {
            let (Some(change), Some(chain)) = (&mut self.change, &self.chain) else { return };
            let ctx = Self::change_context(&self.config, chain);
            let step = change.on_result(env, &ctx, bundle);
            self.changed(env, step, out);
        }
    }

    fn results_in(&self, block: &Block) -> Vec<ChangeConsensusResultBundle> {
        let Some(chain) = &self.chain else { return Vec::new() };
        let ground = Self::ground(&self.config, chain);
        let results = block.trxs.iter().filter(|t| t.trx_type() == Some(TrxType::Consensus));
        results
            .filter_map(|trx| match executor::read_payload(&ground, trx, TrxType::Consensus) {
                Ok(Payload::Consensus(bundle)) => Some(*bundle),
                _ => None,
            })
            .collect()
    }

    /// Ends the view after its last block: its producers stop, and those of the next view begin.
    fn end_view(&mut self, env: &mut Env, view: View, block: &Block, out: &mut Out) {
        // Messages of the old view must be signed with the old view's key, so they are packed now.
        self.flush_frames(out);
        let owner = self.config.member.public() == self.config.descriptor.owner;
        let late = u64::from(mutated(Mutant::WrongHandover) && !owner);
        let view = Arc::new(View { start_epoch: Epoch(view.start_epoch.0 + late), ..view });
        let chain = self.chain.as_mut().expect("a view has a chain");
        let old = Arc::clone(chain.view());
        chain.views.push(Arc::clone(&view));
        self.votes.clear();
        self.queue.clear();
        let was_producing = self.producing.take().is_some();
        if self.unreached.is_none() {
            out.record(Record::Forget { topic: Topic::Vote, prefix: Vec::new() });
        }
        out.record(Record::Secret { name: view_secret(old.number), bytes: None });
        let text = format!("view {} begins with epoch {}", view.number, view.start_epoch);
        out.trace(Trace::said("VIEW", text));
        self.next_epoch = view.start_epoch;
        self.begun = Begun::default();
        self.announce_views(out);
        out.output(Output::Notice(Notice::ViewInstalled(Arc::clone(&view))));
        self.settle_results(env, block, out);
        let keys = self.take_keys(&view, out);
        match keys {
            Some(keys) => {
                out.record(Self::keep_keys(&view, &keys));
                // The next step of the consensus change erases what the keys were made from.
                self.wake_change(env, out);
                let epoch = view.start_epoch;
                for decision in self.open_core(env, keys, Memory::fresh(epoch), out) {
                    self.decided(decision, out);
                }
            }
            None if self.regain(env, &view, out) => {}
            None => self.without_keys(&view, out),
        }
        if was_producing && self.producing.is_none() {
            self.pool.clear_gossiped();
        }
    }

    /// This member's keys of a view that has just begun, if it has made any.
    pub(super) fn take_keys(
        &mut self,
        view: &View,
        out: &mut Out,
    ) -> Option<(ViewKey, JointKey<C>)> {
        if let Some(key) = self.take_next_key(view, out) {
            return Some((key, None));
        }
        let (key, joint) = self.change.as_mut()?.take_keys(view)?;
        Some((key, Some(joint)))
    }

    /// The record that stores the keys of a view as a secret.
    pub(super) fn keep_keys(view: &View, keys: &(ViewKey, JointKey<C>)) -> Record {
        Record::Secret { name: view_secret(view.number), bytes: Some(Self::encode_secret(keys)) }
    }

    /// Logs an error if this member is a producer of the view but has lost its keys. It then only
    /// follows the group.
    pub(super) fn without_keys(&self, view: &View, out: &mut Out) {
        if view.index_of(&self.config.member.public()).is_some() {
            tracing::error!(
                group = %self.group(), view = %view.number,
                "this node is a producer but has lost its keys: it only follows the group; \
                 the owner must change the consensus to give it new ones"
            );
            let text = format!("listed in view {} without its keys: follows", view.number);
            out.trace(Trace::said("VIEW", text));
        }
    }

    /// Reports the views whose frames can be verified: the one in force and the one before.
    pub(super) fn announce_views(&self, out: &mut Out) {
        let Some(Chain { views, .. }) = &self.chain else { return };
        let recent = views[views.len().saturating_sub(2)..].to_vec();
        out.output(Output::Notice(Notice::Views(recent)));
    }
}
