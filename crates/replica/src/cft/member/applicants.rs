//! Tracks whether nodes that want to be members are still running.
//!
//! A joiner asks every [`JOIN_MS`] until it has begun, and a learner acknowledges the entries that
//! it receives. If the operator cancels a change, its learners still follow the log, and report
//! every [`PRESENCE_MS`] that they still want to be members. A node that does none of this may have
//! died, and must not keep others from joining:
//!
//! | node | silent for | what the leader does |
//! |---|---|---|
//! | learner that has not been heard since this leader began the change | [`ANSWER_MS`] | leaves it out |
//! | other learner (it may be writing a snapshot to its disk) | [`LEARNER_SILENT_MS`], and longer for a large state | leaves it out |
//! | pending | [`PENDING_SILENT_MS`] | removes it; a node that comes back asks again |
//!
//! If members are to leave in the same change, the leader leaves no learner out, but cancels the
//! whole change.

use std::collections::{BTreeMap, BTreeSet};

use quorate_consensus::core::{Env, Time};
use quorate_consensus::image::Image;
use quorate_consensus::raft::NodeId;
use quorate_ledger::chain::map_write::WriteError;
use quorate_ledger::service::ccf::maps::{ENDORSED_CERTIFICATES, NODES_INFO, NodeStatus};
use quorate_ledger::state::WriteSet;

use super::{Member, row_key};
use crate::cft::api::{Address, Output, PeerRef};
use crate::cft::keys::Keys;
use crate::cft::limits::{
    ANSWER_MS, JOIN_MS, LEARNER_SILENT_MS, MAX_PENDING_NODES, PENDING_SILENT_MS, PRESENCE_MS,
};
use crate::cft::nodes::peer_text;
use crate::cft::wire::{JoinRequest, Packet};

/// When this node last heard nodes that want to be members.
#[derive(Debug, Image)]
pub(super) struct Applicants {
    /// When each node was last heard: pending nodes of the ledger, and some that are not in it yet.
    heard: BTreeMap<NodeId, Time>,
    /// When this node became leader. Before, it did not receive all requests.
    leads_since: Time,
    /// When this leader began the change in progress; `None` if another leader did.
    change_since: Option<Time>,
    /// When the leader next looks for silent nodes, or when a node that wants to join next reports
    /// to the leader.
    next: Time,
}

impl Applicants {
    /// The state of a member that is opened now.
    pub(super) const fn new(now: Time) -> Self {
        Self { heard: BTreeMap::new(), leads_since: now, change_since: None, next: now }
    }

    /// Notes that this node has become the leader.
    pub(super) fn lead(&mut self, now: Time) {
        (self.leads_since, self.change_since, self.next) = (now, None, now.after(JOIN_MS));
    }

    /// Notes that this leader begins a change of the members.
    pub(super) const fn begin_change(&mut self, now: Time) {
        self.change_since = Some(now);
    }
}

impl<K: Keys> Member<K> {
    /// Notes that this node received something from a node that wants to be a member.
    pub(super) fn hear_applicant(&mut self, node: NodeId) {
        let heard = &mut self.applicants.heard;
        if heard.len() >= 2 * MAX_PENDING_NODES {
            let nodes = self.log.nodes();
            heard.retain(|node, _| nodes.is_pending(node));
        }
        heard.insert(node, self.now);
    }

    /// The same for a pending node that is known by its peer id.
    pub(super) fn hear_peer(&mut self, peer: &PeerRef) {
        let text = peer_text(peer);
        let is_it = |(node, row): (&NodeId, &quorate_ledger::service::ccf::maps::NodeInfo)| {
            (row.status == NodeStatus::Pending && row.peer == text).then_some(*node)
        };
        let found: Vec<NodeId> = self.log.nodes().head.iter().filter_map(is_it).collect();
        found.into_iter().for_each(|node| self.hear_applicant(node));
    }

    /// Milliseconds since this leader last heard a pending node. `None` if this node does not lead, because
    /// only the leader hears all of them, or has not led for long enough to know.
    pub(super) fn silence(&self, node: &NodeId) -> Option<u64> {
        if !self.leads() {
            return None;
        }
        let heard = self.applicants.heard.get(node).copied();
        let led = Some(self.applicants.leads_since);
        let since = heard.max(led.filter(|since| self.now >= since.after(ANSWER_MS)))?;
        Some(self.now.0.saturating_sub(since.0))
    }

    /// The learners that this leader considers dead.
    pub(super) fn silent_learners(&self, learners: &BTreeSet<NodeId>) -> BTreeSet<NodeId> {
        let Applicants { heard, leads_since, change_since, .. } = &self.applicants;
        let patience = LEARNER_SILENT_MS + self.snapshot_ms();
        let is_silent = |node: &&NodeId| {
            let began = change_since.unwrap_or(*leads_since);
            let deadline = match heard.get(node).filter(|at| **at >= began) {
                Some(at) => at.after(patience),
                None if change_since.is_some() => began.after(ANSWER_MS),
                None => began.after(patience),
            };
            self.now >= deadline
        };
        learners.iter().filter(is_silent).copied().collect()
    }

    /// Regular work: the leader removes pending nodes that have been silent for too long, and a
    /// node that wants to be a member reports to the leader.
    pub(super) fn tend_applicants(&mut self, env: &mut Env) {
        if self.now < self.applicants.next {
            return;
        }
        if self.leads() {
            self.applicants.next = self.now.after(JOIN_MS);
            self.forget_silent(env);
        } else if self.is_applicant() {
            self.applicants.next = self.now.after(PRESENCE_MS);
            self.show_presence();
        }
    }

    /// When [`Self::tend_applicants`] is due at a node that wants to be a member. A leader's heartbeats wake
    /// it often enough.
    pub(super) fn applicants_wake(&self) -> Option<Time> {
        (!self.leads() && self.is_applicant()).then_some(self.applicants.next)
    }

    fn is_applicant(&self) -> bool {
        self.log.nodes().is_pending(&self.raft.me())
    }

    fn forget_silent(&mut self, env: &mut Env) {
        let learners = self.log.change().map(|change| change.learners()).unwrap_or_default();
        let is_over = |node: &NodeId| {
            !learners.contains(node) && self.silence(node) >= Some(PENDING_SILENT_MS)
        };
        let silent: Vec<NodeId> = self.log.nodes().pending().filter(is_over).collect();
        if silent.is_empty() {
            return;
        }
        let mut writes = WriteSet::new();
        for node in &silent {
            if let Err(error) = self.forget_pending(node, &mut writes) {
                return self.stop(format!("cannot forget a node: {error}"));
            }
        }
        self.internal(env, writes);
    }

    /// Removes the rows of a node that never was a member.
    pub(super) fn forget_pending(
        &self,
        node: &NodeId,
        writes: &mut WriteSet,
    ) -> Result<(), WriteError> {
        writes.delete(NODES_INFO, row_key(node))?;
        if self.log.store().head(ENDORSED_CERTIFICATES, &row_key(node)).is_some() {
            writes.delete(ENDORSED_CERTIFICATES, row_key(node))?;
        }
        Ok(())
    }

    /// The pending node that has been silent longest, and for at least [`ANSWER_MS`]. A new node
    /// may replace it.
    pub(super) fn most_silent(&self) -> Option<NodeId> {
        let learners = self.log.change().map(|change| change.learners()).unwrap_or_default();
        let silence = |node: NodeId| Some((self.silence(&node)?, node));
        let silent = self.log.nodes().pending().filter(|node| !learners.contains(node));
        let longest = silent.filter_map(silence).filter(|(ms, _)| *ms >= ANSWER_MS).max();
        longest.map(|(_, node)| node)
    }

    /// Tells the leader that this node runs and still wants to be a member. It sends a joiner's request and
    /// ignores the answer.
    fn show_presence(&mut self) {
        let me = self.raft.me();
        let Some(row) = self.log.nodes().head.get(&me) else { return };
        let encryption_key = row.encryption_key.clone();
        let startup = self.raft.startup_seqno();
        let request = JoinRequest::signed(&self.config, &self.keys, encryption_key, startup);
        let packet = Packet::Join(Box::new(request)).encode(self.config.group);
        let leader = self.raft.leader().and_then(|leader| self.log.nodes().peer(&leader));
        let to = leader.map_or(Address::Somebody, Address::Peer);
        self.step.output(Output::Send { to, packet });
    }
}
