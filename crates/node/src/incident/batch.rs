//! The entries of one segment that wait for the ring's thread.

use std::io::{self, Write};

use quorate_replica::incident::{Entry, Kind};

/// A group's thread encodes entries of up to so many bytes itself. It then frees and reuses their memory at once, which
/// costs less than a hand-over of many small allocations.
const SMALL: u64 = 128 * 1024;

/// Entries in their order.
#[derive(Default)]
pub(super) struct Batch {
    starts: bool,
    /// The small entries, encoded.
    encoded: Vec<u8>,
    /// The other entries, each with its place in `encoded`.
    large: Vec<(usize, Entry)>,
}

impl Batch {
    /// An empty batch that reuses the memory of `buffer`.
    pub fn new(mut buffer: Vec<u8>) -> Self {
        buffer.clear();
        Self { encoded: buffer, ..Self::default() }
    }

    /// Appends entries. Only the first entry of a batch may be a start.
    pub fn extend(&mut self, entries: Vec<Entry>) {
        for entry in entries {
            self.starts |= entry.kind == Kind::Start;
            // The size of a memory is only an estimate.
            if entry.kind != Kind::Memory && entry.size() <= SMALL {
                entry.write(&mut self.encoded).expect("a vector takes all bytes");
            } else {
                self.large.push((self.encoded.len(), entry));
            }
        }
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
