//! Groups that a leader orders, and changes from one protocol to the other while clients post.

use quorate_ledger::chain::view::Protocol;

use super::*;

/// A group whose committee of `n` has a leader.
fn led(n: usize, seed: u64) -> Net {
    let mut net = Net::with_committee(n + 1, n, seed);
    change(&mut net, n, Protocol::Bft);
    net
}

/// Changes the protocol, and runs until all nodes are in the new view.
fn change(net: &mut Net, n: usize, protocol: Protocol) {
    net.change_to((0..n).collect(), 1, Some(protocol));
    net.await_view("the protocol is changed", |view| view.protocol == protocol);
}

/// A leader proposes the trxs that it has. So if a client posts faster than the network delivers,
/// its posts may be ordered differently.
fn sorted(mut posts: Vec<String>) -> Vec<String> {
    posts.sort();
    posts
}

fn leader(net: &Net, index: usize) -> (usize, u64) {
    let leadership = net.nodes[index].driver().status().leadership.expect("there is a leader");
    (leadership.leader.get(), leadership.regency)
}

#[test]
#[ignore = "slow"]
fn a_leader_orders_what_others_post_and_rests_while_nothing_waits() {
    for n in [1, 2, 3, 4, 7] {
        let mut net = led(n, 30 + n as u64);
        net.order_posts(n, 0..10);
        for node in &net.nodes {
            assert_eq!(sorted(node.posts()), texts(0..10), "each once");
        }
        let before = net.nodes[0].driver().status();
        net.run_for(60_000);
        let after = net.nodes[0].driver().status();
        assert_eq!((after.head, after.epoch), (before.head, before.epoch), "nothing to order");
        assert_eq!(after.waiting_for, None, "an idle group waits for nobody");
        assert_eq!(leader(&net, 0), (0, 0), "and keeps its leader");
    }
}

#[test]
fn a_dead_leader_is_replaced_and_comes_back_as_a_follower() {
    let mut net = led(4, 41);
    net.kill(0);
    net.order_posts(4, 0..5);
    assert_eq!(leader(&net, 1), (1, 1));
    net.start(0);
    net.order_posts(0, 5..8);
    assert_eq!(leader(&net, 0), (1, 1));
    net.kill(1);
    net.order_posts(0, 8..10);
    assert_eq!(sorted(net.nodes[4].posts()), texts(0..10));
}

#[test]
fn a_whole_committee_that_restarts_goes_on() {
    let mut net = led(4, 42);
    let posts = post_all(&mut net, 1, 0..3);
    net.run_for(15);
    (0..5).for_each(|node| net.kill(node));
    (0..5).for_each(|node| net.start(node));
    ordered(&mut net, &posts);
    net.order_posts(2, 3..6);
}

/// Everything that was acknowledged before, during and after the changes is on the ledger once, and
/// its receipts verify.
#[test]
#[ignore = "slow"]
fn a_group_under_load_changes_its_protocol_and_back() {
    let mut net = Net::with_committee(5, 4, 43);
    let mut posts = Vec::new();
    let mut number = 0..;
    for protocol in [Protocol::Bft, Protocol::Poa, Protocol::Bft] {
        net.change_to((0..4).collect(), 1, Some(protocol));
        let in_force = |net: &Net| {
            let view = net.nodes[4].driver().replica().view();
            view.is_some_and(|view| view.protocol == protocol)
        };
        let mut left = 20;
        while left > 0 {
            left -= u32::from(in_force(&net));
            let text = format!("{{\"n\":{}}}", number.next().expect("endless"));
            posts.push(net.post(posts.len() % 5, &text));
            net.run_for(50);
        }
    }
    ordered(&mut net, &posts);
    let times = net.nodes[4].committed.iter().map(|(_, block)| block.header.timestamp);
    let times: Vec<i64> = times.collect();
    let longest = times.windows(2).map(|pair| pair[1] - pair[0]).max().expect("there are blocks");
    assert!(longest < 2_000_000_000, "clients waited for {longest} ns");
    for node in &net.nodes {
        let views = node.proven_views();
        let protocols: Vec<_> = views.iter().map(|view| view.protocol.name()).collect();
        assert_eq!(protocols, ["poa", "poa", "bft", "poa", "bft"]);
        assert_eq!(node.posts().len(), posts.len());
        for trx in posts.iter().step_by(7) {
            let receipt = node.ledger().receipt(*trx).expect("readable");
            assert_eq!(receipt.verify_among(&views), Ok(()));
        }
    }
}

#[test]
fn a_leader_with_a_fast_clock_is_replaced() {
    let mut net = led(4, 44);
    net.nodes[0].ahead_ms = 3_600_000;
    let posts = post_all(&mut net, 4, 0..3);
    net.run_until("ordered", |net| posts.iter().all(|id| net.everywhere(id)));
    assert_eq!(leader(&net, 2), (1, 1));
    let time = net.nodes[2].driver().status().last_update;
    assert!(time < (net.now.0 as i64 + 10_000) * 1_000_000, "blocks keep the time of the others");
}

#[test]
fn an_idle_group_with_a_leader_names_the_producers_that_its_quorum_lacks() {
    let mut net = super::committee::led(4, 4, 70);
    let waiting = |net: &Net| net.nodes[0].driver().status().waiting_for;
    net.kill(3);
    for _ in 0..60 {
        net.run_for(1_000);
        assert_eq!(waiting(&net), None, "three of four are enough");
    }
    net.kill(2);
    net.run_for(23_000);
    let found = waiting(&net).expect("it cannot order");
    assert_eq!((found.there, found.needed), (Some(2), 3));
    assert!(found.members.iter().map(|m| m.member).eq([2, 3].map(|n| net.nodes[n].key())));
    net.post(0, "{}");
    assert!(waiting(&net).is_some(), "a post is no progress");
    net.start(2);
    net.run_until("it works", |net| waiting(net).is_none());
}
