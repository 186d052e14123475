//! What a block of a parallel chain came to, and when members agree about it.

use std::collections::BTreeMap;

use quorate_crypto::hash::Digest;
use serde::{Deserialize, Serialize};

use crate::chain::block::MAX_TRXS;
use crate::encoding::codec::{Canonical, CodecError, Reader, Writer};
use crate::encoding::proto::ParallelOutcome;
use crate::mutants::{Mutant, mutated};

/// Longest encoding of an outcome, in bytes.
pub const MAX_OUTCOME: usize = Outcome::MAX_BYTES;

/// A block of the main group.
#[derive(
    Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug, Default, Serialize, Deserialize,
)]
pub struct Point {
    /// Its id, or height.
    pub block: u64,
    /// Its hash.
    pub hash: Digest,
}

/// Which trxs of a block have taken effect, in the order of the trxs.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Debug, Default, Serialize, Deserialize)]
#[serde(transparent)]
pub struct Results(pub Vec<bool>);

impl Results {
    /// The bits as one number, big-endian, in as many bytes as there are trxs for: the first trx is the lowest bit.
    #[must_use]
    pub fn bits(&self) -> Vec<u8> {
        let mut bytes = vec![0; self.0.len().div_ceil(8)];
        for (place, _) in self.0.iter().enumerate().filter(|(_, done)| **done) {
            let byte = bytes.len() - 1 - place / 8;
            bytes[byte] |= 1 << (place % 8);
        }
        bytes
    }

    /// Reads what [`Results::bits`] wrote for so many trxs; `None` if it is something else.
    #[must_use]
    pub fn from_bits(trxs: usize, bytes: &[u8]) -> Option<Self> {
        if trxs > MAX_TRXS || bytes.len() != trxs.div_ceil(8) {
            return None;
        }
        let done = |place: usize| bytes[bytes.len() - 1 - place / 8] & (1 << (place % 8)) != 0;
        let results = Self((0..trxs).map(done).collect());
        (results.bits() == bytes).then_some(results)
    }
}

/// What a block of a parallel chain came to.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Debug, Serialize, Deserialize)]
pub struct Outcome {
    /// Its height.
    pub height: u64,
    /// The main block that it was derived from.
    pub main: Point,
    /// Its hash, which covers the blocks before it and everything that they wrote.
    pub hash: Digest,
    /// Which of its trxs have taken effect.
    pub results: Results,
}

impl Outcome {
    /// Checks an outcome in a trx; `None` if it is malformed.
    #[must_use]
    pub fn read(said: &ParallelOutcome) -> Option<Self> {
        let hash = |bytes: &[u8]| bytes.try_into().map(Digest).ok();
        Some(Self {
            height: said.height,
            main: Point { block: said.main_block, hash: hash(&said.main_hash)? },
            hash: hash(&said.hash)?,
            results: Results::from_bits(said.trxs as usize, &said.done)?,
        })
    }

    /// The outcome as a trx carries it.
    ///
    /// # Panics
    /// If there are more than [`MAX_TRXS`] results: no block has so many trxs.
    #[must_use]
    pub fn say(&self) -> ParallelOutcome {
        ParallelOutcome {
            height: self.height,
            main_block: self.main.block,
            main_hash: self.main.hash.0.to_vec(),
            hash: self.hash.0.to_vec(),
            trxs: u32::try_from(self.results.0.len()).expect("a block has few trxs"),
            done: self.results.bits(),
        }
    }
}

impl Canonical for Outcome {
    const MAX_BYTES: usize = 1 + 2 * 8 + 2 * 32 + 2 * 4 + MAX_TRXS / 8;

    fn write(&self, writer: &mut Writer) {
        writer.u64(self.height);
        writer.u64(self.main.block);
        self.main.hash.write(writer);
        self.hash.write(writer);
        writer.count(self.results.0.len());
        writer.bytes(&self.results.bits());
    }

    fn read(reader: &mut Reader<'_>) -> Result<Self, CodecError> {
        let height = reader.u64()?;
        let main = Point { block: reader.u64()?, hash: Digest::read(reader)? };
        let hash = Digest::read(reader)?;
        let trxs = reader.u32()? as usize;
        let results = Results::from_bits(trxs, reader.bytes("results", MAX_TRXS / 8)?);
        let results = results.ok_or(CodecError::Invalid("results"))?;
        Ok(Self { height, main, hash, results })
    }
}

impl Outcome {
    /// Reads what [`Canonical::write`] wrote, inside another value.
    pub fn read_from(reader: &mut Reader<'_>) -> Result<Self, CodecError> {
        <Self as Canonical>::read(reader)
    }
}

/// The outcome that more than two thirds of `members` agree on, if there is one. `said` has one outcome of each member
/// that has said one.
#[must_use]
pub fn agreement<K: Ord>(said: &BTreeMap<K, Outcome>, members: usize) -> Option<&Outcome> {
    let mut counts: BTreeMap<&Outcome, usize> = BTreeMap::new();
    for outcome in said.values() {
        *counts.entry(outcome).or_default() += 1;
    }
    let enough = |count: usize| {
        3 * count > 2 * members || (mutated(Mutant::ParTwoThirds) && 3 * count == 2 * members)
    };
    counts.into_iter().find(|(_, count)| enough(*count)).map(|(outcome, _)| outcome)
}
