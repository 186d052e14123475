//! The headers with which a caller follows its transactions.

use std::fmt::Write as _;

use axum::http::{HeaderName, HeaderValue};
use quorate_node::kv::Position;

/// Header with the transaction on which an answer is based.
pub const TRANSACTION: HeaderName = HeaderName::from_static("x-ms-ccf-transaction-id");

/// Header that marks the answer as that of an earlier request with the same key.
pub const REPLAYED: HeaderName = HeaderName::from_static("x-quorate-replayed");

/// Header with the last transaction that the caller has seen.
pub const SESSION: &str = "x-quorate-session";

/// Header with a key for a request that must take effect only once.
pub const IDEMPOTENCY: &str = "idempotency-key";

/// Header with the key whose open form is in [`IDEMPOTENCY`].
pub const PLAIN_KEY: &str = "x-quorate-plain-key";

/// A transaction id as the value of a header.
pub fn tx_header(tx: impl Into<Position>) -> HeaderValue {
    let mut text = String::with_capacity(24);
    write!(text, "{}", tx.into()).expect("a text takes everything");
    HeaderValue::try_from(text).expect("a position has visible characters")
}
