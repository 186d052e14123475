//! Consensus change: the part of the owner and that of the participants, as one state machine
//! without I/O.
//!
//! The *participants* of a change are the producers that its request lists, in that order. The
//! owner is the last one, if the request does not list it. `n` is their number, `f = (n - 1) / 3`.
//! `docs/spec/consensus-change.md` explains the protocol and its reasons. Evidence names a
//! participant by its place in that list, which is not its place in the view in force; the detail
//! has its key.
//!
//! *Owner* means the signer of a request. Up to block format 4 that is the founder. From format 5 on it is an owner
//! that may act alone, or the member whose request the owners have approved ([`crate::executor::authority`]).
//!
//! * CHG-1: The owner takes the next nonce of its sequence, signs the request, chooses the id of
//!   the trx that a SUCCESS will have, records all three, and sends REQUEST to every participant.
//! * CHG-2: A participant takes part if the owner signed the request, the request id is unknown and
//!   the nonce is above every one it knows. A listed producer draws the seeds of its view key and
//!   of its dealer, and stores them as a secret before it sends anything. It derives its key of a small `bft` view.
//! * CHG-3: A listed producer sends OFFER (request, view key) to every participant. Only the first
//!   offer of a producer counts, and its receiver records it.
//! * CHG-4: When a producer has the offers of all listed producers, its key generation opens. It
//!   sends each of the others a DEALING, sealed to the receiver's announced encryption key.
//! * CHG-5: The receiver checks a dealing, stores it as a secret, and then answers with ACK.
//! * CHG-6: A producer closes its log when all have acknowledged its dealing, or after half an
//!   agreement tick when `n - f` producers have. It never reopens the log. It signs its response
//!   with view key and log. An owner that is not listed responds at once, without them. The id of a
//!   response tells which block formats its sender knows. The new view gets the newest format that
//!   all know. A participant names format 5 only if the request does, and in an upgrade it responds
//!   only when it has the hashes of all blocks that the request does not leave blank.
//! * CHG-7: A participant with a response reliably broadcasts its proof (request, response) in the
//!   attempt in progress.
//! * CHG-8: Attempt 0 begins with the request and lasts one agreement tick. While all participants
//!   answer, attempt `k` lasts `2^k` ticks, at most [`limits::MAX_ATTEMPT_TICKS`]; otherwise one. A
//!   participant gives up an attempt when it leaves it. If it learns that another participant is in
//!   a later attempt, it enters that one.
//! * CHG-9: For a participant the change ends when it has all proofs of one attempt, or with the
//!   last attempt. The owner checks the proofs: if all are good, the result is SUCCESS, otherwise
//!   FAILED. If no attempt was complete in time, it is TIMEOUT.
//! * CHG-10: After a restart a participant continues where its notes and secrets end. It repeats
//!   what it has sent before, and never contradicts it.
//! * CHG-11: A participant that lacks something repeats its first message to those that it has not
//!   heard yet (the owner REQUEST, a producer OFFER) and sends ASK to the others, with growing
//!   pauses. The answer to ASK is everything that the receiver has sent to that participant before.
//! * CHG-12: A newer request replaces an older one. The owner's older change gets the result
//!   FAILED. A participant that has responded to the older request keeps its secrets until the
//!   ledger has settled that change.
//! * CHG-13: The owner publishes exactly one result of each change as a CONSENSUS trx: a SUCCESS
//!   under the id chosen at the beginning, any other result under a new one. It publishes them in
//!   nonce order, each when the one before is final; from format 5 on it waits only for a SUCCESS.
//! * CHG-14: The ledger decides. With a final SUCCESS the participants take their keys. Any other
//!   final result of this or a later nonce makes them erase the secrets.
//! * CHG-15: From format 5 on a participant takes part only in a request that its state allows, or that has enough
//!   approvals in its pool. The signer of an approved request begins by itself. All drop a change that no block can
//!   take any more.
//! * CHG-16: The id of a response that names format 5 also tells which revisions its sender knows. The owner's result is
//!   FAILED if a participant lacks the revision in force, or if the change would not raise the group to the revision
//!   that its request names.

pub mod limits;

pub mod answers;
mod approved;
mod attempt;
pub mod consent;
mod keys;
mod message;
pub mod motion;
mod notes;
mod owner;
mod proof;
mod revising;
pub mod roll_call;
mod round;
#[cfg(test)]
mod tests;

use std::collections::BTreeMap;
use std::convert::Infallible;
use std::sync::Arc;

use quorate_consensus::core::{Env, Record, Step, Verified};
use quorate_consensus::footprint::Footprint;
use quorate_consensus::image::Image;
use quorate_consensus::trace::Trace;
use quorate_crypto::hash::Digest;
use quorate_crypto::keygen::KeyGeneration;
use quorate_crypto::member::{MemberKey, MemberPublicKey};
use quorate_crypto::recipient::EncryptKey;
use quorate_crypto::view::ViewKey;
use quorate_ledger::chain::consensus_change::ChangeResult;
use quorate_ledger::chain::group::GroupDescriptor;
use quorate_ledger::chain::view::{Producer, View};
use quorate_ledger::encoding::format::Format;
use quorate_ledger::encoding::ids::{GroupId, TrxId};
use quorate_ledger::encoding::proto::{
    ChangeConsensusReq, ChangeConsensusResult, ChangeConsensusResultBundle,
};
use quorate_ledger::state::State;

pub use message::ChangeMessage;
pub use owner::Wish;

use crate::blocks::KeySource;
use limits::{MAX_ATTEMPTS, MAX_UNSETTLED};
use notes::{NoteKind, RoundStart};
use round::{Phase, Round};

/// What the replica provides for one call.
#[derive(Clone, Copy)]
pub struct ChangeContext<'a> {
    /// The group.
    pub group: GroupId,
    /// The group's descriptor, which names the founder.
    pub descriptor: &'a GroupDescriptor,
    /// This node's member key.
    pub member: &'a MemberKey,
    /// This node's encryption key, which it has announced.
    pub encrypt: &'a EncryptKey,
    /// From what this member derives its keys of small views, and the protocol of the view in force.
    pub key_source: Option<(&'a KeySource, quorate_ledger::chain::view::Protocol)>,
    /// Certified state, with the announcements and the results that are on the ledger.
    pub state: &'a State,
    /// Highest nonce of a result on the ledger.
    pub last_nonce: u64,
    /// Format of the blocks of the view in force.
    pub format: Format,
    /// The producers of that view.
    pub producers: &'a [Producer],
    /// The newest format that this node knows. Its responses name it.
    pub knows: Format,
    /// If this node has the history of all blocks up to its head: the last block that it leaves blank.
    pub history: Option<u64>,
    /// The time of the last block, in nanoseconds.
    pub time: i64,
    /// The requests that have enough approvals in the pool, by ascending nonce.
    pub pooled: &'a [ChangeConsensusReq],
}

/// What a change wants done after its records are durable.
#[derive(Clone, PartialEq, Debug)]
#[expect(clippy::large_enum_variant, reason = "a handful in a step, taken apart at once")]
pub enum ChangeOutput {
    /// Send a message to the node of a member.
    Send {
        /// The receiver.
        to: MemberPublicKey,
        /// The message.
        message: ChangeMessage,
    },
    /// Order the result as a CONSENSUS trx with this id, and send it again until it is final. After
    /// a restart the same id and bundle may come again.
    Publish {
        /// Its id.
        trx_id: TrxId,
        /// Its payload.
        bundle: ChangeConsensusResultBundle,
    },
    /// A change has ended: its result is final on the ledger.
    Ended {
        /// Request id.
        req_id: String,
        /// The result.
        result: ChangeConsensusResult,
    },
}

/// A step of this module. It has no messages for the committee: everything leaves as an output.
pub type ChangeStep = Step<Infallible, ChangeOutput>;

/// The context and the step of one call.
struct StepContext<'a, 'c> {
    env: &'a mut Env,
    ctx: &'a ChangeContext<'c>,
    step: ChangeStep,
}

/// All consensus changes that concern a member of a group: the one in progress, which has the
/// highest nonce, and earlier ones that the ledger has not settled yet.
#[derive(Clone, Image)]
pub struct Change<G: KeyGeneration> {
    rounds: BTreeMap<u64, Round<G>>,
    /// The last nonce that this member has used as owner.
    used: u64,
    /// Erasures for the next step. They wait because the keys that were taken must be durable
    /// first.
    erasures: Vec<Record>,
    /// Reasons why keys could not be made, to be traced in the next step.
    complaints: Vec<String>,
}

impl<G: KeyGeneration> Change<G> {
    /// Restores the changes from the notes of [`quorate_consensus::core::Topic::Change`] and the
    /// secrets. Without notes and secrets there are none.
    pub fn restore(
        env: &mut Env,
        ctx: &ChangeContext<'_>,
        notes: Vec<(Vec<u8>, Arc<[u8]>)>,
        secrets: &BTreeMap<String, Vec<u8>>,
    ) -> (Self, ChangeStep) {
        let mut turn = StepContext { env, ctx, step: Step::new() };
        let (used, found) = notes::sort(notes, secrets);
        let mut this =
            Self { rounds: BTreeMap::new(), used, erasures: Vec::new(), complaints: Vec::new() };
        for (nonce, found) in &found {
            match Round::restore(&mut turn, found) {
                Some(round) if round.nonce() == *nonce => {
                    this.rounds.insert(*nonce, round);
                }
                _ => {
                    turn.step.record(notes::forget_round(*nonce));
                }
            }
        }
        notes::erase_strays(secrets, |nonce| this.rounds.contains_key(&nonce), &mut turn.step);
        this.settle_known(&mut turn);
        this.drop_taken(&turn, secrets);
        this.drop_hopeless(&mut turn);
        let newest = this.rounds.last_key_value().map(|(nonce, _)| *nonce);
        if let Some(newest) = newest {
            this.supersede_before(&mut turn, newest);
        }
        if let Some(mut newest) = this.rounds.last_entry()
            && let Some(found) = found.get(newest.key())
        {
            newest.get_mut().resume(&mut turn, found);
        }
        this.wake_rounds(&mut turn);
        let step = this.finish(turn);
        (this, step)
    }

    /// Applies results that became final while a crash lost the notes about them.
    fn settle_known(&mut self, turn: &mut StepContext<'_, '_>) {
        let known: Vec<ChangeConsensusResultBundle> = self
            .rounds
            .values()
            .filter(|round| round.settled.is_none())
            .filter_map(|round| proof::final_result(turn.ctx.state, round.nonce()))
            .collect();
        for bundle in known {
            self.settle(turn, &bundle);
        }
        let last = turn.ctx.last_nonce;
        let newest = self.rounds.last_key_value().map_or(0, |(nonce, _)| *nonce);
        let over: Vec<u64> = self
            .rounds
            .iter()
            .filter(|(nonce, round)| **nonce <= last.min(newest) && round.settled.is_none())
            .map(|(nonce, _)| *nonce)
            .collect();
        for nonce in over {
            self.drop_round(nonce);
        }
    }

    /// Drops rounds whose keys the vault already has, or whose view is over. A crash has come
    /// before the erasure.
    fn drop_taken(&mut self, turn: &StepContext<'_, '_>, secrets: &BTreeMap<String, Vec<u8>>) {
        let settled = self.rounds.values().filter(|round| round.settled.is_some());
        let over: Vec<u64> = settled
            .map(Round::nonce)
            .filter(|nonce| {
                let (number, current) = proof::view_number(turn.ctx.state, *nonce);
                number.is_some_and(|number| {
                    number < current || secrets.contains_key(&format!("view-{number}"))
                })
            })
            .collect();
        for nonce in over {
            self.drop_round(nonce);
        }
    }

    /// Handles a message of a member. That member's key has signed its frame.
    pub fn receive(
        &mut self,
        env: &mut Env,
        ctx: &ChangeContext<'_>,
        from: MemberPublicKey,
        message: Verified<ChangeMessage>,
    ) -> ChangeStep {
        let mut turn = StepContext { env, ctx, step: Step::new() };
        let message = message.into_inner();
        let nonce = match &message {
            ChangeMessage::Request(request) | ChangeMessage::Offer { request, .. } => {
                self.consider(&mut turn, &from, request, message.name())
            }
            ChangeMessage::Dealing { request, .. }
            | ChangeMessage::Ack { request, .. }
            | ChangeMessage::Proof { request, .. }
            | ChangeMessage::Ask { request } => self.newest_of(request),
            ChangeMessage::Takeover(_) | ChangeMessage::Presence(_) => None,
        };
        if let Some(round) = nonce.and_then(|nonce| self.rounds.get_mut(&nonce))
            && let Some(index) = round.index_of(&from)
            && from != turn.ctx.member.public()
        {
            round.receive(&mut turn, index, message);
        }
        self.finish(turn)
    }

    /// The nonce of the newest round, if `request` is the hash of its request. Earlier rounds send
    /// nothing any more.
    fn newest_of(&self, request: &Digest) -> Option<u64> {
        let (nonce, round) = self.rounds.last_key_value()?;
        (round.hash() == *request).then_some(*nonce)
    }

    /// CHG-2: the nonce of the round of this request. Begins the round if the request is new and
    /// good.
    fn consider(
        &mut self,
        turn: &mut StepContext<'_, '_>,
        from: &MemberPublicKey,
        request: &ChangeConsensusReq,
        what: &str,
    ) -> Option<u64> {
        let newest = self.rounds.last_key_value().map_or(0, |(nonce, _)| *nonce);
        if let Some(known) = self.rounds.get(&request.nonce) {
            return (request.nonce == newest && known.request == *request).then_some(newest);
        }
        let refused = self.refusal(turn.ctx, from, request, newest.max(turn.ctx.last_nonce));
        if let Some(why) = refused {
            let text = format!("{what} of {from} ignored: {why}");
            turn.step.trace(Trace::said("CHG-2", text));
            return None;
        }
        let start = RoundStart { request: request.clone(), promised: None };
        let round = Round::begin(turn, start)?;
        let nonce = round.nonce();
        self.supersede_before(turn, nonce);
        self.rounds.insert(nonce, round);
        self.push_out();
        Some(nonce)
    }

    /// Why this member does not take part in the change that another member requests.
    fn refusal(
        &self,
        ctx: &ChangeContext<'_>,
        from: &MemberPublicKey,
        request: &ChangeConsensusReq,
        known: u64,
    ) -> Option<String> {
        if request.nonce <= known {
            return Some(format!("nonce {} is not above {known}", request.nonce));
        }
        let (me, owner) = (ctx.member.public(), ctx.signer(request));
        if me == owner {
            return Some("the owner did not make it".to_owned());
        }
        let listed =
            |key: &MemberPublicKey| request.producer_pubkey_list.contains(&key.to_string());
        if !listed(&me) {
            return Some("this member is not listed".to_owned());
        }
        if *from != owner && !listed(from) {
            return Some("its sender takes no part".to_owned());
        }
        let same_id = |round: &Round<G>| round.request.req_id == request.req_id;
        if self.rounds.values().any(same_id) || proof::is_known(ctx.state, &request.req_id) {
            return Some("its id is known".to_owned());
        }
        if !ctx.allows(request) {
            return Some("the owners have not approved it".to_owned());
        }
        proof::check_request(ctx, request).err()
    }

    /// CHG-12: stops all rounds before `newest`.
    fn supersede_before(&mut self, turn: &mut StepContext<'_, '_>, newest: u64) {
        let mut over = Vec::new();
        for (nonce, round) in self.rounds.range_mut(..newest) {
            let owner = round.is_owner();
            if matches!(round.phase, Phase::Running | Phase::TimedOut) {
                round.supersede(turn);
                if owner && round.publication.is_none() {
                    let responses = round.response().cloned().into_iter().collect();
                    Self::decide(turn, round, ChangeResult::Failed, responses);
                }
            } else if round.phase == Phase::Done && round.settled.is_none() {
                round.supersede(turn);
            }
            if !owner && !round.responded() && round.settled.is_none() {
                over.push(*nonce);
            }
        }
        for nonce in over {
            self.drop_round(nonce);
        }
    }

    /// Drops rounds that are not settled if there are too many.
    fn push_out(&mut self) {
        while self.rounds.len() > MAX_UNSETTLED {
            let youngest = self.rounds.keys().rev().nth(1).copied();
            self.drop_round(youngest.expect("there are several"));
        }
    }

    /// CHG-6: the last block to leave blank, if a request for format 5 still waits for this member's response.
    #[must_use]
    pub fn upgrade(&self) -> Option<u64> {
        let (_, round) = self.rounds.last_key_value()?;
        let contract = round.checked.contract;
        let waits = round.is_running() && !round.responded();
        (waits && contract.format.is_some_and(Format::proves_history)).then_some(contract.blanked)
    }

    /// Does what has become due with time, or with another state or other approvals.
    pub fn wake(&mut self, env: &mut Env, ctx: &ChangeContext<'_>) -> ChangeStep {
        let mut turn = StepContext { env, ctx, step: Step::new() };
        self.drop_hopeless(&mut turn);
        self.begin_approved(&mut turn);
        self.wake_rounds(&mut turn);
        self.finish(turn)
    }

    fn wake_rounds(&mut self, turn: &mut StepContext<'_, '_>) {
        if let Some(mut newest) = self.rounds.last_entry() {
            newest.get_mut().wake(turn);
        }
    }

    /// Notes that the CONSENSUS trx with this result is final. The caller reports every such trx,
    /// in the order of the ledger. Reporting one again changes nothing.
    pub fn on_result(
        &mut self,
        env: &mut Env,
        ctx: &ChangeContext<'_>,
        bundle: &ChangeConsensusResultBundle,
    ) -> ChangeStep {
        let mut turn = StepContext { env, ctx, step: Step::new() };
        if let (Some(request), Ok(result)) =
            (&bundle.req, ChangeConsensusResult::try_from(bundle.result))
        {
            let req_id = request.req_id.clone();
            turn.step.output(ChangeOutput::Ended { req_id, result });
            self.settle(&mut turn, bundle);
        }
        self.finish(turn)
    }

    /// Applies the results in blocks that this node has skipped, which only the state has.
    pub fn on_skip(&mut self, env: &mut Env, ctx: &ChangeContext<'_>) -> ChangeStep {
        let mut turn = StepContext { env, ctx, step: Step::new() };
        self.settle_known(&mut turn);
        self.drop_taken(&turn, &BTreeMap::new());
        self.drop_hopeless(&mut turn);
        self.finish(turn)
    }

    /// CHG-14: applies a result that is final on the ledger.
    fn settle(&mut self, turn: &mut StepContext<'_, '_>, bundle: &ChangeConsensusResultBundle) {
        let Some(request) = &bundle.req else { return };
        let success = bundle.is_success();
        let earlier: Vec<u64> =
            self.rounds.range(..request.nonce).map(|(nonce, _)| *nonce).collect();
        for nonce in earlier {
            let waits_for_keys = self.rounds.get(&nonce).is_some_and(|r| r.settled.is_some());
            if success || !waits_for_keys {
                self.drop_round(nonce);
            }
        }
        if success {
            self.drop_unapproved_after(turn, request.nonce);
        }
        let Some(round) = self.rounds.get_mut(&request.nonce) else { return };
        let text = format!("change {}: final, success: {success}", request.nonce);
        turn.step.trace(Trace::said("CHG-14", text));
        if success && round.request == *request && round.key_generation().is_some() {
            if round.settled.is_none() {
                let bytes = prost::Message::encode_to_vec(bundle);
                turn.step.record(notes::write(request.nonce, NoteKind::Settled, &bytes));
                round.end_attempts(turn);
                round.phase = Phase::Done;
                round.settled = Some(bundle.clone());
            }
        } else {
            self.drop_round(request.nonce);
        }
    }

    /// The keys of a view whose change this member took part in: its view key and its share of the
    /// joint key. `None` if the member has no part in the view, if its result is not final here yet
    /// ([`Change::on_result`] comes first), or if the keys were taken before.
    ///
    /// The caller records the keys in the same turn, as the secret `view-<number of the view>`. The
    /// next step of this module erases what the keys were made from. A restart that finds that
    /// secret does the same.
    pub fn take_keys(&mut self, view: &View) -> Option<(ViewKey, G::Keys)> {
        let nonce = view.nonce;
        let round = self.rounds.get(&nonce)?;
        let bundle = round.settled.as_ref()?;
        let keys = round.key_generation()?;
        let own = keys.view_key().public();
        let listed = view.producers.iter().any(|producer| producer.view_key == own);
        // A restored member derives the same key if a peer repeats an old request, and may have voted with that key.
        let is_of_this_journal = round.response().is_some_and(|own| {
            bundle.resps.iter().any(|agreed| agreed.key_material == own.key_material)
        });
        if round.request.req_id != view.req_id || !listed || !is_of_this_journal {
            return None;
        }
        let made = match keys.finish(&proof::logs(bundle, &round.checked)) {
            Ok(made) => made,
            Err(error) => {
                let text = format!("change {nonce}: no keys for this member: {error}");
                self.complaints.push(text);
                return None;
            }
        };
        let view_key = keys.view_key().clone();
        self.drop_round(nonce);
        Some((view_key, made))
    }

    /// Drops a round. The next step erases its notes and secrets.
    fn drop_round(&mut self, nonce: u64) {
        if let Some(round) = self.rounds.remove(&nonce) {
            round.erase(&mut self.erasures);
        }
    }

    /// CHG-9, CHG-13: completes every call.
    fn finish(&mut self, mut turn: StepContext<'_, '_>) -> ChangeStep {
        self.conclude(&mut turn);
        self.publish(&mut turn);
        for record in std::mem::take(&mut self.erasures) {
            turn.step.record(record);
        }
        for complaint in std::mem::take(&mut self.complaints) {
            turn.step.trace(Trace::said("CHG-14", complaint));
        }
        let now = turn.env.now;
        let newest = self.rounds.last_key_value();
        if let Some(at) = newest.and_then(|(_, round)| round.wake_at(now)) {
            turn.step.wake_at(at);
        }
        turn.step
    }

    /// Reports how full the buffers are.
    pub fn footprint(&self, into: &mut Footprint) {
        let attempts = self.rounds.values().map(Round::attempts).max().unwrap_or_default();
        // A change that succeeded may wait beside the unsettled ones until its keys are taken.
        into.add("change_rounds", self.rounds.len(), MAX_UNSETTLED + 1);
        into.add("change_attempts", attempts, MAX_ATTEMPTS);
    }

    /// Request id of the running change, if any.
    #[must_use]
    pub fn running(&self) -> Option<&str> {
        let (_, round) = self.rounds.last_key_value()?;
        (round.phase == Phase::Running).then_some(round.request.req_id.as_str())
    }
}
