//! Nodes that begin with a state of the producers instead of all blocks.

use quorate_crypto::hash::Digest;
use quorate_crypto::view::ViewKey;
use quorate_ledger::checkpoint::{Checkpoint, Segments};
use quorate_ledger::ids::ViewNumber;
use quorate_ledger::proto::ActionType;

use super::*;
use crate::wire::Offer;

/// Four producers that store their state every four blocks, and have made some more blocks.
pub(super) fn group(seed: u64) -> Net {
    let mut net = Net::with_committee(4, 4, seed);
    for index in 0..4 {
        net.nodes[index].config.snapshot_blocks = 4;
        net.kill(index);
        net.start(index);
    }
    for number in 0..10 {
        let posts = post_all(&mut net, 1, number..number + 1);
        ordered(&mut net, &posts);
    }
    net
}

fn has(net: &Net, index: usize, id: BlockId) -> bool {
    net.nodes[index].ledger().block(id).is_ok()
}

/// Waits until the node has what the first one has.
pub(super) fn follows(net: &mut Net, late: usize) {
    net.run_until("it follows", |net| {
        let (first, status) = (net.nodes[0].driver().status(), net.nodes[late].driver().status());
        !status.syncing && status.head_hash == first.head_hash
    });
    let state = |index: usize| net.nodes[index].driver().replica().state().cloned();
    assert_eq!(state(late), state(0));
}

#[test]
fn a_late_node_takes_the_state_and_follows_from_there() {
    let mut net = group(61);
    let late = net.join_late();
    follows(&mut net, late);
    let first = net.nodes[late].driver().status().first;
    assert!(first > BlockId(4), "it begins with block {first}");
    assert!(has(&net, late, first) && !has(&net, late, BlockId(first.0 - 1)));
    let posts = post_all(&mut net, late, 100..103);
    ordered(&mut net, &posts);
    net.kill(late);
    let missed = post_all(&mut net, 2, 200..203);
    net.run_until("ordered", |net| missed.iter().all(|id| net.nodes[0].has(id)));
    net.start(late);
    follows(&mut net, late);
    assert_eq!(net.nodes[late].driver().status().first, first);
    let chain = net.nodes[late].ledger().view_chain().expect("readable");
    assert_eq!(chain.verify::<BlsGeneration>().expect("the chain holds").len(), 2);
}

/// It does not know which trxs are in the earlier blocks.
#[test]
fn a_late_node_cannot_become_a_producer() {
    let mut net = group(62);
    let late = net.join_late();
    follows(&mut net, late);
    let announce = Command::Announce {
        action: ActionType::Add,
        kind: AnnounceType::AsProducer,
        memo: String::new(),
    };
    let ticket = net.command(late, announce);
    let refused = net.nodes[late].replies[&ticket].clone().expect_err("it is refused");
    assert!(refused.to_string().contains("begins with block"), "{refused}");
}

#[test]
fn a_state_that_only_one_of_four_producers_names_is_not_taken() {
    let mut net = group(63);
    let late = net.join_late();
    let secret = net.nodes[3].journal.secret("view-1").expect("it is a producer");
    let key = ViewKey::from_seed(secret.first_chunk().expect("a seed"));
    let forged = Checkpoint {
        block: BlockId(1_000),
        hash: Digest([7; 32]),
        segments: Segments::of(b"another state"),
    };
    let offer = Offer {
        view: ViewNumber(1),
        sender: quorate_crypto::threshold::NodeIndex(3),
        checkpoints: vec![forged],
    };
    let group = net.nodes[0].config.descriptor.id;
    let packet = wire::encode_offer(&group, &offer, &key);
    for _ in 0..200 {
        net.deliver(3, late, packet.bytes());
        net.run_for(10);
    }
    follows(&mut net, late);
}

#[test]
fn a_late_node_begins_with_the_first_block_if_no_state_is_stored() {
    let mut net = Net::with_committee(4, 4, 64);
    let posts = post_all(&mut net, 1, 0..3);
    ordered(&mut net, &posts);
    let late = net.join_late();
    follows(&mut net, late);
    assert_eq!(net.nodes[late].driver().status().first, BlockId(1));
    assert!(has(&net, late, BlockId(1)));
}

#[test]
fn a_producer_removes_old_blocks_and_still_proves_views_and_refuses_old_trxs() {
    let mut net = group(65);
    let old = net.nodes[1].committed[0].1.trxs[0].clone();
    let refused = net.command(1, Command::Prune { up_to: BlockId(1) });
    assert!(net.nodes[1].replies[&refused].is_err(), "the archive lacks some of the blocks");
    assert!(has(&net, 1, BlockId(1)));
    let up_to = BlockId(u64::MAX);
    let ticket = net.command(1, Command::Prune { up_to });
    let Ok(Reply::Pruned { first }) = net.nodes[1].replies[&ticket] else { panic!("it prunes") };
    assert!(first > BlockId(4) && !has(&net, 1, BlockId(first.0 - 1)) && has(&net, 1, first));
    let again = net.command(1, Command::Prune { up_to });
    assert!(net.nodes[1].replies[&again].is_err(), "there is nothing more to remove");
    net.kill(1);
    net.start(1);
    assert_eq!(net.nodes[1].driver().status().first, first);
    let chain = net.nodes[1].ledger().view_chain().expect("readable");
    assert_eq!(chain.verify::<BlsGeneration>().expect("the chain holds").len(), 2);
    let head = net.nodes[0].driver().status().head;
    net.command(1, Command::SubmitSigned(Box::new(old)));
    net.run_for(5_000);
    assert_eq!(net.nodes[0].driver().status().head, head, "the trx is not ordered again");
    let posts = post_all(&mut net, 1, 300..302);
    net.run_until("ordered", |net| posts.iter().all(|id| net.nodes[0].has(id)));
    let late = net.join_late();
    follows(&mut net, late);
}
