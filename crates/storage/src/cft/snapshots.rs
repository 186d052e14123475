//! Snapshots of the state: `snapshots/snapshot_<seqno>_<evidence seqno>[.committed]`. They are
//! written to another name and renamed. The caller checks their content.

use std::time::Duration;

use quorate_ledger::ccf::files::SnapshotName;

use super::names::FileName as _;
use crate::background;
use crate::disk::Disk;
use crate::error::StoreError;

/// The directory.
pub(crate) const DIR: &str = "snapshots";

/// Writes one, durably; one of that name is replaced.
pub(crate) fn write(
    disk: &mut impl Disk,
    name: SnapshotName,
    bytes: &[u8],
) -> Result<(), StoreError> {
    write_slowly(disk, name, bytes, |_| ())
}

/// As [`write`], with rests as [`background::write`] makes them.
pub(crate) fn write_slowly(
    disk: &mut impl Disk,
    name: SnapshotName,
    bytes: &[u8],
    rest: impl Fn(Duration),
) -> Result<(), StoreError> {
    Ok(background::replace(disk, (DIR, &name.path()), |disk, temp| {
        background::write(disk, temp, 0, bytes, |time| {
            rest(time);
            true
        })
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
