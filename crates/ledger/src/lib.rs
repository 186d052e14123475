//! What is written and how anyone checks it. No I/O, no clock, no randomness of its own.
//!
//! The crate has floors. Each imports only those that the table lists before it.
//!
//! | floor | what it holds |
//! |---|---|
//! | [`mutants`] | deliberate bugs, to check the simulator's checkers |
//! | [`encoding`] | identifiers, limits, the table of formats, canonical bytes, JSON, protobuf, Merkle trees |
//! | [`chain`] | transactions, blocks, certificates, views, and the texts that name a group |
//! | [`state`] | named maps, write sets, and the Merkle tree over a state |
//! | [`parallel`] | chains that nodes derive from a group's ledger |
//! | [`governance`] | owners, members, proposals, keys, committees, and what accounts pay |
//! | [`service`] | the ledger of a `cft` group |
//! | [`proofs`] | the files that prove blocks, transactions, values and forks to others, and their checks |
//!
//! Modules named `legacy` have what only block formats 1 to 4 need. A reader of the main path can skip them.

// What tests and examples share names this crate from outside.
#[cfg(test)]
extern crate self as quorate_ledger;

pub mod chain;
pub mod encoding;
pub mod governance;
pub mod mutants;
pub mod parallel;
pub mod proofs;
pub mod service;
pub mod state;

#[cfg(test)]
mod forged;

// The paths that the manual gives. They are for other people's programs: this workspace names an item by its layer.

/// The stable path of [`encoding::format::Format`].
pub mod format {
    pub use crate::encoding::format::Format;
}

/// The stable path of [`chain::group::Encryption`].
pub mod group {
    pub use crate::chain::group::Encryption;
}

/// The stable path of [`chain::view::Protocol`].
pub mod view {
    pub use crate::chain::view::Protocol;
}
