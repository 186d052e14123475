//! The normal phase.

use quorate_consensus::core::{Core, Event, ProposalDemand};
use quorate_consensus::footprint::Footprint;
use quorate_consensus::modsmart::pacemaker::MAX_TIMEOUT_MS;
use quorate_crypto::threshold::NodeIndex;
use quorate_ledger::encoding::ids::Epoch;
use quorate_testbed::cluster::START;

use super::net::{Net, trxs};

#[test]
fn committees_of_all_sizes_order_everything_without_a_change() {
    for n in [1, 2, 3, 4, 5, 6, 7, 10] {
        let mut net = Net::new(n, n as u64);
        for trx in 0..30 {
            net.submit(trx);
            net.run_until(15, |_| false);
        }
        net.settle(10_000);
        let ordered: Vec<u32> =
            net.decided.values().flat_map(|d| d.batches.values()).flat_map(|b| trxs(b)).collect();
        assert_eq!(ordered.len(), 30, "each once");
        assert_eq!(net.count("SYN-1"), 0, "nobody complains in a group of {n}");
        for decision in net.decided.values() {
            assert!(decision.batches.values().all(|batch| net.proposed.contains(batch)));
            assert!(decision.batches.keys().eq([&NodeIndex(0)]), "the leader's");
        }
        assert!(net.evidence.is_empty());
    }
}

#[test]
fn an_idle_group_is_silent() {
    let mut net = Net::new(4, 1);
    net.order(1, 5_000);
    let before = (net.decided.len(), net.count("SYN-1"));
    net.run_until(10 * MAX_TIMEOUT_MS, |_| false);
    assert_eq!((net.decided.len(), net.count("SYN-1")), before);
}

#[test]
fn only_the_leader_is_asked_for_a_batch_and_only_once_an_epoch() {
    let mut net = Net::new(4, 1);
    let (leader, other) = (NodeIndex(0), NodeIndex(1));
    assert_eq!(net.core(leader).appetite(), ProposalDemand::Eager);
    assert_eq!(net.core(other).appetite(), ProposalDemand::Full);
    assert!(net.core(other).awaited().contains(&leader));
    net.act(other, Event::Propose(vec![1]));
    net.act(leader, Event::Propose(vec![2]));
    net.act(leader, Event::Propose(vec![3]));
    assert_eq!(net.core(leader).appetite(), ProposalDemand::Full);
    assert!(!net.core(leader).awaited().contains(&leader), "it waits for the others");
    net.run_until(1_000, |net| net.core(leader).epoch() > START);
    assert_eq!(net.decided[&START].batches[&leader], [2]);
    assert_eq!(net.core(leader).appetite(), ProposalDemand::Eager);
}

#[test]
fn a_member_may_stop_until_it_has_accepted() {
    let mut net = Net::new(2, 1);
    let (leader, other) = (NodeIndex(0), NodeIndex(1));
    net.act(leader, Event::Propose(vec![2]));
    assert!(net.core(leader).may_stop(), "it has written only");
    net.network.cut.insert(other);
    net.run_until(100, |_| false);
    assert!(net.core(leader).may_stop());
    net.network.cut.clear();
    net.act(leader, Event::Resend { to: other, from: START });
    net.run_until(100, |net| !net.core(other).may_stop() || net.core(other).epoch() > START);
    assert!(!net.core(other).may_stop() || net.core(other).epoch() > START);
}

#[test]
fn members_far_behind_enter_the_epoch_they_are_told() {
    let mut net = Net::new(4, 9);
    let late = NodeIndex(3);
    net.network.cut.insert(late);
    net.order_each(0..20, 5_000);
    assert_eq!(net.core(late).epoch(), START);
    net.network.cut.clear();
    net.run_until(5_000, |_| false);
    net.order_each(20..25, 5_000);
    assert!(net.core(late).epoch() > Epoch(START.0 + 20));
    let mut footprint = Footprint::new();
    net.core(late).footprint(&mut footprint);
    assert_eq!(footprint.overflow(), None);
}
