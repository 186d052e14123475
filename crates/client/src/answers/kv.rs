//! Answers of the key-value API.

#![allow(missing_docs, reason = "a field has a comment where its name and type do not say it all")]

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use serde::{Deserialize, Serialize};
use serde_json::Value;
use utoipa::ToSchema;

use crate::ApiError;

/// Status of a transaction.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize, ToSchema)]
pub enum TxStatus {
    /// This node knows nothing of it.
    Unknown,
    /// It is in the log, and may still be lost.
    Pending,
    /// It is committed. This status is final.
    Committed,
    /// It will never be committed. This status is final.
    Invalid,
}

impl TxStatus {
    /// Its name.
    #[must_use]
    pub const fn name(self) -> &'static str {
        match self {
            Self::Unknown => "Unknown",
            Self::Pending => "Pending",
            Self::Committed => "Committed",
            Self::Invalid => "Invalid",
        }
    }
}

/// A transaction with its status.
#[derive(Debug, Serialize, Deserialize, ToSchema)]
pub struct TransactionStatus {
    pub transaction_id: String,
    #[schema(inline)]
    pub status: TxStatus,
    /// The block that has the transaction, in a `poa` or `bft` group.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub block: Option<u64>,
    /// Why the transaction of such a group is invalid.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub reason: Option<String>,
    /// The blocks that this node lacks, in which an unknown transaction may be.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub missing: Option<BlockRange>,
}

impl TransactionStatus {
    pub const fn new(transaction_id: String, status: TxStatus) -> Self {
        Self { transaction_id, status, block: None, reason: None, missing: None }
    }
}

/// Blocks from the first to the last.
#[derive(Clone, Copy, Debug, Serialize, Deserialize, ToSchema)]
pub struct BlockRange {
    pub first: u64,
    pub last: u64,
}

/// A page of the maps that have keys.
#[derive(Serialize, Deserialize, ToSchema)]
pub struct Maps {
    pub maps: Vec<MapInfo>,
    /// As `from`, it gives the next page.
    #[schema(required)]
    pub next: Option<String>,
}

/// A map with the number of its keys.
#[derive(Serialize, Deserialize, ToSchema)]
pub struct MapInfo {
    pub name: String,
    pub keys: usize,
    pub encrypted: bool,
    /// Whether only the group itself writes it.
    pub system: bool,
}

/// The result of a write.
#[derive(Clone, Debug, Deserialize)]
pub struct Written {
    /// Its transaction.
    pub transaction_id: String,
    /// Its status when the node answered.
    pub status: TxStatus,
    /// Whether the answer is that of an earlier request with the same idempotency key.
    #[serde(default)]
    pub replayed: bool,
    /// The block that has the transaction, in a `poa` or `bft` group.
    pub block: Option<u64>,
    /// Why the transaction of such a group is invalid.
    pub reason: Option<String>,
    /// The blocks that the node could not look at, if it does not know the transaction: `first`, `last`.
    pub missing: Option<Value>,
    /// The result of each operation of a batch.
    #[serde(default)]
    pub results: Vec<Value>,
}

/// One page of a key listing.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Listed {
    /// Keys and values; `None` for a value that the node cannot decrypt.
    pub entries: Vec<(Vec<u8>, Option<Vec<u8>>)>,
    /// The key at which the next page begins; `None` on the last page.
    pub next: Option<Vec<u8>>,
    /// `next` in base64, which is printable even if the key is binary.
    pub token: Option<String>,
}

/// A page of keys as a node sends it, in base64.
#[derive(Deserialize)]
pub struct RawListed {
    entries: Vec<RawEntry>,
    next: Option<String>,
}

impl RawListed {
    /// Decodes the answer to `path`.
    pub fn decode(self, path: &str) -> Result<Listed, ApiError> {
        let bytes = |text: &str| {
            STANDARD
                .decode(text)
                .map_err(|e| ApiError::Unexpected { path: path.to_owned(), reason: e.to_string() })
        };
        let entries = self
            .entries
            .iter()
            .map(|e| Ok((bytes(&e.key)?, e.value.as_deref().map(bytes).transpose()?)));
        let entries = entries.collect::<Result<_, ApiError>>()?;
        let next = self.next.as_deref().map(bytes).transpose()?;
        Ok(Listed { entries, next, token: self.next })
    }
}

#[derive(Deserialize)]
struct RawEntry {
    key: String,
    value: Option<String>,
}
