//! Leaders that resign or are dismissed (DIS-1 to DIS-4).

use quorate_consensus::core::{Core as _, Event};
use quorate_consensus::modsmart::pacemaker::MIN_TIMEOUT_MS;
use quorate_crypto::threshold::NodeIndex;

use super::net::Net;

const LEADER: NodeIndex = NodeIndex(0);

/// A committee that has decided an epoch, with message delays of 10 ms.
fn working(n: usize) -> Net {
    let mut net = Net::new(n, 1);
    net.network.delay = 10..=10;
    net.order(0, 1_000);
    net
}

/// The regency and the back-off of a member.
fn standing(net: &Net, member: u16) -> (u64, u32) {
    let led = net.core(NodeIndex(member)).leadership().expect("a leader");
    (led.regency, led.backoff)
}

#[test]
fn a_leader_that_resigns_at_any_point_of_an_epoch_is_replaced_without_a_timeout() {
    for n in [2, 3, 4, 7] {
        for point in [0, 10, 20, 30] {
            let mut net = working(n);
            net.submit(1);
            net.run_until(point, |_| false);
            net.act(LEADER, Event::Dismiss);
            net.order(2, MIN_TIMEOUT_MS / 4);
            assert_eq!(standing(&net, 1), (1, 0), "{n} members, after {point} ms");
        }
    }
}

#[test]
fn resignations_in_an_idle_group_follow_the_turn_and_double_no_timeout() {
    let mut net = working(4);
    for regency in 0..9 {
        net.act(NodeIndex(regency % 4), Event::Dismiss);
        net.run_until(100, |_| false);
        assert_eq!(standing(&net, 2), (u64::from(regency) + 1, 0));
    }
}

#[test]
fn the_timer_replaces_a_successor_that_is_down() {
    let mut net = working(4);
    net.crash(NodeIndex(1), 0);
    net.act(LEADER, Event::Dismiss);
    net.order(1, 2 * MIN_TIMEOUT_MS);
    assert_eq!(standing(&net, 2).0, 2);
}

#[test]
fn a_sole_member_goes_on_leading() {
    let mut net = working(1);
    net.act(LEADER, Event::Dismiss);
    net.order(1, 100);
    assert_eq!(standing(&net, 0), (0, 0));
}

#[test]
fn two_followers_of_four_dismiss_a_leader_and_one_does_not() {
    let mut net = working(4);
    for (follower, regency) in [(2, 0), (3, 1)] {
        net.act(NodeIndex(follower), Event::Dismiss);
        net.run_until(100, |_| false);
        assert_eq!(standing(&net, 2), (regency, 0));
    }
}

/// Only the leader has the trx, so no other timer runs.
#[test]
fn the_stop_of_a_leader_that_waits_for_votes_is_no_resignation() {
    let mut net = working(4);
    let applied = net.replicas[0].ledger.keys().copied().next().expect("an epoch");
    for follower in 1..4 {
        net.act(NodeIndex(follower), Event::Applied(applied));
    }
    net.replicas[0].pool.insert(1);
    net.run_until(3_000, |_| false);
    assert!(net.count("SYN-1") > 0);
    assert_eq!(standing(&net, 1), (0, 0));
}
