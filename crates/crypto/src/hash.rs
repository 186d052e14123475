//! SHA-256 digests, and the one canonical way to hash several values together.
//!
//! Concatenating values before hashing is ambiguous ("ab","c" and "a","bc" agree), so everything
//! this project defines itself is hashed with [`Hasher`], which names its domain and writes the
//! length of every field. [`sha256`] and [`sha256_concat`] are for formats defined elsewhere.
//!
//! On processors without instructions for SHA-256, AWS-LC is nearly twice as fast as portable code, and hashes
//! all inputs. With these instructions, a call of it costs more than hashing a Merkle node, so the crate `sha2`
//! hashes the short ones.

mod many;

use std::cell::Cell;
use std::fmt;
use std::io::{self, BufRead};
use std::str::FromStr;

use aws_lc_rs::digest::{self, Context, SHA256};
use serde::{Deserialize, Deserializer, Serialize, Serializer};
use sha3::{Digest as _, Keccak256};

pub(crate) use self::many::outruns_double;
pub use self::many::{Messages, sha256_parts};

/// Parts of at most so many bytes together are copied and hashed in one call: a [`Context`] costs as much as half
/// a block. A Merkle node with its prefix, or a `cft` leaf, fits.
const COPIED: usize = 128;

thread_local! {
    static BLOCKS: Cell<u64> = const { Cell::new(0) };
}

/// How many blocks of SHA-256 this module and [`crate::mac`] have computed on this thread. Tests bound costs by it.
#[must_use]
pub fn hashed_blocks() -> u64 {
    BLOCKS.get()
}

/// Counts the blocks of a message of so many bytes, with its padding.
pub(crate) fn count(length: usize) {
    BLOCKS.set(BLOCKS.get() + (length as u64 + 9).div_ceil(64));
}

/// Whether the processor has instructions for SHA-256. Outside x86, nearly all processors of servers have them.
fn has_instructions() -> bool {
    #[cfg(target_arch = "x86_64")]
    return is_x86_feature_detected!("sha");
    #[cfg(not(target_arch = "x86_64"))]
    true
}

/// A SHA-256 digest. Shown and serialised as 64 lowercase hex digits.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Default)]
pub struct Digest(pub [u8; 32]);

impl Digest {
    /// The digest in `bytes`; `None` if they are not exactly 32.
    #[must_use]
    pub fn from_slice(bytes: &[u8]) -> Option<Self> {
        bytes.try_into().ok().map(Self)
    }

    /// The 32 bytes.
    #[must_use]
    pub const fn as_bytes(&self) -> &[u8; 32] {
        &self.0
    }
}

impl AsRef<[u8]> for Digest {
    fn as_ref(&self) -> &[u8] {
        &self.0
    }
}

impl fmt::Display for Digest {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        with_hex(&self.0, |text| f.write_str(text))
    }
}

impl fmt::Debug for Digest {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(self, f)
    }
}

/// A text is not the hex form of the value asked for.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[error("expected {digits} hex digits")]
pub struct HexError {
    /// How many digits the value has.
    pub digits: usize,
}

/// Reads exactly `N` bytes of hex, in either case.
pub(crate) fn from_hex<const N: usize>(text: &str) -> Result<[u8; N], HexError> {
    let mut bytes = [0; N];
    hex::decode_to_slice(text, &mut bytes).map_err(|_| HexError { digits: 2 * N })?;
    Ok(bytes)
}

/// Gives `read` the lowercase hex of the bytes, without an allocation.
fn with_hex<T, const N: usize>(bytes: &[u8; N], read: impl FnOnce(&str) -> T) -> T {
    let mut pairs = [[0_u8; 2]; N];
    hex::encode_to_slice(bytes, pairs.as_flattened_mut()).expect("each byte has two digits");
    read(str::from_utf8(pairs.as_flattened()).expect("hex digits are ASCII"))
}

/// Serde of a byte array as a lowercase hex string.
pub(crate) mod hex_text {
    use super::{Deserialize, Deserializer, Serializer};

    /// Writes the hex string.
    pub(crate) fn serialize<S: Serializer, const N: usize>(
        bytes: &[u8; N],
        serializer: S,
    ) -> Result<S::Ok, S::Error> {
        super::with_hex(bytes, |text| serializer.serialize_str(text))
    }

    /// Reads the hex string.
    pub(crate) fn deserialize<'de, D: Deserializer<'de>, const N: usize>(
        deserializer: D,
    ) -> Result<[u8; N], D::Error> {
        let text = String::deserialize(deserializer)?;
        super::from_hex(&text).map_err(serde::de::Error::custom)
    }
}

impl FromStr for Digest {
    type Err = HexError;

    fn from_str(text: &str) -> Result<Self, HexError> {
        from_hex(text).map(Self)
    }
}

impl Serialize for Digest {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        hex_text::serialize(&self.0, serializer)
    }
}

impl<'de> Deserialize<'de> for Digest {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        hex_text::deserialize(deserializer).map(Self)
    }
}

/// SHA-256 of `data`.
#[must_use]
pub fn sha256(data: &[u8]) -> Digest {
    count(data.len());
    if data.len() <= COPIED && has_instructions() {
        return Digest(sha2::Sha256::digest(data).into());
    }
    digest::digest(&SHA256, data).into()
}

/// BLAKE3 of `data`, for a digest that never leaves the process. For long inputs it is several times faster than
/// SHA-256 without the processor's instructions.
#[must_use]
pub fn local_digest(data: &[u8]) -> Digest {
    use commonware_cryptography::{Blake3, Hasher as _};
    Digest(Blake3::hash(&[data]).0)
}

/// SHA-384 of `data`, for other programs' protocols.
#[must_use]
pub fn sha384(data: &[u8]) -> Vec<u8> {
    digest::digest(&digest::SHA384, data).as_ref().to_vec()
}

/// SHA-512 of `data`, for other programs' protocols.
#[must_use]
pub fn sha512(data: &[u8]) -> Vec<u8> {
    digest::digest(&digest::SHA512, data).as_ref().to_vec()
}

/// SHA-256 of the parts written one after the other. Not injective: for formats fixed elsewhere.
#[must_use]
pub fn sha256_concat(parts: &[&[u8]]) -> Digest {
    let mut copied = [0; COPIED];
    let mut length = 0;
    for part in parts {
        let Some(room) = copied.get_mut(length..length + part.len()) else {
            return sha256_long(parts);
        };
        room.copy_from_slice(part);
        length += part.len();
    }
    sha256(&copied[..length])
}

fn sha256_long(parts: &[&[u8]]) -> Digest {
    count(parts.iter().map(|part| part.len()).sum());
    let mut state = Context::new(&SHA256);
    parts.iter().for_each(|part| state.update(part));
    state.finish().into()
}

/// SHA-256 of everything that `input` gives, in constant memory.
///
/// # Errors
/// The first error of `input`.
pub fn sha256_read(mut input: impl BufRead) -> io::Result<Digest> {
    let (mut state, mut total) = (Context::new(&SHA256), 0_usize);
    loop {
        let part = input.fill_buf()?;
        let length = part.len();
        if length == 0 {
            count(total);
            return Ok(state.finish().into());
        }
        total = total.saturating_add(length);
        state.update(part);
        input.consume(length);
    }
}

impl From<digest::Digest> for Digest {
    fn from(digest: digest::Digest) -> Self {
        Self::from_slice(digest.as_ref()).expect("SHA-256 has 32 bytes")
    }
}

/// Keccak-256 (the original padding, as Ethereum uses it) of `data`.
#[must_use]
pub fn keccak256(data: &[u8]) -> [u8; 32] {
    Keccak256::digest(data).into()
}

/// Canonical hasher: the domain and every field are written with their length, so that two
/// different sequences of fields never hash alike, nor two domains.
#[derive(Clone)]
pub struct Hasher {
    state: Context,
    length: usize,
}

impl Hasher {
    /// Starts a hash in `domain`, for example `quorate.block.v1`.
    #[must_use]
    pub fn new(domain: &str) -> Self {
        Self { state: Context::new(&SHA256), length: 0 }.field(domain.as_bytes())
    }

    /// Adds a field: its length as 8 bytes big-endian, then its bytes.
    #[must_use]
    pub fn field(mut self, bytes: &[u8]) -> Self {
        self.state.update(&(bytes.len() as u64).to_be_bytes());
        self.state.update(bytes);
        self.length += 8 + bytes.len();
        self
    }

    /// Adds a number, as a field of 8 bytes big-endian.
    #[must_use]
    pub fn u64(self, number: u64) -> Self {
        self.field(&number.to_be_bytes())
    }

    /// The digest of all fields.
    #[must_use]
    pub fn finish(self) -> Digest {
        count(self.length);
        self.state.finish().into()
    }
}

impl fmt::Debug for Hasher {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Hasher(..)")
    }
}

#[cfg(test)]
mod tests;
