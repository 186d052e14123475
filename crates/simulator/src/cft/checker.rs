//! Checks Raft's safety across all members: one leader per view, one vote per member and view, and
//! one committed log.

use std::collections::BTreeMap;
use std::rc::Rc;
use std::sync::Arc;

use quorate_consensus::raft::message::AppendEntries;
use quorate_consensus::raft::{
    Configuration, LogRecord, NodeId, Raft, RaftMessage, Role, Seqno, View,
};
use quorate_crypto::hash::{Digest, Hasher};
use quorate_ledger::service::ccf::{LedgerSecret, TxId};
use quorate_ledger::state::State;

use super::kv::Kv;
use super::made::{DecodedEntry, EntryRegistry, Members};
use super::shadow::MemberModel;
use super::watched::DurableWrite;
use crate::properties::Violation;

/// What a restarted member has found on its disk.
#[derive(Clone, Debug, Default)]
pub struct RecoveredLog {
    /// Its view.
    pub view: View,
    /// Its vote.
    pub voted_for: Option<NodeId>,
    /// Its stored commit index.
    pub commit: Seqno,
    /// Its log begins after this entry.
    pub base: Seqno,
    /// All entries.
    pub entries: Vec<Arc<[u8]>>,
}

/// Tracks the durable state of all members of a group, and checks each of their steps.
#[derive(Debug)]
pub struct Checker {
    secret: LedgerSecret,
    made: EntryRegistry,
    members: Vec<MemberModel>,
    by_id: BTreeMap<NodeId, usize>,
    leaders: BTreeMap<View, usize>,
    votes: BTreeMap<(usize, View), NodeId>,
    /// The longest log that any member knows to be committed.
    committed: Vec<Rc<DecodedEntry>>,
    /// Each commit index that the group has reached, with the view of the signature there.
    commits: Vec<(Seqno, View)>,
    kv: Kv,
    digest: Digest,
}

type CheckResult = Result<(), Violation>;

/// Stands for the leader of a view before a recovery. It equals no machine's index.
const FORMER: usize = usize::MAX;

fn broken(property: &'static str, who: usize, text: impl AsRef<str>) -> CheckResult {
    Err(Violation::new(property, format!("n{who}: {}", text.as_ref())))
}

impl Checker {
    /// A checker without members, for a group with this ledger secret.
    #[must_use]
    pub fn new(secret: LedgerSecret) -> Self {
        Self {
            secret,
            made: EntryRegistry::default(),
            members: Vec::new(),
            by_id: BTreeMap::new(),
            leaders: BTreeMap::new(),
            votes: BTreeMap::new(),
            committed: Vec::new(),
            commits: Vec::new(),
            kv: Kv::default(),
            digest: Digest::default(),
        }
    }

    /// Registers the node of the next machine.
    pub fn join(&mut self, id: NodeId) {
        self.by_id.insert(id, self.members.len());
        self.members.push(MemberModel::new(id));
    }

    /// The model of the member on machine `who`.
    #[must_use]
    pub fn member(&self, who: usize) -> &MemberModel {
        &self.members[who]
    }

    /// The machine of a node.
    #[must_use]
    pub fn machine(&self, id: &NodeId) -> Option<usize> {
        self.by_id.get(id).copied()
    }

    /// Records that a member has lost its disk.
    pub fn lose(&mut self, who: usize) {
        self.members[who].gone = true;
    }

    /// Records that a member's last turn may not have reached its disk.
    pub fn doubt(&mut self, who: usize) {
        self.members[who].uncertain = true;
    }

    /// The longest committed log.
    #[must_use]
    pub fn committed(&self) -> &[Rc<DecodedEntry>] {
        &self.committed
    }

    /// The committed entry at `seqno`.
    #[must_use]
    pub fn committed_at(&self, seqno: Seqno) -> Option<&Rc<DecodedEntry>> {
        self.committed.get(usize::try_from(seqno.checked_sub(1)?).ok()?)
    }

    /// Whether a transaction is committed. The checker learns of a commit only from a turn that is
    /// fully durable. A member whose disk fails in consecutive turns can report a commit to its
    /// clients before that, and then the logs on all disks decide.
    #[must_use]
    pub fn is_committed(&self, tx: TxId) -> bool {
        if let Some(made) = self.committed_at(tx.seqno) {
            return made.view == tx.view;
        }
        (0..self.members.len()).any(|who| {
            let own = self.members[who].entry(tx.seqno);
            own.is_some_and(|made| made.view == tx.view) && self.held_up_to(who) >= tx.seqno
        })
    }

    /// The last signature in a member's log that quorums have on their disks, as [`Self::is_held_by_quorums`]
    /// counts them.
    fn held_up_to(&self, who: usize) -> Seqno {
        let member = &self.members[who];
        let mut reached = self.committed.len() as Seqno;
        loop {
            let next = (reached + 1..=member.last()).rev().filter_map(|seqno| member.entry(seqno));
            let mut signatures = next.filter(|made| made.signature);
            match signatures.find(|made| self.lacks_quorum(who, reached, made).is_none()) {
                Some(made) => reached = made.seqno,
                None => return reached,
            }
        }
    }

    /// The versioned maps of the committed log.
    #[must_use]
    pub const fn kv(&self) -> &Kv {
        &self.kv
    }

    /// Digest of what was committed, and when.
    #[must_use]
    pub const fn digest(&self) -> Digest {
        self.digest
    }

    /// Mixes bytes into the run's digest.
    pub fn note(&mut self, what: &[u8]) {
        let hasher = Hasher::new("quorate.simulated-log.v1").field(self.digest.as_bytes());
        self.digest = hasher.field(what).finish();
    }

    /// The highest view that has had a leader.
    #[must_use]
    pub fn newest_view(&self) -> Option<View> {
        self.leaders.last_key_value().map(|(view, _)| *view)
    }

    /// The members of the newest committed configuration.
    #[must_use]
    pub fn newest(&self) -> Members {
        let mut members = Members::new();
        for made in &self.committed {
            if let Some(after) = made.members(&members) {
                members = after;
            }
        }
        members
    }

    /// The committed configuration and all that uncommitted entries could establish, including
    /// entries that are still in flight and in no log.
    #[must_use]
    pub fn prospects(&self) -> Vec<Members> {
        let newest = self.newest();
        let committed = self.committed.len() as Seqno;
        let mut all: Vec<_> = self.made.changes_after(committed, &newest).collect();
        all.push(newest);
        all
    }

    /// Whether a leader has created an entry with these bytes.
    #[must_use]
    pub fn knows(&self, bytes: &Arc<[u8]>) -> bool {
        self.made.knows(bytes)
    }

    /// Prepares for a disaster recovery from the disk of `survivor`, up to its last signature
    /// `cut`. The first of `nodes` inherits that disk, and the others start empty. The disk may
    /// still hold entries after `cut` until [`Checker::is_recovered`].
    pub fn begin_again(&mut self, survivor: usize, cut: Seqno, nodes: Vec<NodeId>) {
        let mut first = self.members[survivor].clone();
        self.committed.truncate(usize::try_from(cut).unwrap_or(usize::MAX));
        let more = self.committed.len() as Seqno + 1..=cut;
        self.committed.extend(more.filter_map(|seqno| first.entry(seqno).cloned()));
        self.kv = Kv::default();
        for made in &self.committed {
            self.kv.apply(made.seqno, &made.writes);
        }
        self.commits.retain(|(seqno, _)| *seqno <= cut);
        self.votes.clear();
        self.leaders.values_mut().for_each(|leader| *leader = FORMER);
        let kept: Vec<Rc<DecodedEntry>> = self.committed.clone();
        let is_left = |made: &DecodedEntry| {
            kept.get(made.seqno as usize - 1).is_some_and(|kept| kept.view == made.view)
                || first.entry(made.seqno).is_some_and(|own| own.view == made.view)
        };
        self.made.keep(is_left);
        (first.commit, first.kept, first.gone) = (0, 0, false);
        self.members.clear();
        self.by_id.clear();
        nodes.into_iter().for_each(|id| self.join(id));
        first.id = self.members[0].id;
        self.members[0] = first;
    }

    /// Records that the recovery is durable. From now on no entry that it has dropped may appear.
    pub fn is_recovered(&mut self) {
        let last = self.committed.len() as Seqno;
        let cut = self.committed.iter().rev().find(|made| made.recovers).map_or(last, |m| m.seqno);
        let first_view = self.committed.get(cut as usize - 1).map_or(0, |made| made.view);
        let kept = self.committed.clone();
        self.made.keep(|made| {
            let known = kept.get(made.seqno as usize - 1);
            made.view >= first_view || known.is_some_and(|known| known.view == made.view)
        });
    }

    /// Records that this member performs the recovery.
    pub fn recovers(&mut self, who: usize) {
        self.members[who].renews = true;
    }

    /// Checks and records what a member has made durable.
    ///
    /// # Errors
    /// The violated property.
    pub fn durable(&mut self, who: usize, facts: Vec<DurableWrite>) -> CheckResult {
        self.members[who].peak = self.members[who].last();
        facts.into_iter().try_for_each(|fact| match fact {
            DurableWrite::Record(LogRecord::Vote { view, voted_for }) => {
                let member = &mut self.members[who];
                if view < member.view {
                    let text = format!("goes back from view {} to {view}", member.view);
                    return broken("monotonic_view", who, text);
                }
                (member.view, member.voted_for) = (view, voted_for);
                voted_for.map_or(Ok(()), |candidate| self.votes(who, view, candidate))
            }
            DurableWrite::Record(LogRecord::Append(entry)) => {
                self.appends(who, (entry.view, entry.seqno), &entry.bytes)?;
                let kind = self.members[who].last_kind();
                if kind.as_ref() != Some(&entry.kind) {
                    let text = format!("takes entry {} for {:?}", entry.seqno, entry.kind);
                    return broken("configurations", who, format!("{text}, it is {kind:?}"));
                }
                Ok(())
            }
            DurableWrite::Record(LogRecord::Truncate { after }) => {
                let cut = self.members[who].truncate(after);
                cut.or_else(|text| broken("commit_safety", who, text))
            }
            DurableWrite::Record(LogRecord::Commit(seqno)) => {
                let kept = &mut self.members[who].kept;
                *kept = seqno.max(*kept);
                Ok(())
            }
            DurableWrite::Installed(seqno) => self.installs(who, seqno),
        })
    }

    /// Registers the entries that a leader sends, which it may do before its own disk has them.
    fn sends(&mut self, who: usize, append: &AppendEntries) -> CheckResult {
        let mut after = append.prev_term;
        for entry in &append.entries {
            let met = self.made.meet(&entry.bytes, (entry.view, entry.seqno), after, &self.secret);
            match met {
                Ok((made, true)) if self.leaders.get(&made.view) != Some(&who) => {
                    let text = format!("sends {}.{}, which nobody had", made.view, made.seqno);
                    return broken("election_safety", who, text);
                }
                Ok((made, _)) => after = made.view,
                Err(text) => return broken("log_matching", who, text),
            }
        }
        Ok(())
    }

    fn appends(&mut self, who: usize, id: (View, Seqno), bytes: &Arc<[u8]>) -> CheckResult {
        let after = self.members[who].last_view();
        let (made, is_new) = match self.made.meet(bytes, id, after, &self.secret) {
            Ok(found) => found,
            Err(text) => return broken("log_matching", who, text),
        };
        if is_new && self.leaders.get(&made.view).is_some_and(|leader| *leader != who) {
            let text = format!("has {}.{}, which its leader never had", made.view, made.seqno);
            return broken("election_safety", who, text);
        }
        let appended = self.members[who].append(made);
        let member = &mut self.members[who];
        member.peak = member.peak.max(member.last());
        appended.or_else(|text| broken("monotonic_log", who, text))
    }

    fn installs(&mut self, who: usize, seqno: Seqno) -> CheckResult {
        let Some(made) = self.committed_at(seqno) else {
            let text = format!("begins after {seqno}, which nobody has committed");
            return broken("commit_safety", who, text);
        };
        let view = made.view;
        if !made.signature {
            let text = format!("begins after {seqno}, which is no signature");
            return broken("signature_gate", who, text);
        }
        let mut members = Members::new();
        for made in self.committed.iter().take_while(|made| made.seqno <= seqno) {
            if let Some(after) = made.members(&members) {
                members = after;
            }
        }
        // A snapshot does not say where its configuration began.
        self.members[who].install(seqno, view, Some((seqno, members)));
        Ok(())
    }

    fn votes(&mut self, who: usize, view: View, candidate: NodeId) -> CheckResult {
        let before = *self.votes.entry((who, view)).or_insert(candidate);
        if before == candidate {
            return Ok(());
        }
        broken("one_vote", who, format!("votes for {before} and {candidate} in view {view}"))
    }

    fn leads(&mut self, who: usize, view: View) -> CheckResult {
        let before = *self.leaders.entry(view).or_insert(who);
        if before == FORMER {
            let text = format!("leads view {view}, which was led before the group was recovered");
            return broken("one_leader", who, text);
        }
        if before != who {
            return broken("one_leader", who, format!("leads view {view}, and so does n{before}"));
        }
        Ok(())
    }

    /// Checks a member's Raft state after a turn that is fully durable.
    ///
    /// # Errors
    /// The violated property.
    pub fn stands(&mut self, who: usize, raft: &Raft, now: u64) -> CheckResult {
        let member = &self.members[who];
        let found = (raft.last_idx(), raft.view());
        if found != (member.last(), member.view) {
            let text = format!(
                "believes it has written {} entries and view {}; its disk was given {} and {}",
                found.0,
                found.1,
                member.last(),
                member.view
            );
            return broken("durable_before_said", who, text);
        }
        if raft.voted_for() != member.voted_for {
            let text = format!(
                "votes for {:?}; its disk was given {:?}",
                raft.voted_for(),
                member.voted_for
            );
            return broken("durable_before_said", who, text);
        }
        self.commits(who, raft.commit_idx(), now)?;
        self.believes(who, raft)?;
        if raft.role() != Some(Role::Leader) {
            return Ok(());
        }
        let is_new = !self.leaders.contains_key(&raft.view());
        self.leads(who, raft.view())?;
        if is_new {
            self.is_complete(who, raft.view())?;
        }
        self.matches(who, raft)
    }

    /// Checks and records a member's commit index.
    fn commits(&mut self, who: usize, commit: Seqno, now: u64) -> CheckResult {
        let before = self.members[who].commit;
        if commit == before {
            return Ok(());
        }
        if commit < before {
            let text = format!("goes back from commit {before} to {commit}");
            return broken("commit_safety", who, text);
        }
        if !self.members[who].is_signature(commit) {
            return broken("signature_gate", who, format!("commits {commit}, no signature"));
        }
        let known = self.committed.len() as Seqno;
        let from = before.max(self.members[who].base()) + 1;
        for seqno in from..=commit {
            let Some(own) = self.members[who].entry(seqno).cloned() else {
                return broken("commit_safety", who, format!("commits {seqno}, it has it not"));
            };
            match self.committed_at(seqno) {
                Some(other) if other.view == own.view => {}
                Some(other) => {
                    let text = format!("commits {}.{seqno}, others {}", own.view, other.view);
                    return broken("agreement", who, text);
                }
                None => {
                    self.kv.apply(seqno, &own.writes);
                    self.note(own.digest.as_bytes());
                    self.committed.push(own);
                }
            }
        }
        let member = &mut self.members[who];
        member.commit = commit;
        member.promised = member.promised.max(commit);
        if commit > known {
            self.note(&[now.to_be_bytes(), (who as u64).to_be_bytes()].concat());
            let view = self.committed_at(commit).map_or(0, |made| made.view);
            self.commits.push((commit, view));
            self.is_held_by_quorums(who, known, commit)?;
        }
        Ok(())
    }

    /// Checks that a quorum of each active configuration has stored the newly committed entries. It
    /// advances by signatures, because each may end a configuration.
    fn is_held_by_quorums(&self, who: usize, known: Seqno, commit: Seqno) -> CheckResult {
        let mut reached = known;
        while reached < commit {
            let next = self.committed[reached as usize..commit as usize].iter().rev();
            let mut signatures = next.filter(|made| made.signature);
            match signatures.find(|made| self.lacks_quorum(who, reached, made).is_none()) {
                Some(made) => reached = made.seqno,
                None => {
                    let first = self
                        .committed_at(commit)
                        .and_then(|made| self.lacks_quorum(who, reached, made));
                    let text = first.unwrap_or_else(|| "there is no signature".to_owned());
                    return broken("commit_safety", who, format!("commits {commit}: {text}"));
                }
            }
        }
        Ok(())
    }

    /// Describes a configuration in which no quorum has stored `made`, given the earlier commit
    /// index `known`; `None` if all have a quorum.
    fn lacks_quorum(&self, who: usize, known: Seqno, made: &DecodedEntry) -> Option<String> {
        let configurations = self.members[who].configurations_from(known);
        configurations.iter().filter(|(at, _)| *at <= made.seqno).find_map(|(at, members)| {
            let nodes = members.keys().filter_map(|id| self.machine(id));
            let holders = nodes.filter(|node| self.members[*node].holds(made)).count();
            let needed = members.len() / 2 + 1;
            (holders < needed).then(|| {
                format!(
                    "{holders} of configuration {at} have {} on their disks; {needed} are a quorum",
                    made.seqno
                )
            })
        })
    }

    /// Checks that a member's configurations and retirement phase follow from its log.
    fn believes(&self, who: usize, raft: &Raft) -> CheckResult {
        let member = &self.members[who];
        // A member that resumes with a snapshot does not know which earlier entry began the configuration.
        let began = |configuration: Configuration| {
            let idx = configuration.idx.max(raft.startup_seqno());
            Configuration { idx, ..configuration }
        };
        if !raft.configurations().iter().cloned().eq(member.active().map(began)) {
            let expected: Vec<_> = member.active().map(began).collect();
            let found = raft.configurations();
            let text = format!("active configurations are {found:?}, not {expected:?}");
            return broken("configurations", who, text);
        }
        if let Some(at) = member.ended().filter(|at| *at > member.kept) {
            let text = format!("counts no configuration before {at}");
            let kept = format!("its disk was given commit {}", member.kept);
            return broken("durable_before_said", who, format!("{text}; {kept}"));
        }
        let expected = member.phase();
        if raft.phase() != expected {
            let text = format!("is {:?}, by its log {expected:?}", raft.phase());
            return broken("retirement", who, text);
        }
        Ok(())
    }

    /// Checks that a new leader has all entries committed in earlier views.
    fn is_complete(&self, who: usize, view: View) -> CheckResult {
        let before = self.commits.iter().rev().find(|(_, of)| *of < view);
        let Some(made) = before.and_then(|(seqno, _)| self.committed_at(*seqno)) else {
            return Ok(());
        };
        if self.members[who].holds(made) {
            return Ok(());
        }
        let text = format!("leads view {view} without {}.{}", made.view, made.seqno);
        broken("leader_completeness", who, text)
    }

    /// Checks that a leader's match indices do not exceed what the followers in its view have
    /// stored, unless their disks are lost.
    fn matches(&self, who: usize, raft: &Raft) -> CheckResult {
        for (id, peer) in raft.peers() {
            let Some(member) = self.machine(id).map(|node| &self.members[node]) else { continue };
            let known = !member.uncertain && !member.gone;
            if member.view == raft.view() && peer.matched > member.last() && known {
                let (matched, last) = (peer.matched, member.last());
                let text = format!("believes that {id} has {matched}, it has {last}");
                return broken("durable_before_said", who, text);
            }
        }
        Ok(())
    }

    /// Compares a member's committed state with the state that the committed log yields.
    ///
    /// # Errors
    /// If they differ.
    pub fn has_state(&self, who: usize, state: Option<&State>) -> CheckResult {
        let commit = self.members[who].commit;
        if commit != self.committed.len() as Seqno || state == Some(self.kv.state()) {
            return Ok(());
        }
        let of = |state: &State, map: &str| -> Vec<String> {
            state.iter(map).map(|(key, value)| format!("{key:?}={value:?}")).collect()
        };
        let other = state.and_then(|state| {
            let maps = state.maps().chain(self.kv.state().maps());
            maps.map(|map| (map, of(state, map), of(self.kv.state(), map))).find(|(_, a, b)| a != b)
        });
        broken("state_digest", who, format!("after {commit}, found and expected: {other:?}"))
    }

    /// Checks a message that a member sends.
    ///
    /// # Errors
    /// The violated property.
    pub fn says(&mut self, who: usize, to: Option<NodeId>, message: &RaftMessage) -> CheckResult {
        let member = &self.members[who];
        match message {
            RaftMessage::AppendEntries(append) => {
                self.leads(who, append.term)?;
                self.sends(who, append)
            }
            RaftMessage::AppendEntriesResponse(answer)
                if answer.success && answer.last_log_idx > member.peak =>
            {
                let (said, last) = (answer.last_log_idx, member.peak);
                let text = format!("acknowledges {said}, its disk was given {last}");
                broken("durable_before_said", who, text)
            }
            RaftMessage::RequestVote(request) => self.votes(who, request.term, member.id),
            RaftMessage::RequestVoteResponse(answer) if answer.granted => {
                if member.view < answer.term {
                    let text = format!("votes in view {}, not written", answer.term);
                    return broken("durable_before_said", who, text);
                }
                to.map_or(Ok(()), |candidate| self.votes(who, answer.term, candidate))
            }
            _ => Ok(()),
        }
    }

    /// Checks what a member has found on its disk after a restart.
    ///
    /// # Errors
    /// If durable data are missing or changed.
    pub fn reopened(&mut self, who: usize, found: &RecoveredLog) -> CheckResult {
        let member = &self.members[who];
        let (promised, uncertain) = (member.promised, member.uncertain);
        let kept = found.base + found.entries.len() as Seqno;
        if found.view < member.view {
            let text = format!("was in view {}, and is in {} again", member.view, found.view);
            return broken("durability", who, text);
        }
        if found.commit < member.kept {
            let text = format!("ended a configuration with commit {}, finds", member.kept);
            return broken("durability", who, format!("{text} {}", found.commit));
        }
        let same = found.voted_for == member.voted_for;
        if found.view == member.view && !same && !(uncertain && member.voted_for.is_none()) {
            let text = format!(
                "has voted for {:?} in view {}, it finds {:?}",
                member.voted_for, found.view, found.voted_for
            );
            return broken("durability", who, text);
        }
        if kept < promised || (kept < member.last() && !uncertain) {
            let last = member.last();
            let text = format!("had {last} entries and promised {promised}, it finds {kept}");
            return broken("durability", who, text);
        }
        self.rebuild(who, found)
    }

    /// Rebuilds a member's model from the log that it has found, and compares that with its log
    /// before the restart.
    fn rebuild(&mut self, who: usize, found: &RecoveredLog) -> CheckResult {
        let old = self.members[who].clone();
        let mut fresh = MemberModel::new(old.id);
        (fresh.view, fresh.voted_for) = (found.view, found.voted_for);
        (fresh.promised, fresh.kept, fresh.renews) = (old.promised, found.commit, true);
        self.members[who] = fresh;
        if found.base > 0 {
            let promised = old.promised;
            self.installs(who, found.base)?;
            self.members[who].promised = promised.max(found.base);
        }
        for (seqno, bytes) in (found.base + 1..).zip(&found.entries) {
            let own = old.entry(seqno);
            let same = own.is_some_and(|own| own.bytes == *bytes);
            if own.is_some() && !same && (seqno <= old.promised || !old.uncertain) {
                let text = format!("finds another entry {seqno} than it had");
                return broken("durability", who, text);
            }
            let made = match DecodedEntry::read(bytes, 0, &self.secret) {
                Ok(made) => made,
                Err(text) => return broken("durability", who, format!("entry {seqno}: {text}")),
            };
            self.appends(who, (made.view, made.seqno), bytes)?;
        }
        self.members[who].renews = false;
        Ok(())
    }
}
