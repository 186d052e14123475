//! Windows on a link in virtual time, whose buffer has no limit.

use std::hash::{DefaultHasher, Hash as _, Hasher as _};

use super::*;

/// The period of a busy machine's scheduler, in milliseconds.
const TURN: u64 = 17;

/// The speed of a link, and its delays in milliseconds.
#[derive(Clone, Copy, Debug)]
struct Shape {
    bytes_per_ms: u64,
    there: u64,
    back: u64,
    /// Each direction adds up to so much, which it draws anew after each `period`.
    jitter: u64,
    period: u64,
    seed: u64,
    /// The sender has no processor for so much of each `TURN`.
    stall: u64,
}

impl Shape {
    const fn steady(bytes_per_ms: u64, delay: u64) -> Self {
        Self { bytes_per_ms, there: delay, back: delay, jitter: 0, period: 100, seed: 0, stall: 0 }
    }

    fn jitter_at(self, ms: u64, direction: &str) -> u64 {
        let mut hasher = DefaultHasher::new();
        (self.seed, ms / self.period, direction).hash(&mut hasher);
        hasher.finish() % (self.jitter + 1)
    }
}

/// What a run has measured.
#[derive(Debug)]
struct Outcome {
    /// The used part of the link's speed, in percent.
    share: u64,
    /// How long a vote would have waited in the link's buffer, in milliseconds.
    mean_queue: u64,
    longest_queue: u64,
}

/// A link whose streams always have more to send.
struct Link {
    start: Instant,
    now_ms: u64,
    streams: Vec<Window>,
    is_paced: bool,
    /// When the link has sent what it holds, in microseconds.
    free_us: u64,
    last_arrival_ms: u64,
    /// Each with its time and its stream.
    acks: VecDeque<(u64, usize, Ack)>,
}

impl Link {
    fn of_packets() -> Self {
        let start = Instant::now();
        Self {
            start,
            now_ms: 0,
            streams: vec![Window::new(start)],
            is_paced: false,
            free_us: 0,
            last_arrival_ms: 0,
            acks: VecDeque::new(),
        }
    }

    fn of_transfers() -> Self {
        let link = Self { is_paced: true, ..Self::of_packets() };
        *link.streams[0].capacity.lock() = Capacity::of_transfers(link.start);
        link
    }

    fn now(&self) -> Instant {
        self.start + Duration::from_millis(self.now_ms)
    }

    fn add_stream(&mut self) {
        self.streams.push(Window::sharing(self.now(), Arc::clone(&self.streams[0].capacity)));
    }

    fn delivered(&self) -> u64 {
        self.streams.iter().map(|window| window.acked * UNIT as u64).sum()
    }

    /// Lets a stream write once, if its window allows that.
    fn write(&mut self, shape: Shape, stream: usize) -> Option<()> {
        let now = self.now();
        let window = &mut self.streams[stream];
        let bytes = if self.is_paced {
            let Pace::Write(bytes) = window.pace(now, 1 << 20) else { return None };
            bytes
        } else {
            Some(window.room(UNIT)).filter(|room| *room == UNIT)?
        };
        window.wrote(now, bytes, now);
        self.free_us = self.free_us.max(self.now_ms * 1_000);
        self.free_us += bytes as u64 * 1_000 / shape.bytes_per_ms;
        let sent = self.free_us / 1_000;
        let arrives = self.last_arrival_ms.max(sent + shape.there + shape.jitter_at(sent, "there"));
        self.last_arrival_ms = arrives;
        let units = (window.written / UNIT as u64) as u32;
        // The receiver's clock wraps during the test.
        let ack = Ack { units, clock_ms: (arrives as u32).wrapping_sub(5_000) };
        self.acks.push_back((arrives + shape.back + shape.jitter_at(arrives, "back"), stream, ack));
        Some(())
    }

    fn run(&mut self, shape: Shape, length_ms: u64) -> Outcome {
        let before = self.delivered();
        let mut queues = Vec::new();
        for _ in 0..length_ms {
            self.now_ms += 1;
            queues.push((self.free_us / 1_000).saturating_sub(self.now_ms));
            if self.now_ms % TURN < shape.stall {
                continue;
            }
            let now = self.now();
            while let Some(&(_, stream, ack)) = self.acks.front().filter(|it| it.0 <= self.now_ms) {
                assert!(self.streams[stream].acknowledge(now, ack));
                self.acks.pop_front();
            }
            for stream in 0..self.streams.len() {
                while self.write(shape, stream).is_some() {}
            }
        }
        Outcome {
            share: (self.delivered() - before) * 100 / (length_ms * shape.bytes_per_ms),
            mean_queue: queues.iter().sum::<u64>() / length_ms,
            longest_queue: queues.into_iter().max().expect("a run has a length"),
        }
    }

    /// Measures the second half of 20 s.
    fn settled(&mut self, shape: Shape) -> Outcome {
        self.run(shape, 10_000);
        self.run(shape, 10_000)
    }
}

#[test]
fn packets_fill_a_link_and_its_queue_stays_short() {
    // The last is a link on which the peer's own traffic delays the acknowledgements.
    for (rate, there, back) in [(500, 50, 50), (12_500, 50, 50), (12_500, 1, 1), (2_000, 50, 400)] {
        let run = Link::of_packets().settled(Shape { back, ..Shape::steady(rate, there) });
        assert!(run.share >= 90 && run.mean_queue <= 70, "{rate} bytes/ms: {run:?}");
    }
}

#[test]
fn a_transfer_fills_a_link_and_hardly_delays_votes() {
    for (rate, delay) in [(2_500, 20), (12_500, 5), (12_500, 50), (62_500, 5), (62_500, 50)] {
        let run = Link::of_transfers().settled(Shape::steady(rate, delay));
        assert!(run.share >= 95 && run.mean_queue <= 15, "{rate} bytes/ms: {run:?}");
        assert!(run.longest_queue <= delay + 5, "{rate} bytes/ms: {run:?}");
    }
}

#[test]
fn a_transfer_takes_a_varying_delay_for_no_queue() {
    for (seed, period) in (0..9).zip([1, 100, 1_000].into_iter().cycle()) {
        let shape = Shape { jitter: 20, period, seed, ..Shape::steady(62_500, 40) };
        let mut link = Link::of_transfers();
        // At the link's speed 100 MB take 1.6 s.
        let first = link.run(shape, 2_600);
        assert!(link.delivered() >= 100_000_000, "{shape:?}: {first:?}");
        let later = link.run(shape, 6_000);
        assert!(later.share >= 85, "{shape:?}: {later:?}");
        // A round trip of 100 ms grows by less than half.
        assert!(first.mean_queue.max(later.mean_queue) < 50, "{shape:?}: {first:?}, {later:?}");
    }
}

#[test]
fn a_sender_that_often_waits_for_a_processor_keeps_its_window() {
    for stall in [4, 8, 12] {
        let run = Link::of_transfers().settled(Shape { stall, ..Shape::steady(62_500, 50) });
        assert!(run.share >= 90 && run.mean_queue <= 25, "{stall} ms: {run:?}");
    }
}

#[test]
fn a_delay_that_varies_by_more_than_the_permitted_queue_leaves_most_of_the_link() {
    for mut link in [Link::of_packets(), Link::of_transfers()] {
        let run = link.settled(Shape { jitter: 80, ..Shape::steady(12_500, 40) });
        assert!(run.share >= 75, "{run:?}");
    }
}

#[test]
fn transfers_that_begin_one_after_the_other_cause_one_queue() {
    let shape = Shape::steady(12_500, 40);
    let mut link = Link::of_transfers();
    for _ in 0..5 {
        link.run(shape, 2_000);
        link.add_stream();
    }
    let before = link.delivered();
    let run = link.run(shape, 4_000);
    assert!(run.share >= 95 && run.mean_queue <= 25, "{run:?}");
    let of_last = link.streams[5].acked * UNIT as u64;
    assert!(of_last > (link.delivered() - before) / 8, "the last gets {of_last} bytes");
}

#[test]
fn the_window_follows_a_link_that_changes() {
    for mut link in [Link::of_packets(), Link::of_transfers()] {
        for (rate, delay) in [(12_500, 1), (5_000, 100), (1_000, 20), (12_500, 50), (12_500, 70)] {
            let run = link.settled(Shape::steady(rate, delay));
            assert!(run.share >= 90 && run.mean_queue <= 100, "{rate} bytes/ms: {run:?}");
        }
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

#[test]
fn a_light_load_on_a_very_long_link_is_no_backlog() {
    const TRIP_MS: u64 = 2_600;
    for period_ms in [100, 1_000, 4_000] {
        let start = Instant::now();
        let mut window = Window::new(start);
        for ms in (0..30_000_u64).step_by(100) {
            let now = start + Duration::from_millis(ms);
            if ms.is_multiple_of(period_ms) {
                window.wrote(now, UNIT, now);
            }
            if let Some(written_ms) = ms.checked_sub(TRIP_MS) {
                let units = (written_ms / period_ms + 1) as u32;
                assert!(window.acknowledge(now, Ack { units, clock_ms: ms as u32 }));
            }
            if ms > 3 * TRIP_MS {
                let backlog_ms = window.backlog_ms(window.unacknowledged());
                assert_eq!(backlog_ms, 0, "at {ms} ms, with a unit every {period_ms} ms");
            }
        }
    }
}

#[test]
fn bytes_that_wait_for_a_full_link_are_a_backlog() {
    let mut link = Link::of_packets();
    link.settled(Shape::steady(500, 50));
    let window = &link.streams[0];
    let backlog_ms = window.backlog_ms(window.unacknowledged() + 500 * 4_000);
    assert!(backlog_ms >= 3_000, "{backlog_ms} ms for the bytes of 4 s");
}
