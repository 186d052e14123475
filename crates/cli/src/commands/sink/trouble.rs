//! Transient and permanent errors of a copy, and its timeouts.

use std::time::Duration;

use crate::error::CliError;

/// The lowest bandwidth that the timeouts allow for, in bytes per second (128 kbit/s).
const SLOWEST_LINE: usize = 16_000;

/// Why an attempt to copy has failed.
#[derive(Debug)]
pub enum SinkError {
    /// Another attempt may succeed.
    Passing(CliError),
    /// An operator must change something.
    Lasting(CliError),
}

/// An error after which the command tries again. Users see its hint when `--once` gives up.
pub fn passing(message: impl Into<String>) -> SinkError {
    let hint =
        "check that the server in the URL runs and takes writes; --timeout SECONDS waits longer";
    SinkError::Passing(CliError::failed(message).hint(hint))
}

/// An error that ends the command.
pub fn lasting(message: impl Into<String>, hint: impl Into<String>) -> SinkError {
    SinkError::Lasting(CliError::failed(message).hint(hint))
}

/// The extra timeout for a request that transfers `bytes`.
pub const fn transfer_time(bytes: usize) -> Duration {
    Duration::from_secs((bytes / SLOWEST_LINE) as u64)
}

/// Waits for an answer of `server`, at most for `limit`.
pub async fn within<T>(
    server: &str,
    limit: Duration,
    answer: impl Future<Output = T>,
) -> Result<T, SinkError> {
    let late = |_| passing(format!("{server}: no answer within {} s (--timeout)", limit.as_secs()));
    tokio::time::timeout(limit, answer).await.map_err(late)
}

/// Connects to the first server that accepts. If none does, a permanent error takes precedence over
/// transient ones: a read-only standby must not hide that the primary refuses the password.
pub async fn first_of<S, T>(
    servers: &[S],
    connect: impl AsyncFn(&S) -> Result<T, SinkError>,
) -> Result<T, SinkError> {
    let mut worst = None;
    for server in servers {
        match connect(server).await {
            Ok(connection) => return Ok(connection),
            Err(_) if matches!(worst, Some(SinkError::Lasting(_))) => {}
            Err(trouble) => worst = Some(trouble),
        }
    }
    Err(worst.unwrap_or_else(|| lasting("the URL names no server", "add a host to it")))
}
