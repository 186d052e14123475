//! A cluster of HoneyBadgerBFT cores, which checks that no correct member contradicts itself.

use std::collections::BTreeMap;
use std::sync::Arc;

use quorate_consensus::core::{
    Core, Decision, Event, ProposalDemand, Setup, Target, Topic, Verified,
};
use quorate_consensus::evidence::Fault;
use quorate_consensus::honeybadger::HoneyBadger;
use quorate_consensus::honeybadger::message::{
    AgreementMessage, BroadcastMessage, EpochMessage, HoneyBadgerMessage, SlotMessage,
};
use quorate_crypto::keygen::KeyGeneration;
use quorate_crypto::threshold::{NodeIndex, Threshold};
use quorate_ledger::chain::view::{Protocol, View};
use quorate_ledger::encoding::ids::Epoch;
use quorate_testbed::cluster::{Cluster, START, Sent, key, view};
use quorate_testbed::keyed::{KeyedGeneration, KeyedKeys};
use quorate_testbed::network::Flight;
use rand::RngExt;

/// Everything correct members have ever said, to find contradictions.
#[derive(Default)]
struct Audit(BTreeMap<(NodeIndex, String), String>);

impl Audit {
    /// A statement that a member may make once: what it is about, and what it says.
    fn about(message: &HoneyBadgerMessage, target: Target) -> Option<(String, String)> {
        let HoneyBadgerMessage { epoch, body } = message;
        let (proposer, about, says) = match body {
            EpochMessage::Slot(p, SlotMessage::Broadcast(message)) => match message {
                BroadcastMessage::Init(fragment) => (
                    p,
                    format!("INIT {target:?}"),
                    format!("{} {:?}", fragment.root, fragment.path),
                ),
                BroadcastMessage::Echo(fragment) => {
                    (p, "ECHO".into(), format!("{} {:?}", fragment.root, fragment.path))
                }
                BroadcastMessage::Ready(root) => (p, "READY".into(), root.to_string()),
            },
            EpochMessage::Slot(p, SlotMessage::Agreement(message)) => match message {
                AgreementMessage::Aux { round, value } => {
                    (p, format!("AUX {round}"), value.to_string())
                }
                AgreementMessage::Conf { round, values } => {
                    (p, format!("CONF {round}"), values.to_string())
                }
                AgreementMessage::Term { value, from } => {
                    (p, "TERM".into(), format!("{value} {from}"))
                }
                AgreementMessage::Share { round, share } => {
                    (p, format!("SHARE {round}"), format!("{share:?}"))
                }
                AgreementMessage::BVal { .. } | AgreementMessage::Coin { .. } => return None,
            },
            EpochMessage::Share(p, share) => (p, "share".into(), format!("{share:?}")),
            EpochMessage::Key(..) | EpochMessage::Again => return None,
        };
        Some((format!("epoch {epoch} proposer {proposer} {about}"), says))
    }

    fn check(&mut self, from: NodeIndex, target: Target, message: &HoneyBadgerMessage) {
        if let Some((about, says)) = Self::about(message, target) {
            let earlier = self.0.entry((from, about.clone())).or_insert_with(|| says.clone());
            assert_eq!(*earlier, says, "member {from} contradicts itself: {about}");
        }
    }
}

type Cores<G> = Cluster<HoneyBadger<G>, HoneyBadgerMessage, Decision>;

pub struct Net<G: KeyGeneration = KeyedGeneration> {
    cluster: Cores<G>,
    keys: Vec<G::Keys>,
    pub view: Arc<View>,
    /// How many epochs the members run.
    pub epochs: u64,
    /// What each member has proposed.
    pub batches: BTreeMap<(NodeIndex, Epoch), Vec<u8>>,
    pub largest_batch: usize,
    audit: Audit,
}

quorate_testbed::deref_to!(Net<G: KeyGeneration>, cluster: Cores<G>);

impl Net {
    pub fn of(n: usize, epochs: u64, seed: u64) -> Self {
        Self::new(KeyedKeys::committee(n), epochs, seed)
    }
}

impl<G: KeyGeneration<Keys: Threshold>> Net<G> {
    pub fn new(keys: Vec<G::Keys>, epochs: u64, seed: u64) -> Self {
        let mut net = Self {
            cluster: Cluster::asynchronous(keys.len(), seed, Topic::Vote),
            view: view(Protocol::Poa, keys.len()),
            keys,
            epochs,
            batches: BTreeMap::new(),
            largest_batch: 300,
            audit: Audit::default(),
        };
        net.start_all();
        net
    }

    pub fn start_all(&mut self) {
        self.everybody().into_iter().for_each(|me| self.start(me));
    }

    pub fn crash_all(&mut self) {
        self.everybody().into_iter().for_each(|me| self.crash(me));
    }

    pub fn propose_all(&mut self) {
        self.everybody().into_iter().for_each(|me| self.propose(me));
    }

    /// Opens a member with what its disk holds.
    pub fn start(&mut self, me: NodeIndex) {
        let (view, keys) = (Arc::clone(&self.view), Some(self.keys[me.get()].clone()));
        let epoch = Epoch(START.0 + self.members[me.get()].outputs.len() as u64);
        let sent = self.open(me, |env, votes| {
            HoneyBadger::open(env, Setup { view, me, key: key(me), keys, epoch, votes })
        });
        self.after_step(me, sent);
    }

    pub fn act(&mut self, me: NodeIndex, event: Event<HoneyBadgerMessage>) {
        let sent = self.step(me, |core, env| core.step(env, event));
        self.after_step(me, sent);
    }

    fn after_step(&mut self, me: NodeIndex, sent: Sent<HoneyBadgerMessage>) {
        if !self.traitors.contains_key(&me) {
            sent.iter().for_each(|(target, message)| self.audit.check(me, *target, message));
        }
        // The protocol has no timeouts, so its timers expire at once.
        if self.network.set_timer(me, None).is_some() {
            self.act(me, Event::Wake);
        }
    }

    pub fn propose(&mut self, me: NodeIndex) {
        let Some(core) = &self.members[me.get()].core else { return };
        let epoch = core.epoch();
        if core.appetite() == ProposalDemand::Full || epoch.0 >= START.0 + self.epochs {
            return;
        }
        let length = match self.network.rng.random_range(0..4_u8) {
            0 => 0,
            _ => self.cluster.network.rng.random_range(0..=self.largest_batch),
        };
        self.propose_bytes(me, length);
    }

    pub fn propose_bytes(&mut self, me: NodeIndex, length: usize) {
        let epoch = self.core(me).epoch();
        let byte = (epoch.0 as u8).wrapping_mul(16).wrapping_add(me.0 as u8);
        let batch = vec![byte; length];
        self.batches.insert((me, epoch), batch.clone());
        if self.is_public(&batch) {
            self.act(me, Event::Publish(batch));
        } else {
            self.act(me, Event::Propose(batch));
        }
    }

    /// In block format 5 the members publish two of three batches.
    fn is_public(&self, batch: &[u8]) -> bool {
        self.view.format.has_poa_extensions() && !batch.len().is_multiple_of(3)
    }

    /// The same members in a view of block format 4, in which they encrypt every batch.
    pub fn in_format_4(mut self) -> Self {
        self.crash_all();
        let format = quorate_ledger::encoding::format::Format::WITH_REFUSALS;
        self.view = Arc::new(View { format, ..View::clone(&self.view) });
        self.start_all();
        self
    }

    pub fn deliver(&mut self) -> bool {
        let Some(Flight { from, to, message, .. }) = self.network.receive() else { return false };
        self.network.now = self.network.now.after(1);
        self.act(to, Event::Receive(from, Verified::assume(message)));
        true
    }

    /// Delivers a random number of messages.
    pub fn deliver_fewer_than(&mut self, bound: usize) {
        for _ in 0..self.network.rng.random_range(0..bound) {
            self.deliver();
        }
    }

    /// Members that are behind ask all others, as the replica would.
    pub fn ask_again(&mut self) {
        self.network.now = self.network.now.after(1_000);
        for to in self.everybody() {
            let Some(core) = &self.members[to.get()].core else { continue };
            let from = core.epoch();
            for other in self.everybody().into_iter().filter(|other| *other != to) {
                self.act(other, Event::Resend { to, from });
            }
        }
    }

    pub fn finished(&self) -> bool {
        let done = |me: &NodeIndex| self.members[me.get()].outputs.len() as u64 >= self.epochs;
        self.correct().iter().all(done)
    }

    /// Runs until all correct members have decided all epochs.
    pub fn run(&mut self) {
        for _ in 0..200 {
            self.propose_all();
            let mut left = 400_000;
            while !self.finished() && self.deliver() {
                left -= 1;
                assert!(left > 0, "the network never rests");
                if self.network.chance(12) {
                    let me = self.cluster.network.rng.random_range(0..self.keys.len());
                    self.propose(NodeIndex(me as u16));
                }
            }
            if self.finished() {
                return;
            }
            if self.network.flying.is_empty() {
                self.ask_again();
            }
        }
        let at: Vec<usize> = self.members.iter().map(|m| m.outputs.len()).collect();
        panic!("no end in sight: decisions {at:?} of {}", self.epochs);
    }

    pub fn run_and_check(&mut self) {
        self.run();
        self.check();
    }

    /// Agreement, validity, totality, and that no correct member is accused.
    pub fn check(&self) {
        let correct = self.correct();
        let reference = &self.members[correct[0].get()].outputs;
        assert!(reference.len() as u64 >= self.epochs);
        for (at, decision) in reference.iter().enumerate() {
            assert_eq!(decision.epoch.0, START.0 + at as u64, "epochs follow each other");
            assert!(decision.batches.len() >= self.committee.correct(), "n - f are in");
            for me in &correct {
                if let Some(batch) = decision.batches.get(me) {
                    let proposed = self.batches.get(&(*me, decision.epoch));
                    let proposed = proposed.expect("it has proposed");
                    let coin = if self.is_public(proposed) { 32 } else { 0 };
                    assert_eq!(batch[..batch.len() - coin], *proposed, "the batch of {me}");
                }
            }
        }
        for me in &correct {
            let own = &self.members[me.get()].outputs;
            let common = own.len().min(reference.len());
            assert_eq!(own[..common], reference[..common], "member {me} agrees");
        }
        self.assert_no_false_evidence();
    }

    pub fn accused(&self, member: NodeIndex, fault: Fault) -> bool {
        self.evidence.iter().any(|(_, e)| e.member == member && e.fault == fault)
    }
}
