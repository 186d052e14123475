//! Opens and accepts transfers, and keeps their streams for the next exchange with the same peer.
//!
//! A new stream costs a round trip, and several more until yamux has widened its window. All limits here are those of one
//! peer, so a slow peer holds nothing that another needs.

use std::collections::BTreeMap;
use std::io::{self, ErrorKind};
use std::sync::Arc;
use std::time::{Duration, Instant};

use futures::StreamExt as _;
use libp2p::{PeerId, Stream, StreamProtocol};
use libp2p_stream::Control;
use parking_lot::Mutex;
use quorate_crypto::member::MemberPublicKey;
use quorate_ledger::encoding::ids::GroupId;
use tokio::sync::{OwnedSemaphorePermit, Semaphore, mpsc};
use tokio::time::timeout;

use super::Transfer;
use crate::limits::{MAX_OPENED_TRANSFERS, MAX_WAITING_TRANSFERS};
use crate::links::capacity::Capacity;
use crate::{Network, NetworkError, behaviour};

/// A transfer waits this long for its place, and as long for its stream.
const OPENING: Duration = Duration::from_secs(5);

/// What the transfers with one peer share.
pub(super) struct Pool {
    peer: PeerId,
    control: Control,
    protocol: StreamProtocol,
    /// For the transfers that this node has opened and is using. It opens a stream only if none is idle, so the places
    /// also bound the idle ones.
    places: Arc<Semaphore>,
    idle: Mutex<Vec<Transfer>>,
    capacity: Arc<Mutex<Capacity>>,
}

impl Pool {
    pub async fn open_stream(&self) -> io::Result<Stream> {
        let mut control = self.control.clone();
        let opened = timeout(OPENING, control.open_stream(self.peer, self.protocol.clone())).await;
        let silent = |_| io::Error::new(ErrorKind::TimedOut, "its node does not answer");
        opened.map_err(silent)?.map_err(io::Error::other)
    }

    async fn lend(self: Arc<Self>) -> io::Result<Transfer> {
        let Ok(Ok(place)) = timeout(OPENING, Arc::clone(&self.places).acquire_owned()).await else {
            let why = format!("all {MAX_OPENED_TRANSFERS} transfers to its node are busy");
            return Err(io::Error::new(ErrorKind::TimedOut, why));
        };
        let idle = self.idle.lock().pop();
        let transfer = match idle {
            Some(idle) => Transfer { unheard: Some(Arc::clone(&self)), ..idle },
            None => Transfer::sharing(self.open_stream().await?, Arc::clone(&self.capacity)),
        };
        Ok(Transfer { loan: Some(Loan { pool: self, _place: place }), ..transfer })
    }
}

/// The place of a transfer that this node has opened.
pub(super) struct Loan {
    pool: Arc<Pool>,
    _place: OwnedSemaphorePermit,
}

impl Transfer {
    /// Keeps the stream for the next [`Network::open_transfer`]. The caller must have read the peer's whole answer.
    /// Dropping a transfer ends its stream, so no caller gets the answer to another's request.
    pub fn release(mut self) {
        self.unheard = None;
        if let Some(loan) = self.loan.take() {
            loan.pool.idle.lock().push(self);
        }
    }
}

/// The transfers with all peers.
pub(crate) struct Transfers {
    control: Control,
    protocol: StreamProtocol,
    accepted: tokio::sync::Mutex<mpsc::Receiver<(PeerId, Stream)>>,
    pools: Mutex<BTreeMap<PeerId, Arc<Pool>>>,
}

impl Transfers {
    /// Begins to accept streams in the present runtime.
    pub(crate) fn start(mut control: Control, network: &str) -> Result<Self, NetworkError> {
        let protocol = behaviour::protocol(network, "detached/1");
        let incoming = control.accept(protocol.clone());
        let mut incoming = incoming.map_err(|error| NetworkError::Setup(error.to_string()))?;
        let (waiting, accepted) = mpsc::channel(MAX_WAITING_TRANSFERS);
        // The library drops a stream that arrives while another waits, so this task takes each at once.
        tokio::spawn(async move {
            while let Some(opened) = incoming.next().await {
                drop(waiting.try_send(opened));
            }
        });
        Ok(Self { control, protocol, accepted: accepted.into(), pools: Mutex::default() })
    }

    /// The pool of a peer. It first drops the streams that have ended, and the pools that no stream uses.
    fn pool(&self, peer: PeerId) -> Arc<Pool> {
        let mut pools = self.pools.lock();
        pools.retain(|_, pool| {
            pool.idle.lock().retain_mut(Transfer::is_quiet);
            Arc::strong_count(pool) > 1 || Arc::strong_count(&pool.capacity) > 1
        });
        let new = || Pool {
            peer,
            control: self.control.clone(),
            protocol: self.protocol.clone(),
            places: Arc::new(Semaphore::new(MAX_OPENED_TRANSFERS)),
            idle: Mutex::default(),
            capacity: Arc::new(Mutex::new(Capacity::of_transfers(Instant::now()))),
        };
        Arc::clone(pools.entry(peer).or_insert_with(|| Arc::new(new())))
    }
}

impl Network {
    /// A transfer to the node of a member: one that was [released](Transfer::release), or else a new one.
    ///
    /// # Errors
    /// If that node is not connected, or its release has no detached values.
    pub async fn open_transfer(
        &self,
        group: GroupId,
        member: &MemberPublicKey,
    ) -> io::Result<Transfer> {
        let Some(peer) = self.seek_member(group, member) else {
            return Err(io::Error::new(ErrorKind::NotConnected, "its node is not connected"));
        };
        self.transfers.pool(peer).lend().await
    }

    /// Waits until a peer opens a transfer. `None` when the network has stopped.
    pub async fn next_transfer(&self) -> Option<(PeerId, Transfer)> {
        let (peer, stream) = self.transfers.accepted.lock().await.recv().await?;
        let capacity = Arc::clone(&self.transfers.pool(peer).capacity);
        Some((peer, Transfer::sharing(stream, capacity)))
    }
}
