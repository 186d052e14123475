//! Groups whose epoch interval is far too long.

use quorate_ledger::chain::view::Protocol;

use super::*;

/// The longest interval that a group can have, a week.
const WEEK_MS: u64 = 604_800_000;

/// Gives the group of the first `n` nodes another interval, and returns how long that took.
fn change_interval(net: &mut Net, n: usize, interval_ms: u64) -> u64 {
    let start = net.now;
    net.change_with((0..n).collect(), 1, None, interval_ms);
    net.await_view("the interval is changed", |view| view.interval_ms == interval_ms);
    net.now.0 - start.0
}

#[test]
#[ignore = "slow"]
fn a_change_corrects_an_interval_of_a_week_at_once() {
    for n in [1, 2, 4] {
        let mut net = Net::with_committee(n + 1, n, 70 + n as u64);
        change_interval(&mut net, n, WEEK_MS);
        // The first epoch of the new interval has begun long ago.
        net.run_for(100_000);
        let epoch = net.nodes[0].driver().status().epoch;
        net.run_for(100_000);
        assert_eq!(net.nodes[0].driver().status().epoch, epoch, "{n} producers: nothing is due");
        let took = change_interval(&mut net, n, 1_000);
        assert!(took < 10_000, "{n} producers needed {took} ms");
        net.order_post(n, "{\"n\":1}");
    }
}

#[test]
fn a_change_corrects_the_interval_though_a_producer_is_dead_or_messages_are_lost() {
    let mut net = Net::with_committee(4, 4, 75);
    change_interval(&mut net, 4, WEEK_MS);
    net.run_for(100_000);
    net.change_with((0..3).collect(), 1, None, 1_000);
    // The owner has the result of the change ready. The cut keeps its messages from the other producers.
    net.run_for(200);
    net.cut.extend([0, 1]);
    net.run_for(5_000);
    net.cut.clear();
    net.kill(3);
    net.await_view("the interval is changed", |view| view.interval_ms == 1_000);
}

#[test]
fn the_owner_removes_a_dead_producer_though_the_interval_is_a_week() {
    let mut net = Net::with_committee(2, 2, 76);
    change_interval(&mut net, 2, WEEK_MS);
    net.kill(1);
    let took = change_interval(&mut net, 1, 1_000);
    assert!(took < 120_000, "it took {took} ms");
    assert_eq!(net.nodes[0].driver().replica().view().map(|v| v.protocol), Some(Protocol::Poa));
}

#[test]
fn an_owner_that_restarts_still_removes_a_dead_producer() {
    for interval_ms in [1_000, WEEK_MS] {
        let mut net = Net::with_committee(2, 2, 77);
        change_interval(&mut net, 2, interval_ms);
        net.kill(1);
        net.restart(0);
        net.run_for(30_000);
        assert!(net.nodes[0].driver().status().silence.is_some(), "REC-1: it waits for an answer");
        change_interval(&mut net, 1, 2_000);
        let post = net.post(0, "{\"n\":1}");
        net.run_until("the owner orders alone", |net| net.nodes[0].has(&post));
    }
}
