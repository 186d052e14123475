//! Inputs, outputs, commands and status of a member of a `cft` group.
//! [`CftLedger`](super::CftLedger) has the reads.
//!
//! Endpoints have the names that CCF gives them. So have error codes, where CCF has the same error.

mod queries;

use std::collections::BTreeMap;
use std::sync::Arc;

use quorate_consensus::image::Image;
pub use quorate_consensus::raft::{NodeId, Phase, Role, Seqno, Status as TxStatus, View};
use quorate_crypto::hash::{Digest, sha256};
use quorate_crypto::recipient::EncryptKey;
pub use quorate_ledger::ccf::maps::{NodeStatus, ServiceStatus};
pub use quorate_ledger::ccf::signature::ServiceSecrets;
use quorate_ledger::ccf::snapshot::Snapshot;
pub use quorate_ledger::ccf::stamp::Caller;
pub use quorate_ledger::ccf::{LedgerSecret, TxId};
use quorate_ledger::ids::GroupId;
use quorate_ledger::state::Value;

use super::history::{Examined, History};
use super::limits::RECENT_ENTRIES;
pub use super::settings::Settings;
use super::wire::Packet;
use crate::api::WaitingFor;
pub use crate::api::{Address, PeerRef, Ticket};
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
}

/// One operation of a request on a named map. Maps with names like `public:...` are readable in the
/// ledger; all others are encrypted. Later operations of a request see the writes of earlier ones.
#[derive(Clone, PartialEq, Eq, Debug, Image)]
pub enum Op {
    /// Reads a key.
    Get {
        /// Map.
        map: Arc<str>,
        /// Key.
        key: Vec<u8>,
    },
    /// Reads keys `from..to` in order.
    Range {
        /// Map.
        map: Arc<str>,
        /// First key.
        from: Vec<u8>,
        /// The key after the last one. `None`: to the end of the map.
        to: Option<Vec<u8>>,
        /// Largest number of entries.
        limit: u32,
    },
    /// Writes a key.
    Put {
        /// Map.
        map: Arc<str>,
        /// Key.
        key: Vec<u8>,
        /// Value.
        value: Value,
    },
    /// Removes a key.
    Delete {
        /// Map.
        map: Arc<str>,
        /// Key.
        key: Vec<u8>,
    },
    /// Writes a key if it has the expected value. `expected: None` means that the key must not
    /// exist, and `value: None` removes it. If the comparison fails, the whole request does
    /// nothing.
    CompareAndSet {
        /// Map.
        map: Arc<str>,
        /// Key.
        key: Vec<u8>,
        /// The value that the key must have.
        expected: Option<Value>,
        /// The value that the key gets.
        value: Option<Value>,
    },
    /// Writes a signed trx about parallel chains, in its canonical encoding, and what the trx
    /// changes.
    Parallel(Value),
}

/// The result of an [`Op`]. Results are in the order of the request.
#[derive(Clone, PartialEq, Eq, Debug, Image)]
pub enum OpResult {
    /// Of [`Op::Get`].
    Value(Option<Value>),
    /// Of [`Op::Range`]: the entries, and whether there are more.
    Range(Vec<(Vec<u8>, Value)>, bool),
    /// Of a write.
    Done,
}

/// When the caller of a write gets its answer.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default, Image)]
pub enum Wait {
    /// As soon as the leader has the write on its disk, with the transaction id.
    #[default]
    Response,
    /// When the write is committed or invalid, or after this time.
    Committed {
        /// The longest wait. If it is over, the reply has the status Pending or Unknown.
        timeout_ms: u64,
    },
}

/// How recent the state must be that a read sees.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default, Image)]
pub enum Consistency {
    /// The read sees everything that was committed before it was requested. It goes through the
    /// leader.
    #[default]
    Linearizable,
    /// The read sees what this node knows to be committed. That is serialisable, but may be old.
    Committed,
    /// The read sees everything in this node's log, some of which may be rolled back.
    Local,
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
        /// answer is [`Code::SessionConsistencyLost`].
        session: Option<TxId>,
        /// Who has asked this node. The leader records it in the stamp of the transaction.
        caller: Caller,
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

/// What went wrong. The API uses the same names.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, Image)]
pub enum Code {
    /// There is no such thing.
    ResourceNotFound,
    /// The node's retirement is not complete.
    NodeNotRetiredCommitted,
    /// A parameter of the request is invalid.
    InvalidQueryParameterValue,
    /// The request is invalid.
    InvalidInput,
    /// A header is invalid.
    InvalidHeaderValue,
    /// The request is too large.
    RequestBodyTooLarge,
    /// The transaction has no receipt yet.
    TransactionPendingOrUnknown,
    /// The transaction will never be committed.
    TransactionInvalid,
    /// The node cannot do this because of an internal error.
    InternalError,
    /// No leader is known.
    PrimaryNotFound,
    /// A transaction that the session has seen was rolled back.
    SessionConsistencyLost,
    /// The request was sent to a leader, and its outcome is unknown.
    TransactionReplicationFailed,
    /// The request was sent too often without success.
    TransactionCommitAttemptsExceedLimit,
    /// Too many transactions wait for their commit.
    TooManyPendingTransactions,
    /// The joiner's ledger begins before that of the leader.
    StartupSeqnoIsOld,
    /// The service is not open.
    FrontendNotOpen,
    /// This node is not in a state in which it can do this, or no longer.
    NodeCannotHandleRequest,
    /// A comparison of the request failed.
    PreconditionFailed,
    /// The idempotency key was used for another request.
    IdempotencyKeyReused,
    /// Another change of the members is in progress.
    ChangeInProgress,
    /// The change would leave no member, or the members left could not commit anything.
    QuorumLost,
    /// The node was removed before. It can only return with a new key.
    NodeRemoved,
}

impl Code {
    /// All codes.
    pub const ALL: [Self; 22] = [
        Self::ResourceNotFound,
        Self::NodeNotRetiredCommitted,
        Self::InvalidQueryParameterValue,
        Self::InvalidInput,
        Self::InvalidHeaderValue,
        Self::RequestBodyTooLarge,
        Self::TransactionPendingOrUnknown,
        Self::TransactionInvalid,
        Self::InternalError,
        Self::PrimaryNotFound,
        Self::SessionConsistencyLost,
        Self::TransactionReplicationFailed,
        Self::TransactionCommitAttemptsExceedLimit,
        Self::TooManyPendingTransactions,
        Self::StartupSeqnoIsOld,
        Self::FrontendNotOpen,
        Self::NodeCannotHandleRequest,
        Self::PreconditionFailed,
        Self::IdempotencyKeyReused,
        Self::ChangeInProgress,
        Self::QuorumLost,
        Self::NodeRemoved,
    ];

    /// Its name in the API.
    #[must_use]
    pub const fn name(self) -> &'static str {
        match self {
            Self::ResourceNotFound => "ResourceNotFound",
            Self::NodeNotRetiredCommitted => "NodeNotRetiredCommitted",
            Self::InvalidQueryParameterValue => "InvalidQueryParameterValue",
            Self::InvalidInput => "InvalidInput",
            Self::InvalidHeaderValue => "InvalidHeaderValue",
            Self::RequestBodyTooLarge => "RequestBodyTooLarge",
            Self::TransactionPendingOrUnknown => "TransactionPendingOrUnknown",
            Self::TransactionInvalid => "TransactionInvalid",
            Self::InternalError => "InternalError",
            Self::PrimaryNotFound => "PrimaryNotFound",
            Self::SessionConsistencyLost => "SessionConsistencyLost",
            Self::TransactionReplicationFailed => "TransactionReplicationFailed",
            Self::TransactionCommitAttemptsExceedLimit => "TransactionCommitAttemptsExceedLimit",
            Self::TooManyPendingTransactions => "TooManyPendingTransactions",
            Self::StartupSeqnoIsOld => "StartupSeqnoIsOld",
            Self::FrontendNotOpen => "FrontendNotOpen",
            Self::NodeCannotHandleRequest => "NodeCannotHandleRequest",
            Self::PreconditionFailed => "PreconditionFailed",
            Self::IdempotencyKeyReused => "IdempotencyKeyReused",
            Self::ChangeInProgress => "ChangeInProgress",
            Self::QuorumLost => "QuorumLost",
            Self::NodeRemoved => "NodeRemoved",
        }
    }

    /// What the caller can do about it.
    #[must_use]
    pub const fn hint(self) -> &'static str {
        match self {
            Self::ResourceNotFound => "check the id",
            Self::NodeNotRetiredCommitted => "wait until the node is listed as removable",
            Self::InvalidQueryParameterValue | Self::InvalidInput | Self::InvalidHeaderValue => {
                "correct the request"
            }
            Self::RequestBodyTooLarge => "split the request",
            Self::TransactionPendingOrUnknown => "ask again when the transaction is committed",
            Self::TransactionInvalid => "the transaction is lost: submit it again",
            Self::InternalError => "see the node's log",
            Self::PrimaryNotFound => "an election may be going on: try again soon",
            Self::SessionConsistencyLost => "begin a new session",
            Self::TransactionReplicationFailed | Self::TransactionCommitAttemptsExceedLimit => {
                "try again with the same idempotency key"
            }
            Self::TooManyPendingTransactions => "try again soon",
            Self::StartupSeqnoIsOld => "begin with a newer snapshot",
            Self::FrontendNotOpen => "wait until the service is open",
            Self::NodeCannotHandleRequest => "ask another node",
            Self::PreconditionFailed => "read again, then try with what is there",
            Self::IdempotencyKeyReused => "use a new key for a new request",
            Self::ChangeInProgress => "wait for the change, or abort it",
            Self::QuorumLost => "add members first",
            Self::NodeRemoved => "join with a new key",
        }
    }
}

/// Why a command or query has no answer. Nothing has changed, unless the code says that this is
/// unknown.
#[derive(Clone, PartialEq, Eq, Debug, thiserror::Error, Image)]
#[error("{}: {message}", code.name())]
pub struct Error {
    /// The kind of error.
    pub code: Code,
    /// A description for people.
    pub message: String,
    /// The transaction of a write that may still take effect, if this node knows it. It is never sent to other nodes.
    pub pending: Option<TxId>,
}

impl Error {
    /// An error with a description.
    #[must_use]
    pub fn new(code: Code, message: impl Into<String>) -> Self {
        Self { code, message: message.into(), pending: None }
    }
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

/// Room for the receipt that completes a snapshot, in bytes. The receipt of a ledger with a billion transactions
/// needs less than half.
const RECEIPT_ROOM: usize = 16 * 1024;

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
        let bytes = self.snapshot.encode(&self.secret).map_err(|error| error.to_string());
        let seqno = self.snapshot.id.seqno;
        let result = bytes.map(|mut bytes| {
            // Otherwise the member's thread would copy the snapshot when it adds the receipt.
            bytes.reserve_exact(RECEIPT_ROOM);
            (sha256(&bytes), bytes)
        });
        Encoded { seqno, result }
    }
}

/// An encoded snapshot.
#[derive(Clone, Debug, Image)]
pub struct Encoded {
    /// The last transaction in it.
    pub(super) seqno: Seqno,
    /// Its digest and bytes, or the reason why it could not be encoded.
    pub(super) result: Result<(Digest, Vec<u8>), String>,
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
