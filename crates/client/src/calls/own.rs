//! Calls of the paths that quorate adds to quorum's API.

use serde_json::Value;

use crate::answers::Received;
use crate::answers::own::{ChainDetails, Committee, GroupStatus, Users, Writers};
use crate::{Api, ApiError};

impl Api {
    /// How far a group is on this node, and what is wrong with it.
    pub async fn status(&self, group: &str) -> Result<Received<GroupStatus>, ApiError> {
        self.get(&format!("/api/v1/group/{group}/status")).await
    }

    /// The members from which the committee of a group is chosen.
    pub async fn committee(&self, group: &str) -> Result<Received<Committee>, ApiError> {
        self.get(&format!("/api/v1/group/{group}/committee")).await
    }

    /// The approved users of a private group.
    pub async fn users(&self, group: &str) -> Result<Users, ApiError> {
        self.get(&format!("/api/v1/group/{group}/users")).await
    }

    /// Which members may write which maps.
    pub async fn writers(&self, group: &str) -> Result<Received<Writers>, ApiError> {
        self.get(&format!("/api/v1/group/{group}/writers")).await
    }

    /// One parallel chain of a group.
    pub async fn chain(
        &self,
        group: &str,
        title: &str,
    ) -> Result<Received<ChainDetails>, ApiError> {
        self.get(&format!("/api/v1/group/{group}/parallel/{title}")).await
    }

    /// The JSON of any path below that of a group, such as `genesis`.
    pub async fn own(&self, group: &str, what: &str) -> Result<Value, ApiError> {
        self.get(&format!("/api/v1/group/{group}/{what}")).await
    }
}
