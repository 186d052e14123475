//! A node: configuration, keys, network, groups, HTTP.
//!
//! | module | what it does |
//! |---|---|
//! | [`config`] | merges defaults, file, environment and flags; later ones have precedence |
//! | [`keystore`] | stores keys encrypted |
//! | [`backup`] | one sealed file with everything that a node needs to be restored |
//! | [`archive`] | copies of the ledgers in a directory or an S3-compatible store |
//! | [`incident`] | the ring that records the turns of groups, and the files that are made from it |
//! | [`p2p`] | streams, gossip, discovery |
//! | [`verify`] | checks packets on a few threads |
//! | [`groups`] | runs each group and parallel chain on a thread of its own |
//! | [`node`] | starts everything, holds the groups, stops everything |
//! | `witness` | records the heads of groups in other groups, and looks for forks |
//! | [`post`] | which posts are JSON |
//! | `api` | HTTP |
//! | [`audit`] | records administrative acts |
//! | `private_file` | writes files that only the node's user may read |
//! | `page` | the dashboard at `/` |
//! | [`telemetry`] | logs and metrics |
//! | `bootstrap` | what differs in a bootstrap node |
//! | [`health`] | judges whether a group works on this node, and how many of its voters may still fail |
//! | [`waiting`] | reports what a group waits for while it makes no progress, and which members are missing |
//! | `budget` | bounds the bytes that are in transit to and from clients and peers |
//! | [`memory`] | how the process uses the system's memory |
//! | `resources` | measures disk and memory, and warns before the disk is full |
//! | [`release`] | the version of the program |
//! | [`clocks`] | compares the machine's clock with those of peers |
//! | [`open_files`] | how many files the process may have open |
mod api;
pub mod archive;
pub mod audit;
pub mod backup;
mod bootstrap;
mod budget;
pub mod clocks;
pub mod config;
pub mod dropped;
pub mod groups;
pub mod health;
pub mod incident;
pub mod keystore;
mod limits;
pub mod memory;
pub mod node;
pub mod open_files;
pub mod p2p;
mod page;
pub mod post;
mod private_file;
pub mod release;
mod resources;
pub mod stream;
pub mod telemetry;
pub mod verify;
pub mod waiting;
mod witness;

pub use api::token;
pub use node::{Node, NodeError, NodeKind};
