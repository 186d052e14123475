//! The log as a member of a `cft` group uses it, in the node and in the simulator alike.

use std::sync::Arc;

use parking_lot::Mutex;
use quorate_consensus::core::Durable;
use quorate_consensus::raft::durable::{self, Kept, Log, SnapshotFile};
use quorate_consensus::raft::{LogRecord, Seqno};
use quorate_ledger::service::ccf::entry::leaf_of;
use quorate_ledger::state::KeptState;
use quorate_ledger::state::blob::Blob;
use quorate_ledger::state::file::{BlobFile, StateFiles};

use super::names::FileName as _;
use super::{CftLog, Options, Recovered, SnapshotName, snapshots};
use crate::background;
use crate::disk::Disk;
use crate::error::{OpenError, StoreError};
use crate::file_source::StoredBlob;
use crate::states::{Closer, StateFolder};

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

/// Makes handles for the log's directory, with which any thread can read a stored snapshot.
#[derive(Clone)]
struct Handles(Arc<dyn Fn() -> Box<dyn Disk> + Send + Sync>);

impl Handles {
    fn open(&self, name: SnapshotName) -> Arc<dyn BlobFile> {
        Arc::new(StoredBlob(Mutex::new(self.0()), name.path()))
    }

    /// Frees the file in which a snapshot has waited until it was stored.
    fn release(handles: Option<&Self>, stored: &SnapshotFile) {
        handles.into_iter().for_each(|it| stored.bytes.move_to(it.open(name_of(stored))));
    }
}

impl std::fmt::Debug for Handles {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("Handles")
    }
}

/// The log of one member on its disk.
#[derive(Debug)]
pub struct MemberLog<D, W> {
    log: CftLog<D>,
    /// Writes snapshots on another thread, on a handle of its own for the same directory.
    writer: Option<SnapshotWriter>,
    states: Option<Closer>,
    /// Without them, snapshots are read into the memory.
    handles: Option<Handles>,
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
        Ok((
            Self { log, writer: None, states: None, handles: None, kept_snapshots, watch },
            recovered,
        ))
    }

    /// Keeps a large state and its snapshots out of the memory. `disk` makes handles for the log's directory. The log
    /// closes `states` when it ends. Call it before all other methods.
    pub fn use_files(
        &mut self,
        states: Arc<StateFolder>,
        disk: impl Fn() -> D + Send + Sync + 'static,
    ) {
        self.states = Some(Closer(states));
        self.handles = Some(Handles(Arc::new(move || Box::new(disk()))));
    }

    /// Writes snapshots on a thread from now on, because a large one takes long. `disk` is another handle for the
    /// log's directory. If the disk fails, the snapshot is missing after a restart, and the next one takes its place.
    ///
    /// # Errors
    /// The operating system's, if there is no thread.
    pub fn write_snapshots_aside(&mut self, mut disk: D) -> std::io::Result<()> {
        let (snapshots, written) = std::sync::mpsc::channel::<(Arc<SnapshotFile>, u64)>();
        let (kept, handles) = (self.kept_snapshots, self.handles.clone());
        let write = move || {
            while let Ok((snapshot, base)) = written.recv() {
                let (name, bytes) = (name_of(&snapshot), &snapshot.bytes);
                let result = snapshots::write_slowly(&mut disk, name, bytes, std::thread::sleep)
                    .map(|()| Handles::release(handles.as_ref(), &snapshot))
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
        let folder = self.states.as_ref().map(|closer| &closer.0);
        // No commit renews the file of a small state while its member runs.
        let is_stale = |kept: &KeptState| {
            kept.is_small() && later.is_some_and(|name| name.seqno > kept.block.0.0)
        };
        let kept = folder
            .map(|it| it.recover(|kept| self.fits(kept) && !is_stale(kept)))
            .transpose()?
            .flatten();
        Ok(durable::Recovered {
            kept: kept.and_then(|state| self.with_chunk(state)),
            view: found.view,
            voted_for: found.voted_for,
            commit_idx: found.commit_idx,
            snapshot,
            later: self.read(later.copied())?,
            last_idx: found.last,
            beyond: found.beyond,
        })
    }

    /// Whether the log has the signature after which a state was kept. That has the root of all entries before it.
    fn fits(&self, kept: &KeptState) -> bool {
        let (seqno, leaf) = (kept.block.0.0, kept.block.1);
        let entries = self.log.entries(seqno..=seqno, 0).unwrap_or_default();
        seqno > self.log.base() && entries.first().is_some_and(|entry| leaf_of(entry) == Ok(leaf))
    }

    fn with_chunk(&self, state: KeptState) -> Option<Kept> {
        let last = state.block.0.0;
        let file = self.log.files.chunks().iter().rfind(|chunk| chunk.name.first <= last)?;
        let first = file.name.last.filter(|end| *end < last).map_or(file.name.first, |end| end + 1);
        let chunk = self.log.entries(first..=last, usize::MAX).ok()?;
        (first + chunk.len() as u64 == last + 1).then_some(Kept { state, chunk })
    }

    fn read(&self, name: Option<SnapshotName>) -> Result<Option<SnapshotFile>, StoreError> {
        let Some(name) = name else { return Ok(None) };
        let Some(len) = self.log.snapshot_len(name)? else { return Ok(None) };
        let bytes = match &self.handles {
            Some(handles) => Some(Blob::of_file(handles.open(name), len)),
            None => self.log.read_snapshot(name, 0, len as usize)?.map(|bytes| bytes[..].into()),
        };
        Ok(bytes.map(|bytes| SnapshotFile { seqno: name.seqno, evidence: name.evidence, bytes }))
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

    fn files(&self) -> Option<Arc<dyn StateFiles>> {
        Some(self.states.as_ref()?.0.clone())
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
        Handles::release(self.handles.as_ref(), snapshot);
        self.watch.stored();
        self.log.prune_snapshots(self.kept_snapshots)?;
        Ok(())
    }

    fn snapshot(&self) -> Result<Option<SnapshotFile>, StoreError> {
        self.read(self.log.snapshots()?.into_iter().rfind(|name| name.committed))
    }

    fn install(&mut self, snapshot: &SnapshotFile) -> Result<(), StoreError> {
        self.log.install(name_of(snapshot), &snapshot.bytes)?;
        Handles::release(self.handles.as_ref(), snapshot);
        self.watch.installed(snapshot.seqno);
        Ok(())
    }
}

const fn name_of(snapshot: &SnapshotFile) -> SnapshotName {
    SnapshotName { seqno: snapshot.seqno, evidence: snapshot.evidence, committed: true }
}
