//! Byzantine member that runs on two machines with the same keys and data, like a restored backup
//! next to its original. Each twin follows the protocol, and the routing of packets makes them
//! diverge.

use std::collections::BTreeSet;

use rand::RngExt;
use rand_chacha::ChaCha8Rng;

/// How the network routes packets between the twins and the other nodes.
#[derive(Clone, PartialEq, Eq, Debug)]
enum TwinRouting {
    /// These nodes reach only the second twin, and the others only the first.
    Parted(BTreeSet<usize>),
    /// All nodes reach both twins.
    Shared,
    /// Each packet to or from a twin is delivered with probability one half.
    Mixed,
}

/// A pair of machines.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Twins {
    first: usize,
    second: usize,
    company: TwinRouting,
}

impl Twins {
    /// The machine `first` and its copy `second`, in a world of `nodes` others.
    pub fn new(rng: &mut ChaCha8Rng, first: usize, second: usize, nodes: usize) -> Self {
        let company = match rng.random_range(0..4) {
            0 => TwinRouting::Shared,
            1 => TwinRouting::Mixed,
            _ => TwinRouting::Parted((0..nodes).filter(|_| rng.random_bool(0.5)).collect()),
        };
        Self { first, second, company }
    }

    /// Whether the routing of the twins drops a packet from `from` to `to`.
    pub fn miss(&self, rng: &mut ChaCha8Rng, from: usize, to: usize) -> bool {
        let twin = |node| node == self.first || node == self.second;
        let (twin, other) = match (twin(from), twin(to)) {
            (false, false) => return false,
            // The twins never reach each other.
            (true, true) => return true,
            (true, false) => (from, to),
            (false, true) => (to, from),
        };
        match &self.company {
            TwinRouting::Parted(side) => side.contains(&other) != (twin == self.second),
            TwinRouting::Shared => false,
            TwinRouting::Mixed => rng.random_bool(0.5),
        }
    }
}
