//! Transfers between real networks.

use super::*;
use crate::Transfer;
use crate::limits::{MAX_OPENED_TRANSFERS, MAX_TRANSFER_MESSAGE};

/// Answers each message with the same bytes and the number of its stream. An empty message ends the stream.
fn echo(network: &Network) {
    let network = network.clone();
    tokio::spawn(async move {
        for number in 0..=u8::MAX {
            let Some((_, mut transfer)) = network.next_transfer().await else { return };
            tokio::spawn(async move {
                while transfer.await_message().await.is_ok()
                    && let Ok(mut message) = transfer.receive(MAX_TRANSFER_MESSAGE).await
                    && !message.is_empty()
                {
                    message.push(number);
                    drop(transfer.send(&message).await);
                }
            });
        }
    });
}

/// Opens a transfer to node `n`.
async fn open(from: &Network, n: u8) -> Transfer {
    let member = key(10 + n).public();
    until("the member is connected", || from.seek_member(group(), &member).is_some()).await;
    from.open_transfer(group(), &member).await.expect("it opens")
}

/// Returns the number of the stream that has carried the message to node `n` and back.
async fn exchange(from: &Network, n: u8, message: &[u8]) -> u8 {
    let mut transfer = open(from, n).await;
    transfer.send(message).await.expect("sent");
    let mut answer = transfer.receive(MAX_TRANSFER_MESSAGE).await.expect("an answer");
    transfer.release();
    let number = answer.pop().expect("a number");
    assert!(answer == message);
    number
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_stream_lasts_until_one_side_drops_it() {
    let a = start(2, &[]).await;
    let b = start(3, &[&a]).await;
    let _inboxes = join_both(&a, &b).await;
    echo(&b);
    for length in [1, 1 << 20, 9_000, 1] {
        assert_eq!(exchange(&a, 3, &vec![7; length]).await, 0);
    }

    let mut abandoned = open(&a, 3).await;
    abandoned.send(b"its answer reaches no later caller").await.expect("sent");
    drop(abandoned);
    let second = exchange(&a, 3, b"next").await;
    assert_ne!(second, 0);

    // A peer may end a stream that is idle.
    let mut ended = open(&a, 3).await;
    ended.send(b"").await.expect("sent");
    assert!(ended.await_message().await.is_err());
    ended.release();
    assert!(exchange(&a, 3, b"last").await > second);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_peer_that_holds_all_its_transfers_leaves_those_of_another() {
    let a = start(2, &[]).await;
    let b = start(3, &[&a]).await;
    let c = start(4, &[&a]).await;
    let _inboxes = (join_both(&a, &b).await, join(&c, 4).await);
    echo(&c);
    let mut held = Vec::new();
    for _ in 0..MAX_OPENED_TRANSFERS {
        held.push(open(&a, 3).await);
    }
    assert_eq!(exchange(&a, 4, b"paper").await, 0);
    drop(held);
}
