//! A group's state after a block, cut into segments that can each be checked alone.
//!
//! A node that joins a group with a long ledger takes the state from several members at once, and
//! follows the ledger from there on.

use quorate_crypto::hash::{Digest, Hasher};

use crate::encoding::codec::{Canonical, CodecError, Reader, Writer, fields_in_order};
use crate::encoding::ids::BlockId;
pub use crate::encoding::limits::MAX_SEGMENTS;

/// Length of every segment but the last, in bytes.
pub const SEGMENT: usize = 1024 * 1024;

/// The segments of an encoded state: how long it is, and the hash of each segment.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Debug, Default)]
pub struct Segments {
    size: u64,
    hashes: Vec<Digest>,
}

fn hash(index: usize, bytes: &[u8]) -> Digest {
    Hasher::new("quorate.segment.v1").u64(index as u64).field(bytes).finish()
}

impl Segments {
    /// The segments of an encoded state.
    #[must_use]
    pub fn of(state: &[u8]) -> Self {
        let mut segments = Self::default();
        state.chunks(SEGMENT).for_each(|segment| segments.push(segment));
        segments
    }

    /// Adds the next segment. Only the last one may be shorter than [`SEGMENT`].
    pub fn push(&mut self, segment: &[u8]) {
        self.hashes.push(hash(self.count(), segment));
        self.size += segment.len() as u64;
    }

    /// Length of the whole state in bytes.
    #[must_use]
    pub const fn size(&self) -> u64 {
        self.size
    }

    /// Number of segments.
    #[must_use]
    pub const fn count(&self) -> usize {
        self.hashes.len()
    }

    /// Length of a segment in bytes; `None` if there is no such segment.
    #[must_use]
    pub fn length(&self, index: usize) -> Option<usize> {
        let rest = self.size.checked_sub(index as u64 * SEGMENT as u64)?;
        let length = usize::try_from(rest).unwrap_or(usize::MAX).min(SEGMENT);
        (index < self.count()).then_some(length)
    }

    /// Whether these bytes are the segment with this number.
    #[must_use]
    pub fn holds(&self, index: usize, bytes: &[u8]) -> bool {
        self.length(index) == Some(bytes.len()) && self.hashes[index] == hash(index, bytes)
    }
}

impl Canonical for Segments {
    const MAX_BYTES: usize = 8 + 4 + 32 * MAX_SEGMENTS;

    fn write(&self, writer: &mut Writer) {
        writer.u64(self.size);
        writer.list(&self.hashes, |writer, hash| hash.write(writer));
    }

    fn read(reader: &mut Reader<'_>) -> Result<Self, CodecError> {
        let size = reader.u64()?;
        let hashes = reader.list("segments", MAX_SEGMENTS, Digest::read)?;
        if size.div_ceil(SEGMENT as u64) != hashes.len() as u64 {
            return Err(CodecError::Invalid("number of segments"));
        }
        Ok(Self { size, hashes })
    }
}

/// What a producer says of a state that it has stored.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub struct Checkpoint {
    /// The last block whose writes are in the state.
    pub block: BlockId,
    /// That block's hash.
    pub hash: Digest,
    /// The segments of the state.
    pub segments: Segments,
}

impl Canonical for Checkpoint {
    const MAX_BYTES: usize = 8 + 32 + Segments::MAX_BYTES;

    fields_in_order!(block, hash, segments);
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_segment_is_checked_alone() {
        let state: Vec<u8> = (0..2 * SEGMENT + 10).map(|at| (at % 251) as u8).collect();
        let segments = Segments::of(&state);
        assert_eq!((segments.size(), segments.count()), (state.len() as u64, 3));
        assert_eq!(Segments::from_bytes(&segments.to_bytes()).as_ref(), Ok(&segments));
        let parts: Vec<&[u8]> = state.chunks(SEGMENT).collect();
        assert_eq!(segments.length(2), Some(10));
        assert_eq!(segments.length(3), None);
        assert!(parts.iter().enumerate().all(|(index, part)| segments.holds(index, part)));
        assert!(!segments.holds(0, parts[1]) && !segments.holds(1, parts[0]));
        assert!(!segments.holds(2, &parts[2][1..]) && !segments.holds(3, &[]));
        let changed = [&[parts[2][0] ^ 1], &parts[2][1..]].concat();
        assert!(!segments.holds(2, &changed));
    }

    #[test]
    fn segments_that_do_not_fit_their_length_are_refused() {
        let segments = Segments { size: SEGMENT as u64 + 1, hashes: vec![Digest::default()] };
        assert!(Segments::from_bytes(&segments.to_bytes()).is_err());
        assert_eq!(Segments::of(&[]).count(), 0);
    }
}
