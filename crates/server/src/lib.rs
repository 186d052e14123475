//! The HTTP API. It is compatible with clients of quorum, and has some paths of its own.
//!
//! * Paths match with and without a trailing slash. The node ignores bodies of GET requests.
//! * Keys of a request match without regard to case.
//! * Errors are `{"message", "code", "hint"}`. Messages are those of quorum where it has the same
//!   error.
//! * Programs on this machine may do everything. Other callers need a token (see [`http::access`]).
//! * The node closes connections whose peers stop reading or sending, and idle ones beyond a limit
//!   ([`limits`]). Bodies ([`http::upload`]) and answers ([`http::download`]) draw on the node's budget of bytes.
//!
//! | module | what it serves |
//! |---|---|
//! | `http` | nothing itself: connections, access, errors and the description of the API |
//! | `quorum` | the paths that clients of quorum call |
//! | `own` | our further paths under `/api/v1` |
//! | `kv` | the maps of groups of every kind |
//! | `ccf` | CCF's paths for `cft` groups |
//! | `page` | the dashboard |
//!
//! [`routes`] lists every path with its documentation, from which `/openapi.json` is made.

mod ccf;
mod context;
mod http;
mod kv;
mod limits;
mod own;
mod page;
mod quorum;
mod routes;
mod server;

use crate::context::Context;
use crate::http::error::ApiError;
pub use crate::server::{Server, StartError};

/// Runs work that waits for the disk on another thread.
async fn blocking<T: Send + 'static>(
    work: impl FnOnce() -> T + Send + 'static,
) -> Result<T, ApiError> {
    tokio::task::spawn_blocking(work).await.map_err(|error| ApiError::internal(error.to_string()))
}

#[cfg(test)]
mod tests;
