//! Inputs, outputs, commands and status of a member of a `cft` group.
//! [`CftLedger`](super::CftLedger) has the reads, and [`crate::kv`] the operations and errors.

mod queries;

use std::collections::BTreeMap;
use std::sync::Arc;

use quorate_consensus::image::Image;
pub use quorate_consensus::raft::{NodeId, Phase, Role, Seqno, Status as TxStatus, View};
use quorate_crypto::hash::Digest;
use quorate_crypto::recipient::EncryptKey;
use quorate_ledger::encoding::ids::GroupId;
use quorate_ledger::encoding::revision::Revision;
pub use quorate_ledger::service::ccf::maps::{NodeStatus, ServiceStatus};
pub use quorate_ledger::service::ccf::signature::ServiceSecrets;
use quorate_ledger::service::ccf::snapshot::{self, Snapshot};
pub use quorate_ledger::service::ccf::{LedgerSecret, TxId};
pub use quorate_ledger::service::stamp::Caller;
use quorate_ledger::state::blob::Blob;

use super::history::{Examined, History};
use super::limits::RECENT_ENTRIES;
pub use super::settings::Settings;
use super::wire::Packet;
use crate::api::WaitingFor;
pub use crate::api::{Address, PeerRef, Ticket};
use crate::kv::{Consistency, Error, Op, OpResult, Wait};
pub use queries::*;

/// The settings with which a member is opened, whatever its past.
#[derive(Clone, PartialEq, Eq, Debug, Image)]
pub struct Config {
    /// The group.
    pub group: GroupId,
    /// This node's identity in the network.
    pub peer: PeerRef,
    /// The address at which this node's clients reach it, `host:port`. Other nodes redirect clients
    /// to it.
    pub rpc_address: String,
    /// What the operator has set.
    pub settings: Settings,
    /// How many of the newest entries are kept in memory for followers that are a little behind.
    /// Older ones are read from the log.
    pub recent_entries: usize,
    /// Whether turns carry a trace.
    pub trace: bool,
}

impl Config {
    /// The default settings.
    #[must_use]
    pub fn new(group: GroupId, peer: PeerRef, rpc_address: String) -> Self {
        Self {
            group,
            peer,
            rpc_address,
            settings: Settings::default(),
            recent_entries: RECENT_ENTRIES,
            trace: false,
        }
    }
}

/// How a node becomes a member.
#[derive(Clone, Debug)]
pub enum Begin {
    /// It is the first node of a new service. The log must be empty. The notary already has the
    /// keys of the service, whose certificates go into entry 1.
    Create {
        /// Rows of `public:quorate.genesis`: the genesis block and the owner's statement.
        genesis: BTreeMap<Vec<u8>, Vec<u8>>,
        /// The revision of the new group.
        revision: Revision,
        /// The ledger secret of the new service.
        secret: LedgerSecret,
    },
    /// It asks the group for admission until it is admitted. Then it follows the log from where its
    /// own ends. Its log is empty, or has what it received before its secrets were stored. `rejoin`
    /// is the same, with a new key and an empty log.
    Join {
        /// Opens the secrets that the leader has sealed to this node.
        encrypt: EncryptKey,
        /// Whether to begin with a snapshot if there is one, instead of entry 1.
        from_snapshot: bool,
    },
    /// It continues with its identity, vote and log (`service.restart = "resume"`).
    Resume {
        /// The service's ledger secret.
        secret: LedgerSecret,
    },
    /// Disaster recovery: it begins a new service from one ledger. It drops what follows the last
    /// signature, raises the view by 2, and is the only member. The notary already has the keys of
    /// the new service.
    Recover {
        /// The ledger secret of the old service, which the new one also uses.
        secret: LedgerSecret,
        /// Links the identities: a certificate (PEM) in which the new service key certifies the old
        /// one, so that old receipts verify with the new service certificate.
        endorsement: String,
        /// The old service key's signature over the new service certificate, if the old key still
        /// exists.
        handover: Option<Vec<u8>>,
    },
}

/// An event that a member handles.
#[derive(Clone, Debug, Image)]
pub enum Input {
    /// A packet of a peer, decoded by [`Packet::decode`]. The network guarantees that it comes from
    /// this peer.
    Packet(PeerRef, Packet),
    /// A command of a caller.
    Command(Ticket, Command),
    /// A peer of this group connected (or reconnected).
    Connected(PeerRef),
    /// The time for a wake-up that the member has asked for.
    Wake,
    /// The result of an [`Output::Encode`].
    Encoded(Encoded),
    /// The result of an [`Output::Examine`].
    Examined(Examined),
    /// The links on which bytes are under way. It is the first input of a turn, and holds for that turn.
    Links(Vec<crate::link::LinkLoad>),
}

/// A command of a caller. If only the leader can carry it out, other nodes forward it.
#[derive(Clone, PartialEq, Eq, Debug, Image)]
pub enum Command {
    /// One transaction of the application.
    Write {
        /// The operations. Either all take effect or none.
        ops: Vec<Op>,
        /// A request with the same key takes effect only once, whoever leads, and gets the same
        /// answer.
        idempotency: Option<Vec<u8>>,
        /// When to answer.
        wait: Wait,
        /// The last transaction that the caller's session has seen. If it was rolled back, the
        /// answer is [`SessionConsistencyLost`](crate::kv::Code::SessionConsistencyLost).
        session: Option<TxId>,
        /// Who has asked this node. The leader records it in the stamp of the transaction.
        caller: Caller,
        /// Whether the write may share its entry with other such writes of this caller at this node.
        shares: bool,
    },
    /// Reads without a transaction. Only reading operations.
    Read {
        /// What to read.
        ops: Vec<Op>,
        /// How recent the state must be.
        consistency: Consistency,
        /// As in [`Command::Write`].
        session: Option<TxId>,
    },
    /// Answers when a transaction is committed or invalid, or after `timeout_ms`.
    Await {
        /// The transaction.
        tx: TxId,
        /// The longest wait.
        timeout_ms: u64,
    },
    /// A change of the members by the operator.
    Member(MemberChange),
    /// The leader asks its best follower to become the leader.
    Nominate,
}

impl Command {
    /// A write whose caller waits until it is committed.
    #[must_use]
    pub const fn awaits_commit(&self) -> bool {
        matches!(self, Self::Write { wait: Wait::Committed { .. }, .. })
    }
}

/// How an operator changes the members.
#[derive(Clone, PartialEq, Eq, Debug, Image)]
pub enum MemberChange {
    /// Makes a pending node a learner, and a member as soon as it has received the log.
    Add(NodeId),
    /// Retires a member.
    Remove(NodeId),
    /// Adds and removes nodes in one reconfiguration: when the nodes in `joins` have received the
    /// log, they become members and those in `leaves` retire.
    Replace {
        /// Pending nodes.
        joins: Vec<NodeId>,
        /// Members.
        leaves: Vec<NodeId>,
    },
    /// Cancels a change that waits for its learners.
    Abort,
    /// Removes the row of a node whose retirement is complete (`DELETE /node/network/nodes/{id}`).
    Forget(NodeId),
}

/// Answer to a [`Command`]. The caller receives it only after everything that it promises is
/// durable.
#[derive(Clone, PartialEq, Eq, Debug, Image)]
pub enum Reply {
    /// To [`Command::Write`], [`Command::Member`].
    Written {
        /// The transaction.
        tx: TxId,
        /// The status of the transaction. Pending if the answer came before the commit.
        status: TxStatus,
        /// The results of the operations. Empty if `repeated`.
        results: Vec<OpResult>,
        /// Whether the idempotency key was used before. Then `tx` is the transaction of the first
        /// request.
        repeated: bool,
    },
    /// To [`Command::Read`].
    Read {
        /// The last transaction whose writes the read may have seen.
        tx: TxId,
        /// The results of the operations.
        results: Vec<OpResult>,
    },
    /// To [`Command::Await`].
    Status {
        /// The transaction.
        tx: TxId,
        /// Its status.
        status: TxStatus,
    },
    /// To [`Command::Nominate`].
    Nominated,
}

/// What a member wants done after its records are durable.
#[derive(Clone, Debug)]
pub enum Output {
    /// Send a packet.
    Send {
        /// The receiver.
        to: Address,
        /// The packet.
        packet: Arc<[u8]>,
    },
    /// Answer a command.
    Reply(Ticket, Result<Reply, Error>),
    /// Tell all watchers.
    Notice(Notice),
    /// Encode a snapshot on another thread, because that takes long, and give the member the result.
    Encode(Box<Encoding>),
    /// Examine entries of the log on another thread, because that takes long, and give the member the result.
    Examine(Box<History>),
}

/// A snapshot to be encoded.
#[derive(Clone, Debug)]
pub struct Encoding {
    pub(super) snapshot: Snapshot,
    pub(super) secret: LedgerSecret,
}

impl Encoding {
    /// Encodes and hashes the snapshot. Takes seconds if the state is large.
    #[must_use]
    pub fn run(self) -> Encoded {
        let bytes = self.snapshot.encode(&self.secret);
        let result = bytes.and_then(|bytes| Ok((snapshot::digest(&bytes)?, bytes)));
        Encoded { seqno: self.snapshot.id.seqno, result: result.map_err(|error| error.to_string()) }
    }
}

/// An encoded snapshot.
#[derive(Clone, Debug, Image)]
pub struct Encoded {
    /// The last transaction in it.
    pub(super) seqno: Seqno,
    /// Its digest and bytes, or the reason why it could not be encoded.
    pub(super) result: Result<(Digest, Blob), String>,
}

/// News for watchers.
#[derive(Clone, Debug)]
pub enum Notice {
    /// Everything up to this transaction is final.
    Committed(TxId),
    /// This node's role or the leader has changed.
    Role {
        /// This node's role.
        role: Option<Role>,
        /// The view.
        view: View,
        /// Its leader, if known.
        leader: Option<NodeId>,
    },
    /// The nodes of the group have changed. The network should be connected to these.
    Nodes(Vec<NodeInfo>),
    /// This node has been admitted. The caller must store the secrets and resume with them after a
    /// restart.
    Admitted(Box<Admission>),
    /// The certificate or status of the service has changed.
    Service,
    /// The log has other trxs of parallel chains than before, or more of them have been committed.
    Parallel,
    /// This node's retirement is complete, so it can be switched off.
    Retired,
    /// This node has ignored a faulty message of a peer.
    Inconsistent(String),
    /// This node must not continue, because what it has received or stored contradicts itself. It
    /// answers nothing any more.
    Stopped(String),
}

/// What a joiner receives with its admission. The caller stores it in the keystore.
#[derive(Clone, Debug)]
pub struct Admission {
    /// Service key and certificates, which the joiner's notary already has.
    pub service: ServiceSecrets,
    /// The ledger secret.
    pub secret: LedgerSecret,
}
