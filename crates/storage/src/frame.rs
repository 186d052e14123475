//! The frames of both journals: `[u32 len][u32 crc][u64 number][payload]`, little endian.
//!
//! The CRC-32 covers a random salt of the file, the length, the number and the payload. So neither an
//! older frame nor a payload, such as the trx of a stranger, can look like a frame.

use quorate_ledger::mutants::{Mutant, mutated};

use crate::limits::MAX_NUMBER;

/// Bytes of a frame before its payload.
const HEADER: usize = 16;

/// Random bytes of a file that its checksums cover.
pub(crate) type Salt = [u8; 16];

/// What the frames of two journals differ in.
pub(crate) struct Framing {
    /// Length of the fields with which every payload begins, in bytes.
    pub least_payload: usize,
    /// Frames begin at multiples of this many bytes, and zeros fill the gaps.
    pub alignment: usize,
    /// The deliberate bug with which this journal ignores checksums.
    pub unchecked: Option<Mutant>,
}

fn checksum(salt: &Salt, len: u32, number: u64, payload: &[u8]) -> u32 {
    let mut hasher = crc32fast::Hasher::new();
    hasher.update(salt);
    hasher.update(&len.to_le_bytes());
    hasher.update(&number.to_le_bytes());
    hasher.update(payload);
    hasher.finalize()
}

impl Framing {
    /// Replaces the contents of `frame` by a frame whose payload `write` appends.
    pub fn encode(
        &self,
        frame: &mut Vec<u8>,
        salt: &Salt,
        number: u64,
        write: impl FnOnce(&mut Vec<u8>),
    ) {
        frame.clear();
        frame.resize(HEADER, 0);
        write(frame);
        let len = u32::try_from(frame.len() - HEADER).expect("an append is far below 4 GiB");
        let crc = checksum(salt, len, number, &frame[HEADER..]);
        frame[..4].copy_from_slice(&len.to_le_bytes());
        frame[4..8].copy_from_slice(&crc.to_le_bytes());
        frame[8..HEADER].copy_from_slice(&number.to_le_bytes());
        frame.resize(frame.len().next_multiple_of(self.alignment), 0);
    }

    /// The good frame at `at`: its number, payload and where the next one begins.
    pub fn parse<'a>(
        &self,
        salt: &Salt,
        bytes: &'a [u8],
        at: usize,
    ) -> Option<(u64, &'a [u8], usize)> {
        let (header, body) = bytes.get(at..)?.split_first_chunk::<HEADER>()?;
        let len = u32::from_le_bytes(*header.first_chunk()?);
        let crc = u32::from_le_bytes(*header[4..].first_chunk()?);
        let number = u64::from_le_bytes(*header[8..].first_chunk()?);
        let payload = body.get(..len as usize)?;
        let good = payload.len() >= self.least_payload
            && number <= MAX_NUMBER
            && (checksum(salt, len, number, payload) == crc || self.unchecked.is_some_and(mutated));
        good.then_some((
            number,
            payload,
            (at + HEADER + payload.len()).next_multiple_of(self.alignment),
        ))
    }

    /// Where behind `from` the next good frame with a number above `number` begins.
    pub fn following(&self, salt: &Salt, bytes: &[u8], from: usize, number: u64) -> Option<usize> {
        // A frame takes at least a header. That bounds the numbers, and saves most checksums.
        let most = number.saturating_add((bytes.len() / HEADER) as u64);
        let starts =
            (from + 1).next_multiple_of(self.alignment)..bytes.len().saturating_sub(HEADER - 1);
        starts.step_by(self.alignment).find(|at| {
            let found = u64::from_le_bytes(*bytes[at + 8..].first_chunk().expect("8 bytes"));
            found > number && found <= most && self.parse(salt, bytes, *at).is_some()
        })
    }
}
