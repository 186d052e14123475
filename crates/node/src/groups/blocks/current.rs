//! Confirms that this node has every block that was final anywhere, for linearizable reads.
//!
//! The producers sign their heads for a nonce, which adds nothing to the ledger. All callers that have arrived before
//! such a round began share it.

use std::sync::atomic::AtomicU64;
use std::sync::atomic::Ordering::SeqCst;
use std::time::Duration;

use quorate_replica::limits::{MAX_HEADS_FOR_A_PEER, MAX_HEADS_SIGNED};
use tokio::sync::Mutex;
use tokio::time::{Instant, sleep_until};

use super::Group;

/// The rounds of signed heads that one node asks for.
#[derive(Default)]
pub(super) struct Rounds {
    begun: AtomicU64,
    /// The caller that holds the lock runs the next round.
    last: Mutex<Option<Round>>,
}

#[derive(Clone, Copy)]
struct Round {
    number: u64,
    began: Instant,
    has_confirmed: bool,
}

impl Rounds {
    /// The result of a round that begins after this call. Rounds begin at least `spacing` apart.
    async fn share(&self, spacing: Duration, round: impl Future<Output = bool>) -> bool {
        let earlier = self.begun.load(SeqCst);
        let mut last = self.last.lock().await;
        match *last {
            Some(last) if last.number > earlier => return last.has_confirmed,
            Some(last) if last.began.elapsed() < spacing => sleep_until(last.began + spacing).await,
            _ => {}
        }
        let (number, began) = (self.begun.fetch_add(1, SeqCst) + 1, Instant::now());
        last.insert(Round { number, began, has_confirmed: round.await }).has_confirmed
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
        let round = async { self.fresh_heads(rand::random()).await.is_ok() };
        self.rounds.share(spacing(producers), round).await
    }
}

#[cfg(test)]
mod tests {
    use std::future::{pending, ready};
    use std::pin::pin;
    use std::task::Poll;

    use futures::poll;
    use tokio::sync::oneshot;

    use super::*;

    #[tokio::test]
    async fn callers_share_only_a_round_that_begins_after_their_call() {
        let (rounds, (end, ended)) = (Rounds::default(), oneshot::channel());
        let mut first = pin!(rounds.share(Duration::ZERO, async { ended.await.is_err() }));
        let mut second = pin!(rounds.share(Duration::ZERO, ready(true)));
        let mut third = pin!(rounds.share(Duration::ZERO, pending()));
        assert_eq!([poll!(&mut first), poll!(&mut second), poll!(&mut third)], [Poll::Pending; 3]);
        end.send(()).expect("the round waits");
        assert_eq!([first.await, second.await, third.await], [false, true, true]);
        assert!(!rounds.share(Duration::ZERO, ready(false)).await);
    }

    #[tokio::test]
    async fn a_caller_that_gives_up_leaves_the_next_round_to_another() {
        let rounds = Rounds::default();
        let mut first = Box::pin(rounds.share(Duration::ZERO, pending()));
        let mut second = pin!(rounds.share(Duration::ZERO, ready(true)));
        assert_eq!([poll!(&mut first), poll!(&mut second)], [Poll::Pending; 2]);
        drop(first);
        assert!(second.await);
    }
}
