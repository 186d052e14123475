//! The JSON form of a certificate.

use quorate_crypto::hash::Digest;
use quorate_crypto::member::MemberSignature;
use quorate_crypto::threshold::NodeIndex;
use quorate_crypto::view::ViewSignature;
use serde::{Deserialize, Serialize};

use super::{Certificate, Grounds, Takeover, ascending};
use crate::chain::view::MAX_COMMITTEE;
use crate::encoding::codec::{Canonical as _, CodecError};
use crate::encoding::format::Format;
use crate::encoding::ids::{BlockId, ViewNumber};

/// JSON form of a [`Certificate`]: hashes and signatures in hexadecimal.
#[derive(Serialize, Deserialize)]
pub(super) struct CertificateJson {
    view: ViewNumber,
    id: BlockId,
    hash: Digest,
    signatures: Vec<SignatureJson>,
    producer_sign: String,
    /// From format 5 on.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    format: Option<Format>,
    /// The encoding of a takeover.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    takeover: Option<String>,
}

#[derive(Serialize, Deserialize)]
struct SignatureJson {
    producer: u16,
    signature: ViewSignature,
}

impl From<Certificate> for CertificateJson {
    fn from(certificate: Certificate) -> Self {
        let takeover = certificate.takeover().map(|takeover| hex::encode(takeover.to_bytes()));
        let signatures = certificate.signatures.into_iter();
        Self {
            format: (certificate.grounds != Grounds::Majority).then_some(Format::WITH_HISTORY),
            takeover,
            view: certificate.view,
            id: certificate.id,
            hash: certificate.hash,
            signatures: signatures
                .map(|(index, signature)| SignatureJson { producer: index.0, signature })
                .collect(),
            producer_sign: hex::encode(certificate.producer_sign.0),
        }
    }
}

impl TryFrom<CertificateJson> for Certificate {
    type Error = CodecError;

    fn try_from(json: CertificateJson) -> Result<Self, CodecError> {
        let mut producer_sign = [0; 65];
        hex::decode_to_slice(&json.producer_sign, &mut producer_sign)
            .map_err(|_| CodecError::Invalid("producer_sign"))?;
        let grounds = match (json.format, json.takeover) {
            (None, None) => Grounds::Majority,
            (Some(Format::WITH_HISTORY), None) => Grounds::AllButFaulty,
            (Some(Format::WITH_HISTORY), Some(text)) => {
                let bytes = hex::decode(text).map_err(|_| CodecError::Invalid("takeover"))?;
                Grounds::Takeover(Box::new(Takeover::from_bytes(&bytes)?))
            }
            _ => return Err(CodecError::Invalid("format of a certificate")),
        };
        let signatures = json.signatures.into_iter();
        let certificate = Self {
            grounds,
            view: json.view,
            id: json.id,
            hash: json.hash,
            signatures: signatures.map(|s| (NodeIndex(s.producer), s.signature)).collect(),
            producer_sign: MemberSignature(producer_sign),
        };
        if ascending(&certificate.signatures) && certificate.signatures.len() <= MAX_COMMITTEE {
            Ok(certificate)
        } else {
            Err(CodecError::Invalid("signers"))
        }
    }
}
