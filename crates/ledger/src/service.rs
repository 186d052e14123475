//! The ledger of a `cft` group, which is a key-value service with a log of entries in place of blocks.
//!
//! | module | what it holds |
//! |---|---|
//! | [`ccf`] | CCF's formats: entries, Merkle tree, signatures, receipts. The other modules add to them |
//! | [`request`] | the bytes of a write, whose digest ties an entry to its request |
//! | [`root`] | signed roots outside the ledger, and when two of them contradict each other |
//! | [`stamp`] | when a transaction was appended, and for whom |
pub mod ccf;
pub mod request;
pub mod root;
pub mod stamp;
