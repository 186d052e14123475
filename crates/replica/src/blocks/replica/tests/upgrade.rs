//! The upgrade to format 5.

use quorate_crypto::hash::Digest;
use quorate_ledger::chain::group::Charter;

use super::late::{follows, with_states};
use super::*;
use crate::blocks::HistoryCheck;

/// A group whose first `n` of `size` nodes make blocks of this format.
fn old_group(format: u8, size: usize, n: usize, seed: u64) -> Net {
    let mut net = Net::with_format(Format::FIRST, size, seed).with_producers(1);
    net.format = Some(Format(format));
    (1..n).for_each(|index| _ = net.announce(index, AnnounceType::AsProducer));
    net.await_candidates(n);
    net.change_to((0..n).collect(), 1, (format == 3).then_some(Protocol::Bft));
    net.await_view("the committee is in force", |view| {
        view.number.0 == 1 && view.format.0 == format
    });
    net
}

fn ask_for_upgrade(net: &mut Net, producers: Vec<usize>) {
    net.format = Some(Format::WITH_HISTORY);
    net.change(producers, 1);
    (net.format, net.blanked) = (None, 0);
}

fn await_upgrade(net: &mut Net) {
    net.await_view("upgraded", |view| view.format == Format::WITH_HISTORY);
}

/// Checks that all nodes prove each earlier block as node 0 has committed it, and those up to `blanked` as zeros.
fn all_prove_the_past(net: &mut Net, blanked: u64) {
    net.order_posts(0, 80..81);
    net.run_until("all have the hashes", |net| {
        net.nodes.iter().all(|node| node.proven_leaf(0).is_some())
    });
    let (_, earlier) = net.nodes[0].committed.split_last().expect("a head");
    for (node, (hash, block)) in
        net.nodes.iter().flat_map(|node| earlier.iter().map(move |it| (node, it)))
    {
        let id = block.header.id.0;
        assert_eq!(
            node.proven_leaf(id),
            Some(if id <= blanked { Digest::default() } else { *hash }),
            "{id}"
        );
    }
}

#[test]
#[ignore = "slow"]
fn groups_of_all_formats_upgrade_under_load() {
    for format in 1..=4 {
        let mut net = old_group(format, 3, 2, 40 + u64::from(format));
        let mut posts = net.order_posts(2, 0..1);
        ask_for_upgrade(&mut net, vec![0, 1]);
        for number in 1..25 {
            posts.extend(post_all(&mut net, 2, number..number + 1));
            net.run_for(100);
        }
        await_upgrade(&mut net);
        net.restart(1);
        ordered(&mut net, &posts);
        net.join();
        all_prove_the_past(&mut net, 0);
        let (node, ledger) = (&net.nodes[3], net.nodes[3].ledger());
        let views = node.proven_views();
        assert_eq!(views.iter().map(|view| view.format.0).collect::<Vec<_>>(), [1, format, 5]);
        assert!(
            posts.iter().all(|id| ledger
                .receipt(*id)
                .expect("a receipt")
                .verify_among(&views)
                .is_ok())
        );
        assert_eq!(ledger.charter(), Ok(Charter::of_upgraded(&node.config.descriptor)));
    }
}

#[test]
fn an_ordinary_change_neither_raises_a_group_to_format_5_nor_lowers_it() {
    let mut net = Net::with_format(Format::FIRST, 3, 45).with_producers(2);
    assert_eq!(net.nodes[0].chain().view().format, Format::WITH_REFUSALS);
    assert!(net.nodes.iter().all(|node| node.chain().edge.is_none()));
    // The third node takes part in the next change before it has heard of the upgrade.
    let announced = net.announce(2, AnnounceType::AsProducer);
    ordered(&mut net, &[announced]);
    net.kill(2);
    ask_for_upgrade(&mut net, vec![0, 1]);
    await_upgrade(&mut net);
    net.try_start(2).expect("opens");
    net.change(vec![0, 1, 2], 1);
    net.await_view("changed", |view| {
        view.producers.len() == 3 && view.format == Format::WITH_HISTORY
    });
    all_prove_the_past(&mut net, 0);
}

#[test]
fn pruned_and_late_producers_fetch_the_old_hashes_and_followers_get_them_afterwards() {
    let mut net = with_states(old_group(4, 4, 2, 46));
    let late = net.join_late();
    follows(&mut net, late);
    let announced = net.announce(late, AnnounceType::AsProducer);
    ordered(&mut net, &[announced]);
    net.run_until("it has the ids", |net| net.nodes[late].driver().status().lacks_ids == 0);
    // Only node 3, which takes no part, still has the first blocks.
    (0..3).for_each(|index| net.prune(index));
    ask_for_upgrade(&mut net, vec![0, 1, late]);
    await_upgrade(&mut net);
    net.restart(0);
    all_prove_the_past(&mut net, 0);
}

#[test]
fn blocks_that_nobody_has_stop_the_upgrade_until_the_owner_blanks_them() {
    let mut net = with_states(old_group(4, 3, 2, 47));
    (0..3).for_each(|index| net.prune(index));
    let first = net.nodes[1].driver().status().first;
    ask_for_upgrade(&mut net, vec![0, 1]);
    let results = |net: &Net| net.nodes[0].ledger().proofs().expect("readable");
    net.run_for(10_000);
    assert!(net.nodes[1].driver().status().lacks_hashes > 0);
    assert_eq!((results(&net).len(), net.nodes[0].chain().view().format.0), (2, 4));
    net.blanked = first.0 - 1;
    ask_for_upgrade(&mut net, vec![0, 1]);
    await_upgrade(&mut net);
    all_prove_the_past(&mut net, first.0 - 1);
}

#[test]
fn the_owner_cannot_blank_the_block_of_the_upgrade_or_a_later_one() {
    let mut net = old_group(2, 2, 1, 48);
    net.blanked = 1_000;
    ask_for_upgrade(&mut net, vec![0]);
    await_upgrade(&mut net);
    let upgrade = net.nodes[0].head();
    net.order_posts(0, 0..1);
    all_prove_the_past(&mut net, upgrade.0 - 1);
    let (node, ledger) = (&net.nodes[1], net.nodes[1].ledger());
    let documents = Arc::unwrap_or_clone(ledger.genesis().expect("readable"));
    let mut check =
        HistoryCheck::<BlsGeneration>::new(&node.config.descriptor, documents).expect("true");
    let mut add = |block: &Block, certificate: &Certificate| {
        check.add(&[block.to_bytes().into(), certificate.to_bytes().into()]).map(drop)
    };
    for id in 1..=node.head().0 {
        let Certified { block, certificate, .. } = ledger.block(BlockId(id)).expect("certified");
        assert_eq!(add(&block, &certificate), Ok(()));
    }
    let bad = node.build(&net.stray_post(1), |lineage| lineage.history.0[0] ^= 1);
    let votes = net.votes_for(&[0], node.chain().view(), &bad.header);
    let certificate = Certificate::assemble(&votes, 1, Format::WITH_HISTORY).expect("all votes");
    assert!(add(&bad, &certificate).expect_err("an auditor refuses it").why.contains("history"));
}

#[test]
fn the_keys_of_the_old_committee_cannot_replace_a_pruned_block() {
    let mut net = with_states(old_group(4, 3, 2, 49));
    let view = Arc::clone(net.nodes[0].chain().view());
    let mut blocks: Vec<_> =
        net.nodes[0].committed.iter().map(|(_, block)| Block::clone(block)).collect();
    (0..2).for_each(|index| net.prune(index));
    net.kill(2);
    // The true blocks up to the view's first, which has another time, and from there on a chain that is certified anew.
    let (first, mut previous) = (view.parent.0.next(), view.parent.1);
    let forged = blocks.iter_mut().map(|block| {
        if block.header.id >= first {
            block.header = BlockHeader { previous, timestamp: 1, ..block.header.clone() };
            previous = block.hash();
        }
        let certificate =
            Certificate::assemble(&net.votes_for(&[0], &view, &block.header), 2, view.format);
        (block.to_bytes().into(), certificate.expect("one of two").to_bytes().into())
    });
    let packet = wire::encode_blocks(&view.group, &forged.collect::<Vec<_>>());
    ask_for_upgrade(&mut net, vec![0, 1]);
    net.run_for(1_000);
    net.deliver(0, 1, packet.bytes());
    net.run_for(1_000);
    assert!(net.nodes[1].trace.iter().any(|line| line.contains("to a different ledger")));
    assert!(net.nodes[1].chain().edge.is_none());
    net.start(2);
    await_upgrade(&mut net);
    all_prove_the_past(&mut net, 0);
}
