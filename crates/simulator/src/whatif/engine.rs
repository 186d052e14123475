//! A discrete-event engine that runs real replicas on virtual time, and charges their work by the
//! cost table.
//!
//! [`crate::world`] searches for bugs, and its turns take no time. This engine models time and
//! injects only the requested crash. Like a real node, each node has a network thread, an API
//! thread, verifier threads, and a group thread that blocks while its disk syncs.

use std::cell::Cell;
use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;
use std::sync::Arc;

use quorate_consensus::core::{Env, Time};
use quorate_crypto::member::{MemberKey, MemberPublicKey};
use quorate_crypto::recipient::EncryptKey;
use quorate_ledger::group::GroupDescriptor;
use quorate_ledger::ids::{BlockId, TrxId};
use quorate_ledger::proto::Trx;
use quorate_ledger::view::View;
use quorate_replica::api::{PeerRef, Ticket};
use quorate_replica::blocks::api::{Command, CommandError, Input, Notice, Output, Reply};
use quorate_replica::blocks::rest::{Heartbeat, Mark};
use quorate_replica::blocks::{BlockDriver, TurnOutput};
use quorate_storage::store::GroupStore;
use quorate_testbed::keyed::KeyedKeys;
use quorate_testbed::queue::EventQueue;
use rand::SeedableRng;
use rand_chacha::{ChaCha8Rng, ChaCha20Rng};

use super::conditions::Conditions;
use super::costs::{CommitteeCosts, Costs};
use super::links::Link;
use super::load::Load;
use super::packets::Packet;
use super::processor::{Done, Processor};
use super::stage::InitialState;
use super::{Core, Message};
use crate::disk::FaultyDisk;
use crate::properties::{LedgerChecker, Violation};

/// The virtual start time, in ms since the Unix epoch.
pub(super) const BEGIN_MS: u64 = 1_700_000_000_000;
/// Maximum number of verifier threads, as in the node.
const MAX_VERIFIERS: usize = 8;
/// Number of other syncs in progress when [`Costs::disk_sync_busy`] is measured.
const BUSY_SYNCS: u64 = 3;

/// A unit of work for a thread.
pub(super) enum Job {
    /// A client makes a post for a node.
    Client { node: usize, post: Box<Trx> },
    /// A node's API takes a post.
    Api { node: usize, life: u64, post: Box<Trx> },
    /// The network thread sends a packet.
    Send { from: usize, life: u64, to: usize, packet: Rc<Packet> },
    /// The network thread receives a packet.
    Receive { from: usize, to: usize, life: u64, packet: Rc<Packet> },
    /// A verifier checks a packet's signatures.
    Verify {
        from: usize,
        to: usize,
        life: u64,
        packet: Rc<Packet>,
        /// The receiver's head when the packet arrived, if it was catching up.
        behind: Option<BlockId>,
        /// Number of verifiers that are still working on the packet.
        left: Rc<Cell<usize>>,
    },
    /// The group's thread takes a turn.
    Turn { node: usize, life: u64 },
    /// A network, API or client thread wakes up, at this cost in ns.
    Awake(u64),
    /// One end handles a round trip of the handshake that `node` has begun: `other` if `accepts`,
    /// else `node`.
    Link { node: usize, life: u64, other: usize, trip: u64, accepts: bool },
    /// The network thread sets gossip timers, which wakes the timer thread.
    Timers,
    /// A node's periodic background work.
    Upkeep,
    /// The client polls the first node for its head.
    Look,
    /// The first node answers that poll.
    Looked,
}

pub(super) enum EngineEvent {
    /// A core's time slice ends, unless it was preempted.
    Slice {
        processor: usize,
        slice: u64,
    },
    Arrive {
        from: usize,
        to: usize,
        packet: Rc<Packet>,
    },
    Wake {
        node: usize,
    },
    /// A turn's records are durable.
    Synced {
        node: usize,
        life: u64,
    },
    Connect {
        node: usize,
        other: usize,
    },
    /// A message of the handshake that `node` has begun arrives: at `other` if `accepts`, else at
    /// `node`.
    Link {
        node: usize,
        life: u64,
        other: usize,
        trip: u64,
        accepts: bool,
    },
    Restart {
        node: usize,
    },
    /// The load makes its next post.
    Post,
    /// A post that was refused is tried again.
    Again {
        node: usize,
        post: Box<Trx>,
    },
    /// Clients see trxs in a block.
    Seen {
        ids: Vec<TrxId>,
    },
    /// A node's background work is due.
    Upkeep {
        node: usize,
    },
    /// A node's next mark is due.
    Beat {
        node: usize,
    },
    /// A mark arrives.
    Mark {
        to: usize,
        mark: Mark,
    },
    /// The client's next poll for the head is due.
    Look,
}

/// One node.
pub(super) struct Node {
    pub member: MemberKey,
    pub encrypt: EncryptKey,
    pub disk: FaultyDisk,
    pub env: Env,
    pub driver: Option<BlockDriver<Core, GroupStore<FaultyDisk>>>,
    pub heartbeat: Heartbeat,
    pub views: Vec<Arc<View>>,
    pub wake: Option<Time>,
    pub inbox: Vec<Input<Message>>,
    /// The processor time that the inbox will cost the group's thread, in ns.
    pub price: u64,
    /// Whether a turn is queued and has not begun.
    pub asked: bool,
    /// For each thread pool, whether its last job found it asleep.
    pub asleep: [bool; POOLS],
    /// The output of the turn in progress, and its number of disk syncs.
    pub turn: Option<(TurnOutput, u64)>,
    /// Its incarnation. Each start and crash raises it, which voids older jobs.
    pub life: u64,
    /// When its uplink will have sent all queued bytes.
    pub line_free: u64,
    /// When its last packet to each other node arrives there.
    pub arrivals: Vec<u64>,
    pub sent_bytes: u64,
    /// The part of `sent_bytes` that the node has handed to its transports.
    pub handed_bytes: u64,
    pub head: BlockId,
    /// Its head while it is catching up; otherwise `None`.
    pub behind: Option<BlockId>,
    /// Its links, indexed by the other node.
    pub links: Vec<Link>,
    /// The trxs that it has verified since its restart. `None` if it never crashed, and so has seen
    /// all.
    pub checked: Option<BTreeSet<TrxId>>,
}

/// The nodes, the event queue and the virtual clock.
pub(super) struct Engine {
    pub conditions: Conditions,
    pub costs: Costs,
    pub committee: CommitteeCosts,
    pub rng: ChaCha8Rng,
    pub now: u64,
    queue: EventQueue<EngineEvent>,
    pub nodes: Vec<Node>,
    pub by_member: BTreeMap<MemberPublicKey, usize>,
    pub processors: Vec<Processor<Job>>,
    pub descriptor: GroupDescriptor,
    pub stage: InitialState<KeyedKeys>,
    pub load: Load,
    ledger: LedgerChecker,
    pub violation: Option<Violation>,
    tickets: u64,
    /// Posts whose acceptance is awaited, with the node asked.
    pub asked: BTreeMap<u64, (usize, Box<Trx>)>,
    /// End times of the syncs in progress on the shared disk.
    syncs: Vec<u64>,
    /// For each block, when it became final on the first node, and its number of trxs.
    pub blocks: Vec<(u64, usize)>,
}

/// The arguments of [`Engine::new`].
pub(super) struct EngineSetup {
    pub conditions: Conditions,
    pub costs: Costs,
    pub cores: usize,
    pub descriptor: GroupDescriptor,
    pub members: Vec<(MemberKey, EncryptKey)>,
    pub stage: InitialState<KeyedKeys>,
    pub load: Load,
    pub seed: u64,
}

/// A pool of a node's threads.
#[derive(Clone, Copy)]
pub(super) enum Threads {
    /// The network thread.
    Network,
    /// The API thread.
    Api,
    /// The threads that verify signatures.
    Verifiers,
    /// The group's thread.
    Group,
}

/// Number of thread pools of a node: one for each of [`Threads`].
pub(super) const POOLS: usize = 4;

impl Engine {
    /// An engine whose nodes are not started yet.
    pub fn new(parts: EngineSetup) -> Self {
        let EngineSetup { conditions, costs, cores, descriptor, members, stage, load, seed } =
            parts;
        let count = members.len();
        let widths = || [1, 1, cores.min(MAX_VERIFIERS), 1];
        let processors = if conditions.one_machine {
            // The last pool is the client.
            let all = (0..count).flat_map(|_| widths()).chain([1]);
            vec![Processor::new(cores, costs.crowded_percent, all)]
        } else {
            (0..count).map(|_| Processor::new(cores, costs.crowded_percent, widths())).collect()
        };
        let by_member =
            members.iter().enumerate().map(|(i, (member, _))| (member.public(), i)).collect();
        let nodes = members.into_iter().enumerate().map(|(i, (member, encrypt))| Node {
            member,
            encrypt,
            disk: FaultyDisk::new(seed ^ i as u64),
            env: Env {
                now: Time(BEGIN_MS),
                rng: ChaCha20Rng::seed_from_u64(seed.wrapping_mul(1_000_003) ^ i as u64),
            },
            driver: None,
            heartbeat: Heartbeat::default(),
            views: Vec::new(),
            wake: None,
            inbox: Vec::new(),
            price: 0,
            asked: false,
            asleep: [false; POOLS],
            turn: None,
            life: 0,
            line_free: 0,
            arrivals: vec![0; count],
            sent_bytes: 0,
            handed_bytes: 0,
            head: BlockId(0),
            behind: None,
            links: (0..count).map(|_| Link::up()).collect(),
            checked: None,
        });
        Self {
            committee: costs.committee(count as u64),
            conditions,
            costs,
            rng: ChaCha8Rng::seed_from_u64(seed),
            now: 0,
            queue: EventQueue::default(),
            nodes: nodes.collect(),
            by_member,
            processors,
            ledger: LedgerChecker::new(descriptor.id, descriptor.genesis.hash()),
            descriptor,
            stage,
            load,
            violation: None,
            tickets: 0,
            asked: BTreeMap::new(),
            syncs: Vec::new(),
            blocks: Vec::new(),
        }
    }

    /// The current time on the nodes' clocks.
    pub fn clock(&self) -> Time {
        Time(BEGIN_MS + self.now / 1_000)
    }

    pub fn at(&mut self, time: u64, event: EngineEvent) {
        self.queue.push(time.max(self.now), event);
    }

    /// Processes events until the time `end`, a violation, or until `done` holds. Returns `true`
    /// only in the last case.
    pub fn run_until(&mut self, end: u64, mut done: impl FnMut(&Self) -> bool) -> bool {
        while let Some(next) = self.queue.next_time() {
            if next > end || self.violation.is_some() {
                break;
            }
            self.now = next;
            let event = self.queue.pop(next).expect("just looked at");
            self.happen(event);
            if done(self) {
                return self.violation.is_none();
            }
        }
        self.now = self.now.max(end);
        false
    }

    fn happen(&mut self, event: EngineEvent) {
        match event {
            EngineEvent::Slice { processor, slice } => {
                if let Some(Done { pool, job, stint }) = self.processors[processor].end(slice) {
                    self.complete((processor, pool), stint, job);
                }
                self.run_cores(processor);
            }
            EngineEvent::Arrive { from, to, packet } => {
                let life = self.nodes[to].life;
                if self.is_up(to) {
                    self.push(to, Threads::Network, Job::Receive { from, to, life, packet });
                }
            }
            EngineEvent::Wake { node } => {
                let due = self.nodes[node].wake.is_some_and(|wake| wake <= self.clock());
                if due {
                    self.ask_turn(node);
                }
            }
            EngineEvent::Synced { node, life } => self.release(node, life),
            EngineEvent::Connect { node, other } => {
                if self.is_up(other) {
                    self.give(node, Input::Connected(peer(other)), 0);
                }
            }
            EngineEvent::Link { node, life, other, trip, accepts } => {
                self.link_arrives(node, life, other, trip, accepts);
            }
            EngineEvent::Restart { node } => self.start(node),
            EngineEvent::Post => self.next_post(),
            EngineEvent::Again { node, post } => self.offer(node, post),
            EngineEvent::Seen { ids } => self.seen(&ids),
            EngineEvent::Upkeep { node } => self.upkeep(node),
            EngineEvent::Beat { node } => self.beat(node),
            EngineEvent::Mark { to, mark } => self.hear(to, mark),
            EngineEvent::Look => self.look(),
        }
    }

    /// Core time used so far by each kind of thread, the client last.
    pub fn used(&self) -> Vec<u64> {
        let mut used = vec![0; POOLS + 1];
        let client = self.client_pool();
        for processor in &self.processors {
            for (pool, time) in processor.used().enumerate() {
                let alone = self.conditions.one_machine && pool == client;
                used[if alone { POOLS } else { pool % POOLS }] += time;
            }
        }
        used
    }

    /// Whether a node runs.
    pub fn is_up(&self, node: usize) -> bool {
        self.nodes[node].driver.is_some()
    }

    /// Processor and pool of a node's threads.
    pub const fn place(&self, node: usize, threads: Threads) -> (usize, usize) {
        if self.conditions.one_machine {
            (0, node * POOLS + threads as usize)
        } else {
            (node, threads as usize)
        }
    }

    pub fn push(&mut self, node: usize, threads: Threads, job: Job) {
        let (processor, pool) = self.place(node, threads);
        let price = match threads {
            Threads::Network => self.costs.runtime_wake,
            Threads::Api => self.costs.api_alone,
            Threads::Verifiers | Threads::Group => {
                let cores = &self.processors[processor];
                self.nodes[node].asleep[threads as usize] = cores.is_idle(pool);
                return self.push_to(processor, pool, job);
            }
        };
        self.push_awake(processor, pool, price, job);
        self.run_cores(processor);
    }

    /// Queues a job, preceded by a wake-up that costs `price` if the pool is idle.
    fn push_awake(&mut self, processor: usize, pool: usize, price: u64, job: Job) {
        let cores = &self.processors[processor];
        if cores.is_idle(pool) {
            self.processors[processor].push(self.now, pool, Job::Awake(price));
        }
        self.processors[processor].push(self.now, pool, job);
    }

    /// The extra cost of cold caches, if the last job found this verifier or group thread asleep.
    fn roused(&mut self, node: usize, threads: Threads) -> u64 {
        let asleep = std::mem::take(&mut self.nodes[node].asleep[threads as usize]);
        u64::from(asleep) * self.costs.thread_alone
    }

    /// Charges for gossip timers if the node's network thread is idle.
    pub fn set_timers(&mut self, node: usize) {
        let (processor, pool) = self.place(node, Threads::Network);
        let cores = &self.processors[processor];
        if cores.is_idle(pool) {
            self.push(node, Threads::Network, Job::Timers);
        }
    }

    /// The client's thread pool, which exists only if it shares a machine with the nodes.
    pub const fn client_pool(&self) -> usize {
        self.nodes.len() * POOLS
    }

    /// Queues a job for the client.
    pub fn push_client(&mut self, job: Job) {
        let pool = self.client_pool();
        self.push_awake(0, pool, self.costs.client_alone, job);
        self.run_cores(0);
    }

    /// Queues a job without charging for a wake-up.
    pub fn push_to(&mut self, processor: usize, pool: usize, job: Job) {
        self.processors[processor].push(self.now, pool, job);
        self.run_cores(processor);
    }

    fn run_cores(&mut self, at: usize) {
        while let Some(ready) = self.processors[at].take() {
            let left = match ready.left {
                Some(left) => left,
                None => self.begin(&ready.job),
            };
            let (end, slice) = self.processors[at].run(self.now, ready, left);
            self.at(end, EngineEvent::Slice { processor: at, slice });
        }
    }

    /// Starts a job when it first gets a core, and returns its cost in ns.
    fn begin(&mut self, job: &Job) -> u64 {
        match job {
            Job::Client { .. } => self.costs.client_post,
            Job::Api { .. } => self.costs.api_post,
            Job::Send { packet, .. } | Job::Receive { packet, .. } => self.transfer(packet),
            Job::Verify { to, life, packet, behind, .. } => {
                if self.nodes[*to].life != *life {
                    return 0;
                }
                self.roused(*to, Threads::Verifiers) + self.verify_price(*to, packet, *behind)
            }
            Job::Turn { node, life } => {
                if self.nodes[*node].life != *life {
                    return 0;
                }
                self.roused(*node, Threads::Group) + self.turn(*node)
            }
            Job::Awake(price) => *price,
            Job::Link { .. } => self.link_price(),
            Job::Timers => self.costs.gossip_wake,
            Job::Upkeep => self.upkeep_price(),
            Job::Look => self.costs.client_look,
            Job::Looked => self.costs.api_look,
        }
    }

    /// Applies the effects of a finished job.
    fn complete(&mut self, (processor, pool): (usize, usize), stint: u64, job: Job) {
        match job {
            Job::Turn { node, life } => {
                let waits = self.wait_for_disk(node, life);
                if waits {
                    // The thread blocks on the disk, so it takes no other job yet.
                    return self.processors[processor].block();
                }
            }
            Job::Client { node, post } => {
                self.processors[processor].finish(self.now, pool, stint);
                return self.arrive_at_api(node, post);
            }
            Job::Api { node, life, post } => {
                if self.nodes[node].life == life {
                    self.tickets += 1;
                    if let Some(checked) = &mut self.nodes[node].checked {
                        checked.extend(post.id());
                    }
                    let command = Command::SubmitSigned(post.clone());
                    self.asked.insert(self.tickets, (node, post));
                    let price = self.costs.trx_admit;
                    self.give(node, Input::Command(Ticket(self.tickets), command), price);
                }
            }
            Job::Send { from, life, to, packet } => {
                if self.nodes[from].life == life {
                    self.carry(from, to, packet);
                }
            }
            Job::Receive { from, to, life, packet } => {
                if self.nodes[to].life == life {
                    self.verify(from, to, &packet);
                }
            }
            Job::Verify { from, to, life, packet, behind, left } => {
                left.set(left.get() - 1);
                if self.nodes[to].life == life && left.get() == 0 {
                    self.verified(from, to, &packet, behind);
                }
            }
            Job::Awake(_) | Job::Timers | Job::Upkeep | Job::Looked => {}
            Job::Look => self.looked(),
            Job::Link { node, life, other, trip, accepts } => {
                self.link_says(node, life, other, trip, accepts);
            }
        }
        self.processors[processor].finish(self.now, pool, stint);
    }

    /// Adds an input to a node's inbox. It will cost the group's thread `price` ns.
    pub fn give(&mut self, at: usize, input: Input<Message>, price: u64) {
        let node = &mut self.nodes[at];
        if node.driver.is_some() {
            node.inbox.push(input);
            node.price += price;
            self.ask_turn(at);
        }
    }

    fn ask_turn(&mut self, at: usize) {
        let node = &mut self.nodes[at];
        if !node.asked && node.driver.is_some() {
            node.asked = true;
            let life = node.life;
            self.push(at, Threads::Group, Job::Turn { node: at, life });
        }
    }

    /// Starts the syncs of a computed turn. Returns whether its thread must wait for them.
    fn wait_for_disk(&mut self, at: usize, life: u64) -> bool {
        if self.nodes[at].life != life {
            return false;
        }
        let syncs = self.nodes[at].turn.as_ref().map_or(0, |(_, syncs)| *syncs);
        if syncs == 0 {
            self.dispatch(at, life);
            self.look_again(at);
            return false;
        }
        let now = self.now;
        self.syncs.retain(|end| *end > now);
        let others = if self.conditions.one_machine { self.syncs.len() as u64 } else { 0 };
        let (alone, busy) = (self.costs.disk_sync, self.costs.disk_sync_busy);
        let each = alone + busy.saturating_sub(alone) * others / BUSY_SYNCS;
        let end = now + syncs * each / 1_000;
        self.syncs.push(end);
        self.at(end, EngineEvent::Synced { node: at, life });
        true
    }

    /// Releases the output of a turn that has become durable, and unblocks its thread.
    fn release(&mut self, at: usize, life: u64) {
        self.dispatch(at, life);
        let (processor, pool) = self.place(at, Threads::Group);
        self.processors[processor].resume(self.now, pool);
        self.look_again(at);
        self.run_cores(processor);
    }

    /// Queues another turn if inputs are waiting or a timer is due.
    fn look_again(&mut self, at: usize) {
        let now = self.clock();
        let node = &self.nodes[at];
        if !node.inbox.is_empty() || node.wake.is_some_and(|wake| wake <= now) {
            self.ask_turn(at);
        }
    }

    pub fn dispatch(&mut self, at: usize, life: u64) {
        if self.nodes[at].life != life {
            return;
        }
        let Some((turn, _)) = self.nodes[at].turn.take() else { return };
        assert!(turn.stalled.is_none(), "a disk without faults takes everything");
        let now = self.clock();
        let node = &mut self.nodes[at];
        node.heartbeat.end_turn(now, node.driver.as_ref().and_then(|it| it.replica().stance()));
        node.wake = turn.wake;
        let status = node.driver.as_ref().map(BlockDriver::status).filter(|status| status.syncing);
        node.behind = status.map(|status| status.head);
        if let Some(wake) = turn.wake {
            let moment = wake.0.saturating_sub(BEGIN_MS).saturating_mul(1_000);
            if wake > self.clock() && moment < u64::MAX / 4 {
                self.at(moment, EngineEvent::Wake { node: at });
            }
        }
        let mut sent: Vec<Rc<Packet>> = Vec::new();
        for output in turn.outputs {
            match output {
                Output::Send { to, packet } => self.send(at, &to, packet, &mut sent),
                Output::Reply(ticket, reply) => self.replied(ticket, reply),
                Output::Notice(notice) => self.notice(at, notice),
            }
        }
    }

    fn replied(&mut self, ticket: Ticket, reply: Result<Reply, CommandError>) {
        let Some((node, post)) = self.asked.remove(&ticket.0) else { return };
        if let Err(error) = reply {
            self.refused(node, post, &error);
        }
    }

    fn notice(&mut self, at: usize, notice: Notice) {
        match notice {
            Notice::Views(views) => {
                for view in &views {
                    let result = self.ledger.view(view);
                    self.check(result);
                }
                self.nodes[at].views = views;
            }
            Notice::Committed { block, certificate } => {
                let result = self.ledger.committed(&block, &certificate);
                self.check(result);
                self.nodes[at].head = block.header.id;
                if at == 0 {
                    self.blocks.push((self.now, block.trxs.len()));
                }
                self.committed(at, &block);
            }
            _ => {}
        }
    }

    fn check(&mut self, result: Result<(), Violation>) {
        if let Err(violation) = result {
            self.violation.get_or_insert(violation);
        }
    }
}

/// The peer reference by which replicas know a node.
pub(super) fn peer(node: usize) -> PeerRef {
    PeerRef(Arc::from((node as u64).to_be_bytes().as_slice()))
}

/// The inverse of [`peer`].
pub(super) fn node_of(peer: &PeerRef) -> usize {
    let bytes: [u8; 8] = peer.0.as_ref().try_into().expect("made by `peer`");
    u64::from_be_bytes(bytes) as usize
}
