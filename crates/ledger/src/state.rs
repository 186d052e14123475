//! The state of a group: named maps, changed only by the write sets of blocks.
//!
//! Executing a block reads through a [`StateView`] and collects a [`WriteSet`]; its digest goes
//! into the block's header, so that every node can tell whether it executed alike; then the set is
//! applied. Everything is in canonical order: by map name, then by key.
//!
//! From block format 4 on, the header also has the root of a [`StateTree`] over the whole state.
//!
//! From format 5 on, the tree has an [`entry`] in place of each value, and a write set has [`records`]. Readers of
//! values see no difference, except that they open them with [`entry::open_stored`].
//!
//! A state that outgrows its share of the memory keeps rows and tree in a [`mod@file`]. So readers get rows of their own.

mod ahead;
pub mod blob;
pub mod checkpoint;
pub mod entry;
mod entry_tables;
pub mod file;
pub(crate) mod hashes;
pub mod index;
mod instant;
mod keeping;
mod key;
pub mod legacy;
mod merged;
pub mod number;
pub mod ordered;
pub mod page;
pub mod part;
mod postings;
pub mod records;
mod reversal;
pub mod sealed;
mod segmented;
mod small_map;
mod tables;
mod tree;
mod undo;
mod workers;
pub mod write_log;

use std::borrow::Cow;
use std::sync::Arc;

use compact_str::CompactString;
use quorate_crypto::hash::{Digest, Hasher};

pub use self::ahead::ReadAhead;
use self::entry::Entry;
use self::file::Section;
pub use self::hashes::Leaf;
use self::keeping::Keeping;
pub use self::keeping::{KeptState, NotWritten};
pub use self::key::Key;
pub use self::postings::Posting;
use self::records::Records;
pub use self::reversal::Reversal;
pub use self::segmented::{DecoderPosition, StateDecoder};
use self::small_map::SmallMap;
use self::tables::{Base, Row, Tables};
pub use self::tree::{DeferredWrites, HeadTree, StateTree, WrongState};
use self::undo::Undo;
pub use self::workers::Workers;
use self::write_log::{Author, WriteLog};
use crate::chain::generation::{Generation, Generations};
pub use crate::chain::map_write::SYSTEM;
use crate::chain::map_write::{Version, WriteError, check_write};
use crate::encoding::codec::{
    Canonical, CodecError, Reader, VERSION, VERSION_WITH_HISTORY, Writer,
};
pub use crate::encoding::limits::{MAX_KEY, MAX_MAP_NAME, MAX_VALUE, MAX_WRITES};

/// A value, shared between state, snapshots and readers.
pub type Value = Arc<[u8]>;
/// The name of a map: short ones need no memory of their own.
pub type MapName = CompactString;
/// What is written to a map: a value put, or `None` for a delete.
pub(crate) type Rows = SmallMap<Key, Option<Value>>;

/// Named maps. Cloning takes constant time.
#[derive(Clone, Debug)]
pub struct State {
    /// The values before format 5.
    values: Tables<Value>,
    /// From format 5 on, in their place: the entries that have a value.
    entries: Tables<Entry>,
    /// The other entries. They stand apart, so that a reader of values need not step over them.
    tombstones: Tables<Entry>,
    /// Which keys have each term of an index.
    postings: Box<Tables<()>>,
    /// Whether the state was decoded, and [`State::make_postings`] has not run since.
    lacks_postings: bool,
    /// The elements of each ordered index in their order, with their salts.
    order: Box<Tables<ordered::commitment::Salt>>,
    /// Whether rows of [`ordered::ORDER`] were set without that table, and [`State::make_order`] has not run since.
    lacks_order: bool,
    /// See [`State::size`].
    size: u64,
    /// Counts the changes of rows.
    version: u64,
    keeping: Box<Keeping>,
}

impl Default for State {
    fn default() -> Self {
        Self::new()
    }
}

/// Equal contents are equal states, wherever their rows are.
impl PartialEq for State {
    fn eq(&self, other: &Self) -> bool {
        let values = |map| self.values.range(self.base(), map, &[]).eq(other.iter(map));
        self.size == other.size
            && self.values.names().eq(other.values.names())
            && self.values.names().all(values)
            && self.all_entries().eq(other.all_entries())
    }
}

impl Eq for State {}

/// Bytes that an entry counts beside its key and value.
const ENTRY: usize = 64;

fn size_of(key: &[u8], value: &[u8]) -> u64 {
    (key.len() + value.len() + ENTRY) as u64
}

/// Named maps as they can be read: a [`State`], or one that is kept in another way.
pub trait Maps: std::fmt::Debug {
    /// The value of a key.
    fn get(&self, map: &str, key: &[u8]) -> Option<Value>;

    /// The entries of a map from key `from` on, in key order.
    fn range<'a>(&'a self, map: &str, from: &[u8]) -> Box<dyn Iterator<Item = (Key, Value)> + 'a>;

    /// Whether a map has an entry. Each trx asks that of several system maps.
    fn has_rows(&self, map: &str) -> bool {
        self.range(map, &[]).next().is_some()
    }

    /// The version of a key's value. Only a state with entries has versions, and a value gets its own when its block ends.
    fn version(&self, _map: &str, _key: &[u8]) -> Option<Version> {
        None
    }
}

impl Maps for State {
    fn has_rows(&self, map: &str) -> bool {
        self.len(map) > 0
    }

    fn version(&self, map: &str, key: &[u8]) -> Option<Version> {
        self.entry(map, key)?.version_of_value()
    }

    fn get(&self, map: &str, key: &[u8]) -> Option<Value> {
        Self::get(self, map, key)
    }

    fn range<'a>(&'a self, map: &str, from: &[u8]) -> Box<dyn Iterator<Item = (Key, Value)> + 'a> {
        // Most system maps are empty, and the iterator over memory and file is large.
        if self.len(map) == 0 {
            return Box::new(std::iter::empty());
        }
        Box::new(self.iter_from(map, from))
    }
}

impl State {
    /// The empty state.
    #[must_use]
    pub fn new() -> Self {
        Self {
            values: Tables::new(Section::Values),
            entries: Tables::new(Section::Entries),
            tombstones: Tables::new(Section::Tombstones),
            postings: Box::new(Tables::new(Section::Postings)),
            lacks_postings: false,
            order: Box::new(Tables::new(Section::Order)),
            lacks_order: false,
            size: 0,
            version: 0,
            keeping: Box::default(),
        }
    }

    fn base(&self) -> Base<'_> {
        base_of(&self.keeping)
    }

    /// The value of a key.
    #[must_use]
    pub fn get(&self, map: &str, key: &[u8]) -> Option<Value> {
        let value = self.values.read(self.base(), (map, key), Value::clone);
        value.or_else(|| self.entries.read(self.base(), (map, key), |it| it.stored().cloned())?)
    }

    /// The entries of a map in key order.
    pub fn iter(&self, map: &str) -> impl DoubleEndedIterator<Item = (Key, Value)> {
        self.iter_from(map, &[])
    }

    /// The entries of a map from key `from` on, in key order.
    pub fn iter_from<'a>(
        &'a self,
        map: &str,
        from: &[u8],
    ) -> impl DoubleEndedIterator<Item = (Key, Value)> + use<'a> {
        let entered = self.entries.range(self.base(), map, from);
        let entered = entered.filter_map(|(key, entry)| Some((key, entry.into_stored()?)));
        self.values.range(self.base(), map, from).chain(entered)
    }

    /// The entries of a map before key `before`, descending. `None` begins with the last one.
    pub fn iter_before<'a>(
        &'a self,
        map: &str,
        before: Option<&[u8]>,
    ) -> impl Iterator<Item = (Key, Value)> + use<'a> {
        let entered = self.entries.between(self.base(), map, &[], before);
        let entered = entered.filter_map(|(key, entry)| Some((key, entry.into_stored()?)));
        self.values.between(self.base(), map, &[], before).chain(entered).rev()
    }

    /// Names of the maps that have entries.
    pub fn maps(&self) -> impl Iterator<Item = &str> {
        self.values.names().chain(self.entries.names())
    }

    /// Number of entries of a map.
    #[must_use]
    pub fn len(&self, map: &str) -> usize {
        self.values.len(map) + self.entries.len(map)
    }

    /// Number of entries of all maps.
    #[must_use]
    pub fn entries(&self) -> usize {
        self.maps().map(|map| self.len(map)).sum()
    }

    /// About how many bytes the state takes. It is the same on all nodes.
    #[must_use]
    pub const fn size(&self) -> u64 {
        self.size
    }

    /// An estimate of the bytes that its rows take in memory, with their leaves in the tree.
    #[must_use]
    pub fn memory(&self) -> u64 {
        self.values.memory()
            + self.entries.memory()
            + self.tombstones.memory()
            + self.postings.memory()
            + self.order.memory()
    }

    /// Whether there is nothing at all.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.maps().next().is_none()
    }

    /// A copy with only the maps of the [`SYSTEM`], and the [size](Self::size) of the whole. Unlike a whole copy, it does
    /// not slow down writes to the other maps.
    #[must_use]
    pub fn system_maps(&self) -> Self {
        Self {
            values: self.values.of_system(),
            entries: self.entries.of_system(),
            tombstones: Tables::new(Section::Tombstones),
            postings: Box::new(Tables::new(Section::Postings)),
            lacks_postings: true,
            order: Box::new(Tables::new(Section::Order)),
            lacks_order: true,
            keeping: self.keeping.clone(),
            ..*self
        }
    }

    /// Applies the writes.
    ///
    /// # Panics
    /// If the state has entries and the writes have no records.
    pub fn apply(&mut self, writes: &WriteSet) {
        if !writes.has_records() {
            return self.replace(writes, drop);
        }
        if let Some(converted) = writes.converted() {
            self.clone_from(converted);
        }
        for write in writes.records() {
            self.enter(write);
        }
        writes.postings().iter().for_each(|posting| drop(self.post(posting)));
        self.lacks_order |= writes.outdates_order();
    }

    /// Applies writes without records, and gives `replaced` what each key had before, in the order of the set.
    ///
    /// # Panics
    /// If the state has entries, or the writes have records.
    pub fn replace(&mut self, writes: &WriteSet, mut replaced: impl FnMut(Option<Value>)) {
        assert!(!self.has_entries() || writes.is_empty(), "formats never go back");
        assert!(!writes.has_records(), "records replace entries, not values");
        for (map, key, value) in writes.iter() {
            replaced(self.set_value(map, key, value.cloned()));
        }
    }

    /// Sets or removes the value of a key. Sizes have been checked. Returns the value that it had.
    pub(crate) fn set_value(
        &mut self,
        map: &str,
        key: &[u8],
        value: Option<Value>,
    ) -> Option<Value> {
        let removal = self.count_change(key, value.as_ref());
        let base = base_of(&self.keeping);
        let before = match value {
            Some(value) => self.values.insert(base, (map, key), (value, self.version)),
            None => self.values.remove(base, (map, key), removal),
        };
        self.size -= before.as_ref().map_or(0, |value| value.size(key));
        before
    }

    /// Counts the row that a key is about to get. Returns the version for [`Tables::remove`].
    fn count_change(&mut self, key: &[u8], row: Option<&impl Row>) -> Option<u64> {
        let size = row.map_or(0, |row| row.size(key));
        (self.size, self.version) = (self.size + size, self.version + 1);
        self.add_backlog(size.max(ENTRY as u64));
        self.has_file().then_some(self.version)
    }

    /// Digest of all contents.
    #[must_use]
    pub fn digest(&self) -> Digest {
        let mut hasher = Hasher::new("quorate.state.v1").u64(self.maps().count() as u64);
        for map in self.maps() {
            hasher = hasher.field(map.as_bytes()).u64(self.len(map) as u64);
            for (key, value) in self.iter(map) {
                hasher = hasher.field(&key).field(&value);
            }
        }
        for (map, key, entry) in self.all_entries() {
            hasher = hasher.field(map.as_bytes()).field(&key).field(&entry.hash().0);
        }
        hasher.finish()
    }
}

fn base_of(keeping: &Keeping) -> Base<'_> {
    keeping.last.as_ref().map(|commit| &commit.content)
}

fn read_name(reader: &mut Reader<'_>) -> Result<MapName, CodecError> {
    Ok(reader.text("map name", MAX_MAP_NAME)?.into())
}

fn require_ascending<T: Ord>(
    what: &'static str,
    last: Option<&T>,
    next: &T,
) -> Result<(), CodecError> {
    if last.is_some_and(|last| last >= next) { Err(CodecError::Invalid(what)) } else { Ok(()) }
}

/// Writes to named maps, the last to a key counts.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct WriteSet {
    /// Never holds an empty map.
    maps: SmallMap<MapName, Rows>,
    writes: usize,
    records: Option<Arc<Records>>,
}

impl WriteSet {
    /// The empty set.
    #[must_use]
    pub const fn new() -> Self {
        Self { maps: SmallMap::new(), writes: 0, records: None }
    }

    /// Puts a value.
    ///
    /// # Errors
    /// [`WriteError`]; nothing has changed.
    pub fn put(
        &mut self,
        map: &str,
        key: impl AsRef<[u8]>,
        value: impl Into<Value>,
    ) -> Result<(), WriteError> {
        self.insert(map, key.as_ref(), Some(value.into()))
    }

    /// Deletes a key. Deleting what is not there is a write too.
    ///
    /// # Errors
    /// [`WriteError`]; nothing has changed.
    pub fn delete(&mut self, map: &str, key: impl AsRef<[u8]>) -> Result<(), WriteError> {
        self.insert(map, key.as_ref(), None)
    }

    fn insert(&mut self, map: &str, key: &[u8], value: Option<Value>) -> Result<(), WriteError> {
        check_write(map, key, value.as_deref().unwrap_or_default())?;
        if self.writes == MAX_WRITES && self.get(map, key).is_none() {
            let (length, limit) = (self.writes + 1, MAX_WRITES);
            return Err(WriteError { what: "write set", length, limit });
        }
        if let Some(rows) = self.maps.get_mut(map) {
            self.writes += usize::from(rows.insert(key.into(), value).is_none());
        } else {
            let mut rows = Rows::new();
            rows.insert(key.into(), value);
            self.add_map(map, rows);
        }
        Ok(())
    }

    /// What the set says about a key: nothing, a delete (`Some(None)`) or a value.
    #[must_use]
    pub fn get(&self, map: &str, key: &[u8]) -> Option<Option<&Value>> {
        self.maps.get(map)?.get(key).map(Option::as_ref)
    }

    /// Number of writes.
    #[must_use]
    pub const fn len(&self) -> usize {
        self.writes
    }

    /// Whether nothing is written.
    #[must_use]
    pub const fn is_empty(&self) -> bool {
        self.writes == 0
    }

    /// All writes in canonical order: map, key, value put (`None`: deleted).
    pub fn iter(&self) -> impl Iterator<Item = (&str, &[u8], Option<&Value>)> {
        self.by_map().flat_map(|(map, rows)| {
            rows.iter().map(move |(key, value)| (map, &**key, value.as_ref()))
        })
    }

    /// The maps written to, in the order of their names, each with its writes in the order of keys.
    pub(crate) fn by_map(&self) -> impl Iterator<Item = (&str, &Rows)> + Clone {
        self.maps.iter().map(|(map, rows)| (map.as_str(), rows))
    }

    /// What is written to a map.
    pub fn rows(&self, map: &str) -> impl Iterator<Item = (&Key, Option<&Value>)> {
        let rows = self.maps.get(map).map(Rows::iter);
        rows.into_iter().flatten().map(|(key, value)| (key, value.as_ref()))
    }

    /// Adds the writes of one map, which the set does not have yet. Sizes have been checked.
    pub(crate) fn add_map(&mut self, map: &str, rows: Rows) {
        self.writes += rows.len();
        let before = self.maps.insert(map.into(), rows);
        assert!(before.is_none(), "the map is not in the set yet");
    }

    /// Digest of the set: `write_set` of the block's header. From format 5 on it is the write root.
    #[must_use]
    pub fn digest(&self) -> Digest {
        if self.has_records() {
            return self.record_tree().root();
        }
        let mut hasher = Hasher::new("quorate.write-set.v1").u64(self.writes as u64);
        for (map, key, value) in self.iter() {
            hasher = hasher.field(map.as_bytes()).field(key);
            hasher = match value {
                Some(value) => hasher.u64(1).field(value),
                None => hasher.u64(0),
            };
        }
        hasher.finish()
    }
}

impl Canonical for WriteSet {
    const MAX_BYTES: usize = 64 * 1024 * 1024;
    const NEWEST_VERSION: u8 = VERSION_WITH_HISTORY;

    fn version(&self) -> u8 {
        if self.has_records() { VERSION_WITH_HISTORY } else { VERSION }
    }

    fn write(&self, writer: &mut Writer) {
        if self.has_records() {
            return self.write_records(writer);
        }
        writer.count(self.maps.len());
        for (map, rows) in self.by_map() {
            writer.bytes(map.as_bytes());
            writer.count(rows.len());
            for (key, value) in rows.iter() {
                writer.bytes(key);
                writer.option(value.as_ref(), |writer, value| writer.bytes(value));
            }
        }
    }

    fn read(reader: &mut Reader<'_>) -> Result<Self, CodecError> {
        if reader.version() == VERSION_WITH_HISTORY {
            return Self::read_records(reader);
        }
        let mut set = Self::new();
        for _ in 0..reader.count("maps", MAX_WRITES)? {
            let map = read_name(reader)?;
            require_ascending("map order", set.maps.last().map(|(last, _)| last), &map)?;
            let mut rows = Rows::new();
            for _ in 0..reader.count("writes", MAX_WRITES - set.writes)? {
                let key = Key::from(reader.bytes("key", MAX_KEY)?);
                require_ascending("key order", rows.last().map(|(k, _)| k), &key)?;
                let value = match reader.u8()? {
                    0 => None,
                    1 => Some(reader.bytes("value", MAX_VALUE)?.into()),
                    _ => return Err(CodecError::Invalid("write")),
                };
                rows.insert(key, value);
            }
            if rows.is_empty() {
                return Err(CodecError::Invalid("empty map"));
            }
            set.add_map(&map, rows);
        }
        Ok(set)
    }
}

/// A state as it will be: a base, and the writes collected so far over it.
#[derive(Clone, Debug)]
pub struct StateView<'a> {
    base: &'a dyn Maps,
    writes: WriteSet,
    pub(crate) log: Option<WriteLog>,
    undo: Option<Undo>,
    /// The group's keys, if the base has sealed entries and the writes are plain.
    keys: Option<&'a dyn Generations>,
    ahead: Option<&'a ReadAhead>,
}

impl Maps for StateView<'_> {
    fn has_rows(&self, map: &str) -> bool {
        if self.writes.maps.get(map).is_none() {
            self.base.has_rows(map)
        } else {
            self.iter(map).next().is_some()
        }
    }

    fn version(&self, map: &str, key: &[u8]) -> Option<Version> {
        let in_base = match self.ahead.and_then(|ahead| ahead.get(map, key)) {
            Some(found) => found.entry.as_ref()?.version_of_value(),
            None => self.base.version(map, key),
        };
        in_base.filter(|_| self.writes.get(map, key).is_none())
    }

    fn get(&self, map: &str, key: &[u8]) -> Option<Value> {
        Self::get(self, map, key)
    }

    fn range<'a>(&'a self, map: &str, from: &[u8]) -> Box<dyn Iterator<Item = (Key, Value)> + 'a> {
        if self.writes.maps.get(map).is_none() {
            return self.base.range(map, from);
        }
        Box::new(self.iter_from(map, from))
    }
}

impl<'a> StateView<'a> {
    /// A view of `base` without writes.
    #[must_use]
    pub const fn new(base: &'a dyn Maps) -> Self {
        Self { base, writes: WriteSet::new(), log: None, undo: None, keys: None, ahead: None }
    }

    /// A view of `base` that also logs every write.
    #[must_use]
    pub fn logged(base: &'a dyn Maps) -> Self {
        Self { log: Some(WriteLog::default()), ..Self::new(base) }
    }

    /// A logged view of a state with entries. A [`Recorder`](crate::governance::billing::Recorder) seals what is written to it.
    #[must_use]
    pub fn opening(base: &'a State, keys: &'a dyn Generations) -> Self {
        Self { keys: Some(keys), ..Self::logged(base) }
    }

    /// The same view, which finds some keys of its base in `ahead`.
    #[must_use]
    pub fn with_ahead(self, ahead: &'a ReadAhead) -> Self {
        Self { ahead: Some(ahead), ..self }
    }

    /// The value of a key as conditions compare it: opened, if the view is [`Self::opening`].
    #[must_use]
    pub fn compared(&self, map: &str, key: &[u8]) -> Option<Cow<'_, [u8]>> {
        if let Some(written) = self.writes.get(map, key) {
            return written.map(|value| Cow::Borrowed(&**value));
        }
        self.compared_in_base(map, key)
    }

    /// [`Self::compared`] without the writes of this view.
    #[must_use]
    pub fn compared_in_base(&self, map: &str, key: &[u8]) -> Option<Cow<'_, [u8]>> {
        let stored = match self.ahead.and_then(|ahead| ahead.get(map, key)) {
            Some(ahead::Found { opened: Some(opened), .. }) => return Some(Cow::Borrowed(opened)),
            Some(found) => found.entry.as_ref()?.stored()?.clone(),
            None => self.base.get(map, key)?,
        };
        Some(Cow::Owned(self.opened(map, key, &stored).unwrap_or_else(|| stored.to_vec())))
    }

    /// The plaintext of a value of the base, if that is sealed.
    fn opened(&self, map: &str, key: &[u8], stored: &[u8]) -> Option<Vec<u8>> {
        entry::open_held(self.keys.filter(|_| sealed::is_encrypted(map))?, map, key, stored)
    }

    /// A writer's value as this view takes it: without the writer's seal, if the view is [`Self::opening`].
    #[must_use]
    pub fn unsealed<'v>(&self, map: &str, key: &[u8], value: &'v [u8]) -> Cow<'v, [u8]> {
        let seed_key = self.keys.and_then(|keys| keys.key(Generation::SEED));
        let opened = seed_key.and_then(|cipher| sealed::open_for_group(cipher, map, key, value));
        opened.map_or(Cow::Borrowed(value), Cow::Owned)
    }

    /// A value as it waits in a system map, which is not encrypted.
    #[must_use]
    pub fn resealed(&self, map: &str, key: &[u8], value: &Value) -> Value {
        let keys = self.keys.filter(|_| sealed::is_encrypted(map));
        keys.map_or_else(|| value.clone(), |it| sealed::seal_waiting(it, map, key, value).into())
    }

    /// The reverse of [`Self::resealed`].
    #[must_use]
    pub fn released(&self, map: &str, key: &[u8], value: &Value) -> Value {
        let opened = self.keys.and_then(|keys| sealed::open_waiting(keys, map, key, value));
        opened.map_or_else(|| value.clone(), Value::from)
    }

    /// The value of a key.
    #[must_use]
    pub fn get(&self, map: &str, key: &[u8]) -> Option<Value> {
        self.writes.get(map, key).map_or_else(|| self.base.get(map, key), Option::<&Value>::cloned)
    }

    /// The entries of a map in key order.
    pub fn iter(&self, map: &str) -> impl Iterator<Item = (Key, Value)> {
        self.iter_from(map, &[])
    }

    /// The entries of a map from key `from` on, in key order.
    pub fn iter_from<'b>(
        &'b self,
        map: &str,
        from: &[u8],
    ) -> impl Iterator<Item = (Key, Value)> + use<'a, 'b> {
        let rows = self.writes.maps.get(map).map(|rows| rows.iter_from(from));
        let mut written = rows.into_iter().flatten().peekable();
        let mut base = self.base.range(map, from).peekable();
        std::iter::from_fn(move || {
            loop {
                let below = match (written.peek(), base.peek()) {
                    (None, _) => true,
                    (Some(_), None) => false,
                    (Some((key, _)), Some((base_key, _))) => base_key < *key,
                };
                if below {
                    return base.next();
                }
                let (key, value) = written.next()?;
                base.next_if(|(base_key, _)| base_key == key);
                if let Some(value) = value {
                    return Some((key.clone(), value.clone()));
                }
            }
        })
    }

    /// Puts a value.
    ///
    /// # Errors
    /// [`WriteError`]; nothing has changed.
    pub fn put(
        &mut self,
        map: &str,
        key: impl AsRef<[u8]>,
        value: impl Into<Value>,
    ) -> Result<(), WriteError> {
        self.insert(map, key.as_ref(), Some(value.into()))
    }

    /// Deletes a key.
    ///
    /// # Errors
    /// [`WriteError`]; nothing has changed.
    pub fn delete(&mut self, map: &str, key: impl AsRef<[u8]>) -> Result<(), WriteError> {
        self.insert(map, key.as_ref(), None)
    }

    fn insert(&mut self, map: &str, key: &[u8], value: Option<Value>) -> Result<(), WriteError> {
        let before = self.undo.is_some().then(|| self.writes.get(map, key).map(|it| it.cloned()));
        self.writes.insert(map, key, value.clone())?;
        if let Some((undo, before)) = self.undo.as_mut().zip(before) {
            undo.replaced.push(before);
        }
        if let Some(log) = &mut self.log {
            log.push(map, key, value);
        }
        Ok(())
    }

    /// See [`WriteLog::mark`].
    #[must_use]
    pub fn mark(&self) -> usize {
        self.log.as_ref().map_or(0, WriteLog::mark)
    }

    /// See [`WriteLog::attribute`].
    pub fn attribute(&mut self, mark: usize, author: impl FnOnce() -> Author) {
        if let Some(log) = &mut self.log {
            log.attribute(mark, author);
        }
    }

    /// Lets the author of the writes since `mark` pay for them also in system maps ([usage](crate::governance::billing)).
    pub fn bill(&mut self, mark: usize) {
        if let Some(log) = &mut self.log
            && log.writes[mark..].iter().any(|(map, ..)| map.starts_with(SYSTEM))
        {
            log.billed.push(mark..log.mark());
        }
    }

    /// Ends the view with its writes and their log, which is empty unless the view is [`Self::logged`].
    #[must_use]
    pub fn into_logged(self) -> (WriteSet, WriteLog) {
        (self.writes, self.log.unwrap_or_default())
    }

    /// The writes collected.
    #[must_use]
    pub const fn writes(&self) -> &WriteSet {
        &self.writes
    }

    /// Ends the view with its writes.
    #[must_use]
    pub fn into_writes(self) -> WriteSet {
        self.writes
    }
}

#[cfg(test)]
mod tests;
