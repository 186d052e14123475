//! Producers of an idle group that return to snapshots of their machines (AMN-3, AMN-4).

use quorate_ledger::encoding::ids::Epoch;

use super::*;
use crate::blocks::api::Silence;

impl Net {
    /// Four producers, and a snapshot of each that lacks the last block.
    fn with_snapshots(protocol: Protocol, seed: u64) -> (Self, Vec<MemoryJournal>) {
        let mut net = Self::with_history(protocol, 4, 4, seed);
        let snapshots = net.nodes.iter().map(|node| node.journal.copy()).collect();
        net.order_post(0, "{}");
        (net, snapshots)
    }

    fn silence_of(&self, index: usize) -> Option<Silence> {
        self.nodes[index].driver().status().silence
    }

    /// Starts a node from a snapshot, and runs until it names the epoch from which it will vote.
    fn return_to(&mut self, index: usize, snapshot: &MemoryJournal) {
        self.restore_from(index, snapshot.copy(), None);
        self.run_until("it sits out epochs", |net| {
            let silence = net.silence_of(index).expect("it never says that it can vote");
            matches!(silence, Silence::SitsOut(_))
        });
    }

    fn await_voter(&mut self, index: usize) {
        self.run_until("it votes again", |net| net.silence_of(index).is_none());
    }
}

#[test]
fn all_producers_return_one_after_the_other_beginning_with_the_leader() {
    let (mut net, snapshots) = Net::with_snapshots(Protocol::Bft, 1);
    let head = net.nodes[0].head();
    for (index, snapshot) in snapshots.iter().enumerate() {
        net.return_to(index, snapshot);
        net.await_voter(index);
    }
    net.assert_view_stays(1);
    assert!(net.nodes[0].head().0 <= head.0 + 4 * 3, "a return costs three blocks");
    net.kill(1);
    net.order_post(0, "{}");
}

#[test]
fn a_group_that_rests_passes_the_epochs_without_a_block() {
    let (mut net, snapshots) = Net::with_snapshots(Protocol::Poa, 2);
    // The test network needs a timer, and producers that rest have none.
    net.join();
    let head = net.nodes[0].head();
    for index in [1, 2] {
        net.rest(4);
        net.return_to(index, &snapshots[index]);
        net.await_voter(index);
    }
    assert_eq!(net.nodes[0].head(), head);
    net.kill(3);
    net.order_post(0, "{}");
}

#[test]
fn a_producer_names_its_first_epoch_until_the_others_reach_it_also_after_a_restart() {
    let (mut net, snapshots) = Net::with_snapshots(Protocol::Bft, 3);
    let first = Epoch(net.nodes[0].driver().status().epoch.0 + 2);
    net.return_to(1, &snapshots[1]);
    net.kill(3);
    net.restart(1);
    net.run_for(20_000);
    assert_eq!(net.silence_of(1), Some(Silence::SitsOut(first)));
    assert_eq!(net.nodes[1].driver().status().pool, 1, "one marker waits");
    net.start(3);
    net.await_voter(1);
    net.kill(2);
    net.order_post(0, "{}");
}

#[test]
fn a_producer_is_not_counted_before_it_has_the_blocks_that_alone_show_its_loss() {
    let (mut net, snapshots) = Net::with_snapshots(Protocol::Bft, 4);
    // Without node 3 the certificate needs the signature of node 1.
    net.kill(3);
    net.order_post(0, "{}");
    net.kill(1);
    net.start(3);
    net.restart(0);
    net.restart(2);
    net.run_for(5_000);
    net.return_to(1, &snapshots[1]);
    assert!(net.nodes[1].trace.iter().any(|line| line.contains("it signed block")));
    net.await_voter(1);
    net.kill(2);
    net.order_post(0, "{}");
}
