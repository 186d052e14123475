//! Writes bytes as pieces of other byte strings that the reader has already.
//!
//! A trx reaches a member's disk inside several values: its own note, a proposal, a block, a recorded turn. Each has
//! another framing, and the protocols treat them as opaque bytes. So [`Sources`] finds the repetitions by content.
//!
//! ```text
//! encoding = crc32(4) piece*                         numbers are little-endian
//! piece    = 0 length(4) bytes
//!          | 1 length(4) name offset(4) count(4)     so many bytes of the source with this name
//! ```
//! The CRC-32 is that of the decoded bytes, so a reader notices a source that has changed.
//!
//! # The search
//! An *anchor* is a place where a byte has the value [`ANCHOR`]. A table leads from the bytes after an anchor to their
//! place in a source, and a hit is extended in both directions by comparing. The table is only a hint: an entry that
//! is lost or wrong costs a copy, and never changes what is decoded.

use std::collections::BTreeMap;
use std::sync::Arc;

use crate::limits::MAX_PAYLOAD;

/// The byte that marks anchors. Ciphertext, hex, base64 and text all have it.
const ANCHOR: u8 = b'e';
/// The table has no anchor within so many bytes after another one. For ciphertext that makes one in 512 bytes.
const SOURCE_GAP: usize = 256;
/// After a miss the search skips so many bytes. That bounds its cost for bytes that consist of anchors.
const SEARCH_GAP: usize = 16;
/// Shortest repetition that is worth a piece, in bytes.
const LEAST_PIECE: usize = 128;
/// Shortest source, in bytes. Shorter ones would seldom have an anchor.
pub const LEAST_SOURCE: usize = 1024;

/// An entry of the table.
#[derive(Clone, Copy, Debug, Default)]
struct Anchor {
    fingerprint: u32,
    source: u32,
    offset: u32,
}

#[derive(Debug)]
struct Source {
    name: Vec<u8>,
    bytes: Arc<[u8]>,
}

/// Byte strings that the reader of an encoding will have, by name.
#[derive(Debug)]
pub struct Sources {
    numbers: BTreeMap<Vec<u8>, u32>,
    sources: BTreeMap<u32, Source>,
    last_number: u32,
    /// Empty until there is a source.
    table: Vec<Anchor>,
    slots: usize,
}

/// The first anchor from `from` on, with the fingerprint of the 16 bytes that begin there.
fn next_anchor(bytes: &[u8], from: usize) -> Option<(usize, u32)> {
    let at = from + memchr::memchr(ANCHOR, bytes.get(from..)?)?;
    let word = u128::from_le_bytes(*bytes[at..].first_chunk()?);
    let folded = (word as u64).wrapping_mul(0xbf58_476d_1ce4_e5b9) ^ (word >> 64) as u64;
    Some((at, (folded.wrapping_mul(0x94d0_49bb_1331_11eb) >> 32) as u32))
}

/// How many bytes are equal at the starts of both.
fn common_start(a: &[u8], b: &[u8]) -> usize {
    let mut same = 0;
    for step in [4096, 64, 1] {
        let pairs = a[same..].chunks_exact(step).zip(b[same..].chunks_exact(step));
        same += step * pairs.take_while(|(a, b)| a == b).count();
    }
    same
}

/// How many bytes are equal at the ends of both.
fn common_end(a: &[u8], b: &[u8]) -> usize {
    let mut same = 0;
    for step in [64, 1] {
        let (a, b) = (&a[..a.len() - same], &b[..b.len() - same]);
        let pairs = a.rchunks_exact(step).zip(b.rchunks_exact(step));
        same += step * pairs.take_while(|(a, b)| a == b).count();
    }
    same
}

impl Sources {
    /// No sources. The search finds nearly all repetitions within the last `reach` bytes that were added, and long
    /// ones from further back. The table takes a fortieth of `reach`.
    #[must_use]
    pub const fn new(reach: usize) -> Self {
        let slots = reach.div_ceil(2 * SOURCE_GAP);
        Self {
            numbers: BTreeMap::new(),
            sources: BTreeMap::new(),
            last_number: 0,
            table: Vec::new(),
            slots,
        }
    }

    /// Whether there is no source.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.sources.is_empty()
    }

    /// Replaces the source of this name. Bytes below [`LEAST_SOURCE`] only remove it.
    pub fn set(&mut self, name: &[u8], bytes: &Arc<[u8]>) {
        self.remove(name);
        if !(LEAST_SOURCE..=MAX_PAYLOAD).contains(&bytes.len()) {
            return;
        }
        self.table.resize(self.slots, Anchor::default());
        let source = loop {
            self.last_number = self.last_number.wrapping_add(1);
            if !self.sources.contains_key(&self.last_number) {
                break self.last_number;
            }
        };
        let mut from = 0;
        while let Some((at, fingerprint)) = next_anchor(bytes, from) {
            self.table[fingerprint as usize % self.slots] =
                Anchor { fingerprint, source, offset: at as u32 };
            from = at + SOURCE_GAP;
        }
        self.numbers.insert(name.to_vec(), source);
        self.sources.insert(source, Source { name: name.to_vec(), bytes: Arc::clone(bytes) });
    }

    /// Removes the source of this name.
    pub fn remove(&mut self, name: &[u8]) {
        if let Some(number) = self.numbers.remove(name) {
            self.sources.remove(&number);
        }
    }

    /// Removes the sources whose names begin with `prefix`.
    pub fn remove_all(&mut self, prefix: &[u8]) {
        let names = self.numbers.range(prefix.to_vec()..).map(|(name, _)| name);
        let names: Vec<_> = names.take_while(|name| name.starts_with(prefix)).cloned().collect();
        names.iter().for_each(|name| self.remove(name));
    }

    /// Divides the concatenation of `parts` into pieces.
    #[must_use]
    pub fn divide<'a>(&'a self, parts: &[&'a [u8]]) -> Pieces<'a> {
        let mut pieces = Pieces { pieces: Vec::new(), shared: 0 };
        for part in parts {
            let mut rest = *part;
            while let Some((before, found, place)) = self.first_repetition(rest)
                && pieces.shared + found.len() <= MAX_PAYLOAD
            {
                pieces.pieces.extend([(before, None), (found, Some(place))]);
                pieces.shared += found.len();
                rest = &rest[before.len() + found.len()..];
            }
            pieces.pieces.push((rest, None));
        }
        pieces
    }

    /// The bytes before the first repetition, the repetition, and its place in a source.
    fn first_repetition<'a>(&'a self, bytes: &'a [u8]) -> Option<(&'a [u8], &'a [u8], Place<'a>)> {
        if self.is_empty() {
            return None;
        }
        let mut from = 0;
        loop {
            let (at, fingerprint) = next_anchor(bytes, from)?;
            let anchor = self.table[fingerprint as usize % self.slots];
            if anchor.fingerprint == fingerprint
                && let Some(source) = self.sources.get(&anchor.source)
                && let Some((head, tail)) = source.bytes.split_at_checked(anchor.offset as usize)
            {
                let (back, on) = (common_end(&bytes[..at], head), common_start(&bytes[at..], tail));
                if back + on >= LEAST_PIECE {
                    let place = (&source.name[..], head.len() - back);
                    return Some((&bytes[..at - back], &bytes[at - back..at + on], place));
                }
            }
            from = at + SEARCH_GAP;
        }
    }
}

/// The name of a source, and an offset in it.
type Place<'a> = (&'a [u8], usize);

/// Bytes that are divided into new ones and repetitions.
#[derive(Debug)]
pub struct Pieces<'a> {
    pieces: Vec<(&'a [u8], Option<Place<'a>>)>,
    shared: usize,
}

impl Pieces<'_> {
    /// How many of the bytes the sources have.
    #[must_use]
    pub const fn shared(&self) -> usize {
        self.shared
    }

    /// Appends the encoding.
    ///
    /// # Panics
    /// If a part has 4 GiB.
    pub fn encode(&self, out: &mut Vec<u8>) {
        let number = |number: usize| u32::try_from(number).expect("below 4 GiB").to_le_bytes();
        let mut checksum = crc32fast::Hasher::new();
        self.pieces.iter().for_each(|(bytes, _)| checksum.update(bytes));
        out.extend_from_slice(&checksum.finalize().to_le_bytes());
        for (bytes, place) in self.pieces.iter().filter(|(bytes, _)| !bytes.is_empty()) {
            let text = place.map_or(*bytes, |(name, _)| name);
            out.push(place.is_some().into());
            out.extend_from_slice(&number(text.len()));
            out.extend_from_slice(text);
            if let Some((_, offset)) = place {
                out.extend_from_slice(&number(*offset));
                out.extend_from_slice(&number(bytes.len()));
            }
        }
    }
}

/// Reads what [`Pieces::encode`] has written. `source` returns the bytes of a name. `None` if the encoding is
/// malformed, or a source is missing or has changed.
pub fn decode(
    mut encoded: &[u8],
    mut source: impl FnMut(&[u8]) -> Option<Arc<[u8]>>,
) -> Option<Vec<u8>> {
    fn number(input: &mut &[u8]) -> Option<usize> {
        Some(u32::from_le_bytes(*input.split_off(..4)?.first_chunk()?) as usize)
    }
    let most = encoded.len() + MAX_PAYLOAD;
    let (checksum, mut bytes) = (number(&mut encoded)?, Vec::new());
    while let Some(kind) = encoded.split_off_first() {
        let length = number(&mut encoded)?;
        let text = encoded.split_off(..length)?;
        match kind {
            0 => bytes.extend_from_slice(text),
            1 => {
                let (offset, count) = (number(&mut encoded)?, number(&mut encoded)?);
                bytes.extend_from_slice(source(text)?.get(offset..)?.get(..count)?);
            }
            _ => return None,
        }
        if bytes.len() > most {
            return None;
        }
    }
    (crc32fast::hash(&bytes) as usize == checksum).then_some(bytes)
}

#[cfg(test)]
mod tests {
    use rand_core::Rng as _;

    use super::*;
    use crate::testing::rng;

    fn random(seed: u64, length: usize) -> Arc<[u8]> {
        let mut bytes = vec![0; length];
        rng(seed).fill_bytes(&mut bytes);
        bytes.into()
    }

    fn encoded(sources: &Sources, parts: &[&[u8]]) -> Vec<u8> {
        let mut out = Vec::new();
        sources.divide(parts).encode(&mut out);
        out
    }

    #[test]
    fn repetitions_are_found_at_any_offset_and_decode_to_the_same_bytes() {
        for seed in 0..50 {
            let known = [random(seed, 80_000), random(seed + 100, 20_000)];
            let mut sources = Sources::new(1 << 20);
            sources.set(&[0], &known[0]);
            sources.set(&[1], &known[1]);
            let (new, cut) = (random(seed + 200, 300 + seed as usize), 7 * seed as usize);
            let first = [&new[..], &known[1][cut..], &new[..9], &known[0][..50_000]].concat();
            let parts = [&first[..], &[], &known[0][60_000..]];
            let bytes = encoded(&sources, &parts);
            assert!(bytes.len() < new.len() + 100, "seed {seed}: {} bytes", bytes.len());
            let source = |name: &[u8]| known.get(usize::from(name[0])).cloned();
            assert!(decode(&bytes, source) == Some(parts.concat()), "seed {seed}");
        }
    }

    #[test]
    fn a_source_that_is_replaced_or_removed_is_not_named() {
        let (old, mut sources) = (random(1, 9000), Sources::new(1 << 20));
        let shared = |sources: &Sources| sources.divide(&[&old]).shared();
        sources.set(b"other", &random(2, 9000));
        let changes: [&dyn Fn(&mut Sources); 4] = [
            &|sources| sources.set(b"ab", &random(3, 9000)),
            &|sources| sources.set(b"ab", &random(3, 9)),
            &|sources| sources.remove(b"ab"),
            &|sources| sources.remove_all(b"a"),
        ];
        for change in changes {
            sources.set(b"ab", &old);
            assert_eq!(shared(&sources), old.len());
            change(&mut sources);
            assert_eq!(shared(&sources), 0);
        }
        assert!(!sources.is_empty());
    }

    #[test]
    fn a_changed_source_and_a_damaged_encoding_are_refused() {
        let (known, mut sources) = (random(1, 9000), Sources::new(1 << 20));
        sources.set(b"n", &known);
        let bytes = encoded(&sources, &[b"new", &known]);
        let intact = |name: &[u8]| (name == b"n").then(|| Arc::clone(&known));
        assert!(decode(&bytes, intact).is_some());
        assert_eq!(decode(&bytes, |_| None), None);
        assert_eq!(decode(&bytes, |_| Some(random(2, 9000))), None);
        assert_eq!(decode(&bytes, |_| Some(known[1..].into())), None);
        for at in 0..bytes.len() {
            assert_eq!(decode(&bytes[..at], intact), None, "cut at {at}");
            let mut flipped = bytes.clone();
            flipped[at] ^= 0x80;
            assert_eq!(decode(&flipped, intact), None, "flipped at {at}");
        }
    }

    #[test]
    fn bytes_that_consist_of_anchors_decode_to_themselves() {
        let (known, mut sources) = (Arc::<[u8]>::from(vec![ANCHOR; 5000]), Sources::new(512));
        sources.set(b"n", &known);
        let new = [&[ANCHOR; 100][..], b"x", &[ANCHOR; 20_000]].concat();
        assert!(decode(&encoded(&sources, &[&new]), |_| Some(Arc::clone(&known))) == Some(new));
    }
}
