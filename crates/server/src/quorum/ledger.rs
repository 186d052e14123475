//! Trxs, blocks, and their proofs.

use axum::extract::{Path, State};
use axum::{Extension, Json};
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use quorate_consensus::core::Leadership;
use quorate_ledger::block::BlockInfo;
use quorate_ledger::codec::Canonical;
use quorate_ledger::ids::{BlockId, TrxId};
use quorate_ledger::proto::ProtoBlock;
use quorate_ledger::view::View;
use quorate_node::groups::AskError;
use quorate_node::groups::blocks::Group;
use quorate_node::groups::cft::Live;
use quorate_node::node::Hosted;
use quorate_node::waiting::{self, Standstill};
use quorate_p2p::clocks;
use quorate_replica::api::QueryError;
use quorate_replica::blocks::api::{REFUSED, Silence};
use quorate_replica::blocks::query::Certified;
use serde_json::{Value, json};

use super::content::{ordered_json, to_json};
use crate::http::access::{Authorization, seeds};
use crate::own::missing;
use crate::{ApiError, Context, HandlerResult};

/// `GET /api/v1/trx/:gid/:trx_id`
pub async fn trx(
    State(ctx): State<Context>,
    Extension(pass): Extension<Authorization>,
    Path((gid, trx_id)): Path<(String, String)>,
) -> HandlerResult {
    let group = ctx.group(&gid)?;
    seeds::check_reader(&pass, &group)?;
    let id = trx_id_of(&trx_id)?;
    match group.read(move |ledger| ledger.trx_with_result(id)).await {
        Ok((trx, result)) => Ok(Json(ordered_json(&trx, result)?)),
        Err(AskError::Query(QueryError::NotFound(_))) => Err(missing::trx(&group, id).await),
        Err(error) => Err(error.into()),
    }
}

fn trx_id_of(text: &str) -> Result<TrxId, ApiError> {
    TrxId::from_canonical(&text.to_ascii_lowercase()).ok_or_else(ApiError::no_trx)
}

pub(crate) fn block_id_of(text: &str) -> Result<BlockId, ApiError> {
    text.parse().map(BlockId).map_err(|_| ApiError::invalid("block_id must be a number from 0"))
}

async fn find_block(group: &Group, id: BlockId) -> Result<Certified, ApiError> {
    match group.read(move |ledger| ledger.block_later(id)).await {
        Err(AskError::Query(QueryError::NotFound(_))) => Err(missing::block(group, id)),
        decode => Ok(decode?().map_err(AskError::from)?),
    }
}

/// A block as quorum shows it, with one more field.
#[derive(serde::Serialize)]
pub struct ShownBlock {
    #[serde(flatten)]
    block: ProtoBlock,
    /// The fields that are hashed, and the producers that have certified the block.
    #[serde(rename = "Quorate", skip_serializing_if = "Option::is_none")]
    info: Option<BlockInfo>,
}

/// `GET /api/v1/block/:gid/:block_id`
pub async fn block(
    State(ctx): State<Context>,
    Path((gid, block_id)): Path<(String, String)>,
) -> Result<Json<ShownBlock>, ApiError> {
    let group = ctx.group(&gid)?;
    let id = block_id_of(&block_id)?;
    if id == BlockId(0) {
        return Ok(Json(ShownBlock { block: group.descriptor().genesis.to_proto(), info: None }));
    }
    let Certified { block, certificate, view } = find_block(&group, id).await?;
    let info = Some(BlockInfo::new(&block.header, &certificate));
    Ok(Json(ShownBlock { block: block.to_proto(&certificate, &view), info }))
}

fn encoded(value: &impl Canonical) -> String {
    STANDARD.encode(value.to_bytes())
}

/// `GET /api/v1/group/:gid/certified/:block_id`
pub async fn certified(
    State(ctx): State<Context>,
    Path((gid, block_id)): Path<(String, String)>,
) -> HandlerResult {
    let group = ctx.group(&gid)?;
    let id = block_id_of(&block_id)?;
    if id == BlockId(0) {
        return Err(ApiError::invalid("block 0 is the genesis block: its seed proves it"));
    }
    let Certified { block, certificate, .. } = find_block(&group, id).await?;
    Ok(Json(json!({ "block": encoded(&block), "certificate": encoded(&certificate) })))
}

fn view_json(view: &View) -> Value {
    let producers: Vec<Value> = view
        .producers
        .iter()
        .map(|producer| {
            json!({
                "member": producer.member,
                "view_key": hex::encode(producer.view_key.0),
            })
        })
        .collect();
    json!({
        "number": view.number,
        "protocol": view.protocol.name(),
        "block_format": view.format,
        "producers": producers,
        "key_material": STANDARD.encode(&view.key_material),
        "interval_ms": view.interval_ms,
        "start_epoch": view.start_epoch,
        "parent_block": view.parent.0,
        "parent_hash": view.parent.1,
        "req_id": view.req_id,
        "nonce": view.nonce,
        "proof_trx_id": view.proof_trx_id,
    })
}

/// `GET /api/v1/group/:gid/written/:block_id`
pub async fn written(
    State(ctx): State<Context>,
    Path((gid, block)): Path<(String, String)>,
) -> HandlerResult {
    let group = ctx.group(&gid)?;
    let id = block_id_of(&block)?;
    match group.read(move |ledger| ledger.written(id)).await {
        Ok(written) => Ok(Json(json!({
            "encoded": encoded(&written),
            "block_id": written.header.id,
            "writes": written.writes.len(),
        }))),
        Err(AskError::Query(QueryError::NotFound(_))) if id.0 < missing::first_block(&group) => {
            Err(missing::block(&group, id))
        }
        Err(AskError::Query(QueryError::NotFound("write set"))) => Err(ApiError::missing(
            "this node does not know what the block has written",
        )
        .hint(
            "ask another node of the group: one keeps it from the block on at which it began to",
        )),
        Err(error) => Err(error.into()),
    }
}

/// `GET /api/v1/group/:gid/views`
pub async fn views(State(ctx): State<Context>, Path(gid): Path<String>) -> HandlerResult {
    let group = ctx.group(&gid)?;
    let (current, chain) =
        group.read(|ledger| Ok((ledger.consensus()?.view, ledger.view_chain()?))).await?;
    Ok(Json(json!({
        "encoded": encoded(&chain),
        "count": chain.links.len() + 1,
        "current": view_json(&current),
    })))
}

/// `GET /api/v1/group/:gid/receipt/:trx_id`
pub async fn receipt(
    State(ctx): State<Context>,
    Path((gid, trx_id)): Path<(String, String)>,
) -> HandlerResult {
    let group = ctx.group(&gid)?;
    let id = trx_id_of(&trx_id)?;
    match group.read(move |ledger| ledger.receipt(id)).await {
        Ok(receipt) => {
            Ok(Json(json!({ "encoded": encoded(&receipt), "receipt": to_json(&receipt)? })))
        }
        Err(AskError::Query(QueryError::NotFound(_))) => Err(missing::trx(&group, id).await),
        Err(error) => Err(error.into()),
    }
}

/// `GET /api/v1/group/:gid/genesis`
pub async fn genesis(State(ctx): State<Context>, Path(gid): Path<String>) -> HandlerResult {
    let group = ctx.group(&gid)?;
    let documents = group.read(|ledger| ledger.genesis()).await?;
    Ok(Json(json!({
        "encoded": encoded(&*documents),
        "genesis_block": to_json(&documents.genesis.to_proto())?,
        "announce": to_json(&documents.announce)?,
        "proof": to_json(&documents.bundle)?,
    })))
}

/// `GET /api/v1/group/:gid/status`
pub async fn status(
    State(ctx): State<Context>,
    Extension(pass): Extension<Authorization>,
    Path(gid): Path<String>,
) -> HandlerResult {
    let group = ctx.hosted(&gid)?;
    let peers = ctx.node.network().group_peers(group.id()).len();
    let mut shown = match &group {
        Hosted::Group(group) => {
            let live = group.live();
            let status = &live.status;
            let context = group.port().context();
            let view = context.views.last();
            let leader = |of: Leadership| view?.producer(of.leader).map(|producer| producer.member);
            json!({
                "protocol": view.map(|view| view.protocol.name()),
                "leader": status.leadership.and_then(leader).map(|key| key.to_string()),
                "regency": status.leadership.map(|leadership| leadership.regency),
                "block_format": view.map(|view| view.format),
                "clock": clocks::status(status.last_update),
                "first": status.first,
                "lacks_ids": status.lacks_ids,
                "head": status.head,
                "head_hash": status.head_hash,
                "epoch": status.epoch,
                "view": status.view,
                "producing": status.producing,
                "syncing": status.syncing,
                "ready": status.ready,
                "last_update": status.last_update,
                "pool": status.pool,
                "stalled": live.stalled,
                "silent": status.silence.and_then(Silence::reason),
                "refused": status.refused.then_some(REFUSED),
            })
        }
        Hosted::Service(service) => service_status(&service.live()),
    };
    let waiting = Standstill::of(&group, &ctx.node.network());
    shown["waiting_for"] = json!(waiting.map(|waiting| waiting.to_json(waiting::now_ms())));
    shown["health"] = json!(quorate_node::health::of(&ctx.node, &group));
    shown["group_id"] = json!(group.id());
    shown["peers"] = json!(peers);
    shown["owner"] = json!(group.is_owner());
    let witnesses = &ctx.node.witnesses();
    shown["witnesses"] =
        witnesses.list(|pair| pair.group_id == group.id() && pass.sees(pair.witness_id)).into();
    shown["forks"] = ctx.node.forks().list(group.id()).into();
    Ok(Json(shown))
}

/// The status of a member of a `cft` group. The head is the last committed transaction, which is
/// always a signature.
fn service_status(live: &Live) -> Value {
    let status = &live.status;
    json!({
        "head": status.committed.seqno,
        "head_hash": null,
        "clock": clocks::status(live.updated_ns),
        "view": status.view,
        "committed_transaction_id": status.committed.to_string(),
        "last_transaction_id": status.last.to_string(),
        "node_id": status.node_id.to_string(),
        "leader": status.leader.map(|id| id.to_string()),
        "role": live.role(),
        "producing": live.leads(),
        "syncing": status.joining,
        "ready": !status.joining && status.stopped.is_none(),
        "last_update": live.updated_ns,
        "pool": 0,
        "stalled": live.stalled,
        "stopped": status.stopped,
    })
}
