use proptest::prelude::*;

use super::*;
use crate::state::legacy::{PathEnd, StatePath};

/// The root by the definition, without any stored node.
fn defined_root(state: &State) -> Digest {
    let leaves_of = |map| state.iter(map).map(move |(key, value)| Leaf::of(map, &key, &value));
    let mut leaves: Vec<_> = state.maps().flat_map(leaves_of).collect();
    leaves.sort_by_key(|leaf| leaf.key);
    hash_of(&leaves, 0)
}

/// Writes each number below `count` as its own value.
fn numbers(count: u32) -> WriteSet {
    let mut writes = WriteSet::new();
    for number in (0..count).map(u32::to_be_bytes) {
        writes.put("m", number, number).unwrap();
    }
    writes
}

/// The expected root is what the crate `jmt` computes with SHA-256.
#[test]
fn the_root_is_that_of_jmt() {
    let empty = StateTree::of(&State::new());
    assert_eq!(&empty.root().0, b"SPARSE_MERKLE_PLACEHOLDER_HASH__");
    let root = "d562681224293e6bf821ac468d1a161795a5238aa15c5215b8c910de93be0307";
    assert_eq!(empty.after(&numbers(1000)).root().to_string(), root);
}

#[test]
fn a_write_copies_only_the_nodes_above_its_key() {
    fn copied(old: &Subtree, new: &Subtree) -> usize {
        match (&old.content, &new.content) {
            (Content::Halves(_, old), Content::Halves(_, new)) if !Arc::ptr_eq(old, new) => {
                1 + copied(&old[0], &new[0]) + copied(&old[1], &new[1])
            }
            _ => 0,
        }
    }
    let tree = StateTree::of(&State::new()).after(&numbers(4096));
    assert_eq!(copied(&tree.top, &tree.after(&WriteSet::new()).top), 0);
    assert!((8..14).contains(&copied(&tree.top, &tree.after(&numbers(1)).top)));
}

#[test]
fn keys_that_differ_only_in_their_last_bits_have_paths_and_leave_nothing_behind() {
    let own = Leaf::of("m", b"k", b"v");
    let near = |bits: u8| {
        let mut key = own.key;
        key.0[31] ^= bits;
        key
    };
    let puts = (0..9).map(|bits| (near(bits), Some(own.value))).collect();
    let tree = StateTree::of(&State::new()).changed(Workers::default(), puts);
    let mut siblings = Vec::new();
    let leaf = tree.top.walk(&tree, &own.key, &mut siblings);
    siblings.reverse();
    assert_eq!((leaf, siblings.len()), (Some(own), 256));
    let mut path = StatePath { end: PathEnd::Value(Arc::from(*b"v")), siblings };
    assert_eq!(path.root("m", b"k"), Some(tree.root()));
    path.siblings.push(EMPTY);
    assert_eq!(path.root("m", b"k"), None);
    let tree = tree.changed(Workers::default(), (1..9).map(|bits| (near(bits), None)).collect());
    assert_eq!(tree.root(), own.hash());
    assert!(matches!(&tree.top.content, Content::Leaves(leaves) if **leaves == [own]));
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(48))]

    #[test]
    fn roots_and_paths_depend_on_the_entries_alone(
        blocks in prop::collection::vec(
            prop::collection::vec((0..2_usize, 0..12_usize, prop::option::of(0..3_usize)), 0..30),
            1..8,
        ),
    ) {
        // Names and keys that are equal when joined, and empty keys and values.
        let (maps, text) = (["a", "aa"], [b'a'; 12]);
        let mut state = State::new();
        let mut tree = StateTree::of(&state);
        for block in blocks {
            let mut writes = WriteSet::new();
            for (map, key, value) in block {
                match value {
                    Some(value) => writes.put(maps[map], &text[..key], &text[..value]).unwrap(),
                    None => writes.delete(maps[map], &text[..key]).unwrap(),
                }
            }
            state.apply(&writes);
            tree = tree.after(&writes);
            let root = defined_root(&state);
            prop_assert_eq!((tree.root(), StateTree::of(&state).root()), (root, root));
            for (map, key) in (0..24).map(|n| (maps[n % 2], &text[..n / 2])) {
                prop_assert_eq!(tree.path(&state, map, key).root(map, key), Some(root));
            }
        }
    }
}
