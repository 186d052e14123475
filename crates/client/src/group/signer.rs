//! The key with which an application signs its own transactions.

use std::fmt;
use std::fs::OpenOptions;
use std::io::{self, Write as _};
use std::path::Path;
use std::pin::Pin;
use std::str::FromStr;
use std::sync::Arc;

use quorate_crypto::hash::Digest;
use quorate_crypto::member::{MemberKey, MemberPublicKey, MemberSignature};

use super::Error;
use crate::ApiError;

type CallbackError = Box<dyn std::error::Error + Send + Sync>;
type Signing = Pin<Box<dyn Future<Output = Result<Vec<u8>, CallbackError>> + Send>>;

/// A secp256k1 key. Its transactions name it as their sender, so no node can make one in its name. `Debug` does not
/// show the secret.
#[derive(Clone)]
pub struct Signer(Key);

#[derive(Clone)]
enum Key {
    Local(MemberKey),
    External(MemberPublicKey, Arc<dyn Fn([u8; 32]) -> Signing + Send + Sync>),
}

impl Signer {
    /// Draws a new key.
    #[must_use]
    pub fn generate() -> Self {
        Self(Key::Local(MemberKey::generate(&mut rand::rng())))
    }

    /// A signer whose private key is elsewhere, for example in a key management service.
    ///
    /// `public_key` is a `SubjectPublicKeyInfo` in DER or PEM, a SEC 1 point, or the text that [`Self::key`] returns.
    /// `sign` receives a digest, which it must not hash again, and returns an ECDSA signature in DER or as the 64 bytes
    /// of r and s. The client verifies each signature before it sends it. If `sign` fails, the call that needed the
    /// signature fails, and [`Error::signer_error`] returns the reason.
    ///
    /// # Errors
    /// [`Error::Invalid`] if `public_key` is not a secp256k1 key in one of these forms.
    pub fn from_callback<F, E>(
        public_key: impl AsRef<[u8]>,
        sign: impl Fn([u8; 32]) -> F + Send + Sync + 'static,
    ) -> Result<Self, Error>
    where
        F: Future<Output = Result<Vec<u8>, E>> + Send + 'static,
        E: Into<Box<dyn std::error::Error + Send + Sync>> + 'static,
    {
        let key = MemberPublicKey::from_external(public_key.as_ref()).or(Err(Error::Invalid(
            "the signer's public key is not a secp256k1 key: pass it in DER or PEM, as a point, or as the text of \
             `Signer::key`",
        )))?;
        let sign = move |digest: [u8; 32]| -> Signing {
            let signing = sign(digest);
            Box::pin(async move { signing.await.map_err(Into::<CallbackError>::into) })
        };
        Ok(Self(Key::External(key, Arc::new(sign))))
    }

    pub(super) fn public(&self) -> MemberPublicKey {
        match &self.0 {
            Key::Local(key) => key.public(),
            Key::External(key, _) => *key,
        }
    }

    pub(super) async fn sign(&self, digest: Digest) -> Result<MemberSignature, ApiError> {
        match &self.0 {
            Key::Local(key) => Ok(key.sign(&digest)),
            Key::External(key, sign) => {
                let bytes =
                    sign(digest.0).await.map_err(|error| ApiError::Signer(error.to_string()))?;
                MemberSignature::from_external(key, &digest, &bytes)
                    .map_err(|error| ApiError::Signer(error.to_string()))
            }
        }
    }

    /// The public key, as receipts, histories and lists of writers name it.
    #[must_use]
    pub fn key(&self) -> String {
        self.public().to_string()
    }

    /// The secret in 64 hex digits, which `parse` reads. It is empty for a signer with a callback, which has no secret.
    #[must_use]
    pub fn secret(&self) -> String {
        match &self.0 {
            Key::Local(key) => hex::encode(key.to_bytes()),
            Key::External(..) => String::new(),
        }
    }

    /// Writes the secret to a new file that only its owner may read. It fails for a signer with a callback.
    pub fn save(&self, path: impl AsRef<Path>) -> io::Result<()> {
        if matches!(self.0, Key::External(..)) {
            let why = "a signer with a callback has no secret to save";
            return Err(io::Error::new(io::ErrorKind::Unsupported, why));
        }
        let mut options = OpenOptions::new();
        options.write(true).create_new(true);
        #[cfg(unix)]
        std::os::unix::fs::OpenOptionsExt::mode(&mut options, 0o600);
        let mut file = options.open(path)?;
        writeln!(file, "{}", self.secret())?;
        file.sync_all()
    }

    /// Reads what [`Self::save`] has written.
    pub fn load(path: impl AsRef<Path>) -> io::Result<Self> {
        let signer = crate::text::read(path.as_ref())?.parse();
        signer.map_err(|why: &str| io::Error::new(io::ErrorKind::InvalidData, why))
    }
}

impl fmt::Debug for Signer {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("Signer").field(&self.public()).finish()
    }
}

impl FromStr for Signer {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        let mut bytes = [0; 32];
        let read = hex::decode_to_slice(text.trim(), &mut bytes).ok();
        let key = read.and_then(|()| MemberKey::from_bytes(&bytes));
        key.map(Key::Local).map(Self).ok_or("a signer's secret is a secp256k1 key in 64 hex digits")
    }
}
