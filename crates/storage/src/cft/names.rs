//! Where a log keeps its chunks and snapshots.

use std::fmt::Display;
use std::str::FromStr;

use quorate_ledger::service::ccf::files::{ChunkName, SnapshotName};

use crate::disk::{Disk, DiskError};

/// Directory of the chunk files.
pub(crate) const DIR: &str = "ledger";

/// The name of a file of a log.
pub(crate) trait FileName: Copy + Ord + Display + FromStr {
    /// The directory of all such files.
    const DIR: &'static str;

    /// Path from the log's directory.
    fn path(self) -> String {
        format!("{}/{self}", Self::DIR)
    }

    /// All such files, ascending.
    fn list(disk: &impl Disk) -> Result<Vec<Self>, DiskError> {
        Self::list_in(disk, Self::DIR)
    }

    /// As [`Self::list`], of another directory than the log's own.
    fn list_in(disk: &impl Disk, dir: &str) -> Result<Vec<Self>, DiskError> {
        let names = match disk.list(dir) {
            Err(DiskError::NotFound { .. }) => return Ok(Vec::new()),
            other => other?,
        };
        let mut names: Vec<Self> = names.iter().filter_map(|name| name.parse().ok()).collect();
        names.sort_unstable();
        Ok(names)
    }
}

impl FileName for ChunkName {
    const DIR: &'static str = DIR;
}

impl FileName for SnapshotName {
    const DIR: &'static str = super::snapshots::DIR;
}
