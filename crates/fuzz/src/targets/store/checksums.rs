//! Computes the checksums of a changed file again, so that the fuzzer gets past them.
//!
//! This repeats where `crates/storage` puts its checksums. The seeds check the two against each
//! other: [`repair`] must leave a genuine file as it is.

use std::ops::Range;

/// Gives the file with this name the checksums that its contents need.
pub fn repair(name: &str, file: &mut [u8]) {
    let is = |prefixes: &[&str]| prefixes.iter().any(|prefix| name.starts_with(prefix));
    let length = file.len();
    if is(&["witness", "raft_commit"]) {
        for slot in [0, 512] {
            append(file, slot..slot + 16);
        }
    } else if is(&["journal_"]) {
        append(file, 0..40);
        frames(file, 24, 64, 1);
    } else if is(&["raft_"]) {
        for copy in [0, 512] {
            append(file, copy..copy + 105);
        }
        frames(file, 16, 1024, 512);
    } else if is(&["ledger_", "certificates_", "writes_"]) {
        entries(file);
    } else if is(&["snapshot_"]) {
        snapshot(file);
    } else if is(&["index_"]) {
        index(file);
    } else if is(&["vault/"]) {
        put(file, 8, 12..length);
    } else if is(&["key_index/"]) {
        key_run(file);
    } else if is(&["posts_"]) {
        append(file, 0..length.saturating_sub(4));
    }
}

/// The little-endian number of `N` bytes at a place, if it can be a length within the file.
fn length_at<const N: usize>(file: &[u8], at: usize) -> Option<usize> {
    let mut bytes = [0; 8];
    bytes[..N].copy_from_slice(file.get(at..at + N)?);
    usize::try_from(u64::from_le_bytes(bytes)).ok().filter(|length| *length <= file.len())
}

fn store(file: &mut [u8], at: usize, sum: [u8; 4]) -> Option<()> {
    file.get_mut(at..at + 4).map(|place| place.copy_from_slice(&sum))
}

/// Writes the checksum of a range at a place. Zeros are unused room and stay.
fn put(file: &mut [u8], at: usize, range: Range<usize>) -> Option<()> {
    let covered = file.get(range).filter(|bytes| bytes.iter().any(|byte| *byte != 0))?;
    store(file, at, crc32fast::hash(covered).to_le_bytes())
}

/// Writes the checksum of a range behind it.
fn append(file: &mut [u8], range: Range<usize>) -> Option<()> {
    put(file, range.end, range)
}

fn frames(file: &mut [u8], salt: usize, mut at: usize, alignment: usize) -> Option<()> {
    loop {
        let end = at + 16 + length_at::<4>(file, at).filter(|length| *length > 0)?;
        let covered = [file.get(salt..salt + 16)?, &file[at..at + 4], file.get(at + 8..end)?];
        let sum = crc32fast::hash(&covered.concat());
        store(file, at + 4, sum.to_le_bytes())?;
        at = end.next_multiple_of(alignment);
    }
}

fn entries(file: &mut [u8]) -> Option<()> {
    let table = length_at::<8>(file, 0).filter(|table| *table > 0).unwrap_or(file.len());
    let mut at = 8;
    while at < table {
        let end = at + 16 + length_at::<4>(file, at).filter(|length| *length > 0)?;
        let covered = [file.get(at + 8..at + 16)?, &file[at..at + 4], file.get(at + 16..end)?];
        let sum = crc32fast::hash(&covered.concat());
        store(file, at + 4, sum.to_le_bytes())?;
        at = end;
    }
    Some(())
}

fn snapshot(file: &mut [u8]) -> Option<()> {
    let end = 28 + length_at::<8>(file, 16)?;
    put(file, 24, 28..end)?;
    append(file, end..file.len() - 4)
}

fn index(file: &mut [u8]) -> Option<()> {
    let (count, filter) = (length_at::<8>(file, 24)?, length_at::<4>(file, 32)?);
    let head = 36 + filter + 16 * count.div_ceil(128);
    append(file, 0..head)?;
    append(file, head + 4..head + 4 + 28 * count.min(128))
}

/// A run of one page: the records, one fence, and the trailer.
fn key_run(file: &mut [u8]) -> Option<()> {
    let trailer = file.len().checked_sub(61)?;
    let fence = trailer.checked_sub(28)?;
    for part in [0..fence.checked_sub(4)?, fence..trailer - 4, trailer..file.len() - 4] {
        let sum = crc32fast::hash(&file[part.clone()]);
        store(file, part.end, sum.to_be_bytes())?;
    }
    Some(())
}
