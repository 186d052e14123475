//! One member of one group, without threads, network and disk.
//!
//! | module | what it does |
//! |---|---|
//! | [`blocks`] | the member of a `poa` or `bft` group |
//! | [`cft`] | the member of a `cft` group, with a driver of its own |
//! | [`parallel`] | the member of a parallel chain, which follows a main group |
//! | [`api`], [`kv`] | the types that their interfaces share, and those of key-value requests |
//! | [`executor`] | deterministic rules: which trxs of a decision are good, their order, what they write |
//! | [`link`] | what the network tells a member about the bytes that are under way |
//! | [`machine`] | what the driver needs from a member |
//! | [`driver`] | the loop that node and simulator share: step, persist, release |
//! | [`incident`] | records the turns of a driver, and runs them again |
pub mod api;
mod backlog;
pub mod blocks;
pub mod cft;
pub mod driver;
pub mod executor;
mod fields;
pub mod incident;
pub mod kv;
pub mod limits;
pub mod link;
pub mod machine;
mod packing;
pub mod parallel;
#[cfg(any(test, feature = "mutants"))]
#[doc(hidden)]
pub mod testing;
