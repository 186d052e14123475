//! Calls of the paths under `/node` of a `cft` group: members, receipts and the state of Raft.

use reqwest::Method;
use serde_json::{Value, json};

use super::kv::escape;
use crate::answers::Received;
use crate::answers::cft::{
    CftNetwork, CftNode, ChangePlan, Heirs, LatestChange, Members, NodeState, RemovableNodes,
};
use crate::answers::kv::Commit;
use crate::calls::consortium::ProposalOptions;
use crate::{ApiError, KvApi};

impl KvApi {
    /// The nodes.
    pub async fn members(&self) -> Result<Received<Members>, ApiError> {
        self.get("/node/members").await
    }

    /// Asks for the consequences of a membership change without making it.
    pub async fn plan(
        &self,
        add: &[String],
        remove: &[String],
    ) -> Result<Received<ChangePlan>, ApiError> {
        self.post("/node/members/plan", &json!({ "add": add, "remove": remove })).await
    }

    /// Starts a change of the nodes.
    pub async fn change(
        &self,
        add: &[String],
        remove: &[String],
    ) -> Result<LatestChange, ApiError> {
        self.change_on_terms(add, remove, &ProposalOptions::default()).await
    }

    /// As [`Self::change`], with the terms of the proposal that a group with owners makes of it.
    pub async fn change_on_terms(
        &self,
        add: &[String],
        remove: &[String],
        options: &ProposalOptions,
    ) -> Result<LatestChange, ApiError> {
        self.post("/node/members", &options.added_to(json!({ "add": add, "remove": remove }))).await
    }

    /// The change under way, or the last one.
    pub async fn current_change(&self) -> Result<LatestChange, ApiError> {
        self.get("/node/members/change").await
    }

    /// Aborts a change that is not in the log yet. A group with owners makes a proposal of that.
    pub async fn abort(&self) -> Result<LatestChange, ApiError> {
        let path = "/node/members/change".to_owned();
        let answer = self.call(Method::DELETE, &path, Vec::new(), &[]).await?;
        let parsed = serde_json::from_slice(&answer.body);
        parsed.map_err(|e| ApiError::Unexpected { path, reason: e.to_string() })
    }

    /// Lets the members of these nodes inherit the group.
    pub async fn name_heirs(&self, nodes: &[String]) -> Result<Heirs, ApiError> {
        self.post("/node/members/heirs", &json!({ "add": nodes })).await
    }

    /// Makes the leader transfer leadership.
    pub async fn nominate(&self) -> Result<(), ApiError> {
        self.call(Method::POST, "/node/members/nominate", Vec::new(), &[]).await.map(drop)
    }

    /// The receipt of a transaction as JSON; `None` while the node is still loading it.
    pub async fn receipt(&self, id: &str) -> Result<Option<Value>, ApiError> {
        let path = format!("/node/receipt?transaction_id={}", escape(id));
        let answer = self.call(Method::GET, &path, Vec::new(), &[]).await?;
        if answer.status == 202 {
            return Ok(None);
        }
        let parsed = serde_json::from_slice(&answer.body);
        parsed.map(Some).map_err(|e| ApiError::Unexpected { path, reason: e.to_string() })
    }

    /// The receipt of a transaction as COSE; `None` while the node is still loading it.
    pub async fn receipt_cose(&self, id: &str) -> Result<Option<Vec<u8>>, ApiError> {
        let path = format!("/node/receipt/cose?transaction_id={}", escape(id));
        let answer = self.call(Method::GET, &path, Vec::new(), &[]).await?;
        Ok((answer.status != 202).then_some(answer.body))
    }

    /// The service's certificate, status, leader and view.
    pub async fn network(&self) -> Result<CftNetwork, ApiError> {
        self.get("/node/network").await
    }

    /// This node of the service: its id and status.
    pub async fn own_node(&self) -> Result<CftNode, ApiError> {
        self.get("/node/network/nodes/self").await
    }

    /// Retired nodes that may be shut down, and why others may not yet.
    pub async fn removable(&self) -> Result<RemovableNodes, ApiError> {
        self.get("/node/network/removable_nodes").await
    }

    /// The last committed transaction that this node knows.
    pub async fn commit(&self) -> Result<String, ApiError> {
        Ok(self.get::<Commit>("/node/commit").await?.transaction_id)
    }

    /// This node's state in the service.
    pub async fn state(&self) -> Result<NodeState, ApiError> {
        self.get("/node/state").await
    }
}
