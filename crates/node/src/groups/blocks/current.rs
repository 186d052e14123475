//! Confirms that this node has every block that was final anywhere, for linearizable reads.
//!
//! The producers sign their heads for a nonce, which adds nothing to the ledger. All callers that have arrived before
//! such a round began share it.
//!
//! A round costs as much as twenty reads. If the next one began at once, callers that read without a pause would form
//! two halves that take turns, and each would wait for two rounds. So a round waits a moment for those of the last.

use std::time::Duration;

use quorate_replica::limits::{MAX_HEADS_FOR_A_PEER, MAX_HEADS_SIGNED};
use tokio::sync::{Mutex, watch};
use tokio::time::{Instant, sleep_until, timeout_at};

use super::Group;

/// How long after a round the next one waits for its callers. A program near the node reads again within that time.
const PATIENCE: Duration = Duration::from_millis(4);
/// A round waits only if it expects at least so many callers. Fewer leave the processors idle, and need low latency.
const MANY_CALLERS: u64 = 8;

/// The rounds of signed heads that one node asks for.
#[derive(Default)]
pub(super) struct Rounds {
    /// How many calls have arrived. Each call has that count as its number.
    calls: watch::Sender<u64>,
    /// The caller that holds the lock runs the next round.
    last: Mutex<Option<Round>>,
}

#[derive(Clone, Copy)]
struct Round {
    /// The number of the last call that had arrived when it began.
    covers: u64,
    /// The count of calls when each of its callers has called again.
    expects: u64,
    began: Instant,
    ended: Instant,
    has_confirmed: bool,
}

/// When a round may begin.
#[derive(Clone, Copy, Default)]
struct Pace {
    /// The shortest time from the beginning of the last round.
    spacing: Duration,
    /// The longest wait for callers, from the end of the last round.
    patience: Duration,
}

impl Rounds {
    /// The result of a round that begins after this call.
    async fn share(&self, pace: Pace, round: impl Future<Output = bool>) -> bool {
        let mut number = 0;
        self.calls.send_modify(|calls| {
            *calls += 1;
            number = *calls;
        });
        let mut last = self.last.lock().await;
        match *last {
            Some(last) if last.covers >= number => return last.has_confirmed,
            Some(last) => self.pause_after(last, pace).await,
            None => {}
        }
        let covers = *self.calls.borrow();
        let began = Instant::now();
        let has_confirmed = round.await;
        let served = covers - last.map_or(0, |last| last.covers);
        let expects = *self.calls.borrow() + served;
        *last = Some(Round { covers, expects, began, ended: Instant::now(), has_confirmed });
        has_confirmed
    }

    async fn pause_after(&self, last: Round, pace: Pace) {
        if last.expects - last.covers >= MANY_CALLERS && last.ended.elapsed() < pace.patience {
            let mut calls = self.calls.subscribe();
            let are_back = async { calls.wait_for(|calls| *calls >= last.expects).await.is_ok() };
            // Callers that stay away only end the wait later.
            let _ = timeout_at(last.ended + pace.patience, are_back).await;
        }
        if last.began.elapsed() < pace.spacing {
            sleep_until(last.began + pace.spacing).await;
        }
    }
}

/// Leaves half of what a producer signs to proofs with a nonce, also if all producers read without a pause.
fn spacing(producers: usize) -> Duration {
    let per_second = MAX_HEADS_FOR_A_PEER.min(MAX_HEADS_SIGNED / producers.max(1)) / 2;
    Duration::from_secs(1) / per_second.max(1) as u32
}

impl Group {
    /// Whether producers sign their heads. Formats never go back, so that then holds from now on.
    pub(crate) fn has_signed_heads(&self) -> bool {
        self.format().is_some_and(|format| format.has_full_quorum())
    }

    /// Waits until this node has all blocks that were final before the call. `false`: too few producers have answered.
    pub(crate) async fn confirm_current(&self) -> bool {
        let producers = self.port.context().views.last().map_or(1, |view| view.producers.len());
        let round = async { Box::pin(self.fresh_heads(rand::random())).await.is_ok() };
        self.rounds.share(Pace { spacing: spacing(producers), patience: PATIENCE }, round).await
    }
}

#[cfg(test)]
mod tests {
    use std::future::{pending, ready};
    use std::pin::pin;
    use std::task::Poll;

    use futures::future::join_all;
    use futures::poll;
    use tokio::sync::oneshot;

    use super::*;

    #[tokio::test]
    async fn callers_share_only_a_round_that_begins_after_their_call() {
        let (rounds, (end, ended)) = (Rounds::default(), oneshot::channel());
        let mut first = pin!(rounds.share(Pace::default(), async { ended.await.is_err() }));
        let mut second = pin!(rounds.share(Pace::default(), ready(true)));
        let mut third = pin!(rounds.share(Pace::default(), pending()));
        assert_eq!([poll!(&mut first), poll!(&mut second), poll!(&mut third)], [Poll::Pending; 3]);
        end.send(()).expect("the round waits");
        assert_eq!([first.await, second.await, third.await], [false, true, true]);
        assert!(!rounds.share(Pace::default(), ready(false)).await);
    }

    #[tokio::test]
    async fn many_callers_wait_for_those_of_the_last_round_and_a_lone_one_never_waits() {
        let pace = Pace { patience: Duration::from_secs(3_600), ..Pace::default() };
        let (rounds, (end, ended)) = (Rounds::default(), oneshot::channel());
        for _ in 0..2 {
            assert!(rounds.share(pace, ready(true)).await);
        }
        let mut first = pin!(rounds.share(pace, async { ended.await.is_ok() }));
        let mut others = pin!(join_all((1..MANY_CALLERS).map(|_| rounds.share(pace, ready(true)))));
        assert!(poll!(&mut first).is_pending() && poll!(&mut others).is_pending());
        end.send(()).expect("the round waits");
        assert!(first.await && poll!(&mut others).is_pending());
        let (again, others) = tokio::join!(rounds.share(pace, ready(false)), others);
        assert!(again && !others.contains(&false), "all share one round");
    }

    #[tokio::test]
    async fn a_caller_that_gives_up_leaves_the_next_round_to_another() {
        let rounds = Rounds::default();
        let mut first = Box::pin(rounds.share(Pace::default(), pending()));
        let mut second = pin!(rounds.share(Pace::default(), ready(true)));
        assert_eq!([poll!(&mut first), poll!(&mut second)], [Poll::Pending; 2]);
        drop(first);
        assert!(second.await);
    }
}
