//! Work that does not depend on the load: the nodes' background tasks and heartbeats, and the client's polling.

use quorate_replica::blocks::api::Input;
use quorate_replica::blocks::rest::Mark;
use quorate_replica::limits::HEARTBEAT_MS;

use super::MS;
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

    /// Sends a node's mark, without which no producer rests. The background work includes its cost.
    pub fn beat(&mut self, node: usize) {
        self.at(self.now + HEARTBEAT_MS * MS, EngineEvent::Beat { node });
        if !self.is_up(node) {
            return;
        }
        let now = self.clock();
        if let Some(mark) = self.nodes[node].heartbeat.beat(now) {
            for to in 0..self.nodes.len() {
                if to != node && self.nodes[node].links[to].up {
                    let arrival = self.now + self.conditions.travel_us(node, to);
                    self.at(arrival, EngineEvent::Mark { to, mark });
                }
            }
        }
        self.wake_for_marks(node);
    }

    /// Gives a node's heartbeat the mark of another.
    pub fn hear(&mut self, node: usize, mark: Mark) {
        let now = self.clock();
        self.nodes[node].heartbeat.hear(now, mark, |_| true);
        self.wake_for_marks(node);
    }

    fn wake_for_marks(&mut self, node: usize) {
        if self.nodes[node].heartbeat.wants_turn(self.clock()) {
            self.give(node, Input::Wake, 0);
        }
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
