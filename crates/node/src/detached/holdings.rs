//! What the callers and the tasks of one open group share about its detached values.

use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use parking_lot::Mutex;
use quorate_crypto::cipher::SymmetricKey;
use quorate_crypto::hash::Hasher;
use quorate_ledger::encoding::ids::Address;
use quorate_ledger::governance::detached::Series;
use quorate_p2p::Network;
use tokio::sync::{Notify, Semaphore, SetOnce, oneshot, watch};
use tokio::task::AbortHandle;
use tokio::time::{Instant, timeout};

use super::shelf::{Shelf, Totals};
use super::wire::{Parcel, Row};
use super::{DetachedError, RESTORED};
use crate::limits::{MAX_LARGE_STREAMS, MAX_RELAYS, MAX_SMALL_COPIES};

/// How long a caller waits for the keeper's first pass.
const STARTING: Duration = Duration::from_secs(10);

/// A value that the ledger names for this node, and that it lacks.
#[derive(Clone, Copy)]
pub struct Lack {
    pub is_large: bool,
    /// When it begins to count for the node's health.
    pub overdue: Instant,
}

/// Small uploads for the same readers that wait to be stored and copied.
pub struct Job {
    pub readers: Vec<Address>,
    /// Each with its [`request`](super::shelf::Record::request).
    pub parcels: Vec<(Parcel, u64)>,
    pub answer: oneshot::Sender<Result<(), DetachedError>>,
}

/// See the module.
pub struct Holdings {
    pub network: Network,
    dir: PathBuf,
    key: SymmetricKey,
    opened: Mutex<Option<Arc<Shelf>>>,
    is_closed: AtomicBool,
    /// The shelf, once the keeper has compared it with the ledger.
    pub ready: SetOnce<Arc<Shelf>>,
    pub keeper: OnceLock<AbortHandle>,
    /// Makes the keeper look at once.
    pub wake: Notify,
    pub missing: Mutex<BTreeMap<Row, Lack>>,
    /// Changes when `missing` grows.
    pub wanted: watch::Sender<()>,
    /// The series of which a value has turned out to be damaged.
    pub damaged: Mutex<BTreeSet<Series>>,
    /// Why the keeper's last pass has failed.
    pub failure: Mutex<Option<DetachedError>>,
    /// When a transfer to each account has failed last. The node asks such an account after the others.
    pub failed: Mutex<BTreeMap<Address, Instant>>,
    pub jobs: Mutex<Vec<Job>>,
    pub small_copies: Semaphore,
    pub uploads: Arc<Semaphore>,
    pub downloads: Arc<Semaphore>,
    pub relays: Arc<Semaphore>,
}

impl Holdings {
    /// For a group with this [storage key](crate::keystore::Keystore::storage_key). It reads nothing yet.
    pub fn new(dir: PathBuf, storage_key: &SymmetricKey, network: Network) -> Self {
        let key = Hasher::new("quorate.detached-slots.v1").field(storage_key.as_bytes()).finish();
        Self {
            network,
            dir,
            key: SymmetricKey(key.0),
            opened: Mutex::default(),
            is_closed: AtomicBool::default(),
            ready: SetOnce::new(),
            keeper: OnceLock::new(),
            wake: Notify::new(),
            missing: Mutex::default(),
            wanted: watch::Sender::default(),
            damaged: Mutex::default(),
            failure: Mutex::default(),
            failed: Mutex::default(),
            jobs: Mutex::default(),
            small_copies: Semaphore::new(MAX_SMALL_COPIES),
            uploads: Arc::new(Semaphore::new(MAX_LARGE_STREAMS)),
            relays: Arc::new(Semaphore::new(MAX_RELAYS)),
            downloads: Arc::new(Semaphore::new(MAX_LARGE_STREAMS)),
        }
    }

    /// The shelf for the keeper. The first call reads the files, and blocks.
    pub fn open(&self) -> Result<Arc<Shelf>, DetachedError> {
        let mut opened = self.opened.lock();
        if self.is_closed.load(Ordering::SeqCst) {
            return Err(DetachedError::NotReady);
        }
        Ok(Arc::clone(match &mut *opened {
            Some(shelf) => shelf,
            none => none.insert(Arc::new(Shelf::open(&self.dir, self.key.clone())?)),
        }))
    }

    /// The file that a restore has left.
    pub fn restored(&self) -> PathBuf {
        self.dir.join(RESTORED)
    }

    /// The shelf for callers and peers.
    pub async fn shelf(&self) -> Result<Arc<Shelf>, DetachedError> {
        if !self.ready.initialized() {
            self.wake.notify_one();
        }
        let ready = timeout(STARTING, self.ready.wait()).await.map(Arc::clone);
        ready.map_err(|_| self.failure.lock().clone().unwrap_or(DetachedError::NotReady))
    }

    /// Lets the keeper look for what a series lacks now.
    pub fn note_damage(&self, series: Series) {
        metrics::counter!("quorate_detached_damaged_total").increment(1);
        self.damaged.lock().insert(series);
        self.wake.notify_one();
    }

    /// How much the node holds.
    pub fn totals(&self) -> Totals {
        self.ready.get().map(|shelf| shelf.totals()).unwrap_or_default()
    }

    /// How many values the node lacks, and one that it has lacked for too long.
    pub fn shortage(&self) -> (usize, Option<Row>) {
        let (missing, now) = (self.missing.lock(), Instant::now());
        (missing.len(), missing.iter().find(|(_, lack)| lack.overdue <= now).map(|(row, _)| *row))
    }

    /// Ends the tasks, and waits until no thread writes to the files.
    pub fn close(&self) {
        self.is_closed.store(true, Ordering::SeqCst);
        self.keeper.get().into_iter().for_each(AbortHandle::abort);
        self.opened.lock().iter().for_each(|shelf| shelf.close());
    }
}
