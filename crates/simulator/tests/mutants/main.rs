//! Mutation tests: the checkers must catch every deliberate bug.

mod cft;
mod modsmart;
mod parallel;
#[path = "../parallel.rs"]
mod parallel_scenarios;
mod poa;
mod raft;
#[path = "../raft_play/mod.rs"]
mod raft_play;
mod replica;
