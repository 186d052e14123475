//! One change from the point of view of one participant. Attempts and timers are in [`ticks`].

mod silence;
mod ticks;

use std::collections::BTreeMap;

use prost::Message as _;
use quorate_consensus::committee::Committee;
use quorate_consensus::core::Time;
use quorate_consensus::evidence::{Evidence, Fault};
use quorate_consensus::image::Image;
use quorate_consensus::trace::Trace;
use quorate_crypto::hash::Digest;
use quorate_crypto::keygen::KeyGeneration;
use quorate_crypto::member::MemberPublicKey;
use quorate_crypto::recipient;
use quorate_crypto::threshold::NodeIndex;
use quorate_crypto::view::ViewPublicKey;
use quorate_ledger::chain::consensus_change::VerifiedRequest;
use quorate_ledger::encoding::codec::Canonical as _;
use quorate_ledger::encoding::ids::TrxId;
use quorate_ledger::encoding::proto::{
    ChangeConsensusReq, ChangeConsensusResp, ChangeConsensusResultBundle,
};
use rand_core::Rng as _;

use super::attempt::Attempt;
use super::keys::{KeyPart, dealing_aad};
use super::limits::{ASK_PAUSE, ASK_PAUSE_PER_PARTICIPANT};
use super::message::ChangeMessage;
use super::notes::{self, NoteKind, Publication, RecoveredRound, RoundStart, Tick};
use super::{ChangeOutput, StepContext, proof};
use crate::blocks::KeySource;

/// The state of a round at this participant.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Image)]
pub(super) enum Phase {
    /// The participants still try to agree.
    Running,
    /// This participant has all proofs, or the owner has decided otherwise. Only the ledger can
    /// settle the change now.
    Done,
    /// All attempts have failed.
    TimedOut,
    /// A newer request has replaced this one.
    Superseded,
}

/// How the attempts of a round ended, for the owner to publish.
#[derive(Clone, PartialEq, Debug, Image)]
pub(super) enum Verdict {
    /// The proofs of all participants, in their order.
    All(Vec<Vec<u8>>),
    /// No attempt was complete in time.
    Timeout,
}

/// One change from the point of view of one participant.
#[derive(Clone, Image)]
pub(super) struct Round<G> {
    pub request: ChangeConsensusReq,
    /// The request after it has been checked.
    pub checked: VerifiedRequest,
    /// The listed producers, then the owner if it is not listed.
    participants: Vec<MemberPublicKey>,
    me: usize,
    owner: usize,
    /// At the owner: the id of the CONSENSUS trx if the change succeeds.
    pub promised: Option<TrxId>,
    /// At a listed producer: its part in the key generation.
    keys: Option<KeyPart<G>>,
    response: Option<ChangeConsensusResp>,
    tick: Tick,
    attempts: BTreeMap<u64, Attempt>,
    pub phase: Phase,
    verdict: Option<Verdict>,
    /// When each participant was last heard.
    heard: silence::Heard,
    /// When to ask for missing messages next. The pause after that is in `ask_pause`.
    ask_at: Time,
    ask_pause: u64,
    /// When this member last answered each participant.
    answered: BTreeMap<usize, Time>,
    /// At the owner: the one result that it publishes.
    pub publication: Option<Publication>,
    /// Whether this process has already published the result.
    pub emitted: bool,
    /// The SUCCESS, once it is final on the ledger.
    pub settled: Option<ChangeConsensusResultBundle>,
}

impl<G: KeyGeneration> Round<G> {
    /// The round of a request. `None` if the request is not valid, or if this member takes no part
    /// in it.
    fn new(turn: &StepContext<'_, '_>, start: RoundStart, began: Time) -> Option<Self> {
        let RoundStart { request, promised } = start;
        let checked = proof::check_request(turn.ctx, &request).ok()?;
        let participants = checked.participants();
        let me = turn.ctx.member.public();
        let me = participants.iter().position(|member| *member == me)?;
        let owner = participants.iter().position(|member| *member == checked.owner)?;
        let pause = ASK_PAUSE + ASK_PAUSE_PER_PARTICIPANT * participants.len() as u64;
        Some(Self {
            request,
            checked,
            participants,
            me,
            owner,
            promised,
            keys: None,
            response: None,
            tick: Tick { attempt: 0, began },
            attempts: BTreeMap::new(),
            phase: Phase::Running,
            verdict: None,
            heard: silence::Heard::new(turn.env.now),
            ask_at: began.after(pause),
            ask_pause: pause,
            answered: BTreeMap::new(),
            publication: None,
            emitted: false,
            settled: None,
        })
    }

    /// CHG-1, CHG-2: begins a round with a new request. Everything is recorded before anything is
    /// sent.
    pub(super) fn begin(turn: &mut StepContext<'_, '_>, start: RoundStart) -> Option<Self> {
        let now = turn.env.now;
        let mut round = Self::new(turn, start.clone(), now)?;
        if round.me < round.listed() {
            let (mut view, mut dealer) = ([0; 32], [0; 32]);
            turn.env.rng.fill_bytes(&mut view);
            turn.env.rng.fill_bytes(&mut dealer);
            if let Some((source, in_force)) = turn.ctx.key_source
                && KeySource::serves(
                    round.checked.contract.protocol.unwrap_or(in_force),
                    round.listed(),
                )
            {
                view = *source.for_change(round.nonce(), &round.request.req_id).to_bytes();
            }
            turn.step.record(notes::keep_seeds(round.nonce(), &view, &dealer));
            round.keys = Some(round.key_part(&view, dealer));
        }
        turn.step.record(notes::write(round.nonce(), NoteKind::Start, &start.to_bytes()));
        round.write_tick(turn);
        round.open_attempt(turn, 0, &[]);
        for member in round.others() {
            round.hello(turn, member);
        }
        round.trace(turn, "CHG-2", "takes part");
        round.progress(turn);
        Some(round)
    }

    /// Restores a round from its notes.
    pub(super) fn restore(turn: &mut StepContext<'_, '_>, found: &RecoveredRound) -> Option<Self> {
        let start: RoundStart = found.one(NoteKind::Start)?;
        let tick: Tick = found.one(NoteKind::Tick)?;
        let mut round = Self::new(turn, start, tick.began)?;
        // If the clock was set back, the tick must not last longer than it should.
        round.tick = Tick { began: tick.began.min(turn.env.now), ..tick };
        round.response = found.message(NoteKind::Response);
        round.publication = found.one(NoteKind::Publication);
        round.settled = found.message(NoteKind::Settled);
        if round.me < round.listed() {
            // Without its seeds a producer could only contradict what it has sent before.
            let (view, dealer) = found.seeds?;
            let mut keys = round.key_part(&view, dealer);
            round.restore_keys(turn, &mut keys, found);
            round.keys = Some(keys);
        }
        if round.publication.is_some() || round.settled.is_some() {
            round.phase = Phase::Done;
        }
        round.ask_at = turn.env.now;
        Some(round)
    }

    fn restore_keys(
        &self,
        turn: &mut StepContext<'_, '_>,
        keys: &mut KeyPart<G>,
        found: &RecoveredRound,
    ) {
        for (index, bytes) in found.indexed(NoteKind::Offer) {
            if let Ok(key) = bytes.try_into()
                && let Err(why) = keys.offer(index, ViewPublicKey(key))
            {
                self.trace(turn, "CHG-10", &format!("a stored offer of {index}: {why}"));
            }
        }
        if let Err(error) = keys.open() {
            self.trace(turn, "CHG-10", &format!("cannot open again: {error}"));
        }
        for (index, dealing) in &found.dealings {
            if let Err(error) = keys.receive_dealing(*index, dealing) {
                self.trace(turn, "CHG-10", &format!("a stored dealing: {error}"));
            }
        }
        for (index, ack) in found.indexed(NoteKind::Ack) {
            if let Err(error) = keys.receive_ack(index, ack) {
                self.trace(turn, "CHG-10", &format!("a stored acknowledgement: {error}"));
            }
        }
    }

    /// Continues the attempt in progress after a restart, and sends the first messages again. Only
    /// for the newest round.
    pub(super) fn resume(&mut self, turn: &mut StepContext<'_, '_>, found: &RecoveredRound) {
        if self.phase != Phase::Running {
            return;
        }
        self.open_attempt(turn, self.tick.attempt, &found.votes);
        for member in self.others() {
            self.hello(turn, member);
        }
        self.trace(turn, "CHG-10", &format!("goes on in attempt {}", self.tick.attempt));
        self.progress(turn);
    }

    fn key_part(&self, view: &[u8; 32], dealer: [u8; 32]) -> KeyPart<G> {
        KeyPart::new(self.me, self.listed(), self.checked.keygen_context(), view, dealer)
    }

    pub(super) const fn nonce(&self) -> u64 {
        self.request.nonce
    }

    /// The hash of the request, which identifies it.
    pub(super) const fn hash(&self) -> Digest {
        self.checked.hash
    }

    /// Number of listed producers, who order in the new view.
    fn listed(&self) -> usize {
        self.checked.producers.len()
    }

    /// Whether this member has signed the request.
    pub(super) const fn is_owner(&self) -> bool {
        self.me == self.owner
    }

    /// Whether this member has sent its signed response, so that the change may succeed.
    pub(super) const fn responded(&self) -> bool {
        self.response.is_some()
    }

    pub(super) const fn response(&self) -> Option<&ChangeConsensusResp> {
        self.response.as_ref()
    }

    pub(super) fn take_verdict(&mut self) -> Option<Verdict> {
        self.verdict.take()
    }

    fn others(&self) -> Vec<usize> {
        (0..self.participants.len()).filter(|index| *index != self.me).collect()
    }

    fn send(&self, turn: &mut StepContext<'_, '_>, to: usize, message: ChangeMessage) {
        turn.step.output(ChangeOutput::Send { to: self.participants[to], message });
    }

    fn trace(&self, turn: &mut StepContext<'_, '_>, line: &'static str, text: &str) {
        turn.step.trace(Trace::said(line, format!("change {}: {text}", self.nonce())));
    }

    fn accuse(&self, turn: &mut StepContext<'_, '_>, from: usize, fault: Fault, why: &str) {
        let who = self.participants[from];
        let detail = format!("change {}, {who}: {why}", self.nonce());
        turn.step.accuse(Evidence::new(NodeIndex(from as u16), fault, detail));
    }

    /// The place of a member among the participants. `None` if it takes no part.
    pub(super) fn index_of(&self, from: &MemberPublicKey) -> Option<usize> {
        self.participants.iter().position(|member| member == from)
    }

    /// Sends the first message to a participant: the owner its request, a listed producer its
    /// offer.
    fn hello(&self, turn: &mut StepContext<'_, '_>, to: usize) {
        if self.is_owner() {
            self.send(turn, to, ChangeMessage::Request(Box::new(self.request.clone())));
        }
        if let Some(keys) = &self.keys {
            let request = Box::new(self.request.clone());
            let view_key = keys.view_key().public();
            self.send(turn, to, ChangeMessage::Offer { request, view_key });
        }
    }

    /// Handles a message of participant `from` that belongs to this round.
    pub(super) fn receive(
        &mut self,
        turn: &mut StepContext<'_, '_>,
        from: usize,
        message: ChangeMessage,
    ) {
        self.heard.insert(from, turn.env.now);
        match message {
            ChangeMessage::Request(_) | ChangeMessage::Takeover(_) | ChangeMessage::Presence(_) => {
            }
            ChangeMessage::Offer { view_key, .. } => self.on_offer(turn, from, view_key),
            ChangeMessage::Dealing { sealed, .. } => self.on_dealing(turn, from, sealed),
            ChangeMessage::Ack { ack, .. } => self.on_ack(turn, from, &ack),
            ChangeMessage::Proof { attempt, message, .. } => {
                self.on_proof(turn, from, attempt, message);
            }
            ChangeMessage::Ask { .. } => self.answer(turn, from),
        }
        self.progress(turn);
    }

    /// CHG-3: records the first offer of a producer.
    fn on_offer(&mut self, turn: &mut StepContext<'_, '_>, from: usize, key: ViewPublicKey) {
        let Some(keys) = &mut self.keys else { return };
        match keys.offer(from, key) {
            Ok(true) => {
                turn.step.record(notes::write_of(self.nonce(), NoteKind::Offer, from, &key.0));
            }
            Ok(false) => {}
            Err(why) => self.accuse(turn, from, Fault::BadKeyGeneration, why),
        }
    }

    /// CHG-5: checks and stores a dealing before acknowledging it.
    fn on_dealing(&mut self, turn: &mut StepContext<'_, '_>, from: usize, sealed: Vec<u8>) {
        let nonce = self.nonce();
        let aad = dealing_aad(&self.hash(), &self.participants[from], &self.participants[self.me]);
        let Some(keys) = &mut self.keys else { return };
        if !keys.opened() {
            keys.keep_early(from, sealed);
            return;
        }
        let opened = recipient::open_sealed(turn.ctx.encrypt, &aad.0, &sealed).ok();
        let Some(dealing) = opened.and_then(|bytes| notes::read_dealing(&bytes)) else {
            self.accuse(turn, from, Fault::BadKeyGeneration, "a dealing that cannot be opened");
            return;
        };
        match keys.receive_dealing(from, &dealing) {
            Ok((ack, new)) => {
                if new {
                    turn.step.record(notes::keep_dealing(nonce, from, &dealing));
                }
                self.send(turn, from, ChangeMessage::Ack { request: self.hash(), ack });
            }
            Err(error) => self.accuse(turn, from, Fault::BadKeyGeneration, &error.to_string()),
        }
    }

    /// CHG-6: counts an acknowledgement, unless the log is closed.
    fn on_ack(&mut self, turn: &mut StepContext<'_, '_>, from: usize, ack: &[u8]) {
        if self.response.is_some() {
            return;
        }
        let nonce = self.nonce();
        let Some(keys) = &mut self.keys else { return };
        match keys.receive_ack(from, ack) {
            Ok(true) => {
                turn.step.record(notes::write_of(nonce, NoteKind::Ack, from, ack));
            }
            Ok(false) => {}
            Err(error) => self.accuse(turn, from, Fault::BadKeyGeneration, &error.to_string()),
        }
    }

    /// Takes every step that has become possible.
    fn progress(&mut self, turn: &mut StepContext<'_, '_>) {
        if self.phase == Phase::Superseded {
            return;
        }
        self.open_generation(turn);
        self.respond(turn);
        self.propose(turn);
    }

    /// CHG-4: opens the key generation when all offers are known, and sends every producer its
    /// dealing.
    fn open_generation(&mut self, turn: &mut StepContext<'_, '_>) {
        let Some(keys) = &mut self.keys else { return };
        match keys.open() {
            Ok(true) => {}
            Ok(false) => return,
            Err(error) => {
                self.trace(turn, "CHG-4", &format!("cannot open: {error}"));
                return;
            }
        }
        let (early, players) = (keys.take_early(), keys.players());
        self.trace(turn, "CHG-4", "all offers are known, deals");
        for to in (0..players).filter(|to| *to != self.me) {
            self.deal(turn, to);
        }
        for (from, sealed) in early {
            self.on_dealing(turn, from, sealed);
        }
    }

    fn deal(&self, turn: &mut StepContext<'_, '_>, to: usize) {
        let Some(dealing) = self.keys.as_ref().and_then(|keys| keys.dealing(to)) else { return };
        let member = self.participants[to];
        let Some(key) = proof::encrypt_key(turn.ctx, &member) else {
            self.trace(turn, "CHG-4", &format!("{member} has announced no key here yet"));
            return;
        };
        let aad = dealing_aad(&self.hash(), &self.participants[self.me], &member);
        let plain = notes::write_dealing(&dealing);
        let sealed = recipient::seal_to(&mut turn.env.rng, &key, &aad.0, &plain);
        self.send(turn, to, ChangeMessage::Dealing { request: self.hash(), sealed });
    }

    /// CHG-6: closes this member's log when all have acknowledged its dealing, or after half a tick
    /// when `n - f` have, and signs the response. An owner that is not listed responds at once.
    fn respond(&mut self, turn: &mut StepContext<'_, '_>) {
        let (ctx, contract) = (turn.ctx, self.checked.contract);
        let upgrades =
            contract.claim(ctx.knows, ctx.format).proves_history() && !ctx.format.proves_history();
        if self.response.is_some() || (upgrades && ctx.history != Some(contract.blanked)) {
            return;
        }
        let material = match &self.keys {
            None => None,
            Some(keys) => {
                let enough = Committee::new(keys.players()).correct();
                let late = turn.env.now >= self.half_tick() && keys.acks() >= enough;
                if !keys.acknowledged_by_all() && !late {
                    return;
                }
                let Some(log) = keys.log() else { return };
                Some((keys.view_key().public(), log))
            }
        };
        let response = proof::respond(turn, &self.request, material);
        let bytes = response.encode_to_vec();
        turn.step.record(notes::write(self.nonce(), NoteKind::Response, &bytes));
        self.trace(turn, "CHG-6", "responds");
        self.response = Some(response);
    }

    /// Stops this round, because a newer request has come.
    pub(super) fn supersede(&mut self, turn: &mut StepContext<'_, '_>) {
        self.trace(turn, "CHG-12", "superseded by a newer request");
        self.phase = Phase::Superseded;
        self.verdict = None;
        self.end_attempts(turn);
    }

    /// Erases all notes and secrets of this round.
    pub(super) fn erase(&self, records: &mut Vec<quorate_consensus::core::Record>) {
        records.push(notes::forget_round(self.nonce()));
        if let Some(keys) = &self.keys {
            records.push(notes::erase_seeds(self.nonce()));
            let dealers = keys.dealers().filter(|dealer| *dealer != self.me);
            records.extend(dealers.map(|dealer| notes::erase_dealing(self.nonce(), dealer)));
        }
    }

    /// Number of attempts in memory.
    pub(super) fn attempts(&self) -> usize {
        self.attempts.len()
    }

    pub(super) const fn key_generation(&self) -> Option<&KeyPart<G>> {
        self.keys.as_ref()
    }
}
