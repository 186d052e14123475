//! A cluster of Mod-SMaRt cores, with a model of the replica around each, and an audit of
//! everything that correct members send. A [`Monitor`] checks each step of each core against the model.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use quorate_consensus::core::{
    Backlog, Core, Decision, Event, Message, ProposalDemand, Setup, Time, Topic, Verified,
};
use quorate_consensus::footprint::Footprint;
use quorate_consensus::limits::PAST_EPOCHS;
use quorate_consensus::modsmart::message::Body;
use quorate_consensus::modsmart::{ModSmart, ModSmartMessage, Regency};
use quorate_crypto::hash::Digest;
use quorate_crypto::threshold::NodeIndex;
use quorate_ledger::chain::view::{Protocol, View};
use quorate_ledger::encoding::ids::Epoch;
use quorate_testbed::cluster::{Cluster, START, Sent, key};
use quorate_testbed::journal::MemoryDisk;
use quorate_testbed::keyed::KeyedGeneration;
use quorate_testbed::modsmart::Monitor;
use quorate_testbed::network::{Flight, Next};
use rand::RngExt;

type Cores = Cluster<ModSmart<KeyedGeneration>, ModSmartMessage, Decision>;

pub fn view(n: usize) -> Arc<View> {
    quorate_testbed::cluster::view(Protocol::Bft, n)
}

/// The part of a member's replica that its core sees.
#[derive(Clone, Default)]
pub struct Replica {
    /// Decisions that the replica has kept, from the first epoch on. `None`: it only knows that the epoch is over.
    pub ledger: BTreeMap<Epoch, Option<Decision>>,
    /// Trxs that wait.
    pub pool: BTreeSet<u32>,
    /// Whether it keeps from its core that it has applied further epochs.
    pub lags: bool,
    told: Backlog,
    applied: Option<Epoch>,
    progress_at: Time,
}

impl Replica {
    /// First epoch that is not over for the replica.
    pub fn next_epoch(&self) -> Epoch {
        self.ledger.last_key_value().map_or(START, |(epoch, _)| epoch.next())
    }
}

/// Everything correct members have said.
#[derive(Default)]
struct Audit {
    votes: BTreeMap<(NodeIndex, u8, Epoch, Regency), Digest>,
    /// The latest regency for which each member has promised to vote in no earlier one.
    promised: BTreeMap<NodeIndex, Regency>,
    /// Binding statements of each member, by epoch.
    words: BTreeMap<(NodeIndex, Epoch), BTreeSet<u64>>,
}

impl Audit {
    fn hear(&mut self, from: NodeIndex, message: &ModSmartMessage, disk: &MemoryDisk) {
        let epoch = message.epoch;
        let vote = match &message.body {
            Body::Write { regency, hash } => Some((1, *regency, *hash)),
            Body::Accept { regency, hash, .. } => Some((2, *regency, *hash)),
            _ => None,
        };
        if let Some((kind, regency, hash)) = vote {
            let about = (from, kind, epoch, regency);
            match self.votes.get(&about) {
                Some(earlier) => assert_eq!(*earlier, hash, "member {from} contradicts itself"),
                None => {
                    let promised = self.promised.get(&from).copied().unwrap_or_default();
                    assert!(regency >= promised, "member {from} votes in a regency it has left");
                    self.votes.insert(about, hash);
                }
            }
        }
        if let Body::StopData { collect, .. } = &message.body {
            let promised = self.promised.entry(from).or_default();
            *promised = collect.regency.max(*promised);
        }
        if let Some((epoch, word)) = message.binding() {
            let words = self.words.entry((from, epoch)).or_default();
            words.insert(word);
            let prefix = epoch.0.to_be_bytes();
            let notes = disk.notes().iter().filter(|(key, _)| key.starts_with(&prefix)).count();
            assert!(words.len() <= notes, "member {from} has said more than it has noted");
        }
    }
}

/// A committee.
pub struct Net {
    cluster: Cores,
    pub replicas: Vec<Replica>,
    pub view: Arc<View>,
    /// What was decided, by epoch.
    pub decided: BTreeMap<Epoch, Decision>,
    /// What was given to cores to propose.
    pub proposed: BTreeSet<Vec<u8>>,
    audit: Audit,
    monitors: Vec<Monitor>,
    /// Messages that did not verify.
    pub refused: usize,
    footprint: Footprint,
}

quorate_testbed::deref_to!(Net, cluster: Cores);

impl Net {
    pub fn new(n: usize, seed: u64) -> Self {
        let mut net = Self {
            cluster: Cluster::new(n, seed, Topic::Vote),
            replicas: vec![Replica::default(); n],
            view: view(n),
            decided: BTreeMap::new(),
            proposed: BTreeSet::new(),
            audit: Audit::default(),
            monitors: Vec::new(),
            refused: 0,
            footprint: Footprint::new(),
        };
        for me in net.everybody() {
            let monitor = Monitor::new(&net.view, me);
            net.monitors.push(monitor);
            net.start(me);
        }
        net
    }

    /// Opens a member with what its disk holds.
    pub fn start(&mut self, me: NodeIndex) {
        let replica = &mut self.replicas[me.get()];
        (replica.told, replica.progress_at) = (Backlog::Empty, self.cluster.network.now);
        let (view, epoch) = (Arc::clone(&self.view), replica.next_epoch());
        let monitor = &mut self.monitors[me.get()];
        let sent = self.cluster.open(me, |env, votes| {
            monitor.opens(epoch, &votes);
            let setup = Setup { view, me, key: key(me), keys: None, epoch, votes };
            let (core, mut step) = ModSmart::<KeyedGeneration>::open(env, setup);
            assert_eq!(monitor.follow(&mut step), Ok(()));
            (core, step)
        });
        self.after_step(me, sent);
        self.replicas[me.get()].applied = None;
        self.tell_applied(me);
    }

    /// OVL-1: a committee that tolerates faults waits for its ledgers.
    fn tell_applied(&mut self, me: NodeIndex) {
        let is_awaited = self.committee.faulty() > 0 && self.is_up(me);
        let replica = &mut self.replicas[me.get()];
        let epoch = replica.next_epoch();
        if is_awaited && !replica.lags && replica.applied.replace(epoch) != Some(epoch) {
            self.act(me, Event::Applied(epoch));
        }
    }

    /// Stops a member. Its replica may lose the last decisions, because it records them later.
    pub fn crash(&mut self, me: NodeIndex, decisions_lost: usize) {
        self.stop(me);
        let ledger = &mut self.replicas[me.get()].ledger;
        for _ in 0..decisions_lost.min(PAST_EPOCHS as usize) {
            // What it learnt from certified blocks is on its disk.
            if ledger.last_key_value().is_some_and(|(_, decision)| decision.is_some()) {
                ledger.pop_last();
            }
        }
    }

    pub fn act(&mut self, me: NodeIndex, event: Event<ModSmartMessage>) {
        let monitor = &mut self.monitors[me.get()];
        let sent = self.cluster.step(me, |core, env| {
            monitor.is_told(&event);
            if let Event::Receive(from, message) = &event {
                monitor.receives(*from, message.get());
            }
            let mut step = core.step(env, event);
            assert_eq!(monitor.follow(&mut step), Ok(()));
            step
        });
        self.after_step(me, sent);
    }

    fn after_step(&mut self, me: NodeIndex, sent: Sent<ModSmartMessage>) {
        let honest = !self.traitors.contains_key(&me);
        let member = &mut self.cluster.members[me.get()];
        if honest {
            sent.iter().for_each(|(_, message)| self.audit.hear(me, message, &member.disk));
        }
        if let Some(core) = &member.core {
            self.footprint.clear();
            core.footprint(&mut self.footprint);
            assert_eq!(self.footprint.overflow(), None);
        }
        for decision in std::mem::take(&mut member.outputs) {
            self.decide(me, decision, honest);
        }
    }

    fn decide(&mut self, me: NodeIndex, decision: Decision, honest: bool) {
        let (epoch, now) = (decision.epoch, self.network.now);
        if honest {
            let first = self.decided.entry(epoch).or_insert_with(|| decision.clone());
            assert_eq!(*first, decision, "member {me} decides something else");
        }
        let member = &mut self.replicas[me.get()];
        if epoch == member.next_epoch() {
            for batch in decision.batches.values() {
                for trx in trxs(batch) {
                    member.pool.remove(&trx);
                }
            }
            member.ledger.insert(epoch, Some(decision));
            member.progress_at = now;
        }
    }

    fn is_reachable(&self, me: NodeIndex) -> bool {
        self.is_up(me) && !self.network.cut.contains(&me)
    }

    fn arrive(&mut self, Flight { from, to, message, .. }: Flight<NodeIndex, ModSmartMessage>) {
        let message = ModSmartMessage::decode(&message.encode()).expect("it was encoded");
        if message.verify(&self.view, from) {
            self.act(to, Event::Receive(from, Verified::assume(message)));
        } else {
            assert!(self.traitors.contains_key(&from), "a correct member says {message:?}");
            self.refused += 1;
        }
    }

    /// A trx reaches all members' pools.
    pub fn submit(&mut self, trx: u32) {
        for me in self.everybody() {
            self.replicas[me.get()].pool.insert(trx);
        }
    }

    pub fn order(&mut self, trx: u32, limit: u64) {
        self.submit(trx);
        self.settle(limit);
    }

    /// Submits these trxs one by one, and lets the network settle after each.
    pub fn order_each(&mut self, trxs: std::ops::Range<u32>, limit: u64) {
        trxs.for_each(|trx| self.order(trx, limit));
    }

    /// Whether `n - f` members hold the block of an epoch: it is certified.
    fn certified(&self, epoch: Epoch) -> bool {
        let held = self.replicas.iter().filter(|member| member.next_epoch() > epoch);
        held.count() >= self.committee.certificate()
    }

    /// What a replica does after each turn: tells its core of trxs that wait, and proposes if asked to.
    fn serve(&mut self, me: NodeIndex) {
        self.tell_applied(me);
        let member = &mut self.replicas[me.get()];
        let backlog = if member.pool.is_empty() { Backlog::Empty } else { Backlog::Waiting };
        if self.cluster.is_up(me) && member.told != backlog {
            member.told = backlog;
            self.act(me, Event::Backlog(backlog));
        }
        let member = &self.replicas[me.get()];
        let Some(core) = &self.members[me.get()].core else { return };
        let epoch = core.epoch();
        let open =
            epoch == member.next_epoch() && (epoch == START || self.certified(Epoch(epoch.0 - 1)));
        if open && core.appetite() == ProposalDemand::Eager && !member.pool.is_empty() {
            let batch: Vec<u8> = member.pool.iter().flat_map(|trx| trx.to_be_bytes()).collect();
            self.proposed.insert(batch.clone());
            self.act(me, Event::Propose(batch));
        }
    }

    /// What replicas do when nothing has come forward for a second: members that are behind are told again, or
    /// learn from certified blocks that epochs are over.
    fn nudge(&mut self, me: NodeIndex) {
        let now = self.network.now;
        self.replicas[me.get()].progress_at = now;
        if !self.is_reachable(me) {
            return;
        }
        let mut others: Vec<Epoch> = Vec::new();
        for other in self.everybody() {
            if other != me && self.is_reachable(other) {
                others.push(self.replicas[other.get()].next_epoch());
            }
        }
        others.sort_unstable();
        let vouched = others.len().checked_sub(self.committee.one_correct()).map(|at| others[at]);
        let next = self.replicas[me.get()].next_epoch();
        if let Some(epoch) = vouched.filter(|epoch| *epoch > next) {
            let far = epoch.0 - next.0 >= PAST_EPOCHS;
            if far || self.network.rng.random_range(0..2) == 0 {
                for over in next.0..epoch.0 {
                    // Its ledger has the blocks, and its pool drops their trxs.
                    let block = self.decided.get(&Epoch(over)).cloned();
                    let member = &mut self.replicas[me.get()];
                    for batch in block.iter().flat_map(|block| block.batches.values()) {
                        for trx in trxs(batch) {
                            member.pool.remove(&trx);
                        }
                    }
                    member.ledger.insert(Epoch(over), None);
                }
                if self.core(me).epoch() < epoch {
                    self.act(me, Event::Advance(epoch));
                }
                return;
            }
        }
        let (from, loss) = (self.core(me).epoch(), self.network.loss);
        for other in self.everybody() {
            if other != me && !self.network.cut.contains(&other) && !self.network.chance(loss) {
                self.act(other, Event::Resend { to: me, from });
            }
        }
    }

    /// Runs for so many milliseconds, or until `done`.
    pub fn run_until(&mut self, limit: u64, done: impl Fn(&Self) -> bool) -> bool {
        const STATUS_MS: u64 = 1_000;
        let end = self.network.now.after(limit);
        loop {
            for me in self.everybody() {
                self.serve(me);
            }
            if done(self) {
                return true;
            }
            let up = self.committee.members().filter(|me| self.is_up(*me));
            let status = up.map(|me| (self.replicas[me.get()].progress_at.after(STATUS_MS), me));
            let status = status.min().filter(|(at, _)| *at <= end);
            let until = status.map_or(end, |(at, _)| at);
            match self.network.advance(Some(until)) {
                Some(Next::Arrival(flight)) => self.arrive(flight),
                Some(Next::Timer(me)) => self.act(me, Event::Wake),
                None => {
                    self.network.now = self.network.now.max(until);
                    let Some((_, me)) = status else { return false };
                    self.nudge(me);
                }
            }
        }
    }

    /// Runs until all correct members that are up have nothing left that waits.
    pub fn settle(&mut self, limit: u64) {
        let settled = |net: &Self| {
            let mut up = net.correct().into_iter().filter(|me| net.is_reachable(*me));
            up.all(|me| net.replicas[me.get()].pool.is_empty())
        };
        if !self.run_until(limit, settled) {
            let tail = self.trace.len().saturating_sub(60);
            for (time, me, trace) in &self.trace[tail..] {
                eprintln!("{} {me} {} {}", time.0, trace.line, trace.text);
            }
            panic!("no progress within {limit} ms");
        }
    }

    /// How often a line of the protocol text was followed.
    pub fn count(&self, line: &str) -> usize {
        self.trace.iter().filter(|(_, _, trace)| trace.line == line).count()
    }
}

/// The trxs of a batch.
pub fn trxs(batch: &[u8]) -> impl Iterator<Item = u32> {
    batch.as_chunks().0.iter().copied().map(u32::from_be_bytes)
}
