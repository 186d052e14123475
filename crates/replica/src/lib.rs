//! One member of one group, without threads, network and disk.
//!
//! A module imports only from the rows below its own. The three machines never import each other.
//!
//! | module | what it does |
//! |---|---|
//! | [`replay()`] | runs the recorded turns of any machine again |
//! | [`blocks`], [`cft`], [`parallel`] | the machines: the member of a `poa` or `bft` group, of a `cft` group, and of a parallel chain |
//! | [`driver`] | the loop that node and simulator share: step, persist, release. `cft` has a driver of its own |
//! | [`machine`] | what the driver needs from a member |
//! | [`incident`] | records the turns of a driver |
//! | [`main_group`] | what a parallel chain reads of its main group |
//! | [`detached`] | decides which detached values a node fetches, keeps, destroys and confirms |
//! | [`executor`] | deterministic rules: which trxs of a decision are good, their order, what they write |
//! | [`kv`] | key-value requests: their types, their checks and their execution |
//! | [`link`] | what the network tells a member about the bytes that are under way |
//! | [`api`], [`limits`] | the types and the limits that the machines share |
pub mod api;
mod backlog;
pub mod blocks;
pub mod cft;
pub mod detached;
pub mod driver;
pub mod executor;
mod fields;
pub mod incident;
pub mod kv;
pub mod limits;
pub mod link;
pub mod machine;
pub mod main_group;
mod packing;
pub mod parallel;
mod replay;
#[cfg(any(test, feature = "mutants"))]
#[doc(hidden)]
pub mod testing;

pub use replay::replay;
