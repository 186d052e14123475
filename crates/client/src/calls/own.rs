//! Calls of the paths that quorate adds to quorum's API.

use serde_json::Value;

use crate::answers::Received;
use crate::answers::own::GroupStatus;
use crate::{Api, ApiError};

impl Api {
    /// How far a group is on this node, and what is wrong with it.
    ///
    /// # Errors
    /// [`ApiError`].
    pub async fn status(&self, group: &str) -> Result<Received<GroupStatus>, ApiError> {
        self.get(&format!("/api/v1/group/{group}/status")).await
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
