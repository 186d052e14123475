//! One filter for the trxs of several closed chunks.
//!
//! `filter_<first>-<last>`, little endian: magic, the last 4 bytes of each index's head, the filter, CRC-32 of all
//! that. A file that is missing, bad or of other indexes is made again from the indexes.

use super::filter::Filter;
use super::{ClosedIndex, ITEM};
use crate::chunk::read_all;
use crate::disk::{Disk, DiskError};
use crate::error::StoreError;
use crate::limits::MAX_INDEX_FILE;

/// How many chunks have a filter together.
pub(super) const CHUNKS: usize = 32;
const MAGIC: &[u8; 8] = b"QRTFILT1";

/// The filter of these chunks; `None` if one of their indexes is bad.
pub(super) fn filter(disk: &mut impl Disk, chunks: &[ClosedIndex]) -> Option<Filter> {
    let (first, last) = (chunks.first()?.first, chunks.last()?.last);
    let file = format!("filter_{first}-{last}");
    let mut begin = MAGIC.to_vec();
    for chunk in chunks {
        let head = chunk.encode_head();
        begin.extend_from_slice(head.last_chunk::<4>().expect("a head ends with its CRC-32"));
    }
    let trxs = chunks.iter().map(|chunk| chunk.count).sum();
    let mut filter = Filter::new(trxs);
    if let Some(bits) = read(disk, &file, &begin).filter(|bits| !bits.is_empty()) {
        return Some(Filter(bits));
    }
    if let Err(error) = chunks.iter().try_for_each(|chunk| add(&mut filter, disk, chunk)) {
        tracing::warn!(%error, first, last, "an index is damaged, so transaction lookups are slower");
        return None;
    }
    if let Err(error) = write(disk, &file, begin, &filter) {
        tracing::debug!(%error, file, "a filter could not be written");
    }
    Some(filter)
}

fn add(filter: &mut Filter, disk: &impl Disk, chunk: &ClosedIndex) -> Result<(), StoreError> {
    for page in 0..chunk.fences.len() {
        for item in chunk.page(disk, page)?.as_chunks::<ITEM>().0 {
            filter.add(item.first_chunk().expect("an item begins with its key"));
        }
    }
    Ok(())
}

fn read(disk: &impl Disk, file: &str, begin: &[u8]) -> Option<Vec<u8>> {
    let bytes = read_all(disk, file, MAX_INDEX_FILE).ok()?;
    let (content, crc) = bytes.split_last_chunk::<4>()?;
    let good = crc32fast::hash(content).to_le_bytes() == *crc;
    content.strip_prefix(begin).filter(|_| good).map(<[u8]>::to_vec)
}

/// Writes the file without a sync, because one that a crash has damaged is made again.
fn write(
    disk: &mut impl Disk,
    file: &str,
    mut bytes: Vec<u8>,
    filter: &Filter,
) -> Result<(), DiskError> {
    bytes.extend_from_slice(&filter.0);
    bytes.extend_from_slice(&crc32fast::hash(&bytes).to_le_bytes());
    disk.write(file, 0, &bytes)?;
    disk.truncate(file, bytes.len() as u64)
}
