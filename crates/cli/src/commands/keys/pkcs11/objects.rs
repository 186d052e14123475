//! Finds a private key and its public key among the objects of a token.

use cryptoki::object::{Attribute, AttributeType, ObjectClass, ObjectHandle};
use cryptoki::session::Session;
use quorate_crypto::member::MemberPublicKey;

use super::{Pkcs11Error, Result, Uri};

/// The values of `CKA_EC_PARAMS` that identify secp256k1: the DER of its object identifier, and of its name.
const SECP256K1: [&[u8]; 2] = [b"\x06\x05\x2b\x81\x04\x00\x0a", b"\x13\x09secp256k1"];

/// The curves that tools choose by default, so that an error can name them.
const OTHER_CURVES: [(&[u8], &str); 4] = [
    (b"\x06\x08\x2a\x86\x48\xce\x3d\x03\x01\x07", "a P-256 key"),
    (b"\x06\x05\x2b\x81\x04\x00\x22", "a P-384 key"),
    (b"\x06\x05\x2b\x81\x04\x00\x23", "a P-521 key"),
    (b"\x06\x03\x2b\x65\x70", "an Ed25519 key"),
];

pub struct KeyPair {
    pub private: ObjectHandle,
    pub public: MemberPublicKey,
    /// Whether the token requires the PIN again for each signature.
    pub always_authenticate: bool,
}

impl KeyPair {
    /// The only private key that matches a URI.
    pub fn find(session: &Session, uri: &Uri) -> Result<Self> {
        let mut template = vec![Attribute::Class(ObjectClass::PRIVATE_KEY)];
        template.extend(uri.attribute("object").map(|label| Attribute::Label(label.to_vec())));
        template.extend(uri.attribute("id").map(|id| Attribute::Id(id.to_vec())));
        let private = match first_two(session, &template)?[..] {
            [] => return Err(Pkcs11Error::NoKey),
            [only] => only,
            _ => return Err(Pkcs11Error::SeveralKeys),
        };
        require_secp256k1(bytes_of(session, private, AttributeType::EcParams)?.as_deref())?;
        let flags = session.get_attributes(private, &[AttributeType::AlwaysAuthenticate])?;
        let always_authenticate = matches!(flags[..], [Attribute::AlwaysAuthenticate(true)]);
        Ok(Self { private, public: public_key(session, private)?, always_authenticate })
    }
}

/// Two objects are enough to tell that a template is ambiguous.
fn first_two(session: &Session, template: &[Attribute]) -> Result<Vec<ObjectHandle>> {
    Ok(session.iter_objects(template)?.take(2).collect::<Result<_, cryptoki::error::Error>>()?)
}

/// An attribute of an object; `None` if it is missing or empty.
fn bytes_of(
    session: &Session,
    object: ObjectHandle,
    name: AttributeType,
) -> Result<Option<Vec<u8>>> {
    Ok(match session.get_attributes(object, &[name])?.pop() {
        Some(
            Attribute::EcParams(bytes)
            | Attribute::EcPoint(bytes)
            | Attribute::Id(bytes)
            | Attribute::Label(bytes),
        ) if !bytes.is_empty() => Some(bytes),
        _ => None,
    })
}

fn require_secp256k1(parameters: Option<&[u8]>) -> Result<()> {
    match parameters {
        None => Err(Pkcs11Error::WrongCurve("not an elliptic-curve key")),
        Some(named) if SECP256K1.contains(&named) => Ok(()),
        // Some smart cards spell the curve out. The point and each signature are checked against secp256k1 anyway.
        Some([0x30, ..]) => Ok(()),
        Some(named) => {
            let known = OTHER_CURVES.iter().find(|(identifier, _)| *identifier == named);
            Err(Pkcs11Error::WrongCurve(known.map_or("on another curve", |(_, name)| name)))
        }
    }
}

/// PKCS#11 stores the point in a separate object, which by convention has the id of the private key. Some tokens also
/// report it for the private key itself.
fn public_key(session: &Session, private: ObjectHandle) -> Result<MemberPublicKey> {
    let point_of = |object| {
        let point = bytes_of(session, object, AttributeType::EcPoint)?;
        Ok::<_, Pkcs11Error>(point.as_deref().and_then(read_point))
    };
    if let Some(key) = point_of(private)? {
        return Ok(key);
    }
    let id = bytes_of(session, private, AttributeType::Id)?.map(Attribute::Id);
    let label = bytes_of(session, private, AttributeType::Label)?.map(Attribute::Label);
    let mut template = vec![Attribute::Class(ObjectClass::PUBLIC_KEY)];
    // Keys can lack an id or share one. The label then decides.
    for name in [id, label].into_iter().flatten() {
        template.push(name);
        if let [only] = first_two(session, &template)?[..] {
            return point_of(only)?.ok_or(Pkcs11Error::NoPublicKey);
        }
    }
    Err(Pkcs11Error::NoPublicKey)
}

/// The standard wraps `CKA_EC_POINT` in a DER octet string, but some modules return the bare point. A bare point can
/// begin like the wrapping, so only the length tells the two apart.
fn read_point(bytes: &[u8]) -> Option<MemberPublicKey> {
    let point = match bytes {
        [0x04, length @ (33 | 65), point @ ..] if usize::from(*length) == point.len() => point,
        bare => bare,
    };
    MemberPublicKey::from_point(point).ok()
}
