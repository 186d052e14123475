//! Trxs that only the followers have, trxs that only the leader has, and a successor that is down.

use quorate_consensus::core::Leadership;

use super::*;
use crate::limits::{FORWARDED_BYTES, PASSED_OVER_MS, RESEND_MS, WINDOW_BYTES};

/// Three such posts fill a block.
const LARGE: usize = WINDOW_BYTES / 4;

/// An idle `bft` group of four whose packets take `delay_ms`, and its nodes, beginning with the leader.
fn group(delay_ms: u64) -> (Net, [usize; 4]) {
    let mut net = committee::led(4, 4, 95);
    net.order_post(0, "{}");
    net.delay = delay_ms..=delay_ms;
    pass(&mut net, 1_000);
    let nodes = net.leader_first().try_into().expect("four nodes");
    (net, nodes)
}

fn pass(net: &mut Net, ms: u64) {
    let end = net.now.after(ms);
    net.run_to(end);
}

fn leadership(net: &Net, at: usize) -> Leadership {
    net.nodes[at].driver().status().leadership.expect("a producer")
}

/// A post of a client without a node. No node repeats it as an own one.
fn light_post(net: &Net, number: u8, bytes: usize) -> Trx {
    let group = &net.nodes[0].config.descriptor;
    let mut rng = env(number.into(), net.now).rng;
    let data = trx::encrypt_payload(&group.cipher_key, &mut rng, &vec![b'x'; bytes]);
    let id = TrxId::from_random([number; 16]);
    let now = parts::nanoseconds(net.now);
    trx::build(&member(9), group.id, TrxType::Post, data, id, now, trx::expiry(now))
}

/// Gives a [`light_post`] only to these nodes.
fn give(net: &mut Net, nodes: &[usize], number: u8, bytes: usize) -> TrxId {
    let post = light_post(net, number, bytes);
    for node in nodes {
        net.gossip((node + 1) % 4, *node, &post);
    }
    post.id().expect("an id")
}

/// Gives 120 posts to two followers, checks that neither blames the leader, and returns the number of their blocks.
fn blocks_of_a_withheld_burst(bytes: usize) -> u64 {
    let (mut net, [leader, first, second, _]) = group(10);
    let before = leadership(&net, leader);
    let head = net.nodes[leader].head();
    let mut posts = Vec::new();
    for number in 0..120 {
        posts.push(give(&mut net, &[first, second], number, bytes));
        pass(&mut net, 10);
    }
    // The wait then looks up only one post in each step.
    posts.reverse();
    ordered(&mut net, &posts);
    assert_eq!(leadership(&net, leader).regency, before.regency);
    assert!(net.nodes.iter().all(|node| node.driver().status().slow_leader.is_none()));
    net.nodes[leader].head().0 - head.0
}

#[test]
fn a_burst_that_the_leader_lacks_reaches_it_in_bundles() {
    let blocks = blocks_of_a_withheld_burst(10);
    assert!(blocks < 20, "{blocks}");
}

#[test]
#[ignore = "slow"]
fn a_burst_that_takes_long_to_forward_convicts_no_leader() {
    let blocks = blocks_of_a_withheld_burst(FORWARDED_BYTES / 2);
    assert!(blocks > 100, "the burst must last for more than four windows: {blocks}");
}

#[test]
fn a_lost_forward_is_repeated_and_soon_after_the_leader_connects() {
    // After 15 s the pause has grown to 16 s.
    for (lost_ms, connects) in [(1_000, false), (15_000, true)] {
        let (mut net, [leader, follower, ..]) = group(10);
        net.lost_trxs.insert((follower, leader));
        let post = give(&mut net, &[follower], 1, 10);
        pass(&mut net, lost_ms);
        assert!(!net.nodes[leader].has(&post));
        net.lost_trxs.clear();
        if connects {
            net.input(follower, Input::Connected(peer(leader)));
        }
        pass(&mut net, RESEND_MS + 500);
        assert!(net.everywhere(&post), "lost for {lost_ms} ms");
    }
}

#[test]
fn a_leader_that_fills_its_blocks_with_secret_trxs_and_takes_no_others_is_replaced() {
    let (mut net, [leader, followers @ ..]) = group(50);
    let before = leadership(&net, leader).regency;
    net.lost_trxs.extend(followers.map(|follower| (follower, leader)));
    let post = net.post(followers[0], "{}");
    let began = net.now;
    let mut number = 0;
    while leadership(&net, followers[0]).regency == before {
        assert!(net.now < began.after(2 * PASSED_OVER_MS), "the leader stays");
        while net.nodes[leader].driver().status().pool < 6 {
            net.gossip(leader, leader, &light_post(&net, number, LARGE));
            number += 1;
        }
        pass(&mut net, 50);
    }
    assert!(net.now >= began.after(PASSED_OVER_MS), "another rule has replaced it");
    ordered(&mut net, &[post]);
}

#[test]
#[ignore = "slow"]
fn a_backlog_that_only_the_leader_has_does_not_depose_it() {
    let (mut net, nodes @ [leader, follower, ..]) = group(50);
    let before = leadership(&net, leader).regency;
    let began = net.now;
    for number in 0..60 {
        give(&mut net, &[leader], number, LARGE);
    }
    let last = give(&mut net, &nodes, 60, LARGE);
    net.order_post(follower, "{}");
    ordered(&mut net, &[last]);
    assert!(net.now > began.after(PASSED_OVER_MS + 1_000), "the backlog is too short");
    assert_eq!(leadership(&net, leader).regency, before);
}

/// Gives a backlog of twenty blocks to the leader, and in the opposite order to the followers.
fn give_in_opposite_orders(net: &mut Net, [leader, followers @ ..]: [usize; 4]) -> TrxId {
    let posts = Vec::from_iter((0..60).map(|number| light_post(net, number, LARGE)));
    posts.iter().for_each(|post| net.gossip(followers[0], leader, post));
    for follower in followers {
        posts.iter().rev().for_each(|post| net.gossip(leader, follower, post));
    }
    posts.last().and_then(Trx::id).expect("an id")
}

#[test]
#[ignore = "slow"]
fn a_backlog_that_the_followers_have_in_another_order_deposes_no_leader() {
    let (mut net, nodes @ [leader, ..]) = group(10);
    let before = leadership(&net, leader).regency;
    let last = give_in_opposite_orders(&mut net, nodes);
    ordered(&mut net, &[last]);
    assert_eq!(leadership(&net, leader).regency, before);
}

#[test]
#[ignore = "slow"]
fn a_leader_cannot_hide_an_omission_behind_such_a_backlog() {
    let (mut net, nodes @ [leader, followers @ ..]) = group(10);
    let before = leadership(&net, leader).regency;
    let last = give_in_opposite_orders(&mut net, nodes);
    net.lost_trxs.extend(followers.map(|follower| (follower, leader)));
    net.post(followers[0], "{}");
    while leadership(&net, followers[0]).regency == before {
        assert!(!net.nodes[leader].has(&last), "the leader has outlasted the backlog");
        pass(&mut net, 20);
        net.post(leader, "{}");
    }
}

#[test]
fn the_regency_of_a_successor_that_is_down_never_opens() {
    let (mut net, [leader, ..]) = group(10);
    let before = leadership(&net, leader);
    let next = net.nodes[leader].chain().view().producers[(before.leader.get() + 1) % 4].member;
    let successor = net.nodes.iter().position(|node| node.key() == next).expect("a node");
    net.kill(successor);
    net.ask(leader, Command::Resign).expect("it leads");
    net.run_until("another regency is open", |net| {
        let led = leadership(net, leader);
        led.is_open && led.regency > before.regency
    });
    assert_eq!(leadership(&net, leader).regency, before.regency + 2);
}
