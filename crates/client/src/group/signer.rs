//! The key with which an application signs its own transactions.

use std::fs::OpenOptions;
use std::io::{self, Write as _};
use std::path::Path;
use std::str::FromStr;

use quorate_crypto::member::MemberKey;

/// A secp256k1 key. Its transactions name it as their sender, so no node can make one in its name. `Debug` does not
/// show the secret.
#[derive(Clone, Debug)]
pub struct Signer(pub(super) MemberKey);

impl Signer {
    /// Draws a new key.
    #[must_use]
    pub fn generate() -> Self {
        Self(MemberKey::generate(&mut rand::rng()))
    }

    /// The public key, as receipts, histories and lists of writers name it.
    #[must_use]
    pub fn key(&self) -> String {
        self.0.public().to_string()
    }

    /// The secret in 64 hex digits, which `parse` reads.
    #[must_use]
    pub fn secret(&self) -> String {
        hex::encode(self.0.to_bytes())
    }

    /// Writes the secret to a new file that only its owner may read.
    pub fn save(&self, path: impl AsRef<Path>) -> io::Result<()> {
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

impl FromStr for Signer {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        let mut bytes = [0; 32];
        let read = hex::decode_to_slice(text.trim(), &mut bytes).ok();
        let key = read.and_then(|()| MemberKey::from_bytes(&bytes));
        key.map(Self).ok_or("a signer's secret is a secp256k1 key in 64 hex digits")
    }
}
