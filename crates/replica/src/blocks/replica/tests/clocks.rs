//! Members whose clocks are wrong by up to a day.

use quorate_consensus::core::Time;
use quorate_ledger::encoding::proto::Trx;

use super::{ordered, post_all, texts};
use crate::blocks::api::{Command, CommandError};
use crate::testing::Net;

const HOUR: i64 = 3_600_000;
const DAY: i64 = 24 * HOUR;

/// Moves the network's time without running any node.
pub(super) fn skip(net: &mut Net, ms: i64) {
    net.now = Time(net.now.0.saturating_add_signed(ms));
}

/// Restarts a member on a machine whose clock is `ahead_ms` ahead.
pub(super) fn set_clock(net: &mut Net, index: usize, ahead_ms: i64) {
    net.kill(index);
    net.nodes[index].ahead_ms = ahead_ms;
    net.start(index);
}

fn sent(net: &Net, id: &quorate_ledger::encoding::ids::TrxId) -> Trx {
    net.nodes[0].ledger().trx(*id).expect("ordered").0
}

#[test]
#[ignore = "slow"]
fn members_whose_clocks_are_a_day_wrong_can_post() {
    for ahead in [-DAY, -45_000, 600_000, DAY] {
        let mut net = Net::with_committee(5, 4, 40);
        net.order_posts(0, 0..1);
        // After idle days, the time of the last block says nothing about the present time.
        skip(&mut net, 5 * DAY);
        set_clock(&mut net, 4, ahead);
        let start = net.now;
        net.order_posts(4, 1..4);
        assert!(net.now.0 < start.0 + 2_000, "at once, not when it is sent again ({ahead})");
        assert_eq!(net.nodes[1].posts(), texts(0..4));
    }
}

#[test]
fn a_producer_whose_clock_is_a_day_wrong_is_one_of_four() {
    for ahead in [-DAY, DAY] {
        let mut net = Net::with_committee(5, 4, 41);
        set_clock(&mut net, 1, ahead);
        net.order_posts(4, 0..3);
        // With node 3 down, the group has no quorum without node 1.
        net.kill(3);
        net.order_posts(1, 3..6);
        let time = net.nodes[0].committed.last().expect("a block").1.header.timestamp;
        let now = i64::try_from(net.now.0).expect("fits") * 1_000_000;
        assert!((now - time).abs() < 60_000_000_000, "the others say what time it is");
    }
}

#[test]
fn a_group_goes_on_after_its_producer_was_ahead_for_a_while() {
    for ahead in [600_000, 30 * DAY] {
        let mut net = Net::new(2, 42);
        set_clock(&mut net, 0, ahead);
        net.run_until("ready", |net| net.nodes.iter().all(|node| node.driver().status().ready));
        net.order_posts(0, 0..1);
        // The member restarts with the right time.
        set_clock(&mut net, 0, 0);
        let start = net.now;
        let posts = [post_all(&mut net, 0, 1..3), post_all(&mut net, 1, 3..5)].concat();
        ordered(&mut net, &posts);
        assert!(net.now.0 < start.0 + 5_000, "at once ({ahead})");
    }
}

#[test]
fn a_reply_is_never_older_than_what_it_replies_to() {
    let mut net = Net::with_committee(2, 1, 43);
    set_clock(&mut net, 1, -DAY);
    let question = net.order_posts(0, 0..1);
    let answer = net.order_posts(1, 1..2);
    assert!(sent(&net, &answer[0]).time_stamp >= sent(&net, &question[0]).time_stamp);
}

#[test]
fn a_trx_that_waits_for_days_is_signed_again() {
    for ahead in [-DAY, 0, DAY] {
        let mut net = Net::with_committee(3, 2, 44);
        set_clock(&mut net, 2, ahead);
        // One of the two producers is down.
        net.kill(1);
        let posts = post_all(&mut net, 2, 0..2);
        for _ in 0..8 {
            skip(&mut net, 20 * HOUR);
            net.run_for(40_000);
        }
        net.start(1);
        let start = net.now;
        ordered(&mut net, &posts);
        assert!(net.now.0 < start.0 + 10_000, "it has not expired meanwhile ({ahead})");
        assert_eq!(net.nodes[0].posts(), texts(0..2));
    }
}

#[test]
fn a_clients_trx_that_has_expired_is_refused_at_once() {
    let mut net = Net::new(1, 45);
    let now = i64::try_from(net.now.0).expect("fits") * 1_000_000;
    let id = quorate_ledger::encoding::ids::TrxId(uuid::Uuid::from_u128(
        0x8000_4000_8000_0000_0000_0098,
    ));
    let old = net.foreign_post(id, now - 60_000_000_000, now - 1);
    let refused = net.ask(0, Command::SubmitSigned(Box::new(old)));
    assert!(matches!(refused, Err(CommandError::Invalid(why)) if why.contains("expired")));
}
