//! Packets that travel without their signatures.

use quorate_ledger::governance::audience::Audience;

use super::audience::{CIPHER_KEY, join_with, members};
use super::*;
use crate::Unsigned;

fn vote() -> Unsigned {
    Unsigned { bytes: b"vote"[..].into(), signing: Arc::new(|| b"vote, signed"[..].into()) }
}

/// Starts the nodes 2 and 3, and waits until the first can send to the member of the second.
async fn pair(audience: Audience) -> (Network, Network, Inbox) {
    let sender = start(2, &[]).await;
    let receiver = start(3, &[&sender]).await;
    let mut at_sender = join_with(&sender, 2, &CIPHER_KEY, audience.clone()).await;
    let mut inbox = join_with(&receiver, 3, &CIPHER_KEY, audience).await;
    connected(&mut at_sender).await;
    connected(&mut inbox).await;
    let is_known = || sender.peer_of_member(group(), &key(13).public()).is_some();
    until("the sender knows the receiver's member", is_known).await;
    (sender, receiver, inbox)
}

/// Sends votes until one arrives without its signature. Earlier ones must have it.
async fn until_unsigned(sender: &Network, receiver: &Network, inbox: &mut Inbox) {
    let wait = async {
        loop {
            sender.send_unsigned(group(), &key(13).public(), vote());
            // A packet may be lost while the nodes connect.
            let Ok((bytes, source)) = timeout(Duration::from_millis(200), packet(inbox)).await
            else {
                continue;
            };
            if source.is_unsigned() {
                assert_eq!(bytes, b"vote");
                assert!(!source.is_passed_on());
                return receiver.credential(group(), &source.peer);
            }
            assert_eq!(bytes, b"vote, signed");
        }
    };
    let shown = timeout(DEADLINE, wait).await.expect("a vote arrives without its signature");
    assert_eq!(shown.map(|it| (it.member, it.has_key)), Some((key(12).public(), true)));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_packet_arrives_without_its_signature_only_at_a_node_that_knows_the_sender() {
    let (sender, receiver, mut inbox) = pair(members(&[2, 3])).await;
    until_unsigned(&sender, &receiver, &mut inbox).await;
    receiver.stop().await;
    until("the sender has noticed", || sender.peers().is_empty()).await;
    sender.send_unsigned(group(), &key(13).public(), vote());
    let receiver = start(3, &[&sender]).await;
    let mut inbox = join_with(&receiver, 3, &CIPHER_KEY, members(&[2, 3])).await;
    until_unsigned(&sender, &receiver, &mut inbox).await;
    sender.stop().await;
    receiver.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_group_without_credentials_keeps_its_signatures() {
    let (sender, receiver, mut inbox) = pair(Audience::Anybody).await;
    for _ in 0..5 {
        sender.send_unsigned(group(), &key(13).public(), vote());
        let (bytes, source) = packet(&mut inbox).await;
        assert_eq!((&bytes[..], source.is_unsigned()), (&b"vote, signed"[..], false));
    }
    sender.stop().await;
    receiver.stop().await;
}
