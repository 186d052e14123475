//! Outgoing frames. Each peer has two lanes, and each lane has bounded queues and one long-lived
//! stream.
//!
//! Small frames (votes, shares) and large ones (fetched blocks) travel on different streams, so
//! that an epoch never waits behind a download. The peer acknowledges both ([`acks`]), and the second lane
//! writes only what its [`window`] allows. A full queue drops its oldest frame. The protocols above repeat what is
//! important, and the oldest frames are worth least. When the node's budget of bytes is used up, the longest
//! queue drops its oldest frames, so that a peer that does not read costs the other peers none of theirs.

pub mod acks;
pub mod capacity;
pub mod unsigned;
mod wakes;
pub mod window;
mod writer;

use std::collections::{BTreeMap, VecDeque};
use std::sync::{Arc, Weak};
use std::time::{Duration, Instant};

use libp2p::{PeerId, StreamProtocol};
use libp2p_stream::Control;
use parking_lot::Mutex;
use quorate_ledger::encoding::ids::GroupId;
use tokio::sync::{Notify, mpsc, watch};

use crate::budget::{ByteBudget, Purpose, Share};
use crate::flow::UnderWay;
use crate::frame::{Frame, FrameKind};
use crate::limits::{
    MAX_LINKS, MAX_QUEUED_AWAY, MAX_QUEUED_BYTES, MAX_QUEUED_FRAMES, MAX_QUEUED_TIME,
};
use crate::swarm::SwarmCommand;
use acks::{Arriving, UNIT};
use unsigned::{Signing, Unsigned};
use window::Window;
use writer::LinkWriter;

/// Frames of at most this size, in bytes, use the first lane, except gossip.
const SMALL: usize = 64 * 1024;
/// A frame for a peer that is not connected is outdated when another one is queued this much later.
/// A member that makes no progress for so long sends its status, and the others repeat what it has
/// missed. So outdated frames would only make a returning peer handle what is over.
const OUTDATED: Duration = Duration::from_secs(1);
/// A link is dropped when it has had neither traffic nor a connection for this long.
const IDLE: Duration = Duration::from_secs(60);
/// Bytes that have been under way for a shorter time are not reported. No timer is that short.
const NEGLIGIBLE: Duration = Duration::from_millis(10);

/// The name of the stream protocol within a network.
pub const PROTOCOL: &str = "packets/3";

/// The queues of a link. The first lane has the first, the second lane the others.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Class {
    Small,
    Large,
    /// Gossip can be a flood of trxs, behind which no vote may wait.
    Gossip,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum LinkState {
    Down,
    Up,
    Closed,
}

/// A frame in the queues of one or more peers. It counts against the budget once.
struct Queued {
    frame: Frame,
    /// Present if the frame is of the kind [`FrameKind::Unsigned`].
    signing: Option<Signing>,
    share: Share,
}

impl Queued {
    fn new(frame: Frame, signing: Option<Signing>, budget: &ByteBudget) -> Arc<Self> {
        Arc::new(Self { share: budget.forced(Purpose::ToPeers, frame.len()), frame, signing })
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

    fn pop(&mut self) -> Option<(Instant, Arc<Queued>)> {
        let (came, frame) = self.frames.pop_front()?;
        self.bytes -= frame.share.bytes();
        Some((came, frame))
    }
}

/// What has left the queues of a lane and has not arrived.
struct Sending {
    /// When the oldest frame of the writer's batch was queued, and how many of its bytes are not written.
    batch: Option<(Instant, usize)>,
    window: Window,
}

struct Lane {
    /// Locked before a queue.
    sending: Mutex<Sending>,
    wake: Notify,
}

impl Default for Lane {
    fn default() -> Self {
        let sending = Sending { batch: None, window: Window::new(Instant::now()) };
        Self { sending: Mutex::new(sending), wake: Notify::new() }
    }
}

/// Drops the oldest frames of the longest queues while the budget is used up. Each queue keeps its newest
/// frame, and as many bytes as that of a peer that is away.
fn make_room<'a>(
    lanes: &(impl Iterator<Item = &'a Mutex<LaneQueue>> + Clone),
    budget: &ByteBudget,
) {
    while budget.is_used_up(Purpose::ToPeers) {
        let sizes = lanes.clone().filter_map(|lane| {
            let queue = lane.lock();
            (queue.frames.len() > 1 && queue.bytes > MAX_QUEUED_AWAY).then_some((queue.bytes, lane))
        });
        let Some((_, longest)) = sizes.max_by_key(|(bytes, _)| *bytes) else { return };
        longest.lock().pop();
        dropped("no_room");
    }
}

struct Link {
    /// One for each [`Class`].
    queues: [Mutex<LaneQueue>; 3],
    lanes: [Lane; 2],
    state: watch::Sender<LinkState>,
    used: Mutex<Instant>,
    /// The peer's streams to this node.
    incoming: Mutex<Vec<Weak<Mutex<Arriving>>>>,
}

impl Link {
    fn new() -> Self {
        Self {
            queues: Default::default(),
            lanes: Default::default(),
            state: watch::Sender::new(LinkState::Down),
            used: Mutex::new(Instant::now()),
            incoming: Mutex::default(),
        }
    }

    /// When the oldest frame in the queues of a lane came, and the bytes of all.
    fn waiting(&self, lane: usize) -> (Option<Instant>, usize) {
        let queues = if lane == 0 { &self.queues[..1] } else { &self.queues[1..] };
        queues.iter().map(Mutex::lock).fold((None, 0), |(oldest, bytes), queue| {
            let first = queue.frames.front().map(|(came, _)| *came);
            (first.into_iter().chain(oldest).min(), bytes + queue.bytes)
        })
    }

    fn under_way(&self, now: Instant) -> UnderWay {
        let ms = |age: Duration| if age < NEGLIGIBLE { 0 } else { age.as_millis() as u64 };
        let mut all = UnderWay::default();
        for arriving in self.incoming.lock().iter().filter_map(Weak::upgrade) {
            all.arriving_ms = all.arriving_ms.max(ms(arriving.lock().age(now)));
        }
        for (index, lane) in self.lanes.iter().enumerate() {
            let sending = lane.sending.lock();
            let (window, (queued, waiting)) = (&sending.window, self.waiting(index));
            let (batched, unwritten) = sending.batch.unzip();
            let bytes = waiting + unwritten.unwrap_or(0) + window.unacknowledged();
            let oldest = [queued, batched, window.oldest()].into_iter().flatten().min();
            let Some(age) = oldest.map(|at| now.saturating_duration_since(at)) else { continue };
            if bytes >= UNIT && !window.is_silent(now, age) && ms(age) > 0 {
                all.sending_ms = all.sending_ms.max(ms(age));
                all.backlog_ms = all.backlog_ms.max(window.backlog_ms(bytes));
            }
        }
        all
    }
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

    /// Runs `send`, and only then wakes the writers of the frames that it has queued.
    pub fn together(&self, send: impl FnOnce()) {
        wakes::together(&self.runtime, send);
    }

    /// Queues a frame. Never blocks.
    pub fn send(&self, peer: PeerId, frame: Frame) {
        let class = match frame.kind {
            FrameKind::Gossip => Class::Gossip,
            _ if frame.len() > SMALL => Class::Large,
            _ => Class::Small,
        };
        self.queue(peer, class, frame);
    }

    /// Queues a packet that the writer signs only if the peer needs the signature.
    pub fn send_unsigned(&self, peer: PeerId, group: GroupId, packet: Unsigned) {
        let Unsigned { bytes, signing } = packet;
        let frame = Frame { kind: FrameKind::Unsigned, group, payload: bytes };
        self.push(peer, Class::Small, frame, Some(signing));
    }

    /// Queues a frame with this class, whatever its size.
    pub fn queue(&self, peer: PeerId, class: Class, frame: Frame) {
        self.push(peer, class, frame, None);
    }

    fn push(&self, peer: PeerId, class: Class, frame: Frame, signing: Option<Signing>) {
        let Some(link) = self.link(peer) else {
            dropped("links");
            return;
        };
        let now = Instant::now();
        *link.used.lock() = now;
        let index = usize::from(class != Class::Small);
        let away = *link.state.borrow() != LinkState::Up;
        let limit = if away { MAX_QUEUED_AWAY } else { MAX_QUEUED_BYTES[index] };
        let frame = self.queued(frame, signing);
        let gone = link.queues[class as usize].lock().push(now, frame, limit, away);
        (0..gone).for_each(|_| dropped("queue"));
        wakes::wake(link, index);
        if self.budget.is_used_up(Purpose::ToPeers) {
            make_room(&self.map.lock().values().flat_map(|link| &link.queues), &self.budget);
        }
    }

    /// Begins the account of a stream from a peer. It counts until the caller drops it.
    pub fn arriving(&self, peer: PeerId) -> Arc<Mutex<Arriving>> {
        let arriving = Arc::new(Mutex::new(Arriving::new(Instant::now())));
        if let Some(link) = self.link(peer) {
            let mut incoming = link.incoming.lock();
            incoming.retain(|stream| stream.strong_count() > 0);
            incoming.push(Arc::downgrade(&arriving));
        }
        arriving
    }

    /// The connected peers with bytes under way.
    pub fn under_way(&self, now: Instant) -> Vec<(PeerId, UnderWay)> {
        let map = self.map.lock();
        let up = map.iter().filter(|(_, link)| *link.state.borrow() == LinkState::Up);
        let all = up.map(|(peer, link)| (*peer, link.under_way(now)));
        all.filter(|(_, load)| *load != UnderWay::default()).collect()
    }

    /// Counts a frame against the budget, unless it is the last one again.
    fn queued(&self, frame: Frame, signing: Option<Signing>) -> Arc<Queued> {
        let mut latest = self.latest.lock();
        let same = latest.upgrade().filter(|last| {
            let Frame { kind, group, payload } = &last.frame;
            (*kind, *group) == (frame.kind, frame.group) && Arc::ptr_eq(payload, &frame.payload)
        });
        let queued = same.unwrap_or_else(|| Queued::new(frame, signing, &self.budget));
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
            link.queues.iter().for_each(|queue| queue.lock().expire(now));
            let bytes: usize = link.queues.iter().map(|queue| queue.lock().bytes).sum();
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
        let link = Arc::new(Link::new());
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

#[cfg(test)]
mod tests {
    use super::*;
    use crate::behaviour::protocol;
    use crate::limits::{MAX_BUFFERED_BYTES, RESERVE_OF_PEERS};

    fn frame(byte: u8, size: usize) -> Arc<Queued> {
        Queued::new(plain(byte, size), None, &ByteBudget::default())
    }

    fn plain(byte: u8, size: usize) -> Frame {
        let group = GroupId(uuid::Uuid::from_u128(1));
        Frame { kind: FrameKind::Packet, group, payload: vec![byte; size].into() }
    }

    fn left(mut queue: LaneQueue) -> Vec<u8> {
        std::iter::from_fn(|| queue.pop()).map(|(_, queued)| queued.frame.payload[0]).collect()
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
        let links = Links::new(control, protocol("test", PROTOCOL), commands, budget.clone());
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
        let queued = |peer| left(std::mem::take(&mut *links.map.lock()[&peer].queues[1].lock()));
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
