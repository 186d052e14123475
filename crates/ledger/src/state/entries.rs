//! The [entries](super::entry) of a state of format 5. Readers of its maps get their values from them.

use std::collections::BTreeMap;
use std::ops::Bound;

use super::entry::Entry;
use super::records::RecordedWrite;
use super::{Key, MapName, State, size_of};

/// Bytes that an entry counts beside its key and value. Members store their states by that count.
const OVERHEAD: usize = 128;

/// Entries by map and key. It never holds an empty map.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub(super) struct EntryMaps(pub(super) BTreeMap<MapName, imbl::OrdMap<Key, Entry>>);

impl EntryMaps {
    pub(super) fn get(&self, map: &str, key: &[u8]) -> Option<&Entry> {
        self.0.get(map)?.get(key)
    }

    pub(super) fn len(&self, map: &str) -> usize {
        self.0.get(map).map_or(0, imbl::OrdMap::len)
    }

    /// The entries of a map from key `from` on, in key order.
    pub(super) fn range<'a>(
        &'a self,
        map: &str,
        from: &[u8],
    ) -> impl DoubleEndedIterator<Item = (&'a [u8], &'a Entry)> + use<'a> {
        let range = (Bound::Included(from), Bound::Unbounded);
        let entries = self.0.get(map).map(|entries| entries.range::<_, [u8]>(range));
        entries.into_iter().flatten().map(|(key, entry)| (&**key, entry))
    }

    fn insert(&mut self, map: &str, key: &[u8], entry: Entry) -> Option<Entry> {
        match self.0.get_mut(map) {
            Some(entries) => entries.insert(key.into(), entry),
            None => self.0.entry(map.into()).or_default().insert(key.into(), entry),
        }
    }

    fn remove(&mut self, map: &str, key: &[u8]) -> Option<Entry> {
        // A removal copies the nodes on its way, also if it finds nothing.
        let entries = self.0.get_mut(map).filter(|entries| entries.contains_key(key))?;
        let removed = entries.remove(key);
        if entries.is_empty() {
            self.0.remove(map);
        }
        removed
    }
}

impl State {
    /// Whether a block of format 5 has made it. It then has an entry for each value.
    #[must_use]
    pub fn has_entries(&self) -> bool {
        !(self.entries.0.is_empty() && self.tombstones.0.is_empty())
    }

    /// The entry of a key, which may be a tombstone.
    #[must_use]
    pub fn entry(&self, map: &str, key: &[u8]) -> Option<&Entry> {
        self.entries.get(map, key).or_else(|| self.tombstones.get(map, key))
    }

    /// The entries of a map from key `from` on, in key order, also the tombstones.
    pub fn entries_from<'a>(
        &'a self,
        map: &str,
        from: &[u8],
    ) -> impl Iterator<Item = (&'a [u8], &'a Entry)> + use<'a> {
        let mut values = self.entries.range(map, from).peekable();
        let mut tombstones = self.tombstones.range(map, from).peekable();
        std::iter::from_fn(move || {
            let next = values.peek().map(|(key, _)| *key);
            tombstones
                .next_if(|(key, _)| next.is_none_or(|next| *key < next))
                .or_else(|| values.next())
        })
    }

    /// The maps that have an entry, in order.
    pub(super) fn entered_maps(&self) -> Vec<&str> {
        let names = self.entries.0.keys().chain(self.tombstones.0.keys());
        let mut names: Vec<&str> = names.map(MapName::as_str).collect();
        names.sort_unstable();
        names.dedup();
        names
    }

    /// All entries with map and key, also the tombstones.
    pub fn all_entries(&self) -> impl Iterator<Item = (&str, &[u8], &Entry)> {
        self.entered_maps().into_iter().flat_map(move |map| {
            self.entries_from(map, &[]).map(move |(key, entry)| (map, key, entry))
        })
    }

    /// Sets or removes the entry of a key. Returns the one that it had.
    pub(super) fn set_entry(
        &mut self,
        map: &str,
        key: &[u8],
        entry: Option<Entry>,
    ) -> Option<Entry> {
        let size = |entry: &Entry| {
            (key.len() + OVERHEAD) as u64 + entry.stored().map_or(0, |value| size_of(key, value))
        };
        self.size += entry.as_ref().map_or(0, size);
        self.rows += u64::from(entry.is_some());
        let (own, other) = match entry.as_ref().and_then(Entry::stored) {
            Some(_) => (&mut self.entries, &mut self.tombstones),
            None => (&mut self.tombstones, &mut self.entries),
        };
        let before = match entry {
            Some(entry) => own.insert(map, key, entry),
            None => own.remove(map, key),
        };
        let before = before.or_else(|| other.remove(map, key));
        self.size -= before.as_ref().map_or(0, size);
        self.rows -= u64::from(before.is_some());
        before
    }

    /// Applies a write. Returns the entry that its key had.
    pub(super) fn enter(&mut self, write: &RecordedWrite) -> Option<Entry> {
        let shown = &write.shown;
        self.set_entry(&shown.map, &shown.key, write.stays().then(|| shown.entry.clone()))
    }
}
