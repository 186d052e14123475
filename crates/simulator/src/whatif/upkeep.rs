//! Work that does not depend on the load: the nodes' background tasks and the client's polling.

use super::engine::{Engine, EngineEvent, Job, Threads};
use super::load::WATCH_US;

/// Interval at which the model charges a node's background work, in microseconds.
const UPKEEP_US: u64 = 50_000;
const SECOND_US: u64 = 1_000_000;

impl Engine {
    /// Queues a node's background work: gossip heartbeats, pings and timers.
    pub fn upkeep(&mut self, node: usize) {
        if self.is_up(node) {
            // The measured cost already includes the wake-ups.
            let (processor, pool) = self.place(node, Threads::Network);
            self.push_to(processor, pool, Job::Upkeep);
        }
        self.at(self.now + UPKEEP_US, EngineEvent::Upkeep { node });
    }

    /// The cost of one interval of background work, in ns.
    pub const fn upkeep_price(&self) -> u64 {
        self.costs.idle * UPKEEP_US / SECOND_US
    }

    /// Queues a poll for the head by the client on the nodes' machine.
    pub fn look(&mut self) {
        let pool = self.client_pool();
        self.push_to(0, pool, Job::Look);
        self.at(self.now + WATCH_US, EngineEvent::Look);
    }

    /// Queues the first node's answer to that poll.
    pub fn looked(&mut self) {
        let (processor, pool) = self.place(0, Threads::Api);
        self.push_to(processor, pool, Job::Looked);
    }
}
