//! Decides when the clients of a load send.

use std::cell::Cell;
use std::ops::Range;
use std::time::Duration;

use tokio::time::{Instant, sleep, sleep_until, timeout_at};

use super::Pace;

pub struct Schedule<'a> {
    pace: Pace<'a>,
    /// From when to when the clients send.
    time: Range<Instant>,
    /// The number of the next request.
    next: Cell<u64>,
    /// The time of the last request that [`Pace::Arrivals`] has given to a client.
    arrival: Cell<Instant>,
}

impl<'a> Schedule<'a> {
    pub fn new(pace: Pace<'a>, time: Range<Instant>) -> Self {
        Self { pace, next: 0.into(), arrival: time.start.into(), time }
    }

    /// Waits until the pace allows a request with so many operations. Returns its number, which is below `requests`,
    /// and the time at which its latency begins. `None` ends the client.
    pub async fn turn(&self, operations: usize, requests: u64) -> Option<(u64, Instant)> {
        let number = self.next.replace(self.next.get() + 1);
        let Range { start, end } = self.time;
        match self.pace {
            _ if number >= requests => return None,
            Pace::Closed => {}
            Pace::Gated { permits, jitter } => {
                let acquired = timeout_at(end, permits.acquire_many(operations as u32));
                acquired.await.ok()?.ok()?.forget();
                if !jitter.is_zero() {
                    sleep(jitter.mul_f64(rand::random())).await;
                }
            }
            Pace::Rate(rate) => {
                let due = number as f64 * operations as f64 / rate.max(1) as f64;
                sleep_until(end.min(start + Duration::from_secs_f64(due))).await;
            }
            Pace::Arrivals(rate) => {
                // The gaps of a Poisson process have an exponential distribution.
                let gap = (1.0 - rand::random::<f64>()).ln().abs() * operations as f64 / rate;
                let due = self.arrival.get() + Duration::from_secs_f64(gap);
                self.arrival.set(due);
                sleep_until(end.min(due)).await;
                return (due < end).then_some((number, due));
            }
        }
        let now = Instant::now();
        (now < end).then_some((number, now))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn a_late_client_gets_all_arrivals_with_the_times_at_which_they_were_due() {
        let now = Instant::now();
        let past = now - Duration::from_secs(2)..now - Duration::from_secs(1);
        let schedule = Schedule::new(Pace::Arrivals(200.0), past.clone());
        let mut count = 0;
        while let Some((number, due)) = schedule.turn(1, u64::MAX).await {
            assert!(number == count && past.contains(&due));
            count += 1;
        }
        // Each bound is seven standard deviations away.
        assert!((100..300).contains(&count), "{count}");
    }
}
