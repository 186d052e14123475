//! Polls a condition until it holds or a deadline passes.

use std::time::Duration;

use tokio::time::{Instant, sleep};

/// Polling interval.
const INTERVAL: Duration = Duration::from_millis(20);

/// A wait has timed out.
#[derive(Debug, thiserror::Error)]
#[error("{what} did not happen within {} s{last}", limit.as_secs_f32())]
pub struct TimedOut {
    /// A description of the condition.
    pub what: String,
    /// The timeout.
    pub limit: Duration,
    /// The state at the last poll, as `; last answer: ...`.
    pub last: String,
}

/// The result of polling a condition once.
#[derive(Debug)]
pub enum Polled<T> {
    /// The condition holds.
    Done(T),
    /// The condition does not hold yet. The text describes the current state.
    NotYet(String),
}

/// Polls a condition until it holds.
pub async fn until<T, F>(
    what: &str,
    limit: Duration,
    mut look: impl FnMut() -> F,
) -> Result<T, TimedOut>
where
    F: Future<Output = Polled<T>>,
{
    let deadline = Instant::now() + limit;
    let mut last = String::new();
    loop {
        match tokio::time::timeout_at(deadline, look()).await {
            Ok(Polled::Done(value)) => return Ok(value),
            Ok(Polled::NotYet(state)) => last = format!("; last answer: {state}"),
            Err(_) => {}
        }
        if Instant::now() >= deadline {
            return Err(TimedOut { what: what.to_owned(), limit, last });
        }
        sleep(INTERVAL).await;
    }
}

/// Converts the result of a request for [`until`]. Errors and `None` both mean "not yet".
pub fn look<T, E: std::fmt::Display>(result: Result<Option<T>, E>) -> Polled<T> {
    match result {
        Ok(Some(value)) => Polled::Done(value),
        Ok(None) => Polled::NotYet("not there yet".to_owned()),
        Err(error) => Polled::NotYet(error.to_string()),
    }
}
