//! Finds the hash of a block in the history of a later one, from the tiles of a peer alone.

use std::sync::Arc;

use quorate_consensus::core::TileId;
use quorate_crypto::hash::Digest;
use quorate_ledger::encoding::ids::BlockId;

use super::{Edge, Tile, WIDTH, edge_tiles, full_tiles, hashes_at};

/// The tile of a level that lies above a block.
fn tile_above(block: BlockId, level: u8) -> TileId {
    TileId { level, index: full_tiles(block.0, level) }
}

/// The tiles that [`leaf_in`] needs.
#[must_use]
pub fn path_tiles(later: BlockId, block: BlockId) -> Vec<TileId> {
    let of_level = |(last, length): (TileId, usize)| {
        let above = Some(tile_above(block, last.level)).filter(|above| *above != last);
        [above, (length > 0).then_some(last)]
    };
    edge_tiles(later.0).flat_map(of_level).flatten().collect()
}

/// The leaf of `block` in the `history` of block `later`. `None` if the tiles do not lead from there to that root.
#[must_use]
pub fn leaf_in(
    (later, history): (BlockId, Digest),
    block: BlockId,
    tiles: &[(TileId, Arc<Tile>)],
) -> Option<Digest> {
    let find = |id| tiles.iter().find(|(of, _)| *of == id).map(|(_, tile)| Arc::clone(tile));
    let edge = Edge::of(later.0, 0, find).filter(|edge| edge.root() == history)?;
    let levels: Vec<TileId> = edge_tiles(later.0).map(|(last, _)| last).collect();
    let mut hash = None;
    for last in levels.into_iter().rev() {
        let id = tile_above(block, last.level);
        let tile = if id == last {
            Arc::clone(edge.tile(id.level)?)
        } else {
            find(id).filter(|tile| hash.is_some() && tile.root_if_full(id.level) == hash)?
        };
        hash = tile.hashes.get((hashes_at(block.0, id.level) % WIDTH as u64) as usize).copied();
    }
    hash
}

#[cfg(test)]
mod tests {
    use quorate_consensus::core::Record;
    use quorate_crypto::hash::sha256;
    use quorate_ledger::encoding::codec::{Canonical as _, Reader};

    use super::*;

    #[test]
    fn true_tiles_give_the_leaf_and_changed_ones_give_none() {
        let leaf = |id: u64| sha256(&id.to_be_bytes());
        let (mut edge, mut roots, mut all) = (Edge::new(leaf(0), 0), Vec::new(), Vec::new());
        for id in 1..700 {
            roots.push((BlockId(id), edge.root()));
            for record in edge.push(leaf(id), Digest::default()) {
                let Record::Tile { id, bytes } = record else { panic!("no tile") };
                all.push((id, Arc::new(Tile::read(&mut Reader::new(&bytes)).expect("a tile"))));
            }
        }
        let last =
            |(id, _): (TileId, usize)| (id, Arc::clone(edge.tile(id.level).expect("it is there")));
        all.extend(edge_tiles(edge.size()).map(last));
        for (later, block) in [(9, 3), (256, 255), (512, 0), (512, 300), (600, 255), (600, 599)] {
            let (later, block) = (roots[later - 1], BlockId(block));
            let asked = path_tiles(later.0, block);
            let mut tiles = all.clone();
            tiles.retain(|(id, _)| asked.contains(id));
            assert_eq!(leaf_in(later, block, &tiles), Some(leaf(block.0)));
            for at in 0..tiles.len() {
                let mut changed = tiles.clone();
                Arc::make_mut(&mut changed[at].1).hashes[0].0[0] ^= 1;
                assert_eq!(leaf_in(later, block, &changed), None);
            }
        }
    }
}
