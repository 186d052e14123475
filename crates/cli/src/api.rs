//! The client of a node's HTTP API that the commands use.

mod backup;
pub mod stream;

use std::time::Duration;

use quorate_node::Cause;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use crate::args::Global;
use crate::error::{CliError, ErrorKind};
use crate::tls;

/// Timeout for the start of a response, and between two parts of it. It exceeds the node's own
/// timeout of 30 s, so that the node's error arrives first.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(35);

/// Why a request has failed.
#[derive(Debug, thiserror::Error)]
pub enum ApiError {
    /// The connection failed or timed out.
    #[error("no node answers at {url}: {reason}")]
    Unreachable {
        /// The node's URL.
        url: String,
        /// The underlying error.
        reason: String,
    },
    /// The node refused.
    #[error("{message}")]
    Refused {
        /// HTTP status.
        status: u16,
        /// The node's error message.
        message: String,
        /// The node's error code; empty if it sent none.
        code: String,
        /// Which of the errors with this code it is, if the node says so.
        cause: Option<Cause>,
        /// The node's advice on what to do; empty if it sent none.
        hint: String,
    },
    /// The response does not have the documented form.
    #[error("{path} answered something else than expected: {reason}")]
    Unexpected {
        /// Path of the request.
        path: String,
        /// What is wrong with it.
        reason: String,
    },
}

impl ApiError {
    /// Whether the node has dropped the trx that was asked for, so that waiting does not help.
    #[must_use]
    pub fn is_dropped(&self) -> bool {
        matches!(self, Self::Refused { code, .. } if code == "trx_dropped" || code == "trx_expired")
    }

    /// Whether the node lacks the block that the answer needs, so that waiting does not help.
    #[must_use]
    pub const fn is_pruned(&self) -> bool {
        matches!(self, Self::Refused { cause: Some(Cause::Pruned), .. })
    }

    /// The HTTP status of a refusal.
    #[must_use]
    pub const fn status(&self) -> Option<u16> {
        match self {
            Self::Refused { status, .. } => Some(*status),
            _ => None,
        }
    }
}

/// The error in a node's answer.
fn refusal(path: &str, status: reqwest::StatusCode, body: &[u8]) -> ApiError {
    let value: Value = serde_json::from_slice(body).unwrap_or(Value::Null);
    // The endpoints of a `cft` service nest the error in the field `error`.
    let value = value.get("error").filter(|e| e.is_object()).cloned().unwrap_or(value);
    let message = match value.get("message").and_then(Value::as_str) {
        Some(text) => text.to_owned(),
        None => format!("{path} answered {status}"),
    };
    let part = |key| value.get(key).and_then(Value::as_str).unwrap_or_default().to_owned();
    let (code, hint) = (part("code"), part("hint"));
    // A newer node may name a cause that this release does not know.
    let cause = Cause::deserialize(&value["cause"]).ok();
    ApiError::Refused { status: status.as_u16(), message, code, cause, hint }
}

impl From<ApiError> for CliError {
    fn from(error: ApiError) -> Self {
        let message = error.to_string();
        let dropped = error.is_dropped();
        match error {
            ApiError::Refused { code, hint, .. } if dropped => {
                Self::failed(message).with(json!({ "reason": code })).hint(hint)
            }
            ApiError::Unreachable { reason, .. } => {
                let usual = "start a node with `quorate node run`, or name a running one with --api URL or \
                             QUORATE_API";
                let advice = tls::advice(&reason, "SSL_CERT_FILE=FILE");
                Self::new(ErrorKind::Unreachable, message).hint(advice.as_deref().unwrap_or(usual))
            }
            ApiError::Refused { status, code, cause, hint, .. } => {
                let error = Self::new(ErrorKind::Refused, message)
                    .with(json!({ "status": status, "reason": code }));
                match cause.map_or_else(|| hint_for_code(status, &code), hint_for_cause) {
                    Some(hint) => error.hint(hint),
                    // The node's usual hints name documents of the API, which do not help users of commands.
                    None if hint.is_empty()
                        || hint.contains("/openapi.json")
                        || hint.contains("api.md") =>
                    {
                        error
                    }
                    None => error.hint(hint),
                }
            }
            ApiError::Unexpected { .. } => {
                Self::failed(message).hint("is this the API of a quorate node?")
            }
        }
    }
}

/// A hint that names commands and flags. The node's own hints refer to its HTTP API.
fn hint_for_code(status: u16, code: &str) -> Option<&'static str> {
    Some(match code {
        "group_not_found" => "`quorate group list` shows the groups of the node",
        "not_owner" => "name the owner's node with --api URL",
        "already_joined" => "the node is in the group already; `quorate group list` shows it",
        _ if status == 401 => {
            "give a token of that node with --token or QUORATE_TOKEN; `quorate token create \
             --data-dir DIR` makes one on its machine"
        }
        _ => return None,
    })
}

/// Like [`hint_for_code`], for an error that names its cause.
fn hint_for_cause(cause: Cause) -> Option<&'static str> {
    Some(match cause {
        Cause::ProducerNotAnnounced => {
            "run `quorate announce GROUP --as producer` on the node of that key first"
        }
        Cause::UserNotAnnounced => {
            "run `quorate announce GROUP --as user` on the node of that key first"
        }
        Cause::UserNotApproved => "`quorate group user list GROUP` shows the approved users",
        Cause::PrivateService => {
            "leave --private out, or choose --consensus poa or --consensus bft"
        }
        Cause::OldBlockFormat => {
            "the owner can raise the block format with `quorate group upgrade GROUP`"
        }
        Cause::NotAWriter => {
            "`quorate kv writers list` shows the rules, and `quorate kv writers set` changes them"
        }
        Cause::UnknownToken => "`quorate token list` shows the tokens",
        // The node's own hints serve users of commands, too.
        Cause::SuspendedToken | Cause::Pruned | Cause::ConditionTooLarge => return None,
        Cause::BodyTooLarge => {
            "a value may have 1 MiB (300 KiB in poa and bft groups): split it over several keys"
        }
        Cause::ReservedMap => {
            "choose a map whose name does not begin with public:ccf., public:quorate. or quorate."
        }
        Cause::NoMainService => {
            "`quorate group create --name NAME --consensus cft` makes a group, `quorate group join SEED` \
             joins one; name a poa or bft group, or one of several, with --group"
        }
        Cause::InvalidTransactionId => {
            "an id is VIEW.SEQNO in a cft group and a UUID in others, as `quorate kv put` prints it"
        }
        Cause::EmptyChange => "name nodes by their ids; `quorate member list` shows them",
        Cause::NoChange => "`quorate member list` shows the members",
    })
}

/// A group as `GET /api/v1/groups` returns it.
#[derive(Clone, Debug, Deserialize)]
pub struct GroupInfo {
    /// Id.
    pub group_id: String,
    /// Name.
    pub group_name: String,
    /// Owner's key.
    pub owner_pubkey: String,
    /// Key of this node's member.
    pub user_pubkey: String,
    /// Number of the last block.
    pub currt_top_block: u64,
}

/// A group's committee and progress, as `consensus/` returns them.
#[derive(Clone, Debug, Deserialize)]
pub struct ConsensusInfo {
    /// The committee.
    pub producers: Vec<ProducerInfo>,
    /// Epoch interval in milliseconds.
    pub trx_epoch_interval: u64,
    /// Request that made this configuration.
    pub proof_req_id: String,
    /// Epoch in progress.
    pub curr_epoch: u64,
    /// Last block.
    pub curr_block_id: u64,
}

impl ConsensusInfo {
    /// Keys of the committee in its order.
    #[must_use]
    pub fn keys(&self) -> Vec<String> {
        self.producers.iter().map(|p| p.key.clone()).collect()
    }
}

/// One producer of [`ConsensusInfo`].
#[derive(Clone, Debug, Deserialize)]
pub struct ProducerInfo {
    /// Its key.
    #[serde(rename = "ProducerPubkey")]
    pub key: String,
    /// The CONSENSUS trx that made it a producer; empty for the first one.
    #[serde(rename = "ProofTrxId", default)]
    pub proof_trx_id: String,
}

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

/// Header with a transaction id, in every response that has read or written the store of a service.
const TRANSACTION_ID: &str = "x-ms-ccf-transaction-id";
/// Header that marks the response to a write whose idempotency key was already used.
const REPLAYED: &str = "x-quorate-replayed";

/// A successful HTTP response with its unparsed body.
#[derive(Clone, Debug)]
pub struct RawResponse {
    /// HTTP status, a success.
    pub status: u16,
    /// The transaction id, if the request has read or written the store of a service.
    pub transaction_id: Option<String>,
    /// Whether it repeats the answer of an earlier request with the same idempotency key.
    pub replayed: bool,
    /// Its body.
    pub body: Vec<u8>,
}

/// A node's HTTP API.
#[derive(Clone, Debug)]
pub struct Api {
    base: String,
    token: Option<String>,
    http: reqwest::Client,
}

impl Api {
    /// The API at a URL. It may lack `http://`, as the addresses in a node's settings do.
    ///
    /// # Panics
    /// If the HTTP client cannot be built, which does not depend on the environment.
    #[must_use]
    pub fn new(base: &str, token: Option<String>) -> Self {
        let base = base.trim().trim_end_matches('/');
        // The pool drops an idle connection before the node closes it, which it does after 30 s.
        let client = || {
            reqwest::Client::builder()
                .timeout(REQUEST_TIMEOUT)
                .pool_idle_timeout(Duration::from_secs(20))
                .no_proxy()
        };
        // Only `https:` needs the certificates of the system, which some machines lack.
        let secure = || match std::env::var_os("SSL_CERT_FILE") {
            // The file may hold the server's own certificate, which the library's verifier refuses.
            Some(_) => client()
                .tls_backend_preconfigured(tls::Settings::default().config().ok()?)
                .build()
                .ok(),
            None => client().build().ok(),
        };
        let with_system = base.starts_with("https:").then(secure).flatten();
        let http = with_system.unwrap_or_else(|| {
            let client = client().tls_certs_only([]).build();
            client.expect("an HTTP client without certificates needs nothing")
        });
        let scheme = if base.contains("://") { "" } else { "http://" };
        Self { base: format!("{scheme}{base}"), token, http }
    }

    /// The API that the command line names.
    #[must_use]
    pub fn from_args(global: &Global) -> Self {
        Self::new(&global.api, global.token.clone())
    }

    /// Its URL.
    #[must_use]
    pub fn url(&self) -> &str {
        &self.base
    }

    /// Sends a GET request and parses the JSON response.
    ///
    /// # Errors
    /// [`ApiError`].
    pub async fn get<T: DeserializeOwned>(&self, path: &str) -> Result<T, ApiError> {
        self.run(path, self.http.get(format!("{}{path}", self.base))).await
    }

    /// Sends a POST request with a JSON body and parses the JSON response.
    ///
    /// # Errors
    /// [`ApiError`].
    pub async fn post<T: DeserializeOwned>(
        &self,
        path: &str,
        body: &impl Serialize,
    ) -> Result<T, ApiError> {
        self.run(path, self.http.post(format!("{}{path}", self.base)).json(body)).await
    }

    async fn run<T: DeserializeOwned>(
        &self,
        path: &str,
        request: reqwest::RequestBuilder,
    ) -> Result<T, ApiError> {
        let answer = self.send(path, request).await?;
        serde_json::from_slice(&answer.body).map_err(|error| ApiError::Unexpected {
            path: path.to_owned(),
            reason: error.to_string(),
        })
    }

    /// Sends any request to a path, with a body that need not be JSON.
    ///
    /// # Errors
    /// [`ApiError`].
    pub async fn call(
        &self,
        method: reqwest::Method,
        path: &str,
        body: Vec<u8>,
        headers: &[(&str, &str)],
    ) -> Result<RawResponse, ApiError> {
        let mut request = self.http.request(method, format!("{}{path}", self.base)).body(body);
        for (name, value) in headers {
            request = request.header(*name, *value);
        }
        self.send(path, request).await
    }

    fn unreachable(&self, error: &reqwest::Error) -> ApiError {
        ApiError::Unreachable { url: self.base.clone(), reason: innermost(error) }
    }

    /// Sends a request with the token, and returns when the response headers have arrived.
    async fn open(&self, request: reqwest::RequestBuilder) -> Result<reqwest::Response, ApiError> {
        let request = match &self.token {
            Some(token) => request.bearer_auth(token),
            None => request,
        };
        request.send().await.map_err(|error| self.unreachable(&error))
    }

    async fn within<T>(
        &self,
        limit: Duration,
        step: impl Future<Output = T>,
    ) -> Result<T, ApiError> {
        tokio::time::timeout(limit, step).await.map_err(|_| ApiError::Unreachable {
            url: self.base.clone(),
            reason: "operation timed out".to_owned(),
        })
    }

    /// Reads a response body. The timeout applies to each part, because a block may take minutes
    /// over a slow link.
    async fn body(&self, mut response: reqwest::Response) -> Result<Vec<u8>, ApiError> {
        let mut body = Vec::new();
        loop {
            match self.within(REQUEST_TIMEOUT, response.chunk()).await? {
                Ok(Some(part)) => body.extend_from_slice(&part),
                Ok(None) => return Ok(body),
                Err(error) => return Err(self.unreachable(&error)),
            }
        }
    }

    async fn send(
        &self,
        path: &str,
        request: reqwest::RequestBuilder,
    ) -> Result<RawResponse, ApiError> {
        let response =
            self.within(answer_timeout(path), self.open(request.timeout(Duration::MAX))).await??;
        let status = response.status();
        let header = |name| response.headers().get(name).and_then(|v| v.to_str().ok());
        let transaction_id = header(TRANSACTION_ID).map(str::to_owned);
        let replayed = header(REPLAYED).is_some();
        let body = self.body(response).await?;
        if status.is_success() {
            return Ok(RawResponse { status: status.as_u16(), transaction_id, replayed, body });
        }
        Err(refusal(path, status, &body))
    }

    /// Whether a group can be used on this node: its genesis is known and checked.
    ///
    /// # Errors
    /// [`ApiError`].
    pub async fn is_ready(&self, group: &str) -> Result<bool, ApiError> {
        let status = self.own(group, "status").await?;
        Ok(status["ready"] == true)
    }

    /// The node's status.
    ///
    /// # Errors
    /// [`ApiError`].
    pub async fn node(&self) -> Result<Value, ApiError> {
        self.get("/api/v1/node").await
    }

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

    /// Removes the old blocks that the node no longer needs. Returns `{first}`, the first remaining
    /// block.
    ///
    /// # Errors
    /// [`ApiError`].
    pub async fn prune_group(&self, group: &str) -> Result<Value, ApiError> {
        self.post(&format!("/api/v1/group/{group}/prune"), &json!({})).await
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

    /// Reads a group endpoint that quorate adds to quorum's API: `status`, `views`, `genesis`,
    /// `receipt/<trx id>`, `certified/<block id>`.
    ///
    /// # Errors
    /// [`ApiError`].
    pub async fn own(&self, group: &str, what: &str) -> Result<Value, ApiError> {
        self.get(&format!("/api/v1/group/{group}/{what}")).await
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

/// The root cause of an error: "connection refused" says more than "error sending request".
pub(crate) fn innermost(error: &dyn std::error::Error) -> String {
    let mut cause = error;
    while let Some(next) = cause.source() {
        cause = next;
    }
    cause.to_string()
}

/// How long the node may take to begin its answer, including the wait that the path asks for.
fn answer_timeout(path: &str) -> Duration {
    let asked =
        path.split(['?', '&']).find_map(|part| part.strip_prefix("timeout_ms=")?.parse().ok());
    REQUEST_TIMEOUT + Duration::from_millis(asked.unwrap_or(0))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_client_waits_longer_than_it_asks_the_node_to() {
        assert!(answer_timeout("/app/tx?timeout_ms=60000&wait=committed").as_secs() > 60);
        assert_eq!(answer_timeout("/app/tx"), REQUEST_TIMEOUT);
    }

    #[test]
    fn hints_follow_code_and_cause_and_not_the_message() {
        let hint = |status, code: &str, cause: &str| {
            let message = "the key `group not found` does not exist";
            let body = json!({ "message": message, "code": code, "cause": cause, "hint": "own" });
            let status = reqwest::StatusCode::from_u16(status).expect("a status");
            CliError::from(refusal("/", status, body.to_string().as_bytes())).hint.expect("a hint")
        };
        assert_eq!(hint(400, "invalid_request", ""), "own");
        assert_eq!(hint(401, "unauthorized", "suspended_token"), "own");
        assert!(hint(401, "unauthorized", "").contains("--token"));
        assert!(hint(400, "not_owner", "of_a_later_release").contains("--api"));
        assert!(hint(400, "invalid_request", "user_not_announced").contains("--as user"));
    }

    #[test]
    fn a_node_is_named_by_its_url_or_address() {
        for (given, url) in [
            ("127.0.0.1:8002", "http://127.0.0.1:8002"),
            (" http://localhost:8002/ ", "http://localhost:8002"),
            ("https://ledger.example", "https://ledger.example"),
        ] {
            assert_eq!(Api::new(given, None).url(), url);
        }
    }
}
