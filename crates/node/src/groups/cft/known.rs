//! The last known nodes of a group, in a small file beside the log.
//!
//! The file may be outdated. Before the log is replayed, it tells whether other nodes have the
//! ledger, so that a node that is configured to join anew does not drop the only copy. It also
//! tells the address at which clients reached the node.

use std::fs;
use std::io::{self, Write as _};
use std::path::Path;

use atomic_write_file::AtomicWriteFile;
use quorate_replica::cft::api::{NodeInfo, NodeStatus};
use serde::{Deserialize, Serialize};

/// Name of the file, in the group's directory.
pub const FILE: &str = "nodes.json";

/// A node.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct KnownNode {
    /// Its id.
    pub node_id: String,
    /// Whether the node is a member, so that it counts for a quorum.
    pub trusted: bool,
    /// The address at which clients find the node. Earlier releases did not store it.
    #[serde(default)]
    pub address: String,
}

/// Writes the nodes to the file.
pub fn write(path: &Path, nodes: &[NodeInfo]) -> io::Result<()> {
    let known: Vec<KnownNode> = nodes
        .iter()
        .map(|node| KnownNode {
            node_id: node.node_id.to_string(),
            trusted: node.status == NodeStatus::Trusted,
            address: node.rpc_address.clone(),
        })
        .collect();
    let mut file = AtomicWriteFile::open(path)?;
    file.write_all(&serde_json::to_vec(&known).expect("texts and flags are JSON"))?;
    file.commit()
}

/// Reads the nodes. A file that is missing or cannot be read counts as empty.
fn read(path: &Path) -> Vec<KnownNode> {
    let known = fs::read(path).ok().and_then(|bytes| serde_json::from_slice(&bytes).ok());
    known.unwrap_or_default()
}

/// How many nodes were members.
pub fn members(path: &Path) -> usize {
    read(path).iter().filter(|node| node.trusted).count()
}

/// Whether another node than `own` was a member.
pub fn others(path: &Path, own: &str) -> bool {
    read(path).iter().any(|node| node.trusted && node.node_id != own)
}

/// The last known address at which clients reached a node.
pub fn address(path: &Path, node: &str) -> Option<String> {
    let found = read(path).into_iter().find(|known| known.node_id == node)?;
    Some(found.address).filter(|address| !address.is_empty())
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use quorate_replica::cft::api::{NodeId, NodeInfo, NodeStatus, PeerRef};

    use super::{FILE, address, others, write};

    fn node(name: &str, status: NodeStatus) -> NodeInfo {
        NodeInfo {
            node_id: NodeId::named(name).expect("a name"),
            status,
            retired_committed: false,
            learner: false,
            primary: false,
            peer: PeerRef(Arc::from(name.as_bytes())),
            rpc_address: format!("{name}:80"),
            last_written: 1,
        }
    }

    #[test]
    fn only_other_members_hold_the_ledger() {
        let dir = tempfile::tempdir().expect("a directory");
        let path = dir.path().join(FILE);
        let own = node("a", NodeStatus::Trusted);
        let id = own.node_id.to_string();
        assert!(!others(&path, &id));
        write(&path, &[own.clone(), node("b", NodeStatus::Pending)]).expect("written");
        assert!(!others(&path, &id));
        write(&path, &[own, node("b", NodeStatus::Trusted)]).expect("written");
        assert!(others(&path, &id));
        assert_eq!(address(&path, &id).as_deref(), Some("a:80"));
        let old = format!(r#"[{{"node_id": "{id}", "trusted": true}}]"#);
        std::fs::write(&path, old).expect("written");
        assert_eq!(address(&path, &id), None);
        std::fs::write(&path, b"{").expect("written");
        assert!(!others(&path, &id));
    }
}
