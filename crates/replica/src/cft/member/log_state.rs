//! Everything that a member derives from the entries of its log.
//!
//! State, Merkle tree, the nodes' rows, idempotency keys and the newest entries all end with the same
//! entry and have the same one committed. [`LogState`] lends them for reading only, and moves them
//! together: by [`LogState::append`], [`LogState::roll_back`] and [`LogState::commit`]. After an
//! error of one of these they may differ, and the member must stop.

mod checks;
pub(super) mod keeping;
pub(super) mod recent;
pub(super) mod replay;

use std::collections::BTreeMap;
use std::ops::BitOrAssign;

use quorate_consensus::core::Time;
use quorate_consensus::footprint::Footprint;
use quorate_consensus::image::Image;
use quorate_consensus::raft::{Entry, EntryKind, NodeId, Seqno, View};
use quorate_ledger::service::ccf::Transaction;
use quorate_ledger::service::ccf::maps::{
    NodeStatus, SERVICE_INFO, SINGLE, SNAPSHOT_EVIDENCE, ServiceInfo, read_row,
};
use quorate_ledger::service::ccf::signature::is_signature;
use quorate_ledger::state::WriteSet;

use super::keyed::Keyed;
use crate::backlog::Backlog;
use crate::cft::api::{Config, LedgerSecret, PeerRef, ServiceStatus};
use crate::cft::chain::Chain;
use crate::cft::kv::Store;
use crate::cft::limits::MAX_INTRODUCED;
use crate::cft::nodes::{Change, MEMBER_CHANGE, Nodes, change_of};
use crate::cft::parallel;
use crate::limits::SNAPSHOT_BACKLOG;
use recent::Recent;

/// Which of the things that the node watches a change of the log has touched.
#[derive(Clone, Copy, Debug, Image)]
pub(super) struct Touched {
    /// Rows of nodes.
    pub(super) nodes: bool,
    /// Maps of parallel chains.
    pub(super) parallel: bool,
}

impl BitOrAssign for Touched {
    fn bitor_assign(&mut self, other: Self) {
        self.nodes |= other.nodes;
        self.parallel |= other.parallel;
    }
}

/// The log of a member, executed.
#[derive(Debug, Image)]
pub(super) struct LogState {
    store: Store,
    chain: Chain,
    recent: Recent,
    /// The kinds of entries that mean something to the protocol and are no signatures. There are
    /// few of them.
    kinds: BTreeMap<Seqno, EntryKind>,
    nodes: Nodes,
    #[unsaved]
    keyed: Keyed,
    service: Option<ServiceInfo>,
    /// The last view in which this member has verified a signature with keys.
    verified_view: View,
    /// What the committed entries have written since the last one with the digest of a snapshot. Every log has that
    /// entry, whether its node has taken the snapshot or not.
    backlog: Backlog,
}

impl LogState {
    /// The state of an empty log.
    pub(super) fn new(config: &Config, secret: LedgerSecret) -> Self {
        Self {
            store: Store::default(),
            chain: Chain::new(secret, config.settings.chunk_size),
            recent: Recent::new(config.recent_entries),
            kinds: BTreeMap::new(),
            nodes: Nodes::default(),
            keyed: Keyed::default(),
            service: None,
            verified_view: 0,
            backlog: Backlog::default(),
        }
    }

    /// Notes that all entries so far are durable. The driver begins a turn only then.
    pub(super) fn begin_turn(&mut self) {
        self.store.begin_turn(self.chain.last_idx());
    }

    /// Applies the next entry, which has these writes.
    pub(super) fn append(
        &mut self,
        now: Time,
        entry: &Entry,
        writes: WriteSet,
    ) -> Result<Touched, String> {
        let say = |what: String| format!("entry {}: {what}", entry.seqno);
        self.keyed.append(&self.store, &writes);
        let nodes = self.nodes.append(&writes).map_err(|e| say(e.to_string()))?;
        let signs = entry.kind == EntryKind::Signature;
        self.chain.append(&entry.bytes, signs, now).map_err(|e| say(e.to_string()))?;
        if let Some(Some(row)) = writes.get(SERVICE_INFO, &SINGLE) {
            self.service = Some(read_row(SERVICE_INFO, row).map_err(|e| say(e.to_string()))?);
        }
        if matches!(entry.kind, EntryKind::Configuration(_) | EntryKind::Retired(_)) {
            self.kinds.insert(entry.seqno, entry.kind.clone());
        }
        let parallel = parallel::concerns(&writes);
        self.store.append(entry.seqno, writes);
        self.recent.push(entry.clone());
        Ok(Touched { nodes, parallel })
    }

    /// Undoes all entries after `after`, none of which is committed.
    pub(super) fn roll_back(&mut self, now: Time, after: Seqno) -> Result<Touched, String> {
        let parallel = parallel::exists(&self.store);
        self.store.roll_back(after);
        self.chain.roll_back(after, now);
        self.recent.roll_back(after);
        self.kinds.split_off(&(after + 1));
        self.reload()?;
        Ok(Touched { nodes: true, parallel })
    }

    /// Reads everything again that is a copy of rows of the store.
    fn reload(&mut self) -> Result<(), String> {
        self.keyed.reload(&self.store);
        self.nodes.reload(&self.store).map_err(|e| e.to_string())?;
        let service = self.store.head(SERVICE_INFO, &SINGLE);
        let service = service.map(|row| read_row(SERVICE_INFO, &row)).transpose();
        self.service = service.map_err(|e| e.to_string())?;
        Ok(())
    }

    /// Commits all entries up to the signature `seqno`.
    pub(super) fn commit(&mut self, seqno: Seqno) -> Result<(), String> {
        while self.commit_next(seqno)?.is_some() {}
        Ok(())
    }

    /// One step of [`Self::commit`], for a caller that reads the state after each entry. Returns the
    /// entry's number and writes. The commit is complete when this returns `None`.
    pub(super) fn commit_next(
        &mut self,
        seqno: Seqno,
    ) -> Result<Option<(Seqno, WriteSet, Touched)>, String> {
        let Some((at, writes)) = self.store.commit_next(seqno) else {
            // The tree forgets its leaves only now, because a snapshot on the way needs one.
            self.chain.commit(seqno);
            return Ok(None);
        };
        if writes.get(SNAPSHOT_EVIDENCE, &SINGLE).is_some() {
            self.backlog = Backlog::after(self.store.committed());
        } else {
            let rows =
                writes.iter().map(|(_, key, value)| key.len() + value.map_or(0, |v| v.len()));
            self.backlog.add(rows.sum());
        }
        let nodes = self.nodes.commit(at, &writes).map_err(|e| e.to_string())?;
        let parallel = parallel::concerns(&writes);
        Ok(Some((at, writes, Touched { nodes, parallel })))
    }

    /// Adds the kinds of entries from before the snapshot with which this member has resumed.
    pub(super) fn add_earlier_kinds(&mut self, mut kinds: BTreeMap<Seqno, EntryKind>) {
        self.kinds.append(&mut kinds);
    }

    /// Adds the peers that a joiner has learned with its admission. Rows have precedence.
    pub(super) fn tell(&mut self, nodes: Vec<(NodeId, PeerRef)>) {
        self.nodes.tell(nodes);
    }

    /// Adds the peer of a node that has proved its identity. Rows have precedence.
    pub(super) fn introduce(&mut self, node: NodeId, peer: PeerRef) {
        self.nodes.introduce(node, peer);
    }

    /// Whether the committed entries since the last snapshot have so many bytes that the next one is due.
    pub(super) fn has_backlog(&self) -> bool {
        self.backlog.is_due(self.store.committed(), SNAPSHOT_BACKLOG)
    }

    pub(super) const fn store(&self) -> &Store {
        &self.store
    }

    pub(super) const fn chain(&self) -> &Chain {
        &self.chain
    }

    pub(super) const fn recent(&self) -> &Recent {
        &self.recent
    }

    pub(super) const fn nodes(&self) -> &Nodes {
        &self.nodes
    }

    pub(super) const fn keyed(&self) -> &Keyed {
        &self.keyed
    }

    /// Builds the index of idempotency keys from the store.
    pub(super) fn reload_keyed(&mut self) {
        self.keyed.reload(&self.store);
    }

    /// The service's row after the last appended transaction.
    pub(super) const fn service(&self) -> Option<&ServiceInfo> {
        self.service.as_ref()
    }

    pub(super) fn is_open(&self) -> bool {
        self.service.as_ref().is_some_and(|service| service.status == ServiceStatus::Open)
    }

    /// Whether this peer is a node that the operator has admitted, now or earlier.
    pub(super) fn is_admitted(&self, peer: &PeerRef) -> bool {
        let learners = self.committed_change().map(|change| change.learners()).unwrap_or_default();
        self.nodes.is_admitted(peer, &learners)
    }

    /// The kind that an entry of this log has for the protocol.
    pub(super) fn kind_at(&self, seqno: Seqno, bytes: &[u8]) -> EntryKind {
        if let Some(kind) = self.kinds.get(&seqno) {
            return kind.clone();
        }
        let transaction = Transaction::decode_public(bytes);
        let signs = transaction.is_ok_and(|transaction| is_signature(&transaction.writes));
        if signs { EntryKind::Signature } else { EntryKind::Raw }
    }

    /// The change that waits for learners.
    pub(super) fn change(&self) -> Option<Change> {
        change_of(self.store.head(MEMBER_CHANGE, &SINGLE).as_ref()).ok().flatten()
    }

    /// The same change, if it is committed.
    pub(super) fn committed_change(&self) -> Option<Change> {
        change_of(self.store.committed().get(MEMBER_CHANGE, &SINGLE).as_ref()).ok().flatten()
    }

    /// Whether the retirement of a node is complete according to the committed state.
    pub(super) fn is_removable(&self, node: &NodeId) -> bool {
        let row = self.nodes.committed.get(node);
        row.is_some_and(|(row, _)| row.status == NodeStatus::Retired && row.retired_committed)
    }

    /// The last entry that begins a configuration without this node.
    pub(super) fn last_configuration_without(&self, node: &NodeId) -> Option<Seqno> {
        let lacks = |kind: &EntryKind| matches!(kind, EntryKind::Configuration(nodes) if !nodes.contains(node));
        self.kinds.iter().rfind(|(_, kind)| lacks(kind)).map(|(seqno, _)| *seqno)
    }

    pub(super) fn footprint(&self, into: &mut Footprint) {
        into.add("cft_introduced", self.nodes.introduced(), MAX_INTRODUCED);
        self.recent.footprint(into);
    }
}
