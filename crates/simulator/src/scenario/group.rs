//! A Raft group in memory: its nodes, their disks and outboxes, and the links between them.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::Arc;

use quorate_consensus::core::{Durable, Env, Time, Verified};
use quorate_consensus::raft::{
    Config, Entry, EntryKind, Event, NewEntry, NodeId, Output, Raft, RaftMessage, RaftStep,
    Refusal, RestartError, Role, Seqno, View,
};
use quorate_testbed::raft::RaftDisk;
use rand::seq::SliceRandom as _;
use rand::{RngExt as _, SeedableRng as _};
use rand_chacha::ChaCha8Rng;

use super::{ELECTION_TIMEOUT_MS, MESSAGE_TIMEOUT_MS};

/// The prefix of errors that report conflicting logs. The protocol allows such a conflict while
/// nothing is committed, because a new leader does not roll back then.
pub const INCONSISTENT: &str = "inconsistent";

/// A node of the group.
#[derive(Debug)]
pub struct Node {
    /// Its Raft state machine.
    pub raft: Raft,
    /// Its disk.
    pub written: RaftDisk,
    /// The messages that it has sent and that are not yet delivered.
    pub outbox: VecDeque<(NodeId, RaftMessage)>,
    config: Config,
    env: Env,
}

impl Node {
    /// Its log.
    #[must_use]
    pub fn log(&self) -> &[Entry] {
        &self.written.log
    }

    /// Whether it is in the group: not retired.
    #[must_use]
    pub const fn is_active(&self) -> bool {
        self.raft.phase().is_none()
    }
}

/// The votes and leaders seen so far, which must be unique in each view.
#[derive(Clone, Debug, Default)]
pub struct ElectionRecord {
    /// Whom a node voted for in a view.
    pub votes: BTreeMap<(NodeId, View), BTreeSet<NodeId>>,
    /// Who led a view.
    pub leaders: BTreeMap<View, BTreeSet<NodeId>>,
}

/// Nodes and links.
#[derive(Debug)]
pub struct Group {
    /// The nodes.
    pub nodes: BTreeMap<NodeId, Node>,
    /// Whether nodes created from now on use pre-vote.
    pub pre_vote: bool,
    /// The votes and leaders seen so far.
    pub said: ElectionRecord,
    links: BTreeSet<(NodeId, NodeId)>,
    jitter_ms: u64,
    rng: ChaCha8Rng,
}

impl Group {
    /// An empty group. With seed 0 there is no jitter.
    #[must_use]
    pub fn new(seed: u64) -> Self {
        Self {
            nodes: BTreeMap::new(),
            pre_vote: true,
            said: ElectionRecord::default(),
            links: BTreeSet::new(),
            jitter_ms: if seed == 0 { 0 } else { ELECTION_TIMEOUT_MS / 2 },
            rng: ChaCha8Rng::seed_from_u64(seed),
        }
    }

    /// Makes a node without any link.
    ///
    /// # Errors
    /// If it exists.
    pub fn create(&mut self, id: NodeId) -> Result<(), String> {
        if self.nodes.contains_key(&id) {
            return Err(format!("expected a new node, but {id} exists"));
        }
        let config = Config {
            message_timeout_ms: MESSAGE_TIMEOUT_MS,
            election_timeout_ms: ELECTION_TIMEOUT_MS,
            jitter_ms: self.jitter_ms,
            pre_vote: self.pre_vote,
            ticking: true,
            max_uncommitted: 0,
            ..Config::new(id)
        };
        let env = quorate_testbed::env(self.rng.random(), Time(0));
        let node = Node {
            raft: Raft::new(config.clone()),
            written: RaftDisk::default(),
            outbox: VecDeque::new(),
            config,
            env,
        };
        self.nodes.insert(id, node);
        Ok(())
    }

    /// A node.
    ///
    /// # Errors
    /// If there is none of that name.
    pub fn node(&self, id: NodeId) -> Result<&Node, String> {
        self.nodes.get(&id).ok_or_else(|| format!("there is no node {id}"))
    }

    /// All ids, ascending.
    #[must_use]
    pub fn ids(&self) -> Vec<NodeId> {
        self.nodes.keys().copied().collect()
    }

    /// Gives a node an event, and queues the messages that it sends in its outbox.
    ///
    /// # Errors
    /// If there is no such node, or it refuses an entry.
    pub fn step(&mut self, id: NodeId, event: Event) -> Result<(), String> {
        let Some(node) = self.nodes.get_mut(&id) else {
            return Err(format!("there is no node {id}"));
        };
        let step = node.raft.step(&mut node.env, event);
        self.absorb(id, step)
    }

    fn absorb(&mut self, id: NodeId, step: RaftStep) -> Result<(), String> {
        let Some(node) = self.nodes.get_mut(&id) else { return Ok(()) };
        let Ok(released) = node.written.persist(step);
        for (to, message) in &released.sends {
            let vote = match message {
                RaftMessage::RequestVote(request) => Some((request.term, id)),
                RaftMessage::RequestVoteResponse(answer) if answer.granted => {
                    Some((answer.term, *to))
                }
                _ => None,
            };
            if let Some((view, candidate)) = vote {
                self.said.votes.entry((id, view)).or_default().insert(candidate);
            }
        }
        if node.raft.role() == Some(Role::Leader) {
            self.said.leaders.entry(node.raft.view()).or_default().insert(id);
        }
        node.outbox.extend(released.sends);
        released.outputs.into_iter().try_for_each(|output| match output {
            Output::Refused(Refusal::TooLarge) => {
                Err("expected an entry of at most 4 MiB that names at least one node".into())
            }
            Output::Refused(refusal) => Err(format!("node {id} refuses the entry: {refusal}")),
            Output::Inconsistent(what) => Err(format!("{INCONSISTENT}: node {id} got {what}")),
            _ => Ok(()),
        })
    }

    /// Advances a node's clock by `ms` and wakes it.
    ///
    /// # Errors
    /// If there is no such node.
    pub fn periodic(&mut self, id: NodeId, ms: u64) -> Result<(), String> {
        if let Some(node) = self.nodes.get_mut(&id) {
            node.env.now = node.env.now.after(ms);
        }
        self.step(id, Event::Wake)
    }

    /// Starts the group with `id` as its first node.
    ///
    /// # Errors
    /// As [`Group::step`].
    pub fn start(&mut self, id: NodeId) -> Result<(), String> {
        let bytes: Arc<[u8]> = id.to_string().as_bytes().into();
        let weight = weight(bytes.len());
        self.step(id, Event::Start { bytes, weight })
    }

    /// Makes a leader append an entry.
    ///
    /// # Errors
    /// As [`Group::step`].
    pub fn append(&mut self, id: NodeId, kind: EntryKind, bytes: &[u8]) -> Result<(), String> {
        let weight = weight(bytes.len());
        let entry = NewEntry { kind, bytes: bytes.into(), weight, user: false };
        self.step(id, Event::Append(entry))
    }

    /// Delivers a message, and returns whether it arrived. It is lost if the link is down or the
    /// sender has since truncated its entries.
    ///
    /// # Errors
    /// As [`Group::step`].
    pub fn deliver(
        &mut self,
        from: NodeId,
        to: NodeId,
        mut message: RaftMessage,
    ) -> Result<bool, String> {
        if !self.links.contains(&(from, to)) || !self.nodes.contains_key(&to) {
            return Ok(false);
        }
        if !self.node(from)?.written.fill(&mut message) {
            return Ok(false);
        }
        self.step(to, Event::Receive(from, Verified::assume(message)))?;
        Ok(true)
    }

    /// Makes or cuts the links of two nodes.
    pub fn link(&mut self, a: NodeId, b: NodeId, connected: bool) {
        for pair in [(a, b), (b, a)] {
            if connected {
                self.links.insert(pair);
            } else {
                self.links.remove(&pair);
            }
        }
    }

    /// Makes or cuts all links of a node.
    pub fn link_all(&mut self, id: NodeId, connected: bool) {
        for other in self.ids().into_iter().filter(|other| *other != id) {
            self.link(id, other, connected);
        }
    }

    /// Shuffles a node's outbox.
    pub fn shuffle(&mut self, id: NodeId) {
        if let Some(node) = self.nodes.get_mut(&id) {
            node.outbox.make_contiguous().shuffle(&mut self.rng);
        }
    }

    /// The leaders, with their views, ascending.
    #[must_use]
    pub fn leaders(&self) -> Vec<(View, NodeId)> {
        let leads = |node: &&Node| node.raft.role() == Some(Role::Leader);
        let mut leaders: Vec<_> = self
            .nodes
            .values()
            .filter(leads)
            .map(|node| (node.raft.view(), node.raft.me()))
            .collect();
        leaders.sort_unstable();
        leaders
    }

    /// Restarts a node from its disk, and drops its outbox. `commit_idx` is the commit index that
    /// it has stored apart from its records.
    ///
    /// # Errors
    /// If there is no such node, its stored log is invalid, or an ended configuration becomes
    /// active again.
    pub fn restart(&mut self, id: NodeId, commit_idx: Seqno) -> Result<(), String> {
        let Some(node) = self.nodes.get_mut(&id) else {
            return Err(format!("there is no node {id}"));
        };
        let ended = node.raft.configurations().first().map(|first| first.idx);
        let kept = node.written.kept(commit_idx);
        let resumed = Raft::resume(node.config.clone(), &mut node.env, kept);
        let (raft, step) = resumed.map_err(|error: RestartError| error.to_string())?;
        if let Some(first) = raft.configurations().first().filter(|first| Some(first.idx) < ended) {
            return Err(format!("configuration {} of node {id} counts again", first.idx));
        }
        node.raft = raft;
        node.outbox.clear();
        self.absorb(id, step)
    }
}

/// The size that Raft's batching assumes for an entry with a payload of `bytes`.
const fn weight(bytes: usize) -> u64 {
    24 + 4 * (bytes as u64).div_ceil(3)
}
