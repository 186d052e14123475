//! The disk of a member of a block group, in memory.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::convert::Infallible;
use std::ops::Range;
use std::rc::Rc;
use std::sync::Arc;

use quorate_consensus::core::{BlockTrxIds, Durable, Journal, Record, Recovered, TileId, Topic};
use quorate_ledger::encoding::codec::Canonical as _;
use quorate_ledger::encoding::ids::BlockId;
use quorate_ledger::state::checkpoint::{SEGMENT, Segments};

/// The key and the value of a note.
pub type Note = (Vec<u8>, Arc<[u8]>);
/// A note's place in the order of writing, and its value.
type Stored = (u64, Arc<[u8]>);

/// Stores records and never fails. It panics at a record that breaks the rules of [`Record`].
#[derive(Clone, Default)]
pub struct MemoryDisk {
    only: Option<Topic>,
    /// How many blocks the ledger lacks at its beginning.
    base: u64,
    /// The blocks whose trxs `trxs` lacks.
    missing: Range<u64>,
    blocks: Vec<Arc<[u8]>>,
    certificates: Vec<Arc<[u8]>>,
    writes: BTreeMap<BlockId, Arc<[u8]>>,
    tiles: BTreeMap<TileId, Arc<[u8]>>,
    trxs: BTreeMap<[u8; 16], (BlockId, u32)>,
    notes: BTreeMap<(Topic, Vec<u8>), Stored>,
    order: u64,
    /// The secrets by name.
    pub secrets: BTreeMap<String, Vec<u8>>,
    snapshot: Option<(BlockId, Arc<[u8]>)>,
    /// The snapshot before the last one.
    older: Option<(BlockId, Arc<[u8]>)>,
    full: bool,
    unreadable: bool,
    damaged_block: Option<BlockId>,
    appends: u64,
}

impl MemoryDisk {
    /// A disk for one part of a replica. It takes only secrets and the notes of `topic`.
    pub fn only(topic: Topic) -> Self {
        Self { only: Some(topic), ..Self::default() }
    }

    /// The live notes, in the order in which their keys were first written.
    pub fn notes(&self) -> Vec<Note> {
        self.recover().notes.into_iter().map(|(_, key, bytes)| (key, bytes)).collect()
    }

    fn recover(&self) -> Recovered {
        let mut notes: Vec<_> = self.notes.iter().collect();
        notes.sort_by_key(|(_, (order, _))| *order);
        Recovered {
            kept: None,
            files: None,
            snapshot: self.snapshot.as_ref().and_then(|(id, bytes)| {
                Some((*id, quorate_ledger::state::State::from_bytes(bytes).ok()?))
            }),
            last_block: BlockId(self.base + self.blocks.len() as u64),
            last_certificate: BlockId(self.base + self.certificates.len() as u64),
            notes: notes
                .into_iter()
                .map(|((topic, key), (_, bytes))| (*topic, key.clone(), bytes.clone()))
                .collect(),
            secrets: self.secrets.clone(),
            amnesia: false,
        }
    }

    fn stored<'a>(&self, all: &'a [Arc<[u8]>], id: BlockId) -> Option<&'a Arc<[u8]>> {
        all.get(usize::try_from(id.0.checked_sub(self.base + 1)?).ok()?)
    }

    fn allows(&self, record: &Record) -> bool {
        match record {
            Record::Note { topic, .. } | Record::Forget { topic, .. } => {
                self.only.is_none_or(|only| only == *topic)
            }
            Record::Secret { name, .. } => {
                name.len() <= 100
                    && name.bytes().all(|b| b.is_ascii_alphanumeric() || b"-.".contains(&b))
            }
            _ => self.only.is_none(),
        }
    }
}

impl Durable for MemoryDisk {
    type Error = Infallible;

    fn append(&mut self, records: &[Record]) -> Result<(), Infallible> {
        for record in records {
            assert!(self.allows(record), "this disk does not take {record:?}");
            match record.clone() {
                // A member that cannot execute its whole ledger fetches the rest again.
                Record::Block { id, bytes, .. }
                    if self.stored(&self.blocks, id) == Some(&bytes) => {}
                Record::Certificate { id, .. } if self.stored(&self.certificates, id).is_some() => {
                }
                Record::Block { id, bytes, trx_ids } => {
                    if self.blocks.is_empty() {
                        self.base = id.0 - 1;
                    }
                    self.blocks.push(bytes);
                    let last = self.base + self.blocks.len() as u64;
                    assert_eq!(id.0, last, "block ids are consecutive");
                    for (place, trx) in trx_ids.into_iter().enumerate() {
                        let old = self.trxs.insert(trx, (id, place as u32));
                        assert_eq!(old, None, "a trx is on the ledger once");
                    }
                }
                Record::Writes { id, bytes } => drop(self.writes.insert(id, bytes)),
                Record::Tile { id, bytes } => drop(self.tiles.insert(id, bytes)),
                Record::Certificate { id, bytes } => {
                    self.certificates.push(bytes);
                    let last = self.base + self.certificates.len() as u64;
                    assert_eq!(id.0, last, "certificates too");
                }
                Record::Note { topic, key, bytes } if bytes.is_empty() => {
                    self.notes.remove(&(topic, key));
                }
                Record::Note { topic, key, bytes } => {
                    self.order += 1;
                    let order = self.order;
                    let entry = self.notes.entry((topic, key)).or_insert((order, Arc::from([])));
                    entry.1 = bytes;
                }
                Record::Forget { topic, prefix } => {
                    self.notes.retain(|(of, key), _| *of != topic || !key.starts_with(&prefix));
                }
                Record::Secret { name, bytes: Some(bytes) } => {
                    self.secrets.insert(name, bytes);
                }
                Record::Secret { name, bytes: None } => {
                    self.secrets.remove(&name);
                }
                Record::Snapshot { id, state, .. } => {
                    let last = self.snapshot.replace((id, state.to_bytes().into()));
                    self.older = last;
                }
                Record::Retract { id } => {
                    assert!(
                        self.stored(&self.certificates, id).is_none(),
                        "a certified block stays"
                    );
                    self.blocks.truncate((id.0 - 1 - self.base) as usize);
                    self.writes.retain(|of, _| *of < id);
                    self.trxs.retain(|_, (of, _)| *of < id);
                }
                Record::Skip { to } => {
                    self.blocks.clear();
                    self.certificates.clear();
                    self.writes.clear();
                    self.trxs.clear();
                    self.missing = 1..to.0;
                }
                Record::EarlierIds { first, ids } => {
                    assert_eq!(first.0, self.missing.start, "earlier ids come in order");
                    for ids in ids {
                        let block =
                            BlockId(self.missing.next().expect("the block's ids are missing"));
                        self.trxs.extend(ids.into_iter().map(|id| (id, (block, 0))));
                    }
                }
                Record::Prune { before } => {
                    let gone = before.0 - 1 - self.base;
                    self.blocks.drain(..gone as usize);
                    self.certificates.drain(..gone as usize);
                    self.base += gone;
                }
            }
        }
        Ok(())
    }
}

/// A [`Journal`] over a [`MemoryDisk`]. Clones share the disk, so that a test can inspect and
/// damage it while a driver holds it.
#[derive(Clone, Default)]
pub struct MemoryJournal(Rc<RefCell<MemoryDisk>>);

impl MemoryJournal {
    /// An independent copy of this disk.
    pub fn copy(&self) -> Self {
        Self(Rc::new(RefCell::new(self.0.borrow().clone())))
    }

    /// Makes every write fail, or lets writes succeed again.
    pub fn set_full(&self, full: bool) {
        self.0.borrow_mut().full = full;
    }

    /// Makes every lookup of a trx fail, or lets lookups succeed again.
    pub fn set_unreadable(&self, unreadable: bool) {
        self.0.borrow_mut().unreadable = unreadable;
    }

    /// Makes every read of this block fail. `None` repairs it.
    pub fn set_damaged_block(&self, block: Option<BlockId>) {
        self.0.borrow_mut().damaged_block = block;
    }

    /// How many writes have succeeded.
    pub fn appends(&self) -> u64 {
        self.0.borrow().appends
    }

    /// Loses the last certificate, as a crash between block and certificate does.
    pub fn drop_last_certificate(&self) {
        self.0.borrow_mut().certificates.pop().expect("there is one");
    }

    /// Loses the last block with its certificate, as damage to the end of the ledger does.
    pub fn drop_last_block(&self) {
        let mut disk = self.0.borrow_mut();
        disk.blocks.pop().expect("there is one");
        let left = BlockId(disk.base + disk.blocks.len() as u64);
        let blocks = disk.blocks.len();
        disk.certificates.truncate(blocks);
        disk.writes.retain(|id, _| *id <= left);
        disk.trxs.retain(|_, (id, _)| *id <= left);
    }

    /// Loses the hashes of old blocks.
    pub fn drop_tiles(&self) {
        self.0.borrow_mut().tiles.clear();
    }

    /// Loses the snapshot.
    pub fn drop_snapshot(&self) {
        let mut disk = self.0.borrow_mut();
        (disk.snapshot, disk.older) = (None, None);
    }

    /// Names of the secrets.
    pub fn secrets(&self) -> Vec<String> {
        self.0.borrow().secrets.keys().cloned().collect()
    }

    /// The secret of this name.
    pub fn secret(&self, name: &str) -> Option<Vec<u8>> {
        self.0.borrow().secrets.get(name).cloned()
    }

    /// Loses a secret.
    pub fn remove_secret(&self, name: &str) {
        self.0.borrow_mut().secrets.remove(name);
    }

    /// How many notes a topic has.
    pub fn notes(&self, topic: Topic) -> usize {
        self.0.borrow().notes.keys().filter(|(of, _)| *of == topic).count()
    }

    /// Changes a byte of a block.
    pub fn damage_block(&self, id: u64) {
        let mut disk = self.0.borrow_mut();
        let block = &mut disk.blocks[id as usize - 1];
        let mut bytes = block.to_vec();
        let last = bytes.len() - 1;
        bytes[last] ^= 1;
        *block = bytes.into();
    }

    /// What a member finds after a restart.
    pub fn recover(&self) -> Recovered {
        self.0.borrow().recover()
    }
}

/// The error of a journal that a test has made full or unreadable.
#[derive(Debug, thiserror::Error)]
#[error("no space left on device")]
pub struct DiskFull;

impl Durable for MemoryJournal {
    type Error = DiskFull;

    fn append(&mut self, records: &[Record]) -> Result<(), DiskFull> {
        let mut disk = self.0.borrow_mut();
        if disk.full {
            return Err(DiskFull);
        }
        disk.appends += 1;
        let Ok(()) = disk.append(records);
        Ok(())
    }
}

impl Journal for MemoryJournal {
    fn block(&self, id: BlockId) -> Result<Option<Arc<[u8]>>, DiskFull> {
        let disk = self.0.borrow();
        if disk.damaged_block == Some(id) {
            return Err(DiskFull);
        }
        let index = (id.0 as usize).wrapping_sub(1 + disk.base as usize);
        Ok(disk.blocks.get(index).cloned())
    }

    fn certificate(&self, id: BlockId) -> Result<Option<Arc<[u8]>>, DiskFull> {
        let disk = self.0.borrow();
        let index = (id.0 as usize).wrapping_sub(1 + disk.base as usize);
        Ok(disk.certificates.get(index).cloned())
    }

    fn writes(&self, id: BlockId) -> Result<Option<Arc<[u8]>>, DiskFull> {
        Ok(self.0.borrow().writes.get(&id).cloned())
    }

    fn find_trx(&self, id: &[u8; 16]) -> Result<Option<(BlockId, u32)>, DiskFull> {
        let disk = self.0.borrow();
        if disk.unreadable { Err(DiskFull) } else { Ok(disk.trxs.get(id).copied()) }
    }

    fn trx_ids(&self, first: BlockId, last: BlockId) -> Result<Option<BlockTrxIds>, DiskFull> {
        let disk = self.0.borrow();
        let of = |block: u64| {
            let ids = disk.trxs.iter().filter(|(_, (of, _))| of.0 == block).map(|(id, _)| *id);
            (!disk.missing.contains(&block)).then(|| ids.collect())
        };
        Ok((first.0..=last.0).map(of).collect())
    }

    fn missing_ids(&self) -> Option<(BlockId, BlockId)> {
        let Range { start, end } = self.0.borrow().missing;
        (start < end).then(|| (BlockId(start), BlockId(end - 1)))
    }

    fn checkpoints(&self) -> Result<Vec<(BlockId, Segments)>, DiskFull> {
        let disk = self.0.borrow();
        let stored = disk.older.iter().chain(&disk.snapshot);
        Ok(stored.map(|(id, state)| (*id, Segments::of(state))).collect())
    }

    fn segment(&self, id: BlockId, index: usize) -> Result<Option<Arc<[u8]>>, DiskFull> {
        let disk = self.0.borrow();
        let state = disk.older.iter().chain(&disk.snapshot).find(|(of, _)| *of == id);
        let segment = state.and_then(|(_, state)| state.chunks(SEGMENT).nth(index));
        Ok(segment.map(Arc::from))
    }

    fn tile(&self, id: TileId) -> Result<Option<Arc<[u8]>>, DiskFull> {
        Ok(self.0.borrow().tiles.get(&id).cloned())
    }
}
