//! The servers that a benchmark loads, and ways to wait for them.

pub mod etcd;
pub mod network;
pub mod page_cache;
pub mod store;

use std::time::Duration;

use quorate_cli::error::Result;
use tokio::time::{Instant, sleep};

use super::failed;
use super::process_usage::cpu_of;

/// Timeout for the longest steps of a node: storing a large state, and joining with it.
pub const LONG_PATIENCE: Duration = Duration::from_secs(3600);

/// Calls `look` until it finds something, or fails with the message `late` after `limit`. The pause
/// `every` is the resolution of a time that the caller measures.
pub async fn poll<T>(
    every: Duration,
    limit: Duration,
    late: &str,
    mut look: impl AsyncFnMut() -> Result<Option<T>>,
) -> Result<T> {
    let began = Instant::now();
    while began.elapsed() < limit {
        if let Some(found) = look().await? {
            return Ok(found);
        }
        sleep(every).await;
    }
    Err(failed(late))
}

/// Waits until the processes together use less than `share` of a core for a second. Their commits
/// and snapshots would slow the next measurement.
pub async fn rest(pids: &[u32], share: f64) -> Result<()> {
    poll(Duration::ZERO, LONG_PATIENCE, "the nodes did not become idle", async || {
        let before = cpu_of(pids)?;
        sleep(Duration::from_secs(1)).await;
        Ok((cpu_of(pids)? - before < share).then_some(()))
    })
    .await
}
