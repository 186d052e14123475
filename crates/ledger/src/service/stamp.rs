//! Stamps: when the leader has appended a transaction, and for whom.
//!
//! A stamp takes the place of the claims digest, which CCF leaves to the application. So it adds
//! nothing to an entry, and every receipt has it.
//!
//! | bytes | content |
//! |---|---|
//! | 3 | `qs1` |
//! | 1 | the caller: 0 not known, 1 local, 2 a token, 3 a token whose whole name is in [`TOKEN`] |
//! | 6 | milliseconds since the Unix epoch, big endian |
//! | 6 | the beginning of the id of the node that has taken the request |
//! | 16 | the token's name, or its beginning, padded with zeros |

use std::sync::Arc;

use quorate_crypto::hash::Digest;

use crate::chain::map_write::WriteError;
use crate::service::ccf::entry::array;
use crate::service::ccf::maps::SINGLE;
use crate::state::WriteSet;

/// One row: the name of the transaction's token, if it does not fit into the stamp. Not in CCF.
/// Streams of all releases leave out maps with this prefix.
pub const TOKEN: &str = "public:ccf.internal.quorate_token";

const MAGIC: &[u8] = b"qs1";
/// Bytes of a token's name in a stamp.
const NAME: usize = 16;

/// Who has asked a node for a write.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub enum Caller {
    /// The node itself, or a caller that the node has not named.
    #[default]
    Unknown,
    /// A program on the node's machine, without a token.
    Local,
    /// The holder of the node's token with this name.
    Token(Arc<str>),
}

impl Caller {
    /// `local` or `token:NAME`.
    #[must_use]
    pub fn text(&self) -> Option<String> {
        match self {
            Self::Unknown => None,
            Self::Local => Some("local".to_owned()),
            Self::Token(name) => Some(format!("token:{name}")),
        }
    }

    /// The inverse of [`Self::text`].
    #[must_use]
    pub fn from_text(text: &str) -> Self {
        match text.strip_prefix("token:") {
            Some(name) => Self::Token(name.into()),
            None if text == "local" => Self::Local,
            None => Self::Unknown,
        }
    }
}

/// The leader's statement about a transaction. The caller has not signed it.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Stamp {
    /// The leader's clock, in milliseconds since the Unix epoch.
    pub time_ms: u64,
    /// The beginning of the id of the node that has taken the request.
    pub node: [u8; 6],
    /// Who has asked that node.
    pub caller: Caller,
}

impl Stamp {
    /// The stamp of a request to the node with this id.
    #[must_use]
    pub fn new(time_ms: u64, node: &[u8; 32], caller: Caller) -> Self {
        Self { time_ms, node: array(node), caller }
    }

    /// The beginning of the node's id in hex. `None` if it is all zeros, which says that no single node has sent the writes.
    #[must_use]
    pub fn sender(&self) -> Option<String> {
        (self.node != [0; 6]).then(|| hex::encode(self.node))
    }

    /// The claims digest for a transaction with these writes, to which it adds a long token name.
    ///
    /// # Errors
    /// [`WriteError`] if the set has no room for the name.
    pub fn to_claims(&self, writes: &mut WriteSet) -> Result<Digest, WriteError> {
        let (kind, name) = match &self.caller {
            Caller::Unknown => (0, &[][..]),
            Caller::Local => (1, &[][..]),
            Caller::Token(name) if name.len() <= NAME && !name.ends_with('\0') => {
                (2, name.as_bytes())
            }
            Caller::Token(name) => {
                writes.put(TOKEN, SINGLE, name.as_bytes())?;
                (3, &name.as_bytes()[..name.len().min(NAME)])
            }
        };
        let mut claims = [0; 32];
        claims[..3].copy_from_slice(MAGIC);
        claims[3] = kind;
        claims[4..10].copy_from_slice(&self.time_ms.to_be_bytes()[2..]);
        claims[10..16].copy_from_slice(&self.node);
        claims[16..16 + name.len()].copy_from_slice(name);
        Ok(Digest(claims))
    }

    /// The stamp in a claims digest, if it is one. Without the transaction's `writes` a long token
    /// name ends with `…`.
    #[must_use]
    pub fn read(claims: &Digest, writes: Option<&WriteSet>) -> Option<Self> {
        let claims = &claims.0;
        let name = String::from_utf8_lossy(&claims[16..]);
        let caller = match claims.strip_prefix(MAGIC)?[0] {
            0 => Caller::Unknown,
            1 => Caller::Local,
            2 => Caller::Token(name.trim_end_matches('\0').into()),
            3 => Caller::Token(match writes.and_then(|writes| writes.get(TOKEN, &SINGLE)?) {
                Some(whole) => String::from_utf8_lossy(whole).into(),
                None => format!("{name}…").into(),
            }),
            _ => return None,
        };
        let time_ms = claims[4..10].iter().fold(0, |time, byte| (time << 8) | u64::from(*byte));
        Some(Self { time_ms, node: array(&claims[10..]), caller })
    }

    /// The time in nanoseconds since the Unix epoch.
    #[must_use]
    pub fn time_ns(&self) -> i128 {
        i128::from(self.time_ms) * 1_000_000
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn stamps_have_fixed_bytes_and_only_long_names_need_a_row() {
        let stamp = |text| Stamp::new(0x0102_0304_0506, &[0xab; 32], Caller::from_text(text));
        let claims = stamp("token:app").to_claims(&mut WriteSet::new()).unwrap();
        assert_eq!(
            claims.to_string(),
            format!("{:0<64}", "71733102010203040506abababababab617070")
        );
        for (text, rows) in [
            ("", 0),
            ("local", 0),
            ("token:local", 0),
            ("token:0123456789abcdef", 0),
            ("token:0123456789abcdeé", 1),
            ("token:a\0", 1),
        ] {
            let mut writes = WriteSet::new();
            let claims = stamp(text).to_claims(&mut writes).unwrap();
            assert_eq!(Stamp::read(&claims, Some(&writes)), Some(stamp(text)));
            assert_eq!(writes.len(), rows, "{text}");
        }
        assert_eq!(Stamp::read(&Digest::default(), None), None);
    }
}
