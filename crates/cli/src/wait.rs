//! Polls a condition until it holds or a deadline passes.

use std::future::Future;
use std::time::Duration;

use tokio::time::{Instant, sleep};

/// Polling interval.
const INTERVAL: Duration = Duration::from_millis(20);

/// A wait has timed out.
#[derive(Debug, thiserror::Error)]
#[error("{what} did not happen within {} s{last}", limit.as_secs_f32())]
pub struct Late {
    /// A description of the condition.
    pub what: String,
    /// The timeout.
    pub limit: Duration,
    /// The state at the last poll, as `; last answer: ...`.
    pub last: String,
}

/// The result of polling a condition once.
#[derive(Debug)]
pub enum Look<T> {
    /// The condition holds.
    Done(T),
    /// The condition does not hold yet. The text describes the current state.
    NotYet(String),
}

/// Polls a condition until it holds.
///
/// # Errors
/// [`Late`] if it does not hold within the limit.
pub async fn until<T, F>(
    what: &str,
    limit: Duration,
    mut look: impl FnMut() -> F,
) -> Result<T, Late>
where
    F: Future<Output = Look<T>>,
{
    let deadline = Instant::now() + limit;
    let mut last = String::new();
    loop {
        match tokio::time::timeout_at(deadline, look()).await {
            Ok(Look::Done(value)) => return Ok(value),
            Ok(Look::NotYet(state)) => last = format!("; last answer: {state}"),
            Err(_) => {}
        }
        if Instant::now() >= deadline {
            return Err(Late { what: what.to_owned(), limit, last });
        }
        sleep(INTERVAL).await;
    }
}

/// Converts the result of a request for [`until`]. Errors and `None` both mean "not yet".
pub fn look<T, E: std::fmt::Display>(result: Result<Option<T>, E>) -> Look<T> {
    match result {
        Ok(Some(value)) => Look::Done(value),
        Ok(None) => Look::NotYet("not there yet".to_owned()),
        Err(error) => Look::NotYet(error.to_string()),
    }
}
