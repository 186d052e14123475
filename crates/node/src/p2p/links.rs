//! Outgoing frames. Each peer has two lanes, and each lane has a bounded queue and one long-lived
//! stream.
//!
//! Small frames (votes, shares) and large ones (fetched blocks) travel on different streams, so
//! that an epoch never waits behind a download. When a writer gets its turn, it sends everything in
//! its queue in one write. A full queue drops its oldest frame. The protocols above repeat what is
//! important, and the oldest frames are worth least.

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;
use std::time::{Duration, Instant};

use futures::{AsyncReadExt as _, AsyncWriteExt as _};
use libp2p::{PeerId, Stream, StreamProtocol};
use libp2p_stream::Control;
use metrics::Counter;
use parking_lot::Mutex;
use tokio::sync::{Notify, mpsc, watch};
use tokio::time::timeout;

use super::frame::{Frame, READY};
use super::swarm::SwarmCommand;
use crate::p2p::limits::{MAX_LINKS, MAX_QUEUED_AWAY, MAX_QUEUED_BYTES, MAX_QUEUED_FRAMES};

/// Frames of at most this size, in bytes, use the first lane.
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

#[derive(Default)]
struct LaneQueue {
    /// Each frame with the time at which it was queued.
    frames: VecDeque<(Instant, Frame)>,
    bytes: usize,
}

impl LaneQueue {
    /// Adds a frame at the end. Drops the oldest frames: those beyond `limit` bytes and, if the
    /// peer is not connected, those that are outdated. Returns how many were dropped.
    fn push(&mut self, now: Instant, frame: Frame, limit: usize, away: bool) -> usize {
        self.bytes += frame.len();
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

    fn pop(&mut self) -> Option<Frame> {
        let (_, frame) = self.frames.pop_front()?;
        self.bytes -= frame.len();
        Some(frame)
    }
}

#[derive(Default)]
struct Lane {
    queue: Mutex<LaneQueue>,
    wake: Notify,
}

struct Link {
    lanes: [Lane; 2],
    state: watch::Sender<LinkState>,
    used: Mutex<Instant>,
}

/// All outgoing links.
pub struct Links {
    map: Mutex<BTreeMap<PeerId, Arc<Link>>>,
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
    ) -> Self {
        Self {
            map: Mutex::default(),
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
        let index = usize::from(frame.len() > SMALL);
        let lane = &link.lanes[index];
        let away = *link.state.borrow() != LinkState::Up;
        let limit = if away { MAX_QUEUED_AWAY } else { MAX_QUEUED_BYTES[index] };
        let gone = lane.queue.lock().push(now, frame, limit, away);
        (0..gone).for_each(|_| dropped("queue"));
        lane.wake.notify_one();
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

    /// Drops links that are idle and not connected. Returns how many bytes are queued in all links.
    pub fn prune(&self) -> usize {
        let now = Instant::now();
        let mut queued = 0;
        self.map.lock().retain(|_, link| {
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
        loop {
            if *state.borrow_and_update() == LinkState::Closed {
                return;
            }
            if batch.is_empty() {
                attempts = 0;
                if !self.fill(&mut batch) {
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
                    batch.shrink_to(BATCH);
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
            let Some(frame) = queue.pop() else { break };
            frame.encode(batch);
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
    use std::time::{Duration, Instant};

    use quorate_ledger::ids::GroupId;

    use super::{Frame, LaneQueue, MAX_QUEUED_AWAY, MAX_QUEUED_FRAMES, OUTDATED};
    use crate::p2p::frame::FrameKind;

    fn frame(byte: u8, size: usize) -> Frame {
        let group = GroupId(uuid::Uuid::from_u128(1));
        Frame { kind: FrameKind::Packet, group, payload: vec![byte; size].into() }
    }

    fn left(mut queue: LaneQueue) -> Vec<u8> {
        std::iter::from_fn(|| queue.pop()).map(|frame| frame.payload[0]).collect()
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
        // The last frame waits for an absent peer, however long the peer is away.
        let mut queue = LaneQueue::default();
        for n in 0..5 {
            queue.push(start + OUTDATED * 2 * u32::from(n), frame(n, 10), MAX_QUEUED_AWAY, true);
        }
        assert_eq!(left(queue), [4]);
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
