//! The tests of whole networks. They share one executable, so that the generic world is compiled
//! once.

mod audit;
mod batches;
mod cft;
mod consortium;
mod crowding;
mod detached;
mod flow;
mod greed;
mod knobs;
mod leaders;
mod mutants;
mod names;
mod ordered;
mod overlap;
mod parallel;
mod raft_model;
mod raft_play;
mod raft_random;
mod raft_scenarios;
mod removal;
mod rest;
mod rules;
mod seeds;
mod set_back;
mod states;
mod treasons;

/// Whether the tests run in their long form, as in `make check-long`.
fn is_long() -> bool {
    std::env::var("QUORATE_TEST_FORM").as_deref() == Ok("long")
}

/// How many of `seeds` a test runs: all in the long form, otherwise a sixteenth.
fn share(seeds: u64) -> u64 {
    if is_long() { seeds } else { seeds.div_ceil(16) }
}
