//! Seals the only plaintext of a key: `commitment (32) ciphertext tag (16)`.
//!
//! AES-GCM alone lets a writer make a text that opens under two keys. The commitment leaves one. The nonce is fixed, so
//! a second plaintext under the same key would reveal both.

use super::{COMMITTED_OVERHEAD, NONCE, OpenError, Ready, SymmetricKey, TAG};
use crate::hash::{Digest, Messages, sha256_concat};

const DOMAIN: &[u8] = b"quorate.key.v5";

/// A hash that names a key without showing it.
#[must_use]
pub fn commit(key: &SymmetricKey) -> Digest {
    sha256_concat(&[DOMAIN, &key.0])
}

/// [`CommittedKey::seal`].
#[must_use]
pub fn seal_committed(key: &SymmetricKey, plaintext: &[u8]) -> Vec<u8> {
    CommittedKey::new(key).seal(plaintext)
}

/// Opens what [`seal_committed`] made.
pub fn open_committed(key: &SymmetricKey, sealed: &[u8]) -> Result<Vec<u8>, OpenError> {
    CommittedKey::new(key).open(sealed)
}

/// The key of one plaintext, with its [commitment](commit).
#[derive(Debug)]
pub struct CommittedKey {
    key: SymmetricKey,
    commitment: Digest,
}

impl CommittedKey {
    fn new(key: &SymmetricKey) -> Self {
        Self { key: key.clone(), commitment: commit(key) }
    }

    /// One for each of many keys.
    pub fn each(keys: Vec<[u8; 32]>) -> impl ExactSizeIterator<Item = Self> {
        let mut messages = Messages::with_capacity(keys.len(), DOMAIN.len() + 32);
        keys.iter().for_each(|key| messages.push(&[DOMAIN, key]));
        let both = keys.into_iter().zip(messages.take_digests());
        both.map(|(key, commitment)| Self { key: SymmetricKey(key), commitment })
    }

    /// Seals the only plaintext of this key.
    #[must_use]
    pub fn seal(&self, plaintext: &[u8]) -> Vec<u8> {
        let mut out = vec![0; COMMITTED_OVERHEAD + plaintext.len()];
        self.seal_into(plaintext, &mut out);
        out
    }

    /// As [`Self::seal`], into the caller's buffer.
    ///
    /// # Panics
    /// Unless `out` is [`COMMITTED_OVERHEAD`] longer than the plaintext.
    pub fn seal_into(&self, plaintext: &[u8], out: &mut [u8]) {
        let (commitment, rest) = out.split_at_mut(32);
        let (text, tag) = rest.split_at_mut(plaintext.len());
        commitment.copy_from_slice(&self.commitment.0);
        text.copy_from_slice(plaintext);
        tag.copy_from_slice(&Ready::new(&self.key).seal_in_place([0; NONCE], &[], text));
    }

    /// Opens what [`Self::seal`] made.
    pub fn open(&self, sealed: &[u8]) -> Result<Vec<u8>, OpenError> {
        let text = sealed.strip_prefix(&self.commitment.0).ok_or(OpenError)?;
        let (text, tag) = text.split_last_chunk::<TAG>().ok_or(OpenError)?;
        Ready::new(&self.key).open([0; NONCE], &[], text, tag)
    }
}
