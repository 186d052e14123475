//! Answers of the paths under `/node` of a `cft` group.

use serde::Deserialize;
use serde_json::Value;

/// A node of a service.
#[derive(Clone, Debug, Deserialize)]
pub struct MemberInfo {
    /// Hex SHA-256 of its public key.
    pub node_id: String,
    /// `Pending`, `Learner`, `Trusted` or `Retired`.
    pub status: String,
    /// Whether it leads.
    #[serde(default)]
    pub leader: bool,
    /// Last entry it is known to have.
    #[serde(default, rename = "match")]
    pub matched: Option<u64>,
    /// Number of entries that it lacks.
    #[serde(default)]
    pub behind: Option<u64>,
    /// Where it can be reached.
    #[serde(default)]
    pub address: Option<String>,
    /// Network identity.
    #[serde(default)]
    pub peer_id: Option<String>,
    /// The phase of its retirement.
    #[serde(default)]
    pub phase: Option<String>,
    /// Milliseconds since the leader last heard this node, if it asks to join.
    #[serde(default)]
    pub silent_ms: Option<u64>,
}

impl MemberInfo {
    /// Seconds since the leader last heard this pending node; `None` below 10 s, in which a live
    /// node repeats its request.
    #[must_use]
    pub fn silent_seconds(&self) -> Option<u64> {
        self.silent_ms.filter(|ms| *ms >= 10_000).map(|ms| ms / 1_000)
    }
}

/// The nodes of a service.
#[derive(Clone, Debug, Deserialize)]
pub struct Members {
    /// The nodes of every status.
    pub nodes: Vec<MemberInfo>,
    /// How many trusted nodes make a quorum.
    #[serde(default)]
    pub quorum: u64,
    /// How many may crash.
    #[serde(default)]
    pub tolerates: u64,
    /// The change under way, or the last one.
    #[serde(default)]
    pub change: Option<Value>,
}

impl Members {
    /// Nodes of a status.
    pub fn of<'a>(&'a self, status: &'a str) -> impl Iterator<Item = &'a MemberInfo> {
        self.nodes.iter().filter(move |n| n.status == status)
    }

    /// The leader, if it is known.
    #[must_use]
    pub fn leader(&self) -> Option<&MemberInfo> {
        self.nodes.iter().find(|n| n.leader)
    }
}
