//! Byzantine member that restarts often and forgets its votes each time. It keeps its keys and its
//! ledger, and its store does not report the loss.

use quorate_consensus::core::{Recovered, Topic};
use rand::RngExt;
use rand_chacha::ChaCha8Rng;

/// Chance that it restarts at each tick of the traitors' timer.
const RESTART: f64 = 0.05;

/// Removes the member's votes and its epoch from the recovered state.
pub fn forget(recovered: &mut Recovered) {
    recovered.notes.retain(|(topic, key, _)| match topic {
        Topic::Vote => false,
        Topic::Group => key != b"epoch",
        Topic::Pool | Topic::Change => true,
    });
    recovered.amnesia = false;
}

/// Draws whether the member restarts now. If so, returns its downtime in ms.
pub fn restarts(rng: &mut ChaCha8Rng) -> Option<u64> {
    rng.random_bool(RESTART).then(|| rng.random_range(20..600))
}
