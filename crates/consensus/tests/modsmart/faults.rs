//! Losses, crashes, and traitors of all kinds.

use std::collections::BTreeSet;

use quorate_consensus::core::{Backlog, Core, Event};
use quorate_consensus::evidence::Fault;
use quorate_consensus::modsmart::message::{Body, Report, Value};
use quorate_consensus::modsmart::signatures::{sign_accept, sign_collect, sign_stop};
use quorate_consensus::modsmart::{ModSmartMessage, Regency};
use quorate_crypto::threshold::NodeIndex;
use quorate_testbed::cluster::{Mangle, START, key};
use rand::RngExt;

use super::net::{Net, view};

const PATIENCE_MS: u64 = 2_000_000;

/// Submits trxs while `blow` does something to the group, then heals it and waits for all of them.
fn survive(net: &mut Net, trxs: u32, mut blow: impl FnMut(&mut Net, u32)) {
    for trx in 0..trxs {
        blow(net, trx);
        net.submit(trx);
        let pause = net.network.rng.random_range(1..1_500);
        net.run_until(pause, |_| false);
    }
    net.network.loss = 0;
    net.network.delay = 1..=20;
    net.network.cut.clear();
    for me in net.everybody() {
        if !net.is_up(me) {
            net.start(me);
        }
    }
    net.settle(PATIENCE_MS);
    for (_, evidence) in &net.evidence {
        assert!(
            net.traitors.contains_key(&evidence.member),
            "accuses a correct member: {evidence:?}"
        );
    }
}

#[test]
#[ignore = "slow"]
fn everything_is_ordered_though_messages_get_lost() {
    for seed in 0..20 {
        let mut net = Net::new([4, 4, 5, 7][seed as usize % 4], seed);
        net.network.loss = 10 + seed;
        net.network.delay = 1..=200;
        survive(&mut net, 20, |_, _| {});
    }
}

#[test]
#[ignore = "slow"]
fn everything_is_ordered_though_members_crash_and_come_back() {
    for seed in 0..40 {
        let n = [4, 4, 3, 7][seed as usize % 4];
        let mut net = Net::new(n, seed);
        net.network.loss = 5;
        net.network.delay = 1..=100;
        survive(&mut net, 20, |net, _| {
            let me = NodeIndex(net.network.rng.random_range(0..n as u16));
            if net.is_up(me) {
                let lost = net.network.rng.random_range(0..3);
                net.crash(me, lost);
            } else {
                net.start(me);
            }
            if net.network.rng.random_range(0..6) == 0 {
                for me in net.everybody() {
                    net.crash(me, 1);
                    net.start(me);
                }
            }
        });
    }
}

#[test]
fn everything_is_ordered_though_members_are_cut_off() {
    for seed in 0..20 {
        let mut net = Net::new(4, seed);
        survive(&mut net, 20, |net, _| {
            net.network.cut.clear();
            for me in net.everybody() {
                if net.network.rng.random_range(0..3) == 0 {
                    net.network.cut.insert(me);
                }
            }
        });
    }
}

#[test]
fn the_next_leader_takes_over_from_a_silent_one() {
    for seed in 0..10 {
        let mut net = Net::new(4, seed);
        net.order(0, 5_000);
        net.crash(NodeIndex(0), 0);
        net.submit(1);
        let began = net.network.now;
        net.settle(10_000);
        assert!(net.network.now < began.after(3_000), "{} ms", net.network.now.0 - began.0);
        let last = net.decided.values().next_back().expect("decisions");
        assert!(last.batches.keys().eq([&NodeIndex(1)]), "the second leader's");
        net.order_each(2..10, 1_000);
    }
}

#[test]
fn f_silent_leaders_in_a_row_are_passed() {
    let mut net = Net::new(10, 5);
    for leader in 0..3 {
        net.crash(NodeIndex(leader), 0);
    }
    net.order(1, 60_000);
}

/// Member 1 has missed the proposal that binds it when it becomes the leader.
#[test]
fn a_new_leader_fetches_the_value_that_binds_it() {
    for seed in 0..10 {
        let (first, second) = (NodeIndex(0), NodeIndex(1));
        // With the second leader cut off, nothing is decided without an ACCEPT of the first.
        let mut net = betray(4, seed, first.0, || {
            Box::new(|_, _, message, _| match message.body {
                Body::Accept { .. } => Vec::new(),
                _ => vec![message],
            })
        });
        net.network.cut.insert(second);
        net.submit(1);
        net.run_until(400, |_| false);
        assert!(net.decided.is_empty());
        net.crash(first, 0);
        net.network.cut.clear();
        net.settle(20_000);
        let decision = &net.decided[&START];
        assert!(decision.batches.keys().eq([&first]), "the batch stays the first leader's");
        assert_eq!(net.count("SYN-7"), 1);
        assert!(net.count("FWD-1") > 0);
    }
}

/// Losses, crashes and cuts together lead through every rule that a correct group can come to.
#[test]
fn the_faults_of_these_tests_reach_every_rule() {
    const RULES: [&str; 13] = [
        "NRM-1", "NRM-3", "NRM-4", "NRM-5", "SYN-1", "SYN-2", "SYN-3", "SYN-4", "SYN-6", "SYN-7",
        "FWD-1", "RST-2", "RST-4",
    ];
    let mut followed = BTreeSet::new();
    for seed in 0..30 {
        let mut net = Net::new(4, seed);
        net.network.loss = 20;
        net.network.delay = 1..=300;
        survive(&mut net, 15, |net, _| {
            let me = NodeIndex(net.network.rng.random_range(0..4));
            match net.network.rng.random_range(0..4) {
                0 => net.network.cut.clear(),
                1 => {
                    net.network.cut.insert(me);
                }
                _ => {
                    net.crash(me, 1);
                    net.start(me);
                }
            }
        });
        followed.extend(net.trace.iter().map(|(_, _, trace)| trace.line));
    }
    let missed: Vec<_> = RULES.into_iter().filter(|rule| !followed.contains(rule)).collect();
    assert!(missed.is_empty(), "never followed: {missed:?}");
}

/// A traitor that does this to its messages.
fn betray(
    n: usize,
    seed: u64,
    traitor: u16,
    mangle: impl FnOnce() -> Mangle<ModSmartMessage>,
) -> Net {
    let mut net = Net::new(n, seed);
    net.traitors.insert(NodeIndex(traitor), mangle());
    net
}

/// Says one value to some members and another one to the rest, and votes for both.
fn equivocates(me: NodeIndex, n: usize) -> Mangle<ModSmartMessage> {
    let view = view(n);
    Box::new(move |_, to, message, _| {
        let odd = to.0 % 2 == 1;
        let ModSmartMessage { epoch, body } = message;
        let other =
            |value: &Value| Value::new(value.origin(), [&**value.batch(), &[9]].concat().into());
        let body = match body {
            Body::Propose { regency, value } if odd => {
                Body::Propose { regency, value: other(&value) }
            }
            Body::Accept { regency, hash, .. } if odd => {
                let signature = sign_accept(&key(me), &view, epoch, regency, hash);
                Body::Accept { regency, hash, signature }
            }
            body => body,
        };
        vec![ModSmartMessage { epoch, body }]
    })
}

#[test]
fn an_equivocating_leader_splits_nobody() {
    for seed in 0..20 {
        let n = [4, 7][seed as usize % 2];
        let mut net = betray(n, seed, 0, || equivocates(NodeIndex(0), n));
        survive(&mut net, 10, |_, _| {});
        assert!(net.count("SYN-6") > 0, "the leader is replaced");
    }
}

/// Votes for whatever anybody has proposed, for everybody else's value to each, in all regencies.
#[test]
fn a_member_that_votes_for_everything_splits_nobody() {
    for seed in 0..20 {
        let traitor = NodeIndex((seed % 4) as u16);
        let mut net = betray(4, seed, traitor.0, || {
            let view = view(4);
            let mut seen = Vec::new();
            Box::new(move |_, to, message, rng| {
                let epoch = message.epoch;
                if let Body::Write { hash, .. } | Body::Accept { hash, .. } = &message.body {
                    seen.push(*hash);
                }
                let mut said = Vec::new();
                if !seen.is_empty() {
                    let hash = seen[rng.random_range(0..seen.len())];
                    let regency = Regency(rng.random_range(0..4));
                    let signature = sign_accept(&key(traitor), &view, epoch, regency, hash);
                    said.push(Body::Write { regency, hash });
                    said.push(Body::Accept { regency, hash, signature });
                }
                if rng.random_range(0..8) == 0 {
                    let regency = Regency(rng.random_range(0..9));
                    let signature = sign_stop(&key(traitor), &view, epoch, regency);
                    said.push(Body::Stop { regency, signature });
                }
                let mut said: Vec<_> =
                    said.into_iter().map(|body| ModSmartMessage { epoch, body }).collect();
                if to.0 % 2 == 0 || rng.random_range(0..2) == 0 {
                    said.push(message);
                }
                said
            })
        });
        net.network.delay = 1..=150;
        survive(&mut net, 15, |_, _| {});
    }
}

/// Reports that it has voted for nothing, whatever it did; one in two is not even signed rightly.
#[test]
fn forged_reports_hide_no_decision() {
    let mut refused = 0;
    for seed in 0..20 {
        let mut net = betray(4, seed, 2, || {
            let view = view(4);
            Box::new(move |_, _, mut message, rng| {
                if let Body::StopData { collect, .. } = &mut message.body {
                    let (epoch, regency) = (collect.epoch, collect.regency);
                    let signer = NodeIndex(rng.random_range(2..4));
                    *collect = sign_collect(&key(signer), &view, epoch, regency, Report::default());
                }
                vec![message]
            })
        });
        net.network.delay = 1..=150;
        // The first leader comes and goes, so that there are reports.
        survive(&mut net, 15, |net, trx| {
            net.network.cut.clear();
            if trx % 3 != 0 {
                net.network.cut.insert(NodeIndex((trx % 2) as u16));
            }
        });
        refused += net.refused;
    }
    assert!(refused > 0, "forged signatures are refused");
}

/// The second leader takes all reports and never says SYNC, or says it to one member only.
#[test]
fn a_withheld_sync_leads_to_the_next_leader() {
    for seed in 0..10 {
        let one = seed % 2 == 1;
        let mut net = betray(4, seed, 1, || {
            Box::new(move |_, to, message, _| {
                let sync = matches!(message.body, Body::Sync { .. } | Body::Propose { .. });
                if sync && !(one && to == NodeIndex(2)) { Vec::new() } else { vec![message] }
            })
        });
        net.order(0, 5_000);
        // The first leader stops leading, but still votes.
        net.traitors.insert(
            NodeIndex(0),
            Box::new(|_, _, message, _| match message.body {
                Body::Propose { .. } => Vec::new(),
                _ => vec![message],
            }),
        );
        net.order(1, PATIENCE_MS);
        assert!(net.count("SYN-3") >= 6, "two regencies at three members");
    }
}

#[test]
fn a_leader_that_leaves_out_a_trx_is_replaced_once() {
    let mut net = Net::new(4, 3);
    net.order_each(0..10, 1_000);
    assert_eq!(net.count("SYN-1"), 0);
    for me in [1, 2, 3] {
        net.act(NodeIndex(me), Event::Backlog(Backlog::Overdue));
    }
    net.run_until(400, |_| false);
    let regencies = |net: &Net| net.count("SYN-6");
    assert_eq!(regencies(&net), 4, "regency 1 opens at all four");
    net.order_each(10..14, 1_000);
    assert_eq!(regencies(&net), 4);
}

#[test]
fn one_member_alone_cannot_replace_a_leader() {
    let mut net = Net::new(4, 3);
    net.order_each(0..10, 1_000);
    net.act(NodeIndex(2), Event::Backlog(Backlog::Overdue));
    net.order_each(10..20, 1_000);
    assert!(net.count("SYN-1") > 0);
    assert_eq!(net.count("SYN-3"), 0);
}

/// The faults that a follower reports of a leader that proposes two values, and writes only this one.
fn faults_of_two_proposals(written: u8) -> Vec<Fault> {
    let mut net = Net::new(4, 3);
    net.network.delay = 10..=10;
    let (leader, epoch) = (NodeIndex(0), net.core(NodeIndex(1)).epoch());
    net.traitors.insert(leader, Box::new(|_, _, message, _| vec![message]));
    let regency = Regency(0);
    for batch in [1, 2] {
        let value = Value::new(regency, vec![batch].into());
        let write = (batch == written).then(|| Body::Write { regency, hash: value.hash() });
        for body in write.into_iter().chain([Body::Propose { regency, value }]) {
            net.network.send(leader, NodeIndex(1), ModSmartMessage { epoch, body });
        }
        net.run_until(100, |_| false);
    }
    net.evidence.iter().map(|(_, evidence)| evidence.fault).collect()
}

#[test]
fn a_second_proposal_is_evidence() {
    assert_eq!(faults_of_two_proposals(1), [Fault::Equivocation]);
}

#[test]
fn a_leader_that_has_lost_its_early_proposal_is_not_accused() {
    assert!(faults_of_two_proposals(2).is_empty());
}
