//! Measures how long writes stall when the leader is killed or retires.
//!
//! The generator sends writes to the followers at a fixed rate (open loop), because a closed loop
//! would stop at the first writes that hang. The gap is the longest time after the event without an
//! acknowledged write.

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use quorate_cli::error::{CliError, Result};
use tokio::time::{Instant, sleep};

use super::System;
use super::generator::{Ended, LoadTarget, open_loop};
use crate::bench::wire::Prepared;

/// Interval between writes, and so the resolution of the gap.
const PACE: Duration = Duration::from_millis(2);
/// Duration of the load before the event. etcd changes its members only after they have been
/// connected for 5 s.
const BEFORE: Duration = Duration::from_secs(7);
/// Duration of the load after the event; longer than an election.
const AFTER: Duration = Duration::from_secs(10);

/// What happens to the leader.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum LeaderLoss {
    /// `kill -9`.
    Kill,
    /// It leaves the group by the system's own procedure.
    Retire,
}

impl LeaderLoss {
    /// Its name.
    pub const fn name(self) -> &'static str {
        match self {
            Self::Kill => "kill-leader",
            Self::Retire => "retire-leader",
        }
    }
}

/// The clients' measurements of a failover.
#[derive(Clone, Debug)]
pub struct FailoverResult {
    /// The longest time without an acknowledged write from the event on, in milliseconds.
    pub gap_ms: f64,
    /// The same before the event, for comparison.
    pub usual_gap_ms: f64,
    /// Writes sent.
    pub sent: usize,
    /// Writes that failed.
    pub failed: usize,
    /// The error of the first failed write.
    pub failure: Option<String>,
    /// How long the procedure took, in milliseconds.
    pub event_ms: f64,
}

/// Kills or retires the leader under a load of writes.
///
/// # Errors
/// If the procedure fails, or no write is acknowledged after it.
pub async fn run(
    system: &mut System,
    event: LeaderLoss,
    requests: impl Fn(&System, SocketAddr) -> Arc<[Prepared]>,
) -> Result<FailoverResult> {
    let leader = system.leader().await?;
    let mut to = system.endpoints()?;
    to.remove(leader);
    // Servers ignore the host header, so the same requests serve for all of them.
    let target = LoadTarget { requests: requests(system, to[0]), wire: system.wire(), to };
    let load = tokio::spawn(open_loop(target, PACE, BEFORE + AFTER));
    sleep(BEFORE).await;
    let at = Instant::now();
    match event {
        LeaderLoss::Kill => system.kill(leader),
        LeaderLoss::Retire => system.retire(leader).await?,
    }
    let event_ms = at.elapsed().as_secs_f64() * 1000.0;
    let ended = load.await.map_err(|e| CliError::failed(e.to_string()))??;
    let acknowledged: Vec<Instant> =
        ended.iter().filter(|e| e.failure.is_none()).map(|e| e.ended).collect();
    let end = ended.iter().map(|e| e.sent).max().unwrap_or(at);
    if !acknowledged.iter().any(|when| *when > at) {
        return Err(CliError::failed(format!("no write was acknowledged after {}", event.name())));
    }
    let first = ended.iter().map(|e| e.sent).min().unwrap_or(at);
    Ok(FailoverResult {
        gap_ms: longest(&acknowledged, at, end),
        usual_gap_ms: longest(&acknowledged, first + Duration::from_millis(500), at),
        sent: ended.len(),
        failed: ended.iter().filter(|e| e.failure.is_some()).count(),
        failure: ended.iter().find_map(|e: &Ended| e.failure.clone()),
        event_ms,
    })
}

/// The longest gap in `moments` between `from` and `to`, in milliseconds.
fn longest(moments: &[Instant], from: Instant, to: Instant) -> f64 {
    let inside = moments.iter().copied().filter(|m| *m > from && *m < to);
    let mut last = from;
    let mut longest = Duration::ZERO;
    for moment in inside.chain([to]) {
        longest = longest.max(moment.duration_since(last));
        last = moment;
    }
    longest.as_secs_f64() * 1000.0
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_longest_gap_counts_from_the_event_to_the_end() {
        let zero = Instant::now();
        let ms = |n| zero + Duration::from_millis(n);
        let moments = [ms(5), ms(40), ms(50)];
        assert_eq!(longest(&moments, ms(10), ms(60)).round(), 30.0);
        assert_eq!(longest(&moments, ms(45), ms(90)).round(), 40.0);
        assert_eq!(longest(&[], ms(0), ms(7)).round(), 7.0);
    }
}
