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

// The paths that the manuals of earlier releases give, and those of the arguments of `proofs::Trust`. They are for
// other people's programs: this workspace names an item by its floor.

/// The stable path of [`chain::anchor::Anchor`].
pub mod anchor {
    pub use crate::chain::anchor::Anchor;
}

/// The stable path of [`service::ccf::Validator`].
pub mod ccf {
    pub use crate::service::ccf::Validator;
}

/// The stable path of [`encoding::format::Format`].
pub mod format {
    pub use crate::encoding::format::Format;
}

/// The stable path of [`chain::group::Encryption`] and [`chain::group::GroupDescriptor`].
pub mod group {
    pub use crate::chain::group::{Encryption, GroupDescriptor};
}

/// The stable path of [`chain::seed::Seed`].
pub mod seed {
    pub use crate::chain::seed::Seed;
}

/// The stable path of [`proofs::tlog::WitnessPolicy`].
pub mod tlog {
    pub use crate::proofs::tlog::WitnessPolicy;
}

/// The stable path of [`chain::view::Protocol`].
pub mod view {
    pub use crate::chain::view::Protocol;
}
