//! The owner's part: starting a change, and publishing its one result.

use quorate_consensus::core::{Env, Step};
use quorate_consensus::limits::MAX_COMMITTEE;
use quorate_consensus::trace::Trace;
use quorate_crypto::keygen::KeyGeneration;
use quorate_crypto::member::MemberPublicKey;
use quorate_ledger::change::{ChangeParams, ChangeResult, Contract, build_request};
use quorate_ledger::codec::Canonical as _;
use quorate_ledger::format::Format;
use quorate_ledger::ids::TrxId;
use quorate_ledger::proto::ChangeConsensusResp;
use quorate_ledger::view::Protocol;
use rand_core::Rng as _;
use uuid::Uuid;

use super::limits::{MAX_OWNER_UNSETTLED, MIN_EPOCH_TICK, MIN_TICK_COUNT, MIN_TICK_LENGTH};
use super::notes::{self, NoteKind, Publication, RoundStart};
use super::round::{Phase, Round, Verdict};
use super::{Change, ChangeContext, ChangeOutput, ChangeStep, StepContext, answers, proof};
use crate::blocks::api::CommandError;

/// A version 4 UUID from the random generator of the step.
pub(super) fn fresh_uuid(env: &mut Env) -> Uuid {
    let mut bytes = [0; 16];
    env.rng.fill_bytes(&mut bytes);
    uuid::Builder::from_random_bytes(bytes).into_uuid()
}

impl<G: KeyGeneration> Change<G> {
    /// CHG-1: starts a change. Lengths are in milliseconds. Returns the trx id that a SUCCESS will
    /// have, and the request id.
    ///
    /// If another change is in progress, this one replaces it. The older one gets the result
    /// FAILED, under a trx id of its own.
    ///
    /// # Errors
    /// The texts that the API returns, in the order in which it documents them.
    /// [`CommandError::ChangesWait`] while too many results of earlier changes wait for the ledger.
    #[expect(clippy::too_many_arguments, reason = "the parameters of updconsensus")]
    pub fn start(
        &mut self,
        env: &mut Env,
        ctx: &ChangeContext<'_>,
        producers: Vec<MemberPublicKey>,
        start_from_epoch: u64,
        trx_epoch_tick: u64,
        tick_length: u64,
        tick_count: u64,
        contract: Contract,
    ) -> Result<(TrxId, String, ChangeStep), CommandError> {
        check_start(ctx, &producers)?;
        check_limits(&producers, trx_epoch_tick, tick_length, tick_count)?;
        check_contract(ctx, contract)?;
        // A participant that is behind does not know the format in force, and would name format 4.
        let in_force = Some(self.format_to_come(ctx)).filter(|format| format.has_history());
        let contract = Contract { format: contract.format.or(in_force), ..contract };
        let unsettled = self.rounds.values().filter(|round| round.settled.is_none()).count();
        if unsettled >= MAX_OWNER_UNSETTLED {
            return Err(CommandError::ChangesWait(unsettled));
        }
        let newest = self.rounds.last_key_value().map_or(0, |(nonce, _)| *nonce);
        let Some(nonce) = self.used.max(newest).max(ctx.last_nonce).checked_add(1) else {
            return Err(CommandError::Stalled("the nonces are used up".to_owned()));
        };
        let promised = TrxId(fresh_uuid(env));
        let params = ChangeParams {
            req_id: fresh_uuid(env),
            group: ctx.group,
            nonce,
            producers,
            agreement_tick_length_ms: tick_length,
            agreement_tick_count: tick_count,
            start_from_epoch,
            epoch_tick_ms: trx_epoch_tick,
            contract,
        };
        let request = build_request(ctx.member, &params);
        if let Err(why) = proof::check_request(ctx, &request) {
            return Err(CommandError::Invalid(why));
        }
        let req_id = request.req_id.clone();
        let mut turn = StepContext { env, ctx, step: Step::new() };
        self.used = nonce;
        turn.step.record(notes::owner_nonce(nonce));
        self.supersede_before(&mut turn, nonce);
        let start = RoundStart { request, promised: Some(promised) };
        let round = Round::begin(&mut turn, start);
        self.rounds.insert(nonce, round.expect("the owner takes part in every change"));
        Ok((promised, req_id, self.finish(turn)))
    }

    /// CHG-9: decides the result when the attempts of the newest round have ended.
    pub(super) fn conclude(&mut self, turn: &mut StepContext<'_, '_>) {
        let newest = self.rounds.values_mut().next_back();
        let Some(verdict) = newest.and_then(Round::take_verdict) else { return };
        let ctx = ChangeContext { format: self.format_to_come(turn.ctx), ..*turn.ctx };
        let Some(mut newest) = self.rounds.last_entry() else { return };
        let round = newest.get_mut();
        if turn.ctx.member.public() != turn.ctx.descriptor.owner || round.publication.is_some() {
            return;
        }
        match verdict {
            Verdict::All(proofs) => {
                let (request, checked) = (&round.request, &round.checked);
                match proof::judge::<G>(&ctx, request, checked, &proofs) {
                    Ok(responses) => {
                        Self::decide(turn, round, ChangeResult::Success, responses);
                    }
                    Err((why, responses)) => {
                        let text = format!("change {}: {why}", round.nonce());
                        turn.step.trace(Trace::said("CHG-9", text));
                        Self::decide(turn, round, ChangeResult::Failed, responses);
                    }
                }
            }
            Verdict::Timeout => {
                let responses = round.response().cloned().into_iter().collect();
                Self::decide(turn, round, ChangeResult::Timeout, responses);
            }
        }
    }

    /// The format that blocks will have when the newest change is ordered. Successes that are
    /// already published are ordered before it. If its participants did not know that format, the
    /// ledger would refuse the result, and the owner could publish no later one.
    fn format_to_come(&self, ctx: &ChangeContext<'_>) -> Format {
        let unsettled = self.rounds.values().filter(|round| round.settled.is_none());
        let published = unsettled.filter_map(|round| round.publication.as_ref());
        published.fold(ctx.format, |format, publication| {
            proof::format_after(ctx, format, &publication.bundle)
        })
    }

    /// CHG-13: records the one result of a change.
    pub(super) fn decide(
        turn: &mut StepContext<'_, '_>,
        round: &mut Round<G>,
        result: ChangeResult,
        responses: Vec<ChangeConsensusResp>,
    ) {
        assert!(round.publication.is_none(), "a change has one result");
        let fresh = TrxId(fresh_uuid(turn.env));
        let promised = round.promised.filter(|_| result == ChangeResult::Success);
        let mut bundle = proof::bundle(result, &round.request, responses);
        answers::write(round, turn.env.now, &mut bundle);
        let publication = Publication { trx_id: promised.unwrap_or(fresh), bundle };
        let bytes = publication.to_bytes();
        turn.step.record(notes::write(round.nonce(), NoteKind::Publication, &bytes));
        let text = format!("change {}: the owner decides {result}", round.nonce());
        turn.step.trace(Trace::said("CHG-13", text));
        round.publication = Some(publication);
        if round.phase == Phase::Running {
            round.phase = Phase::Done;
        }
    }

    /// CHG-13: publishes the result of the oldest change that is not settled. The next one waits,
    /// so that the ledger gets the results in nonce order. From format 5 on it waits only for a SUCCESS: a view that
    /// lacks a producer orders no other result, and would keep the change that removes this producer back for ever.
    pub(super) fn publish(&mut self, turn: &mut StepContext<'_, '_>) {
        for round in self.rounds.values_mut().filter(|round| round.settled.is_none()) {
            let Some(Publication { trx_id, bundle }) = &round.publication else { return };
            if !std::mem::replace(&mut round.emitted, true) {
                turn.step.output(ChangeOutput::Publish { trx_id: *trx_id, bundle: bundle.clone() });
            }
            if bundle.is_success() || !turn.ctx.format.has_history() {
                return;
            }
        }
    }
}

fn check_start(ctx: &ChangeContext<'_>, producers: &[MemberPublicKey]) -> Result<(), CommandError> {
    let invalid = |text: String| Err(CommandError::Invalid(text));
    let owner = ctx.descriptor.owner;
    if ctx.member.public() != owner {
        return Err(CommandError::NotOwner);
    }
    if producers.is_empty() {
        return invalid("producer pubkey list empty".to_owned());
    }
    let unique: std::collections::BTreeSet<_> = producers.iter().collect();
    if unique.len() != producers.len() {
        return invalid("producer pubkey should be unique".to_owned());
    }
    for producer in producers {
        if *producer != owner && !proof::is_announced(ctx, producer) {
            return invalid(format!("producer <{producer}> is not announced"));
        }
    }
    Ok(())
}

/// Checks that this release can choose the protocol, and that the group can still have the format.
fn check_contract(ctx: &ChangeContext<'_>, contract: Contract) -> Result<(), CommandError> {
    if let Some(protocol) = contract.protocol
        && !Protocol::ELIGIBLE.contains(&protocol)
    {
        return Err(CommandError::Protocol(protocol.name().to_owned()));
    }
    let upgrades = contract.format.is_some_and(Format::has_history) && !ctx.format.has_history();
    if contract.blanked > 0 && !upgrades {
        let why = "only the upgrade to block format 5 can leave old blocks out of the history";
        return Err(CommandError::Invalid(why.to_owned()));
    }
    match contract.format {
        Some(format) if format < ctx.format || format > Format::NEWEST => {
            let (oldest, newest) = (ctx.format, Format::NEWEST);
            Err(CommandError::Format { format, oldest, newest })
        }
        _ => Ok(()),
    }
}

fn check_limits(
    producers: &[MemberPublicKey],
    trx_epoch_tick: u64,
    tick_length: u64,
    tick_count: u64,
) -> Result<(), CommandError> {
    let text = if tick_length < MIN_TICK_LENGTH {
        "agreement tick length should be greater than 1000(ms)".to_owned()
    } else if tick_count < MIN_TICK_COUNT {
        "agreement tick count should be greater than 10".to_owned()
    } else if trx_epoch_tick < MIN_EPOCH_TICK {
        "trx epoch tick length should be greater than 500(ms)".to_owned()
    } else if producers.len() > MAX_COMMITTEE {
        format!("producer pubkey list should have at most {MAX_COMMITTEE} keys")
    } else {
        return Ok(());
    };
    Err(CommandError::Invalid(text))
}
