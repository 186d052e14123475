//! `kill -9` under load, again and again: no acknowledged trx is lost, none is there twice, all
//! nodes have the same blocks.

use quorate_cli::cluster::{Poster, same_blocks};
use quorate_tests::prelude::*;
use rand::rngs::StdRng;
use rand::{RngExt as _, SeedableRng as _};

/// Waits until so many more posts are acknowledged: the load goes on.
async fn more(poster: &Poster, count: usize) {
    let wanted = poster.count() + count;
    wait("acknowledged posts", || async {
        let now = poster.count();
        done_if(now >= wanted, format!("{now} of {wanted}; {}", poster.posted().trouble))
    })
    .await;
}

/// Posts to all nodes of a group in turn.
fn posting(group: &Group, every_ms: u64) -> Poster {
    let apis = group.members.iter().map(|m| m.api.clone()).collect();
    Poster::start(apis, &group.id, Duration::from_millis(every_ms))
}

/// Every acknowledged post is in exactly one block, the same on all nodes.
async fn check(cluster: &mut Net, group: &Group, poster: Poster) {
    let posted = poster.finish().await.expect("posting does not end early");
    assert!(posted.trxs.len() > 20, "the load was real: {}", posted.trxs.len());
    everywhere(group, &posted.trxs).await;
    let head = group.level().await.expect("all nodes come to the same height");
    let trxs = same_blocks(group, head).await.expect("the blocks are the same everywhere");
    for trx in &posted.trxs {
        assert!(trxs.contains_key(trx), "acknowledged {trx} is in no block");
    }
    cluster.stop().await;
}

fn members(cluster: &Net) -> Vec<String> {
    cluster.members().map(|n| n.name().to_owned()).collect()
}

#[tokio::test]
#[ignore = "slow"]
async fn one_of_four_producers_at_a_time() {
    let (mut cluster, group) = formed(4, 1).await;
    let poster = posting(&group, 30);
    let mut random = StdRng::seed_from_u64(1);
    let all = members(&cluster);
    for _ in 0..6 {
        more(&poster, 10).await;
        let name = all[random.random_range(0..all.len())].clone();
        cluster.kill(&name);
        more(&poster, 10).await;
        cluster.restart(&name).await;
        group.level().await.expect("the node catches up");
    }
    check(&mut cluster, &group, poster).await;
}

#[tokio::test]
#[ignore = "slow"]
async fn all_nodes_at_once() {
    let (mut cluster, group) = formed(4, 1).await;
    let poster = posting(&group, 20);
    let all = members(&cluster);
    for _ in 0..4 {
        more(&poster, 15).await;
        for name in &all {
            cluster.kill(name);
        }
        cluster.start_together(&all).await;
    }
    more(&poster, 5).await;
    check(&mut cluster, &group, poster).await;
}

#[tokio::test]
#[ignore = "slow"]
async fn the_only_producer_again_and_again() {
    let (mut cluster, group) = formed(1, 1).await;
    let poster = posting(&group, 10);
    for _ in 0..8 {
        more(&poster, 10).await;
        cluster.restart("p1").await;
    }
    check(&mut cluster, &group, poster).await;
}

#[tokio::test]
#[ignore = "slow"]
async fn a_node_that_joins_late_gets_every_block() {
    let (mut cluster, mut group) = formed(4, 1).await;
    let poster = posting(&group, 20);
    more(&poster, 60).await;
    cluster.add("late", Role::User).await;
    group.join(cluster.node("late")).await.expect("the late node joins");
    more(&poster, 10).await;
    check(&mut cluster, &group, poster).await;
}
