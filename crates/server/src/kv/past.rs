//! The parameter `at`, and what the answers to it add.

use std::sync::Arc;

use axum::http::{HeaderName, HeaderValue, StatusCode};
use quorate_client::answers::error::Cause;
use quorate_ledger::state::Value;
use quorate_node::groups::parallel::Follower;
pub use quorate_node::kv::past::At;
use quorate_node::kv::past::{Past, Unread, of_chain};
use quorate_node::kv::{Content, Error, Found, Op};
use serde_json::json;

use super::Refusal;
use super::names::bytes_of;
use super::terms::parameter;
use crate::ApiError;

/// Header with the block that an answer about the past is about.
pub const AT: HeaderName = HeaderName::from_static("x-quorate-at");

/// [`AT`] with its value.
pub fn header(block: u64) -> (HeaderName, HeaderValue) {
    (AT, block.into())
}

/// The parameter `at`. An empty one is refused: an unset variable in a script must not read the present.
pub fn at_of(query: &str) -> Result<Option<At>, Refusal> {
    let Some(bytes) = parameter(query, "at")?.and_then(|_| bytes_of(query, "at")) else {
        return Ok(None);
    };
    let at = String::from_utf8_lossy(&bytes).parse();
    at.map(Some).map_err(|error| Refusal::parameter(format!("at: {error}")))
}

/// The status and hint of an error, with its code in the key-value API and that in the API of proofs.
fn terms(error: &Unread) -> (StatusCode, [&'static str; 2], &'static str) {
    let no_block = |hint| (StatusCode::CONFLICT, ["NoSuchBlock", "no_such_block"], hint);
    match error {
        Unread::AfterHead(_) => no_block(
            "name an earlier block, or ask again when the node has caught up; a time is written like 2026-03-31T23:59:59Z",
        ),
        Unread::Future(_) => {
            no_block("check the time's zone, or leave out `at` to read the present")
        }
        Unread::BeforeFirst(_) => no_block("check the time and its zone"),
        Unread::Missing(_) => (
            StatusCode::CONFLICT,
            ["HistoryMissing", "not_found"],
            "ask a node that has the whole ledger",
        ),
        Unread::TooFarBack => (
            StatusCode::CONFLICT,
            ["TooFarBack", "proof_too_large"],
            "name a later block, or read single keys of a group",
        ),
        Unread::Behind(_) => (
            StatusCode::SERVICE_UNAVAILABLE,
            ["NodeCannotHandleRequest", "behind"],
            "ask again in a moment, or ask another node",
        ),
        Unread::Indexing | Unread::Ledger(_) => (
            StatusCode::SERVICE_UNAVAILABLE,
            ["Indexing", "indexing"],
            "ask again: each request goes on where the last one has stopped",
        ),
    }
}

impl From<Unread> for Refusal {
    fn from(error: Unread) -> Self {
        let (status, [code, _], hint) = terms(&error);
        let refusal = Self::new(status, code, error.to_string(), hint);
        match error {
            Unread::Ledger(error) => Error::History(error).into(),
            Unread::AfterHead(head) => refusal.details(json!({ "head": head })),
            Unread::Missing(first) => refusal.pruned(first),
            _ => refusal,
        }
    }
}

/// Reads the past of a parallel chain.
pub async fn in_chain(chain: &Arc<Follower>, op: &Op, at: At) -> Result<Past, ApiError> {
    of_chain(chain, op, at).await.map_err(|error| match error {
        Error::Past(error) => typed(error, 0),
        error => Refusal::from(error).into_api(),
    })
}

/// What a key of a parallel chain had, and the height of that block.
pub async fn value_in_chain(
    chain: &Arc<Follower>,
    (map, key): (&str, &str),
    at: At,
) -> Result<(Option<Value>, u64), ApiError> {
    let past = in_chain(chain, &Op::Get { map: map.into(), key: key.into() }, at).await?;
    let Found::Value(Content::Plain(value), _) = past.found else { return Ok((None, past.at)) };
    Ok((Some(value), past.at))
}

/// An error of a proof of the past.
pub fn of_proof(error: Unread) -> ApiError {
    match error {
        Unread::Missing(first) => ApiError::pruned("a block that the proof needs", first),
        error => typed(error, 1),
    }
}

fn typed(error: Unread, api: usize) -> ApiError {
    let ((status, codes, hint), message) = (terms(&error), error.to_string());
    match error {
        Unread::Ledger(error) => error.into(),
        Unread::Indexing | Unread::Behind(_) => {
            ApiError::unavailable(codes[api], message).hint(hint)
        }
        Unread::Missing(first) => {
            ApiError::new(status, codes[api], message).hint(hint).cause(Cause::Pruned).since(first)
        }
        _ => ApiError::new(status, codes[api], message).hint(hint),
    }
}
