//! The latest stored state of a group, with its proof.

use axum::Json;
use axum::extract::{Path, State};
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use quorate_client::answers::own::{StateSegment, StoredState};
use quorate_ledger::proofs::Encoded;
use quorate_ledger::state::checkpoint::MAX_SEGMENTS;

use crate::http::group::PathGroup;
use crate::http::input::{Params, block_id_of};
use crate::{ApiError, Context};

/// `GET /api/v1/group/:gid/checkpoint`
pub async fn latest(PathGroup(group): PathGroup) -> Result<Json<StoredState>, ApiError> {
    group.require_current_format().await?;
    let proof =
        group.read(|ledger| ledger.state_proof(ledger.head()?)).await?.ok_or_else(|| {
            ApiError::missing("this node has no stored state yet that it can prove with a block")
                .hint(
                    "a node stores its state every 256 blocks, or less often if the state is large",
                )
        })?;
    Ok(Json(StoredState {
        block_id: proof.checkpoint.header.id.0,
        size: proof.checkpoint.segments.size(),
        segments: proof.checkpoint.segments.count(),
        encoded: Encoded::new(&proof),
    }))
}

/// `GET /api/v1/group/:gid/checkpoint/:block_id`
pub async fn segment(
    State(ctx): State<Context>,
    Path((gid, block)): Path<(String, String)>,
    params: Params,
) -> Result<Json<StateSegment>, ApiError> {
    let (group, block) = (ctx.group(&gid)?, block_id_of(&block)?);
    let index = params.number("segment", 0)?.min(MAX_SEGMENTS);
    let bytes = group.read(move |ledger| ledger.segment(block, index)).await?.ok_or_else(|| {
        ApiError::missing("this node has no such segment of a state")
            .hint("a later state may have replaced this one: restart the download")
    })?;
    Ok(Json(StateSegment { encoded: STANDARD.encode(bytes) }))
}
