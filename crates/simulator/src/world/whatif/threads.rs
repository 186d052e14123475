//! The threads of a node, and the jobs that take a trx or a packet from one to the next.

use std::rc::Rc;

use quorate_ledger::encoding::ids::TrxId;
use quorate_replica::api::Address;

use super::Scenario;
use super::members::{Event, PricedInput, TimedPacket, TimedWorld, Turn, at};
use super::processor::Processor;
use crate::world::WorldEvent;

/// Maximum number of verifier threads, as in the node.
const MAX_VERIFIERS: usize = 8;
/// Number of other syncs in progress when the table's `disk_sync_busy` is measured.
const BUSY_SYNCS: u64 = 3;
/// Interval of the nodes' background work, and at which a client on their machine polls the head, in microseconds. The
/// load benchmark polls as often.
pub(super) const TICK_US: u64 = 10_000;

/// A pool of a node's threads.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Threads {
    Network,
    Api,
    /// They verify all packets but those with trxs.
    Verifiers,
    /// They verify trxs, and leave a core to the others.
    TrxVerifiers,
    Group,
    /// The clients, if they share the nodes' machine. Only the first node has this thread.
    Client,
}

const POOLS: [Threads; 6] = [
    Threads::Network,
    Threads::Api,
    Threads::Verifiers,
    Threads::TrxVerifiers,
    Threads::Group,
    Threads::Client,
];

impl Threads {
    pub fn width(self, cores: usize) -> usize {
        match self {
            Self::Verifiers => cores.min(MAX_VERIFIERS),
            Self::TrxVerifiers => (cores.min(MAX_VERIFIERS) - 1).max(1),
            Self::Network | Self::Api | Self::Group | Self::Client => 1,
        }
    }
}

/// What happens when a thread has spent the time of a job.
pub(super) enum Job {
    /// Nothing.
    Idle,
    /// A client's request reaches the API.
    Request(TrxId),
    /// The packets of a turn go on their lines.
    Send(Vec<(Address, Rc<TimedPacket>)>),
    /// A packet of this node goes to the verifiers.
    Receive(usize, Rc<TimedPacket>),
    /// The replica gets an input.
    Give(Box<PricedInput>),
    /// The turn waits for the disk.
    Sync(Box<Turn>),
}

/// A job of one life of a node.
pub(super) struct Task {
    node: usize,
    life: u64,
    job: Job,
}

/// One processor for all nodes, or one for each.
pub(super) fn processors(scenario: &Scenario) -> Vec<Processor<Task>> {
    let Scenario { nodes, cores, .. } = *scenario;
    let (machines, nodes_of_each) =
        if scenario.conditions.one_machine { (1, nodes) } else { (nodes, 1) };
    let widths = || (0..nodes_of_each).flat_map(|_| POOLS.map(|pool| pool.width(cores)));
    (0..machines).map(|_| Processor::new(cores, scenario.costs.crowded_percent, widths())).collect()
}

impl TimedWorld {
    /// Gives a node's threads a job of `cost` ns, and the cost of waking them if they sleep.
    pub(super) fn work(&mut self, node: usize, threads: Threads, cost: u64, job: Job) {
        let costs = &self.play.scenario.costs;
        let wake = match (threads, &job) {
            // The table's entries for background work include the wake-ups.
            (_, Job::Idle) => 0,
            (Threads::Network, Job::Send(packets))
                if packets.iter().any(|(_, packet)| self.is_gossip(packet)) =>
            {
                costs.runtime_wake + costs.gossip_wake
            }
            (Threads::Network, _) => costs.runtime_wake,
            (Threads::Api, _) => costs.api_alone,
            (Threads::Client, _) => costs.client_alone,
            (Threads::Verifiers | Threads::TrxVerifiers | Threads::Group, _) => {
                costs.thread_wake + costs.thread_alone
            }
        };
        let (processor, place) = match (self.play.scenario.conditions.one_machine, threads) {
            (true, Threads::Client) => (0, 0),
            (true, _) => (0, node),
            (false, _) => (node, 0),
        };
        let pool = place * POOLS.len() + threads as usize;
        let task = Task { node, life: self.nodes[node].life, job };
        self.play.processors[processor].push(self.now, pool, (cost, wake), task);
        self.set_alarm(processor);
    }

    fn set_alarm(&mut self, processor: usize) {
        if let Some(time) = self.play.processors[processor].new_alarm() {
            self.at(time, WorldEvent::Play(Event::JobsEnd { processor }));
        }
    }

    /// Carries out what follows from the jobs that a processor has finished.
    pub(super) fn end_jobs(&mut self, processor: usize) {
        for Task { node, life, job } in self.play.processors[processor].take_finished(self.now) {
            let has_crashed = self.nodes[node].life != life || !self.is_up(node);
            match job {
                // The world must hear of each turn's end, or the member would never take another.
                Job::Sync(turn) => {
                    let until = self.now + turn.effort.disk.syncs * self.sync_ns() / 1_000;
                    self.end_turn(at(node), life, turn, until);
                }
                _ if has_crashed => {}
                Job::Idle => {}
                Job::Request(id) => self.serve(node, id),
                Job::Send(packets) => {
                    packets.iter().for_each(|(to, packet)| self.put(at(node), to, packet));
                }
                Job::Receive(from, packet) => self.verify(from, node, &packet),
                Job::Give(input) => self.give(at(node), *input),
            }
        }
        self.set_alarm(processor);
    }

    /// How long a sync takes now. Nodes on one machine share its disk.
    fn sync_ns(&self) -> u64 {
        let Scenario { costs, conditions, .. } = &self.play.scenario;
        let syncing = self.places().filter(|place| self.seat(*place).busy_until > self.now);
        let others = if conditions.one_machine { syncing.count() as u64 } else { 0 };
        costs.disk_sync + costs.disk_sync_busy.saturating_sub(costs.disk_sync) * others / BUSY_SYNCS
    }

    /// Charges the work that does not depend on the load: pings, timers, and the polls of posting clients on the machine.
    pub(super) fn tick(&mut self) {
        self.at(self.now + TICK_US, WorldEvent::Play(Event::Tick));
        let Scenario { costs, conditions, consortium, .. } = &self.play.scenario;
        let upkeep = costs.idle * TICK_US / 1_000_000;
        if conditions.one_machine && !consortium {
            let (asking, answering) = (costs.client_look, costs.api_look);
            self.work(0, Threads::Client, asking, Job::Idle);
            self.work(0, Threads::Api, answering, Job::Idle);
        }
        for node in 0..self.nodes.len() {
            if self.is_up(node) {
                self.work(node, Threads::Network, upkeep, Job::Idle);
            }
        }
    }

    /// The core time that all pools of these kinds have used so far, in ns.
    pub(super) fn core_time(&self, kinds: &[Threads]) -> u64 {
        let pools = self.play.processors.iter().flat_map(Processor::used).zip(POOLS.iter().cycle());
        pools.filter(|(_, kind)| kinds.contains(kind)).map(|(used, _)| used).sum()
    }
}
