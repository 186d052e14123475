//! The phases of a prediction (set-up, warm-up, measurement, crashes), and the figures that they give.

use quorate_ledger::governance;
use quorate_replica::api::Ticket;
use quorate_replica::blocks::api::Input;

use super::load::Load;
use super::members::{TimedWorld, at};
use super::threads::Threads;
use super::{CrashImpact, Demand, Prediction, STUCK_S, Scenario, ThreadUsage, WhatIfError, stage};
use crate::faults::{DiskDamage, Outage};
use crate::world::MS;

const SECOND: u64 = 1_000 * MS;
/// Time before the set-up, in ms, in which the nodes exchange their first messages.
const QUIET_MS: u64 = 300;
/// Shortest warm-up, in ms. `bft` makes its first blocks while the nodes still take in the clients' first trxs.
const WARM_UP_MS: u64 = 1_000;
/// Minimum downtime of a crashed node, in ms, as in the load benchmark.
const DOWN_MS: u64 = 3_000;
/// Number of crashes, spread over a block interval, whose results are averaged.
const CRASHES: u64 = 4;
/// The kinds of threads in a prediction.
const KINDS: [(&str, &[Threads]); 5] = [
    ("network", &[Threads::Network]),
    ("API", &[Threads::Api]),
    ("verifying", &[Threads::Verifiers, Threads::TrxVerifiers]),
    ("group", &[Threads::Group]),
    ("client", &[Threads::Client]),
];

type Result<T> = std::result::Result<T, WhatIfError>;
type Progress<'a> = &'a mut dyn FnMut(usize);

/// The counters at the start or end of the measurement.
struct Counters {
    now: u64,
    blocks: usize,
    /// The bytes that each node has sent.
    sent: Vec<u64>,
    handed: u64,
    /// Nanoseconds of core time, in the order of [`KINDS`].
    used: [u64; KINDS.len()],
}

impl TimedWorld {
    /// Runs all phases.
    pub(super) fn predict(mut self, progress: Progress<'_>) -> Result<Prediction> {
        let Scenario { warm_up, blocks, crash, .. } = self.play.scenario;
        let load = self.set_up()?;
        self.begin_load(load);
        self.pass(WARM_UP_MS * MS)?;
        // The measurement begins and ends with a block.
        let warm = warm_up.max(self.play.blocks.len() + 1);
        self.await_blocks(warm, &mut |count| progress(count.min(warm_up)))?;
        let (began, clients) = (self.counters(), self.clients());
        (clients.latencies, clients.refused) = (Vec::new(), 0);
        let mut progress = |count: usize| progress(count - began.blocks + warm_up);
        self.await_blocks(began.blocks + blocks, &mut progress)?;
        let mut prediction = self.figures_since(&began);
        if crash {
            prediction.recovery = Some(self.crashes(prediction.block_ms as u64, &mut progress)?);
        }
        Ok(prediction)
    }

    /// Founds the consortium, if the scenario has one, and returns the load for the group.
    fn set_up(&mut self) -> Result<Load> {
        let Scenario { consortium, trx_bytes, seed, .. } = self.play.scenario;
        self.pass(QUIET_MS * MS)?;
        if !consortium {
            return Ok(Load::posts(&self.play.stage.descriptor, trx_bytes, seed));
        }
        let keys = self.nodes.iter().map(|node| (node.member.public(), node.encrypt.public()));
        for acts in stage::founding(&keys.collect::<Vec<_>>()) {
            let (blocks, owner) = (self.play.blocks.len(), &mut self.nodes[0]);
            let seat = &mut owner.seats[0];
            let driver = seat.member.as_ref().expect("the owner's node runs");
            let command = stage::propose(driver, &owner.member, acts, &mut seat.env);
            self.give(at(0), (Input::Command(Ticket(0), command), 0));
            self.await_state(|world| world.play.blocks.len() > blocks && world.is_settled())?;
        }
        let state = self.driver(0).replica().state();
        assert!(
            state.is_some_and(|state| governance::is_closed(state)),
            "the proposals have passed"
        );
        Ok(Load::puts(&self.play.stage.descriptor, trx_bytes, seed))
    }

    /// Whether all nodes have the last block, and no trx waits.
    fn is_settled(&self) -> bool {
        let (head, _) = self.play.ledger.head();
        self.places().all(|place| self.seat(place).record.head == head)
            && (0..self.nodes.len()).all(|node| self.driver(node).status().pool == 0)
    }

    fn holds(&mut self) -> Result<()> {
        self.violation.take().map_or(Ok(()), |found| {
            Err(WhatIfError::Violation { property: found.property, detail: found.detail })
        })
    }

    /// Lets so many microseconds pass.
    pub(super) fn pass(&mut self, us: u64) -> Result<()> {
        self.run_until(self.now + us, |_| false);
        self.holds()
    }

    /// Runs until `done` holds.
    fn await_state(&mut self, done: impl Fn(&Self) -> bool) -> Result<()> {
        let is_done = self.run_until(self.now + STUCK_S * SECOND, |world| done(world));
        self.holds()?;
        let (nodes, blocks) = (self.nodes.len(), self.play.blocks.len());
        if is_done { Ok(()) } else { Err(WhatIfError::Stuck { nodes, blocks }) }
    }

    /// Runs until the load has `count` blocks.
    fn await_blocks(&mut self, count: usize, progress: Progress<'_>) -> Result<()> {
        while self.play.blocks.len() < count {
            let before = self.play.blocks.len();
            self.await_state(|world| world.play.blocks.len() > before)?;
            progress(self.play.blocks.len());
        }
        Ok(())
    }

    fn counters(&self) -> Counters {
        Counters {
            now: self.now,
            blocks: self.play.blocks.len(),
            sent: self.nodes.iter().map(|node| node.line.sent).collect(),
            handed: self.nodes.iter().map(|node| node.line.handed).sum(),
            used: KINDS.map(|(_, pools)| self.core_time(pools)),
        }
    }

    fn figures_since(&mut self, began: &Counters) -> Prediction {
        let Scenario { nodes, cores, demand, .. } = self.play.scenario;
        let end = self.counters();
        let us = (end.now - began.now).max(1) as f64;
        let blocks = end.blocks - began.blocks;
        let trxs: usize = self.play.blocks[began.blocks..].iter().map(|(_, trxs, _)| trxs).sum();
        let bytes: usize = self.play.blocks[began.blocks..].iter().map(|(.., bytes)| bytes).sum();
        let mbit = |bytes: u64| bytes as f64 * 8.0 / us;
        let sent = || end.sent.iter().zip(&began.sent).map(|(to, from)| to - from);
        // In percent of one core.
        let used = |kind: usize| (end.used[kind] - began.used[kind]) as f64 / 10.0 / us;
        let usage = |(place, (kind, pools)): (usize, &(&'static str, &[Threads]))| {
            let owners = if pools.contains(&Threads::Client) { 1 } else { nodes };
            ThreadUsage { kind, percent: round(used(place) / owners as f64) }
        };
        let all_cores = cores as f64 * self.play.processors.len() as f64;
        let clients = self.clients();
        clients.latencies.sort_unstable();
        let latency = |share: f64| {
            let place = (clients.latencies.len().saturating_sub(1) as f64 * share).round() as usize;
            clients.latencies.get(place).map_or(0.0, |us| round(*us as f64 / 1e3))
        };
        let (under_way, rate) = match demand {
            Demand::UnderWay(count) => (Some(count), None),
            Demand::Rate(rate) => (None, Some(rate)),
        };
        Prediction {
            nodes,
            tolerated: (nodes - 1) / 3,
            under_way,
            rate,
            blocks,
            seconds: round(us / 1e6),
            trx_per_second: round(trxs as f64 / us * 1e6),
            trx_per_block: round(trxs as f64 / blocks as f64),
            block_bytes: bytes / blocks,
            block_ms: round(us / 1e3 / blocks as f64),
            latency_p50_ms: latency(0.50),
            latency_p99_ms: latency(0.99),
            sent_mbit: round(mbit(sent().sum()) / nodes as f64),
            sent_mbit_most: round(mbit(sent().max().unwrap_or(0))),
            handed_mbit: round(mbit(end.handed - began.handed) / nodes as f64),
            busy_percent: round((0..KINDS.len()).map(used).sum::<f64>() / all_cores),
            threads: KINDS.iter().enumerate().map(usage).collect(),
            refused: clients.refused,
            recovery: None,
        }
    }

    /// Crashes a node at several points of the block interval and averages the results, because the point determines
    /// what the node misses.
    fn crashes(&mut self, block_ms: u64, progress: Progress<'_>) -> Result<CrashImpact> {
        let mut sums = [0; 3];
        for phase in 0..CRASHES {
            // Wait two blocks, so that the restarted node takes part again.
            self.await_blocks(self.play.blocks.len() + 2, progress)?;
            self.pass(block_ms * MS * (2 * phase + 1) / (2 * CRASHES))?;
            let times = self.crash_once(DOWN_MS.max(2 * block_ms))?;
            sums.iter_mut().zip(times).for_each(|(sum, us)| *sum += us);
        }
        let [down_ms, gap_ms, catch_up_ms] = sums.map(|us| round(us as f64 / 1e3 / CRASHES as f64));
        Ok(CrashImpact { down_ms, gap_ms, catch_up_ms })
    }

    /// Crashes the leader, or else the last node. Returns the times of [`CrashImpact`] in microseconds.
    fn crash_once(&mut self, off_ms: u64) -> Result<[u64; 3]> {
        let leaderships =
            (0..self.nodes.len()).filter_map(|node| self.driver(node).status().leadership);
        let latest = leaderships.max_by_key(|led| led.regency);
        let victim = latest.map_or(self.nodes.len() - 1, |led| led.leader.get());
        let (crashed, blocks, costs) =
            (self.now, self.play.blocks.len(), &self.play.scenario.costs);
        let start_ms = (costs.start + costs.start_trx * self.play.ledger.trxs() as u64) / 1_000_000;
        let back_after_ms = off_ms + start_ms;
        self.crash(victim, Outage { fuse: None, back_after_ms, harm: DiskDamage::None });
        self.pass(back_after_ms * MS)?;
        let (back, (head, _)) = (self.now, self.play.ledger.head());
        self.await_state(|world| world.seat(at(victim)).record.head >= head)?;
        let caught_up = self.next_poll();
        // The node may be back before the others have made a block.
        self.await_blocks(blocks + 1, &mut |_| {})?;
        let made = self.play.blocks[blocks..].iter().map(|(time, ..)| *time);
        let moments: Vec<u64> = [crashed].into_iter().chain(made).chain([self.now]).collect();
        let gap = moments.windows(2).map(|pair| pair[1] - pair[0]).max().unwrap_or(0);
        Ok([back - crashed, gap, caught_up - back])
    }
}

/// Rounds to two decimal places. The model is no more precise.
fn round(value: f64) -> f64 {
    (value * 100.0).round() / 100.0
}
