//! Snapshots of the state: `snapshots/snapshot_<seqno>_<evidence seqno>[.committed]`. They are
//! written to another name and renamed. The caller checks their content.

use std::time::Duration;

use quorate_ledger::service::ccf::files::SnapshotName;
use quorate_ledger::state::blob::{self, PIECE, Source};

use super::names::FileName as _;
use crate::background;
use crate::disk::{Disk, DiskError};
use crate::error::StoreError;

/// The directory.
pub(crate) const DIR: &str = "snapshots";

/// Writes one, durably; one of that name is replaced.
pub(crate) fn write(
    disk: &mut impl Disk,
    name: SnapshotName,
    bytes: &dyn Source,
) -> Result<(), StoreError> {
    write_slowly(disk, name, bytes, |_| ())
}

/// As [`write`], with rests as [`background::write`] makes them.
pub(crate) fn write_slowly(
    disk: &mut impl Disk,
    name: SnapshotName,
    bytes: &dyn Source,
    rest: impl Fn(Duration),
) -> Result<(), StoreError> {
    Ok(background::replace(disk, (DIR, &name.path()), |disk, temp| {
        let rest = |time| {
            rest(time);
            true
        };
        for (number, piece) in blob::pieces(bytes, 0..bytes.size()).enumerate() {
            let piece = piece.map_err(|it| DiskError::Io { path: name.path(), message: it.0 })?;
            background::write(disk, temp, number * PIECE, &piece, rest)?;
        }
        Ok(true)
    })?)
}

/// Removes all but the last `keep` and the one of entry `base`; the names removed.
pub(crate) fn prune(
    disk: &mut impl Disk,
    keep: usize,
    base: u64,
) -> Result<Vec<SnapshotName>, StoreError> {
    let mut names = SnapshotName::list(disk)?;
    names.truncate(names.len().saturating_sub(keep));
    names.retain(|name| name.seqno != base);
    for name in &names {
        disk.remove(&name.path())?;
    }
    if !names.is_empty() {
        disk.sync_dir(DIR)?;
    }
    Ok(names)
}
