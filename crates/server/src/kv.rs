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
//! | [`stream`] | many requests on one connection |
//! | [`writes`] | many writes in one request |
//! | [`detached`] | uploads, downloads and erasures of detached values |
//! | `marks` | erasures among ordinary writes |
//! | [`ops`] | operations and results in JSON |
//! | [`names`] | maps and keys in a query |
//! | [`past`] | the parameter `at` |
//! | [`history`] | changes of keys: history and watch |

pub mod app;
pub mod detached;
pub mod history;
pub mod key;
mod marks;
pub mod names;
pub mod ops;
pub mod past;
mod proved;
pub mod routes;
pub mod stream;
mod version;
pub mod writes;

use axum::response::Response;

use crate::http::refusal::Refusal;

/// What the handlers return.
pub type Served = Result<Response, Refusal>;

#[cfg(test)]
mod tests;
