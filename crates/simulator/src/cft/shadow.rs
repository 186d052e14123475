//! A model of one member's durable state, from which the checker derives what its Raft state must
//! be.

use std::collections::BTreeSet;
use std::rc::Rc;

use quorate_consensus::raft::{Configuration, EntryKind, NodeId, Phase, Seqno, View};
use quorate_ledger::service::ccf::maps::NodeStatus;

use super::made::{DecodedEntry, Members};

/// What a member has made durable.
#[derive(Clone, Debug)]
pub struct MemberModel {
    /// The member's node id.
    pub id: NodeId,
    /// Whether its disk is lost. The model keeps its last state, and the member never sends again.
    pub gone: bool,
    /// Whether its last turn may be missing from its disk, after a power loss or a disk error.
    pub uncertain: bool,
    /// Its view.
    pub view: View,
    /// Its vote in that view.
    pub voted_for: Option<NodeId>,
    /// The highest seqno in its log during its last turn. It may have acknowledged that before it
    /// truncated the log.
    pub peak: Seqno,
    /// Its commit index since its last restart.
    pub commit: Seqno,
    /// The highest commit index that it has ever had.
    pub promised: Seqno,
    /// The commit index that it has stored, or has found on its disk.
    pub kept: Seqno,
    /// Its log begins after this entry.
    base: Seqno,
    base_view: View,
    entries: Vec<Rc<DecodedEntry>>,
    /// All configurations in its log, and the one in force at the base.
    configurations: Vec<(Seqno, Members)>,
    signatures: Vec<Seqno>,
    /// The entries that mark a node's retirement as committed.
    retired: Vec<(Seqno, NodeId)>,
    /// Whether it is recovering the group or replaying its log after a restart. In both cases a
    /// recovery entry ends all earlier configurations at once.
    pub renews: bool,
    /// Seqno of the last recovery entry that it appended while `renews` was set.
    renewed: Option<Seqno>,
}

impl MemberModel {
    /// A member with an empty disk.
    #[must_use]
    pub const fn new(id: NodeId) -> Self {
        Self {
            id,
            gone: false,
            uncertain: false,
            view: 0,
            voted_for: None,
            peak: 0,
            commit: 0,
            promised: 0,
            kept: 0,
            base: 0,
            base_view: 0,
            entries: Vec::new(),
            configurations: Vec::new(),
            signatures: Vec::new(),
            retired: Vec::new(),
            renews: false,
            renewed: None,
        }
    }

    /// Its log begins after this entry.
    #[must_use]
    pub const fn base(&self) -> Seqno {
        self.base
    }

    /// Seqno of its last entry.
    #[must_use]
    pub fn last(&self) -> Seqno {
        self.base + self.entries.len() as u64
    }

    /// The view of its last entry; 0 if it has neither entries nor a snapshot.
    #[must_use]
    pub fn last_view(&self) -> View {
        self.entries.last().map_or(self.base_view, |entry| entry.view)
    }

    /// The entry at `seqno`, if its log has it.
    #[must_use]
    pub fn entry(&self, seqno: Seqno) -> Option<&Rc<DecodedEntry>> {
        let at = seqno.checked_sub(self.base + 1)?;
        self.entries.get(usize::try_from(at).ok()?)
    }

    /// Whether its log has this entry, or its snapshot covers the entry's seqno.
    #[must_use]
    pub fn holds(&self, made: &DecodedEntry) -> bool {
        made.seqno <= self.base || self.entry(made.seqno).is_some_and(|own| own.view == made.view)
    }

    /// Whether the entry at `seqno` is a signature. The last entry of a snapshot always is.
    #[must_use]
    pub fn is_signature(&self, seqno: Seqno) -> bool {
        seqno == self.base || self.signatures.binary_search(&seqno).is_ok()
    }

    /// The last signature in its log, or the snapshot that it begins after; 0 if there is none.
    #[must_use]
    pub fn last_signature(&self) -> Seqno {
        self.signatures.last().copied().unwrap_or(self.base)
    }

    /// Whether its log has a signed recovery entry after `seqno`.
    #[must_use]
    pub fn is_recovered_after(&self, seqno: Seqno) -> bool {
        let mut later = self.entries.iter().filter(|made| made.recovers && made.seqno > seqno);
        later.any(|made| made.seqno < self.last_signature())
    }

    /// The configurations from the one in force at `seqno` on. A recovery ends all earlier ones
    /// without their quorums.
    pub fn configurations_from(&self, seqno: Seqno) -> &[(Seqno, Members)] {
        let later = self.configurations.partition_point(|(at, _)| *at <= seqno);
        let renewed = self.renewed.unwrap_or_default();
        let ended = self.configurations.partition_point(|(at, _)| *at < renewed);
        &self.configurations[later.saturating_sub(1).max(ended)..]
    }

    /// Replaces the log by a snapshot at `seqno` with the configuration `members`.
    pub fn install(&mut self, seqno: Seqno, view: View, members: Option<(Seqno, Members)>) {
        self.entries.clear();
        self.signatures.clear();
        self.retired.clear();
        (self.base, self.base_view) = (seqno, view);
        self.configurations = members.into_iter().collect();
        self.renewed = None;
        self.commit = seqno;
        self.promised = self.promised.max(seqno);
        self.kept = self.kept.max(seqno);
    }

    /// Appends an entry.
    ///
    /// # Errors
    /// If its seqno or view cannot follow the last entry.
    pub fn append(&mut self, made: Rc<DecodedEntry>) -> Result<(), String> {
        let (last, view) = (self.last(), self.last_view());
        if made.seqno != last + 1 {
            return Err(format!("entry {}.{} comes after {last}", made.view, made.seqno));
        }
        if made.view < view {
            return Err(format!("entry {}.{} comes after view {view}", made.view, made.seqno));
        }
        if made.view > view && last > 0 && !self.is_signature(last) {
            let text = format!("view {} begins at {}, after no signature", made.view, made.seqno);
            return Err(text);
        }
        if made.signature {
            self.signatures.push(made.seqno);
        }
        let empty = Members::new();
        let before = self.configurations.last().map_or(&empty, |(_, members)| members);
        if let Some(members) = made.members(before) {
            self.configurations.push((made.seqno, members));
        }
        for (node, row) in &made.nodes {
            if matches!(row, Some((NodeStatus::Retired, true))) {
                self.retired.push((made.seqno, *node));
            }
        }
        if made.recovers && self.renews {
            self.renewed = Some(made.seqno);
        }
        self.entries.push(made);
        Ok(())
    }

    /// The Raft kind of the last entry, derived from its writes.
    #[must_use]
    pub fn last_kind(&self) -> Option<EntryKind> {
        let last = self.entries.last()?;
        if last.signature {
            return Some(EntryKind::Signature);
        }
        if let Some((at, members)) = self.configurations.last()
            && *at == last.seqno
        {
            return Some(EntryKind::Configuration(members.keys().copied().collect()));
        }
        let retired = self.retired.iter().filter(|(at, _)| *at == last.seqno);
        let retired: Vec<NodeId> = retired.map(|(_, node)| *node).collect();
        Some(if retired.is_empty() { EntryKind::Raw } else { EntryKind::Retired(retired) })
    }

    /// Drops the entries after `after`.
    ///
    /// # Errors
    /// If the member has known one of them to be committed.
    pub fn truncate(&mut self, after: Seqno) -> Result<(), String> {
        if after < self.promised {
            return Err(format!("cuts its log after {after}, and {} is committed", self.promised));
        }
        let keep = usize::try_from(after - self.base).expect("not below what is committed");
        self.entries.truncate(keep);
        self.signatures.retain(|at| *at <= after);
        self.configurations.retain(|(at, _)| *at <= after);
        self.retired.retain(|(at, _)| *at <= after);
        self.renewed = self.renewed.filter(|at| *at <= after);
        Ok(())
    }

    /// The configurations that must be active at its commit index.
    pub fn active(&self) -> impl Iterator<Item = Configuration> {
        self.configurations_from(self.commit).iter().map(|(idx, members)| Configuration {
            idx: *idx,
            nodes: members.keys().copied().collect::<BTreeSet<NodeId>>(),
        })
    }

    /// Seqno of the oldest active configuration, if its commit has ended an earlier one.
    #[must_use]
    pub fn ended(&self) -> Option<Seqno> {
        let all = self.configurations_from(0);
        let active = self.configurations_from(self.commit);
        let first = active.first().map(|(at, _)| *at)?;
        (all.len() > active.len()).then_some(first)
    }

    /// The retirement phase that follows from its log and commit index.
    #[must_use]
    pub fn phase(&self) -> Option<Phase> {
        let mut was = false;
        let mut left_at = None;
        for (at, members) in &self.configurations {
            let is = members.contains_key(&self.id);
            if was && !is {
                left_at = Some(*at);
            } else if is {
                left_at = None;
            }
            was = is;
        }
        let left_at = left_at?;
        let later = self.signatures.partition_point(|at| *at <= left_at);
        Some(match self.signatures.get(later) {
            None => Phase::Ordered,
            Some(at) if *at > self.commit => Phase::Signed,
            Some(_) => {
                let named = |(at, node): &(Seqno, NodeId)| *at <= self.commit && *node == self.id;
                if self.retired.iter().any(named) {
                    Phase::RetiredCommitted
                } else {
                    Phase::Completed
                }
            }
        })
    }
}
