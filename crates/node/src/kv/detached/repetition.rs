//! Recognises a repeated upload by its idempotency key. The same bytes get the same reference.
//!
//! Other bytes can be a further value of the same write, or a document that its program has made anew. So the node
//! refuses only what can be the rest of a used source. The group does only one write with the key.

use quorate_crypto::hash::Hasher;
use quorate_ledger::encoding::ids::TrxId;
use quorate_ledger::governance::detached::{Blob, BlobId, Series};
use quorate_ledger::state::State;
use quorate_replica::detached::access::is_outdated;
use quorate_storage::blobs::BlobStore;

use crate::detached::{DetachedError, Handle, Result};

/// Names one value of a request by the request's idempotency key. Both numbers are 0 if it has none.
#[derive(Clone, Copy)]
pub struct Request {
    pub series: Series,
    /// The store keeps it with the blob. It is the same for both forms of the key, and however a client divides the
    /// values of a write among requests.
    pub number: u64,
    /// Follows from the key as it was sent and the value's place, as in the records of release 0.5.0.
    as_sent: u64,
}

impl Request {
    /// `place` counts the values before this one in the request, and `rank` those among them of the same series.
    pub fn new(series: Series, key: Option<&[u8]>, place: usize, rank: usize) -> Self {
        let number = |key: &[u8], count: usize| {
            let hash = Hasher::new("quorate.upload.v1").field(key).u64(count as u64).finish();
            hash.0.first_chunk().copied().map_or(0, u64::from_be_bytes)
        };
        Self {
            series,
            number: key.map_or(0, |key| number(TrxId::open_key_for(key).as_bytes(), rank)),
            as_sent: key.map_or(0, |key| number(key, place)),
        }
    }

    /// The values that earlier requests with this key have uploaded.
    pub fn stored(self, store: &BlobStore) -> Vec<BlobId> {
        let numbers = [self.number, self.as_sent].into_iter().filter(|number| *number != 0);
        numbers.flat_map(|number| store.requested(self.series, number)).collect()
    }

    /// Refuses a size that does not fit the earlier attempts, before the caller sends the bytes.
    pub fn check_size(self, handle: &Handle, size: u64) -> Result<()> {
        if self.number == 0 {
            return Ok(());
        }
        let stored = self.stored(&handle.machine_now()?.store);
        let mut attempts = handle.callers.attempts.lock();
        if stored.iter().all(|id| id.size != size) {
            if size == 0 && !stored.is_empty() {
                return Err(DetachedError::KeyReused);
            }
            attempts.check((self.series, self.number), size)?;
        }
        attempts.stated((self.series, self.number), size);
        Ok(())
    }

    /// The earlier upload that `blob` repeats. Its write must get the same reference, and so the same salt.
    pub async fn earlier(
        self,
        handle: &Handle,
        state: &State,
        blob: &Blob,
    ) -> Result<Option<Blob>> {
        if self.number == 0 {
            return Ok(None);
        }
        let machine = handle.machine_now()?;
        let mut has_other_bytes = false;
        for id in self.stored(&machine.store) {
            let Ok(earlier) = machine.on_disk(move |store| store.read(&id)).await else { continue };
            if is_outdated(state, &id, earlier.after) {
                continue;
            }
            if !earlier.manifest.has_bytes_of(&blob.manifest) {
                has_other_bytes = true;
            } else if earlier.readers == blob.readers
                && machine.ask(|keeper, env| keeper.holds(env, &id)).await
            {
                return Ok(Some(earlier));
            }
        }
        let size = blob.manifest.size();
        if size == 0 && has_other_bytes {
            return Err(DetachedError::KeyReused);
        }
        let mut attempts = handle.callers.attempts.lock();
        attempts.check((self.series, self.number), size)?;
        attempts.arrived((self.series, self.number), size);
        Ok(None)
    }

    /// From now on the store alone knows the value.
    pub fn succeeded(self, handle: &Handle) {
        handle.callers.attempts.lock().forget((self.series, self.number));
    }
}
