//! Incoming streams. Each has a reader, and budgets limit the packets that wait to be checked. So
//! if a peer sends faster than this node checks, its own connection slows it down.
//!
//! A frame draws on the node's budget as its bytes arrive. When the budget is used up, the oldest unfinished
//! frame gives way. So frames never wait for each other in a circle, and peers that stop in the middle of a frame
//! cannot keep others out.
//!
//! When this node closes a connection, yamux neither ends its streams nor wakes their readers. So a reader also
//! ends when its peer has no connection left, and when the peer has opened [`MAX_STREAMS`] newer streams.

use std::collections::{BTreeMap, VecDeque};
use std::io::ErrorKind;
use std::sync::Arc;
use std::time::{Duration, Instant};

use futures::io::BufReader;
use futures::{AsyncRead, AsyncReadExt as _, AsyncWriteExt as _, StreamExt as _};
use libp2p::{PeerId, Stream};
use libp2p_stream::IncomingStreams;
use metrics::Counter;
use parking_lot::Mutex;
use quorate_ledger::encoding::ids::GroupId;
use tokio::sync::{OwnedSemaphorePermit, Semaphore, mpsc, oneshot};
use tokio::time::{sleep, timeout};

use crate::budget::{ByteBudget, Purpose, Share};
use crate::frame::{FrameError, FrameKind, MAX_PAYLOAD, PART, READY, read_head, read_part};
use crate::limits::{MAX_PEER_INBOUND_KIB, MAX_STREAMS, MAX_UNSIGNED_PACKET};
use crate::links::Links;
use crate::links::acks::{Acknowledging, Arriving};
use crate::presence::{Additions, MAX_ITEM, Presence};
use crate::score::PeerFault;
use crate::spread::{self, Message, Onward};
use crate::swarm::SwarmCommand;
use crate::{Delivery, Incoming, PacketSource, Shared, clocks, now_ms};

/// A frame that has begun must be complete after this time.
const FRAME_TIMEOUT: Duration = Duration::from_secs(30);
/// A younger frame does not give way, because packets that are being checked may free room sooner.
const GRACE: Duration = Duration::from_secs(1);
/// Pause before a frame looks for room in the budget again.
const PAUSE: Duration = Duration::from_millis(20);

/// The part of the budget that a packet uses until its check is over.
#[derive(Debug)]
pub struct Budget {
    _peer: Option<OwnedSemaphorePermit>,
    _total: Share,
}

/// The budgets for the packets of all peers.
#[derive(Debug)]
pub struct Budgets {
    /// The node's budget of bytes.
    pub total: ByteBudget,
    /// The large frames that are still arriving, oldest first. A frame gives way when its sender is dropped.
    unfinished: Mutex<VecDeque<(Instant, oneshot::Sender<()>)>>,
    peers: Mutex<BTreeMap<PeerId, PeerBudget>>,
}

#[derive(Debug)]
struct PeerBudget {
    room: Arc<Semaphore>,
    /// Oldest first. A reader ends when its sender is dropped.
    readers: VecDeque<oneshot::Sender<()>>,
}

/// A packet counts at least so many bytes, for what the node keeps beside it.
const LEAST: usize = 1024;

impl Budgets {
    /// Budgets that are not used yet.
    pub fn new(total: ByteBudget) -> Self {
        Self { total, unfinished: Mutex::default(), peers: Mutex::default() }
    }

    /// Reserves a part of the budget for a gossip message. `None` if there is not enough left:
    /// gossip cannot be slowed down, so the message is dropped.
    pub fn try_gossip(&self, bytes: usize) -> Option<Budget> {
        let mut total = self.total.share(Purpose::FromPeers);
        self.grow(&mut total, bytes.max(LEAST)).then_some(Budget { _peer: None, _total: total })
    }

    /// Adds bytes to a share. If there is no room, it ends the oldest unfinished frame for the next attempt.
    fn grow(&self, share: &mut Share, bytes: usize) -> bool {
        if share.grow(bytes) {
            return true;
        }
        let mut unfinished = self.unfinished.lock();
        unfinished.retain(|(_, frame)| !frame.is_closed());
        if unfinished.front().is_some_and(|(began, _)| began.elapsed() >= GRACE) {
            unfinished.pop_front();
        }
        false
    }

    /// Returns when a large frame that begins now has to give way.
    async fn displaced(&self) {
        let (sender, dropped) = oneshot::channel();
        {
            let mut unfinished = self.unfinished.lock();
            unfinished.retain(|(_, frame)| !frame.is_closed());
            unfinished.push_back((Instant::now(), sender));
        }
        let _ = dropped.await;
    }

    /// Reads a payload of `len` bytes from a peer whose own budget is `room`.
    async fn receive(
        &self,
        stream: &mut (impl AsyncRead + Unpin),
        len: usize,
        room: &Arc<Semaphore>,
    ) -> Result<(Vec<u8>, Budget), FrameError> {
        let ended = |kind: ErrorKind| FrameError::Io(kind.into());
        // Each peer can have one small frame under way whatever the others hold, so votes always pass.
        let passes = len <= PART && room.available_permits() == MAX_PEER_INBOUND_KIB;
        // A frame never takes more than the peer's whole budget, because the node could then never read it.
        let kib = len.div_ceil(LEAST).clamp(1, MAX_PEER_INBOUND_KIB) as u32;
        let peer = Arc::clone(room).acquire_many_owned(kib).await;
        let peer = peer.map_err(|_| ended(ErrorKind::ConnectionAborted))?;
        let read = async {
            let (mut payload, mut total) = (Vec::new(), self.total.share(Purpose::FromPeers));
            while payload.len() < len {
                let part = read_part(stream, &mut payload, len).await?.max(LEAST);
                if passes {
                    total.force(part);
                }
                while !passes && !self.grow(&mut total, part) {
                    sleep(PAUSE).await;
                }
            }
            Ok::<_, FrameError>((payload, Budget { _peer: Some(peer), _total: total }))
        };
        tokio::select! {
            biased;
            read = timeout(FRAME_TIMEOUT, read) => read.map_err(|_| ended(ErrorKind::TimedOut))?,
            () = self.displaced(), if len > PART => {
                metrics::counter!("quorate_frames_dropped_total", "reason" => "no_room").increment(1);
                Err(ended(ErrorKind::OutOfMemory))
            }
        }
    }

    /// Counts a new stream. Returns the peer's budget, and what tells the stream's reader to end.
    fn open(&self, peer: PeerId) -> (Arc<Semaphore>, oneshot::Receiver<()>) {
        let mut peers = self.peers.lock();
        let entry = peers.entry(peer).or_insert_with(|| PeerBudget {
            room: Arc::new(Semaphore::new(MAX_PEER_INBOUND_KIB)),
            readers: VecDeque::new(),
        });
        if entry.readers.len() >= MAX_STREAMS {
            entry.readers.pop_front();
        }
        let (sender, ended) = oneshot::channel();
        entry.readers.push_back(sender);
        (Arc::clone(&entry.room), ended)
    }

    /// Forgets the readers of a peer that have ended.
    fn close(&self, peer: PeerId) {
        let mut peers = self.peers.lock();
        if let Some(entry) = peers.get_mut(&peer) {
            entry.readers.retain(|reader| !reader.is_closed());
            if entry.readers.is_empty() {
                peers.remove(&peer);
            }
        }
    }

    /// Ends the readers of a peer that has no connection left, after a time for the frames that have arrived.
    pub fn disconnected(&self, peer: PeerId) {
        if let Some(entry) = self.peers.lock().remove(&peer) {
            tokio::spawn(async move {
                sleep(GRACE).await;
                drop(entry);
            });
        }
    }

    /// The number of streams that count for a peer.
    #[cfg(test)]
    pub fn streams(&self, peer: PeerId) -> usize {
        self.peers.lock().get(&peer).map_or(0, |entry| entry.readers.len())
    }
}

/// Accepts the streams of packets until the network stops.
pub async fn accept(
    mut incoming: IncomingStreams,
    shared: Arc<Shared>,
    links: Arc<Links>,
    commands: mpsc::Sender<SwarmCommand>,
) {
    while let Some((peer, stream)) = incoming.next().await {
        let (room, ended) = shared.budgets.open(peer);
        let shared = Arc::clone(&shared);
        let (links, commands) = (Arc::clone(&links), commands.clone());
        tokio::spawn(async move {
            let received = metrics::counter!("rex_in_bytes_total");
            let reader = InboundReader {
                peer,
                room,
                shared: Arc::clone(&shared),
                arriving: links.arriving(peer),
                links,
                commands,
                received,
            };
            let mut stopped = shared.stopped.subscribe();
            tokio::select! {
                () = reader.run(stream) => {}
                _ = ended => {}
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
    arriving: Arc<Mutex<Arriving>>,
    links: Arc<Links>,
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
        let stream = Acknowledging::new(stream, Arc::clone(&self.arriving));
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

    async fn frame(&self, stream: &mut (impl AsyncRead + Unpin)) -> Result<(), FrameError> {
        let mut prefix = [0; 2];
        stream.read_exact(&mut prefix).await?;
        self.arriving.lock().begin(Instant::now(), prefix);
        let head = read_head(stream).await?;
        let limit = match head.kind {
            FrameKind::Packet => MAX_PAYLOAD,
            FrameKind::Presence => MAX_ITEM,
            FrameKind::Ask => 0,
            FrameKind::Gossip => spread::LONGEST,
            FrameKind::Unsigned => MAX_UNSIGNED_PACKET,
        };
        if head.len > limit {
            return Err(FrameError::Malformed("too long for its kind"));
        }
        let (payload, budget) = self.shared.budgets.receive(stream, head.len, &self.room).await?;
        self.received.increment(payload.len() as u64);
        self.arriving.lock().end();
        match head.kind {
            FrameKind::Presence => self.presence(head.group, &payload).await?,
            FrameKind::Ask => {
                let _ = self.commands.send(SwarmCommand::Asked(head.group, self.peer)).await;
            }
            FrameKind::Packet | FrameKind::Unsigned => {
                self.deliver(head.group, payload, self.source(head.kind, None), budget);
            }
            FrameKind::Gossip => self.gossip(head.group, payload, budget).await?,
        }
        Ok(())
    }

    /// Takes the item that the peer sends about itself. Its credential counts for the very next frame.
    async fn presence(&self, group: GroupId, payload: &[u8]) -> Result<(), FrameError> {
        let item = Presence::open(payload, now_ms())
            .filter(|item| item.peer == self.peer && item.group == group)
            .ok_or(FrameError::Malformed("presence"))?;
        let Additions { clock_ms, report, key_proof } = Additions::of(payload);
        let Some(shown) = self.shared.show(&item, key_proof.as_deref()) else { return Ok(()) };
        if shown.is_admitted {
            clock_ms.into_iter().for_each(|clock_ms| clocks::hear(self.peer, clock_ms));
            self.shared.hear_report(group, self.peer, report);
        }
        if shown.asks_for_proof {
            let _ = self.commands.send(SwarmCommand::Asked(group, self.peer)).await;
        }
        let _ = self.commands.send(SwarmCommand::Learn(item)).await;
        Ok(())
    }

    /// Takes gossip. That of a peer which is not admitted is only a packet of this peer.
    async fn gossip(
        &self,
        group: GroupId,
        mut payload: Vec<u8>,
        budget: Budget,
    ) -> Result<(), FrameError> {
        metrics::counter!("pubsub_in_bytes_total").increment(payload.len() as u64);
        let message = Message::read(group, &payload).ok_or(FrameError::Malformed("gossip"))?;
        let is_admitted = self
            .shared
            .groups
            .read()
            .get(&group)
            .is_some_and(|member| member.door.admits(&self.peer));
        if is_admitted && !message.is_new(&self.shared) {
            return Ok(());
        }
        if message.kind == FrameKind::Packet {
            let onward = is_admitted.then(|| message.onward(&self.shared)).flatten();
            let header = payload.len() - message.content.len();
            payload.drain(..header);
            self.deliver(group, payload, self.source(FrameKind::Gossip, onward), budget);
        } else if is_admitted {
            let item = Presence::open(message.content, now_ms()).filter(|item| item.group == group);
            let item = item.ok_or(FrameError::Malformed("presence"))?;
            message.send(&self.shared, &self.links);
            let _ = self.commands.send(SwarmCommand::Heard(item)).await;
        }
        Ok(())
    }

    const fn source(&self, kind: FrameKind, onward: Option<Onward>) -> PacketSource {
        PacketSource { peer: self.peer, gossip: None, spread: false, onward, kind }
    }

    fn deliver(&self, group: GroupId, bytes: Vec<u8>, source: PacketSource, budget: Budget) {
        let Some(sink) = self.shared.sink(group) else {
            // This node may have left the group a moment ago.
            return self.accuse(PeerFault::UnknownGroup);
        };
        sink(Delivery::Packet(Incoming { bytes, source, budget }));
    }

    fn accuse(&self, misdeed: PeerFault) {
        let _ = self.commands.try_send(SwarmCommand::Misdeed(self.peer, misdeed));
    }
}

#[cfg(test)]
mod tests {
    use futures::io::Cursor;
    use futures::{FutureExt as _, TryStreamExt as _, stream};

    use super::*;
    use crate::limits::{MAX_BUFFERED_BYTES, RESERVE_OF_PEERS};

    fn peer() -> Arc<Semaphore> {
        Arc::new(Semaphore::new(MAX_PEER_INBOUND_KIB))
    }

    /// A stream that has so many bytes and then hangs.
    fn hanging(bytes: usize) -> impl AsyncRead + Unpin {
        let first = stream::iter([Ok::<_, std::io::Error>(vec![0_u8; bytes])]);
        first.chain(stream::pending()).into_async_read()
    }

    #[tokio::test]
    async fn streams_that_never_end_do_not_keep_a_peer_out() {
        let (budgets, peer) = (Budgets::new(ByteBudget::default()), PeerId::random());
        let mut readers: Vec<_> = (0..=MAX_STREAMS).map(|_| budgets.open(peer).1).collect();
        let has_ended = |reader: &mut oneshot::Receiver<()>| reader.now_or_never().is_some();
        assert!(has_ended(&mut readers.remove(0)));
        assert!(!readers.iter_mut().any(has_ended));
        budgets.disconnected(peer);
        let (_, mut newest) = budgets.open(peer);
        futures::future::join_all(readers).await;
        assert!(!has_ended(&mut newest), "it belongs to the next connection");
    }

    #[tokio::test]
    async fn a_frame_counts_what_has_arrived_and_not_what_it_announces() {
        let budgets = Budgets::new(ByteBudget::default());
        let (mut stream, room) = (hanging(2 * PART), peer());
        let mut frame = Box::pin(budgets.receive(&mut stream, MAX_PAYLOAD, &room));
        assert!((&mut frame).now_or_never().is_none());
        assert_eq!(budgets.total.used(Purpose::FromPeers), 2 * PART);
        drop(frame);
        assert_eq!(budgets.total.used(Purpose::FromPeers), 0);
    }

    #[tokio::test]
    async fn hanging_clients_and_peers_keep_neither_votes_nor_large_frames_out() {
        let budgets = Budgets::new(ByteBudget::default());
        let _clients = budgets.total.forced(Purpose::Requests, MAX_BUFFERED_BYTES);
        let rooms = [(); 4].map(|()| peer());
        let [mut first, mut second] = [(); 2].map(|()| hanging(MAX_PAYLOAD - PART));
        let mut older = Box::pin(budgets.receive(&mut first, MAX_PAYLOAD, &rooms[0]));
        let mut newer = Box::pin(budgets.receive(&mut second, MAX_PAYLOAD, &rooms[1]));
        assert!((&mut older).now_or_never().is_none() && (&mut newer).now_or_never().is_none());
        let _rest = budgets.try_gossip(2 * PART).expect("the rest of the reserve");
        assert_eq!(budgets.total.used(Purpose::FromPeers), RESERVE_OF_PEERS);

        let mut vote = Cursor::new([7_u8; 100]);
        let read = budgets.receive(&mut vote, 100, &rooms[2]).now_or_never();
        assert_eq!(read.expect("at once").expect("a vote").0, [7; 100]);

        let mut block = Cursor::new(vec![7_u8; 4 * PART]);
        let (read, displaced) =
            tokio::join!(budgets.receive(&mut block, 4 * PART, &rooms[3]), older);
        assert_eq!(read.expect("a block").0.len(), 4 * PART);
        let kind =
            |error| if let FrameError::Io(error) = error { Some(error.kind()) } else { None };
        assert_eq!(displaced.err().and_then(kind), Some(ErrorKind::OutOfMemory));
        assert!(newer.now_or_never().is_none(), "one frame has freed enough");
    }
}
