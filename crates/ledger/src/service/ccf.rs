//! CCF's formats, byte for byte. `cft` groups keep their ledgers in them, so that third-party tools
//! can read those. `docs/spec/cft.md` describes them.
//!
//! | module | what it holds |
//! |---|---|
//! | [`secret`] | the ledger secret: encrypts private maps, makes commit evidence |
//! | [`entry`] | transactions as entries, and the digest of an entry in the tree |
//! | [`tree`] | the Merkle tree over all entries |
//! | [`maps`] | names and rows of the built-in maps |
//! | [`signature`] | signature transactions, and the signing interface [`signature::Notary`] |
//! | [`notary`] | the notary of a real node: EC keys and certificates |
//! | [`receipt`] | builds and verifies receipts, as JSON and as COSE |
//! | [`snapshot`] | the state after a signature, as a file that can be verified offline |
//! | [`files`] | names and layout of ledger and snapshot files |
//! | [`validate`] | checks a whole ledger, entry by entry |
//!
//! Nothing here reads a clock, draws randomness or does I/O. Malformed input causes a typed error,
//! never a panic.
pub mod entry;
pub mod files;
pub mod maps;
pub mod notary;
pub mod receipt;
pub mod secret;
pub mod signature;
pub mod snapshot;
pub mod tree;
pub mod validate;

#[cfg(test)]
pub(crate) mod test_support;

pub use entry::{EntryError, Flags, Head, Transaction};
pub use maps::NodeId;
pub use notary::NodeNotary;
pub use receipt::{Covering, Receipt};
pub use secret::LedgerSecret;
pub use signature::{Notary, Signed};
pub use snapshot::Snapshot;
pub use tree::Tree;
pub use validate::Validator;

pub use crate::encoding::txid::TxId;
