//! Passes the pieces of a large upload from reader to reader while they arrive.
//!
//! The writer's link then carries the value once, and all readers have it at about the time of the write. Nothing rests
//! on a relay: it holds no claim that could block the writer's own transfer, and `repair` fetches what it leaves out.

use std::sync::Arc;
use std::time::Duration;

use quorate_crypto::member::MemberPublicKey;
use quorate_ledger::encoding::ids::Address;
use quorate_ledger::governance::detached;
use quorate_p2p::Transfer;
use tokio::time::{Instant, sleep};

use super::context::Context;
use super::peers::{Failure, Large, Peer, is_unerased, send_pieces};
use crate::detached::shelf::Shelf;
use crate::detached::wire::{Id, Parcel, Refusal, Reply, Request, readers_digest};
use crate::detached::{DetachedError, blocking};
use crate::groups::blocks::Group;

/// How long a node waits for the next piece to pass on. It is less than the silence that ends a transfer.
const PATIENCE: Duration = Duration::from_secs(20);
/// The pause between two looks at a value that is on its way: about one piece at 500 Mbit/s.
const PAUSE: Duration = Duration::from_millis(20);

/// The writer's part. It tells each of `others` to follow the one before, and the first to follow `source`.
pub async fn line_up(
    group: Arc<Group>,
    (parcel, readers): (Parcel, Vec<Address>),
    mut source: Address,
    others: Vec<(Address, MemberPublicKey)>,
) {
    for (account, key) in others {
        let request = Request::Follow { parcel: parcel.clone(), readers: readers.clone(), source };
        let reply = async { Peer::open(&group, key).await?.ask(&request).await };
        if matches!(reply.await, Ok(Reply::Lacks(_))) {
            source = account;
        }
    }
}

/// Takes the pieces of an upload from another reader, until the ledger names the value or it ends.
pub async fn follow(
    group: &Arc<Group>,
    shelf: &Arc<Shelf>,
    (id, readers): (Id, Vec<Address>),
    source: MemberPublicKey,
) -> Result<(), Failure> {
    let receive = async {
        let large = Large::open(shelf, id).await?.ok_or(DetachedError::Outdated)?;
        let pieces = large.lacking().await?;
        let request = Request::Relay { id, readers, pieces: pieces.clone() };
        Peer::open(group, source).await?.pull(&large, &request, &pieces).await
    };
    let is_over = async {
        while shelf.lists(&id) && !shelf.is_named(&id) {
            sleep(10 * PAUSE).await;
        }
    };
    tokio::select! { received = receive => received, () = is_over => Ok(()) }
}

/// Sends the pieces of an upload to the node with this key, if that is of one of its readers.
pub async fn pass_on(
    (group, shelf): (&Group, &Arc<Shelf>),
    (key, transfer): (&Address, &mut Transfer),
    (id, readers): (Id, &[Address]),
    pieces: &[u32],
) -> Result<(), Failure> {
    // The follower's request can overtake the writer's.
    let large = awaited(|| Large::open(shelf, id)).await?;
    let store = Arc::clone(shelf);
    let parcel = blocking(move || store.record(&id)).await?.ok_or(DetachedError::Missing)?.parcel;
    let may_get = || {
        let account =
            Context::of(group).ok().and_then(|now| detached::account_of_node(now.state(), key));
        account.is_some_and(|account| readers.is_empty() || readers.contains(&account))
            && is_unerased(group, &parcel)
    };
    // No entry names the readers yet. The writer's parcel has their hash, so the follower cannot add itself.
    if parcel.readers != readers_digest(readers) || !may_get() {
        return Err(Failure::Refused(Refusal::Stranger));
    }
    let large = &large;
    let read = |piece: u32| async move { awaited(|| large.read(group, piece)).await.map(Some) };
    send_pieces(transfer, pieces.iter().copied().map(read).collect(), may_get).await
}

/// Looks until something has arrived.
async fn awaited<T, F>(look: impl Fn() -> F) -> Result<T, DetachedError>
where
    F: Future<Output = Result<Option<T>, DetachedError>>,
{
    let until = Instant::now() + PATIENCE;
    while Instant::now() < until {
        if let Some(found) = look().await? {
            return Ok(found);
        }
        sleep(PAUSE).await;
    }
    Err(DetachedError::Missing)
}
