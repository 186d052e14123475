//! Turns what a block of format 5 has written into entries and write records.
//!
//! Execution reads and writes plain values. This step follows it, seals the values of encrypted maps, and keeps the
//! counts of the maps.

use std::collections::BTreeMap;

use quorate_crypto::hash::Digest;
use quorate_crypto::mac::MacKey;

use super::entry::{Address, Entry, GROUP, Kind, MAPS, MapCount, ShownEntry, Version};
use super::path::key_hash;
use super::records::{RecordedWrite, WriteRecord};
use super::{Key, MapName, SYSTEM, State, Value, WriteSet};
use crate::block::BlockSecret;
use crate::changes::{self, Author, WriteLog};
use crate::ids::{BlockId, TrxId};
use crate::keyring::{Generation, Generations, sealing_key};
use crate::sealed::{self, is_encrypted};
use crate::trx::Sender;

/// The payer of the system's entries.
const NOBODY: Address = [0; 20];

/// Makes the entries of one block.
#[derive(Debug)]
pub struct Recorder<'a> {
    block: BlockId,
    secret: MacKey,
    keys: &'a dyn Generations,
    group: (Generation, MacKey),
    private: bool,
}

/// The count of a map that the block writes to.
struct Counted {
    before: MapCount,
    now: MapCount,
    payer: Address,
}

impl<'a> Recorder<'a> {
    /// For the block with this id and secret, in a group with these keys.
    #[must_use]
    pub fn new(
        block: BlockId,
        secret: &BlockSecret,
        keys: &'a dyn Generations,
        private: bool,
    ) -> Self {
        let group = (keys.in_force(), MacKey::new(&sealing_key(keys).0));
        Self { block, secret: secret.for_contents(keys).key(), keys, group, private }
    }

    /// A key gets one entry for each version, so no salt, and no key that follows from it, serves two values.
    fn entry(
        &self,
        (map, hash): (&str, &Digest),
        version: Version,
        payer: Address,
        value: Option<Value>,
    ) -> Entry {
        let salt = self.secret.salt("entry", &[&hash.0, &version.to_array()]);
        let (kind, rest) = match value {
            None => (Kind::Tombstone, Value::default()),
            Some(value) if !is_encrypted(map) => (Kind::Plain, value),
            Some(value) if self.private && sealed::is_for_readers(&value) => {
                (Kind::ForReaders, value)
            }
            Some(value) => (Kind::Sealed, Entry::seal(&self.group, hash, &salt, &value)),
        };
        Entry::new(salt, version, payer, kind, rest)
    }

    /// A state of an earlier format with each value as an entry, and with the counts of its maps. It leaves out
    /// [`GROUP`], which the block writes.
    #[must_use]
    pub fn convert(&self, state: &State) -> State {
        let mut converted = State::new();
        let mut add = |map: &str, key: &[u8], value: Value| {
            let entry =
                self.entry((map, &key_hash(map, key)), Version::CONVERTED, NOBODY, Some(value));
            converted.add_entry(map, key, entry);
        };
        for map in state.maps().filter(|map| ![GROUP, MAPS].contains(map)) {
            for (key, value) in state.iter(map) {
                let seed_key = self.keys.key(Generation::SEED);
                let opened = seed_key.and_then(|it| sealed::open_for_group(it, map, key, value));
                add(map, key, opened.map_or_else(|| value.clone(), Value::from));
            }
            let count = MapCount { count: state.len(map) as u64, forgotten: Version::NONE };
            add(MAPS, map.as_bytes(), count.encode().into());
        }
        converted
    }

    /// The set of the logged writes over `base`, and a log that has their values as the state stores them.
    /// `ends` has the [`WriteLog::mark`] after each item.
    ///
    /// # Panics
    /// If a write outside the system's maps has no author with a valid id and sender.
    #[must_use]
    pub fn record(&self, base: &State, log: WriteLog, ends: &[usize]) -> (WriteSet, WriteLog) {
        let WriteLog { authors, writes } = log;
        let mut last: BTreeMap<(u32, MapName, Key), changes::Version> = BTreeMap::new();
        for (index, (map, key, write)) in writes.into_iter().enumerate() {
            let place = u32::try_from(ends.partition_point(|end| *end <= index)).ok();
            let place = place.filter(|_| !map.starts_with(SYSTEM)).unwrap_or(Version::SYSTEM_PLACE);
            last.insert((place, map, key), write);
        }
        let mut accounts = BTreeMap::new();
        let mut newest: BTreeMap<Digest, Entry> = BTreeMap::new();
        let mut counts: BTreeMap<MapName, Counted> = BTreeMap::new();
        let (mut list, mut logged) =
            (Vec::with_capacity(last.len()), Vec::with_capacity(last.len()));
        for ((place, map, key), changes::Version { author, value }) in last {
            let hash = key_hash(&map, &key);
            let before = newest.get(&hash).or_else(|| base.entry(&map, &key));
            let had_value = before.is_some_and(|entry| entry.stored().is_some());
            if value.is_none() && !had_value {
                continue;
            }
            let (item, writer) = if map.starts_with(SYSTEM) {
                (WriteRecord::NO_ITEM, NOBODY)
            } else {
                item_of(&authors[author.expect("an item has written it")], &mut accounts)
            };
            let payer = before.filter(|_| value.is_none()).map_or(writer, |entry| entry.payer);
            let version = Version { block: self.block, place };
            let entry = self.entry((&map, &hash), version, payer, value);
            let write = recorded((&map, &key, hash), before, item, entry.clone());
            let counted = counts.entry(map.clone()).or_insert_with(|| count_in(base, &map, writer));
            counted.now.count += u64::from(entry.stored().is_some());
            counted.now.count -= u64::from(had_value);
            if !write.stays() {
                counted.now.forgotten = version;
            }
            list.push(write);
            logged.push((map, key, changes::Version { author, value: entry.stored().cloned() }));
            newest.insert(hash, entry);
        }
        let version = Version { block: self.block, place: Version::SYSTEM_PLACE };
        for (map, counted) in counts.iter().filter(|(_, counted)| counted.now != counted.before) {
            let (key, value) = (map.as_bytes(), counted.now.encode().into());
            let hash = key_hash(MAPS, key);
            let entry = self.entry((MAPS, &hash), version, counted.payer, Some(value));
            list.push(recorded(
                (MAPS, key, hash),
                base.entry(MAPS, key),
                WriteRecord::NO_ITEM,
                entry,
            ));
        }
        list.sort_by(|a, b| a.order().cmp(&b.order()));
        (WriteSet::of_records(list), WriteLog { authors, writes: logged })
    }
}

fn recorded(
    (map, key, hash): (&str, &[u8], Digest),
    before: Option<&Entry>,
    item: TrxId,
    entry: Entry,
) -> RecordedWrite {
    let replaced = before.map_or(Version::NONE, |before| before.version);
    let record = WriteRecord { key: hash, replaced, item, entry: entry.hash() };
    RecordedWrite { record, shown: ShownEntry::closed(map, key, entry) }
}

/// The count of a map before the block. `writer` pays for it if the map has none yet.
fn count_in(base: &State, map: &str, writer: Address) -> Counted {
    let entry = base.entry(MAPS, map.as_bytes());
    let count = entry.and_then(Entry::stored).and_then(|value| MapCount::decode(value).ok());
    let (before, payer) = (count.unwrap_or_default(), entry.map_or(writer, |entry| entry.payer));
    Counted { before, now: before, payer }
}

/// The id and the account of an author. Few senders write in a block, so `accounts` keeps theirs.
fn item_of<'a>(author: &'a Author, accounts: &mut BTreeMap<&'a str, Address>) -> (TrxId, Address) {
    let id = TrxId::from_canonical(&author.trx).expect("the rules have checked the id");
    let account = accounts.entry(&author.sender).or_insert_with(|| {
        match Sender::parse(&author.sender).expect("the rules have checked the sender") {
            Sender::Key(key) => key.address(),
            Sender::Address(text) => {
                let mut address = NOBODY;
                hex::decode_to_slice(&text[2..], &mut address).expect("an address has 40 digits");
                address
            }
        }
    });
    (id, *account)
}

#[cfg(test)]
pub(super) mod tests;
