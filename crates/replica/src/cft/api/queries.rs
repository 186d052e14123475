//! What the reads of a `cft` group return.

use quorate_consensus::image::Image;
use quorate_ledger::state::Value;

use super::*;

/// A node according to the committed state.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct NodeInfo {
    /// Its id.
    pub node_id: NodeId,
    /// Its status.
    pub status: NodeStatus,
    /// Whether its retirement is complete.
    pub retired_committed: bool,
    /// Whether it is a learner now.
    pub learner: bool,
    /// Whether it leads, as far as this node knows.
    pub primary: bool,
    /// Its identity in the network.
    pub peer: PeerRef,
    /// The address at which its clients reach it.
    pub rpc_address: String,
    /// The transaction that last changed its row.
    pub last_written: Seqno,
}

/// `GET /node/network/removable_nodes`.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Removable {
    /// Nodes that can be switched off and removed.
    pub nodes: Vec<NodeInfo>,
    /// Retired nodes that cannot be removed yet, with the reasons.
    pub blocked: Vec<Blocked>,
}

/// Committed entries.
#[derive(Clone, Debug)]
pub struct Entries<E = Arc<[u8]>> {
    /// Their bytes in the ledger.
    pub entries: Vec<E>,
    /// What the keys of their writes had before, in order, as far as the member still knows it.
    pub replaced: Vec<(Seqno, Option<Value>)>,
    /// The secret that decrypts them.
    pub secret: LedgerSecret,
}

/// An active configuration.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct ConfigurationInfo {
    /// The entry with which it began.
    pub idx: Seqno,
    /// Its members, and the addresses at which their clients reach them.
    pub nodes: BTreeMap<NodeId, String>,
}

/// `GET /node/consensus`.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct ConsensusInfo {
    /// Active configurations, oldest first.
    pub configs: Vec<ConfigurationInfo>,
    /// At the leader: the last entry that each peer has acknowledged, and how many ms ago the
    /// leader last heard the peer.
    pub acks: BTreeMap<NodeId, (Seqno, u64)>,
    /// Whether this node is retiring. Otherwise it is active.
    pub retired: bool,
    /// Its role.
    pub leadership_state: Option<Role>,
    /// The phase of this node's retirement.
    pub retirement_phase: Option<Phase>,
    /// The leader, if known.
    pub primary_id: Option<NodeId>,
    /// The view.
    pub current_view: View,
    /// Whether this node's election timer is running.
    pub ticking: bool,
    /// At the leader: the learners.
    pub learners: Vec<NodeId>,
    /// Whether the last change of the members is complete: every quorum of the present members can elect a
    /// leader without the former ones.
    pub settled: bool,
    /// Milliseconds since the leader last heard each node that asks to join. Empty at other nodes.
    pub silence: BTreeMap<NodeId, u64>,
}

/// `GET /node/network`.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct NetworkInfo {
    /// Status of the service.
    pub service_status: ServiceStatus,
    /// The service's certificate (PEM).
    pub service_certificate: String,
    /// The view.
    pub current_view: View,
    /// The leader, if known.
    pub primary_id: Option<NodeId>,
    /// How often the service was recovered.
    pub recovery_count: u64,
    /// The transaction that created the service, or recovered it last.
    pub current_service_create_txid: TxId,
    /// Certificates in which the present service key certifies the older ones, newest first (PEM).
    pub endorsements: Vec<String>,
}

/// `GET /node/state`.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct StateInfo {
    /// This node.
    pub node_id: NodeId,
    /// `Pending` (it asks to join), `PartOfNetwork`, or `Stopped`.
    pub state: &'static str,
    /// Last signature in the log.
    pub last_signed_seqno: Seqno,
    /// The entry after which its ledger begins.
    pub startup_seqno: Seqno,
    /// Whether its retirement is complete, so that it can be switched off.
    pub stop_notice: bool,
}

/// Why a retired node cannot be removed yet.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Blocked {
    /// The node.
    pub node_id: NodeId,
    /// `Ordered`, `Signed` or `Completed`.
    pub phase: &'static str,
    /// What the removal waits for.
    pub reason: String,
}

/// What a change of the members leads to.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Plan {
    /// Members now.
    pub before: Vec<NodeId>,
    /// Members after.
    pub after: Vec<NodeId>,
    /// How many nodes of `after` must run so that anything can be committed.
    pub quorum: usize,
    /// How many nodes of `after` may fail.
    pub tolerates: usize,
    /// Nodes that first receive the log as learners.
    pub learners: Vec<NodeId>,
    /// Nodes of `after` that this leader has not heard recently, or that are not known to run.
    pub silent: Vec<NodeId>,
    /// What the operator should know. Empty if there is nothing.
    pub warnings: Vec<String>,
    /// Why the leader would refuse the change, if it would.
    pub refused: Option<Error>,
}

/// A summary of a member's status.
#[derive(Clone, PartialEq, Eq, Debug, Image)]
pub struct Status {
    /// This node.
    pub node_id: NodeId,
    /// Last transaction of the log.
    pub last: TxId,
    /// Last committed transaction.
    pub committed: TxId,
    /// Its role.
    pub role: Option<Role>,
    /// The view.
    pub view: View,
    /// The leader, if known.
    pub leader: Option<NodeId>,
    /// Whether this node waits for its admission.
    pub joining: bool,
    /// Whether its retirement is complete.
    pub retired: bool,
    /// Why it has stopped, if so.
    pub stopped: Option<String>,
    /// What the group waits for, if it commits nothing.
    pub waiting_for: Option<WaitingFor<NodeId>>,
}
