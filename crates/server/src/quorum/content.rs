//! Posts.

use std::sync::Arc;
use std::time::Duration;

use axum::extract::{Path, State};
use axum::http::HeaderMap;
use axum::response::{IntoResponse as _, Response};
use axum::{Extension, Json};
use quorate_client::answers::quorum::{AcceptedTrx, ShownTrx};
use quorate_ledger::chain::post::Opener;
use quorate_ledger::encoding::ids::{BlockId, TrxId};
use quorate_ledger::encoding::proto::{Trx, TrxType};
use quorate_node::groups::AskError;
use quorate_node::groups::blocks::Group;
use quorate_node::kv::idempotency;
use quorate_replica::blocks::query::progress::Progress;
use quorate_replica::blocks::query::search::{FoundPost, SearchCriteria};

use super::search::Pages;
use crate::http::access::{Authorization, members};
use crate::http::error::OPEN;
use crate::http::headers::REPLAYED;
use crate::http::input::{Params, PostRequest};
use crate::http::refusal::Refusal;
use crate::http::terms::idempotency_key;
use crate::limits::{MAX_POST, TIMEOUT};
use crate::shared::{missing, posts};
use crate::{ApiError, Context};

/// How long a post waits for the disk. It ends before the request does, so that the error has the id.
const PATIENCE: Duration = TIMEOUT.saturating_sub(Duration::from_secs(2));
/// How many trxs an answer has if the request does not say.
const DEFAULT_NUM: usize = 20;

/// `POST /api/v1/group/:gid/content`
pub async fn post(
    State(ctx): State<Context>,
    Extension(pass): Extension<Authorization>,
    Path(gid): Path<String>,
    headers: HeaderMap,
    posted: PostRequest,
) -> Result<Response, ApiError> {
    let group = ctx.group(&gid)?;
    let key = idempotency_key(&headers).map_err(Refusal::into_api)?;
    let content = payload(posted.text()?)?;
    let permitted = members::check_sender(&pass, &group, TrxType::Post, &[]);
    if key.is_none() && group.collects(&content) {
        let posted = group.post_all(vec![content], None, permitted).await;
        let ids = posted.map_err(|error| posts::refusal(&group, error))?.ids;
        return Ok(accepted(ids[0]).into_response());
    }
    let id = idempotency::trx_id(&group, key.as_deref());
    let twin = key.as_ref().and_then(|key| key.twin(&group));
    let sent = match permitted {
        Ok(()) => tokio::time::timeout(PATIENCE, group.post_as(id, twin, content))
            .await
            .map_err(|_| ApiError::timeout().about(id).hint(OPEN))?,
        Err(refusal) => Err(refusal.into()),
    };
    match sent {
        Ok(id) => Ok(accepted(id).into_response()),
        Err(error) if key.is_some() => {
            let earlier = idempotency::earlier_trx(&group, id, twin, error).await;
            let (id, earlier) = earlier.map_err(|error| ApiError::of_submission(error, id))?;
            check_repetition(&group, id, payload(posted.text()?)?, earlier).await?;
            Ok(([(REPLAYED, "true")], accepted(id)).into_response())
        }
        Err(error) => Err(ApiError::of_submission(error, id)),
    }
}

/// Checks that a post repeats the earlier trx of its idempotency key.
async fn check_repetition(
    group: &Arc<Group>,
    id: TrxId,
    content: Vec<u8>,
    earlier: Progress,
) -> Result<(), ApiError> {
    let (block, trx) = match earlier {
        Progress::Waiting(trx) => (None, *trx),
        Progress::Ordered(block, place) => {
            let item = block.item_at(place as u32).expect("the place is that of an item");
            (Some(block.header.id), item.trx(&group.key_ring()).into_owned())
        }
        _ => return Err(missing::pruned_trx(group, id).key_reused(id)),
    };
    let opener = Opener::new(group.descriptor(), group.key_ring(), &group.keys().encrypt);
    let is_post = trx.trx_type() == Some(TrxType::Post);
    // A post of a private group takes a key exchange for each reader.
    let opened = tokio::task::spawn_blocking(move || opener.open(block, &trx.data)).await;
    let why = match opened.map_err(|_| ApiError::of_submission(AskError::Stopped, id))? {
        Some(earlier) if is_post && earlier == content => return Ok(()),
        None if is_post => "content that this node cannot read",
        _ => "other content than this request",
    };
    let error = ApiError::invalid(format!("transaction {id} has this Idempotency-Key and {why}"));
    Err(error.hint("this request has posted nothing; give each post a random key").key_reused(id))
}

/// The bytes that go to the ledger for a single post.
fn payload(posted: &str) -> Result<Vec<u8>, ApiError> {
    // The encrypted form is 28 bytes longer and has the same limit.
    posts::fitting(posted, MAX_POST - quorate_crypto::cipher::OVERHEAD).ok_or_else(|| {
        ApiError::invalid("content size over 200Kb")
            .hint("the JSON text of data may have 300 KiB: split it over several posts")
    })
}

/// The answer to a trx that will be ordered.
pub fn accepted(trx_id: TrxId) -> Json<AcceptedTrx> {
    Json(AcceptedTrx { trx_id: trx_id.to_string() })
}

/// Reads the parameters of a content query.
pub fn query(params: &Params) -> Result<SearchCriteria, ApiError> {
    let start = match params.get("start_trx") {
        None => None,
        Some(text) => Some(TrxId::from_canonical(text).ok_or_else(ApiError::no_trx)?),
    };
    // As in quorum, 0 counts as missing.
    let num = match params.number("num", 0)? {
        0 => DEFAULT_NUM,
        num => num,
    };
    Ok(SearchCriteria {
        num,
        start,
        reverse: params.flag("reverse", false)?,
        include_start: params.flag("include_start_trx", false)?,
        senders: params.all("senders"),
    })
}

/// `GET /app/api/v1/group/:gid/content`
pub async fn list(
    State(ctx): State<Context>,
    Path(gid): Path<String>,
    params: Params,
) -> Result<Response, ApiError> {
    let group = ctx.group(&gid)?;
    // Clients of quorum may parse a post as a protobuf message, which has no such field.
    let with_block = params.flag("with_block", false)?;
    let show = move |block: BlockId, (trx, content): FoundPost| ShownTrx {
        sender_name: None,
        unreadable: content.is_none(),
        // Clients read `Data` as a JSON object, so a post that this node cannot read has an empty one.
        trx: Trx { data: content.unwrap_or_else(|| b"{}".to_vec()), ..trx },
        result: None,
        block_id: with_block.then_some(block.0),
    };
    Pages::new(&ctx, &group, &params)?.with_names().answer(show).await
}

#[cfg(test)]
mod tests {
    use super::{MAX_POST, payload};

    #[test]
    fn a_post_is_kept_as_it_is_unless_only_its_spelling_is_too_long() {
        let posted = r#"{ "n": 12345678901234567890123, "t": "\u00e9 \"" }"#;
        assert_eq!(payload(posted).expect("it fits"), posted.as_bytes());
        let spaces = " ".repeat(MAX_POST);
        let long =
            format!(r#"{{{spaces}"n": 1.0e5,{spaces}"t\\": "\u00e9 {{ \" \\", "n" : [1, 2] }}"#);
        let kept = String::from_utf8(payload(&long).expect("it fits")).expect("JSON");
        assert_eq!(kept, r#"{"n":1.0e5,"t\\":"é { \" \\","n":[1,2]}"#);
        payload(&format!(r#"{{"a":"{}"}}"#, "x".repeat(MAX_POST))).expect_err("it is too long");
    }
}
