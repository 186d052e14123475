//! Reads Ethereum key files (Web3 Secret Storage, version 3) with scrypt, in which quorum stores
//! the keys of members.

use aws_lc_rs::cipher::{AES_128, DecryptingKey, DecryptionContext, UnboundCipherKey};
use aws_lc_rs::constant_time::verify_slices_are_equal;
use serde::Deserialize;
use zeroize::Zeroizing;

use crate::hash::keccak256;
use crate::limits::MAX_WORK_FACTOR;
use crate::member::MemberKey;

/// Why a key file does not open.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum KeyFileError {
    /// A field is damaged, or names an algorithm or a cost that is not supported.
    #[error("the key file has a wrong or unsupported `{0}`")]
    Field(&'static str),
    /// The MAC differs.
    #[error("the password is wrong, or the key file was altered")]
    Password,
}

/// The JSON of a key file.
#[derive(Debug, Deserialize)]
pub struct KeyFile {
    version: u8,
    address: String,
    crypto: Encrypted,
}

#[derive(Debug, Deserialize)]
struct Encrypted {
    cipher: String,
    cipherparams: CipherParams,
    ciphertext: String,
    kdf: String,
    kdfparams: ScryptParams,
    mac: String,
}

#[derive(Debug, Deserialize)]
struct CipherParams {
    iv: String,
}

#[derive(Debug, Deserialize)]
struct ScryptParams {
    n: u32,
    r: u32,
    p: u32,
    salt: String,
}

impl ScryptParams {
    fn derive(&self, password: &str) -> Option<Zeroizing<[u8; 32]>> {
        let cost = u128::from(self.n) * u128::from(self.r) * u128::from(self.p);
        if !self.n.is_power_of_two() || cost > 8 << MAX_WORK_FACTOR {
            return None;
        }
        let params = scrypt::Params::new(self.n.ilog2().try_into().ok()?, self.r, self.p).ok()?;
        let (salt, mut key) = (hex::decode(&self.salt).ok()?, Zeroizing::new([0; 32]));
        scrypt::scrypt(password.as_bytes(), &salt, &params, &mut key[..]).ok()?;
        Some(key)
    }
}

fn bytes<const N: usize>(field: &'static str, digits: &str) -> Result<[u8; N], KeyFileError> {
    let mut bytes = [0; N];
    hex::decode_to_slice(digits, &mut bytes).map_err(|_| KeyFileError::Field(field))?;
    Ok(bytes)
}

impl KeyFile {
    /// Decrypts the key. With quorum's parameters this takes about a second and 256 MiB.
    pub fn open(&self, password: &str) -> Result<MemberKey, KeyFileError> {
        let (crypto, wrong) = (&self.crypto, KeyFileError::Field);
        let require = |holds: bool, field| holds.then_some(()).ok_or(wrong(field));
        require(self.version == 3, "version")?;
        require(crypto.cipher == "aes-128-ctr", "cipher")?;
        require(crypto.kdf == "scrypt", "kdf")?;
        let iv = DecryptionContext::Iv128(bytes::<16>("iv", &crypto.cipherparams.iv)?.into());
        let mut secret = Zeroizing::new(bytes::<32>("ciphertext", &crypto.ciphertext)?);
        let derived = crypto.kdfparams.derive(password).ok_or(wrong("kdfparams"))?;
        let mac = keccak256(&Zeroizing::new([&derived[16..], &secret[..]].concat()));
        verify_slices_are_equal(&mac, &bytes::<32>("mac", &crypto.mac)?)
            .map_err(|_| KeyFileError::Password)?;
        let cipher = UnboundCipherKey::new(&AES_128, &derived[..16]).and_then(DecryptingKey::ctr);
        cipher
            .and_then(|cipher| cipher.decrypt(&mut secret[..], iv).map(|_| ()))
            .map_err(|_| wrong("cipher"))?;
        let key = MemberKey::from_bytes(&secret).ok_or(wrong("ciphertext"))?;
        // The MAC does not cover the IV, and a damaged IV gives another valid key.
        require(key.public().eth_address()[2..].eq_ignore_ascii_case(&self.address), "address")?;
        Ok(key)
    }
}
