//! The ends of open chunks that are durable only in the journal.
//!
//! A small append writes its entries to the chunk files without a sync, and puts the same bytes into its frame as a
//! note. So it takes one sync, where it would take one for each file and one for the journal. A later append syncs the
//! files and forgets these notes. After a crash, the store writes them to the files again before it reads those.
//!
//! The key of such a note is [`TAIL`], the offset (8, big-endian) and the name of the file. A full chunk has none.

use std::collections::BTreeSet;
use std::sync::Arc;

use quorate_consensus::core::Topic;

use crate::disk::{Disk, DiskError};
use crate::journal::{Live, Op, TAIL};
use crate::limits::{MAX_CHUNK_FILE, MAX_TAILS};

/// An append may take this part of the bytes of all tails. A larger one gains little by a sync that it saves, and would
/// write its bytes twice.
const SHARE: u64 = 8;

/// Bytes at an offset of a chunk's file.
#[derive(Debug)]
pub(crate) struct Tail {
    pub file: String,
    pub offset: u64,
    pub bytes: Arc<[u8]>,
}

impl Tail {
    /// The note that makes it durable.
    pub fn into_note(self) -> Op {
        let key = [TAIL, &self.offset.to_be_bytes(), self.file.as_bytes()].concat();
        Op::Note { topic: Topic::Group, key, bytes: self.bytes }
    }
}

/// Forgets all tails. Their files must be durable.
pub(crate) fn forget() -> Op {
    Op::Forget { topic: Topic::Group, prefix: TAIL.to_vec() }
}

/// The tails of a journal.
fn all(live: &Live) -> impl Iterator<Item = Tail> {
    live.tails().filter_map(|(key, bytes)| {
        let (offset, file) = key.split_first_chunk()?;
        let (offset, file) = (u64::from_be_bytes(*offset), str::from_utf8(file).ok()?);
        let is_chunk =
            file.contains('_') && !file.starts_with("journal") && !file.contains(['/', '.', '\0']);
        (is_chunk && offset < MAX_CHUNK_FILE).then(|| Tail {
            file: file.to_owned(),
            offset,
            bytes: Arc::clone(bytes),
        })
    })
}

/// Whether the journal takes new tails of so many bytes, if all may have `room` bytes together.
pub(crate) fn fit(live: &Live, bytes: u64, room: u64) -> bool {
    let (count, used) =
        live.tails().fold((0, 0), |(count, used), (_, it)| (count + 1, used + it.len() as u64));
    bytes <= room / SHARE && used + bytes <= room && count < MAX_TAILS
}

/// The files that have tails. A start may have removed one because of damage.
pub(crate) fn files(disk: &impl Disk, live: &Live) -> Result<BTreeSet<String>, DiskError> {
    let mut found = BTreeSet::new();
    for file in BTreeSet::from_iter(all(live).map(|tail| tail.file)) {
        if disk.exists(&file)? {
            found.insert(file);
        }
    }
    Ok(found)
}

/// Writes the tails that `is_due` picks to their files, without a sync.
fn write<D: Disk>(
    disk: &mut D,
    live: &Live,
    is_due: impl Fn(&D, &Tail) -> Result<bool, DiskError>,
) -> Result<(), DiskError> {
    let files = files(disk, live)?;
    for tail in all(live).filter(|tail| files.contains(&tail.file)) {
        if is_due(disk, &tail)? {
            disk.write(&tail.file, tail.offset, &tail.bytes)?;
        }
    }
    Ok(())
}

/// Writes the tails that their files have lost. So a start after the mere end of a process writes nothing.
pub(crate) fn restore(disk: &mut impl Disk, live: &Live) -> Result<(), DiskError> {
    write(disk, live, |disk, tail| {
        Ok(disk.read(&tail.file, tail.offset, tail.bytes.len())? != *tail.bytes)
    })
}

/// Writes all tails again. After a failed sync a file can show bytes that no later sync would make durable.
pub(crate) fn rewrite(disk: &mut impl Disk, live: &Live) -> Result<(), DiskError> {
    write(disk, live, |_, _| Ok(true))
}

/// Gives the bytes of a file its tails, for a reader that changes nothing.
pub(crate) fn complete(bytes: &mut Vec<u8>, file: &str, live: &Live) {
    for tail in all(live).filter(|tail| tail.file == file) {
        let range = tail.offset as usize..tail.offset as usize + tail.bytes.len();
        bytes.resize(bytes.len().max(range.end), 0);
        bytes[range].copy_from_slice(&tail.bytes);
    }
}
