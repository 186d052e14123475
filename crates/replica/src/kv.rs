//! Operations, options and errors of key-value requests, in groups of every kind.
//!
//! Error codes have the names that CCF gives them, where CCF has the same error.

use std::sync::Arc;

use quorate_consensus::image::Image;
use quorate_ledger::ccf::TxId;
use quorate_ledger::state::Value;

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
