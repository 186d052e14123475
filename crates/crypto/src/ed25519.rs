//! Ed25519 as RFC 8032 has it, for formats that are defined elsewhere: signed notes.
//!
//! A message has no domain here, so a key of this module must serve one such format only. The project's own
//! signatures are those of [`crate::view`].

use std::fmt;
use std::sync::Arc;

use aws_lc_rs::signature::{ED25519, Ed25519KeyPair, KeyPair as _, UnparsedPublicKey};

use crate::view::ViewPublicKey;

/// A secret key. `Debug` does not show it.
#[derive(Clone)]
pub struct SecretKey(Arc<Ed25519KeyPair>);

impl SecretKey {
    /// The key with these bytes as the RFC's private key.
    ///
    /// # Panics
    /// Never: any 32 bytes are a key.
    #[must_use]
    pub fn from_seed(seed: &[u8; 32]) -> Self {
        let pair = Ed25519KeyPair::from_seed_unchecked(seed);
        Self(Arc::new(pair.expect("any 32 bytes are an Ed25519 secret key")))
    }

    /// The public key.
    ///
    /// # Panics
    /// Never: a public key has 32 bytes.
    #[must_use]
    pub fn public(&self) -> PublicKey {
        PublicKey(self.0.public_key().as_ref().try_into().expect("a public key has 32 bytes"))
    }

    /// The signature of a message. Deterministic.
    ///
    /// # Panics
    /// Never: a signature has 64 bytes.
    #[must_use]
    pub fn sign(&self, message: &[u8]) -> [u8; 64] {
        self.0.sign(message).as_ref().try_into().expect("a signature has 64 bytes")
    }
}

impl fmt::Debug for SecretKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "SecretKey({}, secret redacted)", hex::encode(self.public().0))
    }
}

/// A point of the curve that has no small order.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub struct PublicKey([u8; 32]);

impl PublicKey {
    /// The key in `bytes`. `None` if they are no point, or one for which everybody can sign.
    #[must_use]
    pub fn from_slice(bytes: &[u8]) -> Option<Self> {
        let bytes: [u8; 32] = bytes.try_into().ok()?;
        ViewPublicKey(bytes).is_valid().then_some(Self(bytes))
    }

    /// The 32 bytes.
    #[must_use]
    pub const fn as_bytes(&self) -> &[u8; 32] {
        &self.0
    }

    /// Whether `signature` is this key's signature of `message`.
    #[must_use]
    pub fn verify(&self, message: &[u8], signature: &[u8]) -> bool {
        UnparsedPublicKey::new(&ED25519, &self.0).verify(message, signature).is_ok()
    }
}

#[cfg(test)]
mod tests {
    use super::{PublicKey, SecretKey};
    use crate::hash::from_hex;

    /// RFC 8032, section 7.1, test 2.
    #[test]
    fn key_and_signature_are_those_of_the_rfc() {
        let seed = from_hex("4ccd089b28ff96da9db6c346ec114e0f5b8a319f35aba624da8cf6ed4fb8a6fb");
        let key = SecretKey::from_seed(&seed.unwrap());
        let (public, signature) = (key.public(), key.sign(&[0x72]));
        assert_eq!(
            hex::encode(public.as_bytes()),
            "3d4017c3e843895a92b70aa74d1b7ebc9c982ccf2ec4968cc0cd55f12af4660c"
        );
        assert_eq!(
            hex::encode(signature),
            "92a009a9f0d4cab8720e820b5f642540a2b27b5416503f8fb3762223ebdb69da\
             085ac1e43e15996e458f3613d0f11d8c387b2eaeb4302aeeb00d291612bb0c00"
        );
        assert!(public.verify(&[0x72], &signature));
        assert!(!public.verify(&[0x73], &signature));
        assert!(!public.verify(&[0x72], &signature[..63]));
        assert_eq!(PublicKey::from_slice(public.as_bytes()), Some(public));
    }

    #[test]
    fn a_key_for_which_everybody_can_sign_is_refused() {
        let mut neutral = [0; 32];
        neutral[0] = 1;
        assert_eq!(PublicKey::from_slice(&neutral), None);
        assert_eq!(PublicKey::from_slice(&[0; 32]), None);
    }
}
