//! The simulated network, which drops, delays, duplicates, corrupts and reorders packets, and
//! partitions nodes.

use std::cell::{RefCell, RefMut};
use std::rc::Rc;
use std::sync::Arc;

use quorate_replica::api::Address;
use quorate_replica::blocks::wire;
use quorate_replica::limits::DISTANT_ROUND_MS;
use rand::RngExt;

use super::play::SimulatedProtocol;
use super::{MS, MemberId, World, WorldEvent, node_of};

/// Maximum delay of a packet without faults, in ms.
const QUIET_DELAY_MS: u64 = 10;
/// Overhead of a packet on a stream, in bytes: header with the group (21), yamux (12), Noise (18).
const STREAM_OVERHEAD: u64 = 51;
/// Payload of one TCP segment at an MTU of 1,500, in bytes.
const SEGMENT: u64 = 1_448;
/// The Ethernet, IP and TCP headers of a segment, in bytes.
const SEGMENT_OVERHEAD: u64 = 66;

/// A machine's uplink.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Uplink {
    /// Its bandwidth while it is throttled.
    pub bytes_per_ms: u64,
    /// When the throttling ends.
    pub until: u64,
    /// When it will have sent all queued packets.
    free_at: u64,
    /// The bytes that its lines have handed to TCP, if the plan has conditions.
    pub handed: u64,
    /// The same with the headers of TCP, IP and Ethernet.
    pub sent: u64,
}

impl Uplink {
    /// Queues `len` bytes at `now`, and returns when they will have been sent.
    fn carry(&mut self, len: usize, now: u64) -> u64 {
        if self.until <= now || self.bytes_per_ms == 0 {
            return now;
        }
        self.occupy(len as u64, self.bytes_per_ms, now)
    }

    /// Queues a line's chunk with all its headers behind those of the machine's other lines, and returns when it will
    /// have been sent.
    pub(super) fn carry_chunk(&mut self, len: usize, bytes_per_ms: u64, now: u64) -> u64 {
        let handed = len as u64 + STREAM_OVERHEAD;
        let sent = handed + handed.div_ceil(SEGMENT) * SEGMENT_OVERHEAD;
        self.handed += handed;
        self.sent += sent;
        self.occupy(sent, bytes_per_ms, now)
    }

    fn occupy(&mut self, bytes: u64, bytes_per_ms: u64, now: u64) -> u64 {
        self.free_at = self.free_at.max(now) + bytes * MS / bytes_per_ms;
        self.free_at
    }
}

/// A packet in flight, with the cached result of decoding and verifying it.
pub struct Packet<K> {
    content: wire::Packet,
    checked: RefCell<Option<K>>,
}

impl<K> Packet<K> {
    pub(super) fn new(content: impl Into<wire::Packet>) -> Rc<Self> {
        Rc::new(Self { content: content.into(), checked: RefCell::new(None) })
    }

    /// Returns the packet with this content from `sent`, or adds a new one, so that receivers share
    /// its cache.
    pub(super) fn among(sent: &mut Vec<Rc<Self>>, content: impl Into<wire::Packet>) -> Rc<Self> {
        let content = content.into();
        if let Some(packet) = sent.iter().find(|packet| packet.content.is(&content)) {
            return Rc::clone(packet);
        }
        let packet = Self::new(content);
        sent.push(Rc::clone(&packet));
        packet
    }

    /// Its bytes. The packet is signed when they are first needed.
    pub(super) fn bytes(&self) -> &Arc<[u8]> {
        self.content.bytes()
    }

    /// The packet as its sender made it.
    pub(super) const fn content(&self) -> &wire::Packet {
        &self.content
    }

    /// The cached result of decoding and verifying it.
    pub(super) fn checked(&self) -> RefMut<'_, Option<K>> {
        self.checked.borrow_mut()
    }

    /// A copy whose bytes `alter` has changed.
    fn altered(&self, alter: impl FnOnce(&mut [u8])) -> Rc<Self> {
        let mut bytes = self.bytes().to_vec();
        alter(&mut bytes);
        Self::new(bytes)
    }
}

impl<P: SimulatedProtocol> World<P> {
    /// Routes a packet to all machines that `to` addresses.
    pub(super) fn put(
        &mut self,
        from: MemberId,
        to: &Address,
        packet: &Rc<Packet<P::PacketCache>>,
    ) {
        let group = from.group;
        match to {
            Address::Member(member) => {
                for at in 0..self.by_member.get(member).map_or(0, Vec::len) {
                    let node = self.by_member[member][at];
                    self.route(from.node, MemberId { node, group }, packet);
                }
            }
            Address::Peer(peer) => {
                self.route(from.node, MemberId { node: node_of(peer), group }, packet);
            }
            Address::Everybody | Address::Followers => {
                for node in 0..self.nodes.len() {
                    self.route(from.node, MemberId { node, group }, packet);
                }
            }
            Address::Somebody => {
                if self.nodes.len() > 1 {
                    let mut node = self.rng.random_range(0..self.nodes.len() - 1);
                    node += usize::from(node >= from.node);
                    // A node asks connected peers. Only while faults last does it take a dead one for connected.
                    let all = self.nodes.len();
                    let mut next = (node..node + all).map(|node| node % all);
                    let is_asked =
                        |it: &usize| *it != from.node && (self.faulty || self.is_up(*it));
                    let node = next.find(is_asked).unwrap_or(node);
                    self.route(from.node, MemberId { node, group }, packet);
                }
            }
        }
    }

    fn cut(&self, from: usize, to: usize) -> bool {
        let island = self.island.1 > self.now
            && self.island.0.contains(&from) != self.island.0.contains(&to);
        island || self.cuts.get(&(from, to)).is_some_and(|until| *until > self.now)
    }

    pub(super) fn chance(&mut self, rate: f64) -> bool {
        self.faulty && rate > 0.0 && self.rng.random_bool(rate)
    }

    fn route(&mut self, from: usize, to: MemberId, packet: &Rc<Packet<P::PacketCache>>) {
        // There were more machines before the group was recovered.
        let is_gone = to.node >= self.nodes.len();
        if from == to.node || is_gone || P::misses(self, from, to.node) {
            return;
        }
        if self.faulty && self.cut(from, to.node) {
            self.counts.add("cut_off");
            return;
        }
        if self.chance(self.plan.faults.drop) {
            self.counts.add("drop");
            return;
        }
        let mut packet = Rc::clone(packet);
        if self.nodes[from].foreign_until > self.now {
            packet = packet.altered(P::foreign);
            self.counts.add("wire_version");
        }
        if self.chance(self.plan.faults.corrupt) {
            if P::LINKS_NOTICE {
                self.counts.add("corrupt");
                return;
            }
            let at = self.rng.random_range(0..packet.content.len());
            let bit = self.rng.random_range(0..8u8);
            packet = packet.altered(|bytes| bytes[at] ^= 1 << bit);
            self.counts.add("corrupt");
        }
        if self.chance(self.plan.faults.duplicate) && P::repeats(&packet) {
            self.counts.add("duplicate");
            self.deliver(from, to, Rc::clone(&packet));
        }
        if self.chance(self.plan.faults.replay) && P::repeats(&packet) {
            self.counts.add("replay");
            let later = self.now + self.rng.random_range(1_000..10_000) * MS;
            self.at(later, WorldEvent::Deliver { from, to, packet: Rc::clone(&packet) });
        }
        self.deliver(from, to, packet);
    }

    fn deliver(&mut self, from: usize, to: MemberId, packet: Rc<Packet<P::PacketCache>>) {
        if let Some(conditions) = &self.plan.conditions {
            let most = conditions.travel_us(from, to.node) * conditions.jitter_percent / 100;
            let jitter = self.rng.random_range(0..=most);
            return self.enqueue(from, to, packet, jitter);
        }
        let most = if self.faulty { self.plan.faults.delay_ms.max(2) } else { QUIET_DELAY_MS };
        let mut delay = self.rng.random_range(MS..=most * MS);
        if delay > QUIET_DELAY_MS * MS {
            self.counts.add("delay");
        }
        delay += self.detours.get(&(from, to.node)).unwrap_or(&0);
        if self.distant_until > self.now {
            delay += DISTANT_ROUND_MS * MS / 2;
        }
        for node in [from, to.node] {
            if self.nodes[node].slow_until > self.now {
                delay += 1_000 * MS;
                self.counts.add("slow_link");
            }
        }
        if self.chance(self.plan.faults.reorder) {
            delay += self.rng.random_range(50..2_000) * MS;
            self.counts.add("reorder");
        }
        let line = &mut self.nodes[from].line;
        let out = line.carry(packet.content.len(), self.now);
        if out > self.now {
            self.counts.add("bandwidth");
        }
        let mut time = out + delay;
        let clogged_until = self.nodes[to.node].clogged_until;
        if clogged_until > time {
            time = clogged_until;
            self.counts.add("clog");
        }
        if self.plan.lines.is_some() {
            return self.enqueue(from, to, packet, time - self.now);
        }
        self.at(time, WorldEvent::Deliver { from, to, packet });
    }

    pub(super) fn connect_all(&mut self) {
        for place in self.places() {
            for other in 0..self.nodes.len() {
                if place.node != other {
                    let delay = self.rng.random_range(MS..20 * MS);
                    self.at(self.now + delay, WorldEvent::Connect { place, other });
                }
            }
        }
    }
}
