//! The sender's account of an acknowledged stream: which bytes are under way, and how many more may follow.
//!
//! All streams to a peer share one connection, whose buffers keep their order. Whatever a full lane puts there delays
//! every vote. So the window grows only until bytes wait [`TARGET_MS`] longer than they do on an empty link. That delay
//! is measured one way, by the receiver's clock: a round trip would also count the peer's queue, and two busy peers
//! would take the link from each other.

use std::collections::VecDeque;
use std::time::{Duration, Instant};

use super::acks::{Ack, UNIT};
use crate::limits::{MAX_WINDOW, MIN_WINDOW};

/// The delay that a full window may add to the link, in milliseconds. An epoch needs four messages in a row.
const TARGET_MS: i64 = 30;
/// The same for a transfer, for which no block waits. Clocks count whole milliseconds, so much less cannot be measured.
const TRANSFER_TARGET_MS: i64 = 4;
/// A peer counts as silent after so many round trips without an acknowledgement.
const SILENT_TRIPS: u32 = 4;
/// Shortest and longest such time.
const SILENCE: (Duration, Duration) = (Duration::from_millis(200), Duration::from_secs(4));
/// The round trip that is assumed until one is measured.
const FIRST_TRIP: Duration = Duration::from_millis(250);

/// A write that has completed a unit.
struct Mark {
    /// Number of whole units after it.
    units: u64,
    written: Instant,
    /// When its frame entered the lane's queue.
    queued: Instant,
}

/// The time between two changes of the window: until a byte is acknowledged that was written after the first.
struct Round {
    began: Instant,
    acked: u64,
    /// The shortest delay of the round. Longer ones may be due to a busy processor.
    delay_ms: i64,
    /// Whether the window has held bytes back. Otherwise the round says nothing about a larger one.
    was_full: bool,
}

/// See the module.
pub(crate) struct Window {
    opened: Instant,
    target_ms: i64,
    /// In bytes.
    size: usize,
    written: u64,
    /// In units.
    acked: u64,
    marks: VecDeque<Mark>,
    round: Round,
    /// The delay of the empty link, with the difference between the two clocks.
    base_ms: i64,
    trip: Duration,
    heard: Instant,
    /// Bytes per second that the last round has delivered.
    rate: u64,
}

impl Round {
    const fn new(began: Instant, acked: u64) -> Self {
        Self { began, acked, delay_ms: i64::MAX, was_full: false }
    }
}

impl Window {
    pub fn new(now: Instant) -> Self {
        Self {
            opened: now,
            target_ms: TARGET_MS,
            size: MIN_WINDOW,
            written: 0,
            acked: 0,
            marks: VecDeque::new(),
            round: Round::new(now, 0),
            base_ms: i64::MAX,
            trip: FIRST_TRIP,
            heard: now,
            rate: 0,
        }
    }

    pub fn of_transfer(now: Instant) -> Self {
        Self { target_ms: TRANSFER_TARGET_MS, ..Self::new(now) }
    }

    pub const fn size(&self) -> usize {
        self.size
    }

    /// Bytes that are written and not acknowledged. The rest of a unit stays among them until more bytes follow.
    pub const fn unacknowledged(&self) -> usize {
        (self.written - self.acked * UNIT as u64) as usize
    }

    /// How many of `wanted` bytes may be written now.
    pub fn room(&mut self, wanted: usize) -> usize {
        let room = self.size.saturating_sub(self.unacknowledged());
        self.round.was_full |= room < wanted;
        room.min(wanted)
    }

    /// Counts written bytes of a frame that was queued at `queued`.
    pub fn wrote(&mut self, now: Instant, bytes: usize, queued: Instant) {
        let before = self.written / UNIT as u64;
        self.written += bytes as u64;
        let units = self.written / UNIT as u64;
        if units > before {
            if self.marks.is_empty() && now > self.heard + self.trip {
                // The time without traffic does not lower the rate.
                self.round = Round::new(now, self.acked);
            }
            self.marks.push_back(Mark { units, written: now, queued });
        }
    }

    /// Takes an acknowledgement. Returns false if it names bytes that were never written.
    pub fn acknowledge(&mut self, now: Instant, ack: Ack) -> bool {
        let acked = self.acked + u64::from(ack.units.wrapping_sub(self.acked as u32));
        if acked > self.written / UNIT as u64 {
            return false;
        }
        if acked > self.acked {
            (self.acked, self.heard) = (acked, now);
        }
        let done = self.marks.partition_point(|mark| mark.units <= acked);
        let Some(mark) = self.marks.drain(..done).next_back() else { return true };
        let written_ms = mark.written.saturating_duration_since(self.opened).as_millis() as u32;
        let delay_ms = i64::from(ack.clock_ms.wrapping_sub(written_ms) as i32);
        self.trip = now.saturating_duration_since(mark.written);
        self.base_ms = self.base_ms.min(delay_ms);
        self.round.delay_ms = self.round.delay_ms.min(delay_ms);
        if mark.written >= self.round.began {
            self.end_round(now, delay_ms);
        }
        true
    }

    fn end_round(&mut self, now: Instant, last_delay_ms: i64) {
        let round = std::mem::replace(&mut self.round, Round::new(now, self.acked));
        let took_us = now.saturating_duration_since(round.began).as_micros().max(1) as u64;
        self.rate = ((self.acked - round.acked) * UNIT as u64).saturating_mul(1_000_000) / took_us;
        let excess_ms = round.delay_ms - self.base_ms - self.target_ms;
        if excess_ms > 0 && self.size == MIN_WINDOW {
            // No smaller window can remove this delay: the route has changed, or other traffic fills the link.
            self.base_ms = round.delay_ms;
        } else if excess_ms > 0 || round.was_full {
            let (size, trip_ms) = (self.size as i64, self.trip.as_millis().max(1) as i64);
            // What the link carries in the excess time.
            let mut change = -size * excess_ms / trip_ms;
            if last_delay_ms - self.base_ms < (self.target_ms / 3).max(2) {
                change = change.max(size / 2);
            }
            let size = size + change.clamp(-size / 2, size);
            self.size = (size as usize).clamp(MIN_WINDOW, MAX_WINDOW);
        }
    }

    /// When the first frame with unacknowledged units was queued.
    pub fn oldest(&self) -> Option<Instant> {
        self.marks.front().map(|mark| mark.queued)
    }

    /// Whether the peer has stopped acknowledging, as one does that is frozen or cut off. The oldest frame has this age.
    pub fn is_silent(&self, now: Instant, age: Duration) -> bool {
        let patience = (self.trip * SILENT_TRIPS).clamp(SILENCE.0, SILENCE.1);
        age.min(now.saturating_duration_since(self.heard)) > patience
    }

    /// How long the link needs for so many bytes, in milliseconds; 0 until that is measured.
    pub fn time_for(&self, bytes: usize) -> u64 {
        (bytes as u64 * 1_000).checked_div(self.rate).unwrap_or(0)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A link in virtual time whose sender always has more.
    struct Link {
        start: Instant,
        now_ms: u64,
        window: Window,
        /// When the link has sent what it holds, in microseconds.
        free_us: u64,
        acks: VecDeque<(u64, Ack)>,
    }

    impl Link {
        fn new() -> Self {
            let start = Instant::now();
            Self { start, now_ms: 0, window: Window::new(start), free_us: 0, acks: VecDeque::new() }
        }

        /// Runs for 20 s with these delays there and back. Returns, of the second half, the share of the capacity in
        /// percent and the longest queue in milliseconds.
        fn run(&mut self, bytes_per_ms: u64, there_ms: u64, back_ms: u64) -> (u64, u64) {
            let (mut halfway, mut longest_us) = (0, 0);
            for ms in 0..20_000 {
                self.now_ms += 1;
                let now = self.start + Duration::from_millis(self.now_ms);
                while let Some((_, ack)) = self.acks.front().filter(|(at, _)| *at <= self.now_ms) {
                    assert!(self.window.acknowledge(now, *ack));
                    self.acks.pop_front();
                }
                while self.window.room(UNIT) == UNIT {
                    self.window.wrote(now, UNIT, now);
                    self.free_us = self.free_us.max(self.now_ms * 1_000);
                    longest_us = longest_us.max(self.free_us - self.now_ms * 1_000);
                    self.free_us += UNIT as u64 * 1_000 / bytes_per_ms;
                    let arrives = self.free_us / 1_000 + there_ms;
                    let units = (self.window.written / UNIT as u64) as u32;
                    // The receiver's clock wraps during the test.
                    let clock_ms = (arrives as u32).wrapping_sub(5_000);
                    self.acks.push_back((arrives + back_ms, Ack { units, clock_ms }));
                }
                if ms == 10_000 {
                    (halfway, longest_us) = (self.window.acked, 0);
                }
            }
            ((self.window.acked - halfway) * UNIT as u64 / (100 * bytes_per_ms), longest_us / 1_000)
        }
    }

    #[test]
    fn a_link_is_filled_and_its_queue_stays_short() {
        // The last is a link on which the peer's own traffic delays the acknowledgements.
        for (rate, there, back) in
            [(500, 50, 50), (12_500, 50, 50), (12_500, 1, 1), (2_000, 50, 400)]
        {
            let (share, queue_ms) = Link::new().run(rate, there, back);
            assert!(share >= 95 && queue_ms <= 70, "{rate} bytes/ms: {share} %, {queue_ms} ms");
        }
    }

    #[test]
    fn a_transfer_fills_a_link_and_hardly_delays_votes() {
        for (rate, delay) in [(2_500, 20), (12_500, 5), (12_500, 50), (62_500, 5), (62_500, 50)] {
            let mut link = Link::new();
            link.window = Window::of_transfer(link.start);
            let (share, queue_ms) = link.run(rate, delay, delay);
            assert!(share >= 95 && queue_ms <= 15, "{rate} bytes/ms: {share} %, {queue_ms} ms");
        }
    }

    #[test]
    fn the_window_follows_a_link_that_changes() {
        let mut link = Link::new();
        for (rate, delay) in [(12_500, 1), (5_000, 100), (1_000, 20), (12_500, 50)] {
            let (share, queue_ms) = link.run(rate, delay, delay);
            assert!(share >= 90 && queue_ms <= 100, "{rate} bytes/ms: {share} %, {queue_ms} ms");
        }
    }

    #[test]
    fn a_peer_can_neither_acknowledge_ahead_nor_keep_silent_unnoticed() {
        let start = Instant::now();
        let (mut window, at) = (Window::new(start), |ms| start + Duration::from_millis(ms));
        window.wrote(start, 2 * UNIT + 1, start);
        assert!(!window.acknowledge(at(1), Ack { units: 3, clock_ms: 0 }));
        assert!(window.acknowledge(at(1), Ack { units: 2, clock_ms: 0 }));
        assert!(window.oldest().is_none());
        window.wrote(at(2), UNIT, at(2));
        assert!(window.acknowledge(at(150), Ack { units: 2, clock_ms: 0 }), "nothing new");
        let is_silent = |ms| window.is_silent(at(ms), at(ms) - at(2));
        assert!(!is_silent(202) && is_silent(203));
    }
}
