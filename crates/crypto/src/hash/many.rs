//! Hashes many independent messages together.
//!
//! With AVX-512 a processor hashes 16 short messages of one length in about the time of three. Trees and blocks have
//! thousands of these.

use std::ops::Range;

use commonware_cryptography::{Hasher as _, Sha256};
use commonware_parallel::Sequential;

use super::{Digest, count, has_instructions, sha256, sha256_concat};

/// Longest message that waits for others, in bytes. Longer ones seldom have equal lengths.
const LONGEST_WAITING: usize = 2048;
/// So many messages wait at most. Their bytes stay in the processor's cache.
const MOST_WAITING: usize = 256;
/// Fewer messages of one length are hashed faster one by one.
const FEWEST_TOGETHER: usize = 3;

#[inline]
fn has_lanes() -> bool {
    #[cfg(target_arch = "x86_64")]
    return is_x86_feature_detected!("avx512vl") && is_x86_feature_detected!("avx512bw");
    #[cfg(not(target_arch = "x86_64"))]
    false
}

/// Whether hashing so many messages together is faster even if that doubles their blocks.
pub(crate) fn outruns_double(messages: usize) -> bool {
    messages >= 5 && has_lanes() && !has_instructions()
}

/// The SHA-256 of each part of `data`. All but the last have `length` bytes.
#[must_use]
pub fn sha256_parts(data: &[u8], length: usize) -> Vec<Digest> {
    let parts = Vec::from_iter(data.chunks(length));
    if parts.len() < 5 || !has_lanes() {
        return parts.into_iter().map(sha256).collect();
    }
    parts.iter().for_each(|part| count(part.len()));
    Sha256::hash_many(&parts, &Sequential).into_iter().map(|digest| Digest(digest.0)).collect()
}

/// Messages whose SHA-256 digests are needed only when all of them are known.
#[derive(Debug, Default)]
pub struct Messages {
    /// One for each message; zeros for those that wait.
    digests: Vec<Digest>,
    /// The index of each message that waits, and its place in `bytes`.
    waiting: Vec<(usize, Range<usize>)>,
    bytes: Vec<u8>,
}

impl Messages {
    /// With room for so many messages of about this length.
    #[must_use]
    pub fn with_capacity(count: usize, length: usize) -> Self {
        let waiting = if has_lanes() { count.min(MOST_WAITING) } else { 0 };
        Self {
            digests: Vec::with_capacity(count),
            waiting: Vec::with_capacity(waiting),
            bytes: Vec::with_capacity(waiting * length),
        }
    }

    /// Adds the message that consists of these parts.
    // Most parts have constant lengths, so the caller's copy of this needs no calls to copy them.
    #[inline]
    pub fn push<const PARTS: usize>(&mut self, parts: &[&[u8]; PARTS]) {
        let length: usize = parts.iter().map(|part| part.len()).sum();
        if length > LONGEST_WAITING || !has_lanes() {
            return self.digests.push(sha256_concat(parts));
        }
        if self.bytes.capacity() - self.bytes.len() < length {
            // The other messages are probably as long, and each growth would copy those that wait.
            self.bytes.reserve((self.waiting.capacity() - self.waiting.len()) * length);
        }
        self.waiting.push((self.digests.len(), self.bytes.len()..self.bytes.len() + length));
        for part in parts {
            self.bytes.extend_from_slice(part);
        }
        self.digests.push(Digest::default());
        if self.waiting.len() == MOST_WAITING {
            self.hash_waiting();
        }
    }

    /// Adds a message whose digest the caller has already.
    pub fn push_digest(&mut self, digest: Digest) {
        self.digests.push(digest);
    }

    /// The digests of the messages since the last call, in their order. It keeps its memory for further ones.
    pub fn drain(&mut self) -> impl Iterator<Item = Digest> {
        self.hash_waiting();
        self.digests.drain(..)
    }

    /// [`Self::drain`] as a list.
    pub fn take_digests(&mut self) -> Vec<Digest> {
        self.hash_waiting();
        std::mem::take(&mut self.digests)
    }

    fn hash_waiting(&mut self) {
        // The processor hashes only messages of equal length together.
        self.waiting.sort_unstable_by_key(|(_, range)| range.len());
        for alike in self.waiting.chunk_by(|(_, one), (_, next)| one.len() == next.len()) {
            if alike.len() < FEWEST_TOGETHER {
                for (index, range) in alike {
                    self.digests[*index] = sha256(&self.bytes[range.clone()]);
                }
                continue;
            }
            let texts = Vec::from_iter(alike.iter().map(|(_, range)| &self.bytes[range.clone()]));
            for ((index, range), digest) in alike.iter().zip(Sha256::hash_many(&texts, &Sequential))
            {
                count(range.len());
                self.digests[*index] = Digest(digest.0);
            }
        }
        self.waiting.clear();
        self.bytes.clear();
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;
    use crate::hash::hashed_blocks;

    proptest! {
        #[test]
        fn each_message_gets_the_digest_and_the_count_that_it_has_alone(
            lengths in prop::collection::vec(prop_oneof![Just(80), 54..66_usize, 0..600_usize, 2047..2050_usize], 0..600),
        ) {
            let text = |(index, length): (usize, &usize)| (index..index + length).map(|n| n as u8).collect();
            let texts: Vec<Vec<u8>> = lengths.iter().enumerate().map(text).collect();
            let (mut messages, before) = (Messages::default(), hashed_blocks());
            texts.iter().for_each(|text| messages.push(&<[_; 2]>::from(text.split_at(text.len() / 3))));
            let (together, between) = (messages.take_digests(), hashed_blocks());
            prop_assert_eq!(together, Vec::from_iter(texts.iter().map(|text| sha256(text))));
            prop_assert_eq!(between - before, hashed_blocks() - between);
            prop_assert_eq!(messages.take_digests(), []);
        }
    }
}
