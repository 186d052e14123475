//! The roles of access tokens, which the settings name too.

use serde::{Deserialize, Serialize};

/// What a token allows. The server's `http/access/rules.rs` has the paths of each role.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Role {
    /// The API for light clients of some groups; reading, in `cft` groups.
    Node,
    /// Everything.
    Chain,
    /// Reading some groups.
    Read,
    /// Reading some groups, and posting or writing to them.
    Post,
    /// Metrics and health checks.
    Monitor,
    /// Backups and the archive.
    Backup,
    /// Peers, groups and their producers, but neither their contents nor tokens.
    Operate,
    /// Reading some groups, and voting on their proposals.
    Vote,
    /// As `Post` and `Vote`, and proposing changes of members and rules.
    Govern,
}

impl Role {
    /// The names of all roles, in the order of the variants.
    pub const NAMES: [&str; 9] =
        ["node", "chain", "read", "post", "monitor", "backup", "operate", "vote", "govern"];

    /// The name in the API.
    #[must_use]
    pub const fn name(self) -> &'static str {
        Self::NAMES[self as usize]
    }

    /// The role with this name.
    #[must_use]
    pub fn from_name(name: &str) -> Option<Self> {
        serde_json::from_value(name.into()).ok()
    }

    /// Whether a token of this role names the groups for which it is valid.
    #[must_use]
    pub const fn is_for_groups(self) -> bool {
        matches!(self, Self::Node | Self::Read | Self::Post | Self::Vote | Self::Govern)
    }
}
