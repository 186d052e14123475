//! Executes a stored log again when a member is opened.

use std::fmt::Display;
use std::sync::Arc;

use quorate_consensus::core::Time;
use quorate_consensus::raft::durable::{Kept, Log, Recovered, SnapshotFile};
use quorate_consensus::raft::{
    Configuration, Entry, EntryKind, PersistedState, Seqno, Snapshot as RaftSnapshot, View,
};
use quorate_crypto::hash::Digest;
use quorate_ledger::mutants::{Mutant, mutated};
use quorate_ledger::service::ccf::maps::{
    SERVICE_ENDORSEMENTS, SERVICE_INFO, SINGLE, ServiceInfo, read_row,
};
use quorate_ledger::service::ccf::signature::{Identities, Signature, is_signature};
use quorate_ledger::service::ccf::snapshot::{Snapshot, SnapshotError};
use quorate_ledger::service::ccf::{Head, Transaction};
use quorate_ledger::state::State;

use super::{LogState, keeping};
use crate::cft::api::Config;
use crate::cft::chain::Chain;
use crate::cft::driver::OpenError;
use crate::cft::keys::Keys;
use crate::cft::kv::Store;
use crate::cft::limits::REPLAY_BYTES;
use crate::cft::member::me;
use crate::cft::member::settling::settled_at;
use crate::cft::member::snapshots::starts;
use crate::cft::nodes::SETTLED;

/// The last signature of a log that is replayed, with what the ledger had before it.
struct LastSignature {
    seqno: Seqno,
    bytes: Arc<[u8]>,
    signature: Signature,
    /// The signature before it.
    previous: Seqno,
    /// The certificates of the node that signed, and of the service.
    node: String,
    service: String,
}

/// What a member knew before the first entry that it has executed.
pub(in crate::cft::member) struct Start {
    /// The root of the Merkle tree.
    pub root: Digest,
    /// Whether the node was a member.
    pub is_member: bool,
}

/// What the replay of a log has found.
#[derive(Default)]
struct ReplayResult {
    last: Option<LastSignature>,
    /// The last entry with which a recovery began. 0 if there is none.
    recovery: Seqno,
}

impl ReplayResult {
    /// The last recovery that a signature covers. Its first entry is committed.
    fn recovered_at(&self) -> Seqno {
        let signed = self.last.as_ref().map_or(0, |last| last.seqno);
        if self.recovery < signed { self.recovery } else { 0 }
    }
}

impl LogState {
    /// Executes the log again, with the checks that a follower makes.
    pub(in crate::cft::member) fn replay<L: Log>(
        &mut self,
        now: Time,
        config: &Config,
        keys: &impl Keys,
        recovered: &Recovered,
        log: &L,
    ) -> Result<(PersistedState, Start), OpenError>
    where
        L::Error: Display,
    {
        self.set_files(log.files());
        let snapshot = match (&recovered.kept, &recovered.snapshot) {
            (Some(Kept { state: kept, chunk }), _) => {
                let unknown = || OpenError::Entry(kept.block.0.0, "its state has no note".into());
                let (snapshot, backlog) = keeping::read(kept).ok_or_else(unknown)?;
                self.backlog = backlog;
                let begun = self.begin_after(config, snapshot)?;
                chunk.iter().for_each(|entry| self.chain.count_in_chunk(entry));
                Some(begun)
            }
            (None, Some(file)) => Some(self.begin_after(config, self.decode(keys, file)?)?),
            (None, None) => None,
        };
        let mut starts = snapshot.as_ref().map_or_else(Vec::new, |it| it.views.starts().to_vec());
        let root = self.chain.tree().root();
        let start = Start { root, is_member: self.nodes.trusted().contains(&me(keys)) };
        let mut kinds: Vec<(View, EntryKind)> = Vec::new();
        let mut found = ReplayResult::default();
        let mut next = self.chain.last_idx() + 1;
        while next <= recovered.last_idx {
            let read = log.entries(next, recovered.last_idx, REPLAY_BYTES);
            let read = read.map_err(|error| OpenError::Log(error.to_string()))?;
            if read.is_empty() {
                return Err(OpenError::Log(format!("entry {next} is missing")));
            }
            for bytes in read {
                let (view, kind) = self.replay_entry(now, keys, next, bytes, &mut found)?;
                if starts.last().is_none_or(|(last, _)| *last < view) {
                    starts.push((view, next));
                }
                // The check of the last signature needs the leaves from the one before it on.
                let previous = found.last.as_ref().map_or(0, |last| last.previous);
                if self.store.commit_idx() < previous && previous <= recovered.commit_idx {
                    self.commit_replayed(previous, &starts)?;
                }
                kinds.push((view, kind));
                next += 1;
            }
        }
        if let Some(last) = &found.last {
            self.check_last(keys, last).map_err(|what| OpenError::Entry(last.seqno, what))?;
        }
        let settled = settled_at(self.store.head(SETTLED, &SINGLE).as_ref());
        let kept = PersistedState {
            view: recovered.view,
            voted_for: recovered.voted_for.filter(|_| !mutated(Mutant::CftVoteForgotten)),
            snapshot,
            entries: kinds,
            commit_idx: recovered.commit_idx.max(self.store.commit_idx()).max(settled),
            missing: recovered.beyond.unwrap_or_default(),
            recovered_at: found.recovered_at(),
        };
        Ok((kept, start))
    }

    /// Commits on the way, because entries stay in memory until then.
    fn commit_replayed(&mut self, seqno: Seqno, starts: &[(View, Seqno)]) -> Result<(), OpenError> {
        self.commit(seqno).map_err(|what| OpenError::Entry(seqno, what))?;
        if !self.is_commit_due() {
            return Ok(());
        }
        // Only the protocol knows whether a change of the members is settled.
        let starts = self.kinds.is_empty().then_some(starts);
        self.keep_state(starts).map_err(|error| OpenError::Log(error.to_string()))
    }

    fn replay_entry(
        &mut self,
        now: Time,
        keys: &impl Keys,
        seqno: Seqno,
        bytes: Arc<[u8]>,
        found: &mut ReplayResult,
    ) -> Result<(View, EntryKind), OpenError> {
        let wrong = |what: String| OpenError::Entry(seqno, what);
        let head = Head::read(&bytes).map_err(|e| wrong(e.to_string()))?;
        let secret = self.chain.secret();
        let transaction = Transaction::decode(&bytes, secret);
        let transaction = transaction.map_err(|e| wrong(e.to_string()))?;
        let signs = is_signature(&transaction.writes);
        let kind = self.nodes.kind_of(&transaction.writes, signs);
        let kind = kind.map_err(|e| wrong(e.to_string()))?;
        if head.id.seqno != seqno || transaction.evidence != secret.evidence_digest(head.id) {
            return Err(wrong(
                "it is not the expected entry, or was made with a different ledger secret".into(),
            ));
        }
        if signs {
            let signature = self.check_signature(keys, &transaction).map_err(wrong)?;
            let (node, service) = self.identities(&signature).map_err(wrong)?;
            let service = service.to_owned();
            let (bytes, previous) = (bytes.clone(), self.chain.last_signature());
            found.last = Some(LastSignature { seqno, bytes, signature, previous, node, service });
        }
        if transaction.writes.iter().any(|(map, ..)| map == SERVICE_ENDORSEMENTS) {
            found.recovery = seqno;
        }
        let entry = Entry { view: head.id.view, seqno, kind, bytes };
        self.append(now, &entry, transaction.writes).map_err(wrong)?;
        Ok((entry.view, entry.kind))
    }

    /// Checks the last signature of a log. No later root covers it, so it must be exactly what its
    /// leader has made, byte for byte, and both of its signatures must be valid.
    fn check_last(&self, keys: &impl Keys, last: &LastSignature) -> Result<(), String> {
        let secret = self.chain.secret();
        let flags = Head::read(&last.bytes).map_err(|e| e.to_string())?.flags;
        if flags.starts_chunk() {
            return Err("the last signature has flags that no leader sets".to_owned());
        }
        let (signature, tree) = (&last.signature, self.chain.tree());
        let by = Identities { node: &last.node, service: &last.service };
        if signature.certificate.as_deref().is_some_and(|certificate| certificate != by.node) {
            return Err("the last signature's certificate differs from the ledger's".to_owned());
        }
        signature.verify(tree, by, keys).map_err(|e| format!("the last {e}"))?;
        let rows = signature.rows(tree, last.previous).map_err(|e| e.to_string())?;
        let made = Transaction::new(signature.id, rows, secret).encode(flags, secret);
        if made.map_err(|e| e.to_string())? != last.bytes {
            return Err("the last signature is not as its leader made it".to_owned());
        }
        Ok(())
    }

    /// Reads a snapshot. The node that fetched it has checked that it belongs
    /// to the service. This only checks that it is complete, because a snapshot from before a
    /// recovery was certified by the service as it was then.
    fn decode(&self, keys: &impl Keys, file: &SnapshotFile) -> Result<Snapshot, OpenError> {
        let wrong = |what: String| OpenError::Entry(file.seqno, what);
        let unusable = |error| match error {
            SnapshotError::Disk(_) => OpenError::Log(error.to_string()),
            _ => wrong(error.to_string()),
        };
        let mut empty = State::new();
        empty.set_files(self.store.committed().files());
        let snapshot =
            Snapshot::decode(&file.bytes, self.chain.secret(), empty).map_err(unusable)?;
        if snapshot.id.seqno != file.seqno {
            return Err(wrong(format!("the snapshot was taken at transaction {}", snapshot.id)));
        }
        let service = snapshot.state.get(SERVICE_INFO, &SINGLE).ok_or("it has no service record");
        let service = service.map_err(|what| wrong(what.to_owned()))?;
        let service: ServiceInfo =
            read_row(SERVICE_INFO, &service).map_err(|e| wrong(e.to_string()))?;
        keys.check_snapshot(&file.bytes, &service.cert).map_err(unusable)?;
        Ok(snapshot)
    }

    fn begin_after(
        &mut self,
        config: &Config,
        snapshot: Snapshot,
    ) -> Result<RaftSnapshot, OpenError> {
        let (seqno, secret) = (snapshot.id.seqno, self.chain.secret().clone());
        let wrong = |what: String| OpenError::Entry(seqno, what);
        let tree = snapshot.tree().map_err(|e| wrong(e.to_string()))?;
        self.chain = Chain::after_snapshot(secret, config.settings.chunk_size, tree, seqno);
        self.store = Store::from_snapshot(snapshot.state, seqno);
        self.reload().map_err(wrong)?;
        self.nodes.commit_all(seqno);
        let configuration = Configuration { idx: seqno, nodes: self.nodes.trusted() };
        let starts = starts(&snapshot.views, seqno);
        raft_snapshot(seqno, starts, configuration)
            .ok_or_else(|| wrong("the snapshot's view history is out of order".to_owned()))
    }
}

/// The protocol's part of a snapshot at `seqno`.
fn raft_snapshot(
    seqno: Seqno,
    starts: Vec<(View, Seqno)>,
    configuration: Configuration,
) -> Option<RaftSnapshot> {
    let views = quorate_consensus::raft::log::ViewHistory::from_starts(starts)?;
    let view = views.view_at(seqno);
    Some(RaftSnapshot { seqno, view, views, configuration: Some(configuration) })
}
