//! The key-value API of all groups. It reads requests and writes answers; [`quorate_node::kv`] carries out the calls.
//!
//! Every path exists twice: under a group (`/api/v1/group/{gid}/node/...`) and, for the main
//! service of the node, at the root (`/node/...`). Errors are `{"error": {"code", "message",
//! "hint", "details"?}}`. These paths have a router of their own. Only the check of the caller runs
//! before their handlers.
//!
//! | module | what it serves |
//! |---|---|
//! | [`key`] | one key: the fast path |
//! | [`app`] | maps, ranges and batches |
//! | [`policy`] | which path obeys which term of a request, for all paths of the API |
//! | [`terms`] | conditions, sessions, consistency, idempotency keys and waits |
//! | [`stream`] | many requests on one connection |
//! | [`writes`] | many writes in one request |
//! | [`ops`] | operations and results in JSON |
//! | [`names`] | maps and keys in a query |
//! | [`past`] | the parameter `at` |
//! | [`history`] | changes of keys: history and watch |

pub mod app;
pub mod history;
pub mod key;
pub mod names;
pub mod ops;
pub mod past;
pub mod policy;
pub mod refusal;
pub mod routes;
pub mod stream;
pub mod target;
pub mod terms;
mod version;
pub mod writes;

use std::fmt::Write as _;

use axum::http::{HeaderName, HeaderValue};
use axum::response::{IntoResponse as _, Response};
use quorate_node::kv::Position;

pub use crate::kv::key::{is_key, serve as serve_key};
pub use app::list_state;
pub use policy::{Policy, Term};
pub use refusal::{Refusal, refusal_of};
pub use target::{CftTarget, Store};
pub use terms::{condition, idempotency_key};

/// Header with the transaction on which an answer is based.
pub const TRANSACTION: HeaderName = HeaderName::from_static("x-ms-ccf-transaction-id");
/// Header that marks the answer as that of an earlier request with the same key.
pub const REPLAYED: HeaderName = HeaderName::from_static("x-quorate-replayed");
/// Header with the last transaction that the caller has seen.
pub const SESSION: &str = "x-quorate-session";
/// Header with a key for a request that must take effect only once.
pub const IDEMPOTENCY: &str = "idempotency-key";

/// What the handlers return.
pub type Served = Result<Response, Refusal>;

/// A transaction id as the value of a header.
pub fn tx_header(tx: impl Into<Position>) -> HeaderValue {
    let mut text = String::with_capacity(24);
    write!(text, "{}", tx.into()).expect("a text takes everything");
    HeaderValue::try_from(text).expect("a position has visible characters")
}

/// Whether a path looks like one of services, at the root or under a group.
pub fn is_path(path: &str) -> bool {
    let under_group = path.strip_prefix("/api/v1/group/").and_then(|rest| rest.split_once('/'));
    let rest = under_group.map_or_else(|| path.strip_prefix('/'), |(_, rest)| Some(rest));
    let (first, rest) = rest.and_then(|rest| rest.split_once('/')).unwrap_or_default();
    first == "node" || (first == "app" && !rest.starts_with("api/v"))
}

/// The answer to an unknown path.
pub fn no_path(path: &str) -> Response {
    let hint = "GET /openapi.json lists all paths; map and key are percent-encoded, a `/` in them is \
                written %2F";
    Refusal::not_found(format!("there is no path {path}")).hint(hint).into_response()
}

/// The answer to a method that the path does not support.
pub async fn no_method() -> Response {
    Refusal::method("the path has other methods", "GET /openapi.json lists them").into_response()
}

#[cfg(test)]
mod tests;
