//! Incoming streams. Each has a reader, and budgets limit the packets that wait to be checked. So
//! if a peer sends faster than this node checks, its own connection slows it down.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use futures::io::BufReader;
use futures::{AsyncWriteExt as _, StreamExt as _};
use libp2p::{PeerId, Stream};
use libp2p_stream::IncomingStreams;
use metrics::Counter;
use parking_lot::Mutex;
use tokio::sync::{OwnedSemaphorePermit, Semaphore, mpsc};
use tokio::time::timeout;

use super::frame::{FrameError, FrameKind, MAX_PAYLOAD, READY, read_head, read_payload};
use super::presence::{MAX_ITEM, Presence, report_of};
use super::score::PeerFault;
use super::swarm::SwarmCommand;
use super::{Delivery, Incoming, PacketSource, Shared, now_ms};
use crate::p2p::limits::{MAX_INBOUND_KIB, MAX_PEER_INBOUND_KIB, MAX_STREAMS};

/// A frame that has begun must be complete after this time.
const FRAME_TIMEOUT: Duration = Duration::from_secs(30);

/// The part of the budget that a packet uses until its check is over.
#[derive(Debug)]
pub struct Budget {
    _peer: Option<OwnedSemaphorePermit>,
    _total: OwnedSemaphorePermit,
}

/// The budgets for the packets of all peers.
#[derive(Debug)]
pub struct Budgets {
    total: Arc<Semaphore>,
    peers: Mutex<BTreeMap<PeerId, PeerBudget>>,
}

#[derive(Debug)]
struct PeerBudget {
    room: Arc<Semaphore>,
    streams: usize,
}

/// The KiB that a packet takes of a budget. It never takes more than the whole budget, because it
/// could then never be read.
fn kib(bytes: usize, budget: usize) -> u32 {
    u32::try_from(bytes.div_ceil(1024).clamp(1, budget)).expect("clamped")
}

impl Budgets {
    /// Budgets that are not used yet.
    pub fn new() -> Self {
        Self { total: Arc::new(Semaphore::new(MAX_INBOUND_KIB)), peers: Mutex::default() }
    }

    /// Reserves a part of the budget for a gossip message. `None` if there is not enough left:
    /// gossip cannot be slowed down, so the message is dropped.
    pub fn try_gossip(&self, bytes: usize) -> Option<Budget> {
        let total =
            Arc::clone(&self.total).try_acquire_many_owned(kib(bytes, MAX_INBOUND_KIB)).ok()?;
        Some(Budget { _peer: None, _total: total })
    }

    fn open(&self, peer: PeerId) -> Option<Arc<Semaphore>> {
        let mut peers = self.peers.lock();
        let entry = peers.entry(peer).or_insert_with(|| PeerBudget {
            room: Arc::new(Semaphore::new(MAX_PEER_INBOUND_KIB)),
            streams: 0,
        });
        if entry.streams >= MAX_STREAMS {
            return None;
        }
        entry.streams += 1;
        Some(Arc::clone(&entry.room))
    }

    fn close(&self, peer: PeerId) {
        let mut peers = self.peers.lock();
        if let Some(entry) = peers.get_mut(&peer) {
            entry.streams -= 1;
            if entry.streams == 0 {
                peers.remove(&peer);
            }
        }
    }
}

/// Accepts streams until the network stops.
pub async fn accept(
    mut incoming: IncomingStreams,
    shared: Arc<Shared>,
    commands: mpsc::Sender<SwarmCommand>,
) {
    while let Some((peer, stream)) = incoming.next().await {
        let Some(room) = shared.budgets.open(peer) else {
            tracing::debug!(%peer, "too many streams");
            continue;
        };
        let shared = Arc::clone(&shared);
        let commands = commands.clone();
        tokio::spawn(async move {
            let received = metrics::counter!("rex_in_bytes_total");
            let reader =
                InboundReader { peer, room, shared: Arc::clone(&shared), commands, received };
            let mut stopped = shared.stopped.subscribe();
            tokio::select! {
                () = reader.run(stream) => {}
                _ = stopped.wait_for(|stop| *stop) => {}
            }
            shared.budgets.close(peer);
        });
    }
}

struct InboundReader {
    peer: PeerId,
    room: Arc<Semaphore>,
    shared: Arc<Shared>,
    commands: mpsc::Sender<SwarmCommand>,
    /// Counts the bytes of payloads.
    received: Counter,
}

impl InboundReader {
    async fn run(self, mut stream: Stream) {
        let mut open = self.shared.open.subscribe();
        if open.wait_for(|open| *open).await.is_err() {
            return;
        }
        if stream.write_all(&[READY]).await.is_err() || stream.flush().await.is_err() {
            return;
        }
        let mut stream = BufReader::with_capacity(64 * 1024, stream);
        loop {
            match self.frame(&mut stream).await {
                Ok(()) => {}
                Err(FrameError::Io(_)) => return,
                Err(FrameError::Malformed(what)) => {
                    tracing::debug!(peer = %self.peer, what, "malformed frame");
                    self.accuse(PeerFault::Malformed);
                    return;
                }
            }
        }
    }

    async fn frame(&self, stream: &mut BufReader<Stream>) -> Result<(), FrameError> {
        let head = read_head(stream).await?;
        let limit = match head.kind {
            FrameKind::Packet => MAX_PAYLOAD,
            FrameKind::Presence => MAX_ITEM,
            FrameKind::Ask => 0,
        };
        if head.len > limit {
            return Err(FrameError::Malformed("too long for its kind"));
        }
        let closed = || FrameError::Io(std::io::ErrorKind::ConnectionAborted.into());
        let room = kib(head.len, MAX_PEER_INBOUND_KIB);
        let peer = Arc::clone(&self.room).acquire_many_owned(room).await.map_err(|_| closed())?;
        let payload = timeout(FRAME_TIMEOUT, read_payload(stream, head.len))
            .await
            .map_err(|_| FrameError::Io(std::io::ErrorKind::TimedOut.into()))??;
        self.received.increment(payload.len() as u64);
        match head.kind {
            FrameKind::Presence => {
                let item = Presence::open_from(&self.peer, &payload, now_ms())
                    .filter(|item| item.group == head.group)
                    .ok_or(FrameError::Malformed("presence"))?;
                self.shared.hear_report(head.group, self.peer, report_of(&payload));
                let _ = self.commands.send(SwarmCommand::Learn(item)).await;
            }
            FrameKind::Ask => {
                let _ = self.commands.send(SwarmCommand::Asked(head.group, self.peer)).await;
            }
            FrameKind::Packet => {
                let Some(sink) = self.shared.sink(head.group) else {
                    // This node may have left the group a moment ago.
                    self.accuse(PeerFault::UnknownGroup);
                    return Ok(());
                };
                let total = Arc::clone(&self.shared.budgets.total)
                    .acquire_many_owned(kib(head.len, MAX_INBOUND_KIB))
                    .await
                    .map_err(|_| closed())?;
                sink(Delivery::Packet(Incoming {
                    bytes: payload,
                    source: PacketSource { peer: self.peer, gossip: None, spread: false },
                    budget: Budget { _peer: Some(peer), _total: total },
                }));
            }
        }
        Ok(())
    }

    fn accuse(&self, misdeed: PeerFault) {
        let _ = self.commands.try_send(SwarmCommand::Misdeed(self.peer, misdeed));
    }
}
