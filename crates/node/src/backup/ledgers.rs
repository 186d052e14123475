//! Reads the ledger of a `poa` or `bft` group for a backup.
//!
//! Blocks come with their certificates. The group's own thread provides them if it runs, otherwise they are read from
//! its files.

use std::io::Write;
use std::path::Path;
use std::sync::Arc;

use quorate_consensus::core::{Journal as _, Recovered};
use quorate_crypto::bls::BlsGeneration;
use quorate_ledger::chain::group::GroupDescriptor;
use quorate_ledger::encoding::codec::{Canonical as _, Writer};
use quorate_ledger::encoding::ids::{BlockId, GroupId};
use quorate_ledger::state::Maps;
use quorate_replica::blocks::{HistoryCheck, genesis_of};
use quorate_storage::check::StoredStates;
use quorate_storage::disk::RealDisk;
use quorate_storage::error::StoreError;
use quorate_storage::store::{GroupStore, Options};

use super::BackupError;
use super::file::Sealer;
use crate::data_dir::group_dir;
use crate::groups::blocks::{Group, trx_ids};
use crate::groups::{Reserved, rng};
use crate::keystore::Keystore;
use crate::memory::{MemoryBudget, Scratch};

/// An item with blocks ends when it has so many bytes.
const BATCH: usize = 4 << 20;

/// Reads the block with this id, and its certificate.
type Blocks = Box<dyn FnMut(u64) -> Result<[Arc<[u8]>; 2], String>>;

/// Why a backup cannot contain a ledger.
pub enum Unread {
    /// The node no longer has the first blocks.
    Pruned {
        is_producer: bool,
    },
    Failed(String),
}

impl Unread {
    pub fn failed(error: impl ToString) -> Self {
        Self::Failed(error.to_string())
    }
}

/// A ledger that has all its blocks.
pub struct LedgerReader {
    documents: Arc<[u8]>,
    pub head: u64,
    blocks: Blocks,
    _files: Option<Reserved>,
}

impl LedgerReader {
    /// Keeps the group's files reserved until the backup has all blocks.
    pub fn holding(self, files: Reserved) -> Self {
        Self { _files: Some(files), ..self }
    }

    /// Adds the ledger to a backup. If a block cannot be read, it adds the blocks before that one and returns the reason.
    pub fn write(
        mut self,
        sealer: &mut Sealer<impl Write>,
        id: GroupId,
    ) -> Result<Option<String>, BackupError> {
        let mut add = |part: &str, bytes: &[u8]| {
            sealer.item(&format!("groups/{id}/{part}"), bytes).map_err(BackupError::Write)
        };
        add("genesis", &self.documents)?;
        let mut next = 1;
        let mut failure = None;
        while next <= self.head && failure.is_none() {
            let first = next;
            let mut batch = Writer::new();
            let mut size = 0;
            while next <= self.head && size < BATCH && failure.is_none() {
                match (self.blocks)(next) {
                    Ok(encodings) => {
                        for bytes in encodings {
                            size += bytes.len();
                            batch.bytes(&bytes);
                        }
                        next += 1;
                    }
                    Err(why) => failure = Some(why),
                }
            }
            if next > first {
                add(&format!("blocks/{first}"), &batch.finish())?;
            }
        }
        Ok(failure)
    }
}

/// The ledger of an open group; `None` if the node has not received the genesis documents yet.
pub fn of_running(
    runtime: &tokio::runtime::Handle,
    group: &Arc<Group>,
) -> Result<Option<LedgerReader>, Unread> {
    let live = group.live();
    if !live.status.ready {
        return Ok(None);
    }
    if live.status.first > BlockId(1) {
        return Err(Unread::Pruned { is_producer: live.status.producing });
    }
    let documents = runtime.block_on(group.read_unanchored(|ledger| ledger.genesis()));
    let documents = documents.map_err(Unread::failed)?.to_bytes().into();
    let head = group.live().status.head.0;
    let runtime = runtime.clone();
    let group = Arc::clone(group);
    let blocks = move |id: u64| {
        let found =
            runtime.block_on(group.read_unanchored(move |ledger| ledger.block(BlockId(id))));
        let found = found.map_err(|error| format!("block {id}: {error}"))?;
        Ok([found.block.to_bytes().into(), found.certificate.to_bytes().into()])
    };
    Ok(Some(LedgerReader { documents, head, blocks: Box::new(blocks), _files: None }))
}

/// Opens the files of a group that no thread has open; `None` if there are none.
fn open(
    root: &Path,
    keystore: &Keystore,
    id: GroupId,
) -> Result<Option<(GroupStore<RealDisk>, Recovered)>, Unread> {
    let dir = group_dir(root, id);
    if !dir.is_dir() {
        return Ok(None);
    }
    let disk = RealDisk::open(&dir).map_err(Unread::failed)?;
    // Opening a store loads its state, which may be larger than the memory.
    let states = Some(MemoryBudget::new(None, None).folder(&dir, &keystore.storage_key(id)));
    let options = Options { states, ..Options::new(keystore.storage_key(id), rng(), trx_ids) };
    GroupStore::open(disk, options).map(Some).map_err(Unread::failed)
}

fn has_voting_keys(found: &Recovered) -> bool {
    found.secrets.keys().any(|name| name.starts_with("view-"))
}

/// Whether the files of a group that no thread has open are those of a producer.
pub fn is_producer(root: &Path, keystore: &Keystore, id: GroupId) -> Option<bool> {
    let (_, found) = open(root, keystore, id).ok()??;
    Some(has_voting_keys(&found))
}

/// The ledger of a group that no thread has open; `None` if the node has none.
pub fn of_files(
    root: &Path,
    keystore: &Keystore,
    id: GroupId,
) -> Result<Option<LedgerReader>, Unread> {
    let Some((store, found)) = open(root, keystore, id)? else { return Ok(None) };
    let Some(documents) = genesis_of(&found) else { return Ok(None) };
    let first = store.block(BlockId(1)).map_err(Unread::failed)?;
    if first.is_none() && found.last_certificate > BlockId(0) {
        return Err(Unread::Pruned { is_producer: has_voting_keys(&found) });
    }
    let blocks = move |id: u64| {
        let read = |bytes: Result<Option<Arc<[u8]>>, StoreError>| match bytes {
            Ok(Some(bytes)) => Ok(bytes),
            Ok(None) => Err(format!("block {id} is missing")),
            Err(error) => Err(format!("block {id}: {error}")),
        };
        Ok([read(store.block(BlockId(id)))?, read(store.certificate(BlockId(id)))?])
    };
    let head = found.last_certificate.0;
    Ok(Some(LedgerReader { documents, head, blocks: Box::new(blocks), _files: None }))
}

/// The last block in the files of a group that no thread has open, or 0; `None` if the journal cannot be read.
pub fn stored_head(root: &Path, id: GroupId) -> Option<u64> {
    let dir = group_dir(root, id);
    if !dir.is_dir() {
        return Some(0);
    }
    let disk = RealDisk::read_only(&dir);
    let stored = StoredStates::read(&disk).ok()?;
    Some(stored.range.end.saturating_sub(1))
}

fn text(error: impl ToString) -> String {
    error.to_string()
}

/// Calls `read` with the state of a group that no thread has open; `None` if the node has no block of it. The state is
/// computed from the last stored one and the blocks after that.
pub fn with_state<T>(
    root: &Path,
    keystore: &Keystore,
    group: &GroupDescriptor,
    read: impl FnOnce(&dyn Maps) -> Result<T, String>,
) -> Result<Option<T>, String> {
    let dir = group_dir(root, group.id);
    if !dir.is_dir() {
        return Ok(None);
    }
    let disk = RealDisk::read_only(&dir);
    let stored = StoredStates::read(&disk).map_err(text)?;
    if stored.range.is_empty() {
        return Ok(None);
    }
    let keys = keystore.key_ring(group).map_err(text)?;
    let scratch = Scratch::below(&dir);
    let compute = || {
        let mut check =
            HistoryCheck::<BlsGeneration>::of_journal(group, &stored.notes).map_err(text)?;
        check.set_files(scratch.files());
        let base = stored.blocks.iter().copied().max().unwrap_or_default();
        if base > 0 {
            let state = stored.state(base, Some(scratch.files())).map_err(text)?;
            let state = (BlockId(base), state.ok_or(format!("state {base} is damaged"))?);
            let certified = |id: BlockId| stored.certified(id.0);
            check.skip_to(BlockId(base + 1), &stored.notes, state, certified).map_err(text)?;
        }
        for (id, bytes) in stored.certified_after(base) {
            check.use_keys(keys.clone());
            check.add(&bytes.ok_or(format!("block {id} is damaged"))?).map_err(text)?;
        }
        read(check.state())
    };
    scratch.guard(compute).map_err(text)?.map(Some)
}
