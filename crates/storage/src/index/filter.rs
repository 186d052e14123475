//! Bloom filters of trx ids.

use super::Key;

/// A new trx is looked up in dozens of filters, and each false hit reads a page. Files may have other sizes.
const BITS_PER_TRX: usize = 16;
const PROBES: u64 = 7;

/// What the bits of a trx depend on in filters of all sizes.
#[derive(Clone, Copy, Debug)]
pub(super) struct Probe(u64, u64);

impl Probe {
    pub fn of(key: &Key) -> Self {
        let mix = |half: &[u8]| {
            let mut x = u64::from_le_bytes(half.try_into().expect("8 bytes"));
            x = (x ^ (x >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
            x = (x ^ (x >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
            x ^ (x >> 31)
        };
        Self(mix(&key[..8]), mix(&key[8..]) | 1)
    }

    /// Bits of a filter that stand for the trx. The ids are chosen by clients: one who crafts them for
    /// false positives gains that look-ups of ids that don't exist read a page more.
    fn bits(self, count: u64) -> impl Iterator<Item = u64> {
        (0..PROBES).map(move |i| self.0.wrapping_add(self.1.wrapping_mul(i)) % count)
    }
}

/// The bits of a filter. There is at least one byte.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(super) struct Filter(pub Vec<u8>);

impl Filter {
    /// An empty filter with room for so many trxs.
    pub fn new(trxs: usize) -> Self {
        Self(vec![0; (trxs * BITS_PER_TRX).div_ceil(8).max(8)])
    }

    pub fn add(&mut self, key: &Key) {
        for bit in Probe::of(key).bits(self.0.len() as u64 * 8) {
            self.0[(bit / 8) as usize] |= 1 << (bit % 8);
        }
    }

    /// Whether the trx may have been added. Of those that were not, less than one in a thousand seems to be there.
    pub fn may_have(&self, probe: Probe) -> bool {
        let mut bits = probe.bits(self.0.len() as u64 * 8);
        bits.all(|bit| self.0[(bit / 8) as usize] & (1 << (bit % 8)) != 0)
    }
}
