//! Acknowledged streams between two real networks.

use std::collections::BTreeSet;

use super::*;

const MIB: usize = 1 << 20;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "slow"]
async fn a_small_packet_in_order_waits_for_a_large_one_and_then_nothing_is_under_way() {
    let a = start(2, &[]).await;
    let b = start(3, &[&a]).await;
    let (_at_a, mut at_b) = join_both(&a, &b).await;
    let to = b.peer_id().to_bytes();
    a.send_in_order(group(), &to, vec![1; 8 * MIB].into());
    a.send_in_order(group(), &to, vec![2].into());
    assert_eq!(packet(&mut at_b).await.0.len(), 8 * MIB);
    assert_eq!(packet(&mut at_b).await.0, [2]);
    until("nothing is under way", || a.under_way(group()).is_empty()).await;
    until("nothing arrives", || b.under_way(group()).is_empty()).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn in_an_open_group_the_producers_get_trxs_by_stream() {
    let a = start(2, &[]).await;
    let b = start(3, &[&a]).await;
    let (_at_a, mut at_b) = join_both(&a, &b).await;
    let producer = key(13).public();
    until("the producer is known", || a.member_at(group(), &b.peer_id().to_bytes()).is_some())
        .await;
    a.gossip_to_producers(group(), vec![1].into());
    assert!(
        packet(&mut at_b).await.1.gossip.is_some(),
        "no view is known, so gossipsub carries it"
    );
    a.expect_members(group(), [producer].into(), BTreeSet::new());
    a.gossip_to_producers(group(), vec![2].into());
    let (bytes, source) = packet(&mut at_b).await;
    assert!(bytes == [2] && source.gossip.is_none() && !source.is_passed_on());
}
