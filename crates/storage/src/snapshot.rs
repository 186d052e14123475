//! Snapshots of the state. They can be derived from the blocks, so a bad one is skipped, and
//! recovery starts earlier.
//!
//! `snapshot_<id>`: magic, id, length, CRC-32 of the payload, payload; little endian. The hashes of
//! the payload's segments and their CRC-32 follow ([`Segments`]), but not in files of earlier
//! releases, which have another magic. A snapshot is written to another name and renamed. The last
//! [`KEEP`] are kept. The journal says which ones count.

mod aside;
mod pace;

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use quorate_ledger::encoding::codec::Canonical as _;
use quorate_ledger::state::checkpoint::{SEGMENT, Segments};
use quorate_ledger::state::file::StateFiles;
use quorate_ledger::state::{State, StateDecoder};

pub(crate) use self::aside::BackgroundWriter;
#[cfg(test)]
pub(crate) use self::pace::LEAST_PACED;
use crate::background;
use crate::disk::{Disk, DiskError};
use crate::error::{Corruption, StoreError};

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

fn header(magic: &[u8; 8], id: u64, length: u64, crc: u32) -> Vec<u8> {
    [&magic[..], &id.to_le_bytes(), &length.to_le_bytes(), &crc.to_le_bytes()].concat()
}

/// Writes a snapshot, durably.
pub(crate) fn write(disk: &mut impl Disk, id: u64, state: &State) -> Result<(), StoreError> {
    write_slowly(disk, id, state, |_, _| true)
}

/// As [`write`], with rests as [`background::write`] makes them. `rest` also gets the bytes of the segments so far. If it
/// returns `false`, there will be no snapshot.
fn write_slowly(
    disk: &mut impl Disk,
    id: u64,
    state: &State,
    mut rest: impl FnMut(Duration, u64) -> bool,
) -> Result<(), StoreError> {
    Ok(background::replace(disk, ("", &snapshot_name(id)), |disk, temp| {
        let (mut segments, mut crc) = (Segments::default(), crc32fast::Hasher::new());
        let written = state.each_segment(|segment| {
            let at = HEADER + segments.count() * SEGMENT;
            segments.push(segment);
            crc.update(segment);
            match background::write(disk, temp, at, segment, |time| rest(time, segments.size())) {
                Ok(true) => Ok(()),
                ended => Err(ended),
            }
        });
        if let Err(ended) = written {
            return ended;
        }
        let mut hashes = segments.to_bytes();
        hashes.extend_from_slice(&crc32fast::hash(&hashes).to_le_bytes());
        disk.write(temp, HEADER as u64 + segments.size(), &hashes)?;
        disk.write(temp, 0, &header(MAGIC, id, segments.size(), crc.finalize()))?;
        Ok(true)
    })?)
}

/// Gives `take` the payload of a snapshot, one segment after the other. It is good only if no error follows.
pub(crate) fn scan(
    disk: &impl Disk,
    id: u64,
    mut take: impl FnMut(&[u8]),
) -> Result<(), StoreError> {
    let name = snapshot_name(id);
    let (found, end) = (disk.read(&name, 0, HEADER)?, disk.len(&name)?);
    let rest = end.saturating_sub(HEADER as u64);
    let (magic, length) = match found.starts_with(FIRST_MAGIC) {
        true => (FIRST_MAGIC, rest),
        false => (MAGIC, length(&found).map_or(0, |length| rest.min(length as u64))),
    };
    let mut crc = crc32fast::Hasher::new();
    for at in (0..length).step_by(SEGMENT) {
        let bytes = usize::try_from(length - at).map_or(SEGMENT, |left| left.min(SEGMENT));
        let segment = disk.read(&name, HEADER as u64 + at, bytes)?;
        crc.update(&segment);
        take(&segment);
    }
    if found != header(magic, id, length, crc.finalize()) {
        return Err(Corruption::new(&name, 0, Some(id), "the checksum fails").into());
    }
    Ok(())
}

/// Reads and checks a snapshot; `None` if it has the right checksum and is no state.
/// A large state goes to one of `files`.
pub(crate) fn read(
    disk: &impl Disk,
    id: u64,
    files: Option<Arc<dyn StateFiles>>,
) -> Result<Option<State>, StoreError> {
    let (mut decoder, mut spilled) = (StateDecoder::default(), Ok(()));
    decoder.state.set_files(files);
    scan(disk, id, |segment| {
        if spilled.is_ok() {
            decoder.push(segment);
            spilled = decoder.state.spill();
        }
    })?;
    spilled.map_err(|_| DiskError::Full { path: crate::states::DIR.to_owned() })?;
    Ok(decoder.finish())
}

/// Length of the payload according to the header. No file is as long as the largest signed number.
fn length(header: &[u8]) -> Option<usize> {
    usize::try_from(i64::from_le_bytes(*header.get(16..24)?.first_chunk()?)).ok()
}

/// The segments of a snapshot; `None` if an earlier release wrote it, if their hashes are bad, or if it is too large for
/// other nodes to take.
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
    use quorate_ledger::state::WriteSet;

    use super::*;
    use crate::testing::MemDisk;

    /// A state of three segments.
    fn state() -> State {
        let (mut state, mut writes) = (State::new(), WriteSet::new());
        for key in 0..5 {
            writes.put("m", [key], vec![key; SEGMENT / 2]).expect("it is within the limits");
        }
        state.apply(&writes);
        state
    }

    #[test]
    fn a_snapshot_that_was_given_up_is_not_there_and_hinders_no_other() {
        let mut disk = MemDisk::default();
        let mut pieces = 0;
        let rest = |_, _| {
            pieces += 1;
            pieces < 7
        };
        write_slowly(&mut disk, 5, &state(), rest).expect("the disk is good");
        assert_eq!((pieces, list(&disk).expect("readable")), (7, vec![]));
        assert!(disk.files().is_empty(), "it takes no space");
        write(&mut disk, 5, &state()).expect("the disk is good");
        assert!(read(&disk, 5, None).expect("whole") == Some(state()));
    }

    #[test]
    fn a_file_has_the_whole_encoding_behind_its_header_with_either_magic() {
        let (mut disk, payload) = (MemDisk::default(), state().to_bytes());
        let (length, crc) = (payload.len() as u64, crc32fast::hash(&payload));
        let file = |magic| [header(magic, 5, length, crc), payload.clone()].concat();
        write(&mut disk, 5, &state()).expect("the disk is good");
        assert!(disk.files()["snapshot_5"].starts_with(&file(MAGIC)));
        assert_eq!(segments(&disk, 5), Ok(Some(Segments::of(&payload))));

        disk.tamper("snapshot_5", |bytes| *bytes = file(FIRST_MAGIC));
        assert!(read(&disk, 5, None).expect("whole") == Some(state()));
        assert_eq!(segments(&disk, 5), Ok(None));
    }

    #[test]
    fn a_cut_or_changed_file_is_corrupt() {
        for at in [0, 8, 16, 18, 23, 24, HEADER, HEADER + SEGMENT + 5] {
            for cuts in [true, false] {
                let mut disk = MemDisk::default();
                write(&mut disk, 5, &state()).expect("the disk is good");
                disk.tamper("snapshot_5", |it| if cuts { it.truncate(at) } else { it[at] ^= 0x80 });
                assert!(matches!(read(&disk, 5, None), Err(StoreError::Corrupt(_))), "{at} {cuts}");
            }
        }
    }
}
