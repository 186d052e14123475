//! What the status says during and after the removal of a partner.

use quorate_ledger::governance::Status;

use super::generations::closed;
use super::*;
use crate::blocks::admission::{Admission, Removal};
use crate::blocks::govern::Intent;

/// A closed group of `n` partners, of whom two approve an act.
fn partners(n: usize, seed: u64) -> Net {
    let mut net = closed(Protocol::Bft, n, n, seed);
    net.hand_over(0, &Vec::from_iter(0..n));
    net
}

fn remove(net: &mut Net, index: usize) -> owners::ProposalId {
    let id = net.propose(0, Intent::Remove(net.nodes[index].key()));
    net.approve(1, &id);
    id
}

fn removal(net: &Net, index: usize) -> Option<Removal> {
    net.nodes[index].driver().status().removal
}

#[test]
fn nobody_waits_after_a_takeover_and_two_producers_convince_the_third() {
    let mut net = partners(3, 90);
    net.kill(2);
    remove(&mut net, 2);
    net.await_producers(&[0, 1]);
    net.run_for(20_000);
    for node in &net.nodes[..2] {
        assert_eq!(node.driver().status().waiting_for, None);
        assert_eq!(node.driver().replica().changing.newest_nonce(), 0, "a change runs");
    }
    net.kill(1);
    net.start(2);
    net.run_for(20_000);
    assert_eq!(removal(&net, 2), Some(Removal::Claimed));
    net.start(1);
    net.run_until("both say so", |net| removal(net, 2) == Some(Removal::Complete));
}

#[test]
fn a_removed_partner_orders_until_the_next_committee_begins_also_if_it_misses_that() {
    for misses_the_end in [false, true] {
        let mut net = partners(4, 91);
        net.kill(3);
        let id = remove(&mut net, 2);
        net.await_proposal(&id, |record| record.status == Status::Done);
        net.run_for(30_000);
        net.order_posts(0, 0..1);
        assert_eq!(removal(&net, 2), Some(Removal::Pending));
        if misses_the_end {
            net.kill(2);
        }
        net.start(3);
        net.run_until("the next committee", |net| net.nodes[0].chain().view().producers.len() == 3);
        if misses_the_end {
            net.start(2);
        }
        net.run_until("it may leave", |net| removal(net, 2) == Some(Removal::Complete));
    }
}

#[test]
fn two_producers_show_a_member_that_another_history_has_removed_it() {
    let mut net = partners(3, 92);
    let group = net.nodes[0].config.descriptor.id;
    let head = net.nodes[1].driver().status().head;
    let claim = wire::encode_admission(&group, None, &Admission::Removed(head));
    for (producer, rival) in [(0, None), (2, Some(head))] {
        net.deliver(producer, 1, claim.bytes());
        assert_eq!(net.nodes[1].driver().status().rival_takeover, rival);
        assert_eq!(removal(&net, 1), None);
    }
}

#[test]
fn one_of_three_cannot_tell_another_one_that_it_may_leave() {
    let mut net = partners(3, 92);
    let group = net.nodes[0].config.descriptor.id;
    let lie = wire::encode_admission(&group, None, &Admission::Removed(BlockId(1_000)));
    net.deliver(0, 1, lie.bytes());
    assert_eq!(removal(&net, 1), Some(Removal::Claimed));
}
