//! Stores a caller's upload, and sends it to other readers until the keeper acknowledges it.

use std::collections::BTreeMap;
use std::io;
use std::sync::Arc;
use std::time::Duration;

use futures::future::join_all;
use quorate_ledger::encoding::ids::Address;
use quorate_ledger::governance::detached::Blob;
use quorate_replica::detached::{CopyStep, Copying, Origin};
use quorate_storage::blobs::BlobStore;
use tokio::sync::oneshot;
use tokio::time::{sleep, timeout};

use super::context::Context;
use super::peers::Peer;
use super::relay;
use super::transfer::Failure;
use crate::detached::{DetachedError, Leased, Machine, Result, SmallUpload};
use crate::groups::blocks::Group;

/// How long a batch waits for its turn at one peer. A transfer to a silent peer ends after as long.
const QUEUEING: Duration = Duration::from_secs(30);

/// Copies uploads that have the same readers.
pub struct Copier {
    pub group: Arc<Group>,
    pub machine: Arc<Machine>,
    /// As an entry lists them.
    pub readers: Vec<Address>,
}

impl Copier {
    /// Queues small blobs for the next batch of their readers, so an absent reader delays only its own values.
    pub fn enqueue(self, blobs: Vec<(Blob, u64)>) -> oneshot::Receiver<Result<()>> {
        let (answer, answered) = oneshot::channel();
        let upload = SmallUpload { readers: self.readers.clone(), blobs, answer };
        self.group.detached.traffic.waiting.lock().push(upload);
        tokio::spawn(self.run_batch());
        answered
    }

    async fn run_batch(self) {
        let traffic = &self.group.detached.traffic;
        let _permit = traffic.batches.of(self.readers.clone()).acquire_owned().await;
        let mut batch =
            Vec::from_iter(traffic.waiting.lock().extract_if(.., |it| it.readers == self.readers));
        batch.retain(|upload| !upload.answer.is_closed());
        if batch.is_empty() {
            return;
        }
        // The leases outlast the second attempts, because the keeper destroys a failed upload with its last lease.
        let mut leases = Vec::new();
        let all = batch.iter().flat_map(|upload| upload.blobs.iter().cloned()).collect();
        let result = self.store_and_copy(all, &mut leases).await;
        if batch.len() == 1 || matches!(result, Ok(()) | Err(DetachedError::NotCopied(_))) {
            for upload in batch {
                drop(upload.answer.send(result.clone()));
            }
        } else {
            // One request can have caused the error, and the others must not fail with it.
            join_all(batch.into_iter().map(|upload| self.run_alone(upload))).await;
        }
    }

    async fn run_alone(&self, upload: SmallUpload) {
        let result = self.store_and_copy(upload.blobs, &mut Vec::new()).await;
        drop(upload.answer.send(result));
    }

    /// Puts blobs with the numbers of their requests into the store, and copies them. Their lease is added to `leases`.
    pub async fn store_and_copy(
        &self,
        blobs: Vec<(Blob, u64)>,
        leases: &mut Vec<Leased>,
    ) -> Result<()> {
        let (blobs, requests): (Vec<Blob>, Vec<u64>) = blobs.into_iter().unzip();
        let put = move |store: &BlobStore, blobs: Vec<Blob>| {
            store.put(&Vec::from_iter(blobs.into_iter().zip(requests)))
        };
        let leased = self.machine.admit(Origin::Caller, blobs.clone(), put).await?;
        let copying = Copying::new(leased.ids().to_vec(), self.readers.clone());
        leases.push(leased);
        self.copy(&blobs, copying).await
    }

    async fn copy(&self, blobs: &[Blob], mut copying: Copying) -> Result<()> {
        let mut reasons = BTreeMap::new();
        // A value of one piece is at the other readers as soon without a relay.
        let mut to_relay = blobs.first().filter(|blob| blob.manifest.pieces() > 1);
        loop {
            let step = self.machine.copy(Context::of(&self.group)?.state(), &mut copying).await;
            match step {
                CopyStep::Send { peer, others } => {
                    match self.send(blobs, peer, others, &mut to_relay, &mut copying).await {
                        Ok(()) => copying.taken(),
                        Err(Failure::Own(error)) => return Err(error),
                        Err(failure) => {
                            let name = Context::of(&self.group)?.name(&peer);
                            reasons.insert(peer, format!("{name}: {failure}"));
                        }
                    }
                }
                CopyStep::Wait(pause) => sleep(pause).await,
                CopyStep::Acknowledge => return Ok(()),
                CopyStep::NotCopied => {
                    let reasons = Vec::from_iter(reasons.into_values());
                    return Err(DetachedError::NotCopied(reasons.join("; ")));
                }
                CopyStep::Lost => return Err(DetachedError::Outdated),
            }
        }
    }

    /// Sends the blobs to one reader. The first reader that answers relays `to_relay` to the `others`.
    async fn send(
        &self,
        blobs: &[Blob],
        account: Address,
        others: Vec<Address>,
        to_relay: &mut Option<&Blob>,
        copying: &mut Copying,
    ) -> std::result::Result<(), Failure> {
        // A large upload has its own permit, and small ones must not wait for it.
        let _permit = if blobs.iter().any(Blob::is_large) {
            None
        } else {
            let permit = self.group.detached.traffic.pushes.of(account).acquire_owned();
            timeout(QUEUEING, permit).await.map_err(io::Error::from)?.ok()
        };
        let mut peer = Peer::of(&self.group, account).await?;
        if let Some(blob) = to_relay.take() {
            let group = Arc::clone(&self.group);
            tokio::spawn(relay::line_up(
                group,
                blob.clone(),
                self.readers.clone(),
                account,
                others,
            ));
        }
        let pushed = peer.push(&self.machine, blobs, &self.readers).await;
        if pushed.is_err() && peer.sent_pieces > 1 {
            copying.progressed();
        }
        pushed
    }
}
