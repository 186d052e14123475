//! Encrypted values in the maps of `poa` and `bft` groups.
//!
//! Up to block format 4, and in private groups, the writing node encrypts a value before it signs the
//! trx. Producers compare and store the encrypted bytes. From format 5 on every node opens the first
//! form, and seals the value in its [entry](crate::state::entry). So states and write sets never have
//! the plaintext.
//!
//! | stored value | readers |
//! |---|---|
//! | `00 71 76 01`, nonce (12), ciphertext, tag (16): AES-256-GCM with the place as associated data | members with the group's cipher key |
//! | `00 71 76 02`, an age file of the place and the value | the file's recipients |
//! | any other bytes | all: the value is plain |
//!
//! The *place* is a hash of map and key, so a value that a member copies to another key does not open.

use std::borrow::Cow;

use quorate_crypto::cipher::{self, GcmKey, NONCE, SymmetricKey};
use quorate_crypto::hash::Hasher;
use quorate_crypto::mac::MacKey;
use quorate_crypto::recipient::{self, EncryptKey, EncryptPublicKey, RecipientError};

use crate::chain::generation::{Generation, Generations, sealing_key};

const FOR_GROUP: &[u8] = b"\0qv\x01";
const FOR_READERS: &[u8] = b"\0qv\x02";
/// Begins a value that waits in a system map, under a generation after 0.
const WAITING: &[u8] = b"\0qv\x04";

/// Whether nodes encrypt the values that they write to this map.
#[must_use]
pub fn is_encrypted(map: &str) -> bool {
    !map.starts_with("public:") && !map.starts_with("quorate.")
}

fn place(map: &str, key: &[u8]) -> [u8; 32] {
    Hasher::new("quorate.map-value.v1").field(map.as_bytes()).field(key).finish().0
}

/// Encrypts a value with the group's key. The nonce is a MAC of place and value, so equal values of
/// one key have equal bytes, and producers can decide conditions on them.
#[must_use]
pub fn seal(cipher: &SymmetricKey, map: &str, key: &[u8], value: &[u8]) -> Vec<u8> {
    let place = place(map, key);
    let mac = Hasher::new("quorate.map-nonce.v1").field(cipher.as_bytes()).field(&place).finish();
    let mut nonce = [0; NONCE];
    nonce.copy_from_slice(&MacKey::new(&mac.0).tag(value)[..NONCE]);
    let mut stored = [FOR_GROUP, nonce.as_slice(), value].concat();
    let text = &mut stored[FOR_GROUP.len() + NONCE..];
    let tag = GcmKey::new(cipher).seal_in_place(nonce, &place, text);
    stored.extend_from_slice(&tag);
    stored
}

/// Encrypts a value to the readers of a private group. Each call gives other bytes.
///
/// # Errors
/// [`RecipientError`] if there are no readers, or too many.
pub fn seal_to(
    readers: &[EncryptPublicKey],
    map: &str,
    key: &[u8],
    value: &[u8],
) -> Result<Vec<u8>, RecipientError> {
    let file = recipient::encrypt_to(readers, &[place(map, key).as_slice(), value].concat())?;
    Ok([FOR_READERS, file.as_slice()].concat())
}

/// The plaintext of a stored value; `None` if it opens neither with the group's key nor with the
/// member's `own` key.
#[must_use]
pub fn open<'a>(
    cipher: &SymmetricKey,
    own: Option<&EncryptKey>,
    map: &str,
    key: &[u8],
    stored: &'a [u8],
) -> Option<Cow<'a, [u8]>> {
    if is_encrypted(map) {
        if stored.starts_with(FOR_GROUP) {
            return open_for_group(cipher, map, key, stored).map(Cow::Owned);
        }
        if let Some(file) = stored.strip_prefix(FOR_READERS) {
            let plain = recipient::decrypt_with(own?, file).ok()?;
            return Some(Cow::Owned(plain.strip_prefix(place(map, key).as_slice())?.to_vec()));
        }
    }
    Some(Cow::Borrowed(stored))
}

/// Encrypts a value that waits in a system map, with the key in force.
pub(crate) fn seal_waiting(keys: &dyn Generations, map: &str, key: &[u8], value: &[u8]) -> Vec<u8> {
    let sealed = seal(sealing_key(keys), map, key, value);
    match keys.in_force() {
        Generation::SEED => sealed,
        later => [WAITING, &later.to_array(), &sealed].concat(),
    }
}

/// The plaintext of what [`seal_waiting`] has made for this place; `None` for all other bytes.
pub(crate) fn open_waiting(
    keys: &dyn Generations,
    map: &str,
    key: &[u8],
    stored: &[u8],
) -> Option<Vec<u8>> {
    let later = stored.strip_prefix(WAITING).and_then(Generation::split);
    let (generation, sealed) = later.unwrap_or((Generation::SEED, stored));
    open_for_group(keys.key(generation)?, map, key, sealed)
}

/// The plaintext of what [`seal`] has made for this place; `None` for all other bytes.
#[must_use]
pub fn open_for_group(
    cipher: &SymmetricKey,
    map: &str,
    key: &[u8],
    stored: &[u8],
) -> Option<Vec<u8>> {
    let text = stored.strip_prefix(FOR_GROUP).filter(|_| is_encrypted(map))?;
    cipher::open(cipher, &place(map, key), text).ok()
}

/// Whether a value begins like those of [`seal_to`].
#[must_use]
pub fn is_for_readers(value: &[u8]) -> bool {
    value.starts_with(FOR_READERS)
}

/// Whether a reader would take a plain value for an encrypted one.
#[must_use]
pub fn looks_encrypted(value: &[u8]) -> bool {
    value.starts_with(FOR_GROUP) || is_for_readers(value)
}

/// The key that opens one value of [`seal_to`]; `None` unless the value opens for this member and at this place.
#[must_use]
pub fn file_key(own: &EncryptKey, map: &str, key: &[u8], stored: &[u8]) -> Option<[u8; 16]> {
    let file_key = recipient::file_key(own, stored.strip_prefix(FOR_READERS)?).ok()?;
    open_with_file_key(&file_key, map, key, stored).map(|_| file_key)
}

/// Opens a value of [`seal_to`] with its [`file_key`], and checks its place.
#[must_use]
pub fn open_with_file_key(
    file_key: &[u8; 16],
    map: &str,
    key: &[u8],
    stored: &[u8],
) -> Option<Vec<u8>> {
    let plain =
        recipient::decrypt_with_file_key(file_key, stored.strip_prefix(FOR_READERS)?).ok()?;
    Some(plain.strip_prefix(place(map, key).as_slice())?.to_vec())
}

#[cfg(test)]
mod tests {
    use rand_core::SeedableRng as _;

    use super::*;

    #[test]
    fn a_value_opens_only_at_its_place_and_for_its_readers() {
        let rng = &mut rand_chacha::ChaCha20Rng::seed_from_u64(1);
        let (cipher, reader) = (SymmetricKey([1; 32]), EncryptKey::generate(rng));
        let (other_cipher, stranger) = (SymmetricKey([2; 32]), EncryptKey::generate(rng));
        let private = seal_to(&[reader.public()], "m", b"k", b"v").unwrap();
        for stored in [seal(&cipher, "m", b"k", b"v"), private] {
            let at = |map, key: &[u8]| open(&cipher, Some(&reader), map, key, &stored);
            assert_eq!(at("m", b"k").as_deref(), Some(&b"v"[..]));
            assert_eq!((at("m", b"l"), at("mk", b"")), (None, None));
            assert_eq!(at("public:m", b"k").as_deref(), Some(&stored[..]));
            assert_eq!(open(&other_cipher, Some(&stranger), "m", b"k", &stored), None);
        }
        assert_eq!(open(&cipher, None, "m", b"k", b"plain").as_deref(), Some(&b"plain"[..]));
    }

    #[test]
    fn only_equal_values_of_one_key_share_a_nonce() {
        let nonce = |key, value| seal(&SymmetricKey([1; 32]), "m", key, value)[4..16].to_vec();
        assert_eq!(nonce(b"k", b"v"), nonce(b"k", b"v"));
        assert_ne!(nonce(b"k", b"v"), nonce(b"k", b"w"));
        assert_ne!(nonce(b"k", b"v"), nonce(b"l", b"v"));
    }
}
