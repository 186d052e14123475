//! Tiles give the paths of the plain tree, and nobody can change one.

use std::sync::Arc;

use quorate_consensus::core::Durable as _;
use quorate_crypto::hash::sha256;
use quorate_ledger::chain::history::{History, Subtrees as _};

use super::*;
use crate::testing::MemoryJournal;

/// A ledger whose blocks after `origin` have format 5.
fn ledger(size: u64, origin: u64) -> (Edge, MemoryJournal, History) {
    let made_up = |id: u64| sha256(&id.to_be_bytes());
    let (mut edge, mut journal) = (Edge::new(made_up(0), 0), MemoryJournal::default());
    let mut hashes = vec![made_up(0)];
    for id in 1..size {
        let (hash, digest) = match made_up(id) {
            digest if id > origin => (block_hash(BlockId(id), &edge.root(), &digest), digest),
            hash => (hash, Digest::default()),
        };
        journal.append(&edge.push(hash, digest)).expect("there is room");
        hashes.push(hash);
    }
    (edge, journal, hashes.into_iter().collect())
}

#[test]
fn three_levels_of_tiles_give_the_paths_of_the_plain_tree() {
    let size = 65_536 + 256 + 3;
    let (edge, journal, plain) = ledger(size, size);
    let tree = Tree::new(&edge, &journal);
    assert_eq!(Edge::from_bytes(&edge.to_bytes()).as_ref(), Ok(&edge));
    let sizes = [1, 2, 255, 256, 257, 700, 65_535, 65_536, 65_537, 65_792, size];
    for (place, &new) in sizes.iter().enumerate() {
        assert_eq!(tree.edge_at(new).map(|edge| edge.root()), plain.root_at(new), "{new}");
        for &old in &sizes[..place] {
            assert_eq!(tree.path(old, new), Some(plain.path(old, new).expect("a path")));
            assert_eq!(tree.consistency(old, new), plain.consistency(old, new));
        }
    }
    assert_eq!((tree.leaf(BlockId(size)), tree.edge_at(size + 1)), (None, None));
    assert_eq!(tree.tile(TileId { level: u8::MAX, index: 0 }), None);
}

#[test]
fn a_changed_tile_counts_neither_from_the_disk_nor_from_a_peer() {
    let origin = BlockId(300);
    let (edge, mut journal, _) = ledger(600, origin.0);
    let id = TileId { level: 0, index: 1 };
    let tree = Tree::new(&edge, &journal);
    let good = tree.tile(id).expect("a full tile");
    assert!(tree.accepts(id, &good, origin));
    assert!(!tree.accepts(TileId { index: 0, ..id }, &good, origin));
    // The first is a block before the upgrade, which has no digest.
    for at in [3, 200] {
        let mut other = Tile::clone(&good);
        other.digests[at].0[0] ^= 1;
        assert!(!tree.accepts(id, &other, origin));
    }
    let mut other = Tile::clone(&good);
    other.hashes[3].0[0] ^= 1;
    assert!(!tree.accepts(id, &other, origin) && !tree.accepts(id, &good.prefix(255), origin));
    journal.append(&[other.record(id)]).expect("there is room");
    let tree = Tree::new(&edge, &journal);
    assert_eq!((tree.leaf(BlockId(259)), tree.path(400, 600)), (None, None));
    assert!(tree.leaf(BlockId(255)).is_some());
}

#[test]
fn an_edge_of_a_peer_must_give_the_history_of_the_header() {
    let (edge, journal, plain) = ledger(600, 0);
    let tree = Tree::new(&edge, &journal);
    for size in [5, 256, 300, 599] {
        let header = (BlockId(size), plain.root_at(size).expect("a root"));
        let checked = |tiles: &[_]| Edge::checked(header, (BlockId(0), 0), tiles);
        let tiles = edge_tiles(size).filter(|(_, length)| *length > 0);
        let tiles: Vec<_> = tiles.map(|(id, _)| (id, tree.tile(id).expect("a tile"))).collect();
        assert_eq!(checked(&tiles), Some(tree.edge_at(size).expect("an edge")));
        assert_eq!(checked(&tiles[1..]), None);
        for at in 0..tiles.len() {
            let mut other = tiles.clone();
            Arc::make_mut(&mut other[at].1).hashes[0].0[0] ^= 1;
            assert_eq!(checked(&other), None);
        }
        let mut other = tiles;
        if let Some(digest) = Arc::make_mut(&mut other[0].1).digests.get_mut(1) {
            digest.0[0] ^= 1;
            assert_eq!(checked(&other), None);
        }
    }
}
