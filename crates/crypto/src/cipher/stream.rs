//! AES-256-GCM over a text that is too long for the memory. No maintained library takes such a text in parts, so this
//! joins the counter mode and GHASH as NIST SP 800-38D says. The result is that of [`GcmKey`](super::GcmKey).

use aes::Aes256;
use aes::cipher::{BlockCipherEncrypt as _, KeyInit as _, KeyIvInit as _, StreamCipher as _};
use aws_lc_rs::constant_time::verify_slices_are_equal;
use ctr::Ctr32BE;
use ghash::GHash;
use ghash::universal_hash::UniversalHash as _;

use super::{NONCE, OpenError, SymmetricKey, TAG};

const BLOCK: usize = 16;

/// One text that is being sealed or opened. Its methods panic after 64 GiB of text.
pub struct GcmStream {
    counter: Ctr32BE<Aes256>,
    hash: GHash,
    /// The first block of the key stream, which encrypts the tag.
    mask: [u8; TAG],
    /// The beginning of the next block to hash.
    unhashed: Vec<u8>,
    associated_bytes: u64,
    text_bytes: u64,
}

impl GcmStream {
    /// A nonce must never be used twice with the same key for different texts.
    #[must_use]
    pub fn new(key: &SymmetricKey, nonce: [u8; NONCE]) -> Self {
        let (mut hash_key, mut first, mut mask) = ([0; BLOCK].into(), [0; BLOCK], [0; TAG]);
        Aes256::new((&key.0).into()).encrypt_block(&mut hash_key);
        first[..NONCE].copy_from_slice(&nonce);
        first[BLOCK - 1] = 1;
        let mut counter = Ctr32BE::<Aes256>::new((&key.0).into(), (&first).into());
        counter.apply_keystream(&mut mask);
        let (hash, unhashed) = (GHash::new(&hash_key), Vec::with_capacity(BLOCK));
        Self { counter, hash, mask, unhashed, associated_bytes: 0, text_bytes: 0 }
    }

    fn absorb(&mut self, mut bytes: &[u8]) {
        if !self.unhashed.is_empty() {
            let (first, rest) = bytes.split_at(bytes.len().min(BLOCK - self.unhashed.len()));
            self.unhashed.extend_from_slice(first);
            if self.unhashed.len() < BLOCK {
                return;
            }
            self.end_block();
            bytes = rest;
        }
        let (blocks, rest) = bytes.as_chunks::<BLOCK>();
        self.hash.update_padded(blocks.as_flattened());
        self.unhashed.extend_from_slice(rest);
    }

    fn end_block(&mut self) {
        self.hash.update_padded(&self.unhashed);
        self.unhashed.clear();
    }

    fn absorb_text(&mut self, sealed: &[u8]) {
        if self.text_bytes == 0 {
            self.end_block();
        }
        self.text_bytes += sealed.len() as u64;
        self.absorb(sealed);
    }

    /// Takes the next associated data.
    ///
    /// # Panics
    /// If the text has begun.
    pub fn associate(&mut self, bytes: &[u8]) {
        assert_eq!(self.text_bytes, 0, "associated data come first");
        self.associated_bytes += bytes.len() as u64;
        self.absorb(bytes);
    }

    /// Encrypts the next part in place.
    pub fn seal(&mut self, part: &mut [u8]) {
        self.counter.apply_keystream(part);
        self.absorb_text(part);
    }

    /// Decrypts the next part in place. It is not authentic before [`Self::check`] has passed.
    pub fn open(&mut self, part: &mut [u8]) {
        self.absorb_text(part);
        self.counter.apply_keystream(part);
    }

    /// The tag of all parts.
    #[must_use]
    pub fn tag(mut self) -> [u8; TAG] {
        self.end_block();
        let bits = [self.associated_bytes, self.text_bytes].map(|bytes| (bytes * 8).to_be_bytes());
        self.hash.update_padded(bits.as_flattened());
        let hash = self.hash.finalize();
        std::array::from_fn(|at| hash[at] ^ self.mask[at])
    }

    /// Compares the tag of all parts.
    pub fn check(self, tag: &[u8; TAG]) -> Result<(), OpenError> {
        verify_slices_are_equal(&self.tag(), tag).map_err(|_| OpenError)
    }
}

#[cfg(test)]
mod tests {
    use proptest::collection::vec;
    use proptest::prelude::*;

    use super::*;
    use crate::cipher::GcmKey;

    proptest! {
        #[test]
        fn parts_of_any_length_seal_and_open_as_the_whole_does(
            key: [u8; 32],
            nonce: [u8; NONCE],
            associated in vec(any::<u8>(), 0..100),
            text in vec(any::<u8>(), 0..400),
            part in 1..150_usize,
        ) {
            let (key, mut whole, mut parts) = (SymmetricKey(key), text.clone(), text.clone());
            let tag = GcmKey::new(&key).seal_in_place(nonce, &associated, &mut whole);
            let begin = || {
                let mut stream = GcmStream::new(&key, nonce);
                associated.chunks(part).for_each(|part| stream.associate(part));
                stream
            };
            let mut stream = begin();
            parts.chunks_mut(part).for_each(|part| stream.seal(part));
            prop_assert_eq!((&parts, stream.tag()), (&whole, tag));

            let mut stream = begin();
            parts.chunks_mut(part).for_each(|part| stream.open(part));
            prop_assert_eq!((parts, stream.check(&tag)), (text, Ok(())));

            let mut stream = begin();
            whole.push(0);
            stream.open(&mut whole);
            prop_assert_eq!(stream.check(&tag), Err(OpenError));
        }
    }
}
