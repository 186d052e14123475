//! Names of members. They are ASCII, so that no table of look-alikes becomes a rule of the consensus.

use std::fmt;
use std::str::FromStr;

use quorate_crypto::member::{MemberPublicKey, is_address};

use crate::encoding::codec::{Canonical, CodecError, Reader, Writer};
use crate::encoding::limits::MAX_MEMBER_NAME;

/// The name of a member or an application. It has no character that a terminal or a shell's quotes would obey.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Debug)]
pub struct Name(String);

/// A text is no [`Name`].
#[derive(Clone, Copy, PartialEq, Eq, Debug, thiserror::Error)]
#[error(
    "a name has up to {MAX_MEMBER_NAME} ASCII letters, digits, '.', '-', '&' and single inner \
     spaces, begins with a letter or digit, and is no key or address"
)]
pub struct NameError;

impl Name {
    /// Its text.
    #[must_use]
    pub fn as_str(&self) -> &str {
        &self.0
    }

    /// What is left when everything that the eye can miss is taken away. No two members have the same.
    #[must_use]
    pub fn skeleton(&self) -> String {
        let letters = self.0.chars().filter(char::is_ascii_alphanumeric);
        let plain = letters.map(|letter| match letter.to_ascii_lowercase() {
            'i' | '1' => 'l',
            '0' => 'o',
            other => other,
        });
        plain.collect::<String>().replace("rn", "m").replace("vv", "w")
    }

    /// The skeleton of an application with this name.
    #[must_use]
    pub fn skeleton_under(&self, sponsor: &Self) -> String {
        format!("{}/{}", sponsor.skeleton(), self.skeleton())
    }
}

impl FromStr for Name {
    type Err = NameError;

    fn from_str(text: &str) -> Result<Self, NameError> {
        let fits = |byte: u8| byte.is_ascii_alphanumeric() || b".-&".contains(&byte);
        let is_name = text.len() <= MAX_MEMBER_NAME
            && text.split(' ').all(|word| !word.is_empty() && word.bytes().all(fits))
            && text.starts_with(|first: char| first.is_ascii_alphanumeric())
            && text.parse::<MemberPublicKey>().is_err()
            && !is_address(text);
        if is_name { Ok(Self(text.to_owned())) } else { Err(NameError) }
    }
}

impl fmt::Display for Name {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

impl Canonical for Name {
    of_format_5!(1 + 4 + MAX_MEMBER_NAME);

    fn write(&self, writer: &mut Writer) {
        writer.bytes(self.0.as_bytes());
    }

    fn read(reader: &mut Reader<'_>) -> Result<Self, CodecError> {
        reader.text("name", MAX_MEMBER_NAME)?.parse().map_err(|_| CodecError::Invalid("name"))
    }
}
