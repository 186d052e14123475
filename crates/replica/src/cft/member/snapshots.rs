//! Snapshots of the state. All nodes take them at the same transactions, with the same content.
//!
//! A snapshot is due `service.snapshots.tx_count` transactions after the last one, or later if the
//! state has many keys (see [`Member::least_txs`]), or earlier if these transactions have many bytes
//! (see [`Member::is_due_by_bytes`]). It is also due
//! `service.snapshots.time_interval` after the last one, if there are
//! `service.snapshots.min_tx_count` more transactions. The leader then ends a chunk with the next
//! signature, and every node takes the snapshot when that signature is committed. Another thread
//! encodes it from a copy of the state, while the member continues. The leader writes the digest of
//! the snapshot into the ledger. With the receipt of that transaction the snapshot is complete.
//!
//! A leader whose log begins after a snapshot may have none to give, because its snapshot is
//! damaged or from before a recovery. It then takes one as soon as it can, whatever is configured.
//! Without it nobody could join.
//!
//! The leader's clock decides when a snapshot is due because of the time. A follower may have begun
//! to count a little later. So it takes a snapshot at the end of any chunk after half of the
//! interval, and drops it if the leader does not write its digest into the ledger.

use std::sync::Arc;

use quorate_consensus::core::{Env, Time};
use quorate_consensus::image::Image;
use quorate_consensus::raft::Seqno;
use quorate_consensus::raft::durable::SnapshotFile;
use quorate_crypto::hash::Digest;
use quorate_ledger::service::ccf::maps::{SINGLE, SNAPSHOT_EVIDENCE, SnapshotEvidence, read_row};
use quorate_ledger::service::ccf::receipt::Covering;
use quorate_ledger::service::ccf::signature::is_signature;
use quorate_ledger::service::ccf::snapshot::{self, Snapshot};
use quorate_ledger::service::ccf::{Head, Transaction, TxId};
use quorate_ledger::state::WriteSet;
use quorate_ledger::state::blob::{Blob, Source as _};

use super::Member;
use crate::cft::api::{Encoded, Encoding, Notice, Output, PeerRef};
use crate::cft::keys::Keys;
use crate::cft::limits::{SNAPSHOT_BYTES_PER_SECOND, SNAPSHOT_PART};
use crate::cft::wire::Packet;

/// If a snapshot is not encoded after this time and [`Member::snapshot_ms`], the member drops it. It has lost the
/// result while its disk failed.
const ENCODING_MS: u64 = 600_000;

/// A snapshot that is not complete yet.
#[derive(Debug, Image)]
struct PendingSnapshot {
    seqno: Seqno,
    /// Its digest and bytes, once it is encoded.
    encoded: Option<(Digest, Blob)>,
    /// The committed transaction with the leader's digest, and that digest.
    evidence: Option<(Seqno, Digest)>,
    /// The receipt of that transaction.
    receipt: Option<Vec<u8>>,
}

/// The snapshot in progress, the complete ones that are not stored yet, and the latest one.
#[derive(Debug, Image)]
pub(super) struct Snapshots {
    /// The last transaction at which a snapshot was due.
    last: Seqno,
    /// When that transaction was committed on this node, or when the member was opened.
    last_at: Time,
    /// When this member has taken its last snapshot.
    taken_at: Time,
    /// Whether no digest of a snapshot has been committed since.
    awaits_evidence: bool,
    taken: Option<PendingSnapshot>,
    complete: Vec<Arc<SnapshotFile>>,
    latest: Option<Arc<SnapshotFile>>,
}

impl Snapshots {
    /// The state of a member that is opened now.
    pub(super) const fn new(now: Time) -> Self {
        Self {
            last: 0,
            last_at: now,
            taken_at: now,
            awaits_evidence: false,
            taken: None,
            complete: Vec::new(),
            latest: None,
        }
    }

    /// The bytes of memory that the snapshots take.
    pub(super) fn memory(&self) -> u64 {
        let taken = self.taken.iter().flat_map(|taken| &taken.encoded).map(|(_, bytes)| bytes);
        let files = self.complete.iter().chain(&self.latest).map(|file| &file.bytes);
        taken.chain(files).map(Blob::memory).sum()
    }

    /// Counts towards the next snapshot from the one at `seqno`, which is the latest when the member is opened.
    pub(super) const fn begin_after(&mut self, seqno: Seqno) {
        self.last = seqno;
    }
}

impl<K: Keys> Member<K> {
    /// The transaction of the latest complete snapshot. 0 if there is none.
    pub(in crate::cft) fn latest_snapshot(&self) -> Seqno {
        self.snapshots.latest.as_ref().map_or(0, |file| file.seqno)
    }

    /// Sets the latest snapshot that the log has stored. One from before a recovery belongs to
    /// another service and does not count.
    pub(in crate::cft) fn set_latest_snapshot(&mut self, file: Option<Arc<SnapshotFile>>) {
        let created = self.log.service().and_then(|s| s.current_service_create_txid);
        let created = created.map_or(0, |tx| tx.seqno);
        self.snapshots.latest = file.filter(|file| file.evidence >= created);
    }

    /// Does the same with a snapshot that was just read from the disk. A damaged one does not
    /// count, so that the next one replaces it.
    pub(in crate::cft) fn check_latest_snapshot(&mut self, file: Option<SnapshotFile>) {
        let certificate = self.keys.service_certificate();
        let good = file.filter(|file| self.keys.check_snapshot(&file.bytes, certificate).is_ok());
        self.set_latest_snapshot(good.map(Arc::new));
    }

    /// Sets the latest snapshot at a start. If the member has not read it, that checks only its receipt, and returns it
    /// with the digest that another thread has to compare.
    pub(super) fn take_as_latest(
        &mut self,
        file: Option<SnapshotFile>,
        is_read: bool,
    ) -> Option<(SnapshotFile, Digest)> {
        let file = file?;
        let check = || self.keys.check_receipt(&file.bytes, self.keys.service_certificate());
        let unread = if is_read { None } else { Some((file.clone(), check().ok()?)) };
        self.set_latest_snapshot(Some(Arc::new(file)));
        unread
    }

    /// Whether there are complete snapshots to be stored.
    pub(in crate::cft) fn has_snapshots(&self) -> bool {
        !self.snapshots.complete.is_empty()
    }

    /// Returns the complete snapshots, for the caller to store them.
    pub(in crate::cft) fn take_snapshots(&mut self) -> Vec<Arc<SnapshotFile>> {
        std::mem::take(&mut self.snapshots.complete)
    }

    /// Whether this leader has no snapshot for a node that needs what was before this log.
    fn lacks_snapshot(&self) -> bool {
        self.leads()
            && self.knows_after() > 0
            && !self.is_examining()
            && self.snapshots.latest.is_none()
    }

    /// How many transactions there must be between two snapshots. Each writes all keys of the state,
    /// so it needs about as many. They are fewer than the keys: a state that gets a new key with each
    /// transaction would never have so many.
    fn least_txs(&self) -> u64 {
        self.log.store().committed().entries() as u64 / 4 * 3
    }

    /// Whether the member takes a snapshot at a transaction. It encodes one at a time.
    fn is_due(&self, seqno: Seqno, interval_ms: u64, least: u64) -> bool {
        let encodes = self.snapshots.taken.as_ref().is_some_and(|taken| taken.encoded.is_none());
        !(encodes && self.has_just_taken())
            && (self.is_due_by_settings(seqno, interval_ms, least) || self.is_due_by_bytes())
    }

    fn has_just_taken(&self) -> bool {
        self.now < self.snapshots.taken_at.after(ENCODING_MS + self.snapshot_ms())
    }

    /// The time that a slow node needs to make or install a snapshot of this state.
    pub(super) fn snapshot_ms(&self) -> u64 {
        self.log.store().committed().size() / SNAPSHOT_BYTES_PER_SECOND * 1000
    }

    /// Whether the bytes of the committed entries call for a snapshot. They count until the digest of one is
    /// committed, so the member waits for that.
    fn is_due_by_bytes(&self) -> bool {
        self.config.settings.snapshot_tx_count > 0
            && self.log.has_backlog()
            && !(self.snapshots.awaits_evidence && self.has_just_taken())
    }

    /// Whether there are `tx_count` and `least` transactions since the last snapshot, `interval_ms` has passed, or no
    /// node could join without a snapshot.
    fn is_due_by_settings(&self, seqno: Seqno, interval_ms: u64, least: u64) -> bool {
        let (config, last) = (&self.config, self.snapshots.last);
        let after = |count: u64| seqno >= last.saturating_add(count.max(1));
        let count = config.settings.snapshot_tx_count;
        let by_count = count > 0 && after(count.max(least));
        let elapsed = self.now.0.saturating_sub(self.snapshots.last_at.0);
        let by_time = interval_ms > 0 && elapsed >= interval_ms;
        let needed = by_time || self.lacks_snapshot();
        by_count || (needed && after(config.settings.snapshot_min_tx_count))
    }

    /// Whether the next turn may make or write a snapshot.
    pub(super) fn may_change_snapshot(&self) -> bool {
        let interval = self.config.settings.snapshot_interval_ms.div_ceil(2);
        self.is_behind() || self.is_due(self.log.chain().last_idx() + 1, interval, self.least_txs())
    }

    /// Whether the next signature has to end a chunk, because a snapshot is due there. The state grows
    /// until that signature is committed, so the leader waits for some more transactions.
    pub(super) fn cuts_for_snapshot(&self) -> bool {
        let least = self.least_txs() / 6 * 7;
        self.is_due(
            self.log.chain().last_idx() + 1,
            self.config.settings.snapshot_interval_ms,
            least,
        )
    }

    /// Takes a snapshot if one is due at transaction `at`. The committed state must have this
    /// transaction and no later one.
    pub(super) fn take_snapshot_if_due(
        &mut self,
        at: Seqno,
        writes: &WriteSet,
    ) -> Result<(), String> {
        if let Some(Some(row)) = writes.get(SNAPSHOT_EVIDENCE, &SINGLE) {
            let row = read_row::<SnapshotEvidence>(SNAPSHOT_EVIDENCE, row);
            self.note_evidence(at, row.map_err(|e| e.to_string())?);
        }
        if !is_signature(writes) {
            return Ok(());
        }
        self.complete_snapshot(at, writes);
        let ends = self.log.recent().get(at).and_then(|entry| Head::read(&entry.bytes).ok());
        let interval = self.config.settings.snapshot_interval_ms.div_ceil(2);
        let due = self.is_due(at, interval, self.least_txs());
        if !due || !ends.is_some_and(|head| head.flags.ends_chunk()) {
            return Ok(());
        }
        // Only these snapshots restart the count. A leader of release 0.7.0 counts so, and its followers must agree.
        if self.is_due_by_settings(at, interval, self.least_txs()) {
            (self.snapshots.last, self.snapshots.last_at) = (at, self.now);
        }
        (self.snapshots.taken_at, self.snapshots.awaits_evidence) = (self.now, true);
        let id = TxId::new(self.raft.view_at(at), at);
        let leaf =
            self.log.chain().tree().leaf(at).ok_or("the leaf of a signature is not there")?;
        let views = views(self.raft.view_history().starts(), at);
        let snapshot = Snapshot { id, leaf, views, state: self.log.store().committed().clone() };
        let (encoded, evidence, receipt) = (None, None, None);
        self.snapshots.taken = Some(PendingSnapshot { seqno: at, encoded, evidence, receipt });
        let secret = self.log.chain().secret().clone();
        self.step.output(Output::Encode(Box::new(Encoding { snapshot, secret })));
        Ok(())
    }

    /// Handles the result of the thread that has encoded the snapshot.
    pub(super) fn encoded(&mut self, Encoded { seqno, result }: Encoded) {
        let Some(taken) = self.snapshots.taken.as_mut().filter(|taken| taken.seqno == seqno) else {
            return;
        };
        match result {
            Ok(encoded) => {
                taken.encoded = Some(encoded);
                self.compare_snapshot();
            }
            Err(error) => {
                self.snapshots.taken = None;
                self.notice(Notice::Inconsistent(format!("no snapshot: {error}")));
            }
        }
    }

    /// Compares the snapshot's digest with the leader's. Drops the snapshot if they differ, and
    /// completes it if nothing is missing.
    fn compare_snapshot(&mut self) {
        let Some(taken) = &self.snapshots.taken else { return };
        let (Some((digest, _)), Some((evidence, vouched))) = (&taken.encoded, taken.evidence)
        else {
            return;
        };
        if *digest != vouched {
            let message = format!("the snapshot at {} differs from the leader's", taken.seqno);
            self.snapshots.taken = None;
            return self.notice(Notice::Inconsistent(message));
        }
        if taken.receipt.is_none() {
            return;
        }
        let Some(PendingSnapshot {
            seqno,
            encoded: Some((_, mut bytes)),
            receipt: Some(receipt),
            ..
        }) = self.snapshots.taken.take()
        else {
            return;
        };
        bytes.extend(&receipt);
        self.snapshots.complete.push(Arc::new(SnapshotFile { seqno, evidence, bytes }));
    }

    fn note_evidence(&mut self, at: Seqno, row: SnapshotEvidence) {
        self.snapshots.awaits_evidence = false;
        if row.version > self.snapshots.last {
            (self.snapshots.last, self.snapshots.last_at) = (row.version, self.now);
        }
        let Some(taken) = &mut self.snapshots.taken else { return };
        if row.version == taken.seqno {
            taken.evidence = Some((at, row.hash));
            self.compare_snapshot();
        }
    }

    /// Makes the receipt for the leader's digest from the first signature after it.
    fn complete_snapshot(&mut self, at: Seqno, writes: &WriteSet) {
        let taken = self.snapshots.taken.as_ref().filter(|taken| taken.receipt.is_none());
        let Some((evidence, _)) = taken.and_then(|taken| taken.evidence) else { return };
        let Some(entry) = self.log.recent().get(evidence) else { return };
        let id = TxId::new(self.raft.view_at(at), at);
        let (claims, none) = (Digest::default(), Digest::default());
        let signature = Transaction { id, claims, evidence: none, writes: writes.clone() };
        let receipt = Covering::new(&signature)
            .and_then(|covering| covering.receipt(&entry.bytes, self.log.chain().secret()));
        match (receipt, &mut self.snapshots.taken) {
            (Ok(receipt), Some(taken)) => {
                taken.receipt = Some(receipt.to_json());
                self.compare_snapshot();
            }
            (Ok(_), None) => {}
            (Err(error), _) => self.notice(Notice::Inconsistent(format!("no snapshot: {error}"))),
        }
    }

    /// Writes the digest of the snapshot in progress into the ledger, if it is not there yet. Only
    /// the leader does this.
    pub(super) fn drive_snapshots(&mut self, env: &mut Env) {
        let Some(PendingSnapshot { seqno, encoded: Some((digest, _)), .. }) = &self.snapshots.taken
        else {
            return;
        };
        let row = self.log.store().head(SNAPSHOT_EVIDENCE, &SINGLE);
        let row = row.and_then(|row| read_row::<SnapshotEvidence>(SNAPSHOT_EVIDENCE, &row).ok());
        if row.is_some_and(|row| row.version >= *seqno) {
            return;
        }
        match snapshot::evidence(*digest, *seqno) {
            Ok((writes, claims)) => self.internal_with(env, writes, claims),
            Err(error) => self.stop(format!("cannot write a snapshot's evidence: {error}")),
        }
    }

    /// Sends a part of a snapshot to a joiner.
    pub(super) fn serve_snapshot(&mut self, peer: PeerRef, seqno: Seqno, offset: u64) {
        if !self.log.is_admitted(&peer) {
            return;
        }
        let file = self.snapshots.latest.as_ref();
        let file = file.filter(|file| seqno == 0 || file.seqno == seqno);
        let part = file.and_then(|file| {
            let total = Some(file.bytes.size()).filter(|total| offset < *total)?;
            let bytes = file.bytes.read(offset..total.min(offset + SNAPSHOT_PART as u64)).ok()?;
            Some(Packet::SnapshotPart {
                seqno: file.seqno,
                evidence: file.evidence,
                offset,
                total,
                bytes,
            })
        });
        let none = Packet::SnapshotPart { seqno: 0, evidence: 0, offset, total: 0, bytes: vec![] };
        self.send(peer, &part.unwrap_or(none));
    }
}

/// The first entries of all views from 1 on, up to `last`. A view without entries gets the first
/// entry of the next one.
pub(super) fn views(starts: &[(u64, Seqno)], last: Seqno) -> Vec<Seqno> {
    let mut views = Vec::new();
    for (view, first) in starts.iter().filter(|(_, first)| *first <= last) {
        while (views.len() as u64) < *view {
            views.push(*first);
        }
    }
    views
}

/// The inverse of [`views`].
pub(super) fn starts(views: &[Seqno], last: Seqno) -> Vec<(u64, Seqno)> {
    let numbered = (1u64..).zip(views.iter().copied());
    let next = views.iter().skip(1).copied().map(Some).chain([None]);
    let filled = numbered.zip(next).filter(|((_, first), next)| Some(*first) != *next);
    filled.map(|(start, _)| start).filter(|(_, first)| *first <= last).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn views_survive_a_snapshot() {
        let history = vec![(2, 1), (3, 7), (6, 9), (7, 20)];
        assert_eq!(views(&history, 12), [1, 1, 7, 9, 9, 9]);
        assert_eq!(starts(&views(&history, 12), 12), history[..3]);
        assert_eq!(starts(&views(&history, 20), 20), history);
        assert_eq!(starts(&[], 5), []);
    }
}
