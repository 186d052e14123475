//! The tiles of the tree over a group's block hashes.
//!
//! The file `hashes_<level>` has a slot for each tile of that level: `[u32 crc][u32 len][bytes]`, little endian, filled
//! with zeros to whole sectors. The slots of tiles that the node lacks are holes. The journal does not name tiles,
//! because the member compares each with the tree above it, and replaces those that are missing or wrong.

use std::sync::Arc;

use quorate_consensus::core::{TILE_BYTES, TileId};

use crate::disk::{Disk, DiskError, SECTOR};
use crate::error::Corruption;

const PREFIX: &str = "hashes_";
/// Bytes of a slot before its tile.
const HEADER: usize = 8;
/// Bytes of a slot. No two slots share a sector, so a torn write harms only its own.
const SLOT: usize = (HEADER + TILE_BYTES).next_multiple_of(SECTOR);

fn file(level: u8) -> String {
    format!("{PREFIX}{level}")
}

/// Covers the place, too, so that a write that has gone astray is noticed.
fn checksum(id: TileId, tile: &[u8]) -> u32 {
    let mut hasher = crc32fast::Hasher::new();
    hasher.update(&[id.level]);
    hasher.update(&id.index.to_le_bytes());
    hasher.update(tile);
    hasher.finalize()
}

fn parse(id: TileId, slot: &[u8]) -> Option<&[u8]> {
    let (crc, rest) = slot.split_first_chunk()?;
    let (length, rest) = rest.split_first_chunk()?;
    let tile = rest.get(..u32::from_le_bytes(*length) as usize)?;
    (!tile.is_empty() && checksum(id, tile) == u32::from_le_bytes(*crc)).then_some(tile)
}

fn read_slot(disk: &impl Disk, id: TileId) -> Result<Vec<u8>, DiskError> {
    let Some(offset) = id.index.checked_mul(SLOT as u64) else { return Ok(Vec::new()) };
    match disk.read(&file(id.level), offset, SLOT) {
        Err(DiskError::NotFound { .. }) => Ok(Vec::new()),
        read => read,
    }
}

/// A tile; `None` if its slot is empty or damaged.
pub(crate) fn read(disk: &impl Disk, id: TileId) -> Result<Option<Arc<[u8]>>, DiskError> {
    Ok(parse(id, &read_slot(disk, id)?).map(Arc::from))
}

/// Writes tiles, durably.
pub(crate) fn write(disk: &mut impl Disk, tiles: &[(TileId, &[u8])]) -> Result<(), DiskError> {
    if tiles.is_empty() {
        return Ok(());
    }
    let mut files = Vec::new();
    for (id, tile) in tiles {
        assert!(tile.len() <= TILE_BYTES, "a tile fits its slot");
        let (crc, length) = (checksum(*id, tile), tile.len() as u32);
        let mut slot = [&crc.to_le_bytes()[..], &length.to_le_bytes(), tile].concat();
        slot.resize(SLOT, 0);
        disk.write(&file(id.level), id.index * SLOT as u64, &slot)?;
        files.push(file(id.level));
    }
    files.sort();
    files.dedup();
    disk.sync_all(&files)?;
    disk.sync_dir("")
}

/// The number of files with tiles, and the slots that are neither empty nor good.
pub(crate) fn survey(disk: &impl Disk) -> Result<(usize, Vec<Corruption>), DiskError> {
    let names = disk.list("")?;
    let levels = names.iter().filter_map(|name| name.strip_prefix(PREFIX)?.parse().ok());
    let (mut files, mut bad) = (0, Vec::new());
    for level in levels {
        files += 1;
        for index in 0..disk.len(&file(level))?.div_ceil(SLOT as u64) {
            let id = TileId { level, index };
            let slot = read_slot(disk, id)?;
            if parse(id, &slot).is_none() && slot.iter().any(|byte| *byte != 0) {
                let what = "the checksum of these block hashes fails";
                bad.push(Corruption::new(&file(level), index * SLOT as u64, None, what));
            }
        }
    }
    Ok((files, bad))
}

/// Empties a slot that [`survey`] has named.
pub(crate) fn clear(disk: &mut impl Disk, slot: &Corruption) -> Result<(), DiskError> {
    disk.write_through(&slot.file, slot.offset, &vec![0; SLOT])
}

#[cfg(test)]
mod tests {
    use quorate_consensus::core::{Durable as _, Journal as _, Record};

    use super::*;
    use crate::check::{check, repair};
    use crate::store::GroupStore;
    use crate::testing::{MemDisk, options, rng};

    #[test]
    fn tiles_outlive_a_crash_and_a_damaged_one_is_never_served() {
        let mut disk = MemDisk::default();
        let open = |disk: &MemDisk| GroupStore::open(disk.clone(), options(1)).expect("opens").0;
        let id = |index| TileId { level: 0, index };
        let bytes = |index: u64| Arc::<[u8]>::from(vec![index as u8; TILE_BYTES]);
        let records = [5, 2].map(|index| Record::Tile { id: id(index), bytes: bytes(index) });
        open(&disk).append(&records).expect("appends");
        disk.crash(&mut rng(1));
        let found = |disk: &MemDisk| {
            let store = open(disk);
            let tile = |index| store.tile(id(index)).expect("reads");
            let all = (0..7).chain([u64::MAX]).filter(|index| tile(*index).is_some());
            all.inspect(|index| assert_eq!(tile(*index), Some(bytes(*index)))).collect::<Vec<_>>()
        };
        assert_eq!(found(&disk), [2, 5]);
        assert_eq!(check(&disk).expect("reads").problems, [], "a hole is no damage");

        disk.write_through("hashes_0", 2 * SLOT as u64 + 100, &[9]).expect("writes");
        assert_eq!(found(&disk), [5]);
        assert_eq!(check(&disk).expect("reads").problems.len(), 1);
        assert_eq!(repair(&mut disk).expect("repairs").actions.len(), 1);
        assert_eq!(check(&disk).expect("reads").problems, []);
        assert_eq!(found(&disk), [5]);
    }
}
