//! What the parts share while they restore themselves from the journal.

use std::sync::Arc;

use quorate_ledger::chain::generation::Generation;
use quorate_ledger::encoding::ids::BlockId;
use quorate_ledger::encoding::revision::LaterRevision;

/// Keys and contents of the notes of one topic.
pub(crate) type Notes = Vec<(Vec<u8>, Arc<[u8]>)>;

/// Why a group could not be opened.
#[derive(Clone, PartialEq, Eq, Debug, thiserror::Error)]
pub enum OpenError {
    /// The journal could not be read.
    #[error("local data could not be read: {0}")]
    Journal(String),
    /// The recovered data are not a ledger of this group.
    #[error("local data is damaged: {0}")]
    Damaged(String),
    /// The genesis documents could not be made, or do not verify.
    #[error("genesis documents: {0}")]
    Documents(String),
    /// A block cannot be executed without a generation of the group's key.
    #[error("block {block} cannot be executed without generation {generation} of the group's key")]
    NoKey {
        /// The block.
        block: BlockId,
        /// The first generation that is lacking.
        generation: Generation,
    },
    /// Only a later release can go on with the ledger. This one leaves its data as they are.
    #[error(transparent)]
    Revision(LaterRevision),
    /// Only the owner's node can create the group.
    #[error("only the owner's key can create the group")]
    NotOwner,
}

pub(crate) fn damaged(what: impl Into<String>) -> OpenError {
    OpenError::Damaged(what.into())
}
