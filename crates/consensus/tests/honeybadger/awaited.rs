//! The members that a member names as missing when an epoch does not end.

use std::collections::BTreeSet;

use quorate_consensus::core::Core;
use quorate_crypto::threshold::NodeIndex;

use super::net::Net;

/// Delivers and repeats messages until the running members can do no more without the others.
fn exhaust(net: &mut Net) {
    for _ in 0..4 {
        net.propose_all();
        while net.deliver() {}
        net.ask_again();
        while net.deliver() {}
    }
}

/// At any moment of an epoch, more members stop than the committee tolerates. The others must name only
/// stopped members, and more of them than may fail.
#[test]
fn only_members_that_have_stopped_are_awaited() {
    for (n, seeds) in [(2, 60), (3, 60), (4, 200), (7, 40)] {
        for seed in 0..seeds {
            let mut net = Net::of(n, 1_000, seed);
            net.propose_all();
            net.deliver_fewer_than(40 * n);
            let tolerated = net.committee.faulty();
            let down: BTreeSet<NodeIndex> =
                net.everybody().into_iter().rev().take(tolerated + 1).collect();
            down.iter().for_each(|member| net.crash(*member));
            exhaust(&mut net);
            for me in net.everybody().into_iter().filter(|me| !down.contains(me)) {
                let named = net.core(me).awaited();
                assert!(named.is_subset(&down), "n {n}, seed {seed}: {me} names {named:?}");
                assert!(named.len() > tolerated, "n {n}, seed {seed}: {me} names {named:?}");
            }
        }
    }
}

/// If a member has received all messages of the others but has not proposed itself, the epoch waits for it.
#[test]
fn a_member_that_does_not_propose_awaits_itself() {
    let mut net = Net::of(2, 1_000, 1);
    net.propose(NodeIndex(1));
    while net.deliver() {}
    assert_eq!(net.core(NodeIndex(0)).awaited(), [NodeIndex(0)].into());
    assert_eq!(net.core(NodeIndex(1)).awaited(), [NodeIndex(0)].into());
}
