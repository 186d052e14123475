//! The tree over the hashes of all blocks ([`quorate_ledger::chain::history`]), as a node keeps it.
//!
//! The tree is cut into [`Tile`]s. One of level 0 has the hashes of 256 blocks, and one of a higher level has the
//! roots of 256 tiles below it. Full tiles never change, and lie on the disk. Memory has only the [`Edge`]: the last,
//! unfinished tile of each level. So neither memory nor the time of a start grows with the ledger.
//!
//! The edge gives the root, and each full tile has its own root in the tile above. A [`Tree`] checks every tile that
//! it reads in this way, so a node need trust neither its disk nor the peer that has sent a tile.

mod earlier;
mod edge;
mod path;
mod tree;

use std::ops::Range;

use quorate_consensus::core::{Record, TILE_BYTES, TileId};
use quorate_consensus::image::Image;
use quorate_crypto::hash::Digest;
use quorate_ledger::chain::header::block_hash;
use quorate_ledger::chain::history::Frontier;
use quorate_ledger::encoding::codec::{Canonical, CodecError, Reader, Writer};
use quorate_ledger::encoding::ids::BlockId;
use quorate_ledger::encoding::merkle::{MerkleTree, leaf_hash};

pub use self::earlier::{EarlierHashes, NoHashes};
pub use self::edge::Edge;
pub use self::path::{leaf_in, path_tiles};
pub use self::tree::{Memo, StoredTiles, Tree};

/// How many levels of the tree one tile spans.
const HEIGHT: u32 = 8;

/// Hashes in a full tile.
pub const WIDTH: usize = 1 << HEIGHT;

/// Levels of tiles that the longest ledger has.
pub const LEVELS: usize = (u64::BITS / HEIGHT) as usize;

/// How many hashes the tiles of a level have together, in a tree of `size` blocks.
fn hashes_at(size: u64, level: u8) -> u64 {
    size.checked_shr(HEIGHT * u32::from(level)).unwrap_or(0)
}

/// How many full tiles a level has, in a tree of `size` blocks.
#[must_use]
pub fn full_tiles(size: u64, level: u8) -> u64 {
    hashes_at(size, level) >> HEIGHT
}

/// The unfinished tiles of a tree of `size` blocks, from level 0 up, each with its length, which may be 0.
pub fn edge_tiles(size: u64) -> impl Iterator<Item = (TileId, usize)> {
    (0..).take_while(move |level| hashes_at(size, *level) > 0).map(move |level| {
        let length = (hashes_at(size, level) % WIDTH as u64) as usize;
        (TileId { level, index: full_tiles(size, level) }, length)
    })
}

/// Up to [`WIDTH`] neighbouring nodes of the tree.
#[derive(Clone, PartialEq, Eq, Debug, Default, Image)]
pub struct Tile {
    /// At level 0 the hashes of blocks, and above it the roots of tiles.
    pub(crate) hashes: Vec<Digest>,
    /// At level 0 the header digest of each block; zeros for a block before format 5. A proof that starts at an anchor
    /// needs that of the anchor's head, which may be pruned.
    pub(crate) digests: Vec<Digest>,
}

impl Tile {
    /// Whether it has the lists of a tile of this level and length.
    fn has_shape(&self, level: u8, length: usize) -> bool {
        self.hashes.len() == length && self.digests.len() == if level == 0 { length } else { 0 }
    }

    /// The root over some of its hashes; `None` if it has fewer.
    fn root(&self, level: u8, range: Range<usize>) -> Option<Digest> {
        let node = |hash: &Digest| if level == 0 { leaf_hash(&hash.0) } else { *hash };
        let nodes = self.hashes.get(range)?.iter().map(node);
        Some(MerkleTree::from_leaf_hashes(nodes.collect()).root())
    }

    /// What it was when it had `length` hashes.
    fn prefix(&self, length: usize) -> Self {
        let first = |all: &[Digest]| all.iter().take(length).copied().collect();
        Self { hashes: first(&self.hashes), digests: first(&self.digests) }
    }

    /// Whether each header digest gives its block's hash. `before` is the frontier of the earlier blocks, and the
    /// blocks after `origin` have format 5.
    fn digests_fit(&self, mut before: Frontier, origin: BlockId) -> bool {
        self.hashes.iter().zip(&self.digests).all(|(hash, digest)| {
            let id = BlockId(before.size());
            let fits = if id > origin {
                block_hash(id, &before.root(), digest) == *hash
            } else {
                *digest == Digest::default()
            };
            before.push(hash);
            fits
        })
    }

    /// The record that stores a full tile.
    #[must_use]
    pub fn record(&self, id: TileId) -> Record {
        Record::Tile { id, bytes: self.to_bare_bytes().into() }
    }
}

impl Canonical for Tile {
    const MAX_BYTES: usize = 1 + TILE_BYTES;

    fn write(&self, writer: &mut Writer) {
        writer.list(&self.hashes, |writer, hash| hash.write(writer));
        writer.list(&self.digests, |writer, digest| digest.write(writer));
    }

    fn read(reader: &mut Reader<'_>) -> Result<Self, CodecError> {
        Ok(Self {
            hashes: reader.list("hashes", WIDTH, Digest::read)?,
            digests: reader.list("digests", WIDTH, Digest::read)?,
        })
    }
}

#[cfg(test)]
mod tests;
