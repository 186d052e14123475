//! The owner ends a view of format 5 that has lost one of its two or three producers.

use quorate_ledger::chain::certificate::{Takeover, Takeovers};
use quorate_ledger::proofs::link::KnownView;

use super::votes::without_vote_of;
use super::*;
use crate::blocks::HistoryCheck;

/// Lets the owner go on without node 1, and returns the blocks that it has taken over.
fn go_on_without_1(net: &mut Net, producers: Vec<usize>) -> Vec<Certified> {
    let before = net.nodes[0].head();
    net.change(producers, 1);
    net.await_view("the owner has ended the view", |view| view.number == ViewNumber(2));
    let blocks =
        (before.0 + 1..=net.nodes[0].head().0).map(|id| net.nodes[0].ledger().block(BlockId(id)));
    let mut blocks: Vec<_> = blocks.map(|block| block.expect("certified")).collect();
    blocks.retain(|block| block.view.number == ViewNumber(1));
    assert!(blocks.iter().all(|block| block.certificate.takeover().is_some()));
    net.order_posts(0, 90..91);
    blocks
}

fn last_takeover(block: &Block) -> BlockId {
    block.header.commitments().expect("format 5").last_takeover
}

/// Brings a node back, and checks its whole ledger as an auditor does.
pub(super) fn all_agree_again(net: &mut Net, index: usize) {
    net.cut_links.clear();
    net.lost_votes.clear();
    net.restart(index);
    net.order_posts(index, 91..92);
    net.restart_without_snapshot(index);
    net.order_posts(index, 92..93);
    let (node, ledger) = (&net.nodes[index], net.nodes[index].ledger());
    let documents = Arc::unwrap_or_clone(ledger.genesis().expect("readable"));
    let mut check =
        HistoryCheck::<BlsGeneration>::new(&node.config.descriptor, documents).expect("true");
    for id in 1..=node.head().0 {
        let Certified { block, certificate, .. } = ledger.block(BlockId(id)).expect("certified");
        check.add(&[block.to_bytes().into(), certificate.to_bytes().into()]).expect("it holds");
    }
}

#[test]
fn a_takeover_is_marked_and_passes_only_a_verifier_that_allows_it() {
    for (protocol, n, rest) in [(Protocol::Poa, 2, vec![0]), (Protocol::Bft, 3, vec![0, 2])] {
        let mut net = Net::with_history(protocol, 4, n, 20);
        if n == 3 {
            net.order_posts(0, 0..1);
        }
        net.kill(1);
        net.restart(0);
        let taken = go_on_without_1(&mut net, rest);
        let [Certified { block, view, .. }] = &taken[..] else { panic!("{} blocks", taken.len()) };
        let follower = &net.nodes[3];
        assert_eq!(last_takeover(block), block.header.id);
        assert_eq!(last_takeover(&follower.committed.last().expect("a head").1), block.header.id);
        let link = follower.ledger().summary_link(ViewNumber(2)).expect("a link");
        let before = KnownView::from(View::clone(view));
        let follow = |takeovers| link.follow::<BlsGeneration>(&before, None, takeovers);
        assert!(follow(Takeovers::Refused).is_err() && follow(Takeovers::Allowed).is_ok());
        all_agree_again(&mut net, 1);
    }
}

#[test]
fn the_block_that_the_silent_producer_may_have_certified_stays() {
    let mut net = Net::with_history(Protocol::Poa, 3, 2, 21);
    let (post, voted) = without_vote_of(&mut net, 1);
    net.run_until("it has all votes", |net| net.nodes[1].has(&post));
    net.kill(1);
    net.restart(0);
    let taken = go_on_without_1(&mut net, vec![0]);
    let [first, second] = &taken[..] else { panic!("{} blocks", taken.len()) };
    assert_eq!(first.block, *voted);
    assert_eq!(last_takeover(&second.block), second.block.header.id);
    all_agree_again(&mut net, 1);
}

#[test]
fn a_takeover_replaces_a_block_for_which_the_owner_has_not_voted() {
    let mut net = Net::with_history(Protocol::Poa, 2, 2, 22);
    let mut number = 0;
    // Which of the two decides an epoch first is a matter of delays.
    let post = loop {
        number += 1;
        assert!(number < 50, "the owner always decides first");
        let post = post_all(&mut net, 1, number..number + 1)[0];
        net.run_until("one has voted", |net| net.nodes.iter().any(|node| node.pending().is_some()));
        if net.nodes[0].pending().is_none() && !net.nodes[0].has(&post) {
            break post;
        }
        ordered(&mut net, &[post]);
    };
    net.cut_links.insert((1, 0));
    let replaced = net.nodes[1].pending().expect("it has voted");
    net.kill(1);
    let taken = go_on_without_1(&mut net, vec![0]);
    assert!(taken[0].block.header.id == replaced.header.id && taken[0].block != *replaced);
    all_agree_again(&mut net, 1);
    ordered(&mut net, &[post]);
}

#[test]
fn a_change_in_an_idle_group_whose_producers_run_is_no_takeover() {
    let mut net = Net::with_history(Protocol::Bft, 2, 2, 23);
    for (number, producers) in [(2, vec![1, 0]), (3, vec![0, 1]), (4, vec![0])] {
        net.run_for(120_000);
        net.change(producers, 1);
        net.await_view("changed", |view| view.number == ViewNumber(number));
        assert!(
            net.nodes[0].chain().certificate.as_ref().is_some_and(|it| it.takeover().is_none())
        );
    }
}

/// The owner's certificate for a block, on the head of node 0.
fn by_owner(net: &Net, block: &Block) -> Certificate {
    let (owner, chain) = (&net.nodes[0], net.nodes[0].chain());
    let votes = chain.certificate.as_ref().expect("a head").signatures.clone();
    let base = chain.header.clone().expect("a head");
    let takeover = Takeover::by_founder(&owner.config.member, base, votes, &block.hash());
    let votes = net.votes_for(&[0], chain.view(), &block.header);
    Certificate::taken_over(&votes, chain.view().producers.len(), takeover).expect("a vote")
}

#[test]
fn the_owner_slips_no_block_into_a_view_that_goes_on() {
    for n in [4, 2] {
        let mut net = Net::with_history(Protocol::Bft, n, n, 24);
        net.order_posts(0, 0..1);
        let (head, post) = (net.nodes[1].head(), net.stray_post(1));
        let marked = net.nodes[0].build(&post, |lineage| lineage.last_takeover = head.next());
        net.offer_block(1, &marked, &by_owner(&net, &marked));
        assert_eq!(net.nodes[1].head(), head, "a marked block must end the view");
        let plain = net.nodes[0].build(&post, |_| ());
        net.offer_block(1, &plain, &by_owner(&net, &plain));
        assert!(net.nodes[1].head() > head);
        (1..n).for_each(|index| net.restart(index));
        net.run_for(2_000);
        let later = net.post(1, "{}");
        net.run_for(20_000);
        assert!(!net.nodes[1].has(&later), "only a marked block can follow");
    }
}

#[test]
fn a_change_that_has_failed_for_the_dead_producer_does_not_hold_up_its_removal() {
    let mut net = Net::with_history(Protocol::Poa, 2, 2, 25);
    net.kill(1);
    net.change(vec![1, 0], 1);
    net.run_for(120_000);
    go_on_without_1(&mut net, vec![0]);
    assert_eq!(net.nodes[0].ledger().proofs().expect("readable").len(), 4);
}

/// Two producers certify so many posts, each in a block. Then node 1 dies, and damage takes these blocks from the owner.
fn owner_loses_blocks(protocol: Protocol, count: u32) -> (Net, Vec<TrxId>) {
    let mut net = Net::with_history(protocol, 2, 2, 26);
    let posts = (0..count).map(|number| net.order_posts(1, number..number + 1)[0]).collect();
    net.run_for(20_000);
    (0..2).for_each(|index| net.kill(index));
    for _ in 0..count {
        net.nodes[0].journal.drop_last_block();
        net.nodes[0].committed.pop();
    }
    net.start(0);
    net.restart(0);
    (net, posts)
}

#[test]
fn an_owner_that_has_lost_its_last_block_takes_that_very_block_over() {
    for protocol in Protocol::ELIGIBLE {
        let (mut net, posts) = owner_loses_blocks(protocol, 1);
        go_on_without_1(&mut net, vec![0]);
        assert!(net.nodes[0].has(&posts[0]), "{protocol:?}: a final post is gone");
        all_agree_again(&mut net, 1);
    }
}

#[test]
fn an_owner_that_has_lost_more_blocks_waits_for_them() {
    for protocol in Protocol::ELIGIBLE {
        let (mut net, posts) = owner_loses_blocks(protocol, 2);
        net.change(vec![0], 1);
        net.run_for(200_000);
        assert_eq!(net.nodes[0].chain().view().number, ViewNumber(1), "{protocol:?}: a fork");
        net.start(1);
        net.await_view("the change is final", |view| view.number == ViewNumber(2));
        ordered(&mut net, &posts);
    }
}
