//! The proofs of a ledger: certified blocks, their writes, receipts, views and the genesis.

use axum::Json;
use axum::extract::Path;
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use quorate_client::answers::consortium::name_in;
use quorate_client::answers::ledger::{
    BlockWrites, CertifiedBlock, EncodedReceipt, Genesis, Producer, ShownView, Views,
};
use quorate_ledger::encoding::ids::BlockId;
use quorate_ledger::proofs::{Encoded, ProvedItem};
use quorate_ledger::state::entry::Discloser;
use quorate_node::groups::AskError;
use quorate_node::groups::blocks::Group;
use quorate_node::kv::rules::refusal_of;
use quorate_replica::api::QueryError;
use quorate_replica::blocks::query::Certified;

use crate::ApiError;
use crate::http::group::PathGroup;
use crate::http::input::{block_id_of, trx_id_of};
use crate::shared::missing;

/// `GET /api/v1/group/:gid/certified/:block_id`
pub async fn certified(
    PathGroup(group): PathGroup,
    Path((_, block_id)): Path<(String, String)>,
) -> Result<Json<CertifiedBlock>, ApiError> {
    let id = block_id_of(&block_id)?;
    if id == BlockId(0) {
        return Err(ApiError::invalid("block 0 is the genesis block: its seed proves it"));
    }
    let Certified { block, certificate, .. } = find_block(&group, id).await?;
    Ok(Json(CertifiedBlock {
        block: Encoded::new(&block),
        certificate: Encoded::new(&certificate),
    }))
}

/// `GET /api/v1/group/:gid/written/:block_id`
pub async fn written(
    PathGroup(group): PathGroup,
    Path((_, block)): Path<(String, String)>,
) -> Result<Json<BlockWrites>, ApiError> {
    let id = block_id_of(&block)?;
    group.require_current_format().await?;
    match group.read(move |ledger| ledger.written(id)).await {
        Ok(mut written) => {
            // Files for other members carry this answer, so it opens nothing that only readers may see.
            let discloser = Discloser::new(&group.key_ring(), None);
            written.writes = written.writes.disclosed(&discloser);
            Ok(Json(BlockWrites {
                encoded: Encoded::new(&written),
                block_id: written.header.id.0,
                writes: written.writes.len(),
            }))
        }
        Err(AskError::Query(QueryError::NotFound(_))) if id.0 < group.first_block() => {
            Err(missing::block(&group, id))
        }
        Err(AskError::Query(QueryError::NotFound("write set"))) => Err(ApiError::missing(
            "this node has no record of the block's writes",
        )
        .hint(
            "ask another node of the group: a node has a block's writes only if it was recording writes when it \
             executed that block",
        )),
        Err(error) => Err(error.into()),
    }
}

/// `GET /api/v1/group/:gid/views`
pub async fn views(PathGroup(group): PathGroup) -> Result<Json<Views>, ApiError> {
    let (view, chain) =
        group.read(|ledger| Ok((ledger.consensus()?.view, ledger.view_chain()?))).await?;
    let producers = view.producers.iter().map(|producer| Producer {
        member: producer.member.to_string(),
        view_key: hex::encode(producer.view_key.0),
    });
    let current = ShownView {
        number: view.number.0,
        protocol: view.protocol.name().into(),
        block_format: view.format.0,
        producers: producers.collect(),
        key_material: STANDARD.encode(&view.key_material),
        interval_ms: view.interval_ms,
        start_epoch: view.start_epoch.0,
        parent_block: view.parent.0.0,
        parent_hash: view.parent.1.to_string(),
        req_id: view.req_id.clone(),
        nonce: view.nonce,
        proof_trx_id: view.proof_trx_id.clone(),
    };
    Ok(Json(Views { encoded: Encoded::new(&chain), count: chain.links.len() + 1, current }))
}

/// `GET /api/v1/group/:gid/receipt/:trx_id`
pub async fn receipt(
    PathGroup(group): PathGroup,
    Path((_, trx_id)): Path<(String, String)>,
) -> Result<Json<EncodedReceipt>, ApiError> {
    let id = trx_id_of(&trx_id)?;
    group.require_current_format().await?;
    match group.read(move |ledger| ledger.receipt(id)).await {
        Ok(receipt) => {
            let sender = &receipt.trx.sender_pubkey;
            let sender_name = group.permissions().and_then(|known| name_in(known.state(), sender));
            let refused = refusal_of(&group, ProvedItem::of_receipt(&receipt, None)).await;
            let refused = refused.map(|(names, _)| names);
            Ok(Json(EncodedReceipt {
                encoded: Encoded::new(&receipt),
                receipt,
                sender_name,
                refused,
            }))
        }
        Err(AskError::Query(QueryError::NotFound(_))) => Err(missing::trx(&group, id).await),
        Err(error) => Err(error.into()),
    }
}

/// `GET /api/v1/group/:gid/genesis`
pub async fn genesis(PathGroup(group): PathGroup) -> Result<Json<Genesis>, ApiError> {
    let documents = group.read(|ledger| ledger.genesis()).await?;
    Ok(Json(Genesis {
        encoded: Encoded::new(&*documents),
        genesis_block: documents.genesis.to_proto(),
        announce: documents.announce.clone(),
        proof: documents.bundle.clone(),
    }))
}

/// A certified block, or the error that says why this node lacks it.
pub async fn find_block(group: &Group, id: BlockId) -> Result<Certified, ApiError> {
    match group.read(move |ledger| ledger.block_later(id)).await {
        Err(AskError::Query(QueryError::NotFound(_))) => Err(missing::block(group, id)),
        decode => Ok(decode?().map_err(AskError::from)?),
    }
}
