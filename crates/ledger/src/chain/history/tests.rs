use proptest::prelude::*;

use super::*;
use crate::encoding::merkle::MerkleTree;
use crate::encoding::test_support::check_codec;

fn hashes(count: u64) -> Vec<Digest> {
    (0..count).map(|block| sha256(&block.to_be_bytes())).collect()
}

fn root(hashes: &[Digest]) -> Digest {
    MerkleTree::from_leaves(hashes).root()
}

/// The recursive definition of a consistency proof in RFC 6962, section 2.1.2.
fn defined_proof(old: usize, hashes: &[Digest], is_whole: bool) -> Vec<Digest> {
    if old == hashes.len() {
        return if is_whole { Vec::new() } else { vec![root(hashes)] };
    }
    let (left, right) = hashes.split_at(hashes.len().next_power_of_two() / 2);
    match old <= left.len() {
        true => [defined_proof(old, left, is_whole), vec![root(right)]].concat(),
        false => [defined_proof(old - left.len(), right, false), vec![root(left)]].concat(),
    }
}

/// The path with one hash changed, missing or added.
fn forgeries(path: &[Digest]) -> impl Iterator<Item = Vec<Digest>> {
    let changed =
        (0..path.len()).map(|at| [&path[..at], &[sha256(b"x")], &path[at + 1..]].concat());
    let missing = (0..path.len()).map(|at| [&path[..at], &path[at + 1..]].concat());
    changed.chain(missing).chain([[path, &[sha256(b"x")]].concat()])
}

#[test]
fn all_roots_and_paths_at_all_earlier_sizes_are_those_of_the_rfc() {
    let all = hashes(35);
    let history: History = all.iter().copied().collect();
    let roots: Vec<_> = (0..=all.len()).map(|size| root(&all[..size])).collect();
    for (size, new) in (0..).zip(&roots) {
        let blocks = &all[..size as usize];
        let (frontier, tree) =
            (Frontier::from_iter(blocks.to_vec()), MerkleTree::from_leaves(blocks));
        assert_eq!((frontier.root(), history.root_at(size)), (*new, Some(*new)));
        assert_eq!(history.frontier_at(size), Some(frontier));
        for (index, hash) in (0..).zip(blocks) {
            let (path, old) = (history.path(index, size).unwrap(), &roots[index as usize]);
            assert_eq!(Some(&path), tree.proof(index as usize).as_ref());
            assert_eq!(root_from(hash, index, size, &path), Some(*new));
            assert_eq!(root_before(index, size, &path), Some(*old));
            let proof = history.consistency(index, size).unwrap();
            assert!(index == 0 || proof == defined_proof(index as usize, blocks, true));
            assert!(is_consistent((index, old), (size, new), &proof));
        }
        assert_eq!(history.path(size, size), None);
        assert!(is_consistent((size, new), (size, new), &history.consistency(size, size).unwrap()));
    }
    assert_eq!((history.root_at(36), history.path(0, 36)), (None, None));
    assert_eq!((history.consistency(1, 36), history.consistency(3, 2)), (None, None));
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(64))]

    #[test]
    fn a_changed_path_proves_nothing((size, index) in (2..200u64).prop_flat_map(|size| (Just(size), 1..size))) {
        let mut all = hashes(size);
        let history: History = all.iter().copied().collect();
        let (hash, new, old) = (all[index as usize], history.root(), history.root_at(index).unwrap());
        let (path, proof) = (history.path(index, size).unwrap(), history.consistency(index, size).unwrap());
        for forged in forgeries(&path) {
            prop_assert_ne!(root_from(&hash, index, size, &forged), Some(new));
        }
        for forged in forgeries(&proof) {
            prop_assert!(!is_consistent((index, &old), (size, &new), &forged));
        }
        prop_assert!(!is_consistent((size, &new), (index, &old), &proof));
        // A later committee keeps block `index`, and replaces one before it.
        all[index as usize / 2] = sha256(b"other");
        let fork: History = all.into_iter().collect();
        prop_assert_ne!(root_before(index, size, &fork.path(index, size).unwrap()), Some(old));
        prop_assert!(!is_consistent((index, &old), (size, &fork.root()), &fork.consistency(index, size).unwrap()));
    }

    #[test]
    fn any_numbers_get_an_answer(index: u64, size: u64, length in 0..70u64) {
        let (path, hash) = (hashes(length), Digest::default());
        for (index, size) in [(index, size), (index, u64::MAX), (index, 0)] {
            prop_assert_ne!(root_from(&hash, index, size, &path), Some(hash));
            prop_assert_ne!(root_before(index, size, &path), Some(hash));
            prop_assert!(!is_consistent((index, &hash), (size, &hash), &path));
        }
    }
}

#[test]
fn a_frontier_has_a_root_for_each_set_bit_of_its_size() {
    let frontier = Frontier::from_iter(hashes(11));
    check_codec(&frontier);
    assert_eq!(Frontier::new(12, frontier.roots().to_vec()), None);
    let history = History::from_iter(hashes(11));
    for (level, index) in [(3, 0), (1, 4), (0, 10)] {
        assert_eq!(frontier.subtree(level, index), history.subtree(level, index));
    }
    assert_eq!(
        [frontier.subtree(2, 1), frontier.subtree(0, 9), frontier.subtree(64, 0)],
        [None; 3]
    );
}

#[test]
fn an_upgrade_blanks_neither_block_0_nor_its_own() {
    let blanked =
        |up_to| (0..8).filter(move |block| is_blanked(BlockId(*block), up_to, BlockId(5)));
    assert_eq!(blanked(0).count(), 0);
    assert!(blanked(2).eq([1, 2]) && blanked(u64::MAX).eq([1, 2, 3, 4]));
}
