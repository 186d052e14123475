//! Transaction ids: view and seqno, written `view.seqno`.

use std::fmt;
use std::str::FromStr;

use serde::{Deserialize, Deserializer, Serialize, Serializer};

pub use crate::encoding::limits::{MAX_SEQNO, MAX_VIEW};

/// Maximum number of decimal digits in a view or seqno: those of `u64::MAX`.
const DIGITS: usize = 20;

/// A transaction's position in the ledger, and the view whose leader appended it.
///
/// Ordered by view, then seqno, as Raft compares logs.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug, Default)]
pub struct TxId {
    /// The view (Raft's term); 0 means no transaction.
    pub view: u64,
    /// The position in the ledger, from 1; 0 means no transaction.
    pub seqno: u64,
}

impl TxId {
    /// The id of a transaction.
    #[must_use]
    pub const fn new(view: u64, seqno: u64) -> Self {
        Self { view, seqno }
    }

    /// Whether an entry can have this id.
    #[must_use]
    pub const fn is_valid(self) -> bool {
        self.view >= 1 && self.view <= MAX_VIEW && self.seqno >= 1 && self.seqno <= MAX_SEQNO
    }
}

impl fmt::Display for TxId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}.{}", self.view, self.seqno)
    }
}

/// A text is not a transaction id.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[error("not a transaction id: expected two decimal numbers with a dot between, such as 2.43")]
pub struct TxIdError;

impl FromStr for TxId {
    type Err = TxIdError;

    /// `^[0-9]+\.[0-9]+$`. Leading zeros are allowed, as in CCF.
    fn from_str(text: &str) -> Result<Self, TxIdError> {
        let (view, seqno) = text.split_once('.').ok_or(TxIdError)?;
        Ok(Self { view: number(view)?, seqno: number(seqno)? })
    }
}

fn number(text: &str) -> Result<u64, TxIdError> {
    let digits = !text.is_empty() && text.bytes().all(|b| b.is_ascii_digit());
    if !digits || text.len() > DIGITS {
        return Err(TxIdError);
    }
    text.parse().map_err(|_| TxIdError)
}

impl Serialize for TxId {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_str(self)
    }
}

impl<'de> Deserialize<'de> for TxId {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        String::deserialize(deserializer)?.parse().map_err(serde::de::Error::custom)
    }
}

#[cfg(test)]
mod tests;
