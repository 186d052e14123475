//! What a member does as a producer: its core, its frames, when it proposes, and its status.
//!
//! | line | rule |
//! |---|---|
//! | RHY-1 | A producer proposes when its core is ready and an interval has passed since its last proposal. If others have begun the epoch, it proposes at once. BLK-5 must permit it in both cases. |
//! | RHY-2 | While the result of a consensus change waits, the interval is at most [`MIN_EPOCH_TICK`], the shortest that a group can have. The change may correct an interval that is far too long, and must not wait for the end of it. |
//! | LED-1 | Where only a leader proposes, a member votes for no batch that does not decode, has no trxs, or has a time more than [`MAX_AHEAD_MS`] ahead of the member's clock. The block would get that time, and trxs would expire by it. If the clocks of more than `f` members are slow, they replace the leader until one leads whose clock is slow enough. |
//! | LED-2 | After two epochs in a row that made no block a leader waits an interval. A leader whose epochs make no blocks although trxs wait is replaced like one that leaves a trx out. |
//! | STA-1 | A producer sends its status when it opens, and when it has made no progress for an interval (at least a second, at most [`STATUS_LATEST_MS`]), then with growing pauses. Each time it also repeats its vote for an uncertified block and asks for messages that it may have missed. |
//! | STA-2 | A producer answers a status that shows that its sender is behind. The answer has its head, its own status, its vote, and its earlier protocol messages. It answers each member only rarely, so that nobody can use it to multiply traffic. |
//! | STA-3 | If `f + 1` statuses name an epoch of at least X and a head not above this member's, all epochs before X are over, because one of these statuses comes from a correct producer (CUP-6). |
//!
//! [`super::recall`] has what a producer does after a restart before it sends protocol messages.

use std::collections::BTreeMap;
use std::fmt::Display;
use std::sync::Arc;

use quorate_consensus::committee::Committee;
use quorate_consensus::core::{
    Appetite, Backlog, Core, Decision, Env, Event, Journal, Message, Record, Setup, Step, Target,
    Time, Topic, Verified,
};
use quorate_consensus::evidence::{Evidence, Fault};
use quorate_consensus::footprint::Footprint;
use quorate_consensus::limits::PAST_EPOCHS;
use quorate_consensus::trace::Trace;
use quorate_crypto::keygen::KeyGeneration;
use quorate_crypto::threshold::NodeIndex;
use quorate_crypto::view::ViewKey;
use quorate_ledger::certificate::BlockVote;
use quorate_ledger::codec::Writer;
use quorate_ledger::ids::{BlockId, Epoch};
use quorate_ledger::mutants::{Mutant, mutated};
use quorate_ledger::view::View;

use super::recall::{Heard, Hold, Past};
use super::{EPOCH_NOTE, Out, Replica, earliest, nanoseconds};
use crate::api::{Address, Notice, Output, PeerRef};
use crate::change::limits::MIN_EPOCH_TICK;
use crate::limits::{
    BARREN_EPOCHS, FRAME_BYTES, JUDGED_TRXS, MAX_AHEAD_MS, MAX_FRAME_PAYLOADS,
    MAX_QUEUED_DECISIONS, STATUS_ANSWER_MS, STATUS_LATEST_MS, STATUS_MAX_MS, STATUS_MS,
};
use crate::pool::{Lot, Pool};
use crate::proposal::Proposal;
use crate::wire::{
    self, CommitteeFrame, CommitteeMessage, HEARD_ASKED, HEARD_MASK, Packet, Status,
};

/// A member's share of a view's joint key, if the committee has made one.
pub(super) type JointKey<C> = Option<<<C as Core>::Generation as KeyGeneration>::Keys>;

/// What a producer remembers of its view when its core starts.
pub(super) struct Memory {
    /// The first epoch in which the producer takes part.
    pub(super) epoch: Epoch,
    /// The binding statements that the producer has made, in order.
    pub(super) votes: Vec<(Vec<u8>, Arc<[u8]>)>,
    /// What this producer may have sent in the view before the replica was opened.
    pub(super) past: Past,
}

impl Memory {
    /// The memory of a producer that has sent nothing in the view.
    pub(super) const fn fresh(epoch: Epoch) -> Self {
        Self { epoch, votes: Vec::new(), past: Past::Nothing }
    }
}

/// The state of a member while it is a producer of the view in force.
pub(super) struct Producing<C: Core> {
    /// `None` while [`Self::hold`] keeps this producer silent.
    pub(super) core: Option<C>,
    /// Why this producer is silent, and what it waits for.
    pub(super) hold: Option<Hold>,
    /// What this producer may have sent in the view before the replica was opened.
    pub(super) past: Past,
    joint_key: JointKey<C>,
    pub(super) view: Arc<View>,
    pub(super) me: NodeIndex,
    pub(super) key: ViewKey,
    pub(super) committee: Committee,
    wake: Option<Time>,
    /// The last [`Backlog`] that the core was told.
    told: Backlog,
    /// How many epochs in a row have made no block while trxs waited.
    pub(super) barren: u32,
    /// When this process began to take part in the view.
    pub(super) opened: Time,
    proposed_at: Option<Time>,
    progress_at: Time,
    status_at: Time,
    status_pause: u64,
    /// The last status of each other producer in this view.
    statuses: BTreeMap<NodeIndex, Status>,
    answered: BTreeMap<NodeIndex, Time>,
    /// The binding statements that this node has heard from each other producer.
    heard: BTreeMap<NodeIndex, Heard>,
    frames: Vec<(Target, (u8, Vec<u8>))>,
}

impl<C: Core> Producing<C> {
    /// Whether at least one correct producer has a later head.
    pub(super) fn is_behind(&self, head: BlockId) -> bool {
        let later = self.statuses.values().filter(|status| status.head > head);
        later.count() >= self.committee.one_correct()
    }

    fn say(&mut self, target: Target, message: &CommitteeMessage<C::Message>) {
        self.frames.push((target, wire::encode_payload(message)));
    }

    /// Sends this member's vote for a block to all producers.
    pub(super) fn say_vote(&mut self, vote: BlockVote) {
        self.say(Target::All, &CommitteeMessage::Vote(Box::new(vote)));
    }

    /// Reports how full the buffers are.
    pub(super) fn footprint(&self, into: &mut Footprint) {
        let members = self.committee.size();
        into.add("statuses", self.statuses.len(), members);
        into.add("answered_statuses", self.answered.len(), members);
        into.add("heard_members", self.heard.len(), members);
        let answers = self.hold.as_ref().map_or(0, Hold::answers);
        into.add("answered_challenges", answers, members);
        // All payloads of a turn must be sent by its end.
        into.add("payloads_unsent", self.frames.len(), 0);
        if let Some(core) = &self.core {
            core.footprint(into);
        }
    }

    /// Whether the protocol has a leader, who proposes only while trxs wait.
    pub(super) fn has_leader(&self) -> bool {
        self.core.as_ref().is_some_and(|core| core.leadership().is_some())
    }

    /// Stops the core, and drops the messages that it produced in this turn.
    pub(super) fn stop_core(&mut self) {
        self.core = None;
        self.wake = None;
        self.frames.clear();
    }

    /// How long this producer waits without progress before it sends a status.
    pub(super) fn patience(&self) -> u64 {
        self.view.interval_ms.clamp(STATUS_MS, STATUS_LATEST_MS)
    }

    /// Notes progress, so that the pauses between statuses begin anew.
    pub(super) fn progress(&mut self, now: Time) {
        self.progress_at = now;
        self.status_pause = self.patience();
        self.status_at = now.after(self.status_pause);
    }

    /// When this producer last made progress.
    pub(super) const fn since_progress(&self) -> Time {
        self.progress_at
    }

    /// When this producer last proposed or made progress.
    fn last_busy(&self) -> Time {
        self.proposed_at.map_or(self.progress_at, |at| at.max(self.progress_at))
    }

    /// Since when this producer has waited for the others; `None` while it has yet to propose.
    pub(super) fn awaits_others_since(&self) -> Option<Time> {
        let has_proposed = self.core.as_ref()?.appetite() == Appetite::Full;
        has_proposed.then(|| self.last_busy())
    }

    /// STA-1: when the next status is due.
    fn status_due(&self) -> Time {
        self.status_at.max(self.last_busy().after(self.patience()))
    }

    /// RHY-1: when the next batch is due, if the core wants one.
    fn proposal_due(&self, now: Time, pool: &Pool, backlog: Backlog) -> Option<Time> {
        match self.core.as_ref()?.appetite() {
            Appetite::Full => None,
            Appetite::Hungry => Some(now),
            Appetite::Eager if backlog == Backlog::Empty => None,
            // One epoch without a block removes expired trxs. After two, the next may be in vain, too.
            Appetite::Eager if self.barren > 1 => Some(self.interval_over(now, pool)),
            Appetite::Eager => Some(now),
            Appetite::Ready => Some(self.interval_over(now, pool)),
        }
    }

    /// RHY-1 and RHY-2: when the interval since the last proposal is over.
    fn interval_over(&self, now: Time, pool: &Pool) -> Time {
        let longest = if pool.has_change() { MIN_EPOCH_TICK } else { u64::MAX };
        self.proposed_at.map_or(now, |at| at.after(self.view.interval_ms.min(longest)))
    }
}

impl<C: Core> Replica<C> {
    /// BLK-5: whether this member may propose in the epoch in progress.
    fn gate_open(&self) -> bool {
        let core = self.producing.as_ref().and_then(|p| p.core.as_ref());
        self.pending.is_none()
            && self.queue.is_empty()
            && core.is_some_and(|core| core.epoch() == self.next_epoch)
    }

    /// Whether trxs wait to be ordered, and whether they wait too long.
    fn backlog(&self) -> Backlog {
        if self.pool.is_empty() && !(mutated(Mutant::BftAwaitsRefused) && self.dropping.has_early())
        {
            Backlog::Empty
        } else if self.pool.leaves_out() || self.proposals_are_barren() {
            Backlog::Overdue
        } else {
            Backlog::Waiting
        }
    }

    /// LED-2: whether epochs make no blocks although the pool has a trx that the rules allow.
    fn proposals_are_barren(&self) -> bool {
        let barren = self.producing.as_ref().map_or(0, |producing| producing.barren);
        let Some(chain) = self.chain.as_ref().filter(|_| barren >= BARREN_EPOCHS) else {
            return false;
        };
        let mut oldest = self.pool.oldest().take(JUDGED_TRXS);
        oldest.any(|trx| self.judge(chain, &trx.trx).is_ok())
    }

    /// Tells the core whether trxs wait, when that has changed.
    pub(super) fn tell_backlog(&mut self, env: &mut Env, out: &mut Out) {
        let backlog = self.backlog();
        let Some(producing) = &mut self.producing else { return };
        if backlog == Backlog::Empty {
            producing.barren = 0;
        }
        if producing.core.is_some() && producing.told != backlog {
            if producing.told == Backlog::Empty && producing.has_leader() {
                // While no trx waited, the leader had nothing to propose, so that time counts as
                // progress.
                producing.progress(env.now);
            }
            producing.told = backlog;
            self.step_core(env, Event::Backlog(backlog), out);
        }
    }

    pub(super) fn producing_wake(&self) -> Option<Time> {
        let producing = self.producing.as_ref()?;
        let due = || producing.proposal_due(self.now, &self.pool, self.backlog());
        let proposal = self.gate_open().then(due).flatten();
        let status = (producing.committee.size() > 1).then(|| producing.status_due());
        // A handover that is overdue waits for another event, not for a time.
        let handover = self.handover_due().filter(|at| *at > self.now);
        earliest([producing.wake, proposal, status, handover, self.recall_wake()])
    }

    /// Packs all committee messages of this turn into one frame for each receiver, so that each is
    /// signed once.
    pub(super) fn flush_frames(&mut self, out: &mut Out) {
        let group = self.group();
        let Some(producing) = &mut self.producing else { return };
        let frames = std::mem::take(&mut producing.frames);
        if frames.is_empty() {
            return;
        }
        let pack = |to: Option<NodeIndex>| -> Vec<Packet> {
            let payloads = frames.iter().filter_map(|(target, payload)| match target {
                Target::All => Some(payload),
                Target::One(index) => (Some(*index) == to).then_some(payload),
            });
            let payloads: Vec<&(u8, Vec<u8>)> = payloads.collect();
            let frame = |part: &[&(u8, Vec<u8>)]| {
                let (view, me) = (producing.view.number, producing.me);
                wire::encode_committee(&group, view, me, &producing.key, part)
            };
            split(&payloads).into_iter().map(frame).collect()
        };
        let mut common: Option<Vec<Packet>> = None;
        for index in producing.committee.members().filter(|index| *index != producing.me) {
            let apart = frames.iter().any(|(target, _)| *target == Target::One(index));
            let packets = if apart {
                pack(Some(index))
            } else {
                common.get_or_insert_with(|| pack(None)).clone()
            };
            let member = producing.view.producers[index.get()].member;
            for packet in packets {
                out.output(Output::Send { to: Address::Member(member), packet });
            }
        }
    }

    /// Records how far this member is in its view, when that has changed. After a restart it must
    /// not begin an epoch again whose votes it has forgotten.
    pub(super) fn note_epoch(&mut self, out: &mut Out) {
        let Some(chain) = &self.chain else { return };
        let Some(producing) = &self.producing else { return };
        let held = producing.hold.as_ref().map_or(self.next_epoch, |h| h.epoch(self.next_epoch));
        let core = producing.core.as_ref().map_or(held, C::epoch);
        if self.noted == (self.next_epoch, core) {
            return;
        }
        self.noted = (self.next_epoch, core);
        let mut writer = Writer::new();
        writer.u64(chain.view().number.0);
        writer.u64(self.next_epoch.0);
        writer.u64(core.0);
        writer.u64(chain.head.id.0);
        self.begun.note(self.next_epoch, chain.head.id);
        self.begun.write(core, &mut writer);
        let key = EPOCH_NOTE.to_vec();
        out.record(Record::Note { topic: Topic::Group, key, bytes: writer.finish().into() });
    }

    /// The oldest epoch of which a core that opens again still remembers its votes.
    pub(super) fn reopen_epoch(next: Epoch, core: Epoch) -> Epoch {
        next.max(Epoch(core.0.saturating_sub(PAST_EPOCHS)))
    }
}

/// LED-1: why this member does not vote for the batch that a leader proposes for an epoch.
fn unacceptable(now: Time, message: &impl Message) -> Option<String> {
    match Proposal::decode(message.fresh_batch()?) {
        Err(error) => Some(error.to_string()),
        Ok(proposal) if proposal.trxs.is_empty() => Some("a proposal without trxs".to_owned()),
        Ok(proposal) if proposal.time_ns > nanoseconds(now.after(MAX_AHEAD_MS)) => {
            Some("a proposal from the future".to_owned())
        }
        Ok(_) => None,
    }
}

/// Splits payloads into parts that fit into one frame each.
fn split<'a, 'b>(payloads: &'b [&'a (u8, Vec<u8>)]) -> Vec<&'b [&'a (u8, Vec<u8>)]> {
    let mut parts = Vec::new();
    let (mut start, mut bytes) = (0, 0);
    for (index, (_, payload)) in payloads.iter().enumerate() {
        let full = index - start == MAX_FRAME_PAYLOADS || bytes + payload.len() > FRAME_BYTES;
        if full && index > start {
            parts.push(&payloads[start..index]);
            (start, bytes) = (index, 0);
        }
        bytes += payload.len();
    }
    if start < payloads.len() {
        parts.push(&payloads[start..]);
    }
    parts
}

impl<C: Core> Replica<C> {
    /// Becomes a producer of the view in force, with these keys.
    pub(super) fn open_core(
        &mut self,
        env: &mut Env,
        keys: (ViewKey, JointKey<C>),
        memory: Memory,
        out: &mut Out,
    ) -> Vec<Decision> {
        let Some(chain) = &self.chain else { return Vec::new() };
        let view = Arc::clone(chain.view());
        let Some(me) = view.index_of(&self.config.member.public()) else { return Vec::new() };
        let committee = Committee::new(view.producers.len());
        let mut producing = Producing {
            core: None,
            hold: Hold::new(env, &memory, committee),
            past: memory.past,
            joint_key: keys.1,
            me,
            key: keys.0,
            committee,
            wake: None,
            told: Backlog::Empty,
            barren: 0,
            opened: env.now,
            proposed_at: None,
            progress_at: env.now,
            status_at: env.now,
            status_pause: STATUS_MS,
            statuses: BTreeMap::new(),
            answered: BTreeMap::new(),
            heard: BTreeMap::new(),
            frames: Vec::new(),
            view,
        };
        producing.progress(env.now);
        let memory = match &mut producing.hold {
            Some(hold) => {
                hold.keep(memory);
                None
            }
            None => Some(memory),
        };
        self.producing = Some(producing);
        let decisions = memory.map_or_else(Vec::new, |memory| self.start_core(env, memory, out));
        self.broadcast_status(out);
        decisions
    }

    pub(super) fn start_core(
        &mut self,
        env: &mut Env,
        memory: Memory,
        out: &mut Out,
    ) -> Vec<Decision> {
        let Some(producing) = &mut self.producing else { return Vec::new() };
        let keys = producing.joint_key.clone();
        let Memory { epoch, votes, .. } = memory;
        let view = Arc::clone(&producing.view);
        let key = producing.key.clone();
        let setup = Setup { view, me: producing.me, key, keys, epoch, votes };
        let (core, step) = C::open(env, setup);
        producing.core = Some(core);
        producing.told = Backlog::Empty;
        self.absorb(step, out)
    }

    /// Takes over the messages and the wake-up of a core's step. Returns its decisions, which the
    /// caller handles.
    fn absorb(&mut self, step: Step<C::Message>, out: &mut Out) -> Vec<Decision> {
        let Some(producing) = &mut self.producing else { return Vec::new() };
        producing.wake = earliest([producing.wake, step.wake()]);
        let step = step.redirect(|target, message| {
            producing.say(target, &CommitteeMessage::Core(message));
            Vec::new()
        });
        super::adopt(step, out)
    }

    /// Gives the core an event, and queues its decisions.
    pub(super) fn step_core(&mut self, env: &mut Env, event: Event<C::Message>, out: &mut Out) {
        let Some(core) = self.producing.as_mut().and_then(|p| p.core.as_mut()) else { return };
        let step = core.step(env, event);
        for decision in self.absorb(step, out) {
            self.decided(decision, out);
        }
    }

    /// Queues a decision until the block before it is certified (BLK-5). If the queue is full, the
    /// decision is dropped: the node fetches its block instead, or skips its epoch.
    pub(super) fn decided(&mut self, decision: Decision, out: &mut Out) {
        let known = self.pending.as_ref().is_some_and(|p| p.block.header.epoch >= decision.epoch);
        if decision.epoch < self.next_epoch || known {
            return;
        }
        if self.queue.len() >= MAX_QUEUED_DECISIONS {
            let text = format!("decision of epoch {} dropped: too far ahead", decision.epoch);
            out.trace(Trace::said("BLK-5", text));
            return;
        }
        self.queue.entry(decision.epoch).or_insert(decision);
    }

    /// Wakes the core if one of its timers is due.
    pub(super) fn wake_core(&mut self, env: &mut Env, out: &mut Out) {
        let Some(producing) = &mut self.producing else { return };
        if producing.wake.is_some_and(|at| at <= env.now) {
            producing.wake = None;
            self.step_core(env, Event::Wake, out);
        }
    }

    /// RHY-1: proposes a batch if that is due.
    pub(super) fn propose(&mut self, env: &mut Env, out: &mut Out) {
        if !self.gate_open() {
            return;
        }
        let backlog = self.backlog();
        let Some(producing) = &mut self.producing else { return };
        if producing.proposal_due(env.now, &self.pool, backlog).is_none_or(|at| at > env.now) {
            return;
        }
        producing.proposed_at = Some(env.now);
        let time_ns = nanoseconds(env.now);
        let n = producing.committee.size() as u16;
        let lot = Lot { me: producing.me.0, n, epoch: self.next_epoch.0 };
        let leads = producing.core.as_ref().is_some_and(|c| c.appetite() == Appetite::Eager);
        // The pool compares expiry times with the last block's time and not with this machine's
        // clock, which may be ahead of the time that the next block will get.
        let over = self.chain.as_ref().map_or(0, |chain| chain.head.timestamp);
        let trxs = if leads {
            self.pool.select_in_turn(over)
        } else {
            self.pool.select(&mut env.rng, lot, over)
        };
        let batch = Proposal { time_ns, trxs }.encode();
        self.step_core(env, Event::Propose(batch), out);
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
        self.heard(frame.view, frame.sender);
        for (fault, detail) in frame.faults {
            out.accuse(Evidence::new(frame.sender, fault, detail));
        }
        for payload in frame.payloads {
            // Each payload may end the view or this member's part in it.
            let stale = mutated(Mutant::StaleView);
            let place = self.producing.as_ref().filter(|p| p.view.number == frame.view || stale);
            let place = place.map(|p| p.me);
            let other = place.is_some_and(|me| me != frame.sender);
            match payload {
                CommitteeMessage::Core(message) if other => {
                    if let Some(why) = unacceptable(env.now, &message) {
                        out.accuse(Evidence::new(frame.sender, Fault::BadProposal, why));
                        continue;
                    }
                    self.note_heard(frame.sender, &message);
                    let event = Event::Receive(frame.sender, Verified::assume(message));
                    self.step_core(env, event, out);
                }
                CommitteeMessage::Vote(vote) if other => {
                    self.vote(*vote, out);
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

    /// Records how far another producer has gone, to tell it if it asks after a restart (REC-2).
    fn note_heard(&mut self, sender: NodeIndex, message: &C::Message) {
        if let Some((epoch, word)) = message.binding()
            && let Some(producing) = &mut self.producing
        {
            producing.heard.entry(sender).or_default().hear(epoch, word);
        }
    }

    /// Learns a head from a status. Every node does this, also for a status of the view before.
    fn status_of(&mut self, peer: &PeerRef, status: &Status, out: &mut Out) {
        let Some(chain) = &self.chain else { return };
        let head = chain.head.id;
        if status.head > head {
            self.catchup.claim(peer, status.head, head);
        } else if status.head < head {
            self.send_head(peer, out);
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
        let own = self.own_status(None);
        let Some(producing) = &mut self.producing else { return };
        // Producers of earlier releases cannot read [`Status::heard`], and do not ask for it.
        let asks = status.challenge.is_some_and(|c| c & HEARD_MASK == HEARD_ASKED);
        let heard = producing.heard.get(&sender).filter(|_| asks).map(Heard::spoken);
        let own = Status { answer: status.challenge, heard, ..own };
        producing.statuses.insert(sender, status.clone());
        if let Some(hold) = &mut producing.hold {
            hold.answer(sender, &status);
        }
        let answered = producing.answered.get(&sender);
        // An answer to this member's own status asks for nothing, so it does not count against the
        // sender's limit.
        let asks = status.resend_from.is_some() || status.epoch < own.epoch;
        if asks && answered.is_none_or(|at| at.after(STATUS_ANSWER_MS) <= env.now) {
            producing.answered.insert(sender, env.now);
            let to = Target::One(sender);
            if status.epoch < own.epoch || status.resend_from.is_some() {
                producing.say(to, &CommitteeMessage::Status(own));
            }
            if let Some(pending) = &self.pending
                && pending.id().0.checked_sub(1) == Some(status.head.0)
            {
                let vote = self.own_vote();
                if let (Some(vote), Some(producing)) = (vote, &mut self.producing) {
                    producing.say(to, &CommitteeMessage::Vote(Box::new(vote)));
                }
            }
            if let Some(from) = status.resend_from {
                self.step_core(env, Event::Resend { to: sender, from }, out);
            }
        }
        self.advance_chain(env, journal, out);
        self.recall(env, out);
        self.advance_chain(env, journal, out);
        self.skip(env.now, out);
    }

    /// STA-3: ends epochs that enough producers report as over.
    fn skip(&mut self, now: Time, out: &mut Out) {
        let (Some(producing), Some(chain)) = (&self.producing, &self.chain) else { return };
        if self.pending.is_some() {
            return;
        }
        let known = producing.statuses.values().filter(|status| status.head <= chain.head.id);
        let mut epochs: Vec<Epoch> = known.map(|status| status.epoch).collect();
        epochs.sort_unstable();
        let Some(place) = epochs.len().checked_sub(producing.committee.one_correct()) else {
            return;
        };
        let epoch = epochs[place];
        if epoch > self.next_epoch {
            out.trace(Trace::said("STA-3", format!("epochs before {epoch} are over")));
            self.end_epochs_before(now, epoch, out);
        }
    }

    /// Notes that all epochs before `epoch` are over and that their outcomes have been applied.
    pub(super) fn end_epochs_before(&mut self, now: Time, epoch: Epoch, out: &mut Out) {
        if epoch <= self.next_epoch {
            return;
        }
        self.next_epoch = epoch;
        if let Some(chain) = &self.chain {
            self.begun.note(epoch, chain.head.id);
        }
        self.queue.retain(|of, _| *of >= epoch);
        if let Some(producing) = &mut self.producing {
            producing.progress(now);
        }
        let ended = Epoch(epoch.0 - 1);
        out.output(Output::Notice(Notice::EpochEnded(ended)));
    }

    fn own_status(&self, resend_from: Option<Epoch>) -> Status {
        let chain = self.chain.as_ref().expect("a producer has a chain");
        let hold = self.producing.as_ref().and_then(|p| p.hold.as_ref());
        Status {
            epoch: self.next_epoch,
            head: chain.head.id,
            hash: chain.head.hash,
            resend_from,
            challenge: hold.map(Hold::challenge),
            answer: None,
            heard: None,
        }
    }

    /// STA-1: sends this member's status to all producers, and its vote if a block is not certified
    /// yet.
    pub(super) fn broadcast_status(&mut self, out: &mut Out) {
        if self.chain.is_none() {
            return;
        }
        let core = self.producing.as_ref().and_then(|p| p.core.as_ref()).map(C::epoch);
        let status = self.own_status(Some(core.unwrap_or(self.next_epoch)));
        let vote = self.own_vote();
        let Some(producing) = &mut self.producing else { return };
        let text = format!("status: epoch {}, head {}", status.epoch, status.head);
        out.trace(Trace::said("STA-1", text));
        producing.say(Target::All, &CommitteeMessage::Status(status));
        if let Some(vote) = vote {
            producing.say_vote(vote);
        }
    }

    /// STA-1: sends the status if it is due.
    pub(super) fn say_status(&mut self, now: Time, out: &mut Out) {
        let Some(producing) = &mut self.producing else { return };
        if producing.committee.size() == 1 || producing.status_due() > now {
            return;
        }
        producing.status_at = now.after(producing.status_pause);
        producing.status_pause = (producing.status_pause * 2).min(STATUS_MAX_MS);
        self.broadcast_status(out);
    }

    /// BLK-2: this member's vote for the uncertified block.
    pub(super) fn own_vote(&self) -> Option<BlockVote> {
        let (producing, pending) = (self.producing.as_ref()?, self.pending.as_ref()?);
        let header = &pending.block.header;
        (header.view == producing.view.number)
            .then(|| BlockVote::sign(header, producing.me, &producing.key, &self.config.member))
    }
}
