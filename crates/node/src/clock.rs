//! The wall clock, and times as text.

use std::time::{SystemTime, UNIX_EPOCH};

pub use quorate_p2p::now_ms;
use time::OffsetDateTime;
use time::format_description::well_known::Rfc3339;

/// The wall clock, nanoseconds since the Unix epoch.
pub fn now_ns() -> i64 {
    let since = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
    i64::try_from(since.as_nanos()).unwrap_or(i64::MAX)
}

/// The age of a time in milliseconds since the Unix epoch.
#[must_use]
pub fn seconds_since(ms: u64) -> u64 {
    now_ms().saturating_sub(ms) / 1000
}

/// A time as RFC 3339 writes it, to the second.
#[must_use]
pub fn utc(ms: u64) -> String {
    let seconds = i64::try_from(ms / 1000).unwrap_or(i64::MAX);
    let at = OffsetDateTime::from_unix_timestamp(seconds);
    at.ok().and_then(|at| at.format(&Rfc3339).ok()).unwrap_or_default()
}

#[cfg(test)]
mod tests {
    #[test]
    fn times_are_written_as_rfc_3339_wants_them() {
        assert_eq!(super::utc(0), "1970-01-01T00:00:00Z");
        assert_eq!(super::utc(1_709_210_096_999), "2024-02-29T12:34:56Z");
        assert_eq!(super::utc(u64::MAX), "");
    }
}
