//! The key that `--key-file` specifies.

use std::path::Path;

use quorate_crypto::hash::Digest;
use quorate_crypto::member::{MemberKey, MemberPublicKey, MemberSignature};

use super::file;
use super::pkcs11::{self, TokenKey};
use crate::error::Result;

/// A key that is on no node, such as an owner's. It can only sign, because a token never reveals the private key.
pub enum OfflineKey {
    File(MemberKey),
    Token(TokenKey),
}

impl OfflineKey {
    /// Opens a key file or a PKCS#11 URI. `password_file` contains the file's password or the token's PIN.
    pub fn open(location: &Path, password_file: Option<&Path>) -> Result<Self> {
        if pkcs11::is_uri(location) {
            Ok(Self::Token(TokenKey::open(location, password_file)?))
        } else {
            file::open(location, password_file).map(Self::File)
        }
    }

    /// The public key at a location. A key file's public key is readable without its password.
    pub fn public_at(location: &Path, password_file: Option<&Path>) -> Result<MemberPublicKey> {
        if pkcs11::is_uri(location) {
            Ok(TokenKey::open(location, password_file)?.public())
        } else {
            file::public(location)
        }
    }

    pub const fn public(&self) -> MemberPublicKey {
        match self {
            Self::File(key) => key.public(),
            Self::Token(key) => key.public(),
        }
    }

    /// Signs a digest. The result is valid for [`Self::public`].
    pub fn sign(&self, digest: &Digest) -> Result<MemberSignature> {
        match self {
            Self::File(key) => Ok(key.sign(digest)),
            Self::Token(key) => Ok(key.sign(digest)?),
        }
    }
}
