//! What `cft` groups add to CCF's formats, which are in [`crate::ccf`].
//!
//! | module | what it holds |
//! |---|---|
//! | [`request`] | the bytes of a write, whose digest ties an entry to its request |
//! | [`root`] | signed roots outside the ledger, and when two of them contradict each other |
//! | [`stamp`] | when a transaction was appended, and for whom |
pub mod request;
pub mod root;
pub mod stamp;
