//! Runs replicas in the world, and gives their turns and packets to the threads that spend time on them.
//!
//! Of the properties it checks only that all nodes have one ledger, because the others cost more than the ordering.

use std::rc::Rc;
use std::sync::Arc;

use quorate_consensus::core::Env;
use quorate_consensus::footprint::Footprint;
use quorate_crypto::hash::Digest;
use quorate_ledger::chain::view::View;
use quorate_ledger::encoding::codec::Canonical as _;
use quorate_ledger::encoding::ids::BlockId;
use quorate_ledger::governance::audience::{Audience, Credential};
use quorate_replica::api::{Address, PeerRef};
use quorate_replica::blocks::TurnOutput;
use quorate_replica::blocks::api::{Input, Notice, Output};
use quorate_replica::blocks::rest::{Heartbeat, Mark};
use quorate_replica::blocks::wire::{self, Inbound, VerifyContext};
use quorate_replica::limits::HEARTBEAT_MS;
use quorate_replica::link::LinkLoad;
use quorate_testbed::keyed::Work;

use super::load::{ClientEvent, Clients};
use super::prices::{Effort, Prices, counted};
use super::processor::Processor;
use super::stage::{Driver, Stage};
use super::threads::{self, Job, Task, Threads};
use super::{Message, Scenario};
use crate::disk::IoCounters;
use crate::properties::LedgerChecker;
use crate::world::network::Packet;
use crate::world::play::{SimulatedProtocol, StartResult};
use crate::world::{MS, MemberId, Plan, World, WorldEvent, peer};

/// Round trips until a restarted node has its link to another. One finds the address. The others cover TCP, Noise, the
/// gossip stream that names the group, and the packet stream up to its first byte.
const LINK_TRIPS: u64 = 6;

/// A world whose members need processor time.
pub(super) type TimedWorld = World<Timed>;
/// An input, and the nanoseconds that the group's thread needs to read it.
pub(super) type PricedInput = (Input<Message>, u64);
/// A packet. Its receivers share the result of its verification, and the count of its signatures.
pub(super) type TimedPacket = Packet<(Inbound<Message>, Work)>;

/// The simulator's state for a prediction. It has one group, of which all nodes are producers.
pub(super) struct Timed {
    pub scenario: Scenario,
    pub prices: Prices,
    pub stage: Stage,
    pub processors: Vec<Processor<Task>>,
    /// `None` until the group is set up.
    pub clients: Option<Clients>,
    pub ledger: LedgerChecker,
    /// For each block since the load began: when it became final on the first node that has it, its items and its bytes.
    pub blocks: Vec<(u64, usize, usize)>,
}

pub(super) enum Event {
    JobsEnd {
        processor: usize,
    },
    /// Background work is due.
    Tick,
    /// The producers send their marks, without which none of `poa` rests. The background work includes their cost.
    Heartbeat,
    Mark {
        to: usize,
        mark: Mark,
    },
    Client(ClientEvent),
}

/// The result of a turn.
pub(super) struct Turn {
    output: TurnOutput,
    /// The price of its inputs, in ns.
    inputs: u64,
    pub effort: Effort,
}

/// What a node keeps beside its replica.
#[derive(Default)]
pub(super) struct Host {
    /// The last block that it has reported as final.
    pub head: BlockId,
    views: Vec<Arc<View>>,
    heartbeat: Heartbeat,
    /// When it has last started after a crash.
    restarted: Option<u64>,
}

pub(super) const fn at(node: usize) -> MemberId {
    MemberId { node, group: 0 }
}

impl SimulatedProtocol for Timed {
    type Member = Driver;
    type Input = PricedInput;
    type TurnOutput = Turn;
    type Event = Event;
    type PacketCache = (Inbound<Message>, Work);
    type MemberData = Host;
    type Health = ();

    fn wake() -> PricedInput {
        (Input::Wake, 0)
    }

    fn connected(peer: PeerRef) -> PricedInput {
        (Input::Connected(peer), 0)
    }

    fn links(loads: Vec<LinkLoad>) -> Option<PricedInput> {
        Some((Input::Links(loads), 0))
    }

    fn turn(driver: &mut Driver, env: &mut Env, inputs: Vec<PricedInput>) -> (Turn, bool) {
        let (inputs, prices): (Vec<_>, Vec<u64>) = inputs.into_iter().unzip();
        let counters = |it: &Driver| (it.journal().stats().trxs, it.journal().disk().wear());
        let ((trxs, wear), fetches) = (counters(driver), driver.status().syncing);
        let ((output, said), work) = counted(|| {
            let output = driver.turn(env, inputs);
            let said = sign_packets(&output);
            (output, said)
        });
        let (now_trxs, now_wear) = counters(driver);
        let disk =
            IoCounters { syncs: now_wear.syncs - wear.syncs, bytes: now_wear.bytes - wear.bytes };
        let items = output.outputs.iter().map(|output| match output {
            Output::Notice(Notice::Committed { block, .. }) => block.item_count() as u64,
            _ => 0,
        });
        let effort =
            Effort { work, trxs: now_trxs - trxs, items: items.sum(), fetches, said, disk };
        (Turn { output, inputs: prices.iter().sum(), effort }, disk.syncs > 0)
    }

    fn footprint(driver: &Driver, into: &mut Footprint) {
        driver.footprint(into);
    }

    fn open(world: &mut TimedWorld, node: usize) -> StartResult<Turn> {
        let (now, machine) = (world.clock(node), &mut world.nodes[node]);
        let seat = &mut machine.seats[0];
        seat.env.now = now;
        let keys = (&machine.member, &machine.encrypt);
        match world.play.stage.open(node, keys, &machine.disk, &mut seat.env) {
            Ok((driver, output)) => {
                seat.member = Some(driver);
                // The downtime includes the cost of the start.
                let turn = Turn { output, inputs: 0, effort: Effort::default() };
                StartResult::Up(vec![(at(node), turn)])
            }
            Err(error) => StartResult::Broken(error.to_string()),
        }
    }

    fn opened(world: &mut TimedWorld, place: MemberId, _: &Turn) {
        let restarted = (world.nodes[place.node].life > 1).then_some(world.now);
        let head = world.driver(place.node).status().head;
        world.seat_mut(place).record = Host { head, restarted, ..Host::default() };
    }

    fn handshake_us(world: &mut TimedWorld, node: usize, other: usize) -> u64 {
        world.linked_at(node, other).saturating_sub(world.now).max(MS)
    }

    fn misses(world: &mut TimedWorld, from: usize, to: usize) -> bool {
        !world.is_linked(from, to)
    }

    fn begins(world: &mut TimedWorld, place: MemberId, inputs: &mut Vec<PricedInput>) {
        let now = world.clock(place.node);
        let report = world.seat_mut(place).record.heartbeat.begin_turn(now);
        inputs.splice(..0, report.map(|report| (Input::Marks(report), 0)));
    }

    fn prolongs(world: &mut TimedWorld, place: MemberId, turn: Turn) -> Option<Turn> {
        let cost = turn.inputs + world.play.prices.turn(&turn.effort);
        world.work(place.node, Threads::Group, cost, Job::Sync(Box::new(turn)));
        None
    }

    fn dispatch(world: &mut TimedWorld, place: MemberId, turn: Turn) {
        world.release(place.node, turn.output);
    }

    fn arrive(world: &mut TimedWorld, from: usize, to: MemberId, packet: &Rc<TimedPacket>) {
        if world.is_up(to.node) {
            let job = Job::Receive(from, Rc::clone(packet));
            world.work(to.node, Threads::Network, world.transfer_ns(packet), job);
        }
    }

    fn happen(world: &mut TimedWorld, happening: Event) {
        match happening {
            Event::JobsEnd { processor } => world.end_jobs(processor),
            Event::Tick => world.tick(),
            Event::Heartbeat => world.send_marks(),
            Event::Mark { to, mark } => {
                let now = world.clock(to);
                world.seat_mut(at(to)).record.heartbeat.hear(now, mark, |_| true);
                world.wake_for_marks(to);
            }
            Event::Client(event) => world.act(event),
        }
    }

    fn stopped(world: &mut TimedWorld, node: usize) {
        world.fail_over(node);
    }

    fn stands(world: &TimedWorld, place: MemberId) -> String {
        let state = if world.is_up(place.node) { "up" } else { "down" };
        format!("{state}, head {}", world.seat(place).record.head)
    }

    fn came_to(&self) -> (u64, Digest) {
        (self.ledger.head().0.0, LedgerChecker::digest_of([&self.ledger].into_iter()))
    }
}

/// Signs the packets of a turn, as the group's thread of a node does. Returns their bytes, without those of copies.
fn sign_packets(turn: &TurnOutput) -> u64 {
    let mut signed: Vec<&wire::Packet> = Vec::new();
    for output in &turn.outputs {
        if let Output::Send { packet, .. } = output
            && !signed.iter().any(|other| other.is(packet))
        {
            signed.push(packet);
        }
    }
    signed.iter().map(|packet| packet.bytes().len() as u64).sum()
}

impl TimedWorld {
    /// The world of a scenario, whose nodes have just started.
    pub(super) fn new(scenario: &Scenario) -> Self {
        let conditions = Some(scenario.conditions.clone());
        let plan = Plan { conditions, ..Plan::quiet(scenario.nodes) };
        let mut world = Self::build(scenario.seed, plan, |_, machines, keys| {
            let members: Vec<_> = machines.iter().map(|it| it.member.public()).collect();
            let owner = (&machines[0].member, &machines[0].encrypt);
            let stage = Stage::new(scenario, &members, owner, keys);
            Timed {
                scenario: scenario.clone(),
                prices: Prices::new(scenario),
                processors: threads::processors(scenario),
                clients: None,
                ledger: LedgerChecker::new(stage.descriptor.id, stage.descriptor.genesis.hash()),
                stage,
                blocks: Vec::new(),
            }
        });
        (0..scenario.nodes).for_each(|node| world.start(node));
        world.tick();
        world.send_marks();
        world
    }

    /// The replica of a node that runs.
    pub(super) fn driver(&self, node: usize) -> &Driver {
        self.seat(at(node)).member.as_ref().expect("the node runs")
    }

    /// From when on two nodes that run have a link. At the first start they have it at once.
    fn linked_at(&self, one: usize, other: usize) -> u64 {
        let [restarted, too] = [one, other].map(|node| self.seat(at(node)).record.restarted);
        let Scenario { costs, conditions, .. } = &self.play.scenario;
        restarted.max(too).map_or(0, |start| {
            let trip = conditions.travel_us(one, other) + conditions.travel_us(other, one);
            start + (costs.link + costs.link_wait) / 1_000 + LINK_TRIPS * trip
        })
    }

    fn is_linked(&self, from: usize, to: usize) -> bool {
        self.is_up(from) && self.is_up(to) && self.linked_at(from, to) <= self.now
    }

    /// Whether a packet is priced as gossip. Frames, trxs and all packets of a closed group take streams, and the few
    /// others are mostly gossiped.
    pub(super) fn is_gossip(&self, packet: &TimedPacket) -> bool {
        let bytes = packet.bytes();
        !self.play.scenario.consortium && !wire::is_frame(bytes) && !wire::holds_trxs(bytes)
    }

    fn transfer_ns(&self, packet: &TimedPacket) -> u64 {
        self.play.prices.transfer(packet.bytes().len(), self.is_gossip(packet))
    }

    /// Passes on what a turn has released.
    fn release(&mut self, node: usize, turn: TurnOutput) {
        assert!(turn.stalled.is_none(), "a disk without faults takes everything");
        let (now, stance) = (self.clock(node), self.driver(node).replica().stance());
        let seat = self.seat_mut(at(node));
        seat.record.heartbeat.end_turn(now, stance);
        let before = std::mem::replace(&mut seat.wake, turn.wake);
        // The event for an unchanged time is still in the queue, unless that time has come.
        if turn.wake != before || turn.wake <= Some(now) {
            self.schedule_wake(at(node));
        }
        let (mut distinct, mut packets, mut cost) = (Vec::new(), Vec::new(), 0);
        for output in turn.outputs {
            match output {
                Output::Send { to: Address::Followers, .. } => {}
                Output::Send { to, packet } => {
                    let packet = Packet::among(&mut distinct, packet);
                    let copies = if to == Address::Everybody { self.nodes.len() - 1 } else { 1 };
                    cost += copies as u64 * self.transfer_ns(&packet);
                    packets.push((to, packet));
                }
                Output::Reply(ticket, reply) => self.answered(node, ticket, reply),
                Output::Notice(notice) => self.notice(node, notice),
            }
        }
        if !packets.is_empty() {
            self.work(node, Threads::Network, cost, Job::Send(packets));
        }
    }

    fn notice(&mut self, node: usize, notice: Notice) {
        match notice {
            Notice::Views(views) => {
                let result = views.iter().try_for_each(|view| self.play.ledger.view(view));
                self.check(result);
                self.seat_mut(at(node)).record.views = views;
            }
            Notice::Committed { block, certificate, .. } => {
                if !self.play.ledger.knows(block.header.id) {
                    self.play.blocks.push((self.now, block.item_count(), block.to_bytes().len()));
                }
                let result = self.play.ledger.committed(&block, &certificate);
                self.check(result);
                self.seat_mut(at(node)).record.head = block.header.id;
                self.show(node, &block);
            }
            _ => {}
        }
    }

    /// Verifies a packet, and lets the receiver's verifiers spend the time for that.
    pub(super) fn verify(&mut self, from: usize, to: usize, packet: &Rc<TimedPacket>) {
        let group = self.play.stage.descriptor.id;
        let views = &self.seat(at(to)).record.views;
        let context = || VerifyContext { group, views: views.clone(), known: None };
        let verified = packet.checked().take().or_else(|| {
            let (inbound, work) = counted(|| wire::verify(packet.bytes(), &context()));
            Some((inbound.ok()?, work))
        });
        let Some((mut inbound, mut work)) = verified else { return };
        if Rc::strong_count(packet) > 1 {
            *packet.checked() = Some((inbound.clone(), work));
        }
        let threads = match inbound {
            Inbound::Trxs { .. } => Threads::TrxVerifiers,
            _ => Threads::Verifiers,
        };
        // A node that catches up checks the blocks of a packet on several threads.
        let mut parts = 1;
        if let Inbound::Blocks(blocks) = &mut inbound
            && let Some(status) = Some(self.driver(to).status()).filter(|it| it.syncing)
        {
            let context = context();
            ((), work) =
                counted(|| blocks.iter_mut().for_each(|it| it.check(&context, status.head)));
            parts = blocks.len().clamp(1, threads.width(self.play.scenario.cores)) as u64;
        }
        let (verifying, reading) = self.play.prices.inbound(&inbound, packet.bytes().len(), work);
        let member = self.nodes[from].member.public();
        let credential = Some(Credential { member, has_key: true });
        let input = if self.play.scenario.consortium {
            Input::Shown(peer(from), credential, inbound)
        } else {
            Input::of_peer(&Audience::Anybody, (peer(from), credential), || Some(member), inbound)
        };
        (1..parts).for_each(|_| self.work(to, threads, verifying / parts, Job::Idle));
        self.work(to, threads, verifying / parts, Job::Give(Box::new((input, reading))));
    }

    fn send_marks(&mut self) {
        self.in_ms(HEARTBEAT_MS, WorldEvent::Play(Event::Heartbeat));
        for from in 0..self.nodes.len() {
            let now = self.clock(from);
            let Some(mark) = self.seat_mut(at(from)).record.heartbeat.beat(now) else { continue };
            for to in 0..self.nodes.len() {
                if to != from && self.is_linked(from, to) {
                    let arrival = self.now + self.play.scenario.conditions.travel_us(from, to);
                    self.at(arrival, WorldEvent::Play(Event::Mark { to, mark }));
                }
            }
            self.wake_for_marks(from);
        }
    }

    fn wake_for_marks(&mut self, node: usize) {
        if self.seat(at(node)).record.heartbeat.wants_turn(self.clock(node)) {
            self.give(at(node), Timed::wake());
        }
    }
}
