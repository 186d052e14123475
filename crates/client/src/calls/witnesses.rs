//! Calls about witnesses and forks. A `witness` is the id of a group, or the key of a server.

use quorate_ledger::proofs::tlog::VerifierKey;
use serde_json::json;

use crate::answers::Received;
use crate::answers::own::{ForkProof, SignedCheckpoint, Witness, WitnessList, WitnessedLog};
use crate::{Api, ApiError};

impl Api {
    /// The witnesses of the node's groups, and the logs that the node witnesses.
    pub async fn witnesses(&self) -> Result<Received<WitnessList>, ApiError> {
        self.get("/api/v1/witnesses").await
    }

    /// Makes the node show the head of a group to a witness. A server needs its `url`.
    pub async fn add_witness(
        &self,
        group: &str,
        witness: &str,
        url: Option<&str>,
        every_ms: u64,
    ) -> Result<Received<Witness>, ApiError> {
        let body =
            json!({ "group_id": group, "witness_id": witness, "url": url, "every_ms": every_ms });
        self.post("/api/v1/witnesses", &body).await
    }

    /// Undoes [`Self::add_witness`].
    pub async fn remove_witness(
        &self,
        group: &str,
        witness: &str,
    ) -> Result<Received<Witness>, ApiError> {
        self.post("/api/v1/witnesses/remove", &json!({ "group_id": group, "witness_id": witness }))
            .await
    }

    /// Makes the node cosign the checkpoints of the log with this key.
    pub async fn add_log(
        &self,
        key: &VerifierKey,
        origin: Option<&str>,
    ) -> Result<Received<WitnessedLog>, ApiError> {
        self.post("/api/v1/witnesses/logs", &json!({ "key": key, "origin": origin })).await
    }

    /// Undoes [`Self::add_log`].
    pub async fn remove_log(
        &self,
        key: &VerifierKey,
        origin: Option<&str>,
    ) -> Result<Received<WitnessedLog>, ApiError> {
        self.post("/api/v1/witnesses/logs/remove", &json!({ "key": key, "origin": origin })).await
    }

    /// The head of a group as the checkpoint of a log, with the key that signs it.
    pub async fn signed_checkpoint(&self, group: &str) -> Result<SignedCheckpoint, ApiError> {
        self.get(&format!("/api/v1/group/{group}/tlog")).await
    }

    /// The proof of a fork that the group's status lists.
    pub async fn fork(&self, group: &str, number: usize) -> Result<Received<ForkProof>, ApiError> {
        self.get(&format!("/api/v1/group/{group}/forks/{number}")).await
    }
}
