//! Measures how long packets wait for their check on this node.

use std::time::{Duration, Instant};

use parking_lot::Mutex;

/// Shorter waits count as none. They are common, and far below every timeout of the protocols.
const NEGLIGIBLE: Duration = Duration::from_millis(50);

/// The longest recent wait, and when it ended. All groups of a node share it, because they share the
/// verifiers.
#[derive(Debug, Default)]
pub struct Lag(Mutex<Option<(Duration, Instant)>>);

/// A wait fades at half the speed of the clock, so that it outlasts the pause between two bursts.
fn faded(peak: Option<(Duration, Instant)>, now: Instant) -> Duration {
    peak.map_or(Duration::ZERO, |(wait, ended)| {
        wait.saturating_sub(now.saturating_duration_since(ended) / 2)
    })
}

impl Lag {
    /// Notes that a packet which came at `came` has waited until `now`.
    pub fn note(&self, came: Instant, now: Instant) {
        let wait = now.saturating_duration_since(came);
        if wait >= NEGLIGIBLE {
            let mut peak = self.0.lock();
            *peak = Some((wait.max(faded(*peak, now)), now));
            metrics::counter!("quorate_packets_late_total").increment(1);
        }
    }

    /// How long packets wait at present, in milliseconds; 0 while the verifiers keep up.
    pub fn ms(&self, now: Instant) -> u64 {
        let wait = faded(*self.0.lock(), now);
        if wait < NEGLIGIBLE { 0 } else { u64::try_from(wait.as_millis()).unwrap_or(u64::MAX) }
    }
}

#[cfg(test)]
mod tests {
    use std::time::{Duration, Instant};

    use super::Lag;

    #[test]
    fn the_longest_wait_counts_until_it_has_faded() {
        let (lag, start) = (Lag::default(), Instant::now());
        let at = |ms| start + Duration::from_millis(ms);
        lag.note(at(0), at(49));
        assert_eq!(lag.ms(at(49)), 0);
        lag.note(at(0), at(400));
        lag.note(at(500), at(600));
        assert_eq!(lag.ms(at(600)), 300);
        assert_eq!(lag.ms(at(1_000)), 100);
        assert_eq!(lag.ms(at(1_200)), 0);
    }
}
