//! What the key of a detached value has on the ledger.

use std::fmt;

use quorate_crypto::hash::Digest;
use serde::de::value::SeqAccessDeserializer;
use serde::de::{self, SeqAccess, Unexpected, Visitor};
use serde::{Deserialize, Deserializer, Serialize};

use crate::encoding::limits::{MAX_DETACHED_VALUE, MAX_GROUP_MEMBERS};

/// The value whose write erases the detached values of its key.
pub const ERASED: &[u8] = br#"{"quorate.erased":true}"#;

/// The members whose nodes get the bytes.
#[derive(Clone, PartialEq, Eq, Debug, Serialize)]
#[serde(rename_all = "lowercase")]
pub enum Readers {
    /// All members, also later ones. It is no empty list, which a rule about each reader would accept.
    All,
    /// Names in the order of their bytes, with that of the writer.
    #[serde(untagged)]
    Named(Vec<String>),
}

// For each list, the derived code would copy it and format the error that it is not "all".
impl<'de> Deserialize<'de> for Readers {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        deserializer.deserialize_any(ReadersVisitor)
    }
}

struct ReadersVisitor;

impl<'de> Visitor<'de> for ReadersVisitor {
    type Value = Readers;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(r#""all" or a list of names"#)
    }

    fn visit_str<E: de::Error>(self, text: &str) -> Result<Readers, E> {
        if text == "all" {
            Ok(Readers::All)
        } else {
            Err(E::invalid_value(Unexpected::Str(text), &self))
        }
    }

    fn visit_seq<A: SeqAccess<'de>>(self, names: A) -> Result<Readers, A::Error> {
        Vec::deserialize(SeqAccessDeserializer::new(names)).map(Readers::Named)
    }
}

/// The value that stands for detached bytes. It is JSON, so rules, lists, sinks and earlier clients can read it.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Reference {
    /// See [`Manifest::commitment`](super::Manifest::commitment).
    #[serde(rename = "quorate.detached")]
    pub commitment: Digest,
    /// How many bytes the value has.
    pub size: u64,
    /// The name of the member that has uploaded them, and that alone can write this reference.
    pub writer: String,
    /// Who gets them.
    pub readers: Readers,
    /// The last block before the upload. An erasure in a later block destroys the bytes, and so ends the reference.
    pub after: u64,
    /// The last time of a block that takes it, in seconds since the Unix epoch. Nodes then drop bytes that no write names.
    pub until: i64,
}

impl Reference {
    /// How each reference begins. A consortium takes no other value that begins so.
    pub const PREFIX: &str = r#"{"quorate.detached":"#;

    /// Its only encoding.
    ///
    /// # Panics
    /// Never: texts and numbers are JSON.
    #[must_use]
    pub fn encode(&self) -> String {
        serde_json::to_string(self).expect("texts and numbers are JSON")
    }

    /// Whether it stands for the bytes of this manifest.
    #[must_use]
    pub fn commits_to(&self, manifest: &super::Manifest) -> bool {
        self.size == manifest.size() && self.commitment == manifest.commitment()
    }

    /// Whether a value begins like a reference.
    #[must_use]
    pub fn is_claimed_by(value: &[u8]) -> bool {
        value.starts_with(Self::PREFIX.as_bytes())
    }

    /// The reference that has exactly this encoding, and is within the limits.
    #[must_use]
    pub fn decode(value: &[u8]) -> Option<Self> {
        let read = Self::is_claimed_by(value).then(|| serde_json::from_slice::<Self>(value));
        let reference = read?.ok()?;
        let has_readers = match &reference.readers {
            Readers::All => true,
            Readers::Named(names) => {
                names.len() <= MAX_GROUP_MEMBERS
                    && names.is_sorted_by(|one, next| one < next)
                    && names.contains(&reference.writer)
            }
        };
        let is_valid = has_readers && reference.size <= MAX_DETACHED_VALUE;
        (is_valid && reference.encode().as_bytes() == value).then_some(reference)
    }
}
