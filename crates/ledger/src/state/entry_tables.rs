//! The [entries](super::entry) of a state of format 5. Readers of its maps get their values from them.

use super::entry::Entry;
use super::merged::Merged;
use super::records::RecordedWrite;
use super::tables::Row as _;
use super::{Key, State, base_of};

impl State {
    /// Whether a block of format 5 has made it. It then has an entry for each value.
    #[must_use]
    pub fn has_entries(&self) -> bool {
        !(self.entries.is_empty() && self.tombstones.is_empty())
    }

    /// The entry of a key, which may be a tombstone.
    #[must_use]
    pub fn entry(&self, map: &str, key: &[u8]) -> Option<Entry> {
        let tables = [&self.entries, &self.tombstones];
        tables.iter().find_map(|tables| tables.read(self.base(), (map, key), Entry::clone))
    }

    /// The entries of a map from key `from` on, in key order, also the tombstones.
    pub fn entries_from<'a>(
        &'a self,
        map: &str,
        from: &[u8],
    ) -> impl Iterator<Item = (Key, Entry)> + use<'a> {
        let range = |tables: &'a super::Tables<Entry>| tables.range(self.base(), map, from);
        Merged::new(range(&self.entries), range(&self.tombstones))
    }

    /// The tombstones from this map and key on, in the order of both.
    pub(crate) fn tombstones_from<'a>(
        &'a self,
        (first, key): (&'a str, &'a [u8]),
    ) -> impl Iterator<Item = (&'a str, Key, Entry)> {
        self.tombstones.names().skip_while(move |map| *map < first).flat_map(move |map| {
            let rows =
                self.tombstones.range(self.base(), map, if map == first { key } else { &[] });
            rows.map(move |(key, entry)| (map, key, entry))
        })
    }

    /// The maps that have an entry, in order.
    pub(super) fn entered_maps(&self) -> Vec<&str> {
        let mut names = Vec::from_iter(self.entries.names().chain(self.tombstones.names()));
        names.sort_unstable();
        names.dedup();
        names
    }

    /// All entries with map and key, also the tombstones.
    pub fn all_entries(&self) -> impl Iterator<Item = (&str, Key, Entry)> {
        self.entered_maps().into_iter().flat_map(move |map| {
            self.entries_from(map, &[]).map(move |(key, entry)| (map, key, entry))
        })
    }

    /// Sets or removes the entry of a key. Returns the one that it had.
    pub(crate) fn set_entry(
        &mut self,
        map: &str,
        key: &[u8],
        entry: Option<Entry>,
    ) -> Option<Entry> {
        let removal = self.count_change(key, entry.as_ref());
        let (base, name) = (base_of(&self.keeping), (map, key));
        let (own, other) = match entry.as_ref().and_then(Entry::stored) {
            Some(_) => (&mut self.entries, &mut self.tombstones),
            None => (&mut self.tombstones, &mut self.entries),
        };
        let before = match entry {
            Some(entry) => own.insert(base, name, (entry, self.version)),
            None => own.remove(base, name, removal),
        };
        let before = before.or_else(|| other.remove(base, name, removal));
        self.size -= before.as_ref().map_or(0, |entry| entry.size(key));
        before
    }

    /// Applies a write. Returns the entry that its key had.
    pub(super) fn enter(&mut self, write: &RecordedWrite) -> Option<Entry> {
        let shown = &write.shown;
        self.set_entry(&shown.map, &shown.key, write.stays().then(|| shown.entry.clone()))
    }
}
