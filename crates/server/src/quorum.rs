//! The paths that clients of quorum call.

pub mod announce;
pub mod config;
pub mod consensus;
pub mod content;
pub mod groups;
pub mod keystore;
pub mod ledger;
pub mod light;
pub mod network;
pub mod older_light;
pub mod producers;
pub mod pubqueue;
pub mod refused;
pub mod search;
pub mod watch;
