//! The entries of one segment that wait for the ring's thread.

use std::io::{self, Write};

use quorate_replica::incident::{Entry, Filed, Kind, write_entry};
use quorate_storage::sharing::Pieces;

/// A group's thread encodes entries of up to so many bytes itself. It then frees and reuses their memory at once, which
/// costs less than a hand-over of many small allocations.
const SMALL: u64 = 128 * 1024;

/// Causes with so many bytes of large values [wait for the ledger](super::ledger). Smaller ones would save little.
const LATE_FROM: u64 = 4 * 1024;

/// Entries in their order.
#[derive(Default)]
pub(crate) struct Batch {
    starts: bool,
    /// The small entries, encoded.
    encoded: Vec<u8>,
    /// The other entries, each with its place in `encoded`.
    large: Vec<(usize, Entry)>,
    /// The causes that are empty in `encoded`.
    late: Vec<Entry>,
    /// What the turns have added to the ledger.
    filed: Vec<Filed>,
    /// How many bytes of the ledger the entries name.
    named: u64,
}

impl Batch {
    /// An empty batch that reuses the memory of `buffer`.
    pub fn new(mut buffer: Vec<u8>) -> Self {
        buffer.clear();
        Self { encoded: buffer, ..Self::default() }
    }

    /// Appends entries. Only the first entry of a batch may be a start. `filed` is `None` if the entries
    /// must not name the ledger.
    pub fn extend(&mut self, entries: Vec<Entry>, filed: Option<Vec<Filed>>) {
        let may_wait = filed.is_some();
        self.filed.extend(filed.into_iter().flatten());
        for entry in entries {
            self.starts |= entry.kind == Kind::Start;
            if may_wait && entry.kind == Kind::Causes && entry.image.shared() >= LATE_FROM {
                write_entry(Kind::Causes, &[], &mut self.encoded)
                    .expect("a vector takes all bytes");
                self.late.push(entry);
            } else if entry.kind != Kind::Memory && entry.size() <= SMALL {
                // The size of a memory is only an estimate.
                entry.write(&mut self.encoded).expect("a vector takes all bytes");
            } else {
                self.large.push((self.encoded.len(), entry));
            }
        }
    }

    /// Takes out the causes that the batch has left empty, and what its turns have filed.
    pub fn take_late(&mut self) -> (Vec<Entry>, Vec<Filed>) {
        (std::mem::take(&mut self.late), std::mem::take(&mut self.filed))
    }

    /// Appends the contents of causes that an earlier batch has left empty.
    pub fn push_late(&mut self, pieces: &Pieces<'_>) {
        let mut late = Vec::new();
        pieces.encode(&mut late);
        write_entry(Kind::Late, &[&late], &mut self.encoded).expect("a vector takes all bytes");
        self.named += pieces.shared() as u64;
    }

    /// How many bytes of the ledger the entries name.
    pub const fn named(&self) -> u64 {
        self.named
    }

    /// Whether the batch begins a segment.
    pub const fn starts(&self) -> bool {
        self.starts
    }

    /// About how many bytes [`Self::write`] writes.
    pub fn size(&self) -> u64 {
        self.encoded.len() as u64 + self.large.iter().map(|(_, entry)| entry.size()).sum::<u64>()
    }

    pub fn write(&self, out: &mut dyn Write) -> io::Result<()> {
        let mut done = 0;
        for (at, entry) in &self.large {
            out.write_all(&self.encoded[done..*at])?;
            entry.write(out)?;
            done = *at;
        }
        out.write_all(&self.encoded[done..])
    }

    /// The memory for another batch.
    pub fn into_buffer(self) -> Vec<u8> {
        self.encoded
    }
}
