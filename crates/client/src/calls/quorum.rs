//! Calls of the paths that quorate shares with quorum.

use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use crate::answers::quorum::{ConsensusInfo, GroupInfo};
use crate::{Api, ApiError};

/// The parameters of an `updconsensus` request.
#[derive(Clone, Debug)]
pub struct ConsensusChange {
    /// The new committee.
    pub producers: Vec<String>,
    /// The new committee's first epoch.
    pub start_from_epoch: u64,
    /// Epoch interval in milliseconds.
    pub epoch_tick: u64,
    /// Length of an agreement round in milliseconds.
    pub agreement_tick: u64,
    /// Agreement rounds.
    pub agreement_count: u64,
}

/// The optional parameters of a consensus change.
#[derive(Clone, Debug, Default)]
pub struct ChangeOptions {
    /// The new committee's protocol; `None` keeps the current one.
    pub protocol: Option<String>,
    /// Newest format that its blocks may have; `None`: the newest that all participants know.
    pub block_format: Option<u8>,
}

impl Api {
    /// The node's groups, as JSON.
    ///
    /// # Errors
    /// [`ApiError`].
    pub async fn groups_value(&self) -> Result<Value, ApiError> {
        self.get("/api/v1/groups").await
    }

    /// Groups of the node.
    ///
    /// # Errors
    /// [`ApiError`].
    pub async fn groups(&self) -> Result<Vec<GroupInfo>, ApiError> {
        #[derive(Deserialize)]
        struct Groups {
            groups: Option<Vec<GroupInfo>>,
        }
        let groups: Groups = self.get("/api/v1/groups").await?;
        Ok(groups.groups.unwrap_or_default())
    }

    /// One group of the node.
    ///
    /// # Errors
    /// [`ApiError`].
    pub async fn group(&self, group: &str) -> Result<GroupInfo, ApiError> {
        self.get(&format!("/api/v1/group/{group}")).await
    }

    /// Creates a public group: `{seed, group_id}`.
    ///
    /// # Errors
    /// [`ApiError`].
    pub async fn create_group(
        &self,
        name: &str,
        app_key: &str,
        consensus: &str,
        chain_url: bool,
    ) -> Result<Value, ApiError> {
        self.post(
            "/api/v1/group",
            &json!({
                "group_name": name,
                "consensus_type": consensus,
                "encryption_type": "public",
                "app_key": app_key,
                "include_chain_url": chain_url,
            }),
        )
        .await
    }

    /// Joins a group by its seed URL. With `from_checkpoint` the node downloads a state from the
    /// producers instead of all blocks.
    ///
    /// # Errors
    /// [`ApiError`].
    pub async fn join_group(&self, seed: &str, from_checkpoint: bool) -> Result<Value, ApiError> {
        let mut body = json!({ "seed": seed });
        if from_checkpoint {
            body["from_checkpoint"] = json!(true);
        }
        self.post("/api/v2/group/join", &body).await
    }

    /// Leaves a group.
    ///
    /// # Errors
    /// [`ApiError`].
    pub async fn leave_group(&self, group: &str) -> Result<Value, ApiError> {
        self.post("/api/v1/group/leave", &json!({ "group_id": group })).await
    }

    /// Removes the data of a group that was left.
    ///
    /// # Errors
    /// [`ApiError`].
    pub async fn clear_group(&self, group: &str) -> Result<Value, ApiError> {
        self.post("/api/v1/group/clear", &json!({ "group_id": group })).await
    }

    /// Seed URL of a group: `{seed}`.
    ///
    /// # Errors
    /// [`ApiError`].
    pub async fn seed(&self, group: &str, chain_url: bool) -> Result<Value, ApiError> {
        self.get(&format!("/api/v1/group/{group}/seed?include_chain_url={chain_url}")).await
    }

    /// Posts an object and returns the id of its trx. A [`RawValue`](serde_json::value::RawValue) is posted
    /// exactly as written.
    ///
    /// # Errors
    /// [`ApiError`].
    pub async fn post_content(
        &self,
        group: &str,
        data: &impl Serialize,
    ) -> Result<String, ApiError> {
        #[derive(Serialize)]
        struct Post<'a, T> {
            data: &'a T,
        }
        #[derive(Deserialize)]
        struct Posted {
            trx_id: String,
        }
        let path = format!("/api/v1/group/{group}/content");
        let posted: Posted = self.post(&path, &Post { data }).await?;
        Ok(posted.trx_id)
    }

    /// Posts of a group, with their payloads in base64.
    ///
    /// # Errors
    /// [`ApiError`].
    pub async fn content(
        &self,
        group: &str,
        num: usize,
        reverse: bool,
        start: Option<&str>,
    ) -> Result<Vec<Value>, ApiError> {
        let start = start.map(|trx| format!("&start_trx={trx}")).unwrap_or_default();
        let path = format!(
            "/app/api/v1/group/{group}/content?with_block=true&num={num}&reverse={reverse}{start}"
        );
        self.get(&path).await
    }

    /// A post with its payload in base64; `None` if the trx is no post.
    ///
    /// # Errors
    /// [`ApiError`].
    pub async fn post_at(&self, group: &str, trx: &str) -> Result<Option<Value>, ApiError> {
        let start = format!("num=1&include_start_trx=true&start_trx={trx}");
        let path = format!("/app/api/v1/group/{group}/content?{start}");
        let posts: Vec<Value> = self.get(&path).await?;
        Ok(posts.into_iter().find(|post| post["TrxId"] == trx))
    }

    /// An ordered trx; `None` if there is no such trx (yet).
    ///
    /// # Errors
    /// [`ApiError`]; an unknown trx is not an error.
    pub async fn trx(&self, group: &str, trx: &str) -> Result<Option<Value>, ApiError> {
        known(self.get(&format!("/api/v1/trx/{group}/{trx}")).await)
    }

    /// A block; `None` if there is no such block (yet).
    ///
    /// # Errors
    /// [`ApiError`]; an unknown block is not an error.
    pub async fn block(&self, group: &str, block: u64) -> Result<Option<Value>, ApiError> {
        known(self.get(&format!("/api/v1/block/{group}/{block}")).await)
    }

    /// Announces this node's member.
    ///
    /// # Errors
    /// [`ApiError`].
    pub async fn announce(
        &self,
        group: &str,
        kind: &str,
        action: &str,
        memo: &str,
    ) -> Result<Value, ApiError> {
        self.post(
            "/api/v1/group/announce",
            &json!({ "group_id": group, "type": kind, "action": action, "memo": memo }),
        )
        .await
    }

    /// Keys of the announced producers.
    ///
    /// # Errors
    /// [`ApiError`].
    pub async fn announced_producers(&self, group: &str) -> Result<Vec<String>, ApiError> {
        self.announced(group, "producers").await
    }

    /// Keys of the announced users.
    ///
    /// # Errors
    /// [`ApiError`].
    pub async fn announced_users(&self, group: &str) -> Result<Vec<String>, ApiError> {
        self.announced(group, "users").await
    }

    async fn announced(&self, group: &str, kind: &str) -> Result<Vec<String>, ApiError> {
        let answer: Value = self.get(&format!("/api/v1/group/{group}/announced/{kind}")).await?;
        let items = answer.get(kind).and_then(Value::as_array);
        let key = |item: &Value| item["Content"]["SignPubkey"].as_str().map(str::to_owned);
        Ok(items.into_iter().flatten().filter_map(key).collect())
    }

    /// A group's committee and progress, as JSON.
    ///
    /// # Errors
    /// [`ApiError`].
    pub async fn consensus_value(&self, group: &str) -> Result<Value, ApiError> {
        self.get(&format!("/api/v1/group/{group}/consensus/")).await
    }

    /// A group's committee and progress.
    ///
    /// # Errors
    /// [`ApiError`].
    pub async fn consensus(&self, group: &str) -> Result<ConsensusInfo, ApiError> {
        self.get(&format!("/api/v1/group/{group}/consensus/")).await
    }

    /// Starts a consensus change with the default protocol and block format.
    ///
    /// # Errors
    /// [`ApiError`].
    pub async fn change_consensus(
        &self,
        group: &str,
        change: &ConsensusChange,
    ) -> Result<Value, ApiError> {
        self.change_consensus_on(group, change, &ChangeOptions::default()).await
    }

    /// Starts a consensus change with the protocol and block format of `terms`.
    ///
    /// # Errors
    /// [`ApiError`].
    pub async fn change_consensus_on(
        &self,
        group: &str,
        change: &ConsensusChange,
        terms: &ChangeOptions,
    ) -> Result<Value, ApiError> {
        self.post(
            "/api/v1/group/updconsensus",
            &json!({
                "group_id": group,
                "start_from_epoch": change.start_from_epoch,
                "trx_epoch_tick": change.epoch_tick,
                "agreement_tick_length": change.agreement_tick,
                "agreement_tick_count": change.agreement_count,
                "producer_pubkey": change.producers,
                "protocol": terms.protocol,
                "block_format": terms.block_format,
            }),
        )
        .await
    }

    /// A proof by its request id, or `last`, or all of them (`history`).
    ///
    /// # Errors
    /// [`ApiError`].
    pub async fn proof(&self, group: &str, which: &str) -> Result<Value, ApiError> {
        self.get(&format!("/api/v1/group/{group}/consensus/proof/{which}")).await
    }
}

/// Turns the error `not_found` into `None`. An unknown group remains an error.
fn known(result: Result<Value, ApiError>) -> Result<Option<Value>, ApiError> {
    match result {
        Ok(value) => Ok(Some(value)),
        Err(ApiError::Refused { code, .. }) if code == "not_found" => Ok(None),
        Err(error) => Err(error),
    }
}
