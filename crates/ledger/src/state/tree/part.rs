//! Cuts the parts that proofs show out of the tree.

use quorate_crypto::hash::Digest;

use super::{Content, StateTree, Subtree, hash_of, split};
use crate::state::State;
use crate::state::entry::{Discloser, MAPS};
use crate::state::hashes::{EMPTY, Leaf, key_hash, turns_right};
use crate::state::part::StatePart;

/// A key that a part proves: its hash, the map and the key.
type Wanted<'a> = (Digest, &'a str, &'a [u8]);

/// Makes the leaf of a wanted key.
type Show<'a> = &'a dyn Fn(&str, &[u8]) -> Option<StatePart>;

impl StateTree {
    /// The least part that proves the values of these keys, or that they have none. `state` must be the state of this
    /// tree, and of format 5.
    #[must_use]
    pub fn part<'a>(
        &self,
        state: &State,
        keys: impl IntoIterator<Item = (&'a str, &'a [u8])>,
        discloser: &Discloser,
    ) -> StatePart {
        let mut wanted: Vec<Wanted<'_>> =
            keys.into_iter().map(|(map, key)| (key_hash(map, key), map, key)).collect();
        wanted.sort_unstable();
        let show = |map: &str, key: &[u8]| {
            Some(StatePart::Shown(Box::new(discloser.show(map, key, &state.entry(map, key)?))))
        };
        self.top.part(self, &wanted, 0, &show)
    }

    /// The part that proves all values of a map, and that none is missing.
    #[must_use]
    pub fn whole_map(&self, state: &State, map: &str, discloser: &Discloser) -> StatePart {
        let keys = Vec::from_iter(state.iter(map).map(|(key, _)| key));
        let keys = keys.iter().map(|key| (map, &**key));
        self.part(state, keys.chain([(MAPS, map.as_bytes())]), discloser)
    }
}

impl Subtree {
    fn part(
        &self,
        tree: &StateTree,
        wanted: &[Wanted<'_>],
        depth: usize,
        show: Show<'_>,
    ) -> StatePart {
        match &self.content {
            _ if wanted.is_empty() => hidden(self.hash),
            Content::Leaves(leaves) => part_of(leaves, wanted, depth, show),
            Content::Stored(_) => {
                tree.open(self, &wanted[0].0, depth).part(tree, wanted, depth, show)
            }
            Content::Halves(_, halves) => {
                join(wanted, depth, |side, wanted| halves[side].part(tree, wanted, depth + 1, show))
            }
        }
    }
}

fn part_of(leaves: &[Leaf], wanted: &[Wanted<'_>], depth: usize, show: Show<'_>) -> StatePart {
    match leaves {
        _ if wanted.is_empty() => hidden(hash_of(leaves, depth)),
        [] => StatePart::Empty,
        [leaf] => {
            let own = wanted.iter().find(|(hash, ..)| *hash == leaf.key);
            let shown = own.and_then(|(_, map, key)| show(map, key));
            shown.unwrap_or_else(|| StatePart::Leaf(Box::new(*leaf)))
        }
        _ => {
            let halves = split(leaves, depth);
            join(wanted, depth, |side, wanted| part_of(halves[side], wanted, depth + 1, show))
        }
    }
}

fn hidden(hash: Digest) -> StatePart {
    if hash == EMPTY { StatePart::Empty } else { StatePart::Hash(hash) }
}

/// Gives each half the keys that lead into it.
fn join(
    wanted: &[Wanted<'_>],
    depth: usize,
    half: impl Fn(usize, &[Wanted<'_>]) -> StatePart,
) -> StatePart {
    let (left, right) =
        wanted.split_at(wanted.partition_point(|(hash, ..)| !turns_right(hash, depth)));
    StatePart::Halves(Box::new([half(0, left), half(1, right)]))
}
