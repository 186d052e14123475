//! Estimates how many bytes may be under way to a peer, so that the link is full and its queue is short.
//!
//! Each acknowledgement shows a rate: the bytes that were under way, divided by their round trip. The window that *fits*
//! is this rate times the round trip of the empty link, plus a permitted queue. The estimate is the largest fit of the
//! last rounds. A queue of the sender's own delays every byte, and so bounds every fit. A delay that varies by itself
//! spoils only some of them.

use std::collections::VecDeque;
use std::time::{Duration, Instant};

use crate::limits::{MAX_WINDOW, MIN_WINDOW};

/// The queue that packets may cause. An epoch needs four messages in a row.
const QUEUE_OF_PACKETS: Duration = Duration::from_millis(30);
/// The same for transfers, for which no block waits. Clocks count whole milliseconds, so much less cannot be measured.
const QUEUE_OF_TRANSFERS: Duration = Duration::from_millis(4);
/// On a long link the queue may reach the round trip divided by this. A window with room grows by as much in a round.
const TRIP_PER_QUEUE: u32 = 8;
/// The estimate rests on at least so many rounds.
const KEPT_ROUNDS: usize = 6;
/// It also rests on all rounds of this time, because the delay of a short link can stay high for many rounds.
const KEPT_TIME: Duration = Duration::from_millis(600);
/// The window stops doubling after so many rounds in a row that have not raised the estimate by a quarter.
const FLAT_ROUNDS: u32 = 2;
/// How often a busy sender drains its queue and measures the empty link anew, because routes change and clocks drift.
/// Each time costs it about half a round trip.
const DRAIN_PERIOD: Duration = Duration::from_secs(5);

/// What one acknowledgement shows.
pub struct Sample {
    pub written: Instant,
    /// The bytes that were under way after that write, on all streams.
    pub under_way: usize,
    /// How much longer than on the empty link the bytes took to the peer.
    pub queue: Duration,
}

/// A round lasts until the peer acknowledges a byte that was written in it.
struct Round {
    began: Instant,
    largest_fit: usize,
    shortest_queue: Duration,
    /// The shortest round trip without its queue.
    empty_trip: Duration,
    /// How many streams the window has held back. Without one, the round says nothing against a larger window.
    held_streams: usize,
}

impl Round {
    const fn new(began: Instant) -> Self {
        Self {
            began,
            largest_fit: 0,
            shortest_queue: Duration::MAX,
            empty_trip: Duration::MAX,
            held_streams: 0,
        }
    }
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Phase {
    /// The window is half of what the link holds, so that the next sample shows no queue.
    Draining { window: usize },
    /// The window is twice the estimate.
    Doubling { flat_rounds: u32 },
    /// The window is the estimate, which has been as low as `lowest` in this phase.
    Steady { lowest: usize },
}

/// The estimate for one link. Streams that share it divide its window, and so cause one queue together.
pub struct Capacity {
    least_queue: Duration,
    phase: Phase,
    drained: Instant,
    round: Round,
    /// The ends and fits of the recent rounds that have tested the window, the oldest first.
    fits: VecDeque<(Instant, usize)>,
    /// The largest of these fits.
    estimate: usize,
    last_round: Option<Round>,
    /// The queue of the last sample, and until when it counts as present.
    last_queue: (Duration, Instant),
}

impl Capacity {
    pub const fn of_packets(now: Instant) -> Self {
        Self::new(now, QUEUE_OF_PACKETS)
    }

    pub const fn of_transfers(now: Instant) -> Self {
        Self::new(now, QUEUE_OF_TRANSFERS)
    }

    const fn new(now: Instant, least_queue: Duration) -> Self {
        Self {
            least_queue,
            phase: Phase::Doubling { flat_rounds: 0 },
            drained: now,
            round: Round::new(now),
            fits: VecDeque::new(),
            estimate: 0,
            last_round: None,
            last_queue: (Duration::ZERO, now),
        }
    }

    /// Delays that a stream has measured before this time no longer count.
    pub const fn drained(&self) -> Instant {
        self.drained
    }

    /// The number of streams that divide the window.
    pub fn streams(&self) -> usize {
        let before = self.last_round.as_ref().map_or(0, |round| round.held_streams);
        self.round.held_streams.max(before).max(1)
    }

    /// The window of one stream, in bytes.
    pub fn window(&self) -> usize {
        let estimate = self.estimate.max(self.round.largest_fit);
        let whole = match self.phase {
            Phase::Draining { window } => window,
            Phase::Doubling { .. } => (2 * estimate).clamp(MIN_WINDOW, MAX_WINDOW),
            Phase::Steady { .. } => estimate.clamp(MIN_WINDOW, MAX_WINDOW),
        };
        (whole / self.streams()).max(MIN_WINDOW / 4)
    }

    /// The time after which a stream that spreads its window over a round trip may follow so many bytes.
    pub fn spacing(&self, bytes: usize) -> Duration {
        let Some(last) = &self.last_round else { return Duration::ZERO };
        let trip = last.empty_trip.min(self.round.empty_trip);
        // The stream is a little faster than its window, so that late timers do not lower the rate.
        trip.mul_f64(0.9 * bytes as f64 / self.window() as f64)
    }

    /// How much lost time a paced stream may make up at once, which causes at most the permitted queue. Otherwise a sender
    /// that often waits for a processor would leave its window unused, and the estimate would fall in each round.
    pub fn catch_up(&self) -> Duration {
        self.permitted_queue(
            self.last_round.as_ref().map_or(Duration::ZERO, |last| last.empty_trip),
        )
    }

    /// The queue that the streams cause now. A new stream cannot tell it from the delay of the empty link.
    pub fn queue(&self, now: Instant) -> Duration {
        let (queue, until) = self.last_queue;
        if now < until { queue } else { Duration::ZERO }
    }

    /// Counts a stream that the window holds back. The stream keeps in `counted` which round has counted it last.
    pub fn hold(&mut self, counted: &mut Option<Instant>) {
        if counted.replace(self.round.began) != Some(self.round.began) {
            self.round.held_streams += 1;
        }
    }

    pub fn add(&mut self, now: Instant, sample: &Sample) {
        let trip = now.saturating_duration_since(sample.written).max(Duration::from_millis(1));
        let empty_trip = trip.saturating_sub(sample.queue);
        let gain = (empty_trip + self.permitted_queue(empty_trip)).div_duration_f64(trip);
        let fit = (sample.under_way as f64 * gain.min(2.0)) as usize;
        self.round.largest_fit = self.round.largest_fit.max(fit.min(MAX_WINDOW));
        self.round.shortest_queue = self.round.shortest_queue.min(sample.queue);
        self.round.empty_trip = self.round.empty_trip.min(empty_trip);
        self.last_queue = (sample.queue, now + trip / 2);
        if sample.written >= self.round.began {
            self.end_round(now);
        }
    }

    fn permitted_queue(&self, empty_trip: Duration) -> Duration {
        self.least_queue.max(empty_trip / TRIP_PER_QUEUE)
    }

    fn end_round(&mut self, now: Instant) {
        let round = std::mem::replace(&mut self.round, Round::new(now));
        let is_tested = round.held_streams > 0;
        let has_grown = round.largest_fit > self.estimate + self.estimate / 4;
        if is_tested || round.largest_fit > self.estimate {
            self.keep(now, round.largest_fit);
        }
        let full_trip = round.empty_trip + self.permitted_queue(round.empty_trip);
        let is_shorter =
            self.last_round.as_ref().is_some_and(|last| round.empty_trip < last.empty_trip * 2 / 3);
        let steady = Phase::Steady { lowest: self.estimate };
        self.phase = match self.phase {
            Phase::Doubling { .. } if has_grown => Phase::Doubling { flat_rounds: 0 },
            Phase::Doubling { .. } if !is_tested => self.phase,
            Phase::Doubling { flat_rounds } => {
                let flat_rounds = flat_rounds + 1;
                let is_full = flat_rounds == FLAT_ROUNDS || round.shortest_queue > full_trip / 2;
                if is_full { steady } else { Phase::Doubling { flat_rounds } }
            }
            Phase::Steady { .. } if is_tested && now >= self.drained + DRAIN_PERIOD => self.drain(
                now,
                round.largest_fit as f64 * round.empty_trip.div_duration_f64(full_trip),
            ),
            // The link has more room than it seemed to have.
            Phase::Steady { lowest } if self.estimate > lowest + lowest / 2 => {
                Phase::Doubling { flat_rounds: 0 }
            }
            Phase::Steady { lowest } => Phase::Steady { lowest: lowest.min(self.estimate) },
            // Half the window has saved much of the round trip, so the link still had a queue.
            Phase::Draining { window } if window > MIN_WINDOW && is_shorter => {
                self.drain(now, window as f64)
            }
            Phase::Draining { .. } => steady,
        };
        self.last_round = Some(round);
    }

    /// Forgets the measured delays. The link seems to hold so many bytes without a queue.
    fn drain(&mut self, now: Instant, on_link: f64) -> Phase {
        self.drained = now;
        self.last_queue = (Duration::ZERO, now);
        Phase::Draining { window: on_link as usize / 2 }
    }

    fn keep(&mut self, now: Instant, fit: usize) {
        self.fits.push_back((now, fit));
        while self.fits.len() > KEPT_ROUNDS && now > self.fits[0].0 + KEPT_TIME {
            self.fits.pop_front();
        }
        self.estimate = self.fits.iter().map(|(_, fit)| *fit).max().unwrap_or(fit);
    }
}
