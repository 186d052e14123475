//! Snapshots of the state. They can be derived from the blocks, so a bad one is skipped, and
//! recovery starts earlier.
//!
//! `snapshot_<id>`: magic, id, length, CRC-32 of the payload, payload; little endian. The hashes of
//! the payload's segments and their CRC-32 follow ([`Segments`]), but not in files of earlier
//! releases, which have another magic. A snapshot is written to another name and renamed. The last
//! [`KEEP`] are kept. The journal says which ones count.

mod aside;

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use quorate_ledger::checkpoint::{SEGMENT, Segments};
use quorate_ledger::codec::Canonical as _;

pub(crate) use self::aside::BackgroundWriter;
use crate::background;
use crate::chunk::read_all;
use crate::disk::{Disk, DiskError};
use crate::error::{Corruption, StoreError};
use crate::limits::MAX_SNAPSHOT_FILE;

const MAGIC: &[u8; 8] = b"QRTESNP2";
/// Of files without the hashes of segments.
const FIRST_MAGIC: &[u8; 8] = b"QRTESNP1";
const HEADER: usize = 28;
/// How many snapshots stay.
pub(crate) const KEEP: usize = 2;

/// Name of the snapshot after block `id`.
pub(crate) fn snapshot_name(id: u64) -> String {
    format!("snapshot_{id}")
}

/// Ids of the snapshots there are, ascending.
pub(crate) fn list(disk: &impl Disk) -> Result<Vec<u64>, DiskError> {
    let mut ids: Vec<u64> = disk
        .list("")?
        .iter()
        .filter_map(|name| {
            let id = name.strip_prefix("snapshot_")?.parse().ok()?;
            (snapshot_name(id) == *name).then_some(id)
        })
        .collect();
    ids.sort_unstable();
    Ok(ids)
}

fn header(magic: &[u8; 8], id: u64, payload: &[u8]) -> Vec<u8> {
    let mut header = magic.to_vec();
    header.extend_from_slice(&id.to_le_bytes());
    header.extend_from_slice(&(payload.len() as u64).to_le_bytes());
    header.extend_from_slice(&crc32fast::hash(payload).to_le_bytes());
    header
}

/// Writes a snapshot, durably.
pub(crate) fn write(disk: &mut impl Disk, id: u64, payload: &[u8]) -> Result<(), StoreError> {
    write_slowly(disk, id, payload, |_| true)
}

/// As [`write`], with rests as [`background::write`] makes them. If `rest` returns `false`, there will be no snapshot.
fn write_slowly(
    disk: &mut impl Disk,
    id: u64,
    payload: &[u8],
    rest: impl FnMut(Duration) -> bool,
) -> Result<(), StoreError> {
    Ok(background::replace(disk, ("", &snapshot_name(id)), |disk, temp| {
        disk.write(temp, 0, &header(MAGIC, id, payload))?;
        if !background::write(disk, temp, HEADER, payload, rest)? {
            return Ok(false);
        }
        let mut segments = Segments::of(payload).to_bytes();
        segments.extend_from_slice(&crc32fast::hash(&segments).to_le_bytes());
        disk.write(temp, (HEADER + payload.len()) as u64, &segments)?;
        Ok(true)
    })?)
}

/// Reads and checks a snapshot.
pub(crate) fn read(disk: &impl Disk, id: u64) -> Result<Arc<[u8]>, StoreError> {
    let name = snapshot_name(id);
    let bytes = read_all(disk, &name, MAX_SNAPSHOT_FILE)?;
    let payload = payload(id, &bytes);
    payload
        .map(Arc::from)
        .ok_or_else(|| Corruption::new(&name, 0, Some(id), "the checksum fails").into())
}

fn payload(id: u64, bytes: &[u8]) -> Option<&[u8]> {
    let (found, rest) = bytes.split_at_checked(HEADER)?;
    let magic: &[u8; 8] = found.first_chunk()?;
    let length = if magic == FIRST_MAGIC { rest.len() } else { length(found)? };
    let payload = rest.get(..length)?;
    (found == header(magic, id, payload) && [MAGIC, FIRST_MAGIC].contains(&magic))
        .then_some(payload)
}

/// Length of the payload according to the header.
fn length(header: &[u8]) -> Option<usize> {
    let bytes = header.get(16..24)?.first_chunk()?;
    let length = Some(u64::from_le_bytes(*bytes)).filter(|length| *length <= MAX_SNAPSHOT_FILE)?;
    usize::try_from(length).ok()
}

/// The segments of a snapshot; `None` if an earlier release wrote it, or if their hashes are bad.
pub(crate) fn segments(disk: &impl Disk, id: u64) -> Result<Option<Segments>, DiskError> {
    let name = snapshot_name(id);
    let header = disk.read(&name, 0, HEADER)?;
    let Some(length) = length(&header).filter(|_| header.starts_with(MAGIC)) else {
        return Ok(None);
    };
    let (start, end) = ((HEADER + length) as u64, disk.len(&name)?);
    let rest = end.checked_sub(start).and_then(|rest| usize::try_from(rest).ok());
    let Some(rest) = rest.filter(|rest| *rest <= Segments::MAX_BYTES + 5) else { return Ok(None) };
    let bytes = disk.read(&name, start, rest)?;
    let Some((hashes, crc)) = bytes.split_last_chunk::<4>() else { return Ok(None) };
    let is_good = crc32fast::hash(hashes).to_le_bytes() == *crc;
    let segments = Segments::from_bytes(hashes).ok().filter(|_| is_good);
    Ok(segments.filter(|segments| segments.size() == length as u64))
}

/// A segment of a snapshot. The node that receives it checks it.
pub(crate) fn segment(disk: &impl Disk, id: u64, index: usize) -> Result<Arc<[u8]>, DiskError> {
    let name = snapshot_name(id);
    let length = length(&disk.read(&name, 0, HEADER)?).unwrap_or_default();
    let start = index.saturating_mul(SEGMENT);
    let bytes = length.saturating_sub(start).min(SEGMENT);
    Ok(disk.read(&name, HEADER.saturating_add(start) as u64, bytes)?.into())
}

/// Removes all that don't count, but for those after `newest`: another thread may be writing one.
pub(crate) fn prune(
    disk: &mut impl Disk,
    live: &BTreeSet<u64>,
    newest: u64,
) -> Result<(), StoreError> {
    let mut removed = false;
    for id in list(disk)?.into_iter().filter(|id| !live.contains(id) && *id <= newest) {
        disk.remove(&snapshot_name(id))?;
        removed = true;
    }
    if removed {
        disk.sync_dir("")?;
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::background::PIECE;
    use crate::testing::MemDisk;

    #[test]
    fn a_snapshot_that_was_given_up_is_not_there_and_hinders_no_other() {
        let mut disk = MemDisk::default();
        let payload = vec![7; 3 * PIECE];
        let mut pieces = 0;
        let rest = |_| {
            pieces += 1;
            pieces < 2
        };
        write_slowly(&mut disk, 5, &payload, rest).expect("the disk is good");
        assert_eq!((pieces, list(&disk).expect("readable")), (2, vec![]));
        assert!(disk.files().is_empty(), "it takes no space");
        write(&mut disk, 5, &payload[1..]).expect("the disk is good");
        assert_eq!(read(&disk, 5).expect("whole")[..], payload[1..]);
    }
}
