//! The answers of the HTTP API. The server writes these types, clients read them, and
//! `/openapi.json` describes them.

pub mod cft;
pub mod error;
pub mod kv;
pub mod operations;
pub mod own;
pub mod quorum;
