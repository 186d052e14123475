//! The consensus of a group: its producers, and the results of all consensus changes.

use std::collections::BTreeSet;

use axum::Json;
use axum::extract::{Path, State};
use quorate_client::answers::error::Cause;
use quorate_crypto::member::MemberPublicKey;
use quorate_ledger::change::{ChangeResult, Contract, MAX_NUMBER, MAX_TICK_COUNT, MAX_TICK_MS};
use quorate_ledger::format::Format;
use quorate_ledger::proto::{AnnounceType, ChangeConsensusResult, ChangeConsensusResultBundle};
use quorate_ledger::view::Protocol;
use quorate_node::groups::blocks::Group;
use quorate_replica::blocks::api::{Command, CommandError};
use quorate_replica::blocks::change::answers::{Answers, answers};
use quorate_replica::executor;
use serde_json::{Value, json};

use super::announce::{announced, key_of};
use super::content::to_json;
use crate::http::input::JsonInput;
use crate::{ApiError, Context, HandlerResult};

/// Shortest agreement tick, in milliseconds.
const MIN_AGREEMENT_TICK: u64 = 1000;
/// Smallest number of agreement ticks.
const MIN_AGREEMENT_COUNT: u64 = 10;
/// Shortest epoch interval, in milliseconds.
const MIN_EPOCH_TICK: u64 = 500;

/// `POST /api/v1/group/updconsensus`. The checks and their order are those of quorum.
pub async fn update(State(ctx): State<Context>, input: JsonInput) -> HandlerResult {
    let id = input.group_id()?;
    let start_from_epoch = input.required_number("start_from_epoch")?;
    let trx_epoch_tick = input.required_number("trx_epoch_tick")?;
    let agreement_tick_length = input.required_number("agreement_tick_length")?;
    let agreement_tick_count = input.required_number("agreement_tick_count")?;
    let names = input.required_texts("producer_pubkey")?;
    let memo = input.text("memo")?;
    let group = ctx.group_of(id)?;
    if !group.is_owner() {
        return Err(ApiError::not_owner());
    }
    let producers = producers(&group, &names).await?;
    if agreement_tick_length < MIN_AGREEMENT_TICK {
        let text = "agreement tick length should be greater than 1000(ms)";
        return Err(ApiError::invalid(text));
    }
    if agreement_tick_count < MIN_AGREEMENT_COUNT {
        return Err(ApiError::invalid("agreement tick count should be greater than 10"));
    }
    if trx_epoch_tick < MIN_EPOCH_TICK {
        let text = "trx epoch tick length should be greater than 500(ms)";
        return Err(ApiError::invalid(text));
    }
    for (name, number, most) in [
        ("start_from_epoch", start_from_epoch, MAX_NUMBER),
        ("trx_epoch_tick", trx_epoch_tick, MAX_TICK_MS),
        ("agreement_tick_length", agreement_tick_length, MAX_TICK_MS),
        ("agreement_tick_count", agreement_tick_count, MAX_TICK_COUNT),
    ] {
        if number > most {
            let text = format!("{name} must be at most {most}, not {number}");
            return Err(ApiError::invalid(text).hint("lengths of ticks are in milliseconds"));
        }
    }
    let contract = contract(&input)?;
    let command = Command::ChangeConsensus {
        producers,
        start_from_epoch,
        trx_epoch_tick,
        agreement_tick_length,
        agreement_tick_count,
        contract,
    };
    let trx_id = group.order(command).await?;
    Ok(Json(json!({
        "group_id": id,
        "failable_producers": (names.len() - 1) / 3,
        "Producers": names,
        "start_from_epoch": start_from_epoch,
        "trx_epoch_tick": trx_epoch_tick,
        "trx_id": trx_id,
        "memo": memo,
    })))
}

/// The protocol and the format of blocks that the caller asks for. Both may be missing.
fn contract(input: &JsonInput) -> Result<Contract, ApiError> {
    let protocol = match input.text("protocol")? {
        absent if absent.is_empty() => None,
        name => Some(Protocol::from_name(&name).ok_or(CommandError::Protocol(name))?),
    };
    let newest = Format::NEWEST;
    let format = |number: u64| match u8::try_from(number) {
        Ok(number) => Ok(Format(number)),
        Err(_) => {
            Err(ApiError::invalid(format!("block_format must be at most {newest}, not {number}")))
        }
    };
    Ok(Contract { protocol, format: input.number("block_format")?.map(format).transpose()? })
}

/// Reads the list of producers. It must not be empty or name a producer twice, and all but the
/// owner must have announced themselves.
async fn producers(group: &Group, names: &[String]) -> Result<Vec<MemberPublicKey>, ApiError> {
    if names.is_empty() {
        return Err(ApiError::invalid("producer pubkey list empty"));
    }
    // Two spellings of one key mean the same producer.
    let keys: Vec<Option<MemberPublicKey>> = names.iter().map(|name| name.parse().ok()).collect();
    let mut seen = BTreeSet::new();
    let repeated = names
        .iter()
        .zip(&keys)
        .any(|(name, key)| !seen.insert(key.map_or_else(|| name.clone(), |key| key.to_string())));
    if repeated {
        return Err(ApiError::invalid("producer pubkey should be unique"));
    }
    let items = announced(group, AnnounceType::AsProducer).await?;
    let known: BTreeSet<&str> = items.iter().map(key_of).collect();
    let owner = group.descriptor().owner;
    names
        .iter()
        .zip(keys)
        .map(|(name, key)| {
            key.filter(|key| *key == owner || known.contains(key.to_string().as_str())).ok_or_else(
                || {
                    ApiError::invalid(format!("producer <{name}> is not announced"))
                        .cause(Cause::ProducerNotAnnounced)
                },
            )
        })
        .collect()
}

/// `GET /api/v1/group/:gid/consensus`
pub async fn info(State(ctx): State<Context>, Path(gid): Path<String>) -> HandlerResult {
    let group = ctx.group(&gid)?;
    let info = group.read(|ledger| ledger.consensus()).await?;
    Ok(Json(json!({
        "producers": to_json(&info.producers)?,
        "trx_epoch_interval": info.view.interval_ms,
        "proof_req_id": info.proof_req_id,
        "curr_epoch": info.status.epoch,
        "curr_block_id": info.status.head,
        "last_update": info.status.last_update,
    })))
}

async fn proofs(ctx: &Context, gid: &str) -> Result<Vec<ChangeConsensusResultBundle>, ApiError> {
    let group = ctx.group(gid)?;
    Ok(group.read(|ledger| ledger.proofs()).await?)
}

fn result_of(proof: &ChangeConsensusResultBundle) -> &'static str {
    let result = ChangeConsensusResult::try_from(proof.result);
    result.map_or("FAILED", |result| ChangeResult::from(result).as_str())
}

/// A proof as `last` and `history` show it. One without success also names the participants that did not
/// answer, if its owner has recorded them.
fn proof_json(proof: &ChangeConsensusResultBundle) -> Result<Value, ApiError> {
    let mut shown = json!({
        "result": result_of(proof),
        "req": to_json(&proof.req)?,
        "repononsed_producer": proof.responsed_producers,
    });
    if result_of(proof) != ChangeResult::Success.as_str()
        && let Some(Answers { answered, missing }) = answers(proof)
    {
        shown["repononsed_producer"] = json!(answered);
        shown["missing_producer"] = json!(missing);
    }
    Ok(shown)
}

/// `GET /api/v1/group/:gid/consensus/proof/last`
pub async fn last(State(ctx): State<Context>, Path(gid): Path<String>) -> HandlerResult {
    let proofs = proofs(&ctx, &gid).await?;
    let last = proofs.last().ok_or_else(|| ApiError::missing("proof not found"))?;
    Ok(Json(proof_json(last)?))
}

/// `GET /api/v1/group/:gid/consensus/proof/history`
pub async fn history(State(ctx): State<Context>, Path(gid): Path<String>) -> HandlerResult {
    let group = ctx.group(&gid)?;
    let proofs: Vec<_> =
        group.read(|ledger| Ok(executor::proofs(ledger.state()?).collect())).await?;
    let mut list = Vec::new();
    for (_, proof) in proofs {
        let mut shown = proof_json(&proof.bundle)?;
        // The view chain has the trxs of the successful changes.
        if result_of(&proof.bundle) != ChangeResult::Success.as_str() {
            shown["trx_id"] = json!(proof.trx_id);
        }
        list.push(shown);
    }
    Ok(Json(json!({ "proofs": list })))
}

/// `GET /api/v1/group/:gid/consensus/proof/:req_id`
pub async fn by_request(
    State(ctx): State<Context>,
    Path((gid, req_id)): Path<(String, String)>,
) -> HandlerResult {
    let proofs = proofs(&ctx, &gid).await?;
    let is_it = |proof: &&ChangeConsensusResultBundle| {
        proof.req.as_ref().is_some_and(|req| req.req_id == req_id)
    };
    let proof = proofs.iter().find(is_it).ok_or_else(|| ApiError::missing("req_id not found"))?;
    let mut shown = proof_json(proof)?;
    shown["resps"] = to_json(&proof.resps)?;
    shown["responsed_producer"] = shown["repononsed_producer"].clone();
    Ok(Json(shown))
}
