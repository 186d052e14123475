//! The nodes of a group according to the ledger, and what a write to their rows means to the
//! protocol.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::Arc;

use quorate_consensus::image::Image;
use quorate_consensus::raft::{EntryKind, NodeId, Seqno};
use quorate_crypto::hash::Digest;
use quorate_ledger::service::ccf::maps::{
    NODES_INFO, NodeInfo, NodeStatus, RowError, nodes_in, nodes_written, read_row,
};
use quorate_ledger::state::WriteSet;
use serde::{Deserialize, Serialize};

use super::api::PeerRef;
use super::kv::Store;
use super::limits::MAX_INTRODUCED;

/// One row: the member change that waits for its learners. This map is quorate's own, not part of
/// CCF's format.
pub const MEMBER_CHANGE: &str = "public:quorate.member_change";
/// Ids of nodes that were removed. They can never return. This map is quorate's own, too.
pub const REMOVED: &str = "public:quorate.removed_nodes";
/// One row: the leader's commit index when the configurations before the present one had ended. This map is
/// quorate's own, not part of CCF's format.
pub const SETTLED: &str = "public:quorate.settled_members";

/// A node's rows.
pub type NodeRows = BTreeMap<NodeId, NodeInfo>;

/// The row of [`MEMBER_CHANGE`].
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
pub struct Change {
    /// Learners that will become members.
    pub joins: BTreeSet<Digest>,
    /// Members that will retire when the learners become members.
    pub leaves: BTreeSet<Digest>,
}

impl Change {
    /// The learners.
    pub fn learners(&self) -> BTreeSet<NodeId> {
        self.joins.iter().map(|node| NodeId(node.0)).collect()
    }
}

/// A node's id in the form that the ledger uses.
pub const fn digest(node: &NodeId) -> Digest {
    Digest(node.0)
}

/// A peer in the form that rows use.
pub fn peer_text(peer: &PeerRef) -> String {
    hex::encode(&peer.0)
}

/// The peer in a row.
pub fn peer_of(row: &NodeInfo) -> Option<PeerRef> {
    let bytes = hex::decode(&row.peer).ok().filter(|bytes| !bytes.is_empty())?;
    Some(PeerRef(Arc::from(bytes)))
}

/// The rows after the last appended transaction, and the committed ones.
#[derive(Debug, Default, Image)]
pub struct Nodes {
    /// The rows after the last appended transaction.
    pub head: NodeRows,
    /// The committed rows, each with the transaction that wrote it.
    pub committed: BTreeMap<NodeId, (NodeInfo, Seqno)>,
    /// Peers of nodes that this node has learned with its admission. Used for nodes that the rows
    /// do not name yet.
    told: BTreeMap<NodeId, PeerRef>,
    /// Peers of nodes that have introduced themselves, the oldest first.
    introduced: VecDeque<(NodeId, PeerRef)>,
}

impl Nodes {
    /// Adds the peers that a joiner has learned with its admission.
    pub fn tell(&mut self, nodes: impl IntoIterator<Item = (NodeId, PeerRef)>) {
        self.told.extend(nodes);
    }

    /// Adds a node that has proved its identity. The rows have precedence over this.
    pub fn introduce(&mut self, node: NodeId, peer: PeerRef) {
        self.introduced.retain(|(other, _)| *other != node && !self.head.contains_key(other));
        if self.introduced.len() >= MAX_INTRODUCED {
            self.introduced.pop_front();
        }
        self.introduced.push_back((node, peer));
    }

    /// All nodes whose peers are known from other sources than the rows.
    pub fn hearsay(&self) -> Vec<(NodeId, PeerRef)> {
        let told = self.told.iter().map(|(node, peer)| (*node, peer.clone()));
        told.chain(self.introduced.iter().cloned()).collect()
    }

    /// How many nodes have introduced themselves.
    pub fn introduced(&self) -> usize {
        self.introduced.len()
    }

    /// The network identity of a node.
    pub fn peer(&self, node: &NodeId) -> Option<PeerRef> {
        let introduced = || {
            let found = self.introduced.iter().find(|(other, _)| other == node);
            found.map(|(_, peer)| peer.clone())
        };
        let named = self.head.get(node).and_then(peer_of).or_else(|| self.told.get(node).cloned());
        named.or_else(introduced)
    }

    /// The node that runs at a peer. A machine that has joined again also has rows that are not trusted.
    pub fn of_peer(&self, peer: &PeerRef) -> Option<NodeId> {
        let text = peer_text(peer);
        let rows = self.head.iter().filter(|(_, row)| row.peer == text);
        let rank = |status| (status != NodeStatus::Trusted, status);
        rows.min_by_key(|(_, row)| rank(row.status)).map(|(node, _)| *node)
    }

    /// Whether this peer is any node of the group.
    pub fn is_node(&self, peer: &PeerRef) -> bool {
        let text = peer_text(peer);
        self.head.values().any(|row| row.peer == text)
            || self
                .told
                .values()
                .chain(self.introduced.iter().map(|(_, at)| at))
                .any(|at| at == peer)
    }

    /// Whether this peer is a node that is, was or becomes a member.
    pub fn is_admitted(&self, peer: &PeerRef, learners: &BTreeSet<NodeId>) -> bool {
        let text = peer_text(peer);
        let admitted = |node: &NodeId, row: &NodeInfo| {
            row.status != NodeStatus::Pending || learners.contains(node)
        };
        self.head.iter().any(|(node, row)| row.peer == text && admitted(node, row))
    }

    /// The kind that a transaction with these writes has for the protocol.
    ///
    /// # Errors
    /// If its rows are malformed, or if they retire all nodes.
    pub fn kind_of(&self, writes: &WriteSet, is_signature: bool) -> Result<EntryKind, RowError> {
        let written = nodes_written(writes)?;
        if written.is_empty() {
            return Ok(if is_signature { EntryKind::Signature } else { EntryKind::Raw });
        }
        let (mut reconfigures, mut retired) = (false, Vec::new());
        let mut rows: BTreeMap<NodeId, NodeStatus> =
            self.head.iter().map(|(node, row)| (*node, row.status)).collect();
        for (node, row) in written {
            let node = NodeId(node.0);
            let Some(row) = row else {
                rows.remove(&node);
                continue;
            };
            match (row.status, row.retired_committed) {
                (NodeStatus::Pending, _) => {}
                (NodeStatus::Retired, true) => retired.push(node),
                (NodeStatus::Trusted | NodeStatus::Retired, _) => reconfigures = true,
            }
            rows.insert(node, row.status);
        }
        let wrong = |why: &str| RowError { map: NODES_INFO, why: why.to_owned() };
        if is_signature {
            return Err(wrong("a signature changes no nodes"));
        }
        if reconfigures {
            let trusted = rows.into_iter().filter(|(_, status)| *status == NodeStatus::Trusted);
            let trusted: BTreeSet<_> = trusted.map(|(node, _)| node).collect();
            if trusted.is_empty() {
                return Err(wrong("no member is left"));
            }
            return Ok(EntryKind::Configuration(trusted));
        }
        Ok(if retired.is_empty() { EntryKind::Raw } else { EntryKind::Retired(retired) })
    }

    /// Applies an appended transaction. Returns whether it has changed the nodes.
    ///
    /// # Errors
    /// If its rows are malformed.
    pub fn append(&mut self, writes: &WriteSet) -> Result<bool, RowError> {
        let written = nodes_written(writes)?;
        let changed = !written.is_empty();
        for (node, row) in written {
            match row {
                Some(row) => self.head.insert(NodeId(node.0), row),
                None => self.head.remove(&NodeId(node.0)),
            };
        }
        Ok(changed)
    }

    /// Applies the committed transaction `seqno`. Returns whether it has changed the nodes.
    ///
    /// # Errors
    /// If its rows are malformed.
    pub fn commit(&mut self, seqno: Seqno, writes: &WriteSet) -> Result<bool, RowError> {
        let written = nodes_written(writes)?;
        let changed = !written.is_empty();
        for (node, row) in written {
            match row {
                Some(row) => self.committed.insert(NodeId(node.0), (row, seqno)),
                None => self.committed.remove(&NodeId(node.0)),
            };
        }
        Ok(changed)
    }

    /// Reads the rows from the store again, after a rollback or a snapshot.
    ///
    /// # Errors
    /// If a row is malformed.
    pub fn reload(&mut self, store: &Store) -> Result<(), RowError> {
        let rows = nodes_in(store.head_from(NODES_INFO, b""))?;
        self.head = rows.into_iter().map(|(node, row)| (NodeId(node.0), row)).collect();
        Ok(())
    }

    /// Marks all rows as committed, because they come from a snapshot.
    pub fn commit_all(&mut self, seqno: Seqno) {
        self.committed = self.head.iter().map(|(n, row)| (*n, (row.clone(), seqno))).collect();
    }

    /// The members after the last appended transaction.
    pub fn trusted(&self) -> BTreeSet<NodeId> {
        let trusted = self.head.iter().filter(|(_, row)| row.status == NodeStatus::Trusted);
        trusted.map(|(node, _)| *node).collect()
    }

    /// Whether a node has asked to join and is no member, after the last appended transaction.
    pub fn is_pending(&self, node: &NodeId) -> bool {
        self.head.get(node).is_some_and(|row| row.status == NodeStatus::Pending)
    }

    /// All nodes that have asked to join and are no members.
    pub fn pending(&self) -> impl Iterator<Item = NodeId> {
        let pending = self.head.iter().filter(|(_, row)| row.status == NodeStatus::Pending);
        pending.map(|(node, _)| *node)
    }

    /// Nodes whose retirement is committed, while the ledger does not state yet that it is
    /// complete.
    pub fn to_clean_up(&self) -> Vec<NodeId> {
        let due = |row: &NodeInfo| row.status == NodeStatus::Retired && !row.retired_committed;
        let committed = self.committed.iter().filter(|(_, (row, _))| due(row));
        let open = committed.filter(|(node, _)| self.head.get(node).is_some_and(due));
        open.map(|(node, _)| *node).collect()
    }
}

/// The member change that waits for its learners, after the last appended transaction.
///
/// # Errors
/// If the row is malformed.
pub fn change_of(row: Option<&quorate_ledger::state::Value>) -> Result<Option<Change>, RowError> {
    row.map(|row| read_row(MEMBER_CHANGE, row)).transpose()
}
