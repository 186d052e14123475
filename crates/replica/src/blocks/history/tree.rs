//! Reads the whole tree: its edge from memory, and the full tiles from the journal.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use quorate_consensus::core::{Journal, TileId};
use quorate_crypto::hash::Digest;
use quorate_ledger::chain::history::Subtrees;
use quorate_ledger::encoding::codec::{Canonical as _, Reader};
use quorate_ledger::encoding::ids::BlockId;

use super::{Edge, HEIGHT, Tile, WIDTH, full_tiles};
use crate::limits::{MAX_KNOWN_SUBTREES, MAX_KNOWN_TILES};

/// Where the full tiles lie.
pub trait StoredTiles {
    /// The bytes of a tile; `None` if they are missing or unreadable.
    fn stored_tile(&self, id: TileId) -> Option<Arc<[u8]>>;
}

impl<J: Journal> StoredTiles for J {
    fn stored_tile(&self, id: TileId) -> Option<Arc<[u8]>> {
        self.tile(id).ok()?
    }
}

/// What earlier questions have read and computed, on any thread. Full tiles and complete subtrees never change.
#[derive(Default)]
pub struct Memo {
    /// The full tiles that were read and checked.
    tiles: Mutex<BTreeMap<TileId, Arc<Tile>>>,
    /// The roots of subtrees, by level and index.
    roots: Mutex<BTreeMap<(u32, u64), Digest>>,
}

/// Each entry is right on its own, so a panic of another thread spoils none.
fn lock<T>(map: &Mutex<T>) -> MutexGuard<'_, T> {
    map.lock().unwrap_or_else(PoisonError::into_inner)
}

/// Adds an entry. A map that has `most` entries begins anew.
fn keep<K: Ord, V>(map: &Mutex<BTreeMap<K, V>>, most: usize, key: K, value: V) {
    let mut map = lock(map);
    if map.len() >= most {
        map.clear();
    }
    map.insert(key, value);
}

/// The tree over the hashes of a ledger's blocks, for one question. A path reads one or two tiles of each level.
///
/// A tile that the journal lacks, cannot read, or has in another form than the edge demands counts as missing.
pub struct Tree<'a> {
    edge: &'a Edge,
    journal: &'a dyn StoredTiles,
    own: Memo,
    shared: Option<&'a Memo>,
}

impl<'a> Tree<'a> {
    /// The tree that ends with this edge.
    pub fn new(edge: &'a Edge, journal: &'a impl StoredTiles) -> Self {
        Self { edge, journal, own: Memo::default(), shared: None }
    }

    /// Shares its work with other questions about the same ledger. It then says nothing about what the disk has now.
    #[must_use]
    pub fn with(self, memo: &'a Memo) -> Self {
        Self { shared: Some(memo), ..self }
    }

    fn memo(&self) -> &Memo {
        self.shared.unwrap_or(&self.own)
    }

    /// A tile, full or unfinished.
    pub fn tile(&self, id: TileId) -> Option<Arc<Tile>> {
        let full = full_tiles(self.edge.size(), id.level);
        if id.index >= full {
            return self.edge.tile(id.level).filter(|_| id.index == full).cloned();
        }
        if let Some(tile) = lock(&self.memo().tiles).get(&id) {
            return Some(Arc::clone(tile));
        }
        let tile = Tile::read(&mut Reader::new(&self.journal.stored_tile(id)?)).ok();
        let tile = Arc::new(tile.filter(|tile| self.has_root_of(id, tile))?);
        keep(&self.memo().tiles, MAX_KNOWN_TILES, id, Arc::clone(&tile));
        Some(tile)
    }

    /// Whether a tile is full, and has the root that the tile above names.
    fn has_root_of(&self, id: TileId, tile: &Tile) -> bool {
        let root = tile.root_if_full(id.level);
        root.is_some() && root == self.entry(id.level + 1, id.index, |above| &above.hashes)
    }

    /// Whether a peer's tile is the full tile at this place. The blocks after `origin` have format 5.
    pub fn accepts(&self, id: TileId, tile: &Tile, origin: BlockId) -> bool {
        let digests_fit = || {
            let before = self.frontier_at(id.index << HEIGHT);
            before.is_some_and(|before| tile.digests_fit(before, origin))
        };
        id.index < full_tiles(self.edge.size(), id.level)
            && self.has_root_of(id, tile)
            && (id.level > 0 || digests_fit())
    }

    /// An element of one list of the tiles of a level.
    fn entry(&self, level: u8, at: u64, list: fn(&Tile) -> &Vec<Digest>) -> Option<Digest> {
        let tile = self.tile(TileId { level, index: at >> HEIGHT })?;
        list(&tile).get((at % WIDTH as u64) as usize).copied()
    }

    /// The hash of a block, or zeros if the upgrade has left it blank.
    pub fn leaf(&self, block: BlockId) -> Option<Digest> {
        self.entry(0, block.0, |tile| &tile.hashes)
    }

    /// The header digest of a block, or zeros if the block is older than format 5.
    pub fn header_digest(&self, block: BlockId) -> Option<Digest> {
        self.entry(0, block.0, |tile| &tile.digests)
    }

    /// The edge that the tree had at an earlier size.
    pub fn edge_at(&self, size: u64) -> Option<Edge> {
        Edge::of(size, self.edge.blanked(), |id| self.tile(id))
    }
}

impl Subtrees for Tree<'_> {
    fn size(&self) -> u64 {
        self.edge.size()
    }

    fn subtree(&self, level: u32, index: u64) -> Option<Digest> {
        let (name, roots) = ((level, index), &self.memo().roots);
        let is_complete = self.size().checked_shr(level).is_some_and(|all| index < all);
        if let Some(root) = lock(roots).get(&name).filter(|_| is_complete) {
            return Some(*root);
        }
        let (level, count) = (u8::try_from(level / HEIGHT).ok()?, 1 << (level % HEIGHT));
        let first = index.checked_mul(count as u64)?;
        let start = (first % WIDTH as u64) as usize;
        let tile = self.tile(TileId { level, index: first >> HEIGHT })?;
        let root = tile.root(level, start..start + count)?;
        keep(roots, MAX_KNOWN_SUBTREES, name, root);
        Some(root)
    }
}
