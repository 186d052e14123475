//! What a restarted member remembers.

use std::sync::Arc;

use quorate_consensus::core::{Core, Durable as _, Event, Record, Topic, Verified};
use quorate_consensus::modsmart::message::Body;
use quorate_consensus::modsmart::signatures::sign_stop;
use quorate_consensus::modsmart::{ModSmartMessage, Regency};
use quorate_crypto::threshold::NodeIndex;
use quorate_ledger::encoding::ids::Epoch;
use quorate_testbed::cluster::{START, key};
use rand::RngExt;

use super::net::Net;

/// All members crash after each single message of a run, once with each of their last decisions lost to the
/// replica. The auditor holds them to everything they have said.
#[test]
fn a_crash_of_all_members_at_any_point_loses_nothing() {
    for point in 0..60 {
        let mut net = Net::new(4, point);
        net.order(1, 1_000);
        net.submit(2);
        net.run_until(point, |_| false);
        for me in net.everybody() {
            net.crash(me, (point % 3) as usize);
        }
        for me in net.everybody() {
            net.start(me);
        }
        net.order(3, 20_000);
        assert!(net.evidence.is_empty());
    }
}

/// The same while the leader is being replaced.
#[test]
fn a_crash_during_a_synchronization_breaks_no_promise() {
    for point in 0..80 {
        let mut net = Net::new(4, point);
        net.order(1, 1_000);
        net.crash(NodeIndex(0), 0);
        net.submit(2);
        net.run_until(10_000, |net| net.count("SYN-1") > 0);
        net.run_until(2 * point, |_| false);
        for me in 1..4 {
            net.crash(NodeIndex(me), (point % 2) as usize);
            net.start(NodeIndex(me));
        }
        net.settle(60_000);
        assert!(net.evidence.is_empty());
    }
}

/// A crash while a step is being written leaves a prefix of its records, and nothing of the step has been said.
#[test]
#[ignore = "slow"]
fn a_torn_step_is_taken_up_again() {
    for seed in 0..60 {
        let mut net = Net::new(4, seed);
        for trx in 0..12 {
            net.submit(trx);
            let me = NodeIndex(net.network.rng.random_range(0..4));
            net.tear = Some((me, net.network.rng.random_range(0..4)));
            // The first leader is away now and then, so that regencies begin in between.
            if trx % 4 == 1 {
                net.network.cut.insert(NodeIndex(trx as u16 / 4));
            }
            let pause = net.network.rng.random_range(1..2_500);
            net.run_until(pause, |_| false);
            net.tear = None;
            net.network.cut.clear();
            if !net.is_up(me) {
                net.start(me);
            }
        }
        net.settle(200_000);
        assert!(net.evidence.is_empty());
    }
}

#[test]
fn the_regency_survives_a_restart_of_all_and_a_jump() {
    let mut net = Net::new(4, 2);
    net.crash(NodeIndex(0), 0);
    net.order(1, 10_000);
    net.start(NodeIndex(0));
    net.settle(10_000);
    net.order_each(2..12, 1_000);
    let changes = net.count("SYN-1");
    for me in net.everybody() {
        net.crash(me, 0);
        net.start(me);
    }
    net.order(12, 1_000);
    let leader = net.decided.values().next_back().and_then(|d| d.batches.keys().next().copied());
    assert_eq!(leader, Some(NodeIndex(1)), "the same leader goes on");
    assert_eq!(net.count("SYN-1"), changes);

    // A member that jumps forgets the notes of all epochs it has left, but not the regency.
    let far = Epoch(net.core(NodeIndex(2)).epoch().0 + 100);
    net.act(NodeIndex(2), Event::Advance(far));
    assert_eq!(net.core(NodeIndex(2)).epoch(), far);
    assert!(format!("{:?}", net.core(NodeIndex(2))).contains("regency: Regency(1)"));
    net.crash(NodeIndex(2), 0);
    net.start(NodeIndex(2));
    assert_eq!(net.core(NodeIndex(2)).epoch(), far, "it never goes back");
    assert!(format!("{:?}", net.core(NodeIndex(2))).contains("regency: Regency(1)"));
}

#[test]
fn decisions_that_the_replica_has_not_kept_are_handed_out_again() {
    let mut net = Net::new(4, 2);
    net.order_each(0..4, 1_000);
    let me = NodeIndex(3);
    let before = net.replicas[3].ledger.clone();
    assert!(before.len() >= 4);
    net.network.cut.insert(me);
    net.crash(me, 3);
    assert_eq!(net.replicas[3].ledger.len(), before.len() - 3);
    net.start(me);
    assert_eq!(net.replicas[3].ledger, before, "from its own notes");
    assert!(net.replicas[3].next_epoch() > START);
}

#[test]
fn notes_of_an_earlier_view_bind_nobody() {
    let mut net = Net::new(4, 2);
    net.order(1, 1_000);
    let me = NodeIndex(3);
    net.crash(me, 0);
    for (key, note) in net.members[3].disk.notes() {
        let mut other = note.to_vec();
        other[7] ^= 1;
        let note = Record::Note { topic: Topic::Vote, key, bytes: other.into() };
        let Ok(()) = net.members[3].disk.append(&[note]);
    }
    net.replicas[3].ledger.clear();
    net.start(me);
    assert_eq!(net.core(me).epoch(), START);
    assert!(net.members[3].disk.notes().is_empty(), "they are removed");
}

/// Member 0 has put the STOPs of three members together and crashed before it could say so; member 3 is down. The
/// other two have only each other's.
#[test]
fn a_regency_that_only_a_restarted_member_knows_begins_for_all() {
    let mut net = Net::new(4, 9);
    net.crash(NodeIndex(3), 0);
    net.network.cut.insert(NodeIndex(0));
    let (view, regency) = (Arc::clone(&net.view), Regency(1));
    for from in [1, 2].map(NodeIndex) {
        let signature = sign_stop(&key(from), &view, START, regency);
        let stop = ModSmartMessage { epoch: START, body: Body::Stop { regency, signature } };
        net.act(NodeIndex(0), Event::Receive(from, Verified::assume(stop)));
    }
    assert_eq!(net.core(NodeIndex(0)).leadership().map(|led| led.regency), Some(1));
    // No other member receives what member 0 says now.
    net.run_until(200, |_| false);
    net.crash(NodeIndex(0), 0);
    net.network.cut.clear();
    net.start(NodeIndex(0));
    net.order(1, 60_000);
}
