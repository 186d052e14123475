//! A node: configuration, keys, network and groups. The crate `server` puts the HTTP API in front of it.
//!
//! | module | what it does |
//! |---|---|
//! | [`config`] | merges defaults, file, environment and flags; later ones have precedence |
//! | [`keystore`] | stores keys encrypted |
//! | [`backup`] | one sealed file with everything that a node needs to be restored |
//! | [`archive`] | copies of the ledgers in a directory or an S3-compatible store |
//! | [`incident`] | the ring that records the turns of groups, and the files that are made from it |
//! | [`verify`] | checks packets on a few threads |
//! | [`groups`] | runs each group and parallel chain on a thread of its own |
//! | [`kv`] | reads and writes the maps of a group |
//! | [`node`] | starts everything, holds the groups, stops everything |
//! | `witness` | records the heads of groups in other groups, and looks for forks |
//! | [`tokens`] | makes, checks and revokes access tokens |
//! | [`audit`] | records administrative acts |
//! | [`telemetry`] | logs and metrics |
//! | `bootstrap` | what differs in a bootstrap node |
//! | [`health`] | judges whether a group works on this node, and how many of its voters may still fail |
//! | [`waiting`] | reports what a group waits for while it makes no progress, and which members are missing |
//! | [`memory`] | how the process uses the system's memory |
//! | `resources` | measures disk and memory, and warns before the disk is full |
//! | [`release`] | the version of the program |
//! | [`open_files`] | how many files the process may have open |
pub mod archive;
pub mod audit;
pub mod backup;
mod bootstrap;
pub mod config;
pub mod dropped;
pub mod groups;
pub mod health;
pub mod incident;
pub mod keystore;
pub mod kv;
pub mod limits;
pub mod memory;
pub mod node;
pub mod open_files;
pub mod release;
pub mod resources;
pub mod stream;
pub mod telemetry;
pub mod tokens;
pub mod verify;
pub mod waiting;
pub mod witness;

pub use node::{Node, NodeError, NodeKind};
