//! The tests of whole networks. They share one executable, so that the generic world is compiled
//! once.

mod cft;
mod knobs;
mod parallel;
mod raft_model;
mod raft_play;
mod raft_random;
mod raft_scenarios;
mod removal;
mod seeds;
mod set_back;
mod treasons;

/// The number of seeds to run: `seeds`, or half as many in the short form of the tests, which CI
/// runs.
fn share(seeds: u64) -> u64 {
    let short = std::env::var("QUORATE_TEST_FORM").as_deref() == Ok("short");
    if short { seeds.div_ceil(2) } else { seeds }
}
