//! In a group that makes no progress, nodes name the missing members. In one that makes progress,
//! they name none.

use quorate_consensus::core::{Core, Topic};
use quorate_ledger::chain::consensus_change::ChangeResult;
use quorate_ledger::encoding::proto::{
    AnnounceType, ChangeConsensusResult, ChangeConsensusResultBundle,
};

use crate::api::{Awaited, WaitingFor};
use crate::blocks::change::answers::{Answers, answers};
use crate::testing::{Net, member};

/// Longer than a group of the test network (interval 500 ms) can be idle, and longer than any pause
/// between statuses.
const LONG: u64 = 20_000;

fn waiting(net: &Net, node: usize) -> Option<WaitingFor> {
    net.nodes[node].driver().status().waiting_for
}

/// What a node reports that it waits for, and which nodes it names as missing.
fn named(net: &Net, node: usize) -> Option<(Awaited, Vec<usize>, Option<usize>, usize)> {
    let waiting = waiting(net, node)?;
    let node_of = |key| (0..net.nodes.len()).find(|index| member(*index as u64).public() == key);
    let named = waiting.members.iter().map(|missing| node_of(missing.member).expect("a node"));
    Some((waiting.what, named.collect(), waiting.there, waiting.needed))
}

/// Runs the network for a while, during which no running node may report a missing member.
fn calm(net: &mut Net, ms: u64) {
    let end = net.now.after(ms);
    net.run_until("the end", |net| {
        for index in (0..net.nodes.len()).filter(|index| net.nodes[*index].driver.is_some()) {
            assert_eq!(named(net, index), None, "node {index} at {:?}", net.now);
        }
        net.now >= end
    });
}

#[test]
fn one_of_two_producers_gone_is_named_until_it_is_back() {
    let mut net = Net::with_committee(2, 2, 41);
    calm(&mut net, 5_000);
    let last = net.now;
    net.kill(1);
    net.run_for(4_000);
    assert_eq!(named(&net, 0), None, "a restart is no alarm");
    net.run_for(LONG);
    assert_eq!(named(&net, 0), Some((Awaited::Epoch, vec![1], Some(1), 2)));
    let waits = waiting(&net, 0).expect("it waits");
    let silent = waits.members[0].since;
    assert!(waits.since.0.abs_diff(last.0) < 2_000, "it stopped when the other did");
    assert!(silent.0.abs_diff(last.0) < 2_000, "that was when it was heard last");
    net.start(1);
    net.run_until("it goes on", |net| waiting(net, 0).is_none());
    calm(&mut net, 5_000);
}

#[test]
#[ignore = "slow"]
fn a_producer_that_the_group_can_spare_is_named_as_unheard() {
    let mut net = Net::with_committee(4, 4, 47);
    let unheard = |net: &Net| net.nodes[0].driver().status().unheard;
    net.run_for(LONG);
    assert_eq!(unheard(&net), []);
    net.kill(1);
    net.run_for(LONG);
    assert_eq!((unheard(&net), waiting(&net, 0)), (vec![member(1).public()], None));
    net.start(1);
    net.run_until("it is heard again", |net| unheard(net).is_empty());
}

#[test]
#[ignore = "slow"]
fn two_of_four_producers_gone_are_named_by_the_others() {
    let mut net = Net::with_committee(4, 4, 42);
    net.kill(1);
    calm(&mut net, LONG);
    net.kill(3);
    net.run_for(LONG);
    for left in [0, 2] {
        assert_eq!(named(&net, left), Some((Awaited::Epoch, vec![1, 3], Some(2), 3)), "{left}");
    }
    net.start(1);
    net.run_until("it goes on", |net| [0, 1, 2].iter().all(|node| waiting(net, *node).is_none()));
}

/// A producer that may have sent more than its journal holds begins two epochs later. It is missing
/// in the epochs before.
#[test]
fn a_producer_that_begins_in_a_later_epoch_does_not_name_itself() {
    let mut net = Net::with_committee(4, 4, 49);
    net.kill(1);
    let mut recovered = net.nodes[1].journal.recover();
    recovered.notes.retain(|(topic, ..)| *topic == Topic::Group);
    recovered.amnesia = true;
    net.try_start_with(1, recovered).expect("opens");
    let begins = |net: &Net| net.nodes[1].driver().replica().core().map(Core::epoch);
    net.run_until("it speaks again", |net| begins(net).is_some());
    net.kill(2);
    net.kill(3);
    net.run_for(LONG);
    assert!(
        begins(&net) > Some(net.nodes[1].driver().status().epoch),
        "the group is not there yet"
    );
    assert_eq!(named(&net, 1), Some((Awaited::Epoch, vec![2, 3], Some(1), 3)));
}

#[test]
#[ignore = "slow"]
fn a_block_without_votes_names_those_who_have_not_voted() {
    let mut net = Net::with_committee(4, 4, 43);
    for n in 0.. {
        assert!(n < 50, "two producers are never behind the first");
        let post = net.post(0, &format!("{{\"n\":{n}}}"));
        let waits = |net: &Net, node: usize| {
            net.nodes[node].driver().replica().ordering.awaits_certificate()
        };
        let head = |net: &Net, node: usize| net.nodes[node].driver().status().head;
        // Node 0 has made the next block; nodes 2 and 3 have neither made it nor received its certificate.
        let lags = |net: &Net| {
            waits(net, 0) && [2, 3].iter().all(|n| !waits(net, *n) && head(net, *n) == head(net, 0))
        };
        net.run_until("a block", |net| lags(net) || net.everywhere(&post));
        if lags(&net) {
            break;
        }
    }
    net.kill(2);
    net.kill(3);
    net.run_for(LONG);
    assert_eq!(named(&net, 0), Some((Awaited::Certificate, vec![2, 3], Some(2), 3)));
}

#[test]
#[ignore = "slow"]
fn idle_groups_and_groups_that_work_name_nobody() {
    let mut net = Net::with_committee(5, 4, 44);
    calm(&mut net, 30_000);
    for n in 0..10 {
        net.post(4, &format!("{{\"n\":{n}}}"));
        calm(&mut net, 1_000);
    }
    // A single producer between its epochs.
    let mut net = Net::new(2, 45);
    calm(&mut net, 30_000);
}

#[test]
fn a_node_that_does_not_produce_says_that_its_posts_wait() {
    let mut net = Net::with_committee(3, 2, 46);
    net.kill(1);
    net.run_for(LONG);
    assert_eq!(named(&net, 2), None, "it has nothing to order");
    let post = net.post(2, "{}");
    net.run_for(4_000);
    assert_eq!(named(&net, 2), None, "it has just been given something");
    net.run_for(LONG);
    assert_eq!(named(&net, 2), Some((Awaited::Block, vec![], None, 2)));
    net.start(1);
    net.run_until("ordered", |net| net.everywhere(&post));
    net.run_for(100);
    assert_eq!(named(&net, 2), None);
}

#[test]
fn a_node_without_the_groups_documents_waits_to_join() {
    let mut net = Net::new(1, 47);
    net.run_for(1_000);
    net.cut.insert(0);
    let joiner = net.join();
    net.run_for(3_000);
    assert_eq!(named(&net, joiner), None);
    net.run_for(LONG);
    assert_eq!(named(&net, joiner), Some((Awaited::Join, vec![0], Some(0), 1)));
    net.cut.clear();
    net.run_until("joined", |net| waiting(net, joiner).is_none());
}

fn last_proof(net: &Net, node: usize) -> ChangeConsensusResultBundle {
    net.nodes[node].ledger().proofs().expect("ready").pop().expect("the genesis proof")
}

#[test]
fn a_change_names_who_does_not_answer_and_so_does_its_result() {
    let mut net = Net::new(4, 48);
    net.run_until("genesis everywhere", |net| {
        net.nodes.iter().all(|node| node.driver().status().ready)
    });
    for index in 1..3 {
        net.announce(index, AnnounceType::AsProducer);
    }
    net.run_until("announced", |net| {
        matches!(net.nodes[3].ledger().announced(AnnounceType::AsProducer), Ok(all) if all.len() == 3)
    });
    net.kill(2);
    net.change(vec![0, 1, 2], 1);
    net.run_for(10_000);
    for participant in [0, 1] {
        let found = named(&net, participant);
        assert_eq!(found, Some((Awaited::ConsensusChange, vec![2], Some(2), 3)), "{participant}");
    }
    assert_eq!(named(&net, 3), None, "who takes no part waits for nobody");
    let timeout = ChangeConsensusResult::from(ChangeResult::Timeout) as i32;
    net.run_until("the result", |net| last_proof(net, 3).result == timeout);
    let key = |index: u64| member(index).public().to_string();
    let expected = Answers { answered: vec![key(0), key(1)], missing: vec![key(2)] };
    for node in [0, 1, 3] {
        net.run_until("the result everywhere", |net| last_proof(net, node).result == timeout);
        assert_eq!(answers(&last_proof(&net, node)), Some(expected.clone()), "node {node}");
    }
    calm(&mut net, 5_000);
}
