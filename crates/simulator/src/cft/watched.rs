//! Observes a member's real log, so that the checker can compare what the member believes it has
//! written with what is durable.

use std::cell::RefCell;
use std::sync::Arc;

use quorate_consensus::raft::{LogRecord, Seqno, durable};
use quorate_replica::cft::history::{Examined, History};
use quorate_storage::cft::{CftLog, LogObserver, MemberLog, Options};
use quorate_storage::disk::Disk;
use quorate_storage::error::{OpenError, StoreError};
use quorate_storage::states::StateFolder;

/// A write that has become durable.
#[derive(Clone, Debug)]
pub enum DurableWrite {
    /// A record.
    Record(LogRecord),
    /// The log begins after the snapshot of this entry.
    Installed(Seqno),
}

/// The production log with an observer.
pub type Watched<D> = MemberLog<D, DurableWrites>;

/// Collects the durable writes of a log.
#[derive(Debug, Default)]
pub struct DurableWrites {
    new: RefCell<Vec<DurableWrite>>,
    writes: u64,
}

impl DurableWrites {
    /// Returns the writes that have become durable since the last call.
    pub fn take(&self) -> Vec<DurableWrite> {
        self.new.take()
    }

    /// Number of durable write operations so far.
    #[must_use]
    pub const fn writes(&self) -> u64 {
        self.writes
    }
}

impl LogObserver for DurableWrites {
    fn end(&mut self, records: &[LogRecord]) {
        self.writes += u64::from(!records.is_empty());
        self.new.get_mut().extend(records.iter().cloned().map(DurableWrite::Record));
    }

    fn stored(&mut self) {
        self.writes += 1;
    }

    fn installed(&mut self, seqno: Seqno) {
        self.writes += 1;
        self.new.get_mut().push(DurableWrite::Installed(seqno));
    }
}

/// Opens the log on a disk. Also returns the state from which the member restarts.
///
/// # Errors
/// If the disk fails or the log is corrupt.
pub fn open<D: Disk + Clone + Sync>(
    disk: D,
    options: Options,
    states: Option<Arc<StateFolder>>,
) -> Result<(Watched<D>, durable::Recovered), OpenError> {
    let (mut log, found) =
        MemberLog::open(disk.clone(), Vec::new(), usize::MAX, options, DurableWrites::default())?;
    if let Some(states) = states {
        log.use_files(states, move || disk.clone());
    }
    let recovered = log.recovered(&found)?;
    Ok((log, recovered))
}

/// Number of retries of a read after a transient disk error.
const READS: u32 = 20;

/// Examines the entries that a member has not executed. It retries failed reads, as a node does.
pub fn examine<D: Disk>(history: &History, log: &CftLog<D>) -> Examined {
    history.examine(|from| {
        let read = || log.entries(from..=log.last(), usize::MAX);
        let mut reads = (0..READS).map(|_| read());
        let done = reads.find(|result| !matches!(result, Err(StoreError::Disk(_))));
        done.unwrap_or_else(read)
    })
}

/// All entries of a log.
///
/// # Errors
/// If the disk fails or the log is corrupt.
pub fn entries<D: Disk>(log: &CftLog<D>) -> Result<Vec<Arc<[u8]>>, StoreError> {
    let (mut entries, first) = (Vec::new(), log.base() + 1);
    loop {
        let next = first + entries.len() as Seqno;
        let part = log.entries(next..=log.last(), usize::MAX)?;
        if part.is_empty() {
            return Ok(entries);
        }
        entries.extend(part);
    }
}
