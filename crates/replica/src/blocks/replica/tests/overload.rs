//! Clients that send more than the group orders.

use std::collections::BTreeSet;

use quorate_ledger::chain::trx::TrxType;
use quorate_ledger::encoding::ids::TrxId;

use crate::blocks::api::{Command, CommandError, Input, Reply};
use crate::limits::MAX_LAG_GRACE_MS;
use crate::testing::Net;

/// The size of a post in bytes. A producer proposes 14 such posts at a time.
const POST: usize = 60_000;
/// How many such posts a `bft` group of two orders per second if a packet takes [`DELAY_MS`].
const CAPACITY: u64 = 14;
/// A block takes four such delays.
const DELAY_MS: u64 = 250;

/// Offers posts to the first node. Returns those that were accepted, and counts the refused ones.
fn offer(net: &mut Net, per_second: u64, seconds: u64) -> (Vec<TrxId>, usize) {
    let (mut accepted, mut refused, from) = (Vec::new(), 0, net.now);
    for n in 0..per_second * seconds {
        let at = from.after(n * 1_000 / per_second);
        net.run_for(at.0.saturating_sub(net.now.0));
        let payload = format!("{{\"n\":{n},\"fill\":\"{}\"}}", "x".repeat(POST));
        let command = Command::Submit { kind: TrxType::Post, payload: payload.into_bytes() };
        match net.ask(0, command) {
            Ok(Reply::Accepted { trx_id }) => accepted.push(trx_id),
            Err(CommandError::PoolFull { retry_ms }) => {
                assert!((1..=10_000).contains(&retry_ms), "{retry_ms}");
                refused += 1;
            }
            other => panic!("{other:?}"),
        }
    }
    (accepted, refused)
}

/// The trxs that are final at the first node.
fn ledger(net: &Net) -> BTreeSet<TrxId> {
    let blocks = net.nodes[0].committed.iter().map(|(_, block)| block);
    blocks.flat_map(|block| &block.trxs).filter_map(|trx| trx.id()).collect()
}

/// Runs until no node has a trx to be ordered. Returns how long it took.
fn drain(net: &mut Net) -> u64 {
    let from = net.now;
    net.run_until("ordered", |net| {
        net.nodes.iter().all(|node| node.driver().replica().outbox().next().is_none())
    });
    net.now.0 - from.0
}

#[test]
fn an_overloaded_group_orders_at_its_capacity_and_soon_all_it_accepted() {
    let mut net = super::committee::led(2, 2, 60);
    net.delay = DELAY_MS..=DELAY_MS;
    let seconds = 20;
    let (accepted, refused) = offer(&mut net, 3 * CAPACITY, seconds);
    let done = ledger(&net).len() as u64;
    let took = drain(&mut net);
    let all = ledger(&net);
    assert!(accepted.iter().all(|id| all.contains(id)), "nothing acknowledged is lost");
    let text = format!("{done} ordered, {} accepted, {refused} refused, {took} ms", accepted.len());
    assert!(done >= CAPACITY * seconds * 8 / 10, "{text}");
    assert!(refused > 0 && took < 5_000, "{text}");
    net.assert_agreement();
}

#[test]
fn a_group_without_a_quorum_accepts_posts_and_orders_them_later() {
    let mut net = Net::with_committee(2, 2, 61);
    net.kill(1);
    let (accepted, refused) = offer(&mut net, CAPACITY, 10);
    assert_eq!(refused, 0);
    net.start(1);
    drain(&mut net);
    let all = ledger(&net);
    assert!(accepted.iter().all(|id| all.contains(id)));
}

/// Orders a post while each packet takes 700 ms, of which the nodes report `lag_ms` as their own lag. Returns
/// how often members have asked for another leader or for repeated messages.
fn complaints_while_packets_are_slow(lag_ms: u64) -> usize {
    let mut net = super::committee::led(4, 4, 62);
    net.run_for(20_000);
    net.delay = 700..=700;
    for index in 0..4 {
        net.input(index, Input::Lag(lag_ms));
    }
    let posts: Vec<TrxId> = (0..4).map(|index| net.post(index, "{}")).collect();
    net.nodes.iter_mut().for_each(|node| node.trace.clear());
    net.run_until("ordered", |net| posts.iter().all(|id| net.everywhere(id)));
    net.assert_agreement();
    let lines = net.nodes.iter().flat_map(|node| &node.trace);
    lines.filter(|line| line.starts_with("SYN-1") || line.starts_with("STA-1")).count()
}

#[test]
fn busy_nodes_do_not_blame_the_leader_for_their_own_lag() {
    assert!(complaints_while_packets_are_slow(0) > 0);
    assert_eq!(complaints_while_packets_are_slow(700), 0);
}

#[test]
fn no_lag_keeps_a_dead_leader_for_long() {
    let mut net = super::committee::led(4, 4, 63);
    let leads = |index: &usize| {
        let driver = net.nodes[*index].driver();
        let seat = driver.replica().view().and_then(|view| view.index_of(&net.nodes[*index].key()));
        seat == driver.status().leadership.map(|led| led.leader)
    };
    let leader = (0..4).find(leads).expect("a member leads");
    net.kill(leader);
    for index in 0..4 {
        net.input(index, Input::Lag(u64::MAX));
    }
    let (from, post) = (net.now, net.post((leader + 1) % 4, "{}"));
    net.run_until("ordered", |net| net.everywhere(&post));
    assert!(net.now <= from.after(MAX_LAG_GRACE_MS + 2_000), "{} ms", net.now.0 - from.0);
}
