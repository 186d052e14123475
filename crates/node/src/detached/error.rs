//! Why a detached value cannot be written, read or erased.

use quorate_ledger::chain::map_write::Version;
use quorate_ledger::governance::detached::MAX_DETACHED_VALUE;
use quorate_replica::detached::Refused;
use quorate_replica::limits::MAX_UNNAMED_BYTES;
use quorate_storage::blobs::BlobStoreError;

use crate::limits::{MAX_OPEN_UPLOADS, MAX_PIECES_OF_CALLER};

/// Why a detached value cannot be written, read or erased. Nothing was written to the ledger's maps.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[allow(missing_docs, reason = "each message explains its variant")]
pub enum DetachedError {
    #[error("only a consortium that is not private has detached values, and this is {0}")]
    NoConsortium(&'static str),
    #[error("detached values need revision 1, which this consortium lacks")]
    OldRevision,
    #[error("a detached value has at most {} GiB", MAX_DETACHED_VALUE >> 30)]
    TooLarge,
    #[error("no present member has exactly the name {name}; the other members are: {members}")]
    UnknownReader { name: String, members: String },
    #[error("a reader of this value is no member any more")]
    ReaderRemoved,
    #[error("this node's key is no present member of the group")]
    NoMember,
    #[error(
        "this token belongs to another member, and a member writes and erases detached values on its own node"
    )]
    OtherMember,
    #[error(
        "the value would take this member above its quota for detached values: it uses {usage} of {quota} bytes"
    )]
    Quota { usage: u64, quota: u64 },
    #[error("this member has {} GiB of uploads that no write names", MAX_UNNAMED_BYTES >> 30)]
    TooManyUploads,
    #[error("this caller has {} open uploads, which is the limit for one token", MAX_OPEN_UPLOADS)]
    TooManyOpenUploads,
    #[error(
        "this caller's downloads have yet to take {} pieces, which is the limit for one token",
        MAX_PIECES_OF_CALLER
    )]
    TooManyDownloads,
    #[error("this node has no such upload of this caller: it has ended, or the node has restarted")]
    NoSuchUpload,
    #[error("the upload's stated size is {stated} bytes, but it would have {found}")]
    OtherSize { stated: u64, found: u64 },
    #[error("the bytes that have arrived do not have the stated digest")]
    OtherDigest,
    #[error("an earlier upload with this idempotency key had other bytes")]
    KeyReused,
    #[error(
        "the node of a second reader must hold the value before the write, and none has taken it: {0}"
    )]
    NotCopied(String),
    #[error("this node has no upload that this reference names for this key")]
    NoUpload,
    #[error("the upload has expired, or the key was erased after it")]
    Outdated,
    #[error("the key has no detached value")]
    NotDetached,
    #[error("only {0} can read this value")]
    NotAReader(String),
    #[error("{by} has erased this value at {time}")]
    Erased { by: String, time: String },
    #[error(
        "the erasure names no detached value that this member has left, and no rule lets it erase those of others"
    )]
    NotErasable,
    #[error("the key has no detached value with the version {0}")]
    NoSuchVersion(Version),
    #[error("erasing one version needs revision 2, which this consortium lacks")]
    NoVersionErasure,
    #[error(
        "nothing is erased, because the mark of the erasure would replace the key's present value, which {0} has written"
    )]
    WouldReplace(String),
    #[error("the key still has detached values of {writers}, {count} in all")]
    VersionsRemain { count: u64, writers: String },
    #[error("this node lacks the bytes of this value, and no reader's node has sent them")]
    Missing,
    #[error("this node has yet to compare its detached values with the group's present ledger")]
    NotReady,
    #[error(
        "this node was restored, and serves no detached value until it has caught up with the group's erasures"
    )]
    Restored,
    #[error("this node cannot use the files of its detached values: {0}")]
    Disk(String),
}

impl From<std::io::Error> for DetachedError {
    fn from(error: std::io::Error) -> Self {
        Self::Disk(error.to_string())
    }
}

impl From<BlobStoreError> for DetachedError {
    fn from(error: BlobStoreError) -> Self {
        match error {
            BlobStoreError::Missing | BlobStoreError::Damaged | BlobStoreError::Incomplete => {
                Self::Missing
            }
            BlobStoreError::TooLarge => Self::TooLarge,
            BlobStoreError::Closed => Self::NotReady,
            other => Self::Disk(other.to_string()),
        }
    }
}

impl From<Refused> for DetachedError {
    fn from(refused: Refused) -> Self {
        match refused {
            Refused::NotNow => Self::NotReady,
            Refused::Stranger => Self::NoMember,
            Refused::Outdated => Self::Outdated,
            Refused::TooManyUploads => Self::TooManyUploads,
        }
    }
}
