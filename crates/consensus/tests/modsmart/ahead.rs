//! Epochs that run ahead of the ledger (AHD-1, AHD-2).

use quorate_consensus::core::{Core as _, Event, ProposalDemand};
use quorate_crypto::threshold::NodeIndex;
use quorate_testbed::cluster::START;

use super::net::{Net, trxs};

const LEADER: NodeIndex = NodeIndex(0);

/// A committee whose leader has accepted trx 1, and has proposed trx 2 for the next epoch. Trx 3 waits.
fn with_early_proposal(seed: u64) -> Net {
    let mut net = Net::new(4, seed);
    net.network.delay = 10..=10;
    net.submit(1);
    assert!(net.run_until(1_000, |net| net.core(LEADER).appetite() == ProposalDemand::Ahead));
    net.submit(2);
    net.submit(3);
    net.act(LEADER, Event::Propose(2_u32.to_be_bytes().into()));
    assert_eq!(net.core(LEADER).appetite(), ProposalDemand::Full);
    net
}

fn decided(net: &Net) -> Vec<Vec<u32>> {
    let batches = net.decided.values().flat_map(|decision| decision.batches.values());
    batches.map(|batch| trxs(batch).collect()).collect()
}

#[test]
fn a_leader_keeps_to_its_early_proposal_after_a_crash_at_any_point() {
    for point in 0..40 {
        let mut net = with_early_proposal(point);
        net.run_until(point, |_| false);
        net.crash(LEADER, 0);
        if point == 0 {
            net.network.flying.retain(|flight| flight.from != LEADER);
        }
        net.start(LEADER);
        net.settle(20_000);
        assert_eq!(decided(&net), [[1], [2], [3]], "after {point} ms");
        assert!(net.evidence.is_empty(), "after {point} ms");
    }
}

#[test]
fn no_epoch_is_decided_before_a_quorum_has_applied_the_one_before() {
    let mut net = with_early_proposal(1);
    for me in [NodeIndex(2), NodeIndex(3)] {
        net.replicas[me.get()].lags = true;
    }
    net.run_until(300, |_| false);
    assert_eq!(decided(&net), [[1]]);
    net.act(NodeIndex(2), Event::Applied(START.next()));
    net.run_until(300, |_| false);
    assert_eq!(decided(&net), [[1], [2]]);
}
