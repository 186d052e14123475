//! A newtype for every counter and identifier.

use std::fmt;
use std::str::FromStr;

use quorate_crypto::cipher::SymmetricKey;
use quorate_crypto::hash::Hasher;
use serde::{Deserialize, Serialize};
use uuid::Uuid;

macro_rules! counter {
    ($(#[$doc:meta])* $name:ident) => {
        $(#[$doc])*
        #[derive(
            Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug, Default, Serialize, Deserialize,
        )]
        #[serde(transparent)]
        pub struct $name(pub u64);

        impl $name {
            /// The next one.
            ///
            /// # Panics
            /// On overflow: our own mistake.
            #[must_use]
            pub const fn next(self) -> Self {
                Self(self.0.checked_add(1).expect("counter overflow"))
            }
        }

        impl fmt::Display for $name {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                write!(f, "{}", self.0)
            }
        }
    };
}

counter!(
    /// Position of a block in its group's ledger; 0 is the genesis block. Never goes back.
    BlockId
);
counter!(
    /// One round of agreement. Restarts at a view change, from the request's `start_from_epoch`.
    Epoch
);
counter!(
    /// Number of a view in the group's view chain; 0 is the genesis view.
    ViewNumber
);

/// Identifier of a group: a version 4 UUID.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug, Serialize, Deserialize)]
#[serde(transparent)]
pub struct GroupId(pub Uuid);

impl GroupId {
    /// The version 4 UUID made of these random bytes.
    #[must_use]
    pub const fn from_random(bytes: [u8; 16]) -> Self {
        Self(uuid::Builder::from_random_bytes(bytes).into_uuid())
    }
}

impl fmt::Display for GroupId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}", self.0.as_hyphenated())
    }
}

impl FromStr for GroupId {
    type Err = uuid::Error;

    fn from_str(s: &str) -> Result<Self, Self::Err> {
        s.parse().map(Self)
    }
}

/// A day in UTC, counted from 2020-01-01.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub struct Day(pub u16);

impl Day {
    /// The day of a time in nanoseconds since the Unix epoch. Times out of range give the first or last day.
    #[must_use]
    pub fn of(time_ns: i64) -> Self {
        const DAY_NS: i64 = 86_400 * 1_000_000_000;
        const DAYS_BEFORE_2020: i64 = 18_262;
        Self(u16::try_from((time_ns / DAY_NS - DAYS_BEFORE_2020).max(0)).unwrap_or(u16::MAX))
    }
}

/// Marks a trx id whose last two bytes are a [`Day`].
const DATED: [u8; 3] = [0xda, 0x7e, 0xd0];

/// Identifier of a trx: a UUID, whose text on the wire must be the lower-case hyphenated form.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug, Serialize, Deserialize)]
#[serde(transparent)]
pub struct TrxId(pub Uuid);

impl TrxId {
    /// The version 4 UUID made of these random bytes.
    #[must_use]
    pub const fn from_random(bytes: [u8; 16]) -> Self {
        Self(uuid::Builder::from_random_bytes(bytes).into_uuid())
    }

    /// The id of the trx with an idempotency key, in the group with this cipher key.
    #[must_use]
    pub fn of_key(cipher: &SymmetricKey, key: &[u8]) -> Self {
        let hasher = Hasher::new("quorate.idempotency.v1").field(cipher.as_bytes());
        let digest = hasher.field(key).finish();
        Self::from_random(std::array::from_fn(|place| digest.0[place]))
    }

    /// A version 4 UUID that names the last day on which a block of format 4 may take it. It keeps 82 of the
    /// random bits.
    #[must_use]
    pub fn dated(mut bytes: [u8; 16], last: Day) -> Self {
        bytes[11..14].copy_from_slice(&DATED);
        bytes[14..].copy_from_slice(&last.0.to_be_bytes());
        Self::from_random(bytes)
    }

    /// Whether the id is [dated](Self::dated), and its last day is before `today`.
    #[must_use]
    pub fn is_expired(&self, today: Day) -> bool {
        let bytes = self.0.as_bytes();
        bytes[11..14] == DATED && u16::from_be_bytes([bytes[14], bytes[15]]) < today.0
    }

    /// Parses the canonical text; any other spelling of the same UUID is refused, because the text
    /// is what the signature covers.
    #[must_use]
    pub fn from_canonical(text: &str) -> Option<Self> {
        let id: Uuid = text.parse().ok()?;
        (id.as_hyphenated().encode_lower(&mut Uuid::encode_buffer()) == text).then_some(Self(id))
    }
}

impl fmt::Display for TrxId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}", self.0.as_hyphenated())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_dated_id_has_fixed_bytes_and_expires_after_its_day() {
        let day = Day::of(1_700_000_000_000_000_000);
        let id = TrxId::dated([0x11; 16], day);
        assert_eq!(id.to_string(), "11111111-1111-4111-9111-11da7ed00585");
        assert!(!id.is_expired(day) && id.is_expired(Day(day.0 + 1)));
        assert!(!TrxId::from_random([0; 16]).is_expired(Day::of(i64::MAX)));
        assert_eq!(Day::of(i64::MIN), Day(0));
    }
}
