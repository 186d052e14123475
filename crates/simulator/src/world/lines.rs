//! Links with a bandwidth, one for each direction between two machines.
//!
//! A line schedules packets as `quorate_p2p` does: small ones first, and large ones and trxs by turns. It tells each
//! member what is under way, as the acknowledgements of real streams do.
//!
//! With [`Lines`] each line has its own bandwidth. With [conditions](super::conditions) the lines of a machine share
//! its uplink, and deliver their packets in order.

use std::collections::VecDeque;
use std::rc::Rc;

use quorate_replica::blocks::wire;
use quorate_replica::link::LinkLoad;

use super::network::Packet;
use super::play::SimulatedProtocol;
use super::{MS, MemberId, World, WorldEvent, peer};

/// A line sends at most so many bytes of a packet before another may pass it.
const CHUNK: usize = 16 * 1024;
/// The largest packet of the first queue, in bytes.
const SMALL: usize = 64 * 1024;
/// Fewer bytes are not acknowledged, so they do not count as under way.
const UNIT: usize = 8 * 1024;
/// A line that holds so many bytes drops further packets.
const QUEUED: usize = 32 * 1024 * 1024;
/// The load that a traitor feigns, in ms.
const FEIGNED_MS: u64 = 30_000;

/// The links of a run in which they have a bandwidth, and the load that follows its faults.
#[derive(Clone, Copy, Debug)]
pub struct Lines {
    /// The bandwidth of each direction.
    pub bytes_per_ms: u64,
    /// The delay of each direction, in ms.
    pub delay_ms: u64,
    /// What the clients of each producer offer, in percent of a line's bandwidth.
    pub offered_percent: u64,
    /// For how many ms they do.
    pub offered_ms: u64,
    /// Whether traitors trickle bytes and acknowledgements, so that their links always look full.
    pub trickle: bool,
}

struct Waiting<K> {
    to: MemberId,
    packet: Rc<Packet<K>>,
    /// The delay that faults or jitter add, in microseconds.
    delay: u64,
    queued: u64,
    left: usize,
}

/// One direction between two machines. Times are in microseconds.
pub(super) struct Line<K> {
    /// Small packets, large ones, trxs.
    queues: [VecDeque<Waiting<K>>; 3],
    /// Which of the last two has its turn.
    turn: usize,
    bytes: usize,
    is_busy: bool,
    /// The packets that have left and are not acknowledged: when each was queued and arrives, and its length.
    flying: VecDeque<(u64, u64, usize)>,
    /// When the last packet that has left arrives.
    last_arrival: u64,
    /// All bytes that it has sent.
    pub carried: u64,
}

impl<K> Default for Line<K> {
    fn default() -> Self {
        let (queues, flying) = Default::default();
        Self { queues, turn: 1, bytes: 0, is_busy: false, flying, last_arrival: 0, carried: 0 }
    }
}

impl<K> Line<K> {
    /// For how long the oldest packet has been under way that will not have arrived by `at`, and the bytes of all.
    fn not_arrived(&self, now: u64, at: u64) -> (u64, usize) {
        let flying = || self.flying.iter().filter(move |(_, arrives, _)| *arrives > at);
        let waiting = self.queues.iter().filter_map(|queue| Some(queue.front()?.queued));
        let oldest = waiting.chain(flying().map(|(queued, ..)| *queued)).min();
        let bytes = self.bytes + flying().map(|(.., len)| len).sum::<usize>();
        (oldest.filter(|_| bytes >= UNIT).map_or(0, |queued| now - queued), bytes)
    }
}

impl<P: SimulatedProtocol> World<P> {
    /// The bytes per ms and the delay in microseconds of a line; `None` if links have no bandwidth in this run.
    fn line_shape(&self, from: usize, to: usize) -> Option<(u64, u64)> {
        match &self.plan.conditions {
            Some(conditions) => Some((conditions.bytes_per_ms(), conditions.travel_us(from, to))),
            None => self.plan.lines.map(|lines| (lines.bytes_per_ms, lines.delay_ms * MS)),
        }
    }

    /// Puts a packet on its line. It arrives `delay` microseconds later than the line alone would bring it.
    pub(super) fn enqueue(
        &mut self,
        from: usize,
        to: MemberId,
        packet: Rc<Packet<P::PacketCache>>,
        delay: u64,
    ) {
        let (line, left) = (self.lines.entry((from, to.node)).or_default(), packet.content().len());
        if line.bytes + left > QUEUED {
            return self.counts.add("line_full");
        }
        let class = if wire::holds_trxs(packet.bytes()) { 2 } else { usize::from(left > SMALL) };
        line.bytes += left;
        line.queues[class].push_back(Waiting { to, packet, delay, queued: self.now, left });
        if !line.is_busy {
            self.send_chunk(from, to.node);
        }
    }

    /// Lets a line that is free send its next bytes.
    pub(super) fn send_chunk(&mut self, from: usize, to: usize) {
        let Some((bytes_per_ms, delay)) = self.line_shape(from, to) else { return };
        let Some(line) = self.lines.get_mut(&(from, to)) else { return };
        let has_conditions = self.plan.conditions.is_some();
        line.flying.retain(|(_, arrives, _)| arrives + delay > self.now);
        let next =
            [0, line.turn, 3 - line.turn].into_iter().find(|class| !line.queues[*class].is_empty());
        line.is_busy = next.is_some();
        let Some(class) = next else { return };
        let first = &mut line.queues[class][0];
        let chunk = first.left.min(CHUNK);
        let free = if has_conditions {
            self.nodes[from].line.carry_chunk(chunk, bytes_per_ms, self.now)
        } else {
            self.now + (chunk as u64 * MS).div_ceil(bytes_per_ms)
        };
        first.left -= chunk;
        line.bytes -= chunk;
        line.carried += chunk as u64;
        line.flying.push_back((first.queued, free + delay, chunk));
        let is_whole = first.left == 0;
        if class > 0 {
            line.turn = if is_whole { 3 - class } else { class };
        }
        if is_whole
            && let Some(Waiting { to, packet, delay: more, .. }) = line.queues[class].pop_front()
        {
            let earliest = if has_conditions { line.last_arrival } else { 0 };
            let arrival = earliest.max(free + delay + more);
            line.last_arrival = arrival;
            self.at(arrival, WorldEvent::Deliver { from, to, packet });
        }
        self.at(free, WorldEvent::LineFree { from, to });
    }

    /// Drops what waits on the lines of a machine that has lost power.
    pub(super) fn clear_lines(&mut self, node: usize) {
        for (_, line) in
            self.lines.iter_mut().filter(|((from, to), _)| [*from, *to].contains(&node))
        {
            (line.queues, line.bytes) = Default::default();
        }
    }

    /// The links of a machine that have a load; `None` if links have no bandwidth in this run.
    pub(super) fn link_loads(&self, node: usize) -> Option<Vec<LinkLoad>> {
        let ((bytes_per_ms, _), now) = (self.line_shape(node, node)?, self.now);
        let busy = self.lines.range((node, 0)..(node + 1, 0)).filter(|(_, line)| line.is_busy);
        let sharing = if self.plan.conditions.is_some() { busy.count().max(1) } else { 1 };
        let trickle = self.plan.lines.is_some_and(|lines| lines.trickle);
        let load = |other: usize| {
            let (_, delay) = self.line_shape(other, node)?;
            let of =
                |ends, at| self.lines.get(&ends).map_or((0, 0), |line| line.not_arrived(now, at));
            let (sending, bytes) = of((node, other), now.saturating_sub(delay));
            let arriving = of((other, node), now).0.saturating_sub(delay);
            let backlog_ms = (bytes * sharing) as u64 / bytes_per_ms;
            let mut figures = [sending / MS, backlog_ms, arriving / MS];
            if trickle && self.nodes[other].traitor {
                figures = [FEIGNED_MS; 3];
            }
            let [sending_ms, backlog_ms, arriving_ms] = figures;
            (sending_ms + arriving_ms > 0).then(|| {
                let member = Some(self.nodes[other].member.public());
                LinkLoad { peer: peer(other), member, sending_ms, backlog_ms, arriving_ms }
            })
        };
        Some((0..self.nodes.len()).filter(|other| *other != node).filter_map(load).collect())
    }
}
