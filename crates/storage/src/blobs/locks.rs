//! A lock for each blob. A call takes all its locks at once, so no two calls wait for each other.

use std::collections::BTreeSet;

use parking_lot::{Condvar, Mutex};
use quorate_ledger::governance::detached::BlobId;

use super::error::{BlobStoreError, Result};

#[derive(Default)]
pub struct Locks {
    state: Mutex<LockTable>,
    released: Condvar,
}

#[derive(Default)]
struct LockTable {
    locked: BTreeSet<BlobId>,
    /// The calls in progress, also those that lock no blob.
    calls: usize,
    is_closed: bool,
}

/// Holds the locks of some blobs, and keeps the store open.
pub struct Locked<'a> {
    locks: &'a Locks,
    ids: Vec<BlobId>,
}

impl Locks {
    pub fn lock(&self, ids: &[BlobId]) -> Result<Locked<'_>> {
        let mut state = self.state.lock();
        while ids.iter().any(|id| state.locked.contains(id)) {
            self.released.wait(&mut state);
        }
        if state.is_closed {
            return Err(BlobStoreError::Closed);
        }
        state.locked.extend(ids);
        state.calls += 1;
        Ok(Locked { locks: self, ids: ids.to_vec() })
    }

    pub fn require_open(&self) -> Result<()> {
        if self.state.lock().is_closed { Err(BlobStoreError::Closed) } else { Ok(()) }
    }

    /// Refuses further locks, and waits until all are released.
    pub fn close(&self) {
        let mut state = self.state.lock();
        state.is_closed = true;
        while state.calls > 0 {
            self.released.wait(&mut state);
        }
    }
}

impl Drop for Locked<'_> {
    fn drop(&mut self) {
        let mut state = self.locks.state.lock();
        for id in &self.ids {
            state.locked.remove(id);
        }
        state.calls -= 1;
        self.locks.released.notify_all();
    }
}
