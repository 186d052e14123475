//! Places in a ledger.

use std::cmp::Ordering;
use std::fmt;
use std::str::FromStr;

use quorate_crypto::hash::Digest;

/// A verified block, or an entry of a `cft` group. Its text is `VIEW.BLOCK@HASH`, as in the other clients.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Position {
    /// The view that has made it.
    pub view: u64,
    /// The block's id, or the entry's seqno.
    pub block: u64,
    /// The block's hash, or the entry's leaf in the Merkle tree.
    pub hash: Digest,
}

impl Position {
    /// Whether one ledger can have both positions. `previous` is the hash of the block before this one.
    pub(super) fn fits(self, other: Self, previous: Option<Digest>) -> bool {
        match self.block.cmp(&other.block) {
            Ordering::Equal => self == other,
            Ordering::Less => self.view <= other.view,
            Ordering::Greater => {
                let previous = previous.filter(|_| self.block - 1 == other.block);
                self.view >= other.view && previous.is_none_or(|hash| hash == other.hash)
            }
        }
    }
}

impl fmt::Display for Position {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}.{}@{}", self.view, self.block, self.hash)
    }
}

impl FromStr for Position {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        let parse = || {
            let (view, rest) = text.split_once('.')?;
            let (block, hash) = rest.split_once('@')?;
            Some(Self {
                view: view.parse().ok()?,
                block: block.parse().ok()?,
                hash: hash.parse().ok()?,
            })
        };
        parse().ok_or("a position is VIEW.BLOCK@HASH")
    }
}
