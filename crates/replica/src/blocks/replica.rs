//! The replica: connects pool, ordering, blocks, catch-up and consensus change in one deterministic
//! transition function.
//!
//! Four parts hold most of the state. Their fields are private, they do not know [`Replica`], and
//! none changes another:
//!
//! | part | holds |
//! |---|---|
//! | [`Ledger`] | the certified head, the views and the state |
//! | [`Ordering`] | the core, its decisions, the uncertified block and the votes for it |
//! | [`Mempool`] | the trxs that wait, and those that this node has dropped |
//! | [`Syncer`] | what this node asks its peers for |
//!
//! The other modules have the rules that involve several parts. [`Replica::drive`] runs them.

mod approvals;
mod backfill;
mod blocks;
mod changing;
mod commands;
mod door;
mod dropping;
mod earlier_ids;
mod fetched;
pub(crate) mod genesis;
mod govern;
mod handover;
mod heads;
mod joiner;
mod keys;
mod knocks;
mod ledger;
mod mempool;
mod naming;
mod ordering;
mod outbox;
mod producing;
mod pruning;
mod recovery;
mod replay;
mod resealing;
mod rest;
mod seed;
mod serving;
pub(crate) mod succession;
mod sync;
mod takeover;
mod waiting;

use std::convert::Infallible;
use std::fmt::Display;
use std::sync::Arc;

use quorate_consensus::committee::Committee;
use quorate_consensus::core::{Core, Env, Journal, Step, Time};
use quorate_consensus::footprint::Footprint;
use quorate_consensus::image::Image;
use quorate_ledger::ids::{BlockId, GroupId, TrxId, ViewNumber};
use quorate_ledger::state::State;
use quorate_ledger::trx::Sender;
use quorate_ledger::view::View;

use crate::api::{Address, PeerRef};
use crate::blocks::api::{Command, GroupConfig, GroupStatus, Input, Output};
use crate::blocks::author::Author;
use crate::blocks::names::Names;
use crate::blocks::wire::{self, Inbound, Packet};
use crate::executor::RuleContext;
use crate::incident::{Question, answer};
use approvals::Approvals;
use backfill::Backfill;
use changing::Changing;
use door::Door;
use earlier_ids::IdFetch;
use heads::FreshHeads;
use keys::KeyKeeper;
use ledger::Ledger;
use mempool::Mempool;
use ordering::Ordering;
use recovery::Unreached;
use succession::Succession;
use sync::Syncer;
use takeover::Taking;
use waiting::Watch;

pub use genesis::{genesis_note, genesis_of};
pub use keys::KEYS_SECRET;
pub(crate) use ledger::Chain;
pub use ledger::audit::{AuditError, audit_state};
pub use ledger::history::{HistoryCheck, HistoryError};
pub use ordering::recall::{LastWord, returned};
pub use recovery::{Assumed, OpenError};
pub use replay::Replay;

/// The step that a turn builds up.
pub(crate) type Out = Step<Infallible, Output>;

/// One member of one group: a deterministic transition function from inputs to records and outputs.
#[derive(Image)]
pub struct Replica<C: Core> {
    pub(crate) config: GroupConfig,
    pub(crate) ledger: Ledger,
    ordering: Ordering<C>,
    pub(crate) pool: Mempool,
    sync: Syncer,
    id_fetch: IdFetch,
    names: Names,
    backfill: Backfill,
    fresh: FreshHeads,
    keeper: KeyKeeper,
    approvals: Approvals,
    taking: Taking,
    /// TKO-1: since when a CONSENSUS trx waits in a view that can be taken over.
    change_waits_since: Option<Time>,
    /// What the seed says against the group's charter.
    wrong_field: Option<&'static str>,
    door: Door,
    changing: Changing<C::Generation>,
    succession: Succession,
    unreached: Option<Unreached>,
    watch: Watch,
    author: Arc<Author>,
    /// The time of the latest turn.
    now: Time,
}

/// Adds the step of a part of the replica to `out` and returns its outputs, which the caller
/// handles.
fn adopt<O>(step: Step<Infallible, O>, out: &mut Out) -> Vec<O> {
    let (step, outputs) = step.adopt(|never| match never {});
    out.extend(step);
    outputs
}

fn send(to: Address, packet: Packet, out: &mut Out) {
    out.output(Output::Send { to, packet });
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
        let head_hash = self.ledger.chain().map_or_else(|| genesis.hash(), |c| c.head.hash);
        let mut status = GroupStatus {
            first: self.ledger.first(),
            lacks_ids: self.ledger.missing_ids().map_or(0, |(first, last)| last.0 + 1 - first.0),
            lacks_hashes: self.backfill.lacking(self.ledger.head_id()),
            lacks_key: self.lacks_key(),
            wrong_seed: self.wrong_seed(),
            head: BlockId(0),
            head_hash,
            epoch: self.ordering.number(),
            view: quorate_ledger::ids::ViewNumber(0),
            producing: self.ordering.is_producer(),
            syncing: self.sync.is_busy(),
            ready: self.ledger.chain().is_some(),
            last_update: genesis.timestamp,
            pool: self.pool.items(),
            leadership: self.core().and_then(C::leadership),
            silence: self.ordering.silence(self.ledger.head_id()),
            waiting_for: self.waiting_for(),
            unheard: self.ordering.unheard(self.now, &self.watch).map(|m| m.member).collect(),
            refused: self.watch.is_refused(),
            admission: self.admission(),
        };
        if let Some(chain) = self.ledger.chain() {
            status.head = chain.head.id;
            status.view = chain.view().number;
            status.last_update = chain.head.timestamp;
        }
        status
    }

    /// Certified state, once the genesis documents are known. For tests and the simulator's checks.
    #[must_use]
    pub fn state(&self) -> Option<&State> {
        self.ledger.chain().map(|chain| &chain.state)
    }

    /// An estimate of the bytes of memory that the state takes, with one that the member is downloading.
    #[must_use]
    pub fn memory(&self) -> u64 {
        self.ledger.chain().map_or(0, Chain::memory) + self.sync.memory()
    }

    /// The view in force, once the genesis documents are known.
    #[must_use]
    pub fn view(&self) -> Option<&Arc<View>> {
        self.ledger.chain().map(Chain::view)
    }

    /// All views in order; the last one is in force. Empty until the genesis documents have arrived.
    #[must_use]
    pub fn views(&self) -> &[Arc<View>] {
        self.ledger.chain().map_or(&[], |chain| &chain.views)
    }

    /// Trxs that this node has accepted from its clients and that are not certified yet. For tests
    /// and the simulator's checks.
    pub fn outbox(&self) -> impl Iterator<Item = &TrxId> {
        self.pool.own()
    }

    /// The ordering core, while this member is a producer. For tests and the simulator's checks.
    #[must_use]
    pub fn core(&self) -> Option<&C> {
        self.ordering.core()
    }

    /// The last block that this member, the only producer, has made, if that is certain. A backup
    /// stores it with the copy of the member's keys.
    #[must_use]
    pub fn last_word(&self) -> Option<LastWord> {
        self.ordering.last_word(&self.ledger.chain()?.head)
    }

    /// The view in force and its number of producers, if the group can order nothing without this member (a
    /// committee of three or fewer). Then its keys need a backup.
    #[must_use]
    pub fn indispensable(&self) -> Option<(ViewNumber, usize)> {
        let (view, _) = self.ordering.seat()?;
        let committee = Committee::new(view.producers.len());
        (committee.faulty() == 0).then_some((view.number, committee.size()))
    }

    /// In how many milliseconds clients should try again, while they send more than the group
    /// orders.
    #[must_use]
    pub fn retry_ms(&self) -> Option<u64> {
        self.backlog_of(&Sender::Key(self.config.member.public()))
    }

    /// Whether this member has had an [`Input::Links`]. The first one switches flow control on, also without a load.
    #[must_use]
    pub const fn knows_links(&self) -> bool {
        self.ordering.flow.is_known()
    }

    /// Whether this member keeps gossiped trxs: it is a producer, and its pool has room for more or can make some (SHR-2).
    #[must_use]
    pub fn keeps_gossip(&self) -> bool {
        let makes_room = self.shares_pool() && self.pool.can_trim();
        self.ordering.is_producer() && (makes_room || self.pool.has_room_for_gossip())
    }

    /// Reports how full the buffers of this member are, each against its limit. Cheap enough for
    /// every turn.
    pub fn footprint(&self, into: &mut Footprint) {
        let committee = self.view().map_or(0, |view| view.producers.len());
        self.pool.footprint(into);
        self.sync.footprint(into);
        self.ordering.footprint(committee, into);
        self.changing.footprint(into);
        if self.view().is_some_and(|view| view.format.has_history()) {
            self.fresh.footprint(into);
            self.names.shelf.footprint(into);
        }
    }

    pub(crate) fn ground<'a>(config: &'a GroupConfig, chain: &'a Chain) -> RuleContext<'a> {
        RuleContext { descriptor: &config.descriptor, state: &chain.state, keys: &chain.keys }
    }

    /// The time for a trx that this member signs, in nanoseconds. It is never before the last
    /// block, which the client may have read. That matters when this machine's clock is slow, or
    /// when the producers' clocks were fast for a while, because block times never go back.
    fn time(&self, now: Time) -> i64 {
        nanoseconds(now).max(self.ledger.block_time())
    }

    /// The TimeStamp of the next own trx, in nanoseconds.
    fn stamp(&self, now: Time) -> i64 {
        // Other threads draw from the same author at any moment, so a replay cannot compute it.
        answer(&Question::Stamp, || self.author.stamp(self.time(now)))
    }

    /// The [`Author`] that makes trxs of this node's member on any thread, for
    /// [`Command::SubmitChecked`](crate::blocks::api::Command::SubmitChecked).
    #[must_use]
    pub const fn author(&self) -> &Arc<Author> {
        &self.author
    }

    fn send_head(&self, peer: &PeerRef, out: &mut Out) {
        if let Some(chain) = self.ledger.chain() {
            let (id, hash) = (chain.head.id, &chain.head.hash);
            let packet = wire::encode_head(&self.group(), id, hash, self.ordering.epoch());
            send(Address::Peer(peer.clone()), packet, out);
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
        self.ledger.begin_turn();
        self.pool.begin_turn();
        self.ordering.flow.begin_turn();
        self.ledger.update_missing_ids(journal);
        self.now = env.now;
        self.fill_history(env, journal, &mut out);
        for input in inputs {
            match input {
                Input::Inbound(peer, inbound) => {
                    self.inbound(env, journal, &peer, inbound, &mut out);
                }
                Input::Shown(peer, credential, inbound) => {
                    self.screen(env, journal, (&peer, credential), inbound, &mut out);
                }
                Input::Command(ticket, Command::FreshHeads(nonce)) => {
                    if let Err(error) = self.request_heads(ticket, nonce) {
                        out.output(Output::Reply(ticket, Err(error)));
                    }
                }
                Input::Command(ticket, command) => {
                    let reply = self.command(env, journal, command, &mut out);
                    out.output(Output::Reply(ticket, reply));
                }
                Input::Connected(peer) => self.connected(&peer, &mut out),
                Input::Links(links) => {
                    let view = self.ledger.chain().map(|chain| &**chain.view());
                    self.ordering.note_links(env.now, view, links);
                }
                Input::Wake => {}
                Input::Lag(ms) => self.ordering.note_lag(ms),
                Input::Marks(report) => self.take_marks(&report),
            }
        }
        self.drive(env, journal, &mut out);
        self.author.note_block(self.ledger.block_time());
        if self.view().is_some_and(|view| view.format.expires_ids()) {
            self.author.date_ids(self.ledger.block_time());
        }
        self.look_at_progress();
        self.keep_audience();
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
            Inbound::Member(frame) => self.member_frame(env, journal, *frame.into_inner(), out),
            Inbound::Trxs { trxs, .. } => {
                for trx in trxs {
                    self.gossiped(journal, trx.into_inner());
                }
            }
            Inbound::Blocks(blocks) if blocks.is_empty() => self.refused(peer),
            Inbound::Blocks(blocks) => {
                if self.collect(journal, peer, &blocks, out) {
                    return;
                }
                if let Some((bootstrap, chain)) = self.sync.bootstrap().zip(self.ledger.chain()) {
                    bootstrap.checkpoint_block((&self.config, chain), &blocks);
                }
                if self.sync.follows_blocks() {
                    self.blocks(env, journal, peer, &blocks, out);
                }
            }
            Inbound::Head { id, .. } => self.sync.claim(peer, id, self.ledger.head_id()),
            Inbound::FetchBlocks { from, max, by } => {
                self.serve_blocks(journal, peer, by, (from, max), out);
            }
            Inbound::FetchGenesis => self.serve_genesis(peer, out),
            Inbound::Genesis(documents) => self.genesis(env, *documents, out),
            Inbound::FetchLinks(view) => self.serve_links(journal, peer, view, out),
            Inbound::Links(first, links) => {
                if let Some((bootstrap, chain)) = self.sync.bootstrap().zip(self.ledger.chain()) {
                    let own = (&self.config, chain);
                    bootstrap.links::<C::Generation>(env.now, own, first, &links, out);
                }
            }
            Inbound::FetchOffer(by)
            | Inbound::FetchIds { by, .. }
            | Inbound::FetchTiles { by, .. }
            | Inbound::FetchKeys { by, .. }
            | Inbound::FetchSegment { by, .. }
                if !self.may_fetch(by) =>
            {
                self.refuse(peer, out);
            }
            Inbound::FetchOffer(_) => self.serve_offer(journal, peer, out),
            Inbound::Offer(offer) => {
                if let Some(bootstrap) = self.sync.bootstrap() {
                    bootstrap.offered(peer, *offer.into_inner());
                }
            }
            Inbound::States(states) => {
                if let Some(chain) = self.ledger.chain() {
                    self.sync.states(env.now, chain, peer, &states, out);
                }
            }
            Inbound::FetchIds { range, whole, .. } => {
                self.serve_ids(journal, peer, range, whole, out)
            }
            Inbound::Ids(page) => self.id_page(*page.into_inner(), out),
            Inbound::FetchTiles { ids, .. } => self.serve_tiles(journal, peer, &ids, out),
            Inbound::Tiles(tiles) => self.take_tiles(journal, peer, &tiles, out),
            Inbound::FetchKeys { question, .. } => self.serve_keys(env, peer, &question, out),
            Inbound::Keys(wraps) => self.take_wraps(env, &wraps, out),
            // These count only with a credential.
            Inbound::Knock(_) | Inbound::Admission(..) => {}
            Inbound::FetchSignedHead(question) => self.serve_signed_head(peer, &question, out),
            Inbound::SignedHead(question, head) => self.fresh.receive(&question, head.into_inner()),
            Inbound::FetchSegment { block, index, .. } => {
                self.serve_segment(journal, peer, (block, index), out);
            }
            Inbound::Segment { block, index, bytes } => {
                if let Some(bootstrap) = self.sync.bootstrap() {
                    bootstrap.segment(env.now, peer, (block, index), &bytes, out);
                }
            }
        }
    }

    /// A peer has connected. This node tells the peer its head and asks for what it lacks.
    fn connected(&mut self, peer: &PeerRef, out: &mut Out) {
        self.pool.hurry(self.now);
        if self.keeper.is_asking() {
            self.keeper.suggest(self.now, peer);
        }
        self.sync.met(peer, self.ledger.head_id(), out);
        self.send_head(peer, out);
        self.knock_at(peer, out);
        if let Some(chain) = self.ledger.chain() {
            self.ordering.ask_again(&chain.head, out);
        }
    }

    /// Does everything that has become due, because of the time or the inputs of this turn.
    fn drive<J: Journal<Error: Display>>(&mut self, env: &mut Env, journal: &J, out: &mut Out) {
        // Without the genesis documents no other line has anything to do.
        self.sync.fetch_genesis(env.now, out);
        // A change that ends puts its result into the pool, in time for handover and proposal.
        if self.changing.wake().is_some_and(|at| at <= env.now) {
            self.wake_change(env, out);
        }
        // The next line then tries the decision again for which the journal could not be read.
        self.ordering.release_postponed(env.now);
        // The pool has all gossip of this turn now, and a whole proposal may bring a decision.
        self.complete_proposals(env, out);
        // All lines below must see the head and the epoch that the inputs have led to.
        self.advance_chain(env, journal, out);
        // The end of a silence depends on the head, and the lines below need the core.
        self.recall(env, out);
        // A core that starts may repeat decisions, or begin in an epoch that is over.
        self.advance_chain(env, journal, out);
        // Timers come after all messages, so that none fires for an epoch that these have ended.
        self.ordering.wake_core(env, out);
        // A timer may have led to a decision, and HND-3 allows no handover while one waits.
        self.advance_chain(env, journal, out);
        // The approvals in state and pool decide which results wait, and which change runs.
        self.follow_approvals(env, journal, out);
        // The owner gives up a view only if nothing above has made progress in it.
        self.hand_over(env, journal, out);
        // HND-3: the handover's block, its certificate and the end of the core are one step.
        self.advance_chain(env, journal, out);
        // Trxs that the new state refuses must be neither proposed nor reported as waiting.
        self.drop_refused(out);
        // This may add a COMMITTEE trx, which the backlog and the proposal must find in the pool.
        self.succeed(env, journal, out);
        // So may this, a GOVERN trx. A key of this turn's packets or blocks counts.
        self.confirm_key(env, journal, out);
        // The pool is complete now. The core suspects its leader only while trxs wait.
        self.ordering.tell_backlog(env, self.backlog(), out);
        // The batch comes after the backlog, which can change whether the core wants one.
        self.propose(env, out);
        // A sole producer decides its own proposal at once.
        self.advance_chain(env, journal, out);
        // That block may approve a change, and no timer would bring a turn for it.
        self.follow_approvals(env, journal, out);
        // That block may refuse further trxs, and no timer would bring a turn for them.
        self.drop_refused(out);
        // No further decision is planned in this turn, and waiting for gossip puts the status off.
        self.tend_names(out);
        // Progress or a proposal above puts the status off, and it must name the final head.
        if let Some(chain) = self.ledger.chain().filter(|_| !self.ordering.rests(&self.pool)) {
            self.ordering.say_status(env.now, &chain.head, out);
        }
        // Only trxs that this turn has neither ordered nor dropped are sent again.
        self.resend(env, out);
        // A download that ends or fails lets the next line ask for blocks in the same turn.
        self.fetch_state(env, out);
        // The head moves no more, so this node asks for no block that it has.
        if self.asks_for_blocks()
            && self.fetch_waits_until() <= env.now
            && let Some(asked) = self.sync.fetch_blocks(env.now, self.ledger.head_id(), out)
        {
            self.ordering.flow.note_fetch(env.now, asked);
        }
        // That head, or the state above, may have named a key that this node lacks.
        self.fetch_keys(env, out);
        // The question names the view and the day of that head.
        self.fetch_ids(out);
        // A state or block of this turn may have ended the join.
        self.knock(out);
        // Both depend on the head and the view with which the turn ends.
        self.plan_history();
        self.gather_heads(out);
        // The epochs move no more, so one note for the turn is enough.
        self.ordering.note_epoch(self.ledger.head_id(), out);
        // Whether this producer rests depends on all of the above, and its note shares their sync.
        self.ordering.note_rest(env.now, &self.pool, out);
        // All committee messages are known, so each receiver costs one signature.
        self.ordering.flush_frames(out);
        // The trxs of commands, succession and resending share their bundles.
        self.flush_trxs(env, out);
    }

    /// When the replica needs the next turn, even if no input arrives.
    #[must_use]
    pub fn wake(&self) -> Option<Time> {
        earliest([
            self.changing.wake(),
            self.approvals.wake(),
            self.taking.wake(),
            self.succession.wake(),
            self.pool.wake(),
            self.id_fetch.wake(),
            self.backfill.wake(),
            self.fresh.wake(),
            self.door.outside.wake(),
            self.pool.gossip_due(),
            self.keeper.wake(),
            self.sync.wake(self.now, self.fetch_waits_until()).filter(|_| self.asks_for_blocks()),
            self.ordering.wake(self.now, &self.pool, self.backlog()),
            self.names_wake(),
            // A handover that is overdue waits for another event, not for a time.
            self.handover_due().filter(|at| *at > self.now),
        ])
    }
}

#[cfg(test)]
mod tests;
