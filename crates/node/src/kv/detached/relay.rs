//! Passes the pieces of a large upload from reader to reader while they arrive.
//!
//! The writer's link then carries the value once, and all readers have it at about the time of the write. No promise
//! rests on a relay, because the keeper fetches what it leaves out.

use std::sync::Arc;
use std::time::Duration;

use quorate_crypto::hash::Digest;
use quorate_ledger::encoding::ids::Address;
use quorate_ledger::governance::detached::{Blob, BlobId, BlobIndex as _, Series};
use quorate_replica::detached::wire::{Reply, Request};
use tokio::time::{Instant, sleep, timeout, timeout_at};

use super::peers::{self, Peer};
use super::transfer::{Failure, Source};
use crate::detached::{DetachedError, Machine};
use crate::groups::blocks::Group;

/// How long a node waits for the next piece to pass on. It is less than the silence that ends a transfer.
const PATIENCE: Duration = Duration::from_secs(20);
/// How long the writer waits for a reader's answer before it lines up the next one in its place.
const ANSWER: Duration = Duration::from_secs(2);
/// How often a follower asks again after a broken transfer.
const RESUMPTIONS: usize = 20;
/// The pause before it does. Two nodes usually connect anew within this time.
const PAUSE: Duration = Duration::from_secs(1);

/// The writer's part. It tells each of `others` to follow the one before, and the first to follow `source`.
pub async fn line_up(
    group: Arc<Group>,
    blob: Blob,
    readers: Vec<Address>,
    mut source: Address,
    others: Vec<Address>,
) {
    for account in others {
        let request = Request::Follow { blob: blob.clone(), readers: readers.clone(), source };
        let reply = async { Peer::of(&group, account).await?.ask(&request).await };
        if matches!(timeout(ANSWER, reply).await, Ok(Ok(Reply::Lacks(_)))) {
            source = account;
        }
    }
}

/// Takes the pieces of an upload from another reader, until a write names the blob or an erasure ends it.
pub async fn follow(
    group: &Group,
    machine: &Arc<Machine>,
    id: BlobId,
    readers: Vec<Address>,
    source: Address,
) -> Result<(), Failure> {
    let request = |pieces| Request::Relay {
        series: id.series,
        name: id.name,
        readers: readers.clone(),
        pieces,
    };
    let pull = async {
        for _ in 0..RESUMPTIONS {
            match peers::pull(group, machine, source, id, request).await {
                Err(Failure::Link(_)) => sleep(PAUSE).await,
                pulled => return pulled,
            }
        }
        peers::pull(group, machine, source, id, request).await
    };
    tokio::select! {
        pulled = pull => pulled,
        () = machine.until(|keeper| !keeper.is_upload(&id)) => Ok(()),
    }
}

/// Waits for the header of an upload, because a follower's request can overtake the writer's.
pub async fn await_header(
    machine: &Arc<Machine>,
    series: Series,
    name: Digest,
) -> Result<Source, DetachedError> {
    let look = || {
        // A request has no size, which is the last part of an id, and is not 0 for a large blob.
        let next = machine.store.next(Some(BlobId { series, name, size: 0 })).map(|(id, _)| id);
        std::future::ready(Ok(next.filter(|id| id.series == series && id.name == name)))
    };
    let id = awaited(machine, look).await?;
    Source::open(machine, id).await
}

/// [`Source::read`] for a piece that may still be on its way.
pub async fn await_piece(
    machine: &Machine,
    source: &Source,
    piece: u32,
) -> Result<Option<Vec<u8>>, DetachedError> {
    awaited(machine, || source.read(piece)).await.map(Some)
}

/// Looks again after each arrival, until `look` finds something.
async fn awaited<T, F>(machine: &Machine, look: impl Fn() -> F) -> Result<T, DetachedError>
where
    F: Future<Output = Result<Option<T>, DetachedError>>,
{
    let deadline = Instant::now() + PATIENCE;
    let mut arrivals = machine.arrivals.subscribe();
    loop {
        let is_last = Instant::now() >= deadline;
        if let Some(found) = look().await? {
            return Ok(found);
        }
        if is_last {
            return Err(DetachedError::Missing);
        }
        drop(timeout_at(deadline, arrivals.changed()).await);
    }
}
