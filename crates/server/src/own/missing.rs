//! Answers about blocks that this node lacks, because it has removed them or has joined with a state.

use axum::http::{HeaderName, HeaderValue};
use axum::response::Response;
use quorate_ledger::ids::{BlockId, TrxId};
use quorate_node::groups::blocks::Group;
use quorate_replica::blocks::query::progress::Progress;

use crate::ApiError;
use crate::quorum::pubqueue::why_dropped;

/// Header of a list from a ledger that lacks its first blocks. Its value is their range, such as `1-255`.
pub const MISSING: HeaderName = HeaderName::from_static("quorate-missing");

/// What to do about a trx in one of the blocks that this node lacks.
pub const PRUNED_TRX: &str = "the transaction is in a final block, so do not send it again; another node or the archive has that block";

/// Adds [`MISSING`] to a list, if this node lacks blocks.
pub fn note(group: &Group, mut list: Response) -> Response {
    if let first @ 2.. = group.first_block() {
        let range = HeaderValue::try_from(format!("1-{}", first - 1)).expect("it is visible");
        list.headers_mut().insert(MISSING, range);
    }
    list
}

/// The error for a trx in one of the blocks that this node lacks.
pub fn pruned_trx(group: &Group, id: TrxId) -> ApiError {
    ApiError::pruned(&format!("the block of transaction {id}"), group.first_block())
        .hint(PRUNED_TRX)
}

/// The error for a trx that no block of this node has.
pub async fn trx(group: &Group, id: TrxId) -> ApiError {
    if let Some(dropped) = why_dropped(group, id).await {
        return dropped;
    }
    let first = group.first_block();
    if first <= 1 {
        return ApiError::no_trx();
    }
    match group.read(move |ledger| ledger.progress(id)).await {
        Ok(Progress::Pruned) => pruned_trx(group, id),
        // A node that has joined with a state does not know the ids of all earlier blocks.
        Ok(Progress::Unknown) => ApiError::no_trx().since(first).hint(
            "a new transaction is found when it is in a block; an old one may be in a block before \
             details.first, which another node has",
        ),
        Ok(_) => ApiError::no_trx(),
        Err(error) => error.into(),
    }
}

/// The error for a block that this node does not have.
pub fn block(group: &Group, id: BlockId) -> ApiError {
    match group.first_block() {
        first if (1..first).contains(&id.0) => ApiError::pruned(&format!("block {}", id.0), first),
        _ => ApiError::missing("Block not found"),
    }
}
