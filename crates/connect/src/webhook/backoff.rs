//! The pauses between the attempts to deliver one event.

use std::time::{Duration, SystemTime};

use backon::{BackoffBuilder as _, ExponentialBackoff, ExponentialBuilder};

use crate::limits::{MAX_RETRY_AFTER, MAX_WEBHOOK_PAUSE};

/// The jitter lengthens a pause by a factor of up to 2. The first pause is short, because the first failure is often
/// just an idle connection that the receiver has closed.
const PAUSES: ExponentialBuilder = ExponentialBuilder::new()
    .with_min_delay(Duration::from_millis(250))
    .with_max_delay(Duration::from_secs(MAX_WEBHOOK_PAUSE.as_secs() / 2))
    .with_jitter()
    .without_max_times();

/// The failed attempts to deliver one event.
pub struct Backoff {
    pauses: ExponentialBackoff,
    failures: u32,
}

impl Default for Backoff {
    fn default() -> Self {
        Self { pauses: PAUSES.build(), failures: 0 }
    }
}

impl Backoff {
    /// The number of failed attempts so far.
    pub const fn failures(&self) -> u32 {
        self.failures
    }

    /// Counts a failure, and returns the pause before the next attempt. The receiver can only lengthen it.
    pub fn after_failure(&mut self, retry_after: Option<Duration>) -> Duration {
        self.failures = self.failures.saturating_add(1);
        let pause = self.pauses.next().expect("the pauses do not end");
        pause.max(retry_after.unwrap_or_default().min(MAX_RETRY_AFTER))
    }
}

/// Parses a `Retry-After` header, which contains either seconds or a date.
pub fn parse_retry_after(header: &str, now: SystemTime) -> Option<Duration> {
    match header.parse() {
        Ok(seconds) => Some(Duration::from_secs(seconds)),
        Err(_) => httpdate::parse_http_date(header).ok()?.duration_since(now).ok(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn pauses_double_up_to_a_minute_and_vary() {
        let mut backoff = Backoff::default();
        let pauses = Vec::from_iter((0..100).map(|_| backoff.after_failure(None).as_secs_f64()));
        let longest = [0.5, 1.0, 2.0, 4.0, 8.0, 16.0, 32.0].into_iter().chain([60.0; 93]);
        for (pause, longest) in pauses.iter().zip(longest) {
            assert!((longest / 2.0..=longest).contains(pause), "{pause} instead of {longest}");
        }
        assert!(!pauses[7..].is_sorted(), "{pauses:?}");
    }

    #[test]
    fn retry_after_lengthens_a_pause_up_to_an_hour() {
        let now = httpdate::parse_http_date("Tue, 05 Jan 2027 08:00:00 GMT").expect("a date");
        for (header, expected) in [
            ("120", 120.0..=120.0),
            ("Tue, 05 Jan 2027 08:01:30 GMT", 90.0..=90.0),
            ("18446744073709551615", 3600.0..=3600.0),
            ("Tue, 05 Jan 2027 07:00:00 GMT", 0.25..=0.5),
            ("0", 0.25..=0.5),
            ("-1", 0.25..=0.5),
            ("soon", 0.25..=0.5),
        ] {
            let pause = Backoff::default().after_failure(parse_retry_after(header, now));
            assert!(expected.contains(&pause.as_secs_f64()), "{header}: {pause:?}");
        }
    }
}
