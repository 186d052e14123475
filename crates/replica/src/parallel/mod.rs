//! A member of a parallel chain: it follows the main group's ledger, makes the blocks of its chain, and commits their
//! outcomes to the main group.
//!
//! | module | what it does |
//! |---|---|
//! | [`block`] | a block of the chain, and how it is executed |
//! | [`chain`] | the end of the chain: keeps the blocks that the main group can still take back, with what undoes them |
//! | [`commits`] | decides which outcomes are committed next, and when |
//! | [`member`] | one turn: read the main group's ledger, execute, commit |
//! | [`rules`] | judges the writes by the rules for values |
//!
//! Like all replicas it is deterministic: its caller provides the time and the main group's ledger.

pub mod block;
pub mod chain;
pub mod commits;
mod failed;
pub mod member;
pub mod rules;

use quorate_ledger::parallel::derive::MainBlock;

pub use self::member::{ChainDriver, ChainLedger, Config, Output};

/// Changes all values that main blocks write to parallel chains. Tests and demonstrations use this
/// to make a faulty member.
pub fn falsify(blocks: &mut [MainBlock]) {
    let parts = blocks.iter_mut().flat_map(|block| &mut block.trxs).flat_map(|trx| &mut trx.parts);
    let writes = parts.filter_map(|part| part.writes.as_mut());
    writes.flat_map(|writes| &mut writes.entries).for_each(|write| write.value.push(b'?'));
}
