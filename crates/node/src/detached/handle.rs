//! The way to the detached values of one open group.

use std::path::PathBuf;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use parking_lot::Mutex;
use quorate_crypto::cipher::SymmetricKey;
use quorate_ledger::encoding::ids::Address;
use quorate_ledger::governance::detached::Blob;
use quorate_p2p::Network;
use quorate_replica::detached::{DroppedTotals, Keeper, Shortage};
use quorate_storage::blobs::{BlobStore, Space};
use quorate_storage::disk::RealDisk;
use tokio::sync::{Semaphore, SetOnce, oneshot, watch};
use tokio::task::AbortHandle;
use tokio::time::{Instant, timeout};

use super::{Callers, DetachedError, Machine, Result, Shares, blocking};
use crate::audit::{AccessLog, AwaitedErasures};
use crate::limits::{MAX_COPIES, MAX_RELAYS};

/// How long a caller waits for the keeper to start, and for a restored node to catch up.
const STARTING: Duration = Duration::from_secs(10);
/// The status shows a failure of the disk for this long. The keeper usually tries again sooner.
const FAILURE_LASTS: Duration = Duration::from_secs(15);

/// Where a group's store is, and whether it is open.
struct Files {
    dir: PathBuf,
    storage_key: SymmetricKey,
    space: Space,
    store: Option<Arc<BlobStore>>,
    is_closed: bool,
}

/// What the driver publishes for those who must not wait for the keeper.
#[derive(Default)]
struct Report {
    /// The number of the last [refresh](Handle::refresh) that the driver has done.
    refreshed: u64,
    /// Whether the store had the mark of a restore when it opened.
    was_restored: bool,
    shortage: Option<Shortage>,
    dropped: DroppedTotals,
    failure: Option<(Instant, DetachedError)>,
}

/// The small values of one request that have the same readers, while they wait for a batch.
pub struct SmallUpload {
    pub readers: Vec<Address>,
    /// Each with the number of its request, as [`BlobStore::put`] takes them.
    pub blobs: Vec<(Blob, u64)>,
    pub answer: oneshot::Sender<Result<()>>,
}

/// A peer has a queue for uploads of each length, so that a paper never waits for a large file.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Length {
    Small,
    OnePiece,
    Pieces,
}

/// What bounds the transfers of a group.
pub struct Traffic {
    pub waiting: Mutex<Vec<SmallUpload>>,
    /// For the batches of small uploads, by their readers.
    pub batches: Shares<Vec<Address>>,
    /// For the transfers of uploads, by the peer's account.
    pub pushes: Shares<(Address, Length)>,
    pub relays: Arc<Semaphore>,
}

/// The part of a group's handle that leads to its blobs. The driver starts the [`Machine`] when the group has detached
/// values, so other groups never open a store.
pub struct Handle {
    pub network: Network,
    pub access_log: Arc<AccessLog>,
    pub awaited_erasures: parking_lot::Mutex<AwaitedErasures>,
    pub traffic: Traffic,
    pub callers: Callers,
    /// The task that runs the driver.
    pub driver: OnceLock<AbortHandle>,
    /// Set also on a restored node. A task that gives bytes out takes [`Self::machine`].
    pub running: SetOnce<Arc<Machine>>,
    /// Counts the calls of [`Self::refresh`].
    pub refreshes: watch::Sender<u64>,
    files: Arc<Mutex<Files>>,
    report: watch::Sender<Report>,
}

impl Handle {
    /// For a group with this [storage key](crate::keystore::Keystore::storage_key). It reads nothing yet.
    pub fn new(
        dir: PathBuf,
        storage_key: SymmetricKey,
        space: Space,
        network: Network,
        access_log: Arc<AccessLog>,
    ) -> Self {
        let files = Files { dir, storage_key, space, store: None, is_closed: false };
        let traffic = Traffic {
            waiting: Mutex::default(),
            batches: Shares::new(MAX_COPIES),
            pushes: Shares::new(MAX_COPIES),
            relays: Arc::new(Semaphore::new(MAX_RELAYS)),
        };
        Self {
            network,
            access_log,
            awaited_erasures: parking_lot::Mutex::default(),
            traffic,
            callers: Callers::default(),
            driver: OnceLock::new(),
            running: SetOnce::new(),
            refreshes: watch::Sender::default(),
            files: Arc::new(Mutex::new(files)),
            report: watch::Sender::default(),
        }
    }

    /// The store as it is, for the driver. The first call reads its files.
    pub async fn open(&self) -> Result<Arc<BlobStore>> {
        let files = Arc::clone(&self.files);
        let opened = blocking(move || {
            let mut files = files.lock();
            if files.is_closed {
                return Err(DetachedError::NotReady);
            }
            if let Some(store) = &files.store {
                return Ok(Arc::clone(store));
            }
            let disk = RealDisk::private(files.dir.clone());
            let store =
                BlobStore::open(disk, &files.storage_key, files.space.clone(), rand::random())?;
            Ok(Arc::clone(files.store.insert(Arc::new(store))))
        });
        let store = opened.await?;
        self.report.send_modify(|report| report.was_restored = store.is_restored());
        Ok(store)
    }

    /// Waits until the driver has given the keeper the state that the node has now, or has failed to.
    pub async fn refresh(&self) {
        self.refreshes.send_modify(|count| *count += 1);
        let number = *self.refreshes.borrow();
        drop(self.report.subscribe().wait_for(|report| report.refreshed >= number).await);
    }

    /// Ends the refreshes up to this number.
    pub fn refreshed(&self, number: u64) {
        self.report.send_modify(|report| report.refreshed = report.refreshed.max(number));
    }

    /// The machine, if the node may serve callers and peers now.
    pub fn machine_now(&self) -> Result<&Arc<Machine>> {
        self.running.get().filter(|machine| machine.may_serve()).ok_or_else(|| self.obstacle())
    }

    /// As [`Self::machine_now`], but it waits a while for a node that is starting.
    pub async fn machine(&self) -> Result<&Arc<Machine>> {
        if self.machine_now().is_err() {
            let ready = async {
                self.refresh().await;
                self.running.wait().await.until(Keeper::may_serve).await;
            };
            drop(timeout(STARTING, ready).await);
        }
        self.machine_now()
    }

    /// The store of [`Self::machine`].
    pub async fn store(&self) -> Result<Arc<BlobStore>> {
        Ok(Arc::clone(&self.machine().await?.store))
    }

    /// The store after the erasures that this node's state has. It needs no membership, no peer and no ledger, and so
    /// can have values that the group has erased since a backup.
    pub async fn store_for_operator(&self) -> Result<Arc<BlobStore>> {
        self.refresh().await;
        let Some(machine) = self.running.get() else { return self.open().await };
        let erased = timeout(STARTING, machine.until(Keeper::has_erased)).await;
        erased.map_err(|_| self.failure().unwrap_or(DetachedError::NotReady))?;
        Ok(Arc::clone(&machine.store))
    }

    /// Whether the store is open, and the node has not caught up with the group since a restore.
    pub fn is_restored(&self) -> bool {
        self.running.get().map_or_else(|| self.report.borrow().was_restored, |it| !it.may_serve())
    }

    fn obstacle(&self) -> DetachedError {
        let waits =
            if self.is_restored() { DetachedError::Restored } else { DetachedError::NotReady };
        self.failure().unwrap_or(waits)
    }

    /// What the node lacked a moment ago; `None` until the keeper has started.
    pub fn shortage(&self) -> Option<Shortage> {
        self.report.borrow().shortage.clone()
    }

    /// The values from dropped blocks that the node held a moment ago.
    pub fn dropped(&self) -> DroppedTotals {
        self.report.borrow().dropped
    }

    pub fn set_counts(&self, shortage: Shortage, dropped: DroppedTotals) {
        self.report.send_modify(|report| {
            report.shortage = Some(shortage);
            report.dropped = dropped;
        });
    }

    /// How the disk has failed the driver, if it did so recently.
    pub fn failure(&self) -> Option<DetachedError> {
        let (at, error) = self.report.borrow().failure.clone()?;
        (at.elapsed() < FAILURE_LASTS).then_some(error)
    }

    pub fn set_failure(&self, error: DetachedError) {
        self.report.send_modify(|report| report.failure = Some((Instant::now(), error)));
    }

    /// Ends the driver, and blocks until no thread writes to the files.
    pub fn close(&self) {
        if let Some(driver) = self.driver.get() {
            driver.abort();
        }
        let mut files = self.files.lock();
        files.is_closed = true;
        if let Some(store) = files.store.take() {
            store.close();
        }
        self.refreshed(u64::MAX);
    }
}
