//! Measures how long writes stall when the leader is killed or retires.
//!
//! The clients send writes to the followers at a fixed rate, because a closed loop would stop at the
//! first writes that hang.

use std::cell::RefCell;
use std::time::Duration;

use quorate_cli::error::Result;
use serde::Serialize;
use tokio::time::{Instant, sleep};

use super::{cycle, writes};
use crate::args::{KvArgs, KvSystem};
use crate::bench::failed;
use crate::bench::generator::{Load, Pace, Target, Window};
use crate::bench::measured::{longest_gap, ms};
use crate::bench::report::round;
use crate::bench::subject::store::Store;
use crate::bench::workload::Reaction;

/// Writes per second. Their interval of 2 ms is the resolution of the gap.
const RATE: u64 = 500;
/// The time at the start of the load whose gaps do not count.
const SETTLE: Duration = Duration::from_millis(500);
/// Duration of the load before the event. etcd changes its members only after they have been
/// connected for 5 s.
const BEFORE: Duration = Duration::from_secs(7);
/// Duration of the load after the event; longer than an election.
const AFTER: Duration = Duration::from_secs(10);
/// A write has failed if it has no answer so long after the load.
const LINGER: Duration = Duration::from_secs(15);

#[derive(Serialize)]
pub struct Failover {
    pub event: &'static str,
    pub system: &'static str,
    /// The longest time without an acknowledged write from the event on, and before it.
    pub gap_ms: f64,
    pub gap_before_ms: f64,
    pub writes: u64,
    pub failed: u64,
    first_failure: Option<String>,
    /// How long the kill or the retirement took.
    pub procedure_ms: f64,
}

/// Starts a store, and kills or retires its leader under a load of writes.
pub async fn measure(system: KvSystem, args: &KvArgs, kills: bool) -> Result<Failover> {
    let event = if kills { "kill-leader" } else { "retire-leader" };
    let mut store = Store::start(system, args).await?;
    let (leader, mut addresses) = (store.leader().await?, store.target().addresses);
    addresses.remove(leader);
    let (writes, acknowledged) = (writes(&store, args), RefCell::new(Vec::new()));
    let workload = cycle(&writes, 1).on_error(|_| Reaction::GiveUp).checked(|_, _| {
        acknowledged.borrow_mut().push(Instant::now());
        Ok(())
    });
    // With a client for each write, no write waits for another.
    let (length, followers) = (BEFORE + AFTER, Target { addresses, pids: Vec::new() });
    let load = Load::closed(followers, (RATE * length.as_secs()) as usize, Window::Drained(length));
    let load = Load { pace: Pace::Rate(RATE), rotates: true, linger: Some(LINGER), ..load };
    let blow = async {
        sleep(BEFORE).await;
        let at = Instant::now();
        if kills {
            store.kill(leader)
        } else {
            store.retire(leader).await?
        }
        Ok((at, at.elapsed()))
    };
    let began = Instant::now();
    let (measured, (at, procedure)) = tokio::try_join!(load.run(&workload), blow)?;
    store.stop().await?;
    let (acknowledged, failures) = (acknowledged.take(), measured.sent - measured.acknowledged);
    if acknowledged.last() <= Some(&at) {
        return Err(failed(format!("no write was acknowledged after {event}")));
    }
    Ok(Failover {
        event,
        system: system.name(),
        gap_ms: round(longest_gap(&acknowledged, at, began + length), 3),
        gap_before_ms: round(longest_gap(&acknowledged, began + SETTLE, at), 3),
        writes: measured.sent,
        failed: failures,
        first_failure: measured.first_failure.or((failures > 0).then(|| "no answer".to_owned())),
        procedure_ms: round(ms(procedure), 3),
    })
}
