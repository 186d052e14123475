//! What a group keeps about the callers that upload and download: their shares, and their unfinished attempts.

use std::collections::BTreeMap;
use std::sync::Arc;

use parking_lot::Mutex;
use quorate_ledger::governance::detached::Series;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};
use tokio::time::timeout;

use super::{DetachedError, Result, Shares};
use crate::limits::{MAX_OPEN_UPLOADS, MAX_PIECES_OF_CALLER, MAX_SHARE_WAIT, MAX_UPLOAD_ATTEMPTS};

/// Each share is found by the name of its caller, and serves its waiters in order.
pub struct Callers {
    /// A permit for each open upload, which collects one piece in memory.
    pub uploads: Shares<String>,
    /// A permit for each piece on its way to the disk.
    pub writes: Shares<String>,
    /// A permit for each piece on its way to the caller.
    pub reads: Shares<String>,
    pub attempts: Mutex<Attempts>,
}

impl Default for Callers {
    fn default() -> Self {
        Self {
            uploads: Shares::new(MAX_OPEN_UPLOADS),
            writes: Shares::new(MAX_PIECES_OF_CALLER),
            reads: Shares::new(MAX_PIECES_OF_CALLER),
            attempts: Mutex::default(),
        }
    }
}

/// The permit with which a transfer begins. The error is `full` if the share has none in time.
pub async fn first_permit(
    share: Arc<Semaphore>,
    full: DetachedError,
) -> Result<OwnedSemaphorePermit> {
    match timeout(MAX_SHARE_WAIT, share.acquire_owned()).await {
        Ok(Ok(permit)) => Ok(permit),
        _ => Err(full),
    }
}

/// The series of a value, and the number that follows from its idempotency key.
type AttemptId = (Series, u64);

/// The uploads with an idempotency key that have not succeeded, each with the least size of its repetition.
///
/// A caller may repeat a failed upload from a source that the attempt has used up, and so send only that source's rest.
/// Other bytes alone are no sign of that: a program may make its document anew, with a new time or nonce.
#[derive(Default)]
pub struct Attempts {
    recent: BTreeMap<AttemptId, u64>,
    /// What `recent` had when it was last full.
    older: BTreeMap<AttemptId, u64>,
}

impl Attempts {
    /// Refuses a size that the rest of the last attempt's source can have.
    pub fn check(&self, id: AttemptId, size: u64) -> Result<()> {
        let least = self.recent.get(&id).or_else(|| self.older.get(&id));
        if least.is_some_and(|least| size < *least) {
            return Err(DetachedError::KeyReused);
        }
        Ok(())
    }

    /// Notes the size that an attempt has stated. If it breaks off, the rest of its source is shorter.
    pub fn stated(&mut self, id: AttemptId, size: u64) {
        if self.recent.len() >= MAX_UPLOAD_ATTEMPTS {
            self.older = std::mem::take(&mut self.recent);
        }
        self.recent.insert(id, size);
    }

    /// Notes that all bytes of an attempt have arrived, so the rest of its source is empty.
    pub fn arrived(&mut self, id: AttemptId, size: u64) {
        self.stated(id, size.min(1));
    }

    /// Forgets an attempt whose value the store now has.
    pub fn forget(&mut self, id: AttemptId) {
        self.recent.remove(&id);
        self.older.remove(&id);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn id(number: usize) -> AttemptId {
        (Series::new("files", b"a", [1; 20]), number as u64)
    }

    #[test]
    fn a_repetition_is_refused_only_if_it_can_be_the_rest_of_a_source() {
        let taken =
            |attempts: &Attempts| [0, 4, 5, 6].map(|size| attempts.check(id(1), size).is_ok());
        let mut attempts = Attempts::default();
        attempts.stated(id(1), 5);
        assert_eq!(taken(&attempts), [false, false, true, true]);
        attempts.arrived(id(1), 5);
        assert_eq!(taken(&attempts), [false, true, true, true]);
        attempts.forget(id(1));
        assert_eq!(taken(&attempts), [true; 4]);
    }

    #[test]
    fn only_the_oldest_attempts_are_forgotten() {
        let mut attempts = Attempts::default();
        for number in 0..=2 * MAX_UPLOAD_ATTEMPTS {
            attempts.stated(id(number), 5);
        }
        assert!(attempts.check(id(MAX_UPLOAD_ATTEMPTS), 0).is_err());
        assert!(attempts.check(id(0), 0).is_ok());
    }
}
