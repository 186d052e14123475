//! Places in a ledger.

use std::cmp::Ordering;
use std::fmt;
use std::str::FromStr;

use quorate_crypto::hash::Digest;
use quorate_ledger::chain::anchor::{Anchor, AnchorKind};
use quorate_ledger::chain::header::BlockHeader;

/// A verified block, or an entry of a `cft` group. Its text is `VIEW.BLOCK@HASH~ANCHOR`, as in the other clients. The
/// parts before and after `~` are also read alone. Positions are equal if their places are, whatever their anchors.
#[derive(Clone, Copy, Eq, Debug)]
pub struct Position {
    /// The view that has made it.
    pub view: u64,
    /// The block's id, or the entry's seqno.
    pub block: u64,
    /// The block's hash, or the entry's leaf in the Merkle tree.
    pub hash: Digest,
    /// An anchor of a history that has it.
    pub anchor: Option<Anchor>,
}

impl PartialEq for Position {
    fn eq(&self, other: &Self) -> bool {
        (self.view, self.block, self.hash) == (other.view, other.block, other.hash)
    }
}

/// The head of an anchor. The anchor of a `cft` group has the root over the entries before its head.
impl From<Anchor> for Position {
    fn from(anchor: Anchor) -> Self {
        let block = anchor.head.0.saturating_sub(u64::from(anchor.kind == AnchorKind::Service));
        Self { view: anchor.view.0, block, hash: anchor.head_hash, anchor: Some(anchor) }
    }
}

impl Position {
    pub(super) fn of(header: &BlockHeader) -> Self {
        Self { view: header.view.0, block: header.id.0, hash: header.hash(), anchor: None }
    }

    /// Whether this verified position is `given`, which may be only an anchor. That has the view after its head, and in
    /// a `cft` group a root in the place of a leaf.
    pub(super) fn is(self, given: Self) -> bool {
        let hashes = [Some(self.hash), self.anchor.map(|anchor| anchor.head_hash)];
        let is_anchor = given.anchor.is_some_and(|anchor| given == anchor.into());
        self == given
            || (is_anchor && self.block == given.block && hashes.contains(&Some(given.hash)))
    }

    /// Whether one ledger can have both positions. `previous` is the hash of the block before this one.
    pub(super) fn fits(self, other: Self, previous: Option<Digest>) -> bool {
        match self.block.cmp(&other.block) {
            Ordering::Equal => self.is(other),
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
        write!(f, "{}.{}@{}", self.view, self.block, self.hash)?;
        self.anchor.map_or(Ok(()), |anchor| write!(f, "~{anchor}"))
    }
}

impl FromStr for Position {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        let parse = || {
            if let Ok(anchor) = text.parse::<Anchor>() {
                return Some(anchor.into());
            }
            let (text, anchor) = match text.split_once('~') {
                Some((text, anchor)) => (text, Some(anchor.parse().ok()?)),
                None => (text, None),
            };
            let (view, rest) = text.split_once('.')?;
            let (block, hash) = rest.split_once('@')?;
            Some(Self {
                view: view.parse().ok()?,
                block: block.parse().ok()?,
                hash: hash.parse().ok()?,
                anchor,
            })
        };
        parse().ok_or("a position is VIEW.BLOCK@HASH, an anchor, or both with ~ between them")
    }
}
