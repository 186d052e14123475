//! Reads the keys that a block is going to write before its trxs run, on several threads.
//!
//! Rules, indexes and write records each need what such a key had. Here it is looked up and opened once for all.

use quorate_crypto::hash::Digest;

use super::entry::{Entry, Kind};
use super::hashes::key_hashes;
use super::{Key, MapName, State};
use crate::chain::generation::Generations;
use crate::encoding::limits::{MAX_AHEAD_BYTES, MAX_AHEAD_KEYS, MAX_AHEAD_VALUE};

/// The table has so many slots for each key, so that few keys meet in one.
const SLOTS_PER_KEY: usize = 32;

/// What a state has for one key.
#[derive(Debug)]
pub(crate) struct Found {
    map: MapName,
    key: Key,
    pub(crate) hash: Digest,
    pub(crate) entry: Option<Entry>,
    /// The plaintext of a sealed value, if the caller has asked for it.
    pub(crate) opened: Option<Vec<u8>>,
}

/// A cache of a state's entries. It may lack any key, and a reader then asks the state.
#[derive(Debug, Default)]
pub struct ReadAhead {
    found: Vec<Option<Found>>,
    /// For each slot the index in `found`. Of the keys that meet in a slot only the first is read.
    slots: Vec<u16>,
}

/// FNV-1a. A sender that makes keys meet only loses the cache for them.
fn slot(map: &str, key: &[u8], slots: usize) -> usize {
    let mix = |hash: u64, byte: &u8| (hash ^ u64::from(*byte)).wrapping_mul(0x100_0000_01b3);
    let hash = map.as_bytes().iter().chain(key).fold(0xcbf2_9ce4_8422_2325, mix);
    (hash ^ hash >> 32) as usize % slots
}

/// Leaves out the entries with more than `longest` bytes.
fn read(
    state: &State,
    keys: &dyn Generations,
    wanted: &[(&str, &[u8], bool)],
    longest: usize,
) -> Vec<Option<Found>> {
    let hashes = key_hashes(wanted.iter().map(|(map, key, _)| (*map, *key)));
    let find = |(&(map, key, _), hash): (&(&str, &[u8], bool), Digest)| {
        let entry = state.entry(map, key);
        let is_small = entry.as_ref().is_none_or(|entry| entry.length() <= longest);
        is_small.then(|| Found { map: map.into(), key: key.into(), hash, entry, opened: None })
    };
    let mut found = Vec::from_iter(wanted.iter().zip(hashes).map(find));
    let to_open = found.iter_mut().zip(wanted).filter_map(|(found, (.., opens))| {
        let Found { hash, entry, opened, .. } = found.as_mut().filter(|_| *opens)?;
        Some(((&*hash, entry.as_ref().filter(|entry| entry.kind() == Kind::Sealed)?), opened))
    });
    let (sealed, places): (Vec<_>, Vec<_>) = to_open.unzip();
    for (place, opened) in places.into_iter().zip(Entry::open_each(keys, &sealed)) {
        *place = opened;
    }
    found
}

impl ReadAhead {
    /// Reads keys, each with its map and with whether it opens the value.
    #[must_use]
    pub fn of<'a>(
        state: &State,
        keys: &dyn Generations,
        wanted: impl Iterator<Item = (&'a str, &'a [u8], bool)>,
    ) -> Self {
        let mut wanted = Vec::from_iter(wanted.take(MAX_AHEAD_KEYS));
        let (mut slots, mut next) = (vec![u16::MAX; wanted.len() * SLOTS_PER_KEY], 0..);
        wanted.retain(|(map, key, _)| {
            let at = slot(map, key, slots.len());
            let is_free = slots[at] == u16::MAX;
            if is_free {
                slots[at] = next.next().expect("the keys have a limit");
            }
            is_free
        });
        let longest = (MAX_AHEAD_BYTES / wanted.len().max(1)).min(MAX_AHEAD_VALUE);
        let found = state.workers().map(&wanted, &|part: &[_]| read(state, keys, part, longest));
        Self { found, slots }
    }

    pub(crate) fn get(&self, map: &str, key: &[u8]) -> Option<&Found> {
        let index = self.slots.get(slot(map, key, self.slots.len().max(1)))?;
        self.found.get(usize::from(*index))?.as_ref().filter(|it| it.map == map && *it.key == *key)
    }
}

#[cfg(test)]
mod tests {
    use quorate_crypto::cipher::SymmetricKey;

    use super::*;
    use crate::chain::map_write::Version;
    use crate::encoding::ids::BlockId;
    use crate::state::{Maps as _, StateView};

    #[test]
    fn a_view_finds_the_same_values_and_versions_with_and_without_reading_ahead() {
        let (keys, version) = (SymmetricKey([7; 32]), Version { block: BlockId(3), place: 1 });
        let entry = |kind, length: usize| {
            Entry::new([1; 16], version, [2; 20], kind, vec![b'v'; length].into())
        };
        for (entry, is_read) in [
            (None, true),
            (Some(entry(Kind::Tombstone, 0)), true),
            (Some(entry(Kind::Plain, 2000)), true),
            (Some(entry(Kind::Plain, MAX_AHEAD_VALUE)), false),
        ] {
            let mut state = State::new();
            state.set_entry("public:m", b"k", entry);
            let ahead =
                ReadAhead::of(&state, &keys, std::iter::once(("public:m", &b"k"[..], true)));
            assert_eq!(ahead.get("public:m", b"k").is_some(), is_read);
            let plain = StateView::opening(&state, &keys);
            let mut view = plain.clone().with_ahead(&ahead);
            assert_eq!(view.compared("public:m", b"k"), plain.compared("public:m", b"k"));
            assert_eq!(view.version("public:m", b"k"), plain.version("public:m", b"k"));
            view.delete("public:m", b"k").expect("the key is short");
            assert_eq!(view.version("public:m", b"k"), None);
        }
    }
}
