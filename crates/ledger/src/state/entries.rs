//! The [entries](super::entry) of a state of format 5. They share their values with the maps that readers see.

use std::ops::Bound;

use super::entry::Entry;
use super::records::RecordedWrite;
use super::{Key, MAX_ENTRIES, MAX_KEY, State, read_name, require_ascending, size_of};
use crate::codec::{CodecError, Reader, Writer};

/// Bytes that an entry counts beside its key and value: about what it takes in memory.
const OVERHEAD: usize = 128;

impl State {
    /// Whether a block of format 5 has made it. It then has an entry for each value.
    #[must_use]
    pub fn has_entries(&self) -> bool {
        !self.entries.is_empty()
    }

    /// The entry of a key, which may be a tombstone.
    #[must_use]
    pub fn entry(&self, map: &str, key: &[u8]) -> Option<&Entry> {
        self.entries.get(map)?.get(key)
    }

    /// The entries of a map from key `from` on, in key order, also the tombstones.
    pub fn entries_from<'a>(
        &'a self,
        map: &str,
        from: &[u8],
    ) -> impl Iterator<Item = (&'a [u8], &'a Entry)> + use<'a> {
        let range = (Bound::Included(from), Bound::Unbounded);
        let entries = self.entries.get(map).map(|entries| entries.range::<_, [u8]>(range));
        entries.into_iter().flatten().map(|(key, entry)| (&**key, entry))
    }

    /// All entries with map and key, also the tombstones.
    pub fn all_entries(&self) -> impl Iterator<Item = (&str, &[u8], &Entry)> {
        self.entries.iter().flat_map(|(map, entries)| {
            entries.iter().map(move |(key, entry)| (map.as_str(), &**key, entry))
        })
    }

    /// Adds the entry and the value of a key that has neither.
    pub(super) fn add_entry(&mut self, map: &str, key: &[u8], entry: Entry) {
        if let Some(value) = entry.stored() {
            self.size += size_of(key, value);
            self.maps.entry(map.into()).or_default().insert(key.into(), value.clone());
        }
        self.put_entry(map, key, entry);
    }

    fn put_entry(&mut self, map: &str, key: &[u8], entry: Entry) {
        if self.entries.entry(map.into()).or_default().insert(Key::from(key), entry).is_none() {
            self.size += (key.len() + OVERHEAD) as u64;
        }
    }

    /// Applies a write to the entries. The caller applies it to the values.
    pub(super) fn enter(&mut self, write: &RecordedWrite) {
        let (map, key) = (write.shown.map.as_str(), write.shown.key.as_slice());
        if write.stays() {
            self.put_entry(map, key, write.shown.entry.clone());
        } else if let Some(entries) = self.entries.get_mut(map) {
            self.size -= entries.remove(key).map_or(0, |_| (key.len() + OVERHEAD) as u64);
            if entries.is_empty() {
                self.entries.remove(map);
            }
        }
    }

    pub(super) fn write_entries(&self, writer: &mut Writer) {
        writer.count(self.entries.len());
        for (map, entries) in &self.entries {
            writer.bytes(map.as_bytes());
            writer.count(entries.len());
            for (key, entry) in entries {
                writer.bytes(key);
                entry.write_bytes(writer);
            }
        }
    }

    pub(super) fn read_entries(reader: &mut Reader<'_>) -> Result<Self, CodecError> {
        let mut state = Self::new();
        for _ in 0..reader.count("maps", MAX_ENTRIES)? {
            let map = read_name(reader)?;
            require_ascending("map order", state.entries.keys().next_back(), &map)?;
            let mut last = None;
            for _ in 0..reader.count("entries", MAX_ENTRIES)? {
                let key = reader.bytes("key", MAX_KEY)?;
                require_ascending("key order", last.replace(key).as_ref(), &key)?;
                state.add_entry(&map, key, Entry::read_bytes(reader)?);
            }
            last.ok_or(CodecError::Invalid("empty map"))?;
        }
        Ok(state)
    }
}
