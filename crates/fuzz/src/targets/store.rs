//! The files of a group on disk. The fuzzer replaces or adds one file of a genuine directory.
//!
//! An input has a byte that says whether the target repairs the checksums, the file's name, and
//! its contents.

mod checksums;

use std::sync::{Arc, LazyLock};

use quorate_consensus::core::{Durable as _, Journal as _, Record, TileId, Topic};
use quorate_crypto::cipher::SymmetricKey;
use quorate_ledger::encoding::ids::BlockId;
use quorate_ledger::state::{State, WriteSet};
use quorate_simulator::disk::FaultyDisk;
use quorate_storage::blocks::BlockFiles;
use quorate_storage::cft::{self, CftLog};
use quorate_storage::check::{self, StoredStates};
use quorate_storage::disk::Disk as _;
use quorate_storage::error::OpenError;
use quorate_storage::keys::KeyIndex;
use quorate_storage::posts::{PostFinder, Tail};
use quorate_storage::store::{GroupStore, Options};

use crate::fixtures::rng;
use crate::fixtures::service::{self, HISTORY};
use crate::input::{join, parts, tagged};

const DIRS: [&str; 5] = ["", "vault/", "key_index/", "ledger/", "snapshots/"];

/// The number of genuine blocks. They fill several files.
const BLOCKS: u64 = 9;

const TILE: TileId = TileId { level: 0, index: 0 };

/// A copy of `genuine` with the file of the input.
fn changed(genuine: &FaultyDisk, input: &[u8]) -> Option<FaultyDisk> {
    let (&repairs, rest) = input.split_first()?;
    let [name, contents] = parts(rest)[..] else { return None };
    let (name, mut contents) = (str::from_utf8(name).ok()?, contents.to_vec());
    let file = DIRS.iter().rev().find_map(|dir| name.strip_prefix(dir))?;
    let is_plain = |byte: u8| byte.is_ascii_alphanumeric() || b"_-.".contains(&byte);
    // On a real disk, a file cannot have the name of a directory.
    let is_dir = DIRS.iter().any(|dir| dir.trim_end_matches('/') == name);
    if is_dir || !file.starts_with(char::is_alphanumeric) || !file.bytes().all(is_plain) {
        return None;
    }
    if repairs & 1 == 1 {
        checksums::repair(name, &mut contents);
    }
    let mut disk = genuine.copy();
    let _ = disk.remove(name);
    if !contents.is_empty() {
        disk.write(name, 0, &contents).expect("a healthy disk");
    }
    Some(disk)
}

fn seeds_of(disk: &FaultyDisk) -> Vec<Vec<u8>> {
    let mut seeds = Vec::new();
    for dir in DIRS {
        for file in disk.list(dir.trim_end_matches('/')).unwrap_or_default() {
            let name = format!("{dir}{file}");
            let Ok(contents) = disk.read(&name, 0, usize::MAX) else { continue };
            let mut repaired = contents.clone();
            checksums::repair(&name, &mut repaired);
            // A journal of Raft is used again, and keeps frames with an older salt.
            let stale =
                if name.starts_with("raft_") { contents.len().min(1024) } else { contents.len() };
            assert!(repaired[..stale] == contents[..stale], "the checksums of {name} have moved");
            seeds.push(tagged(1, join(&[name.as_bytes(), &contents])));
        }
    }
    seeds
}

/// The store does not decode blocks. Here a block is the ids of its transactions.
fn trx_ids(block: &[u8]) -> Vec<[u8; 16]> {
    block.as_chunks().0.to_vec()
}

fn open(
    disk: &FaultyDisk,
) -> Result<(GroupStore<FaultyDisk>, quorate_consensus::core::Recovered), OpenError> {
    let options = Options::new(SymmetricKey([6; 32]), rng(0), trx_ids);
    GroupStore::open(disk.clone(), Options { chunk_size: 160, journal_size: 2048, ..options })
}

fn block(id: BlockId) -> Vec<Record> {
    let bytes: Arc<[u8]> = [[id.0 as u8; 16], [!id.0 as u8; 16]].concat().into();
    vec![
        Record::Block { id, trx_ids: trx_ids(&bytes), bytes: Arc::clone(&bytes) },
        Record::Writes { id, bytes: Arc::clone(&bytes) },
        Record::Certificate { id, bytes: Arc::clone(&bytes) },
        Record::Forget { topic: Topic::Vote, prefix: Vec::new() },
        Record::Note { topic: Topic::Vote, key: vec![id.0 as u8], bytes },
    ]
}

fn search_posts(disk: &FaultyDisk, head: BlockId) {
    let (tail, senders) = (Tail::default(), ["1".to_owned()]);
    let senders_of = |block: &[u8]| vec![(block.first().unwrap_or(&0) % 2).to_string()];
    let mut finder = PostFinder::new(disk.clone(), &tail, senders_of, head, &senders);
    for id in 1..=BLOCKS.min(head.0) {
        let _ = finder.next(BlockId(id), id % 2 == 0);
    }
}

static STORE: LazyLock<FaultyDisk> = LazyLock::new(|| {
    let disk = FaultyDisk::new(0);
    let (mut store, _) = open(&disk).expect("an empty disk");
    let (mut state, mut writes) = (State::new(), WriteSet::new());
    writes.put("map", b"key", b"value".as_slice()).expect("a small write");
    state.apply(&writes);
    let secret = Record::Secret { name: "view-1".to_owned(), bytes: Some(vec![1; 32]) };
    let tile = Record::Tile { id: TILE, bytes: [7; 40].into() };
    let last = vec![secret, tile, Record::Snapshot { id: BlockId(BLOCKS), state, can_wait: true }];
    for records in (1..=BLOCKS).map(BlockId).map(block).chain([last]) {
        store.append(&records).expect("a healthy disk");
    }
    search_posts(&disk, BlockId(BLOCKS));
    let mut keys = KeyIndex::open(disk.clone()).expect("no index yet");
    keys.reset(1).expect("a healthy disk");
    (1..4).for_each(|key| keys.push([[key; 16]].into_iter()));
    keys.flush([1; 32]).expect("a healthy disk");
    disk
});

/// Reads everything, and appends a block.
fn use_store(disk: &FaultyDisk) -> Result<(), OpenError> {
    let (mut store, recovered) = open(disk)?;
    for id in (0..=BLOCKS + 1).map(BlockId) {
        let _ = (store.block(id), store.certificate(id), store.writes(id));
        let _ = (store.find_trx(&[id.0 as u8; 16]), store.trx_ids(id, id));
    }
    for (id, _) in store.checkpoints().unwrap_or_default() {
        let _ = store.segment(id, 0);
    }
    let _ = (store.stats(), store.missing_ids(), store.tile(TILE));
    search_posts(disk, recovered.last_certificate);
    if recovered.last_block == recovered.last_certificate && recovered.last_block.0 <= BLOCKS {
        let _ = store.append(&block(recovered.last_block.next()));
    }
    Ok(())
}

/// The store of a `poa` or `bft` group opens or refuses, and after a repair it opens.
pub fn blocks(input: &[u8]) {
    let Some(mut disk) = changed(&STORE, input) else { return };
    let _ = check::check(&disk);
    let mut files = BlockFiles::new(disk.clone());
    (0..=BLOCKS + 1).for_each(|id| drop(files.get(id)));
    if let Ok(states) = StoredStates::read(&disk) {
        states.blocks.iter().for_each(|id| drop((states.state(*id, None), states.certified(*id))));
    }
    if let Ok(keys) = KeyIndex::open(disk.copy()) {
        let _ = (keys.at_or_before(&[2; 16], u64::MAX), keys.at_or_after(&[2; 16], 0));
    }
    if let Err(OpenError::Corrupt(_)) = use_store(&disk.copy())
        && check::repair(&mut disk).is_ok()
        && let Err(OpenError::Corrupt(damage)) = use_store(&disk)
    {
        panic!("the store does not open after its repair: {damage}");
    }
}

pub fn block_seeds() -> Vec<Vec<u8>> {
    seeds_of(&STORE)
}

/// The log of a `cft` group opens or refuses, and what it reads are whole entries.
pub fn signed_log(input: &[u8]) {
    let Some(disk) = changed(&HISTORY.disk, input) else { return };
    let _ = (check::check(&disk), cft::Reader::new(disk.clone(), Vec::new()).entries(1));
    // A restore opens ledger files that have no journal.
    let mut restored = disk.copy();
    for journal in ["raft_0", "raft_1", "raft_commit"] {
        let _ = restored.remove(journal);
    }
    for (disk, adopt) in [(disk, false), (restored, true)] {
        let Ok((log, found)) = CftLog::open(disk, cft::Options { adopt, ..service::options() })
        else {
            continue;
        };
        if found.base < found.last {
            let entries = log.entries(found.base + 1..=found.last, 1 << 20).unwrap_or_default();
            assert!(entries.iter().all(|entry| cft::is_framed(entry)));
        }
        log.chunks().iter().for_each(|chunk| drop(log.read_chunk(&chunk.name, 0, 1 << 20)));
        found.snapshots.iter().for_each(|name| drop(log.read_snapshot(*name, 0, 1 << 20)));
        let _ = log.stats();
    }
}

/// Single entries of such a log, as a replay reads them while the node runs.
pub(super) fn lookup(input: &[u8]) {
    let disk = changed(&HISTORY.disk, input);
    let Some(mut lookup) = disk.and_then(|disk| cft::Lookup::open(disk, Vec::new())) else {
        return;
    };
    assert!((0..40).step_by(3).filter_map(|seqno| lookup.get(seqno)).all(|it| cft::is_framed(&it)));
}

pub fn signed_log_seeds() -> Vec<Vec<u8>> {
    seeds_of(&HISTORY.disk)
}
