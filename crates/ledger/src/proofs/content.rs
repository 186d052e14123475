//! What a proof shows of the value of a key.

use quorate_crypto::cipher::SymmetricKey;

use crate::state::{Value, sealed};

/// What a key has.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Content {
    /// No value.
    Absent,
    /// This value.
    Plain(Vec<u8>),
    /// An encrypted value that neither the proof nor the verifier's seed opens.
    Unreadable,
}

impl Content {
    /// Decrypts what the state of a `poa` or `bft` group stores for a key.
    #[must_use]
    pub fn open(cipher: &SymmetricKey, map: &str, key: &[u8], stored: Option<&Value>) -> Self {
        let Some(stored) = stored else { return Self::Absent };
        let plain = sealed::open(cipher, None, map, key, stored);
        plain.map_or(Self::Unreadable, |plain| Self::Plain(plain.into_owned()))
    }

    /// Opens a value as its writer has sent it, or as a state before format 5 stores it.
    pub(super) fn of_bytes(
        cipher: Option<&SymmetricKey>,
        map: &str,
        key: &[u8],
        bytes: &[u8],
    ) -> Self {
        match cipher {
            Some(cipher) => sealed::open(cipher, None, map, key, bytes)
                .map_or(Self::Unreadable, |plain| Self::Plain(plain.into_owned())),
            None if sealed::is_encrypted(map) && sealed::looks_encrypted(bytes) => Self::Unreadable,
            None => Self::Plain(bytes.to_vec()),
        }
    }

    /// The value, if there is a readable one.
    #[must_use]
    pub fn plain(&self) -> Option<&[u8]> {
        if let Self::Plain(value) = self { Some(value) } else { None }
    }
}
