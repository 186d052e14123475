//! The write records of a block of format 5. Its header has their root, so each write can be proved alone.

use std::sync::Arc;

use quorate_crypto::hash::Digest;
use uuid::Uuid;

use super::entry::{Discloser, Kind, ShownEntry};
use super::{Rows, SYSTEM, State, WriteSet, require_ascending};
use crate::chain::map_write::Version;
use crate::encoding::codec::{Canonical, CodecError, Reader, Writer, fields_in_order};
use crate::encoding::ids::TrxId;
use crate::encoding::limits::MAX_WRITES;
use crate::encoding::merkle::MerkleTree;

/// Most write records of a block: each write can change the count of another map and the usage of two accounts, and the
/// first block has the charter, the owners, and the counts of their map and of the usage.
pub const MAX_WRITE_RECORDS: usize = 4 * MAX_WRITES + 4;

/// Says that an item has written an entry, and which version that has replaced.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct WriteRecord {
    /// The position of the key in the state tree.
    pub key: Digest,
    /// The version of the key's entry before; [`Version::NONE`] if it had none.
    pub replaced: Version,
    /// The item; [`Self::NO_ITEM`] in system maps.
    pub item: TrxId,
    /// The hash of the new entry.
    pub entry: Digest,
}

impl WriteRecord {
    /// The item of writes to system maps.
    pub const NO_ITEM: TrxId = TrxId(Uuid::nil());

    /// The bytes of its leaf under the write root.
    #[must_use]
    pub fn leaf(&self) -> Vec<u8> {
        let mut writer = Writer::with_capacity(Self::MAX_BYTES);
        self.write(&mut writer);
        writer.finish()
    }

    /// Whether it is the record of this entry.
    #[must_use]
    pub fn is_of(&self, shown: &ShownEntry) -> bool {
        self.key == shown.key_hash() && self.entry == shown.entry.hash()
    }
}

impl Canonical for WriteRecord {
    const MAX_BYTES: usize = 1 + 32 + 12 + 16 + 32;

    fields_in_order!(key, replaced, item, entry);
}

/// A write record with its entry.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct RecordedWrite {
    /// The record.
    pub record: WriteRecord,
    /// What it has written, and where.
    pub shown: ShownEntry,
}

impl RecordedWrite {
    /// Its position among the records of a block.
    pub(crate) fn order(&self) -> (u32, &str, &[u8]) {
        (self.shown.entry.version.place, &self.shown.map, &self.shown.key)
    }

    /// Whether the state keeps the entry. System maps have no tombstones.
    pub(crate) fn stays(&self) -> bool {
        self.shown.entry.kind() != Kind::Tombstone || !self.shown.map.starts_with(SYSTEM)
    }
}

/// What a [`WriteSet`] has beside its values from format 5 on.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(super) struct Records {
    pub(super) list: Vec<RecordedWrite>,
    /// See [`WriteSet::converted`].
    pub(super) converted: Option<State>,
}

impl WriteSet {
    /// The set of these writes, which are in their order.
    pub(crate) fn of_records(list: Vec<RecordedWrite>) -> Self {
        let mut set = Self::new();
        for RecordedWrite { shown: ShownEntry { map, key, entry, .. }, .. } in &list {
            if set.maps.get(map.as_str()).is_none() {
                set.maps.insert(map.as_str().into(), Rows::new());
            }
            let rows = set.maps.get_mut(map.as_str()).expect("it is there now");
            let before = rows.insert(key.as_slice().into(), entry.stored().cloned());
            set.writes += usize::from(before.is_none());
        }
        Self { records: Some(Arc::new(Records { list, converted: None })), ..set }
    }

    /// Whether it is the set of a block of format 5, which may have no record at all.
    #[must_use]
    pub const fn has_records(&self) -> bool {
        self.records.is_some()
    }

    /// All write records in the order of place, map and key. There are none before format 5.
    #[must_use]
    pub fn records(&self) -> &[RecordedWrite] {
        self.records.as_ref().map_or(&[], |records| &records.list)
    }

    /// The tree over [`Self::records`]. It has the write root, and the path of each record.
    #[must_use]
    pub fn record_tree(&self) -> MerkleTree {
        MerkleTree::from_leaves(self.records().iter().map(|write| write.record.leaf()))
    }

    /// The index of the record with which the item at `place` has written a key.
    #[must_use]
    pub fn find_record(&self, place: u32, map: &str, key: &[u8]) -> Option<usize> {
        self.records().binary_search_by(|write| write.order().cmp(&(place, map, key))).ok()
    }

    /// The same set with the keys that open its values, for a reader that may see all of them.
    #[must_use]
    pub fn disclosed(&self, discloser: &Discloser) -> Self {
        if !self.has_records() {
            return self.clone();
        }
        let disclose = |RecordedWrite { record, shown }: &RecordedWrite| RecordedWrite {
            record: *record,
            shown: discloser.show(&shown.map, &shown.key, &shown.entry),
        };
        Self::of_records(self.records().iter().map(disclose).collect())
    }

    /// In the first block of format 5: the state before it with each value as an entry. The writes apply to that
    /// state. It is no part of the encoding.
    #[must_use]
    pub fn converted(&self) -> Option<&State> {
        self.records.as_ref()?.converted.as_ref()
    }

    /// Sets [`Self::converted`], in a set with records.
    #[must_use]
    pub fn with_converted(mut self, converted: Option<State>) -> Self {
        if let Some(records) = &mut self.records {
            Arc::make_mut(records).converted = converted;
        }
        self
    }

    pub(super) fn write_records(&self, writer: &mut Writer) {
        writer.list(self.records(), |writer, write| {
            write.record.write(writer);
            write.shown.write(writer);
        });
    }

    /// Each record must be that of its entry, so that the root covers all that a reader gets but the disclosed keys.
    pub(super) fn read_records(reader: &mut Reader<'_>) -> Result<Self, CodecError> {
        let list = reader.list("write records", MAX_WRITE_RECORDS, |reader| {
            let (record, shown) = (WriteRecord::read(reader)?, ShownEntry::read(reader)?);
            if record.is_of(&shown) {
                Ok(RecordedWrite { record, shown })
            } else {
                Err(CodecError::Invalid("entry of a write record"))
            }
        })?;
        for pair in list.windows(2) {
            require_ascending("order of write records", Some(&pair[0].order()), &pair[1].order())?;
        }
        Ok(Self::of_records(list))
    }
}
