//! Tests of the checkers: they must catch each deliberate bug.

mod cft;
mod modsmart;
mod parallel;
mod poa;
mod raft;
mod replica;
