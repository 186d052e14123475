//! Calls about access tokens and the audit log.

use serde::{Serialize, Serializer};
use serde_json::json;

use crate::answers::Received;
use crate::answers::operations::{AuditLog, ChangedTokens, CreatedToken, TokenList};
use crate::{Api, ApiError};

/// The token that a node is to make.
#[derive(Clone, Debug, Serialize)]
pub struct TokenRequest<'a> {
    /// Its name in lists and logs.
    pub name: &'a str,
    /// Its role.
    pub role: &'a str,
    /// The groups of a role that needs some.
    pub allow_groups: &'a [String],
    /// Its end, in RFC 3339.
    pub expires_at: Option<String>,
    /// The member to which it is bound.
    pub member: Option<&'a str>,
    /// The group of that member.
    pub member_of: Option<&'a str>,
    /// Whether the answer has a link in place of the token.
    pub link: bool,
}

/// The tokens that a node is to refuse.
#[derive(Clone, Debug, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum Revocation {
    /// This very token.
    Token(String),
    /// The token with this id or name.
    Id(String),
    /// The tokens in the seeds of this group.
    SeedsOf(String),
}

/// The tokens that a node is to accept again after a restore.
#[derive(Clone, Debug)]
pub enum Resumption {
    /// The token with this id or name.
    Id(String),
    /// The tokens in seeds.
    Seeds,
    /// All tokens.
    All,
}

impl Serialize for Resumption {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let fields = match self {
            Self::Id(id) => json!({ "id": id }),
            Self::Seeds => json!({ "seeds": true }),
            Self::All => json!({ "all": true }),
        };
        fields.serialize(serializer)
    }
}

impl Api {
    /// Makes a token.
    pub async fn create_token(
        &self,
        request: &TokenRequest<'_>,
    ) -> Result<Received<CreatedToken>, ApiError> {
        self.post("/app/api/v1/token", request).await
    }

    /// The node's tokens.
    pub async fn tokens(&self) -> Result<TokenList, ApiError> {
        self.get("/app/api/v1/token/list").await
    }

    /// Makes the node refuse tokens.
    pub async fn revoke_tokens(&self, which: &Revocation) -> Result<ChangedTokens, ApiError> {
        self.post("/app/api/v1/token/revoke", which).await
    }

    /// Makes the node accept suspended tokens.
    pub async fn resume_tokens(&self, which: &Resumption) -> Result<ChangedTokens, ApiError> {
        self.post("/app/api/v1/token/resume", which).await
    }

    /// The latest `num` administrative acts.
    pub async fn audit_log(&self, num: usize) -> Result<AuditLog, ApiError> {
        self.get(&format!("/api/v1/audit?num={num}")).await
    }
}
