//! The network, clock, disks, keys and models that the tests of the protocols and the simulator share.
//! Time is virtual, and a seed determines everything. A node never uses this crate.
//!
//! The unit tests of `quorate-consensus` are compiled into a second copy of that crate, whose types
//! differ from those used here. So its tests that need a network are in `crates/consensus/tests`.

pub mod cluster;
pub mod journal;
pub mod keyed;
pub mod modsmart;
pub mod network;
pub mod notary;
pub mod queue;
pub mod raft;
pub mod signatures;

use quorate_consensus::core::{Env, Time};
use rand_chacha::ChaCha20Rng;
use rand_core::SeedableRng as _;

/// The environment of a step, with a random generator that `seed` determines.
#[must_use]
pub fn env(seed: u64, now: Time) -> Env {
    Env { now, rng: ChaCha20Rng::seed_from_u64(seed) }
}

/// Implements `Deref` and `DerefMut` from a suite's own type to the [`network::Network`] or
/// [`cluster::Cluster`] in one of its fields, so that a test controls both through one value.
#[macro_export]
macro_rules! deref_to {
    ($suite:ident $(<$generic:ident: $bound:path>)?, $field:ident: $target:ty) => {
        impl$(<$generic: $bound>)? std::ops::Deref for $suite$(<$generic>)? {
            type Target = $target;

            fn deref(&self) -> &Self::Target {
                &self.$field
            }
        }

        impl$(<$generic: $bound>)? std::ops::DerefMut for $suite$(<$generic>)? {
            fn deref_mut(&mut self) -> &mut Self::Target {
                &mut self.$field
            }
        }
    };
}
