//! Converts the public keys and signatures that a hardware security module (HSM) or a key management service (KMS)
//! returns.

use secp256k1::PublicKey;
use secp256k1::ecdsa::{RecoverableSignature, RecoveryId, Signature};

use super::{KeyError, MemberPublicKey, MemberSignature, message};
use crate::hash::Digest;

/// The DER of the `AlgorithmIdentifier` of an elliptic-curve key on secp256k1 (RFC 5480).
const ALGORITHM: &[u8] =
    b"\x30\x10\x06\x07\x2a\x86\x48\xce\x3d\x02\x01\x06\x05\x2b\x81\x04\x00\x0a";

/// Why the output of an external signer cannot be used.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum SignatureError {
    /// It is not an ECDSA signature.
    #[error("the signature is neither DER nor the 64 bytes of r and s")]
    Malformed,
    /// It is a signature by another key, or of other data.
    #[error(
        "the signature does not verify: it was made with a different key, or the digest was hashed again"
    )]
    Mismatch,
}

impl MemberPublicKey {
    /// Reads a SEC 1 point, compressed or not.
    pub fn from_point(point: &[u8]) -> Result<Self, KeyError> {
        PublicKey::from_slice(point).map(|key| Self(key.serialize())).map_err(|_| KeyError)
    }

    /// Reads a SEC 1 point, a `SubjectPublicKeyInfo` in DER or PEM, or the text form of this type.
    pub fn from_external(bytes: &[u8]) -> Result<Self, KeyError> {
        let from_der = |der: &[u8]| Self::from_point(point_in(der).ok_or(KeyError)?);
        Self::from_point(bytes)
            .or_else(|_| from_der(bytes))
            .or_else(|_| str::from_utf8(bytes).map_err(|_| KeyError)?.trim().parse())
            .or_else(|_| from_der(pem::parse(bytes).map_err(|_| KeyError)?.contents()))
    }
}

/// The point in the DER of a `SubjectPublicKeyInfo` that names secp256k1.
fn point_in(der: &[u8]) -> Option<&[u8]> {
    let [0x30, outer, fields @ ..] = der else { return None };
    let [0x03, inner, 0, point @ ..] = fields.strip_prefix(ALGORITHM)? else { return None };
    (usize::from(*outer) == fields.len() && usize::from(*inner) == point.len() + 1).then_some(point)
}

impl MemberSignature {
    /// Converts an ECDSA signature of `digest` by `key`, in DER or as the 64 bytes of R and S. It moves S into the lower
    /// half, and finds the V that recovers `key`, which also verifies the signature.
    pub fn from_external(
        key: &MemberPublicKey,
        digest: &Digest,
        bytes: &[u8],
    ) -> Result<Self, SignatureError> {
        let mut error = SignatureError::Malformed;
        // DER with short numbers can have 64 bytes too, so the length does not decide the encoding.
        let readings = [Signature::from_compact(bytes), Signature::from_der(bytes)];
        for mut signature in readings.into_iter().flatten() {
            error = SignatureError::Mismatch;
            signature.normalize_s();
            let rs = signature.serialize_compact();
            let recovers_key = |v: &u8| {
                RecoverableSignature::from_compact(&rs, RecoveryId::from_u8_masked(*v))
                    .and_then(|signature| signature.recover_ecdsa(message(digest)))
                    .is_ok_and(|found| found.serialize() == key.0)
            };
            if let Some(v) = (0..2_u8).find(recovers_key) {
                let mut converted = [v; 65];
                converted[..64].copy_from_slice(&rs);
                return Ok(Self(converted));
            }
        }
        Err(error)
    }
}

#[cfg(test)]
mod tests {
    use secp256k1::SecretKey;

    use super::*;
    use crate::hash::sha256;
    use crate::member::MemberKey;

    fn key(seed: u8) -> MemberKey {
        MemberKey::from_bytes(&[seed; 32]).unwrap()
    }

    #[test]
    fn every_form_of_a_signature_converts_to_the_canonical_one() {
        for seed in 1..=16 {
            let key = key(seed);
            let digest = sha256(&[seed]);
            let canonical = key.sign(&digest);
            let s = SecretKey::from_secret_bytes(canonical.0[32..64].try_into().unwrap()).unwrap();
            let high = [&canonical.0[..32], &s.negate().to_secret_bytes()[..]].concat();
            for rs in [canonical.rs(), &high[..]] {
                let der = Signature::from_compact(rs).unwrap().serialize_der().to_vec();
                for bytes in [rs, &der[..]] {
                    let convert = |key: &MemberKey, digest| {
                        MemberSignature::from_external(&key.public(), digest, bytes)
                    };
                    let other = sha256(&digest.0);
                    assert_eq!(convert(&key, &digest), Ok(canonical));
                    assert_eq!(convert(&key, &other), Err(SignatureError::Mismatch));
                    assert_eq!(convert(&self::key(99), &digest), Err(SignatureError::Mismatch));
                }
            }
        }
    }

    #[test]
    fn other_bytes_are_not_a_signature() {
        let convert =
            |bytes: &[u8]| MemberSignature::from_external(&key(1).public(), &sha256(b""), bytes);
        for bytes in [&[][..], &[1; 63][..], &[1; 65][..], &[0xff; 64][..]] {
            assert_eq!(convert(bytes), Err(SignatureError::Malformed));
        }
        assert_eq!(convert(&[0; 64]), Err(SignatureError::Mismatch));
    }

    #[test]
    fn every_form_of_a_public_key_is_read() {
        let key = key(1).public();
        let long = PublicKey::from_slice(&key.0).unwrap().serialize_uncompressed();
        let der = [&b"\x30\x56"[..], ALGORITHM, &b"\x03\x42\x00"[..], &long[..]].concat();
        let pem = pem::encode(&pem::Pem::new("PUBLIC KEY", der.clone()));
        let text = format!("{key}\n");
        for bytes in [&key.0[..], &long[..], &der[..], pem.as_bytes(), text.as_bytes()] {
            assert_eq!(MemberPublicKey::from_external(bytes), Ok(key));
        }
        let mut other_curve = der.clone();
        other_curve[19] = 0x22;
        for bytes in [&[][..], &long[1..], &der[..87], &other_curve[..]] {
            assert_eq!(MemberPublicKey::from_external(bytes), Err(KeyError));
        }
    }
}
