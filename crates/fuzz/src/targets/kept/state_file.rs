//! The summary, the rows and the tree's pages in the file of a state. The fuzzer replaces or adds one key of the file.

use std::collections::BTreeMap;
use std::panic::{AssertUnwindSafe, catch_unwind, resume_unwind};
use std::sync::{Arc, LazyLock, Mutex};

use quorate_crypto::hash::Digest;
use quorate_ledger::chain::block::BlockSecret;
use quorate_ledger::encoding::ids::BlockId;
use quorate_ledger::governance::billing::Recorder;
use quorate_ledger::state::file::{
    BlobError, BlobFile, Committed, Put, StateFile, StateFiles, StoredRange,
};
use quorate_ledger::state::{KeptState, Key, State, StateTree, Value, WriteSet};

use crate::fixtures::group;
use crate::input::{join, parts};

/// Enough keys for an inner page above the leaf pages.
const KEYS: u8 = 36;

/// How a state refuses its file.
struct Refuted;

/// The keys of one file, without the database that would refuse a changed byte.
#[derive(Clone, Debug, Default)]
struct File(Arc<Mutex<BTreeMap<Vec<u8>, Value>>>);

impl File {
    fn with<T>(&self, work: impl FnOnce(&mut BTreeMap<Vec<u8>, Value>) -> T) -> T {
        work(&mut self.0.lock().expect("no holder panics"))
    }
}

impl Committed for File {
    fn get(&self, key: &[u8]) -> Option<Value> {
        self.with(|rows| rows.get(key).cloned())
    }

    fn get_once(&self, key: &[u8]) -> Option<Value> {
        self.get(key)
    }

    fn range(&self, from: &[u8], to: &[u8]) -> StoredRange {
        let found = self.with(|rows| {
            let within = rows.range(from.to_vec()..).take_while(|(key, _)| key[..] < *to);
            Vec::from_iter(within.map(|(key, value)| (Key::from(&key[..]), Arc::clone(value))))
        });
        Box::new(found.into_iter())
    }

    /// libFuzzer's hook would take a panic for a finding.
    fn refute(&self, _: &str) -> ! {
        resume_unwind(Box::new(Refuted))
    }
}

impl StateFile for File {
    fn is_writable(&self) -> bool {
        true
    }

    fn commit(self: Arc<Self>, fill: &mut dyn FnMut(Put<'_>)) -> Arc<dyn Committed> {
        fill(&mut |key, value| {
            self.with(|rows| rows.extend(value.map(|value| (key.to_vec(), value.into()))));
        });
        self
    }

    fn is_whole(&self) {}
}

impl StateFiles for File {
    fn create(&self) -> Option<Arc<dyn StateFile>> {
        Some(Arc::new(self.clone()))
    }

    fn create_blob(&self) -> Result<Arc<dyn BlobFile>, BlobError> {
        unreachable!("only `cft` groups have blobs")
    }

    fn is_commit_overdue(&self, _: u64) -> bool {
        true
    }

    fn allowance(&self) -> u64 {
        0
    }

    fn set_used(&self, _: u64) {}

    fn begin(&self, work: Box<dyn FnOnce() + Send>) {
        work();
    }

    fn set_urgency(&self, _: u64, _: u32) {}

    fn wait(&self) {}

    fn wait_at_stop(&self) -> bool {
        true
    }

    fn threads(&self) -> usize {
        1
    }

    fn join(&self, own: &mut dyn FnMut(), other: &mut (dyn FnMut() + Send)) {
        own();
        other();
    }
}

static GENUINE: LazyLock<BTreeMap<Vec<u8>, Value>> = LazyLock::new(|| {
    let (mut plain, file) = (State::new(), File::default());
    plain.apply(&writes(0..KEYS));
    let (secret, cipher) = (BlockSecret([1; 32]), group::descriptor().cipher_key);
    let mut state = Recorder::new(BlockId(1), &secret, &cipher, false).convert(&plain);
    let mut tree = StateTree::of(&state);
    state.set_files(Some(Arc::new(file.clone())));
    state.keep(Some(&mut tree), (BlockId(1), Digest::default()), b"note").expect("it has room");
    file.with(std::mem::take)
});

fn writes(keys: impl Iterator<Item = u8>) -> WriteSet {
    let mut writes = WriteSet::new();
    keys.for_each(|key| writes.put("public:map", [key], [key]).expect("a small value"));
    writes
}

/// Reads all rows, and pages on both sides of the root. Returns the number of rows.
fn read(rows: BTreeMap<Vec<u8>, Value>) -> Option<usize> {
    let file = Arc::new(File(Arc::new(rows.into())));
    let KeptState { state, tree, .. } = KeptState::open(file.clone(), file.clone(), file)?;
    drop(tree.map(|tree| tree.after(&writes(0..4))));
    Some(state.maps().map(|map| state.iter(map).count()).sum())
}

/// The state reads the file, or refutes it.
pub fn check(input: &[u8]) {
    let [key, value] = parts(input)[..] else { return };
    let mut rows = GENUINE.clone();
    rows.insert(key.to_vec(), value.into());
    if let Err(panic) = catch_unwind(AssertUnwindSafe(|| read(rows))) {
        assert!(panic.is::<Refuted>());
    }
}

pub fn seeds() -> Vec<Vec<u8>> {
    assert!(read(GENUINE.clone()) >= Some(KEYS.into()));
    GENUINE.iter().map(|(key, value)| join(&[&key[..], value])).collect()
}
