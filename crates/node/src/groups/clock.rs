//! The clock of a group's thread.

use std::cell::Cell;
use std::time::{Duration, Instant};

use quorate_consensus::core::{Env, Time};

use crate::clock::now_ms;

/// Nanoseconds in a millisecond.
const MS: u64 = 1_000_000;
/// Largest difference from the wall clock that this clock ignores.
const JUMP_MS: u64 = 1_000;
/// While the wall clock is behind, this clock loses one of so many nanoseconds.
const SLOWER: u64 = 10;

/// Milliseconds since the Unix epoch that never go back: the wall clock at the start, advanced by the
/// monotonic clock. If the wall clock is set forward, this clock follows at once. If it is set back, this
/// clock runs a tenth slower until they agree, so that no timer waits for hours and no group keeps a wrong
/// time until the next start.
#[derive(Debug)]
pub struct Clock {
    /// The last time shown, in nanoseconds, and the monotonic time of that moment.
    last: Cell<(u64, Duration)>,
    start: Instant,
}

impl Clock {
    /// Starts at the wall clock's time.
    pub fn start() -> Self {
        Self {
            last: Cell::new((now_ms().saturating_mul(MS), Duration::ZERO)),
            start: Instant::now(),
        }
    }

    /// The present time.
    pub fn now(&self) -> Time {
        Time(self.at(self.start.elapsed(), now_ms()))
    }

    /// How long it is until `time`. Slightly too short while this clock runs slower.
    pub fn until(&self, time: Time) -> Duration {
        Duration::from_millis(time.0.saturating_sub(self.now().0))
    }

    fn at(&self, elapsed: Duration, wall_ms: u64) -> u64 {
        let (shown, then) = self.last.get();
        let passed = u64::try_from(elapsed.saturating_sub(then).as_nanos()).unwrap_or(u64::MAX);
        let own = shown.saturating_add(passed);
        let (wall, jump) = (wall_ms.saturating_mul(MS), JUMP_MS * MS);
        let own = if wall > own.saturating_add(jump) {
            wall
        } else if wall.saturating_add(jump) < own {
            own - passed / SLOWER
        } else {
            own
        };
        self.last.set((own, elapsed.max(then)));
        own / MS
    }
}

/// The time and randomness of a member's turns.
pub struct Timer {
    /// The source of `env.now`.
    pub clock: Clock,
    /// What the driver gets.
    pub env: Env,
    /// When the driver wants its next turn.
    pub wake: Option<Time>,
    /// What the driver has last got from [`Self::set_back`], if that is certain.
    set_back_ms: Option<u64>,
}

impl Timer {
    /// Starts at the wall clock's time, with no turn due.
    pub fn start() -> Self {
        let clock = Clock::start();
        Self {
            env: Env { now: clock.now(), rng: super::rng() },
            clock,
            wake: None,
            set_back_ms: Some(0),
        }
    }

    /// Sets the time of a turn, and gives it a generator that no earlier turn has used. So the recording of a turn
    /// reveals no key that a later one makes. Returns whether the driver has asked for a turn by then.
    pub fn tick(&mut self) -> bool {
        if self.env.rng.get_word_pos() != 0 {
            self.env.rng = super::rng();
        }
        self.env.now = self.clock.now();
        self.wake.is_some_and(|time| time <= self.env.now)
    }

    /// How many milliseconds the wall clock is behind the time of this turn, if that is news.
    pub fn set_back(&mut self) -> Option<u64> {
        let behind_ms = self.env.now.0.saturating_sub(now_ms());
        let behind_ms = if behind_ms > JUMP_MS { behind_ms } else { 0 };
        (self.set_back_ms.replace(behind_ms) != Some(behind_ms)).then_some(behind_ms)
    }

    /// Makes the next [`Self::set_back`] news.
    pub const fn forget_set_back(&mut self) {
        self.set_back_ms = None;
    }

    /// How long it is until the driver wants its next turn.
    pub fn wait(&self) -> Option<Duration> {
        self.wake.map(|time| self.clock.until(time))
    }
}

#[cfg(test)]
mod tests {
    use super::{Clock, MS};
    use std::cell::Cell;
    use std::time::{Duration, Instant};

    fn clock(ms: u64) -> Clock {
        Clock { last: Cell::new((ms * MS, Duration::ZERO)), start: Instant::now() }
    }

    #[test]
    fn a_turn_that_draws_has_a_seed_of_its_own() {
        let mut timer = super::Timer::start();
        let seed = timer.env.rng.get_seed();
        rand_core::Rng::next_u32(&mut timer.env.rng);
        timer.tick();
        assert_ne!(timer.env.rng.get_seed(), seed);
    }

    #[test]
    fn a_wall_clock_set_forward_is_followed() {
        let clock = clock(10_000);
        assert_eq!(clock.at(Duration::from_millis(5), 10_005), 10_005);
        assert_eq!(clock.at(Duration::from_millis(20), 10_500), 10_020, "not for so little");
        assert_eq!(clock.at(Duration::from_millis(30), 50_000), 50_000);
        assert_eq!(clock.at(Duration::from_millis(40), 50_010), 50_010);
    }

    #[test]
    fn a_wall_clock_set_back_is_approached_without_going_back() {
        let clock = clock(1_000_000);
        // The wall clock is set back ten minutes; this clock is read every 100 us.
        let wall = |us: u64| 400_000 + us / 1000;
        let mut last = 1_000_000;
        for us in (0..10_000_000).step_by(100) {
            let now = clock.at(Duration::from_micros(us), wall(us));
            assert!(now >= last);
            last = now;
        }
        assert_eq!(last, 1_000_000 + 8_999, "it goes on, a tenth slower");
        let later = 6_100_000_000;
        for us in (10_000_000..later).step_by(1_000_000) {
            last = clock.at(Duration::from_micros(us), wall(us));
        }
        assert!(last.abs_diff(wall(later - 1_000_000)) <= 1_000, "{last}");
    }
}
