//! Certificates of `n - f` votes.

use quorate_ledger::chain::certificate::Grounds;

use super::*;
use crate::api::Awaited;

/// Runs until the owner has voted for a block with a new post. The votes of `silent` reach nobody.
pub(super) fn without_vote_of(net: &mut Net, silent: usize) -> (TrxId, Arc<Block>) {
    net.lost_votes = (0..net.nodes.len()).map(|to| (silent, to)).collect();
    let post = net.post(0, "{}");
    net.run_until("the owner has voted", |net| net.nodes[0].pending().is_some());
    (post, net.nodes[0].pending().expect("it has voted"))
}

#[test]
#[ignore = "slow"]
fn a_certificate_has_all_votes_but_those_of_the_faulty() {
    let (poa, bft) = (Protocol::Poa, Protocol::Bft);
    for (protocol, n, needed) in [(poa, 1, 1), (poa, 2, 2), (bft, 3, 3), (poa, 4, 3), (bft, 5, 4)] {
        let mut net = Net::with_history(protocol, n + 1, n, n as u64);
        net.order_posts(n, 0..2);
        (0..=n).for_each(|index| net.restart(index));
        (needed..n).for_each(|index| net.kill(index));
        net.order_posts(n, 2..4);
        let follower = &net.nodes[n];
        let Certified { block, certificate, .. } =
            follower.ledger().block(follower.head()).expect("a head");
        assert_eq!(
            (block.header.format(), certificate.signatures.len()),
            (Format::WITH_HISTORY, needed)
        );
        assert_eq!(follower.proven_views().len(), 2);
    }
}

#[test]
fn one_of_two_producers_certifies_nothing_and_both_cannot_change_the_past() {
    let mut net = Net::with_history(Protocol::Bft, 3, 2, 6);
    let (view, head, post) =
        (Arc::clone(net.nodes[0].chain().view()), net.nodes[2].head(), net.stray_post(1));
    let by_both = |net: &Net, block: &Block| {
        Certificate::assemble(&net.votes_for(&[0, 1], &view, &block.header), 2, view.format)
            .expect("all")
    };
    let good = net.nodes[0].build(&post, |_| ());
    for grounds in [Grounds::Majority, Grounds::AllButFaulty] {
        let mut certificate = Certificate { grounds, ..by_both(&net, &good) };
        certificate.signatures.truncate(1);
        net.offer_block(2, &good, &certificate);
    }
    let edits: [fn(&mut block_maker::Lineage); 3] = [
        |lineage| lineage.history.0[0] ^= 1,
        |lineage| lineage.owners.0[0] ^= 1,
        |lineage| lineage.last_takeover = BlockId(1),
    ];
    for edit in edits {
        let bad = net.nodes[0].build(&post, edit);
        net.offer_block(2, &bad, &by_both(&net, &bad));
    }
    assert_eq!(net.nodes[2].head(), head);
    net.offer_block(2, &good, &by_both(&net, &good));
    assert_eq!(net.nodes[2].head(), head.next());
}

#[test]
fn a_missing_vote_is_named_and_comes_again_after_a_restart() {
    for protocol in Protocol::ELIGIBLE {
        let mut net = Net::with_history(protocol, 3, 3, 7);
        let (post, block) = without_vote_of(&mut net, 2);
        net.lost_votes.insert((1, 2));
        net.run_until("it has voted", |net| net.nodes[2].pending().is_some());
        net.kill(2);
        net.run_for(10_000);
        let waiting = net.nodes[0].driver().status().waiting_for.expect("it waits");
        let missing: Vec<_> = waiting.members.iter().map(|missing| missing.member).collect();
        assert_eq!(
            (waiting.what, waiting.needed, missing),
            (Awaited::Certificate, 3, vec![net.nodes[2].key()])
        );
        net.restart(0);
        net.lost_votes.clear();
        net.start(2);
        ordered(&mut net, &[post]);
        assert_eq!(net.nodes[2].ledger().block(block.header.id).expect("certified").block, *block);
        net.order_posts(2, 0..2);
    }
}

#[test]
fn a_producer_that_has_lost_its_notes_votes_for_the_block_that_waits_for_it() {
    for (protocol, n) in [(Protocol::Poa, 2), (Protocol::Bft, 3)] {
        let mut net = Net::with_history(protocol, n, n, 8);
        let before = net.nodes[1].journal.copy();
        let (post, _) = without_vote_of(&mut net, 1);
        net.kill(1);
        net.cut.insert(1);
        net.run_for(1_000);
        net.cut.clear();
        net.lost_votes.clear();
        let mut recovered = before.recover();
        recovered.amnesia = true;
        net.nodes[1].journal = before;
        net.try_start_with(1, recovered).expect("opens");
        ordered(&mut net, &[post]);
        assert!(net.nodes[1].trace.iter().any(|line| line.starts_with("BLK-6")));
        net.order_posts(1, 0..2);
    }
}

#[test]
fn a_producer_cannot_make_another_vote_for_a_block_of_an_epoch_that_is_not_over() {
    let mut net = Net::with_history(Protocol::Bft, 2, 2, 9);
    let (view, block) =
        (Arc::clone(net.nodes[0].chain().view()), net.nodes[0].build(&net.stray_post(1), |_| ()));
    let vote = net.votes_for(&[0], &view, &block.header).remove(0);
    let messages = [
        wire::CommitteeMessage::Vote(Box::new(vote)),
        wire::CommitteeMessage::Block(block.to_bytes().into()),
    ];
    let [vote, offer] = messages.each_ref().map(wire::encode_payload::<Message>);
    let key = net.nodes[0].view_key(view.number);
    net.deliver(
        0,
        1,
        wire::encode_committee(&view.group, view.number, NodeIndex(0), &key, &[&vote, &offer])
            .bytes(),
    );
    assert_eq!((net.nodes[1].pending(), net.nodes[1].head()), (None, net.nodes[0].head()));
}

pub(super) type Message = <crate::testing::Core as quorate_consensus::core::Core>::Message;

#[test]
fn small_committees_lose_nothing_to_restarts_and_lost_packets() {
    for (protocol, n) in [(Protocol::Poa, 3), (Protocol::Bft, 2)] {
        let mut net = Net::with_history(protocol, n, n, 10);
        net.loss = 10;
        let mut posts = Vec::new();
        for number in 0..12 {
            posts.extend(post_all(&mut net, number as usize % n, number..number + 1));
            let (pause, index) = (net.below(400), net.below(n as u64));
            net.run_for(pause);
            net.restart(index as usize);
        }
        ordered(&mut net, &posts);
    }
}
