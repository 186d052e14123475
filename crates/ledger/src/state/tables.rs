//! Rows by map and key: those in memory, over those in a file.

use std::borrow::{Borrow, Cow};
use std::collections::BTreeMap;
use std::fmt::Debug;
use std::ops::{Bound, Deref};
use std::sync::Arc;

use imbl::OrdMap;
use smallvec::SmallVec;

use super::entry::Entry;
use super::file::{Committed, Put, Section};
use super::merged::Merged;
use super::{Key, MapName, SYSTEM, Value, read_name, size_of};
use crate::encoding::codec::{CodecError, Reader, Writer};

/// What a row takes in memory beyond what it counts, in bytes: its share of the nodes of its map and of the tree.
const ROW_MEMORY: u64 = 160;
/// Bytes that an entry counts beside its key and value. Members store their states by that count.
const ENTRY_OVERHEAD: usize = 128;
/// A start loads the system maps with at most this many rows, because each trx reads them.
const PRELOADED_ROWS: usize = 1024;

/// The file under the rows in memory, if there is one.
pub(super) type Base<'a> = Option<&'a Arc<dyn Committed>>;

/// A key behind a prefix. A search would miss the cache at each step if most of these had memory of their own.
pub(super) type Prefixed = SmallVec<u8, 56>;

/// What a map has for a key.
pub(super) trait Row: Clone {
    /// How its table holds a key.
    type Key: Borrow<[u8]> + Deref<Target = [u8]> + for<'a> From<&'a [u8]> + Ord + Clone + Debug;

    /// What it adds to [`State::size`](super::State::size).
    fn size(&self, key: &[u8]) -> u64;
    fn to_stored(&self) -> Cow<'_, [u8]>;
    fn from_stored(bytes: Value) -> Option<Self>;

    /// Allocators round a value up by an eighth.
    fn memory(&self, key: &[u8]) -> u64 {
        self.size(key) * 9 / 8 + ROW_MEMORY
    }
}

impl Row for Value {
    type Key = Key;

    fn size(&self, key: &[u8]) -> u64 {
        size_of(key, self)
    }

    fn to_stored(&self) -> Cow<'_, [u8]> {
        Cow::Borrowed(self)
    }

    fn from_stored(bytes: Value) -> Option<Self> {
        Some(bytes)
    }
}

impl Row for Entry {
    type Key = Key;

    fn size(&self, key: &[u8]) -> u64 {
        (key.len() + ENTRY_OVERHEAD) as u64 + self.stored().map_or(0, |value| size_of(key, value))
    }

    fn to_stored(&self) -> Cow<'_, [u8]> {
        Cow::Owned(self.encode())
    }

    fn from_stored(bytes: Value) -> Option<Self> {
        Self::decode(&bytes).ok()
    }
}

fn decode<T: Row>(base: &dyn Committed, bytes: Value) -> T {
    T::from_stored(bytes).unwrap_or_else(|| base.refute("a row does not decode"))
}

#[derive(Clone, Debug)]
struct Table<T: Row> {
    /// Each row has the version of the state that has written it. Copies share what they have in common.
    held: OrdMap<T::Key, (T, u64)>,
    len: usize,
    memory: u64,
}

impl<T: Row> Table<T> {
    /// The file is not asked about such a map.
    fn is_all_held(&self) -> bool {
        self.held.len() == self.len
    }
}

/// The maps of one [`Section`]. None of them is empty.
#[derive(Clone, Debug)]
pub(super) struct Tables<T: Row> {
    section: Section,
    /// Each proof holds a copy of the state, so copies share the list until one changes.
    maps: Arc<BTreeMap<MapName, Table<T>>>,
    /// The file's keys of removed rows, with the version that has removed each. A row in memory overrules this.
    removed: OrdMap<Prefixed, u64>,
    memory: u64,
}

fn file_key(section: Section, map: &str, key: &[u8]) -> Prefixed {
    let length = u16::try_from(map.len()).expect("the names of maps have a limit");
    let mut all = SmallVec::from([section as u8]);
    for part in [&length.to_be_bytes(), map.as_bytes(), &[0], key] {
        all.extend(part);
    }
    all
}

impl<T: Row> Tables<T> {
    pub(super) fn new(section: Section) -> Self {
        Self { section, maps: Arc::default(), removed: OrdMap::new(), memory: 0 }
    }

    pub(super) fn is_empty(&self) -> bool {
        self.maps.is_empty()
    }

    pub(super) fn names(&self) -> impl Iterator<Item = &str> {
        self.maps.keys().map(MapName::as_str)
    }

    pub(super) fn len(&self, map: &str) -> usize {
        self.maps.get(map).map_or(0, |table| table.len)
    }

    /// An estimate of the bytes of memory that the rows take.
    pub(super) fn memory(&self) -> u64 {
        self.memory + self.removed.len() as u64 * ROW_MEMORY
    }

    /// Gives `read` the row of a key.
    pub(super) fn read<R>(
        &self,
        base: Base<'_>,
        (map, key): (&str, &[u8]),
        read: impl FnOnce(&T) -> R,
    ) -> Option<R> {
        let table = self.maps.get(map)?;
        match table.held.get(key) {
            Some((row, _)) => Some(read(row)),
            None if table.is_all_held() => None,
            None => self.stored(base, map, key).as_ref().map(read),
        }
    }

    fn stored(&self, base: Base<'_>, map: &str, key: &[u8]) -> Option<T> {
        let key = file_key(self.section, map, key);
        let base = base.filter(|_| !self.removed.contains_key(&key[..]))?;
        Some(decode(&**base, base.get(&key)?))
    }

    /// The rows of a map from key `from` on, in key order.
    pub(super) fn range<'a>(
        &'a self,
        base: Base<'a>,
        map: &str,
        from: &[u8],
    ) -> impl DoubleEndedIterator<Item = (Key, T)> + use<'a, T> {
        self.between(base, map, from, None)
    }

    /// As [`Self::range`], but only the rows before key `to`. Both ends are found by a search.
    pub(super) fn between<'a>(
        &'a self,
        base: Base<'a>,
        map: &str,
        from: &[u8],
        to: Option<&[u8]>,
    ) -> impl DoubleEndedIterator<Item = (Key, T)> + use<'a, T> {
        let table = self.maps.get(map).filter(|_| to.is_none_or(|to| from < to));
        let bounds = (Bound::Included(from), to.map_or(Bound::Unbounded, Bound::Excluded));
        let held = table.map(|table| table.held.range::<_, [u8]>(bounds)).into_iter().flatten();
        let stored = base.filter(|_| table.is_some_and(|it| !it.is_all_held())).map(|base| {
            let mut end = file_key(self.section, map, &[]);
            let prefix = end.len();
            match to {
                Some(to) => end.extend(to),
                None => end[prefix - 1] = 1,
            }
            let rows = base.range(&file_key(self.section, map, from), &end);
            rows.filter(|(key, _)| !self.removed.contains_key(&key[..]))
                .map(move |(key, bytes)| (Key::from(&key[prefix..]), decode(&**base, bytes)))
        });
        let held = held.map(|(key, (row, _))| (Key::from(&**key), row.clone()));
        Merged::new(held, stored.into_iter().flatten())
    }

    /// Returns the row that the key had.
    pub(super) fn insert(
        &mut self,
        base: Base<'_>,
        (map, key): (&str, &[u8]),
        (row, version): (T, u64),
    ) -> Option<T> {
        let is_missed = |table: &Table<T>| !table.is_all_held() && !table.held.contains_key(key);
        let missed = base.is_some() && self.maps.get(map).is_some_and(is_missed);
        let stored = if missed { self.stored(base, map, key) } else { None };
        let maps = Arc::make_mut(&mut self.maps);
        let table = match maps.get_mut(map) {
            Some(table) => table,
            None => {
                let empty = Table { held: OrdMap::new(), len: 0, memory: 0 };
                maps.entry(map.into()).or_insert(empty)
            }
        };
        let added = row.memory(key);
        let held = table.held.insert(key.into(), (row, version)).map(|(row, _)| row);
        let freed = held.as_ref().map_or(0, |row| row.memory(key));
        table.memory = table.memory + added - freed;
        self.memory = self.memory + added - freed;
        let before = held.or(stored);
        table.len += usize::from(before.is_none());
        before
    }

    /// Returns the row that the key had. `version` is `None` if no file has or gets a row of this state.
    pub(super) fn remove(
        &mut self,
        base: Base<'_>,
        (map, key): (&str, &[u8]),
        version: Option<u64>,
    ) -> Option<T> {
        // A removal copies the nodes on its way, also if it finds nothing.
        let before = self.read(base, (map, key), T::clone)?;
        let maps = Arc::make_mut(&mut self.maps);
        let table = maps.get_mut(map)?;
        let freed = table.held.remove(key).map_or(0, |(row, _)| row.memory(key));
        (table.len, table.memory) = (table.len - 1, table.memory - freed);
        self.memory -= freed;
        if table.len == 0 {
            maps.remove(map);
        }
        if let Some(version) = version {
            self.removed.insert(file_key(self.section, map, key), version);
        }
        Some(before)
    }

    /// A copy with only the maps of the [`SYSTEM`].
    pub(super) fn of_system(&self) -> Self {
        let from = self.maps.range::<str, _>((Bound::Included(SYSTEM), Bound::Unbounded));
        let system = from.take_while(|(map, _)| map.starts_with(SYSTEM));
        let maps = system.map(|(map, table)| (map.clone(), table.clone())).collect();
        Self { maps: Arc::new(maps), removed: self.removed.clone(), ..*self }
    }

    /// Gives `put` all changes after version `stored`.
    pub(super) fn write_changes(&self, stored: u64, put: Put<'_>) {
        for (key, _) in self.removed.iter().filter(|(_, version)| **version > stored) {
            put(key, None);
        }
        for (map, table) in self.maps.iter() {
            for (key, (row, _)) in table.held.iter().filter(|(_, (_, version))| *version > stored) {
                put(&file_key(self.section, map, key), Some(&row.to_stored()));
            }
        }
    }

    /// Forgets the removals that the file has, which are those up to version `stored`.
    pub(super) fn settle(&mut self, stored: u64) {
        let later = self.removed.iter().filter(|(_, version)| **version > stored);
        self.removed = later.map(|(key, version)| (key.clone(), *version)).collect();
    }

    /// Drops the rows that the file has. System maps stay as long as they fit into `room` bytes together.
    pub(super) fn evict(&mut self, stored: u64, mut room: u64) {
        for (map, table) in Arc::make_mut(&mut self.maps) {
            if map.starts_with(SYSTEM) && table.memory <= room {
                room -= table.memory;
                continue;
            }
            let later = table.held.iter().filter(|(_, (_, version))| *version > stored);
            table.held = later.map(|(key, row)| (key.clone(), row.clone())).collect();
            table.memory = table.held.iter().map(|(key, (row, _))| row.memory(key)).sum();
        }
        self.memory = self.maps.values().map(|table| table.memory).sum();
    }

    /// The bytes that all rows would take in memory beyond what they count.
    pub(super) fn overhead(&self) -> u64 {
        self.maps.values().map(|table| table.len as u64 * ROW_MEMORY).sum()
    }

    /// Reads all rows into the memory, and gives them this version.
    pub(super) fn load(&mut self, base: &Arc<dyn Committed>, version: u64) {
        for map in Vec::from_iter(self.maps.keys().cloned()) {
            self.load_map(base, &map, version);
        }
    }

    fn load_map(&mut self, base: &Arc<dyn Committed>, map: &str, version: u64) {
        let rows = self.range(Some(base), map, &[]);
        let held: OrdMap<T::Key, (T, u64)> =
            rows.map(|(key, row)| (T::Key::from(&key), (row, version))).collect();
        let Some(table) = Arc::make_mut(&mut self.maps).get_mut(map) else { return };
        self.memory -= table.memory;
        table.memory = held.iter().map(|(key, (row, _))| row.memory(key)).sum();
        table.held = held;
        self.memory += table.memory;
    }

    /// Writes the name and the number of rows of each map.
    pub(super) fn write_summary(&self, writer: &mut Writer) {
        writer.count(self.maps.len());
        for (map, table) in self.maps.iter() {
            writer.bytes(map.as_bytes());
            writer.u64(table.len as u64);
        }
    }

    /// Takes the maps of a summary. Their rows are in `base`.
    pub(super) fn read_summary(
        &mut self,
        reader: &mut Reader<'_>,
        base: &Arc<dyn Committed>,
    ) -> Result<(), CodecError> {
        for _ in 0..reader.u32()? {
            let map = read_name(reader)?;
            let len = usize::try_from(reader.u64()?).map_err(|_| CodecError::Invalid("rows"))?;
            let table = Table { held: OrdMap::new(), len, memory: 0 };
            Arc::make_mut(&mut self.maps).insert(map.clone(), table);
            if map.starts_with(SYSTEM) && len <= PRELOADED_ROWS {
                self.load_map(base, &map, 0);
            }
        }
        Ok(())
    }
}
