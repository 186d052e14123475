//! Trxs, blocks, and their proofs.

use axum::extract::{Path, State};
use axum::{Extension, Json};
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use quorate_ledger::block::BlockInfo;
use quorate_ledger::codec::Canonical;
use quorate_ledger::ids::{BlockId, TrxId};
use quorate_ledger::proto::ProtoBlock;
use quorate_ledger::view::View;
use quorate_node::groups::AskError;
use quorate_node::groups::blocks::Group;
use quorate_replica::api::QueryError;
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
        Err(AskError::Query(QueryError::NotFound(_))) if id.0 < group.first_block() => {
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
