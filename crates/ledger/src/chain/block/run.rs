//! Runs of results: the leaves under the result root of format 5.

use super::{BlockSecret, Salt};
use crate::chain::result::TrxResult;
use crate::encoding::codec::{Canonical, CodecError, Reader, VERSION_WITH_HISTORY, Writer};
use crate::encoding::merkle::MerkleTree;

/// An item that has not taken effect, or a longest stretch of items that have.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Run {
    /// Hides the other fields from the holder of a neighbour's path.
    pub salt: Salt,
    /// Place of its first item.
    pub first: u32,
    /// Place of its last item.
    pub last: u32,
    /// The result of each.
    pub result: TrxResult,
}

impl Run {
    /// The runs of a block whose items have these results.
    #[must_use]
    pub fn all(secret: &BlockSecret, results: &[TrxResult]) -> Vec<Self> {
        let key = secret.key();
        let mut runs: Vec<Self> = Vec::new();
        for (place, &result) in (0u32..).zip(results) {
            match runs.last_mut() {
                Some(run) if result == TrxResult::Done && run.result == result => run.last = place,
                _ => {
                    let salt = key.salt("run", &[&place.to_be_bytes()]);
                    runs.push(Self { salt, first: place, last: place, result });
                }
            }
        }
        runs
    }

    /// The tree whose root is a header's result root.
    #[must_use]
    pub fn tree(runs: &[Self]) -> MerkleTree {
        MerkleTree::from_leaves(runs.iter().map(Self::leaf))
    }

    /// Whether it has the result of the item at this place.
    #[must_use]
    pub const fn contains(&self, place: u32) -> bool {
        self.first <= place && place <= self.last
    }

    /// Its leaf: the encoding without a version byte.
    #[must_use]
    pub fn leaf(&self) -> Vec<u8> {
        self.to_bare_bytes()
    }
}

impl Canonical for Run {
    const MAX_BYTES: usize = 16 + 4 + 4 + TrxResult::MAX_BYTES;
    const NEWEST_VERSION: u8 = VERSION_WITH_HISTORY;

    fn version(&self) -> u8 {
        VERSION_WITH_HISTORY
    }

    fn write(&self, writer: &mut Writer) {
        writer.raw(&self.salt);
        writer.u32(self.first);
        writer.u32(self.last);
        self.result.write(writer);
    }

    fn read(reader: &mut Reader<'_>) -> Result<Self, CodecError> {
        let (salt, first, last) = (reader.array()?, reader.u32()?, reader.u32()?);
        Ok(Self { salt, first, last, result: TrxResult::read(reader)? })
    }
}
