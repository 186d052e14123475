//! A committee on a [`Network`], whose members run a protocol or a part of one, crash and lie.

use std::collections::BTreeMap;
use std::fmt::Debug;
use std::sync::Arc;

use quorate_consensus::committee::Committee;
use quorate_consensus::core::{Durable as _, Env, Step, Target, Time, Topic};
use quorate_consensus::evidence::Evidence;
use quorate_consensus::trace::Trace;
use quorate_crypto::hash::Digest;
use quorate_crypto::member::MemberKey;
use quorate_crypto::threshold::NodeIndex;
use quorate_crypto::view::ViewKey;
use quorate_ledger::chain::view::{Producer, Protocol, View};
use quorate_ledger::encoding::format::Format;
use quorate_ledger::encoding::ids::{BlockId, Epoch, GroupId, ViewNumber};
use rand_chacha::ChaCha20Rng;

use crate::journal::{MemoryDisk, Note};
use crate::network::{Network, Order};

/// The first epoch of [`view`].
pub const START: Epoch = Epoch(10);

/// The secret key of a member of [`view`].
#[must_use]
pub fn key(member: NodeIndex) -> ViewKey {
    ViewKey::from_seed(&[member.0 as u8 + 1; 32])
}

/// A view of the newest block format, whose `n` members have fixed keys.
#[must_use]
pub fn view(protocol: Protocol, n: usize) -> Arc<View> {
    let producer = |member: NodeIndex| Producer {
        member: MemberKey::from_bytes(&[member.0 as u8 + 1; 32]).expect("a key").public(),
        view_key: key(member).public(),
    };
    Arc::new(View {
        group: GroupId(uuid::Uuid::from_u128(7)),
        number: ViewNumber(3),
        protocol,
        format: Format::NEWEST,
        producers: Committee::new(n).members().map(producer).collect(),
        key_material: Vec::new(),
        interval_ms: 500,
        start_epoch: START,
        parent: (BlockId(0), Digest::default()),
        req_id: String::new(),
        nonce: 1,
        proof_trx_id: String::new(),
    })
}

/// The behaviour of a Byzantine member: given sender, receiver and a message of its correct core,
/// it returns the messages that the member sends instead.
pub type Mangle<M> = Box<dyn FnMut(NodeIndex, NodeIndex, M, &mut ChaCha20Rng) -> Vec<M>>;

/// The messages of one step before any [`Mangle`], for a suite to audit.
pub type Sent<M> = Vec<(Target, M)>;

/// One member of a [`Cluster`].
pub struct Member<C, O> {
    /// Its protocol state; `None` while it is down.
    pub core: Option<C>,
    /// Its durable notes.
    pub disk: MemoryDisk,
    /// Its outputs in order, across restarts.
    pub outputs: Vec<O>,
}

/// Members with protocol state `C`, messages `M` and outputs `O`. The cluster persists each step,
/// sends its messages, sets the member's timer and collects the rest. The suite takes events from
/// [`Cluster::network`] and turns them into steps.
pub struct Cluster<C, M, O> {
    /// The quorum sizes.
    pub committee: Committee,
    /// The members by index.
    pub members: Vec<Member<C, O>>,
    /// The network and the clock.
    pub network: Network<NodeIndex, M>,
    /// The Byzantine members.
    pub traitors: BTreeMap<NodeIndex, Mangle<M>>,
    /// This member crashes in its next step, after it has written this many records.
    pub tear: Option<(NodeIndex, usize)>,
    /// The reported faults, each with the member that has reported it.
    pub evidence: Vec<(NodeIndex, Evidence)>,
    /// The traces of all members.
    pub trace: Vec<(Time, NodeIndex, Trace)>,
    env: Env,
}

impl<C, M: Clone, O> Cluster<C, M, O> {
    /// `n` members that are down and may store only notes of `topic`. Messages take 1 to 20 ms.
    #[must_use]
    pub fn new(n: usize, seed: u64, topic: Topic) -> Self {
        let member = |_| Member { core: None, disk: MemoryDisk::only(topic), outputs: Vec::new() };
        Self {
            committee: Committee::new(n),
            members: (0..n).map(member).collect(),
            network: Network::new(seed, Time(1), 1..=20),
            traitors: BTreeMap::new(),
            tear: None,
            evidence: Vec::new(),
            trace: Vec::new(),
            env: crate::env(seed ^ 0x5eed, Time(1)),
        }
    }

    /// As [`Cluster::new`], but any message in flight may arrive next, and some arrive twice. Five
    /// consecutive seeds cover every kind of [`Order`].
    #[must_use]
    pub fn asynchronous(n: usize, seed: u64, topic: Topic) -> Self {
        let mut cluster = Self::new(n, seed, topic);
        cluster.network.delay = 0..=0;
        cluster.network.duplication = 7;
        cluster.network.order = match seed % 5 {
            0 | 2 => Order::Random,
            1 => Order::Lifo,
            // Even and odd members hear of each other late.
            3 => Order::<NodeIndex, M>::Prefer(|flight| flight.from.0 % 2 == flight.to.0 % 2),
            _ => Order::Fifo,
        };
        cluster
    }

    /// All members.
    #[must_use]
    pub fn everybody(&self) -> Vec<NodeIndex> {
        self.committee.members().collect()
    }

    /// The members that are not Byzantine.
    #[must_use]
    pub fn correct(&self) -> Vec<NodeIndex> {
        self.committee.members().filter(|me| !self.traitors.contains_key(me)).collect()
    }

    /// Whether a member runs.
    #[must_use]
    pub fn is_up(&self, me: NodeIndex) -> bool {
        self.members[me.get()].core.is_some()
    }

    /// The protocol state of a member. Panics if the member is down.
    #[must_use]
    pub fn core(&self, me: NodeIndex) -> &C {
        self.members[me.get()].core.as_ref().expect("the member is up")
    }

    /// Makes a member Byzantine: it sends nothing.
    pub fn silence(&mut self, me: NodeIndex) {
        self.traitors.insert(me, Box::new(|_, _, _, _| Vec::new()));
    }

    /// Starts a member. `open` makes its state from the notes on its disk.
    pub fn open(
        &mut self,
        me: NodeIndex,
        open: impl FnOnce(&mut Env, Vec<Note>) -> (C, Step<M, O>),
    ) -> Sent<M> {
        self.stop(me);
        self.env.now = self.network.now;
        let (core, step) = open(&mut self.env, self.members[me.get()].disk.notes());
        self.members[me.get()].core = Some(core);
        self.apply(me, step)
    }

    /// Lets a member take one step, unless it is down.
    pub fn step(
        &mut self,
        me: NodeIndex,
        call: impl FnOnce(&mut C, &mut Env) -> Step<M, O>,
    ) -> Sent<M> {
        let Some(core) = &mut self.members[me.get()].core else { return Vec::new() };
        self.env.now = self.network.now;
        let step = call(core, &mut self.env);
        self.apply(me, step)
    }

    /// Ends a member's process. Its disk and all messages in flight stay.
    pub fn stop(&mut self, me: NodeIndex) {
        self.members[me.get()].core = None;
        self.network.set_timer(me, None);
    }

    /// As [`Cluster::stop`], and the messages in flight to the member are lost.
    pub fn crash(&mut self, me: NodeIndex) {
        self.stop(me);
        self.network.flying.retain(|flight| flight.to != me);
    }

    /// For protocols that decide once: a member's decision. Panics if it has made different ones.
    #[must_use]
    pub fn decision(&self, me: NodeIndex) -> Option<&O>
    where
        O: PartialEq + Debug,
    {
        let outputs = &self.members[me.get()].outputs;
        assert!(outputs.iter().all(|output| *output == outputs[0]), "{me} decides {outputs:?}");
        outputs.first()
    }

    /// Panics if a correct member has reported a fault of a correct member.
    pub fn assert_no_false_evidence(&self) {
        let correct = self.correct();
        for (observer, evidence) in &self.evidence {
            let is_false = correct.contains(observer) && correct.contains(&evidence.member);
            assert!(!is_false, "{observer} accuses a correct member: {evidence:?}");
        }
    }

    fn apply(&mut self, me: NodeIndex, step: Step<M, O>) -> Sent<M> {
        let member = &mut self.members[me.get()];
        if let Some((_, written)) = self.tear.take_if(|(who, _)| *who == me) {
            let Ok(()) = member.disk.append(&step.records()[..written.min(step.records().len())]);
            self.crash(me);
            return Vec::new();
        }
        let Ok(released) = member.disk.persist(step);
        assert!(member.disk.secrets.is_empty(), "a protocol stores no secrets");
        member.outputs.extend(released.outputs);
        self.evidence.extend(released.evidence.into_iter().map(|evidence| (me, evidence)));
        self.trace.extend(released.trace.into_iter().map(|trace| (self.env.now, me, trace)));
        let earlier = self.network.set_timer(me, None);
        self.network.set_timer(me, earlier.into_iter().chain(released.wake).min());
        for (target, message) in &released.sends {
            let is_meant = |to| to != me && [Target::All, Target::One(to)].contains(target);
            for to in self.committee.members().filter(|to| is_meant(*to)) {
                let messages = match self.traitors.get_mut(&me) {
                    Some(mangle) => mangle(me, to, message.clone(), &mut self.network.rng),
                    None => vec![message.clone()],
                };
                messages.into_iter().for_each(|message| self.network.send(me, to, message));
            }
        }
        released.sends
    }
}
