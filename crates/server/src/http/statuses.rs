//! Counts the API's responses by their status.

use std::sync::OnceLock;

use axum::http::StatusCode;
use metrics::Counter;

/// A counter for each status, so that a request does not look one up by its labels. Only the node chooses statuses, so
/// callers cannot add series.
static COUNTERS: [OnceLock<Counter>; 1000] = [const { OnceLock::new() }; 1000];

fn counter(status: u16) -> &'static Counter {
    let register =
        || metrics::counter!("quorate_api_requests_total", "status" => status.to_string());
    COUNTERS[usize::from(status)].get_or_init(register)
}

/// Creates the series that alerts use. Prometheus cannot see the increase with which a series first appears.
pub fn register() {
    for status in [200, 400, 401, 403, 404, 429, 500, 503] {
        counter(status).increment(0);
    }
}

/// Counts one response.
pub fn count(status: StatusCode) {
    counter(status.as_u16()).increment(1);
}
