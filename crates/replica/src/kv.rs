//! Key-value requests in groups of every kind: their operations, options and errors, and how they are executed.
//!
//! Error codes have the names that CCF gives them, where CCF has the same error.

mod execute;
mod idempotency;
mod image;
pub mod limits;

use std::sync::Arc;

use quorate_consensus::image::Image;
use quorate_ledger::chain::map_write::WriteError;
use quorate_ledger::chain::result::Breach;
use quorate_ledger::service::ccf::TxId;
pub use quorate_ledger::service::request::version_of;
use quorate_ledger::state::Value;

pub(crate) use self::execute::{ExecutionResult, execute};
pub use self::execute::{check_ops, read_state};
pub use self::idempotency::IdempotencyKey;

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
    /// Writes what a signed PARALLEL or GOVERN trx changes. The trx is in its canonical encoding.
    Signed(Value),
    /// Adds to the [number](quorate_ledger::state::number) that a key has, or to 0. If the value is no number or the sum
    /// overflows, the whole request does nothing.
    Add {
        /// Map.
        map: Arc<str>,
        /// Key.
        key: Vec<u8>,
        /// What it adds.
        amount: i64,
    },
    /// Writes a key if it has a value of this version. `value: None` removes it. Otherwise the whole request does
    /// nothing.
    SetIfVersion {
        /// Map.
        map: Arc<str>,
        /// Key.
        key: Vec<u8>,
        /// The version as a read has answered it. Each kind of group has its own form.
        version: Arc<str>,
        /// The value that the key gets.
        value: Option<Value>,
    },
    /// Lets the whole request do nothing unless a key is as expected. It writes nothing, and sees the state before the
    /// request's writes, wherever it stands.
    Check {
        /// Map.
        map: Arc<str>,
        /// Key.
        key: Vec<u8>,
        /// What the key must have.
        expected: Expected,
    },
}

/// What an [`Op::Check`] demands of its key.
#[derive(Clone, PartialEq, Eq, Debug, Image)]
pub enum Expected {
    /// This value, or for `None` no value.
    Value(Option<Value>),
    /// A value of this version, as a read has answered it.
    Version(Arc<str>),
}

impl Expected {
    /// The value that it names.
    #[must_use]
    pub fn value(&self) -> Option<&[u8]> {
        match self {
            Self::Value(value) => value.as_deref(),
            Self::Version(_) => None,
        }
    }
}

impl Op {
    /// The version that its key must have.
    #[must_use]
    pub fn expected_version(&self) -> Option<&str> {
        match self {
            Self::SetIfVersion { version, .. }
            | Self::Check { expected: Expected::Version(version), .. } => Some(version),
            _ => None,
        }
    }

    /// The map and the key that a caller's operation writes.
    #[must_use]
    pub fn written_key(&self) -> Option<(&str, &[u8])> {
        match self {
            Self::Put { map, key, .. }
            | Self::Delete { map, key }
            | Self::CompareAndSet { map, key, .. }
            | Self::Add { map, key, .. }
            | Self::SetIfVersion { map, key, .. } => Some((map, key)),
            Self::Get { .. } | Self::Range { .. } | Self::Check { .. } | Self::Signed(_) => None,
        }
    }

    const fn writes(&self) -> bool {
        !matches!(self, Self::Get { .. } | Self::Range { .. } | Self::Check { .. })
    }
}

/// The result of an [`Op`]. Results are in the order of the request.
#[derive(Clone, PartialEq, Eq, Debug, Image)]
pub enum OpResult {
    /// Of [`Op::Get`].
    Value(Option<Value>),
    /// Of [`Op::Range`]: the entries, and whether there are more.
    Range(Vec<(Vec<u8>, Value)>, bool),
    /// Of a write or a check.
    Done,
    /// Of [`Op::Add`]: what the key has after it.
    Sum(i64),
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

/// Defines the codes by rows of name and hint.
macro_rules! codes {
    ($($(#[$doc:meta])* $name:ident $hint:literal,)+) => {
        /// What went wrong. The API uses the same names.
        #[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, Image)]
        pub enum Code {
            $($(#[$doc])* $name,)+
        }

        impl Code {
            /// All codes.
            pub const ALL: [Self; [$(Code::$name),+].len()] = [$(Self::$name),+];

            /// Its name in the API.
            #[must_use]
            pub const fn name(self) -> &'static str {
                match self {
                    $(Self::$name => stringify!($name),)+
                }
            }

            /// What the caller can do about it.
            #[must_use]
            pub const fn hint(self) -> &'static str {
                match self {
                    $(Self::$name => $hint,)+
                }
            }
        }
    };
}

codes! {
    /// There is no such thing.
    ResourceNotFound "check the id",
    /// The node's retirement is not complete.
    NodeNotRetiredCommitted "wait until the node is listed as removable",
    /// A parameter of the request is invalid.
    InvalidQueryParameterValue "correct the request",
    /// The request is invalid.
    InvalidInput "correct the request",
    /// A header is invalid.
    InvalidHeaderValue "correct the request",
    /// The request is too large.
    RequestBodyTooLarge "split the request",
    /// The transaction has no receipt yet.
    TransactionPendingOrUnknown "retry when the transaction is committed",
    /// The transaction will never be committed.
    TransactionInvalid "the transaction is lost: submit it again",
    /// The node cannot do this because of an internal error.
    InternalError "see the node's log",
    /// No leader is known.
    PrimaryNotFound "an election may be in progress: retry shortly",
    /// A transaction that the session has seen was rolled back.
    SessionConsistencyLost "begin a new session",
    /// The request was sent to a leader, and its outcome is unknown.
    TransactionReplicationFailed "retry with the same idempotency key",
    /// The request was sent too often without success.
    TransactionCommitAttemptsExceedLimit "retry with the same idempotency key",
    /// Too many transactions wait for their commit.
    TooManyPendingTransactions "try again soon",
    /// The joiner's ledger begins before that of the leader.
    StartupSeqnoIsOld "begin with a newer snapshot",
    /// The service is not open.
    FrontendNotOpen "wait until the service is open",
    /// This node is not in a state in which it can do this, or no longer.
    NodeCannotHandleRequest "ask another node",
    /// A comparison of the request failed.
    PreconditionFailed "read the current value, then retry with it",
    /// The idempotency key was used for another request.
    IdempotencyKeyReused "use a new idempotency key for each new request",
    /// Another change of the members is in progress.
    ChangeInProgress "wait for the change, or abort it",
    /// The change would leave no member, or the members left could not commit anything.
    QuorumLost "add members first",
    /// The node was removed before. It can only return with a new key.
    NodeRemoved "join with a new key",
    /// The value to which a request adds is no number, or the sum would overflow.
    NotANumber "`add` works only on a key that is absent or holds a 64-bit integer such as -12: write an integer \
        to the key first",
    /// A rule for the values of a map does not accept a write.
    RefusedByRule "`quorate kv rules list` shows the rules, and `quorate kv rules test` tries a write",
}

/// Why a command or query has no answer. Nothing has changed, unless the code says that this is
/// unknown.
#[derive(Clone, PartialEq, Eq, Debug, thiserror::Error)]
#[error("{}: {message}", code.name())]
pub struct Error {
    /// The kind of error.
    pub code: Code,
    /// A description for people.
    pub message: String,
    /// The transaction of a write that may still take effect, if this node knows it. It is never sent to other nodes.
    pub pending: Option<TxId>,
    /// With [`Code::RefusedByRule`]: which rule has refused which key.
    pub broken: Option<Box<BrokenRule>>,
}

/// A write that a rule has refused.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct BrokenRule {
    /// The map.
    pub map: String,
    /// The key.
    pub key: Vec<u8>,
    /// The rule, and how it has failed.
    pub breach: Breach,
}

impl Error {
    /// An error with a description.
    #[must_use]
    pub fn new(code: Code, message: impl Into<String>) -> Self {
        Self { code, message: message.into(), pending: None, broken: None }
    }
}

impl From<WriteError> for Error {
    fn from(error: WriteError) -> Self {
        Self::new(Code::RequestBodyTooLarge, error.to_string())
    }
}
