//! The file format of <https://age-encryption.org/v1>, with X25519 and scrypt recipients.
//!
//! A file is a text header and a payload. The header has one *stanza* for each recipient, which
//! wraps the random *file key*, and ends with a MAC. The payload is a nonce and encrypted chunks.
//! This module lays out the bytes; all primitives come from aws-lc, x25519-dalek and scrypt.

use aws_lc_rs::aead::{Aad, CHACHA20_POLY1305, LessSafeKey, Nonce, UnboundKey};
use aws_lc_rs::{hkdf, hmac};
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD_NO_PAD as BASE64;
use zeroize::Zeroizing;

use super::{EncryptKey, EncryptPublicKey, MAX_RECIPIENTS, MAX_WORK_FACTOR, RecipientError};

/// The first line of every file.
pub(super) const VERSION: &str = "age-encryption.org/v1\n";
/// Characters in a full line of a stanza's body.
const COLUMNS: usize = 64;
/// Bytes of plaintext in a full chunk.
const CHUNK: usize = 64 * 1024;
/// Bytes of a Poly1305 tag.
const TAG: usize = 16;

type FileKey = Zeroizing<[u8; 16]>;
type Key = Zeroizing<[u8; 32]>;
type Result<T> = std::result::Result<T, RecipientError>;

/// Why a file does not open.
#[derive(Debug, thiserror::Error)]
enum Unreadable {
    #[error("the header of the age file is malformed")]
    Header,
    #[error("the key or password is wrong")]
    NoMatch,
    #[error("the header of the age file was altered")]
    Mac,
    #[error("the content of the age file was altered or cut off")]
    Payload,
}

impl From<Unreadable> for RecipientError {
    fn from(reason: Unreadable) -> Self {
        Self::Decrypt(reason.to_string())
    }
}

/// Writes a file with an X25519 stanza for each recipient.
pub(super) fn encrypt_to(recipients: &[EncryptPublicKey], plaintext: &[u8]) -> Result<Vec<u8>> {
    let file_key = random()?;
    let mut stanzas = String::new();
    for recipient in recipients {
        let ephemeral = EncryptKey::from_bytes(&*random()?);
        let key = x25519_key(&ephemeral, recipient, [ephemeral.public.0, recipient.0]);
        let body = wrap(&key.ok_or(RecipientError::Key("public"))?, &file_key);
        stanzas += &format!("-> X25519 {}\n{body}\n", BASE64.encode(ephemeral.public.0));
    }
    write(&stanzas, &file_key, plaintext)
}

/// Writes a file with one scrypt stanza.
pub(super) fn encrypt_by_password(password: &str, factor: u8, plaintext: &[u8]) -> Result<Vec<u8>> {
    let (file_key, salt) = (random()?, *random()?);
    let body = wrap(&scrypt_key(password, &salt, factor)?, &file_key);
    write(&format!("-> scrypt {} {factor}\n{body}\n", BASE64.encode(salt)), &file_key, plaintext)
}

/// Reads a file that has an X25519 stanza for this key.
pub(super) fn decrypt_with(identity: &EncryptKey, file: &[u8]) -> Result<Vec<u8>> {
    let file = File::parse(file).ok_or(Unreadable::Header)?;
    file.open(&unwrap(identity, &file)?)
}

/// The file key in the X25519 stanza for this key, if it is the one of the header's MAC.
pub(super) fn file_key_of(identity: &EncryptKey, file: &[u8]) -> Result<[u8; 16]> {
    let file = File::parse(file).ok_or(Unreadable::Header)?;
    let file_key = unwrap(identity, &file)?;
    file.authenticate(&file_key)?;
    Ok(*file_key)
}

/// Reads a file of any recipients.
pub(super) fn decrypt_with_file_key(file_key: &[u8; 16], file: &[u8]) -> Result<Vec<u8>> {
    File::parse(file).ok_or(Unreadable::Header)?.open(&Zeroizing::new(*file_key))
}

fn unwrap(identity: &EncryptKey, file: &File<'_>) -> Result<FileKey> {
    let stanzas = || file.stanzas.iter().filter(|stanza| stanza.kind == "X25519");
    if stanzas().count() > MAX_RECIPIENTS {
        return Err(RecipientError::TooManyRecipients(stanzas().count()));
    }
    for stanza in stanzas() {
        let share = EncryptPublicKey(decode(stanza.arguments).ok_or(Unreadable::Header)?);
        let key = x25519_key(identity, &share, [share.0, identity.public.0]);
        if let Some(file_key) = stanza.file_key(&key.ok_or(Unreadable::Header)?)? {
            return Ok(file_key);
        }
    }
    Err(Unreadable::NoMatch.into())
}

/// The number of X25519 stanzas; `None` if the header is malformed.
pub(super) fn recipient_count(file: &[u8]) -> Option<usize> {
    Some(File::parse(file)?.stanzas.iter().filter(|stanza| stanza.kind == "X25519").count())
}

/// Reads a file that has a scrypt stanza.
pub(super) fn decrypt_by_password(password: &str, file: &[u8]) -> Result<Vec<u8>> {
    let file = File::parse(file).ok_or(Unreadable::Header)?;
    let stanza = file.stanzas.iter().find(|s| s.kind == "scrypt").ok_or(Unreadable::NoMatch)?;
    let (salt, digits) = stanza.arguments.split_once(' ').ok_or(Unreadable::Header)?;
    // The format allows neither a sign nor leading zeros.
    let factor = digits.parse().ok().filter(|factor: &u8| factor.to_string() == digits);
    let (salt, factor) = decode(salt).zip(factor).ok_or(Unreadable::Header)?;
    let file_key = stanza.file_key(&scrypt_key(password, &salt, factor)?)?;
    file.open(&file_key.ok_or(Unreadable::NoMatch)?)
}

fn write(stanzas: &str, file_key: &FileKey, plaintext: &[u8]) -> Result<Vec<u8>> {
    let header = format!("{VERSION}{stanzas}---");
    let mac = BASE64.encode(hmac::sign(&mac_key(file_key), header.as_bytes()));
    let mut file = format!("{header} {mac}\n").into_bytes();
    let nonce = *random()?;
    let cipher = payload_cipher(file_key, &nonce);
    // An empty plaintext is one empty chunk.
    let count = plaintext.len().div_ceil(CHUNK).max(1);
    file.reserve(nonce.len() + plaintext.len() + count * TAG);
    file.extend_from_slice(&nonce);
    let mut chunks = plaintext.chunks(CHUNK);
    for index in 0..count {
        seal(&cipher, chunk_nonce(index, count), chunks.next().unwrap_or_default(), &mut file);
    }
    Ok(file)
}

/// A file whose header is well-formed, but not yet authenticated.
struct File<'a> {
    stanzas: Vec<Stanza<'a>>,
    /// The bytes that the MAC covers.
    header: &'a [u8],
    mac: [u8; 32],
    nonce: &'a [u8; 16],
    chunks: &'a [u8],
}

impl<'a> File<'a> {
    fn parse(file: &'a [u8]) -> Option<Self> {
        let mut rest = file.strip_prefix(VERSION.as_bytes())?;
        let mut stanzas = vec![Stanza::parse(&mut rest)?];
        while !rest.starts_with(b"---") {
            stanzas.push(Stanza::parse(&mut rest)?);
        }
        // A password also authenticates a file, but only if no other recipient knows the file key.
        if stanzas.len() > 1 && stanzas.iter().any(|stanza| stanza.kind == "scrypt") {
            return None;
        }
        let header = &file[..file.len() - rest.len() + "---".len()];
        let mac = decode(take_line(&mut rest)?.strip_prefix("--- ")?)?;
        let (nonce, chunks) = rest.split_first_chunk()?;
        Some(Self { stanzas, header, mac, nonce, chunks })
    }

    fn authenticate(&self, file_key: &FileKey) -> Result<()> {
        hmac::verify(&mac_key(file_key), self.header, &self.mac).map_err(|_| Unreadable::Mac.into())
    }

    fn open(&self, file_key: &FileKey) -> Result<Vec<u8>> {
        self.authenticate(file_key)?;
        let cipher = payload_cipher(file_key, self.nonce);
        let count = self.chunks.len().div_ceil(CHUNK + TAG);
        let ends_empty = self.chunks.len() % (CHUNK + TAG) == TAG;
        if count == 0 || (count > 1 && ends_empty) {
            return Err(Unreadable::Payload.into());
        }
        let mut plaintext = Zeroizing::new(Vec::with_capacity(self.chunks.len()));
        for (index, chunk) in self.chunks.chunks(CHUNK + TAG).enumerate() {
            let start = plaintext.len();
            plaintext.extend_from_slice(chunk);
            cipher
                .open_in_place(chunk_nonce(index, count), Aad::empty(), &mut plaintext[start..])
                .map_err(|_| Unreadable::Payload)?;
            plaintext.truncate(start + chunk.len() - TAG);
        }
        Ok(std::mem::take(&mut *plaintext))
    }
}

struct Stanza<'a> {
    kind: &'a str,
    /// The rest of the first line.
    arguments: &'a str,
    body: Vec<u8>,
}

impl<'a> Stanza<'a> {
    fn parse(rest: &mut &'a [u8]) -> Option<Self> {
        let first = take_line(rest)?.strip_prefix("-> ")?;
        let is_word = |word: &str| !word.is_empty() && word.bytes().all(|b| b.is_ascii_graphic());
        if !first.split(' ').all(is_word) {
            return None;
        }
        let (kind, arguments) = first.split_once(' ').unwrap_or((first, ""));
        let mut body = Vec::new();
        // A body ends with a short line. Early age libraries leave that line out if it is empty,
        // and ledgers may hold their posts.
        while !rest.starts_with(b"-") {
            let line = take_line(rest).filter(|line| line.len() <= COLUMNS)?;
            BASE64.decode_vec(line, &mut body).ok()?;
            if line.len() < COLUMNS {
                break;
            }
        }
        Some(Self { kind, arguments, body })
    }

    /// Unwraps the file key; `None` if the stanza is for another key.
    fn file_key(&self, key: &Key) -> Result<Option<FileKey>> {
        let body = <[u8; 16 + TAG]>::try_from(&self.body[..]).map_err(|_| Unreadable::Header)?;
        let mut body = Zeroizing::new(body);
        let opened = cipher(key).open_in_place(wrap_nonce(), Aad::empty(), &mut body[..]).ok();
        Ok(opened.and_then(|bytes| bytes.first_chunk().copied()).map(Zeroizing::new))
    }
}

fn take_line<'a>(rest: &mut &'a [u8]) -> Option<&'a str> {
    let (line, after) = rest.split_at(rest.iter().position(|byte| *byte == b'\n')?);
    *rest = &after[1..];
    std::str::from_utf8(line).ok()
}

/// Decodes exactly `N` bytes. The engine refuses padding and stray bits, as the format demands.
fn decode<const N: usize>(text: &str) -> Option<[u8; N]> {
    BASE64.decode(text).ok()?.try_into().ok()
}

fn random<const N: usize>() -> Result<Zeroizing<[u8; N]>> {
    let mut bytes = Zeroizing::new([0; N]);
    aws_lc_rs::rand::fill(&mut bytes[..])
        .map_err(|_| RecipientError::Encrypt("the system gives no randomness".into()))?;
    Ok(bytes)
}

/// The wrapping key of an X25519 stanza; `None` if `other` has a small order. `salt` is the
/// ephemeral public key, then the recipient's.
fn x25519_key(own: &EncryptKey, other: &EncryptPublicKey, salt: [[u8; 32]; 2]) -> Option<Key> {
    let shared = Zeroizing::new(own.exchange(other)?);
    Some(derive(&shared[..], salt.as_flattened(), b"age-encryption.org/v1/X25519"))
}

/// The wrapping key of a scrypt stanza.
fn scrypt_key(password: &str, salt: &[u8; 16], factor: u8) -> Result<Key> {
    if !(1..=MAX_WORK_FACTOR).contains(&factor) {
        return Err(RecipientError::WorkFactor(factor));
    }
    let cost = scrypt::Params::new(factor, 8, 1).map_err(|_| RecipientError::WorkFactor(factor))?;
    let salt = [&b"age-encryption.org/v1/scrypt"[..], salt].concat();
    let mut key = Key::default();
    scrypt::scrypt(password.as_bytes(), &salt, &cost, &mut key[..]).expect("scrypt gives 32 bytes");
    Ok(key)
}

fn mac_key(file_key: &FileKey) -> hmac::Key {
    hmac::Key::new(hmac::HMAC_SHA256, &derive(&file_key[..], b"", b"header")[..])
}

fn payload_cipher(file_key: &FileKey, nonce: &[u8; 16]) -> LessSafeKey {
    cipher(&derive(&file_key[..], nonce, b"payload"))
}

/// HKDF-SHA-256.
fn derive(secret: &[u8], salt: &[u8], info: &[u8]) -> Key {
    let mut key = Key::default();
    hkdf::Salt::new(hkdf::HKDF_SHA256, salt)
        .extract(secret)
        .expand(&[info], hkdf::HKDF_SHA256)
        .and_then(|output| output.fill(&mut key[..]))
        .expect("HKDF gives 32 bytes");
    key
}

fn cipher(key: &Key) -> LessSafeKey {
    LessSafeKey::new(UnboundKey::new(&CHACHA20_POLY1305, &key[..]).expect("a key has 32 bytes"))
}

/// The body of a stanza, which fits into one short line.
fn wrap(key: &Key, file_key: &FileKey) -> String {
    let mut body = Vec::new();
    seal(&cipher(key), wrap_nonce(), &file_key[..], &mut body);
    BASE64.encode(body)
}

/// Appends ciphertext and tag to `out`.
fn seal(cipher: &LessSafeKey, nonce: Nonce, plaintext: &[u8], out: &mut Vec<u8>) {
    let start = out.len();
    out.extend_from_slice(plaintext);
    let tag = cipher.seal_in_place_separate_tag(nonce, Aad::empty(), &mut out[start..]);
    out.extend_from_slice(tag.expect("a chunk is short enough").as_ref());
}

/// Each wrapping key encrypts once, so its nonce is fixed.
fn wrap_nonce() -> Nonce {
    Nonce::assume_unique_for_key([0; 12])
}

/// The chunk's index in 11 bytes, and a byte that marks the last chunk.
fn chunk_nonce(index: usize, count: usize) -> Nonce {
    let mut nonce = [0; 12];
    nonce[3..11].copy_from_slice(&(index as u64).to_be_bytes());
    nonce[11] = u8::from(index + 1 == count);
    Nonce::assume_unique_for_key(nonce)
}

#[cfg(test)]
mod tests;
