//! Witnesses of groups, and proofs of forks.

use quorate_ledger::proofs::Side;
use serde::{Deserialize, Serialize};
use serde_json::Value;
use utoipa::ToSchema;

/// Which groups a node records in which others.
#[derive(Debug, Serialize, Deserialize, ToSchema)]
pub struct WitnessList {
    pub witnesses: Vec<Witness>,
}

/// A group whose heads a node records in another group, the witness.
#[derive(Debug, Serialize, Deserialize, ToSchema)]
pub struct Witness {
    pub group_id: String,
    pub witness_id: String,
    pub every_ms: u64,
    pub last: Option<WitnessRecord>,
    pub failure: Option<WitnessFailure>,
}

/// A head that the witness has made final.
#[derive(Debug, Serialize, Deserialize, ToSchema)]
pub struct WitnessRecord {
    pub height: u64,
    pub hash: String,
    /// The witness's transaction that has the record.
    pub trx_id: String,
    /// By this node's clock (RFC 3339).
    pub time: String,
    pub age_seconds: u64,
}

/// Why a head cannot be recorded.
#[derive(Debug, Serialize, Deserialize, ToSchema)]
pub struct WitnessFailure {
    /// An identifier for programs.
    pub reason: String,
    pub message: String,
}

/// A fork of which this node has a proof.
#[derive(Debug, Serialize, Deserialize, ToSchema)]
pub struct FoundFork {
    /// The number by which the proof is fetched.
    pub number: usize,
    /// When this node found it (RFC 3339).
    pub found: String,
    /// The histories differ at this block or seqno, and perhaps earlier.
    pub height: u64,
    /// The two heads: height, view, hash and signers.
    #[schema(value_type = Vec<Object>)]
    pub sides: [Side; 2],
    pub signed_both: Vec<String>,
}

/// The file that proves a fork, as `quorate verify fork` reads it.
#[derive(Debug, Serialize, Deserialize, ToSchema)]
pub struct ForkProof {
    pub kind: String,
    pub group_id: String,
    pub finding: Value,
    pub evidence: Value,
}
