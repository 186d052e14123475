//! Outgoing frames. Each peer has two lanes, and each lane has a bounded queue and one long-lived
//! stream.
//!
//! Small frames (votes, shares) and large ones (fetched blocks) travel on different streams, so
//! that an epoch never waits behind a download. When a writer gets its turn, it sends everything in
//! its queue in one write. A full queue drops its oldest frame. The protocols above repeat what is
//! important, and the oldest frames are worth least. When the node's budget of bytes is used up, the longest
//! queue drops its oldest frames, so that a peer that does not read costs the other peers none of theirs.

use std::collections::{BTreeMap, VecDeque};
use std::sync::{Arc, Weak};
use std::time::{Duration, Instant};

use futures::{AsyncReadExt as _, AsyncWriteExt as _};
use libp2p::{PeerId, Stream, StreamProtocol};
use libp2p_stream::Control;
use metrics::Counter;
use parking_lot::Mutex;
use tokio::sync::{Notify, mpsc, watch};
use tokio::time::timeout;

use crate::budget::{ByteBudget, Purpose, Share};
use crate::frame::{Frame, FrameKind, READY};
use crate::limits::{
    MAX_LINKS, MAX_QUEUED_AWAY, MAX_QUEUED_BYTES, MAX_QUEUED_FRAMES, MAX_QUEUED_TIME,
};
use crate::swarm::SwarmCommand;

/// Frames of at most this size, in bytes, use the first lane, except gossip.
const SMALL: usize = 64 * 1024;
/// A frame for a peer that is not connected is outdated when another one is queued this much later.
/// A member that makes no progress for so long sends its status, and the others repeat what it has
/// missed. So outdated frames would only make a returning peer handle what is over.
const OUTDATED: Duration = Duration::from_secs(1);
/// A writer adds no more frames to a batch that has so many bytes.
const BATCH: usize = 256 * 1024;
/// A link is dropped when it has had neither traffic nor a connection for this long.
const IDLE: Duration = Duration::from_secs(60);
/// How long a peer may take to accept a stream.
const OPEN_TIMEOUT: Duration = Duration::from_secs(10);
/// If a peer does not accept a batch within this time, it counts as disconnected.
const WRITE_TIMEOUT: Duration = Duration::from_secs(30);
/// A batch is dropped after so many lost streams. On a working connection that is the peer's fault.
const ATTEMPTS: u32 = 8;
/// Shortest and longest pause between attempts to reach a peer.
const BACKOFF: (Duration, Duration) = (Duration::from_millis(100), Duration::from_secs(5));
/// First pause between attempts to open a stream on a connection. Each pause is twice as long as
/// the one before. A peer may refuse a stream because others open theirs at the same moment, and
/// accept it a moment later.
const REOPEN: Duration = Duration::from_millis(10);

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum LinkState {
    Down,
    Up,
    Closed,
}

/// A frame in the queues of one or more peers. It counts against the budget once.
struct Queued {
    frame: Frame,
    share: Share,
}

impl Queued {
    fn new(frame: Frame, budget: &ByteBudget) -> Arc<Self> {
        Arc::new(Self { share: budget.forced(Purpose::ToPeers, frame.len()), frame })
    }
}

#[derive(Default)]
struct LaneQueue {
    /// Each frame with the time at which it was queued.
    frames: VecDeque<(Instant, Arc<Queued>)>,
    bytes: usize,
}

impl LaneQueue {
    /// Adds a frame at the end. Drops the oldest frames: those beyond `limit` bytes and, if the
    /// peer is not connected, those that are outdated. Returns how many were dropped.
    fn push(&mut self, now: Instant, frame: Arc<Queued>, limit: usize, away: bool) -> usize {
        self.bytes += frame.share.bytes();
        self.frames.push_back((now, frame));
        let before = self.frames.len();
        while let Some((came, _)) = self.frames.front() {
            let outdated = away && now.saturating_duration_since(*came) > OUTDATED;
            if !outdated && self.bytes <= limit && self.frames.len() <= MAX_QUEUED_FRAMES {
                break;
            }
            self.pop();
        }
        before - self.frames.len()
    }

    /// Drops the frames that have waited too long.
    fn expire(&mut self, now: Instant) {
        let is_late = |came: Instant| now.saturating_duration_since(came) > MAX_QUEUED_TIME;
        while self.frames.front().is_some_and(|(came, _)| is_late(*came)) {
            self.pop();
            dropped("queue");
        }
    }

    fn pop(&mut self) -> Option<Arc<Queued>> {
        let (_, frame) = self.frames.pop_front()?;
        self.bytes -= frame.share.bytes();
        Some(frame)
    }
}

#[derive(Default)]
struct Lane {
    queue: Mutex<LaneQueue>,
    wake: Notify,
}

/// Drops the oldest frames of the longest queues while the budget is used up. Each queue keeps its newest
/// frame, and as many bytes as that of a peer that is away.
fn make_room<'a>(lanes: &(impl Iterator<Item = &'a Lane> + Clone), budget: &ByteBudget) {
    while budget.is_used_up(Purpose::ToPeers) {
        let sizes = lanes.clone().filter_map(|lane| {
            let queue = lane.queue.lock();
            (queue.frames.len() > 1 && queue.bytes > MAX_QUEUED_AWAY).then_some((queue.bytes, lane))
        });
        let Some((_, longest)) = sizes.max_by_key(|(bytes, _)| *bytes) else { return };
        longest.queue.lock().pop();
        dropped("no_room");
    }
}

struct Link {
    lanes: [Lane; 2],
    state: watch::Sender<LinkState>,
    used: Mutex<Instant>,
}

/// All outgoing links.
pub struct Links {
    map: Mutex<BTreeMap<PeerId, Arc<Link>>>,
    budget: ByteBudget,
    /// The last frame queued. A group sends a packet to its peers one after the other.
    latest: Mutex<Weak<Queued>>,
    control: Control,
    protocol: StreamProtocol,
    commands: mpsc::Sender<SwarmCommand>,
    runtime: tokio::runtime::Handle,
}

impl Links {
    /// Must be called in a runtime, on which the writers then run.
    pub fn new(
        control: Control,
        protocol: StreamProtocol,
        commands: mpsc::Sender<SwarmCommand>,
        budget: ByteBudget,
    ) -> Self {
        Self {
            map: Mutex::default(),
            budget,
            latest: Mutex::default(),
            control,
            protocol,
            commands,
            runtime: tokio::runtime::Handle::current(),
        }
    }

    /// Queues a frame. Never blocks.
    pub fn send(&self, peer: PeerId, frame: Frame) {
        let Some(link) = self.link(peer) else {
            dropped("links");
            return;
        };
        let now = Instant::now();
        *link.used.lock() = now;
        // Gossip can be a flood of trxs, behind which no vote may wait.
        let index = usize::from(frame.len() > SMALL || frame.kind == FrameKind::Gossip);
        let lane = &link.lanes[index];
        let away = *link.state.borrow() != LinkState::Up;
        let limit = if away { MAX_QUEUED_AWAY } else { MAX_QUEUED_BYTES[index] };
        let frame = self.queued(frame);
        let gone = lane.queue.lock().push(now, frame, limit, away);
        (0..gone).for_each(|_| dropped("queue"));
        lane.wake.notify_one();
        if self.budget.is_used_up(Purpose::ToPeers) {
            make_room(&self.map.lock().values().flat_map(|link| &link.lanes), &self.budget);
        }
    }

    /// Counts a frame against the budget, unless it is the last one again.
    fn queued(&self, frame: Frame) -> Arc<Queued> {
        let mut latest = self.latest.lock();
        let same = latest.upgrade().filter(|last| {
            let Frame { kind, group, payload } = &last.frame;
            (*kind, *group) == (frame.kind, frame.group) && Arc::ptr_eq(payload, &frame.payload)
        });
        let queued = same.unwrap_or_else(|| Queued::new(frame, &self.budget));
        *latest = Arc::downgrade(&queued);
        queued
    }

    /// Notes whether the swarm has a connection to the peer.
    pub fn set_connected(&self, peer: PeerId, up: bool) {
        let map = self.map.lock();
        if let Some(link) = map.get(&peer) {
            let state = if up { LinkState::Up } else { LinkState::Down };
            link.state.send_if_modified(|now| std::mem::replace(now, state) != state);
        } else if up {
            drop(map);
            if let Some(link) = self.link(peer) {
                link.state.send_replace(LinkState::Up);
            }
        }
    }

    /// Drops late frames, and links that are idle and not connected. Returns how many bytes are queued in all links.
    pub fn prune(&self) -> usize {
        let now = Instant::now();
        let mut queued = 0;
        self.map.lock().retain(|_, link| {
            link.lanes.iter().for_each(|lane| lane.queue.lock().expire(now));
            let bytes: usize = link.lanes.iter().map(|lane| lane.queue.lock().bytes).sum();
            queued += bytes;
            let idle = now.saturating_duration_since(*link.used.lock()) > IDLE;
            let keep = *link.state.borrow() == LinkState::Up || !idle;
            if !keep {
                link.state.send_replace(LinkState::Closed);
            }
            keep
        });
        queued
    }

    /// Ends all writers.
    pub fn close(&self) {
        for link in std::mem::take(&mut *self.map.lock()).into_values() {
            link.state.send_replace(LinkState::Closed);
        }
    }

    fn link(&self, peer: PeerId) -> Option<Arc<Link>> {
        let mut map = self.map.lock();
        if let Some(link) = map.get(&peer) {
            return Some(Arc::clone(link));
        }
        if map.len() >= MAX_LINKS {
            return None;
        }
        let link = Arc::new(Link {
            lanes: Default::default(),
            state: watch::Sender::new(LinkState::Down),
            used: Mutex::new(Instant::now()),
        });
        for index in 0..link.lanes.len() {
            let writer = LinkWriter {
                peer,
                link: Arc::clone(&link),
                index,
                control: self.control.clone(),
                protocol: self.protocol.clone(),
                commands: self.commands.clone(),
                share: self.budget.share(Purpose::ToPeers),
                batches: metrics::counter!("rex_success_total"),
                bytes: metrics::counter!("rex_out_bytes_total"),
            };
            self.runtime.spawn(writer.run());
        }
        map.insert(peer, Arc::clone(&link));
        Some(link)
    }
}

fn dropped(why: &'static str) {
    metrics::counter!("quorate_frames_dropped_total", "reason" => why).increment(1);
}

struct LinkWriter {
    peer: PeerId,
    link: Arc<Link>,
    index: usize,
    control: Control,
    protocol: StreamProtocol,
    commands: mpsc::Sender<SwarmCommand>,
    /// Counts the batch against the budget.
    share: Share,
    /// Counts written batches.
    batches: Counter,
    /// Counts the bytes of written batches.
    bytes: Counter,
}

impl LinkWriter {
    async fn run(mut self) {
        let mut state = self.link.state.subscribe();
        let mut stream = None;
        let mut batch = Vec::new();
        let mut pause = BACKOFF.0;
        let mut dialed: Option<Instant> = None;
        let mut attempts = 0;
        let mut filled = Instant::now();
        loop {
            if *state.borrow_and_update() == LinkState::Closed {
                return;
            }
            if !batch.is_empty() && filled.elapsed() > MAX_QUEUED_TIME {
                dropped("queue");
                batch.clear();
            }
            if batch.is_empty() {
                attempts = 0;
                batch.shrink_to(BATCH);
                let has_frames = self.fill(&mut batch);
                self.share.resize(batch.len());
                filled = Instant::now();
                if !has_frames {
                    tokio::select! {
                        () = self.link.lanes[self.index].wake.notified() => {}
                        _ = state.changed() => {}
                    }
                    continue;
                }
            }
            if *state.borrow() == LinkState::Down {
                stream = None;
                // This pause also follows a connection that ended at once, so that a peer that
                // always hangs up is not dialed again and again.
                let left = dialed.map_or(Duration::ZERO, |at| pause.saturating_sub(at.elapsed()));
                if !left.is_zero() {
                    let _ = timeout(left, state.changed()).await;
                    continue;
                }
                pause = dialed.map_or(BACKOFF.0, |_| (pause * 2).min(BACKOFF.1));
                dialed = Some(Instant::now());
                // A full command queue only delays the next attempt.
                let _ = self.commands.try_send(SwarmCommand::Connect(self.peer));
                continue;
            }
            match self.write(&mut stream, &batch).await {
                Ok(()) => {
                    self.batches.increment(1);
                    self.bytes.increment(batch.len() as u64);
                    batch.clear();
                    dialed = None;
                }
                Err(error) => {
                    tracing::debug!(peer = %self.peer, lane = self.index, error, "stream lost");
                    metrics::counter!("rex_failed_total").increment(1);
                    stream = None;
                    attempts += 1;
                    if attempts >= ATTEMPTS {
                        dropped("stream");
                        batch.clear();
                    }
                    // The old stream may have ended because the peer was restarted, or because it
                    // belonged to one of two connections that were opened at the same time. So the
                    // first new attempt follows at once.
                    if let Some(doublings) = attempts.checked_sub(2) {
                        let _ = timeout(REOPEN * 2_u32.pow(doublings), state.changed()).await;
                    }
                }
            }
        }
    }

    /// Moves queued frames into the batch. Returns `false` if there are none.
    fn fill(&self, batch: &mut Vec<u8>) -> bool {
        let mut queue = self.link.lanes[self.index].queue.lock();
        while batch.len() < BATCH {
            let Some(queued) = queue.pop() else { break };
            queued.frame.encode(batch);
        }
        !batch.is_empty()
    }

    async fn write(&mut self, stream: &mut Option<Stream>, batch: &[u8]) -> Result<(), String> {
        if stream.is_none() {
            let opened = timeout(OPEN_TIMEOUT, self.open()).await;
            *stream = Some(opened.map_err(|_| "open: timeout".to_owned())??);
        }
        let open = stream.as_mut().expect("just opened");
        let write = async {
            open.write_all(batch).await?;
            open.flush().await
        };
        timeout(WRITE_TIMEOUT, write)
            .await
            .map_err(|_| "write: timeout".to_owned())?
            .map_err(|error| error.to_string())
    }

    async fn open(&mut self) -> Result<Stream, String> {
        let open = self.control.open_stream(self.peer, self.protocol.clone());
        let mut stream = open.await.map_err(|error| error.to_string())?;
        let mut ready = [0];
        stream.read_exact(&mut ready).await.map_err(|error| format!("open: {error}"))?;
        if ready[0] == READY { Ok(stream) } else { Err("open: not ready".to_owned()) }
    }
}

#[cfg(test)]
mod tests {
    use quorate_ledger::ids::GroupId;

    use super::*;
    use crate::limits::{MAX_BUFFERED_BYTES, RESERVE_OF_PEERS};

    fn frame(byte: u8, size: usize) -> Arc<Queued> {
        Queued::new(plain(byte, size), &ByteBudget::default())
    }

    fn plain(byte: u8, size: usize) -> Frame {
        let group = GroupId(uuid::Uuid::from_u128(1));
        Frame { kind: FrameKind::Packet, group, payload: vec![byte; size].into() }
    }

    fn left(mut queue: LaneQueue) -> Vec<u8> {
        std::iter::from_fn(|| queue.pop()).map(|queued| queued.frame.payload[0]).collect()
    }

    #[test]
    fn what_is_outdated_does_not_wait_for_a_peer_that_is_away() {
        let start = Instant::now();
        for (away, expected) in [(true, vec![2, 3]), (false, vec![0, 1, 2, 3])] {
            let mut queue = LaneQueue::default();
            let mut gone = 0;
            for (n, ms) in [(0, 0), (1, 999), (2, 1_000), (3, 2_000)] {
                let now = start + Duration::from_millis(ms);
                gone += queue.push(now, frame(n, 10), MAX_QUEUED_AWAY, away);
            }
            assert_eq!(gone, 4 - expected.len());
            assert_eq!(left(queue), expected);
        }
        // The last frame waits for an absent peer, also when it is outdated.
        let mut queue = LaneQueue::default();
        for n in 0..5 {
            queue.push(start + OUTDATED * 2 * u32::from(n), frame(n, 10), MAX_QUEUED_AWAY, true);
        }
        assert_eq!(left(queue), [4]);
    }

    #[test]
    fn no_frame_waits_for_ever() {
        let (start, mut queue) = (Instant::now(), LaneQueue::default());
        queue.push(start, frame(0, 10), MAX_QUEUED_AWAY, false);
        queue.push(start + OUTDATED, frame(1, 10), MAX_QUEUED_AWAY, false);
        queue.expire(start + OUTDATED + MAX_QUEUED_TIME);
        assert_eq!(left(queue), [1]);
    }

    #[tokio::test]
    async fn a_packet_counts_once_and_the_longest_queue_gives_way() {
        const MIB: usize = 1 << 20;
        let (budget, (commands, _receiver)) = (ByteBudget::default(), mpsc::channel(1));
        let _clients = budget.forced(Purpose::Answers, MAX_BUFFERED_BYTES);
        let control = libp2p_stream::Behaviour::new().new_control();
        // The test never yields, so no writer empties a queue.
        let links = Links::new(control, StreamProtocol::new("/test"), commands, budget.clone());
        let peers = [(); 3].map(|()| PeerId::random());
        let proposal = plain(0, MIB);
        for peer in peers {
            links.set_connected(peer, true);
            links.send(peer, proposal.clone());
        }
        assert_eq!(budget.used(Purpose::ToPeers), proposal.len());
        links.send(peers[0], plain(1, MIB));
        for byte in 2..40 {
            links.send(peers[1 + usize::from(byte) % 2], plain(byte, MIB));
        }
        assert!(budget.used(Purpose::ToPeers) <= RESERVE_OF_PEERS);
        let queued =
            |peer| left(std::mem::take(&mut *links.map.lock()[&peer].lanes[1].queue.lock()));
        let [short, long, _] = peers.map(queued);
        assert_eq!(short, [0, 1]);
        assert!(long[0] > 2 && long.ends_with(&[38]), "{long:?}");
    }

    #[test]
    fn the_oldest_frames_go_when_there_are_too_many() {
        let (now, size) = (Instant::now(), MAX_QUEUED_AWAY / 4);
        let mut queue = LaneQueue::default();
        let gone: usize =
            (0..6).map(|n| queue.push(now, frame(n, size), MAX_QUEUED_AWAY, true)).sum();
        assert_eq!(gone, 3, "each has its head, too");
        assert!(queue.bytes <= MAX_QUEUED_AWAY);
        assert_eq!(left(queue), [3, 4, 5]);
        let mut queue = LaneQueue::default();
        for _ in 0..=MAX_QUEUED_FRAMES {
            queue.push(now, frame(0, 1), MAX_QUEUED_AWAY, false);
        }
        assert_eq!(queue.frames.len(), MAX_QUEUED_FRAMES);
    }
}
