//! Reads the hashes of earlier blocks from a peer's tiles, on the word of one later block's hash.

use std::collections::BTreeSet;
use std::ops::Range;
use std::sync::Arc;

use quorate_consensus::core::TileId;
use quorate_consensus::image::Image;
use quorate_crypto::hash::Digest;
use quorate_ledger::chain::header::block_hash;
use quorate_ledger::encoding::ids::BlockId;

use super::{Edge, HEIGHT, LEVELS, Tile, WIDTH, edge_tiles, full_tiles};
use crate::limits::MAX_FETCH_TILES;

/// How many tiles of level 0 fit into one question, beside the edge and the tiles above them.
const RUN: u64 = (MAX_FETCH_TILES - 2 * LEVELS) as u64;

/// Why tiles give no hashes.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum NoHashes {
    /// A tile is missing or too short, as in the answer of a peer that lacks the later block.
    Incomplete,
    /// They are of a history that has another block in the place of the later one.
    OtherHistory,
}

/// The hashes of consecutive blocks.
#[derive(Clone, Debug, Default, Image)]
pub struct EarlierHashes {
    first: u64,
    hashes: Vec<Digest>,
}

/// The tiles of level 0 from that of block `from` on. They have one parent, and end with the tile of block `later`.
fn run(later: BlockId, from: BlockId) -> Range<u64> {
    let first = from.0 >> HEIGHT;
    first..(first + RUN).min((first | (WIDTH as u64 - 1)) + 1).min(full_tiles(later.0, 0) + 1)
}

impl EarlierHashes {
    /// The tiles that [`Self::checked`] needs for the blocks from `from` on, which is before `later`.
    #[must_use]
    pub fn question(later: BlockId, from: BlockId) -> Vec<TileId> {
        let mut ids = BTreeSet::new();
        for (edge, _) in edge_tiles(later.0) {
            let above = (0..=edge.level).fold(from.0, |index, _| index >> HEIGHT);
            ids.extend([edge, TileId { level: edge.level, index: above }]);
        }
        ids.extend(run(later, from).map(|index| TileId { level: 0, index }));
        ids.into_iter().collect()
    }

    /// The hashes of block `from` and its neighbours, as the block `later` of format 5 fixes them by its `hash`.
    ///
    /// # Errors
    /// [`NoHashes`].
    pub fn checked(
        (later, hash): (BlockId, Digest),
        from: BlockId,
        tiles: &[(TileId, Arc<Tile>)],
    ) -> Result<Self, NoHashes> {
        let find = |id| tiles.iter().find(|(of, _)| *of == id).map(|(_, tile)| Arc::clone(tile));
        let own = find(TileId { level: 0, index: full_tiles(later.0, 0) });
        let digest = own.and_then(|tile| tile.digests.get(place(later.0)).copied());
        let (edge, digest) = Edge::of(later.0, 0, find).zip(digest).ok_or(NoHashes::Incomplete)?;
        if block_hash(later, &edge.root(), &digest) != hash {
            return Err(NoHashes::OtherHistory);
        }
        let run = run(later, from);
        let first = run.start << HEIGHT;
        let good = run.map_while(|index| below_edge(&edge, TileId { level: 0, index }, &find));
        let found = Self { first, hashes: good.flat_map(|tile| tile.hashes.clone()).collect() };
        if found.get(from).is_some() { Ok(found) } else { Err(NoHashes::Incomplete) }
    }

    /// The hash of a block; zeros if an upgrade has left it blank.
    #[must_use]
    pub fn get(&self, block: BlockId) -> Option<Digest> {
        self.hashes.get(usize::try_from(block.0.checked_sub(self.first)?).ok()?).copied()
    }
}

/// The place of a hash in its tile.
const fn place(index: u64) -> usize {
    (index % WIDTH as u64) as usize
}

/// A tile of the edge, or a full one whose root the tiles above it lead to the edge.
fn below_edge(
    edge: &Edge,
    id: TileId,
    find: &impl Fn(TileId) -> Option<Arc<Tile>>,
) -> Option<Arc<Tile>> {
    if id.index >= full_tiles(edge.size(), id.level) {
        return edge.tile(id.level).cloned();
    }
    let above = below_edge(edge, TileId { level: id.level + 1, index: id.index >> HEIGHT }, find)?;
    let root = above.hashes.get(place(id.index)).copied()?;
    find(id).filter(|tile| tile.root_if_full(id.level) == Some(root))
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use quorate_consensus::core::Record;
    use quorate_crypto::hash::sha256;
    use quorate_ledger::encoding::codec::{Canonical as _, Reader};

    use super::*;

    /// All tiles and block hashes of a ledger. `salt` tells histories apart from block 3 on.
    fn ledger(head: u64, salt: u8) -> (BTreeMap<TileId, Arc<Tile>>, Vec<Digest>) {
        let mut hashes = vec![sha256(b"genesis")];
        let (mut edge, mut tiles) = (Edge::new(hashes[0], 0), BTreeMap::new());
        for id in 1..=head {
            let digest = Digest([if id < 3 { 0 } else { salt }; 32]);
            hashes.push(block_hash(BlockId(id), &edge.root(), &digest));
            for record in edge.push(hashes[id as usize], digest) {
                let Record::Tile { id, bytes } = record else { panic!("no tile") };
                tiles.insert(id, Arc::new(Tile::read(&mut Reader::new(&bytes)).expect("a tile")));
            }
        }
        let unfinished = |(id, _): (TileId, _)| Some((id, Arc::clone(edge.tile(id.level)?)));
        tiles.extend(edge_tiles(edge.size()).filter_map(unfinished));
        (tiles, hashes)
    }

    fn answer(
        tiles: &BTreeMap<TileId, Arc<Tile>>,
        later: u64,
        from: u64,
    ) -> Vec<(TileId, Arc<Tile>)> {
        let ids = EarlierHashes::question(BlockId(later), BlockId(from));
        ids.into_iter().filter_map(|id| Some((id, Arc::clone(tiles.get(&id)?)))).collect()
    }

    #[test]
    fn a_later_block_fixes_the_hash_of_each_earlier_one() {
        let (tiles, hashes) = ledger(5_000, 1);
        for later in [1, 2, 255, 256, 257, 4_096, 5_000] {
            for from in [0, later / 2, later - 1] {
                let block = (BlockId(later), hashes[later as usize]);
                let found =
                    EarlierHashes::checked(block, BlockId(from), &answer(&tiles, later, from));
                let found = found.expect("the tiles are true");
                let known = (0..=5_000).filter_map(|id| Some((id, found.get(BlockId(id))?)));
                assert!(
                    known.into_iter().all(|(id, hash)| id < later && hash == hashes[id as usize])
                );
                assert!(found.get(BlockId(from)).is_some());
            }
        }
        let longest = EarlierHashes::question(BlockId(u64::MAX - 1), BlockId(0));
        assert!(longest.len() <= MAX_FETCH_TILES);
    }

    #[test]
    fn false_and_short_histories_give_no_hashes() {
        let ((tiles, hashes), (other, _)) = (ledger(600, 1), ledger(700, 2));
        let check = |tiles: &[_]| {
            EarlierHashes::checked((BlockId(600), hashes[600]), BlockId(1), tiles).map(drop)
        };
        assert_eq!(check(&answer(&other, 600, 1)), Err(NoHashes::OtherHistory));
        assert_eq!(check(&answer(&ledger(599, 1).0, 600, 1)), Err(NoHashes::Incomplete));
        // The true edge comes with the first tile of the other history.
        let first = TileId { level: 0, index: 0 };
        let mut mixed = tiles;
        mixed.insert(first, Arc::clone(&other[&first]));
        assert_eq!(check(&answer(&mixed, 600, 1)), Err(NoHashes::Incomplete));
    }
}
