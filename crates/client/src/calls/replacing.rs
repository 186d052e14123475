//! Calls that bind an approval to a key, and that give a member or an application its next key.

use serde_json::json;

use super::consortium::{ProposalOptions, proposal_path};
use crate::answers::Received;
use crate::answers::consortium::{ApplicationChange, Invited, Verdict, Voted};
use crate::{Api, ApiError};

impl Api {
    /// Approves an invitation or a replacement only for this key, which the caller has from the newcomer.
    pub async fn approve_key(
        &self,
        group: &str,
        id: &str,
        key: &str,
    ) -> Result<Received<Voted>, ApiError> {
        let body = json!({ "action": Verdict::Approve, "key": key });
        self.post(&proposal_path(group, id), &body).await
    }

    /// Proposes to replace the key of a member, and returns the invitation for its new node. With `key`, the approval
    /// of the node's member names that key; otherwise it counts only after [`Self::approve_key`].
    pub async fn replace_member(
        &self,
        group: &str,
        member: &str,
        key: Option<&str>,
        options: &ProposalOptions,
    ) -> Result<Received<Invited>, ApiError> {
        let body = options.added_to(json!({ "member": member, "key": key }));
        self.post(&format!("/api/v1/group/{group}/replacements"), &body).await
    }

    /// Gives an application of the node's member a new key. `signature` is that key's consent, as for a registration.
    pub async fn replace_application(
        &self,
        group: &str,
        name: &str,
        key: &str,
        signature: &str,
    ) -> Result<Received<ApplicationChange>, ApiError> {
        let body = json!({ "action": "replace", "name": name, "key": key, "signature": signature });
        self.post(&format!("/api/v1/group/{group}/applications"), &body).await
    }
}
