//! One member of one group, without threads, network and disk.
//!
//! [`Replica`] is deterministic: it takes the time, randomness and inputs, and returns a
//! [`quorate_consensus::core::Step`]. [`driver::Driver`] runs the loop that node and simulator
//! share: step, persist, release.
//!
//! | module | what it does |
//! |---|---|
//! | [`api`] | inputs, outputs, commands, status |
//! | [`wire`] | packets between members, their signatures and the pure function that checks them |
//! | [`pool`] | trxs waiting to be ordered; the outbox of own trxs |
//! | [`dropped`] | own trxs that have left the pool without a block, with the reasons |
//! | [`proposal`] | what a producer proposes in an epoch |
//! | [`executor`] | deterministic rules: which trxs of a decision are good, their order, what they write |
//! | [`block_maker`] | decision to block, votes to certificate |
//! | [`change`] | consensus change: owner's and participants' side, key generation |
//! | [`author`] | trxs of this node's member, made on any thread |
//! | [`catchup`] | fetching, verifying and serving certified blocks; skipping blockless epochs |
//! | [`query`] | reads of certified state and blocks |
//! | [`machine`], [`blocks`] | what the driver needs from a member, and how a replica provides it |
//! | [`driver`] | step, persist, release |
//! | [`incident`] | records the turns of a driver, and runs them again |
//! | [`parallel`] | the member of a parallel chain, which follows a main group |
//! | [`cft`] | the member of a signed Raft group: a driver of its own |
pub mod api;
pub mod author;
mod backlog;
pub mod block_maker;
pub mod blocks;
pub mod catchup;
pub mod cft;
pub mod change;
pub mod compact;
mod download;
pub mod driver;
pub mod dropped;
pub mod executor;
mod fields;
pub mod incident;
pub mod kv;
pub mod limits;
pub mod machine;
mod packing;
pub mod parallel;
pub mod pool;
pub mod proposal;
pub mod query;
mod replica;
#[cfg(any(test, feature = "mutants"))]
#[doc(hidden)]
pub mod testing;
pub mod wire;

pub use replica::{
    Assumed, AuditError, HistoryCheck, HistoryError, LastWord, OpenError, Replay, Replica,
    audit_state, genesis_note, genesis_of, returned,
};
