//! The replica: connects pool, ordering, blocks, catch-up and consensus change in one deterministic
//! transition function.

mod begun;
mod bootstrap;
mod commands;
mod dropping;
pub(crate) mod genesis;
mod handover;
mod ordering;
mod outbox;
mod producing;
mod pruning;
mod recall;
mod recovery;
mod refusal;
mod replay;
pub(crate) mod succession;
mod sync;
mod waiting;

use std::collections::{BTreeMap, BTreeSet};
use std::convert::Infallible;
use std::fmt::Display;
use std::sync::Arc;

use quorate_consensus::core::{Core, Decision, Env, Journal, Record, Step, Time, Topic};
use quorate_consensus::footprint::Footprint;
use quorate_consensus::trace::Trace;
use quorate_ledger::format::Format;
use quorate_ledger::group::GenesisDocuments;
use quorate_ledger::ids::{BlockId, Epoch, GroupId, TrxId};
use quorate_ledger::mutants::{Mutant, mutated};
use quorate_ledger::state::State;
use quorate_ledger::view::View;

pub use recall::{LastWord, genesis_note, genesis_of, returned};
pub use recovery::{Assumed, OpenError};
pub use replay::Replay;

use crate::api::{Address, GroupConfig, GroupStatus, Input, Output, PeerRef};
use crate::author::Author;
use crate::block_maker::{Head, Pending, Votes};
use crate::catchup::Catchup;
use crate::change::{Change, ChangeContext, ChangeOutput, ChangeStep};
use crate::dropped::DropLog;
use crate::executor::{self, Ground};
use crate::limits::MAX_QUEUED_DECISIONS;
use crate::pool::Pool;
use crate::wire::{self, Inbound, Packet};
use producing::Producing;

/// The step that a turn builds up.
pub(crate) type Out = Step<Infallible, Output>;

/// The certified ledger, as far as the replica keeps it in memory.
pub(crate) struct Chain {
    pub(crate) documents: Arc<GenesisDocuments>,
    pub(crate) state: State,
    /// All views in order. The last one is in force.
    pub(crate) views: Vec<Arc<View>>,
    pub(crate) head: Head,
}

impl Chain {
    /// The view in force.
    pub(crate) fn view(&self) -> &Arc<View> {
        self.views.last().expect("a chain has its genesis view")
    }

    /// The first epoch whose outcome is not in the ledger.
    pub(crate) fn next_epoch(&self) -> Epoch {
        let (head, view) = (&self.head, self.view());
        let in_view = head.view == view.number && head.id > view.parent.0;
        if in_view { head.epoch.next() } else { view.start_epoch }
    }

    /// The view that made a block.
    pub(crate) fn view_of(&self, id: BlockId) -> &Arc<View> {
        let later = self.views.iter().rev().find(|view| view.parent.0 < id);
        later.unwrap_or(&self.views[0])
    }
}

/// One member of one group: a deterministic transition function from inputs to records and outputs.
pub struct Replica<C: Core> {
    pub(crate) config: GroupConfig,
    /// `None` until the genesis documents are known.
    pub(crate) chain: Option<Chain>,
    producing: Option<Producing<C>>,
    unreached: Option<recovery::Unreached>,
    /// While this node takes over a state instead of executing all blocks.
    bootstrap: Option<bootstrap::Bootstrap>,
    /// When this node asks the producers for a state again.
    bootstrap_at: Option<Time>,
    pub(crate) before: bootstrap::Before,
    change: Option<Change<C::Generation>>,
    change_wake: Option<Time>,
    succession: succession::Succession,
    pub(crate) pool: Pool,
    dropping: dropping::Dropping,
    pub(crate) dropped: DropLog,
    catchup: Catchup,
    /// The block that is recorded and not certified yet.
    pending: Option<Pending>,
    votes: Votes,
    /// Decisions that wait until the block before them is certified (BLK-5).
    queue: BTreeMap<Epoch, Decision>,
    /// First epoch of the view in force whose outcome this member has not applied.
    next_epoch: Epoch,
    /// Which block was the head when the latest epochs began.
    begun: begun::Begun,
    /// The epochs in the note that was written last: the next epoch, and the core's.
    noted: (Epoch, Epoch),
    /// Own trxs to be gossiped at the end of the turn.
    gossip: Vec<Arc<[u8]>>,
    /// Own trxs to send to some of the producers at the end of the turn.
    resent: Vec<Arc<[u8]>>,
    /// Trxs of blocks that this turn has recorded. The journal does not know them yet.
    fresh: BTreeSet<TrxId>,
    /// The last block that the journal has durably with its certificate. Other nodes can fetch
    /// blocks up to it.
    durable: BlockId,
    /// When to try again to read what the journal could not read.
    reread_at: Option<Time>,
    genesis_at: Option<Time>,
    author: Arc<Author>,
    now: Time,
    watch: waiting::Watch,
}

/// Note of [`Topic::Group`] with the genesis documents.
const GENESIS_NOTE: &[u8] = b"genesis";
/// Note of [`Topic::Group`] with the view, the next epoch, the core's epoch, the head, and
/// [`begun::Begun`].
const EPOCH_NOTE: &[u8] = b"epoch";

/// Adds the step of a part of the replica to `out` and returns its outputs, which the caller
/// handles.
fn adopt<O>(step: Step<Infallible, O>, out: &mut Out) -> Vec<O> {
    let (step, outputs) = step.adopt(|never| match never {});
    out.extend(step);
    outputs
}

fn earliest(times: impl IntoIterator<Item = Option<Time>>) -> Option<Time> {
    times.into_iter().flatten().min()
}

/// Nanoseconds since the Unix epoch.
fn nanoseconds(now: Time) -> i64 {
    i64::try_from(now.0).unwrap_or(i64::MAX).saturating_mul(1_000_000)
}

impl<C: Core> Replica<C> {
    /// The group.
    #[must_use]
    pub const fn group(&self) -> GroupId {
        self.config.descriptor.id
    }

    /// The group's status on this node.
    #[must_use]
    pub fn status(&self) -> GroupStatus {
        let genesis = &self.config.descriptor.genesis;
        // This runs in every turn, so it hashes the genesis block only while no block follows.
        let head_hash = self.chain.as_ref().map_or_else(|| genesis.hash(), |c| c.head.hash);
        let mut status = GroupStatus {
            first: self.first(),
            head: BlockId(0),
            head_hash,
            epoch: self.next_epoch,
            view: quorate_ledger::ids::ViewNumber(0),
            producing: self.producing.is_some(),
            syncing: self.catchup.syncing() || self.chain.is_none() || self.bootstrap.is_some(),
            ready: self.chain.is_some(),
            last_update: genesis.timestamp,
            pool: self.pool.len(),
            leadership: self.core().and_then(C::leadership),
            silence: self.silence(),
            waiting_for: self.waiting_for(),
            refused: self.watch.refused,
        };
        if let Some(chain) = &self.chain {
            status.head = chain.head.id;
            status.view = chain.view().number;
            status.last_update = chain.head.timestamp;
        }
        status
    }

    /// The first block in the ledger of this node.
    pub(crate) fn first(&self) -> BlockId {
        self.before.first.max(BlockId(1))
    }

    /// Certified state, once the genesis documents are known. For tests and the simulator's checks.
    #[must_use]
    pub fn state(&self) -> Option<&State> {
        self.chain.as_ref().map(|chain| &chain.state)
    }

    /// The view in force, once the genesis documents are known.
    #[must_use]
    pub fn view(&self) -> Option<&Arc<View>> {
        self.chain.as_ref().map(Chain::view)
    }

    /// All views in order; the last one is in force. Empty until the genesis documents have arrived.
    #[must_use]
    pub fn views(&self) -> &[Arc<View>] {
        self.chain.as_ref().map_or(&[], |chain| &chain.views)
    }

    /// Trxs that this node has accepted from its clients and that are not certified yet. For tests
    /// and the simulator's checks.
    pub fn outbox(&self) -> impl Iterator<Item = &TrxId> {
        self.pool.own()
    }

    /// The ordering core, while this member is a producer. For tests and the simulator's checks.
    #[must_use]
    pub fn core(&self) -> Option<&C> {
        self.producing.as_ref().and_then(|producing| producing.core.as_ref())
    }

    /// In how many milliseconds clients should try again, while they send more than the group
    /// orders.
    #[must_use]
    pub fn retry_ms(&self) -> Option<u64> {
        self.pool.backlog(self.now)
    }

    /// Whether this member keeps gossiped trxs: it is a producer, and its pool has room for more.
    #[must_use]
    pub const fn keeps_gossip(&self) -> bool {
        self.producing.is_some() && self.pool.has_room_for_gossip()
    }

    /// Reports how full the buffers of this member are, each against its limit. Cheap enough for
    /// every turn.
    pub fn footprint(&self, into: &mut Footprint) {
        let committee = self.view().map_or(0, |view| view.producers.len());
        self.pool.footprint(into);
        self.dropping.footprint(into);
        self.dropped.footprint(into);
        self.catchup.footprint(into);
        self.votes.footprint(committee, into);
        into.add("queued_decisions", self.queue.len(), MAX_QUEUED_DECISIONS);
        // These queues must be empty between turns.
        into.add("gossip_unsent", self.gossip.len() + self.resent.len(), 0);
        if let Some(change) = &self.change {
            change.footprint(into);
        }
        if let Some(producing) = &self.producing {
            producing.footprint(into);
        }
    }

    pub(crate) fn ground<'a>(config: &'a GroupConfig, chain: &'a Chain) -> Ground<'a> {
        Ground { descriptor: &config.descriptor, state: &chain.state }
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
        }
    }

    /// Whether a trx of this id is in the ledger up to the block before `block`, or in a block
    /// recorded in this turn.
    fn packaged<J: Journal>(
        &self,
        journal: &J,
        id: &TrxId,
        block: BlockId,
    ) -> Result<bool, J::Error> {
        if mutated(Mutant::DuplicateTrx) {
            return Ok(false);
        }
        if self.fresh.contains(id) {
            return Ok(true);
        }
        Ok(journal.find_trx(id.0.as_bytes())?.is_some_and(|(found, _)| found < block))
    }

    fn note_trx(id: &TrxId, bytes: Arc<[u8]>) -> Record {
        Record::Note { topic: Topic::Pool, key: id.0.as_bytes().to_vec(), bytes }
    }

    /// Removes a trx of a certified block from the pool, and its notes from the journal.
    fn remove_ordered(&mut self, id: &TrxId, out: &mut Out) {
        if let Some(record) = self.dropped.remove(id) {
            tracing::warn!(group = %self.group(), trx = %id, "a block has a trx that this node had dropped");
            out.record(record);
        }
        if self.pool.remove(id) {
            out.record(Self::note_trx(id, Arc::from([])));
        }
    }

    /// The time for a trx that this member signs, in nanoseconds. It is never before the last
    /// block, which the client may have read. That matters when this machine's clock is slow, or
    /// when the producers' clocks were fast for a while, because block times never go back.
    fn time(&self, now: Time) -> i64 {
        nanoseconds(now).max(self.block_time())
    }

    /// The time of the last block, in nanoseconds. No later block takes a trx that has expired by then.
    fn block_time(&self) -> i64 {
        self.chain.as_ref().map_or(0, |chain| chain.head.timestamp)
    }

    /// The TimeStamp of the next own trx, in nanoseconds.
    fn stamp(&self, now: Time) -> i64 {
        self.author.stamp(self.time(now))
    }

    /// The [`Author`] that makes trxs of this node's member on any thread, for
    /// [`Command::SubmitOwn`](crate::api::Command::SubmitOwn).
    #[must_use]
    pub const fn author(&self) -> &Arc<Author> {
        &self.author
    }

    fn send(&self, to: Address, packet: Packet, out: &mut Out) {
        out.output(Output::Send { to, packet });
    }

    fn send_head(&self, peer: &PeerRef, out: &mut Out) {
        if let Some(chain) = &self.chain {
            let (id, hash) = (chain.head.id, &chain.head.hash);
            let packet = wire::encode_head(&self.group(), id, hash, self.next_epoch);
            self.send(Address::Peer(peer.clone()), packet, out);
        }
    }
}

impl<C: Core> Replica<C> {
    /// Takes all inputs as one turn. All committee messages of the turn for one member travel in
    /// one frame.
    pub fn turn<J: Journal<Error: Display>>(
        &mut self,
        env: &mut Env,
        journal: &J,
        inputs: Vec<Input<C::Message>>,
    ) -> Out {
        let mut out = Step::new();
        // The driver begins a turn only when the turn before is durable.
        self.fresh.clear();
        self.durable = self.chain.as_ref().map_or(BlockId(0), |chain| chain.head.id);
        self.now = env.now;
        for input in inputs {
            match input {
                Input::Inbound(peer, inbound) => {
                    self.inbound(env, journal, &peer, inbound, &mut out);
                }
                Input::Command(ticket, command) => {
                    let reply = self.command(env, journal, command, &mut out);
                    out.output(Output::Reply(ticket, reply));
                }
                Input::Connected(peer) => self.connected(&peer, &mut out),
                Input::Wake => {}
            }
        }
        self.drive(env, journal, &mut out);
        self.author.note_block(self.block_time());
        self.look_at_progress();
        out
    }

    fn inbound<J: Journal<Error: Display>>(
        &mut self,
        env: &mut Env,
        journal: &J,
        peer: &PeerRef,
        inbound: Inbound<C::Message>,
        out: &mut Out,
    ) {
        match inbound {
            Inbound::Committee(frame) => {
                self.committee(env, journal, peer, frame.into_inner(), out);
            }
            Inbound::Member(frame) => self.member_frame(env, *frame.into_inner(), out),
            Inbound::Trxs { trxs, .. } => {
                for trx in trxs {
                    self.gossiped(journal, trx.into_inner());
                }
            }
            Inbound::Blocks(blocks) if blocks.is_empty() => self.refused(peer),
            Inbound::Blocks(blocks) if self.bootstrap.is_some() => self.checkpoint_block(&blocks),
            Inbound::Blocks(blocks) => self.blocks(env, journal, peer, &blocks, out),
            Inbound::Head { id, .. } => {
                if let Some(chain) = &self.chain {
                    self.catchup.claim(peer, id, chain.head.id);
                }
            }
            Inbound::FetchBlocks { from, max, by } => {
                self.serve_blocks(journal, peer, by, (from, max), out);
            }
            Inbound::FetchGenesis => self.serve_genesis(peer, out),
            Inbound::Genesis(documents) => self.genesis(env, *documents, out),
            Inbound::FetchLinks(view) => self.serve_links(journal, peer, view, out),
            Inbound::Links(first, links) => self.links(env, first, &links, out),
            Inbound::FetchOffer(by) | Inbound::FetchSegment { by, .. } if !self.may_fetch(by) => {
                self.refuse(peer, out);
            }
            Inbound::FetchOffer(_) => self.serve_offer(journal, peer, out),
            Inbound::Offer(offer) => self.offered(peer, *offer.into_inner()),
            Inbound::FetchSegment { block, index, .. } => {
                self.serve_segment(journal, peer, (block, index), out);
            }
            Inbound::Segment { block, index, bytes } => {
                self.segment(peer, (block, index), &bytes, out);
            }
        }
    }

    /// A peer has connected. This node tells the peer its head and asks for what it lacks.
    fn connected(&mut self, peer: &PeerRef, out: &mut Out) {
        self.pool.hurry(self.now);
        if let Some(chain) = &self.chain {
            self.catchup.met(peer, chain.head.id);
            self.send_head(peer, out);
            self.ask_again(out);
        } else {
            let packet = wire::encode_fetch_genesis(&self.group());
            self.send(Address::Peer(peer.clone()), packet, out);
        }
    }

    /// Does everything that has become due, because of the time or the inputs of this turn.
    fn drive<J: Journal<Error: Display>>(&mut self, env: &mut Env, journal: &J, out: &mut Out) {
        self.fetch_genesis(env.now, out);
        if self.change_wake.is_some_and(|at| at <= env.now) {
            self.wake_change(env, out);
        }
        if self.reread_at.is_some_and(|at| at <= env.now) {
            self.reread_at = None;
        }
        self.advance_chain(env, journal, out);
        self.recall(env, out);
        self.advance_chain(env, journal, out);
        self.wake_core(env, out);
        self.advance_chain(env, journal, out);
        self.hand_over(env, journal, out);
        self.advance_chain(env, journal, out);
        self.drop_refused(out);
        self.succeed(env, journal, out);
        self.tell_backlog(env, out);
        self.propose(env, out);
        self.advance_chain(env, journal, out);
        // A sole producer has made a block of its proposal by now.
        self.drop_refused(out);
        self.say_status(env.now, out);
        self.resend(env, out);
        self.bootstrap(env, out);
        if let Some(chain) = &self.chain
            && self.bootstrap.is_none()
            && let Some(question) = self.catchup.tick(env.now, chain.head.id)
        {
            let text = format!("asks for {} blocks from {} on", question.max, question.from);
            out.trace(Trace::said("CUP-1", text));
            let packet = wire::encode_fetch_blocks(&self.group(), question.from, question.max);
            self.send(question.to, packet, out);
        }
        self.note_epoch(out);
        self.flush_frames(out);
        self.flush_trxs(env, out);
    }

    /// When the replica needs the next turn, even if no input arrives.
    #[must_use]
    pub fn wake(&self) -> Option<Time> {
        let ready = self.chain.is_some();
        earliest([
            self.genesis_at,
            self.change_wake,
            self.succession.wake,
            self.reread_at,
            self.pool.wake(),
            match &self.bootstrap {
                Some(bootstrap) => bootstrap.wake(),
                None => ready.then(|| self.catchup.wake(self.now)),
            },
            self.bootstrap_at,
            self.producing_wake(),
        ])
    }

    /// Lets the consensus change continue when its time has come, or when the replica has taken
    /// keys from it.
    fn wake_change(&mut self, env: &mut Env, out: &mut Out) {
        let (Some(change), Some(chain)) = (&mut self.change, &self.chain) else { return };
        self.change_wake = None;
        let ctx = Self::change_context(&self.config, chain);
        let step = change.wake(env, &ctx);
        self.changed(env, step, out);
    }

    /// Applies the step of a consensus change.
    fn changed(&mut self, env: &mut Env, step: ChangeStep, out: &mut Out) {
        self.change_wake = earliest([self.change_wake, step.wake()]);
        for output in adopt(step, out) {
            match output {
                ChangeOutput::Send { to, message } => {
                    let key = &self.config.member;
                    let packet =
                        wire::encode_member(&self.config.descriptor.id, key, &to, &message);
                    self.send(Address::Member(to), packet, out);
                }
                ChangeOutput::Publish { trx_id, bundle } => {
                    self.publish(env, trx_id, &bundle, out);
                }
                ChangeOutput::Ended { req_id, result } => {
                    let notice = crate::api::Notice::ChangeEnded { req_id, result };
                    out.output(Output::Notice(notice));
                }
            }
        }
    }
}

#[cfg(test)]
mod tests;
