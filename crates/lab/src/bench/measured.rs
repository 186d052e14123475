//! The result of a load, and the statistics that the presets share.

use std::time::{Duration, SystemTime, UNIX_EPOCH};

use tokio::time::Instant;
use uuid::Uuid;

/// What the generator has measured. An operation is one post, write or read of a request.
#[derive(Default)]
pub struct Measured {
    /// The length of the window.
    pub seconds: f64,
    /// The operations that servers have acknowledged in the window.
    pub operations: u64,
    /// The requests that servers have answered in the window, each from its first attempt.
    pub latencies: Latencies,
    /// The requests that clients have given up in the window.
    pub given_up: u64,
    /// The requests that clients have sent. This and all later fields cover the whole load.
    pub sent: u64,
    /// The operations that servers have acknowledged.
    pub acknowledged: u64,
    /// The ids of the acknowledged trxs, if the workload reads them, and when each was first sent.
    pub trxs: Vec<(Uuid, Instant)>,
    /// Why a client has first given up a request.
    pub first_failure: Option<String>,
    /// The processor time of all servers together, and that of this process.
    pub server_cpu_seconds: f64,
    pub client_cpu_seconds: f64,
}

impl Measured {
    pub fn per_second(&self) -> f64 {
        self.operations as f64 / self.seconds
    }

    /// One operation's share of a time that the whole load has taken, in microseconds.
    pub fn us_each(&self, seconds: f64) -> f64 {
        seconds * 1e6 / self.acknowledged.max(1) as f64
    }

    /// Adds another load, as if it had followed this one.
    pub fn add(&mut self, other: Self) {
        self.seconds += other.seconds;
        self.operations += other.operations;
        self.latencies.0.extend(other.latencies.0);
        self.given_up += other.given_up;
        self.sent += other.sent;
        self.acknowledged += other.acknowledged;
        self.trxs.extend(other.trxs);
        self.first_failure = self.first_failure.take().or(other.first_failure);
        self.server_cpu_seconds += other.server_cpu_seconds;
        self.client_cpu_seconds += other.client_cpu_seconds;
    }
}

/// Times in microseconds.
#[derive(Default)]
pub struct Latencies(Vec<u32>);

impl Latencies {
    pub fn push(&mut self, time: Duration) {
        self.0.push(u32::try_from(time.as_micros()).unwrap_or(u32::MAX));
    }

    pub const fn count(&self) -> usize {
        self.0.len()
    }

    /// The time at the quantile `share` (0 to 1), in milliseconds; `None` if there are no times.
    pub fn ms(&self, share: f64) -> Option<f64> {
        let place = (self.0.len().checked_sub(1)? as f64 * share).round() as usize;
        Some(f64::from(*self.0.clone().select_nth_unstable(place).1) / 1e3)
    }
}

/// The median; `None` if there are no values.
pub fn median(mut values: Vec<f64>) -> Option<f64> {
    values.sort_by(f64::total_cmp);
    let upper = *values.get(values.len() / 2)?;
    Some(f64::midpoint(values[(values.len() - 1) / 2], upper))
}

/// The longest gap between `from`, the sorted `moments` after it, and `to`, in milliseconds.
pub fn longest_gap(moments: &[Instant], from: Instant, to: Instant) -> f64 {
    let inside = moments.iter().copied().filter(|moment| *moment > from && *moment < to);
    let gaps =
        inside.chain([to]).scan(from, |last, next| Some(next - std::mem::replace(last, next)));
    ms(gaps.max().unwrap_or_default())
}

/// The order in which `count` subjects take their turns in so many rounds. It alternates, so that a
/// drift of the machine's speed affects all alike.
pub fn turns(rounds: usize, count: usize) -> impl Iterator<Item = usize> {
    let place = move |round: usize, n| if round.is_multiple_of(2) { n } else { count - 1 - n };
    (0..rounds).flat_map(move |round| (0..count).map(move |n| place(round, n)))
}

/// Calls `work`, and returns its result and its time in milliseconds.
pub fn timed<T>(work: impl FnOnce() -> T) -> (T, f64) {
    let began = Instant::now();
    (std::hint::black_box(work()), ms(began.elapsed()))
}

pub fn ms(time: Duration) -> f64 {
    time.as_secs_f64() * 1e3
}

/// The current time, in nanoseconds since the Unix epoch.
pub fn now_ns() -> i64 {
    let now = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
    i64::try_from(now.as_nanos()).unwrap_or(i64::MAX)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_median_is_the_middle() {
        assert_eq!(median(vec![]), None);
        assert_eq!(median(vec![3.0, 1.0, 2.0]), Some(2.0));
        assert_eq!(median(vec![4.0, 1.0, 2.0, 3.0]), Some(2.5));
        assert_eq!(Latencies(vec![3000, 1000, 2000]).ms(0.5), Some(2.0));
        assert_eq!(Latencies::default().ms(0.5), None);
    }

    #[test]
    fn the_longest_gap_counts_from_the_event_to_the_end() {
        let zero = Instant::now();
        let ms = |n| zero + Duration::from_millis(n);
        let moments = [ms(5), ms(40), ms(50)];
        assert_eq!(longest_gap(&moments, ms(10), ms(60)).round(), 30.0);
        assert_eq!(longest_gap(&moments, ms(45), ms(90)).round(), 40.0);
        assert_eq!(longest_gap(&[], ms(0), ms(7)).round(), 7.0);
    }
}
