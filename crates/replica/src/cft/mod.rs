//! One member of one `cft` group, without threads, network and disk.
//!
//! The leader executes each transaction against its state, makes one entry of the ledger of its
//! writes, and appends it. Followers receive entries, decode them and apply the writes.
//! `docs/spec/cft.md` explains more.
//!
//! | module | what it does |
//! |---|---|
//! | [`api`] | inputs, outputs, commands, queries: the whole interface |
//! | [`wire`] | packets between nodes |
//! | [`keys`] | what a member needs keys for |
//! | `kv`, `execute` | committed state and the writes after it; which of them a request reads |
//! | `effort` | how much a turn may compute for requests |
//! | `chain` | entries, Merkle tree, chunks, and what is not signed yet |
//! | `nodes` | the nodes' rows in the ledger, and what they mean to the protocol |
//! | `waits`, `forward` | callers that wait for a commit, or for the leader |
//! | `parallel` | parallel chains of the group |
//! | `locks` | keys whose writes wait for a chain |
//! | `revision` | the group's revision, and its upgrade |
//! | [`history`] | examines entries that a resumed member has not executed |
//! | `joining` | a node that asks to join, before its admission |
//! | `download` | fetches a snapshot |
//! | [`govern`] | the owners, and their proposals |
//! | [`heirs`] | the keys that own the group after its first node has retired |
//! | [`rules`] | the rules for values, which the leader applies |
//! | [`member`] | the state machine of one turn |
//! | [`driver`] | step, persist, release |
//! | `settings` | what an operator can set |
//! | [`limits`] | all limits |
pub mod api;
mod chain;
mod download;
pub mod driver;
mod effort;
mod execute;
mod filed;
mod forward;
pub mod govern;
pub mod heirs;
pub mod history;
mod joining;
pub mod keys;
mod kv;
pub mod limits;
mod locks;
pub mod member;
mod nodes;
mod parallel;
mod replaced;
mod revision;
pub mod rules;
mod settings;
mod signed;
mod waits;
pub mod wire;

pub use driver::{CftDriver, CftLedger, CftTurnOutput, DeferredWork, OpenError, Sender};
pub use filed::filed_entries;

#[cfg(test)]
mod tests;
