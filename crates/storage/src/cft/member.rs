//! The log as a member of a `cft` group uses it, in the node and in the simulator alike.

use std::sync::Arc;

use quorate_consensus::core::Durable;
use quorate_consensus::raft::durable::{self, Log, SnapshotFile};
use quorate_consensus::raft::{LogRecord, Seqno};

use super::{CftLog, Options, Recovered, SnapshotName, snapshots};
use crate::background;
use crate::disk::Disk;
use crate::error::{OpenError, StoreError};

/// Is told what a member's log writes: for metrics, and for checkers.
pub trait LogObserver {
    /// An append begins.
    fn begin(&mut self) {}

    /// An append has ended; `records` are durable now, or none of them if it failed.
    fn end(&mut self, _records: &[LogRecord]) {}

    /// A snapshot is stored.
    fn stored(&mut self) {}

    /// The log begins after the snapshot of this entry.
    fn installed(&mut self, _seqno: Seqno) {}
}

/// The thread that writes snapshots: each with the entry after which the log begins then.
#[derive(Debug)]
struct SnapshotWriter(std::sync::mpsc::Sender<(Arc<SnapshotFile>, u64)>);

/// The log of one member on its disk.
#[derive(Debug)]
pub struct MemberLog<D, W> {
    log: CftLog<D>,
    /// Writes snapshots on another thread, on a handle of its own for the same directory.
    writer: Option<SnapshotWriter>,
    kept_snapshots: usize,
    watch: W,
}

impl<D: Disk, W: LogObserver> MemberLog<D, W> {
    /// Opens the log on a disk, with what it had. What it lacks is read from `read_only`; of its
    /// snapshots the newest `kept_snapshots` are kept.
    ///
    /// # Errors
    /// The disk's, or damage.
    pub fn open(
        disk: D,
        read_only: Vec<D>,
        kept_snapshots: usize,
        options: Options,
        watch: W,
    ) -> Result<(Self, Recovered), OpenError> {
        let (log, recovered) = CftLog::open_with(disk, read_only, options)?;
        Ok((Self { log, writer: None, kept_snapshots, watch }, recovered))
    }

    /// Writes snapshots on a thread from now on, because a large one takes long. `disk` is another handle for the
    /// log's directory. If the disk fails, the snapshot is missing after a restart, and the next one takes its place.
    ///
    /// # Errors
    /// The operating system's, if there is no thread.
    pub fn write_snapshots_aside(&mut self, mut disk: D) -> std::io::Result<()> {
        let (snapshots, written) = std::sync::mpsc::channel::<(Arc<SnapshotFile>, u64)>();
        let kept = self.kept_snapshots;
        let write = move || {
            while let Ok((snapshot, base)) = written.recv() {
                let (name, bytes) = (name_of(&snapshot), &snapshot.bytes);
                let result = snapshots::write_slowly(&mut disk, name, bytes, std::thread::sleep)
                    .and_then(|()| snapshots::prune(&mut disk, kept, base));
                if let Err(error) = result {
                    tracing::warn!(seqno = snapshot.seqno, %error, "a snapshot could not be stored");
                }
            }
        };
        background::spawn("snapshots", write)?;
        self.writer = Some(SnapshotWriter(snapshots));
        Ok(())
    }

    /// Appends the entries that the log lacks at its end from the read-only directories.
    ///
    /// # Errors
    /// The disk's, or damage.
    pub fn take_archived(&mut self, found: &mut Recovered) -> Result<(), StoreError> {
        self.log.take_archived(found)
    }

    /// What the log has kept, in the form that a member needs.
    ///
    /// # Errors
    /// The disk's, or damage.
    pub fn recovered(&self, found: &Recovered) -> Result<durable::Recovered, StoreError> {
        let first = found.snapshots.iter().find(|name| name.seqno == found.base);
        let snapshot = match (found.base, first) {
            (0, _) => None,
            (_, Some(name)) => self.read(Some(*name))?,
            // Earlier releases removed it when there were enough later ones.
            (_, None) => self.snapshot()?,
        };
        // Its evidence must be in the log: the log may be an old copy.
        let is_later = |name: &&SnapshotName| {
            name.committed && name.seqno > found.base && name.evidence <= found.last
        };
        let later = found.snapshots.iter().rfind(is_later);
        Ok(durable::Recovered {
            view: found.view,
            voted_for: found.voted_for,
            commit_idx: found.commit_idx,
            snapshot,
            later: self.read(later.copied())?,
            last_idx: found.last,
            beyond: found.beyond,
        })
    }

    fn read(&self, name: Option<SnapshotName>) -> Result<Option<SnapshotFile>, StoreError> {
        let Some(name) = name else { return Ok(None) };
        let Some(len) = self.log.snapshot_len(name)? else { return Ok(None) };
        let len = usize::try_from(len).unwrap_or(usize::MAX);
        let bytes = self.log.read_snapshot(name, 0, len)?;
        Ok(bytes.map(|bytes| SnapshotFile {
            seqno: name.seqno,
            evidence: name.evidence,
            bytes: Arc::new(bytes),
        }))
    }

    /// The log itself.
    #[must_use]
    pub const fn inner(&self) -> &CftLog<D> {
        &self.log
    }

    /// Who is told what is written.
    #[must_use]
    pub const fn watch(&self) -> &W {
        &self.watch
    }
}

impl<D: Disk, W: LogObserver> Durable<LogRecord> for MemberLog<D, W> {
    type Error = StoreError;

    fn append(&mut self, records: &[LogRecord]) -> Result<(), StoreError> {
        self.watch.begin();
        let result = self.log.write_ahead(records);
        self.watch.end(if result.is_ok() { records } else { &[] });
        result
    }
}

impl<D: Disk, W: LogObserver> Log for MemberLog<D, W> {
    fn entries(
        &self,
        from: Seqno,
        to: Seqno,
        max_bytes: usize,
    ) -> Result<Vec<Arc<[u8]>>, StoreError> {
        self.log.entries(from..=to, max_bytes)
    }

    fn is_damage(error: &StoreError) -> bool {
        matches!(error, StoreError::Corrupt(_))
    }

    fn commit(&mut self, seqno: Seqno) -> Result<(), StoreError> {
        self.log.note_commit(seqno);
        Ok(())
    }

    fn settle(&mut self) -> bool {
        self.log.settle()
    }

    fn settles_slowly(&self) -> bool {
        self.log.settles_slowly()
    }

    fn store_snapshot(&mut self, snapshot: &Arc<SnapshotFile>) -> Result<(), StoreError> {
        if let Some(SnapshotWriter(writer)) = &self.writer {
            // The thread ends only with this log.
            let _ = writer.send((Arc::clone(snapshot), self.log.base()));
            self.watch.stored();
            return Ok(());
        }
        self.log.write_snapshot(name_of(snapshot), &snapshot.bytes)?;
        self.watch.stored();
        self.log.prune_snapshots(self.kept_snapshots)?;
        Ok(())
    }

    fn snapshot(&self) -> Result<Option<SnapshotFile>, StoreError> {
        self.read(self.log.snapshots()?.into_iter().rfind(|name| name.committed))
    }

    fn install(&mut self, snapshot: &SnapshotFile) -> Result<(), StoreError> {
        self.log.install(name_of(snapshot), &snapshot.bytes)?;
        self.watch.installed(snapshot.seqno);
        Ok(())
    }
}

const fn name_of(snapshot: &SnapshotFile) -> SnapshotName {
    SnapshotName { seqno: snapshot.seqno, evidence: snapshot.evidence, committed: true }
}
