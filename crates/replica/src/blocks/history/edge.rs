//! The unfinished tiles of the tree, which are all that a node needs to make and to check blocks.

use std::sync::Arc;

use quorate_consensus::core::{Record, TileId};
use quorate_consensus::image::Image;
use quorate_crypto::hash::Digest;
use quorate_ledger::chain::history::Frontier;
use quorate_ledger::encoding::codec::{Canonical, CodecError, Reader, Writer};
use quorate_ledger::encoding::ids::BlockId;

use super::{LEVELS, Tile, WIDTH, edge_tiles};

/// The right edge of the tree over the first blocks of a ledger.
#[derive(Clone, PartialEq, Eq, Debug, Image)]
pub struct Edge {
    blanked: u64,
    /// From level 0 up. Clones share them.
    tiles: Vec<Arc<Tile>>,
    /// It follows from the tiles, and gives the root in a few steps.
    frontier: Frontier,
}

impl Edge {
    /// The tree of block 0 alone. It will leave the old blocks up to `blanked` blank.
    #[must_use]
    pub fn new(genesis: Digest, blanked: u64) -> Self {
        let mut edge = Self { blanked, tiles: Vec::new(), frontier: Frontier::default() };
        edge.push(genesis, Digest::default());
        edge
    }

    /// The edge of `size` blocks, from tiles that may have grown since. `None` if one is missing or too short.
    pub(super) fn of(
        size: u64,
        blanked: u64,
        mut find: impl FnMut(TileId) -> Option<Arc<Tile>>,
    ) -> Option<Self> {
        let (mut tiles, mut roots) = (Vec::new(), Vec::new());
        for (id, length) in edge_tiles(size) {
            let tile = if length == 0 { Tile::default() } else { find(id)?.prefix(length) };
            if !tile.has_shape(id.level, length) {
                return None;
            }
            let mut end = length;
            while end > 0 {
                let start = end & (end - 1);
                roots.push(tile.root(id.level, start..end)?);
                end = start;
            }
            tiles.push(Arc::new(tile));
        }
        roots.reverse();
        Some(Self { blanked, tiles, frontier: Frontier::new(size, roots)? })
    }

    /// The edge before block `id` from the tiles of a peer, if they give the `history` in that block's header. The
    /// blocks after `origin` have format 5.
    #[must_use]
    pub fn checked(
        (id, history): (BlockId, Digest),
        (origin, blanked): (BlockId, u64),
        tiles: &[(TileId, Arc<Tile>)],
    ) -> Option<Self> {
        let find = |id| tiles.iter().find(|(of, _)| *of == id).map(|(_, tile)| Arc::clone(tile));
        let edge = Self::of(id.0, blanked, find).filter(|edge| edge.root() == history)?;
        let before = Self::of(id.0 - id.0 % WIDTH as u64, blanked, find)?;
        edge.tiles.first()?.digests_fit(before.frontier, origin).then_some(edge)
    }

    /// The number of blocks, which is the id of the next one.
    #[must_use]
    pub const fn size(&self) -> u64 {
        self.frontier.size()
    }

    /// The number `L` of the upgrade.
    #[must_use]
    pub const fn blanked(&self) -> u64 {
        self.blanked
    }

    /// `history` of the next block.
    #[must_use]
    pub fn root(&self) -> Digest {
        self.frontier.root()
    }

    /// The unfinished tile of a level.
    pub(super) fn tile(&self, level: u8) -> Option<&Arc<Tile>> {
        self.tiles.get(usize::from(level))
    }

    /// Appends the leaf and the header digest of the next block. Returns the records of the tiles that it fills.
    pub fn push(&mut self, leaf: Digest, digest: Digest) -> Vec<Record> {
        self.frontier.push(&leaf);
        let (mut hash, mut records) = (leaf, Vec::new());
        for (TileId { level, index }, _) in edge_tiles(self.size()) {
            if self.tiles.len() == usize::from(level) {
                self.tiles.push(Arc::default());
            }
            let tile = Arc::make_mut(&mut self.tiles[usize::from(level)]);
            tile.hashes.push(hash);
            tile.digests.extend((level == 0).then_some(digest));
            let Some(root) = tile.root_if_full(level) else { break };
            records.push(std::mem::take(tile).record(TileId { level, index: index - 1 }));
            hash = root;
        }
        records
    }
}

impl Tile {
    pub(super) fn root_if_full(&self, level: u8) -> Option<Digest> {
        self.root(level, 0..WIDTH).filter(|_| self.has_shape(level, WIDTH))
    }
}

impl Canonical for Edge {
    const MAX_BYTES: usize = 1 + 8 + 8 + 4 + LEVELS * Tile::MAX_BYTES;

    fn write(&self, writer: &mut Writer) {
        writer.u64(self.size());
        writer.u64(self.blanked);
        writer.list(&self.tiles, |writer, tile| tile.write(writer));
    }

    fn read(reader: &mut Reader<'_>) -> Result<Self, CodecError> {
        let (size, blanked) = (reader.u64()?, reader.u64()?);
        let tiles = reader.list("tiles", LEVELS, |reader| Tile::read(reader).map(Arc::new))?;
        Self::of(size, blanked, |id| tiles.get(usize::from(id.level)).cloned())
            .ok_or(CodecError::Invalid("edge of the history"))
    }
}
