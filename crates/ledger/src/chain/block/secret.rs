//! The secret of a block of format 5, from which its salts come.

use std::fmt;

use quorate_crypto::cipher::SymmetricKey;
use quorate_crypto::hash::{Digest, Messages, sha256, sha256_concat};
use quorate_crypto::mac::MacKey;

use super::with_places;
use crate::chain::generation::{Generation, Generations, sealing_key};
use crate::chain::trx::decrypt_payload;
use crate::encoding::proto::{Trx, TrxType};

/// A salt: the first 16 bytes of a MAC.
pub type Salt = [u8; 16];

/// `S` of a block. Only members get it, so a stranger with a header or a path cannot test a guess of a value.
#[derive(Clone, Copy, PartialEq, Eq)]
pub struct BlockSecret(pub [u8; 32]);

impl BlockSecret {
    /// The secret of the block after `previous` whose trxs have these [digests](Trx::digest).
    #[must_use]
    pub fn derive(
        group_key: &SymmetricKey,
        previous: &Digest,
        timestamp: i64,
        trx_digests: impl IntoIterator<Item = Digest>,
    ) -> Self {
        let digests: Vec<u8> = trx_digests.into_iter().flat_map(|digest| digest.0).collect();
        let parts: [&[u8]; 3] = [&previous.0, &timestamp.to_be_bytes(), &sha256(&digests).0];
        Self(MacKey::new(group_key.as_bytes()).derive("block", &parts))
    }

    /// The secret for the salts of contents and entries. A block has `S` in clear, so with salts from `S` a removed
    /// member that gets the block could test guesses of what it has sealed.
    ///
    /// # Panics
    /// If the key in force is not held.
    #[must_use]
    pub fn for_contents(&self, keys: &dyn Generations) -> Self {
        match keys.in_force() {
            Generation::SEED => *self,
            _ => Self(MacKey::new(&sealing_key(keys).0).derive("salts", &[&self.0])),
        }
    }

    /// The key of the block's salts.
    #[must_use]
    pub fn key(&self) -> MacKey {
        MacKey::new(&self.0)
    }

    /// The salt of the content of the trx at a place.
    #[must_use]
    pub fn content_salt(&self, place: u32) -> Salt {
        salt_at(&self.key(), place)
    }

    /// `content` of the trx at a place, whose `Data` has this plaintext.
    #[must_use]
    pub fn content(&self, place: u32, plaintext: &[u8]) -> Digest {
        content_hash(&self.content_salt(place), plaintext)
    }
}

impl fmt::Debug for BlockSecret {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("BlockSecret(..)")
    }
}

fn salt_at(key: &MacKey, place: u32) -> Salt {
    key.salt("content", &[&place.to_be_bytes()])
}

/// `content` of a trx, from what a proof discloses.
#[must_use]
pub fn content_hash(salt: &Salt, plaintext: &[u8]) -> Digest {
    sha256_concat(&[salt, plaintext])
}

/// What the body of a block of format 5 has beside trxs and results.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Salting {
    /// The block's secret.
    pub secret: BlockSecret,
    /// For each trx the salted hash of its plaintext, with which a proof discloses it without the group's key.
    /// Zeros for a batch, for a post of a private group, and for data that this key does not open.
    pub contents: Vec<Digest>,
}

impl Salting {
    /// Derives the secret, and decrypts each single trx for its content. `digests` has those [digests](Trx::digest) that the
    /// caller knows, by the indexes of their trxs.
    ///
    /// # Panics
    /// If the key in force is not held.
    #[must_use]
    pub fn derive(
        keys: &dyn Generations,
        is_private: bool,
        (previous, timestamp): (&Digest, i64),
        trxs: &[Trx],
        digests: &[Option<Digest>],
    ) -> Self {
        let group_key = sealing_key(keys);
        let secret =
            BlockSecret::derive(group_key, previous, timestamp, Trx::digests(trxs, digests));
        let salts = secret.for_contents(keys).key();
        let mut contents = Messages::with_capacity(trxs.len(), 256);
        for (place, trx) in with_places(trxs) {
            let is_age_file = is_private && trx.trx_type() == Some(TrxType::Post);
            let has_content = !is_age_file && !trx.is_envelope();
            match has_content.then(|| decrypt_payload(group_key, &trx.data)) {
                Some(Ok(plaintext)) => contents.push(&[&salt_at(&salts, place), &plaintext]),
                _ => contents.push_digest(Digest::default()),
            }
        }
        Self { secret, contents: contents.take_digests() }
    }
}
