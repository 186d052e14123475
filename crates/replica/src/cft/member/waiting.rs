//! What the group waits for while it commits nothing, and which nodes are missing.
//!
//! A leader whose transactions are not committed names the nodes that have not acknowledged them. It steps
//! down when it has not heard a quorum for an election timeout. From then on every remaining node runs for
//! election again and again, and names the nodes that it does not hear.

use std::collections::BTreeMap;

use quorate_consensus::core::Time;
use quorate_consensus::image::Image;
use quorate_consensus::raft::{Configuration, NodeId, Raft, Role, Seqno};

use super::Member;
use crate::api::{Awaited, MissingMember, WaitingFor};

/// The progress that this node last saw.
#[derive(Debug, Image)]
pub(super) struct Watch {
    /// When this process began to watch.
    opened: Time,
    /// When each other node was last heard.
    heard: BTreeMap<NodeId, Time>,
    committed: Seqno,
    waits: bool,
    /// When something was last committed, or, if that is later, when this node began to wait for a commit or
    /// a leader.
    moved_at: Time,
}

impl Watch {
    pub(super) fn new(now: Time) -> Self {
        let (heard, committed, waits) = (BTreeMap::new(), 0, false);
        Self { opened: now, heard, committed, waits, moved_at: now }
    }

    /// Notes that this node received something from another node of the group.
    pub(super) fn heard(&mut self, node: NodeId, now: Time) {
        self.heard.insert(node, now);
    }

    /// Called at the end of each turn.
    pub(super) fn look(&mut self, raft: &Raft, now: Time) {
        let waits = waits(raft).is_some();
        if !waits || !self.waits || self.committed != raft.commit_idx() {
            self.moved_at = now;
        }
        self.waits = waits;
        self.committed = raft.commit_idx();
        if self.heard.len() > raft.peers().len() {
            self.heard.retain(|node, _| raft.peers().contains_key(node));
        }
    }

    fn last(&self, node: &NodeId) -> Time {
        self.heard.get(node).copied().unwrap_or(self.opened)
    }
}

/// The operation in progress that needs a quorum.
fn waits(raft: &Raft) -> Option<Awaited> {
    match raft.role()? {
        Role::Leader => (raft.uncommitted_signatures() > 0).then_some(Awaited::Commit),
        _ => raft.leader().is_none().then_some(Awaited::Election),
    }
}

impl<K> Member<K> {
    /// What the group waits for; `None` while it makes progress. Called in every turn.
    pub(super) fn waiting_for(&self) -> Option<WaitingFor<NodeId>> {
        let (raft, watch, now) = (&self.raft, &self.watch, self.now);
        let what = waits(raft)?;
        let timeout = self.config.settings.election_timeout_ms;
        // An election may end in a tie. The next one begins within an election timeout, and half a timeout
        // more is plenty for its few messages.
        if now < watch.moved_at.after(timeout + timeout / 2) {
            return None;
        }
        let is_there = |node: &NodeId| match (what, raft.peers().get(node)) {
            _ if *node == raft.me() => true,
            (Awaited::Commit, Some(peer)) => peer.matched > raft.commit_idx(),
            // Without a leader, each running node sends something at least once per election timeout.
            _ => watch.heard.get(node).is_some_and(|last| now < last.after(2 * timeout)),
        };
        let there = |c: &Configuration| c.nodes.iter().filter(|node| is_there(node)).count();
        let quorum = |c: &Configuration| c.nodes.len() / 2 + 1;
        // Each active configuration needs a quorum of its own.
        let lacking = raft.configurations().iter().find(|c| there(c) < quorum(c));
        let shown = lacking.or_else(|| raft.configurations().last())?;
        let missing = shown.nodes.iter().filter(|node| lacking.is_some() && !is_there(node));
        Some(WaitingFor {
            what,
            since: watch.moved_at,
            members: missing
                .map(|node| MissingMember { member: *node, since: watch.last(node) })
                .collect(),
            there: Some(there(shown)),
            needed: quorum(shown),
        })
    }
}
