//! Crashes of any and of all members at any point: what was said stays said, and the epochs end as
//! they would have.

use quorate_consensus::core::{Core, Event, Verified};
use quorate_consensus::honeybadger::message::{EpochMessage, HoneyBadgerMessage};
use quorate_consensus::limits::REPEAT_INTERVAL_MS;
use quorate_crypto::threshold::NodeIndex;
use quorate_ledger::encoding::ids::Epoch;
use quorate_testbed::network::Flight;
use rand::RngExt;

use super::net::Net;

/// Crashes members at random points, tearing the records of their last step, and restarts them.
fn storm(net: &mut Net, crashes: usize, together: bool) {
    let n = net.members.len();
    for _ in 0..crashes {
        net.propose_all();
        net.deliver_fewer_than(60 * n);
        if net.network.chance(50) {
            let who = NodeIndex(net.network.rng.random_range(0..n) as u16);
            net.tear = Some((who, net.network.rng.random_range(0..5)));
            for _ in 0..10 * n {
                net.deliver();
            }
            net.tear = None;
        }
        let mut down: Vec<NodeIndex> = net.everybody();
        if !together {
            let keep = net.network.rng.random_range(0..n);
            down.retain(|member| member.get() != keep && member.get() % 2 == keep % 2);
        }
        for me in &down {
            net.crash(*me);
        }
        if net.network.chance(50) {
            net.network.flying.clear();
        }
        for me in net.everybody() {
            if !net.is_up(me) {
                net.start(me);
            }
        }
    }
}

#[test]
#[ignore = "slow"]
fn crashes_of_some_members() {
    for (n, seeds) in [(2, 60), (3, 40), (4, 200), (7, 30), (10, 4)] {
        for seed in 0..seeds {
            let mut net = Net::of(n, 4, seed);
            storm(&mut net, 6, false);
            net.run_and_check();
        }
    }
}

#[test]
#[ignore = "slow"]
fn crashes_of_all_members_at_once() {
    for (n, seeds) in [(1, 30), (2, 60), (3, 40), (4, 200), (7, 30), (10, 4)] {
        for seed in 0..seeds {
            let mut net = Net::of(n, 4, 1_000 + seed);
            storm(&mut net, 5, true);
            net.run_and_check();
        }
    }
}

/// A crash of all after every single delivery of an epoch.
#[test]
fn a_crash_of_all_after_every_message() {
    for n in [1, 2, 4] {
        let mut points = 0;
        for point in 0.. {
            let mut net = Net::of(n, 1, 77);
            net.network.duplication = 0;
            net.propose_all();
            for _ in 0..point {
                if !net.finished() {
                    net.deliver();
                }
            }
            let over = net.finished();
            net.crash_all();
            net.network.flying.clear();
            net.start_all();
            net.run_and_check();
            points = point;
            if over {
                break;
            }
        }
        assert!(points >= 10 * (n - 1), "{points} crash points of {n} members");
    }
}

/// A decision is the same whether or not its makers crashed on the way: one member decides, all
/// crash, and the others still reach it.
#[test]
fn what_one_member_decided_all_decide() {
    let mut early = 0;
    for seed in 0..150 {
        let mut net = Net::of(4, 1, seed);
        net.traitors.insert(
            NodeIndex(3),
            Box::new(|_, to, message, _| {
                // A traitor that helps one member only.
                if to == NodeIndex(0) { vec![message] } else { Vec::new() }
            }),
        );
        net.propose_all();
        while net.members[0].outputs.is_empty() && net.deliver() {}
        early += usize::from(net.members[1].outputs.is_empty());
        net.crash_all();
        net.network.flying.clear();
        net.silence(NodeIndex(3));
        net.start_all();
        net.run_and_check();
    }
    assert!(early > 50, "member 0 decided before the others in {early} runs");
}

/// The replica names the first epoch whose decision it did not keep. A member goes back to it, as
/// far as its notes reach, and never to an epoch whose notes are gone.
#[test]
fn a_restart_goes_back_no_further_than_the_notes() {
    let mut net = Net::of(4, 6, 9);
    net.run();
    net.crash_all();
    let voted = |key: &[u8]| Epoch(u64::from_be_bytes(*key.first_chunk().unwrap()));
    let votes = net.members[2].disk.notes();
    let last = votes.iter().map(|(key, _)| voted(key)).max().unwrap();
    let decisions = std::mem::take(&mut net.members[2].outputs);
    net.start(NodeIndex(2));
    let oldest = Epoch(last.0.saturating_sub(quorate_consensus::limits::PAST_EPOCHS));
    assert_eq!(net.core(NodeIndex(2)).epoch(), oldest.max(Epoch(10)));
    assert!(decisions.len() >= 6);
}

/// Votes of another view are nobody's: they neither bind nor stay.
#[test]
fn votes_of_an_earlier_view_are_removed() {
    let mut net = Net::of(4, 2, 4);
    net.run();
    let me = NodeIndex(1);
    net.crash(me);
    let view = quorate_ledger::encoding::ids::ViewNumber(4);
    net.view = std::sync::Arc::new(quorate_ledger::chain::view::View {
        number: view,
        ..(*net.view).clone()
    });
    assert!(!net.members[1].disk.notes().is_empty());
    net.members[me.get()].outputs.clear();
    net.start(me);
    assert_eq!(net.core(NodeIndex(1)).epoch(), Epoch(10));
    assert!(net.members[1].disk.notes().is_empty());
}

/// A member that went past an epoch, restarted and so lost the votes of others in it, asks a member
/// that is behind to say them again: the laggard's coin may depend on the answer.
#[test]
fn laggards_are_asked_back() {
    let mut net = Net::of(4, 1, 3);
    net.run();
    let (past, behind) = (NodeIndex(0), NodeIndex(1));
    net.crash(past);
    net.network.flying.clear();
    net.start(past);
    net.network.flying.clear();
    let ask = Event::Resend { to: behind, from: Epoch(10) };
    let asked_back = |net: &Net| {
        net.network.flying.iter().any(|Flight { from, to, message, .. }| {
            (*from, *to, &message.body) == (past, behind, &EpochMessage::Again)
        })
    };
    net.act(past, ask.clone());
    assert!(asked_back(&net));
    assert!(net.network.flying.len() > 20, "and it says all it said");
    net.network.flying.clear();
    let again = HoneyBadgerMessage { epoch: Epoch(10), body: EpochMessage::Again };
    for (wait, answered) in [(0, true), (REPEAT_INTERVAL_MS - 1, false), (1, true)] {
        net.network.flying.clear();
        net.network.now = net.network.now.after(wait);
        net.act(behind, Event::Receive(past, Verified::assume(again.clone())));
        assert_eq!(!net.network.flying.is_empty(), answered, "after {wait} ms");
        assert!(net.network.flying.iter().all(|Flight { to, .. }| *to == past));
    }
    for other in [2, 3] {
        net.act(NodeIndex(other), Event::Receive(past, Verified::assume(again.clone())));
    }
    while net.deliver() {}
    net.act(past, ask);
    assert!(!asked_back(&net), "nothing is outstanding any more");
}

/// A replica may keep decisions back (behind an uncertified block) and lose them in a crash. The
/// members go back to them and decide the same again, also if all crash.
#[test]
#[ignore = "slow"]
fn lost_decisions_are_made_again() {
    for (n, seeds) in [(1, 10), (2, 40), (4, 120), (7, 15)] {
        for seed in 0..seeds {
            let mut net = Net::of(n, 6, seed);
            net.epochs = 4;
            net.run();
            net.epochs = 6;
            net.propose_all();
            net.deliver_fewer_than(100 * n);
            let mut before = Vec::new();
            for me in net.everybody() {
                net.crash(me);
                let lost = net.network.rng.random_range(0..=2);
                let known = net.members[me.get()].outputs.len();
                before.push(net.members[me.get()].outputs.clone());
                net.members[me.get()].outputs.truncate(known - lost);
            }
            net.network.flying.clear();
            net.start_all();
            net.run_and_check();
            for (member, before) in net.members.iter().zip(before) {
                let common = before.len().min(member.outputs.len());
                assert_eq!(member.outputs[..common], before[..common], "n {n} seed {seed}");
            }
        }
    }
}
