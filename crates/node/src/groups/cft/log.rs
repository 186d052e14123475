//! The log of a member on this node's disk.

use std::path::PathBuf;
use std::time::Instant;

use metrics::Histogram;
use quorate_consensus::raft::LogRecord;
use quorate_storage::cft::{LogObserver, MemberLog, Options, Recovered};
use quorate_storage::disk::RealDisk;
use quorate_storage::error::OpenError;

/// The log of one member, which records the time that its syncs take.
pub type DiskLog = MemberLog<RealDisk, SyncTimes>;

/// Measures how long each append takes.
#[derive(Debug)]
pub struct SyncTimes {
    seconds: Histogram,
    began: Instant,
}

impl LogObserver for SyncTimes {
    fn begin(&mut self) {
        self.began = Instant::now();
    }

    fn end(&mut self, _: &[LogRecord]) {
        self.seconds.record(self.began.elapsed());
    }
}

/// Opens the log in a directory; see [`MemberLog::open`].
pub fn open(
    disk: RealDisk,
    read_only: &[PathBuf],
    kept_snapshots: usize,
    options: Options,
    seconds: Histogram,
) -> Result<(DiskLog, Recovered), OpenError> {
    let read_only = read_only.iter().map(RealDisk::read_only).collect();
    let watch = SyncTimes { seconds, began: Instant::now() };
    MemberLog::open(disk, read_only, kept_snapshots, options, watch)
}
