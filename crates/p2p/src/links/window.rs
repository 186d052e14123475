//! The sender's account of an acknowledged stream: which bytes are under way, and how many more may follow.
//!
//! All streams to a peer share one connection, whose buffers keep their order. Whatever a full lane puts there delays
//! every vote. So the stream reports to a [`Capacity`] how much longer its bytes take than on an empty link, and keeps to
//! the window that follows. That delay is measured one way, by the receiver's clock: a round trip would also count the
//! peer's queue, and two busy peers would take the link from each other.

use std::collections::VecDeque;
use std::sync::Arc;
use std::time::{Duration, Instant};

use parking_lot::Mutex;

use super::acks::{Ack, UNIT};
use super::capacity::{Capacity, Sample};
use crate::limits::MAX_TRANSFER_PART;

/// A paced stream may write this much ahead of its time, because timers count milliseconds.
const PACING_SLACK: Duration = Duration::from_millis(2);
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
    /// See [`Sample::under_way`].
    under_way: usize,
}

/// The shortest delay to the peer, with the difference between the two clocks.
#[derive(Clone, Copy)]
struct Base {
    delay_ms: u32,
    measured: Instant,
}

/// What a paced stream does next.
pub(crate) enum Pace {
    /// Write so many bytes.
    Write(usize),
    SleepUntil(Instant),
    AwaitAck,
}

/// See the module.
pub(crate) struct Window {
    opened: Instant,
    capacity: Arc<Mutex<Capacity>>,
    /// See [`Capacity::hold`].
    counted: Option<Instant>,
    written: u64,
    /// In units.
    acked: u64,
    marks: VecDeque<Mark>,
    base: Option<Base>,
    /// When a paced stream writes next.
    due: Instant,
    trip: Duration,
    heard: Instant,
    /// When the present measurement of the rate began, and the acknowledged units then.
    rate_since: (Instant, u64),
    /// Bytes per second that the last round trip has delivered.
    rate: u64,
}

impl Window {
    /// The window of a stream of packets.
    pub fn new(now: Instant) -> Self {
        Self::sharing(now, Arc::new(Mutex::new(Capacity::of_packets(now))))
    }

    pub const fn sharing(now: Instant, capacity: Arc<Mutex<Capacity>>) -> Self {
        Self {
            opened: now,
            capacity,
            counted: None,
            written: 0,
            acked: 0,
            marks: VecDeque::new(),
            base: None,
            due: now,
            trip: FIRST_TRIP,
            heard: now,
            rate_since: (now, 0),
            rate: 0,
        }
    }

    /// In bytes.
    pub fn size(&self) -> usize {
        self.capacity.lock().window()
    }

    /// Bytes that are written and not acknowledged. The rest of a unit stays among them until more bytes follow.
    pub const fn unacknowledged(&self) -> usize {
        (self.written - self.acked * UNIT as u64) as usize
    }

    /// How many of `wanted` bytes may be written now.
    pub fn room(&mut self, wanted: usize) -> usize {
        let room = self.size().saturating_sub(self.unacknowledged());
        if room < wanted {
            self.capacity.lock().hold(&mut self.counted);
        }
        room.min(wanted)
    }

    /// As [`Self::room`], but spreads the window over a round trip. A whole window at once would be a queue of that length.
    pub fn pace(&mut self, now: Instant, wanted: usize) -> Pace {
        // The receiver acknowledges only whole parts, so a window needs several.
        let part = wanted.min((self.size() / 8).clamp(UNIT, MAX_TRANSFER_PART));
        let room = self.room(part);
        if room < part.min(UNIT) {
            return Pace::AwaitAck;
        }
        let mut capacity = self.capacity.lock();
        // A short message leaves at once.
        if self.unacknowledged() + wanted > MAX_TRANSFER_PART {
            if self.due > now + PACING_SLACK {
                capacity.hold(&mut self.counted);
                return Pace::SleepUntil(self.due);
            }
            let earliest = now.checked_sub(capacity.catch_up()).unwrap_or(now);
            self.due = self.due.max(earliest) + capacity.spacing(room);
        }
        Pace::Write(room)
    }

    /// Counts written bytes of a frame that was queued at `queued`.
    pub fn wrote(&mut self, now: Instant, bytes: usize, queued: Instant) {
        let before = self.written / UNIT as u64;
        self.written += bytes as u64;
        let units = self.written / UNIT as u64;
        if units > before {
            if self.marks.is_empty() && now > self.heard + self.trip {
                // The time without traffic does not lower the rate.
                self.rate_since = (now, self.acked);
            }
            // A stream leaves up to a unit of its window unused, which would keep a small window from growing.
            let under_way = (self.unacknowledged() + UNIT) * self.capacity.lock().streams();
            self.marks.push_back(Mark { units, written: now, queued, under_way });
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
        self.trip = now.saturating_duration_since(mark.written);
        let (since, acked_then) = self.rate_since;
        if mark.written >= since {
            let took_us = now.saturating_duration_since(since).as_micros().max(1) as u64;
            self.rate = ((acked - acked_then) * UNIT as u64).saturating_mul(1_000_000) / took_us;
            self.rate_since = (now, acked);
        }
        self.sample(now, &mark, ack.clock_ms);
        true
    }

    /// Tells the capacity of a write that has arrived at this time of the peer's clock.
    fn sample(&mut self, now: Instant, mark: &Mark, clock_ms: u32) {
        let mut capacity = self.capacity.lock();
        if mark.written < capacity.drained() {
            return;
        }
        let written_ms = mark.written.saturating_duration_since(self.opened).as_millis() as u32;
        let delay_ms = clock_ms.wrapping_sub(written_ms);
        let queue_ms = match self.base.filter(|base| base.measured > capacity.drained()) {
            Some(base) => (delay_ms.wrapping_sub(base.delay_ms) as i32).max(0) as u32,
            None => capacity.queue(now).as_millis() as u32,
        };
        self.base = Some(Base { delay_ms: delay_ms.wrapping_sub(queue_ms), measured: now });
        let queue = Duration::from_millis(queue_ms.into());
        capacity.add(now, &Sample { written: mark.written, under_way: mark.under_way, queue });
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

    /// How long the last of so many bytes waits for room in the window, in milliseconds; 0 until the rate is measured.
    /// The bytes within the window do not count: at the measured rate they always take a round trip, however few they are.
    pub fn backlog_ms(&self, bytes: usize) -> u64 {
        let waiting = bytes.saturating_sub(self.size());
        (waiting as u64 * 1_000).checked_div(self.rate).unwrap_or(0)
    }
}

#[cfg(test)]
mod tests;
