//! One method for each call of the HTTP API, on [`Api`](crate::Api) or [`KvApi`](crate::KvApi), and the
//! types of their parameters.

pub mod bulk;
mod cft;
pub mod consortium;
pub mod kv;
pub mod ledger;
mod operations;
mod own;
pub mod past;
pub mod quorum;
pub mod rules;
