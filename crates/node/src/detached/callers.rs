//! What a group keeps about the callers that upload and download: their shares, and their unfinished attempts.

use std::collections::BTreeMap;
use std::sync::Arc;

use parking_lot::Mutex;
use quorate_crypto::hash::Digest;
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

#[derive(Clone, Copy)]
struct Attempt {
    size: u64,
    /// `None` if not all bytes have arrived.
    digest: Option<Digest>,
}

/// The uploads with an idempotency key that have not succeeded. The store keeps nothing of a failed upload, but
/// that is the one which a caller repeats, perhaps from a stream that the first attempt has used up.
#[derive(Default)]
pub struct Attempts {
    recent: BTreeMap<AttemptId, Attempt>,
    /// What `recent` had when it was last full.
    older: BTreeMap<AttemptId, Attempt>,
}

impl Attempts {
    /// Records an attempt, unless an earlier one had other bytes.
    pub fn note(&mut self, id: AttemptId, size: u64, digest: Option<Digest>) -> Result<()> {
        let earlier = self.recent.get(&id).or_else(|| self.older.get(&id)).copied();
        let earlier = earlier.unwrap_or(Attempt { size, digest });
        if earlier.size != size || earlier.digest.zip(digest).is_some_and(|(old, new)| old != new) {
            return Err(DetachedError::KeyReused);
        }
        if self.recent.len() >= MAX_UPLOAD_ATTEMPTS {
            self.older = std::mem::take(&mut self.recent);
        }
        self.recent.insert(id, Attempt { size, digest: earlier.digest.or(digest) });
        Ok(())
    }

    /// Forgets an attempt whose value the store now has, so that no digest outlasts the value's erasure.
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
    fn a_repetition_must_fit_all_that_earlier_attempts_have_shown() {
        let mut attempts = Attempts::default();
        for (size, digest, fits) in [
            (5, None, true),
            (0, None, false),
            (5, Some(1), true),
            (5, None, true),
            (5, Some(2), false),
            (5, Some(1), true),
        ] {
            let noted = attempts.note(id(1), size, digest.map(|byte| Digest([byte; 32])));
            assert_eq!(noted.is_ok(), fits, "{size} {digest:?}");
        }
    }

    #[test]
    fn only_the_oldest_attempts_are_forgotten() {
        let mut attempts = Attempts::default();
        for number in 0..=2 * MAX_UPLOAD_ATTEMPTS {
            attempts.note(id(number), 5, None).expect("a new key");
        }
        assert!(attempts.note(id(MAX_UPLOAD_ATTEMPTS), 0, None).is_err());
        assert!(attempts.note(id(0), 0, None).is_ok());
    }
}
