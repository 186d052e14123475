//! Nodes that start again, with or without what they had stored.

use super::*;

#[test]
fn a_sole_producer_makes_a_lost_block_again_after_epochs_that_it_has_forgotten() {
    let mut net = Net::new(1, 1);
    let first = net.post(0, "{\"n\":1}");
    net.run_until("ordered", |net| net.everywhere(&first));
    net.run_for(8_000);
    let second = net.post(0, "{\"n\":2}");
    net.run_until("ordered", |net| net.everywhere(&second));
    let hash = net.nodes[0].driver().status().head_hash;
    net.kill(0);
    net.nodes[0].journal.drop_last_block();
    net.nodes[0].committed.pop();
    net.start(0);
    net.run_until("made again", |net| net.nodes[0].driver().status().head_hash == hash);
    let third = net.post(0, "{\"n\":3}");
    net.run_until("ordered", |net| net.everywhere(&third));
}

#[test]
fn restart_of_all_loses_nothing_that_was_accepted() {
    let mut net = Net::with_committee(4, 4, 6);
    net.order_posts(1, 0..3);
    let accepted = post_all(&mut net, 2, 3..6);
    (0..4).for_each(|index| net.kill(index));
    (0..4).for_each(|index| net.start(index));
    ordered(&mut net, &accepted);
    for node in &net.nodes {
        assert_eq!(node.posts(), texts(0..6), "each once");
        assert_eq!(node.journal.notes(Topic::Pool), 0);
    }
}

#[test]
#[ignore = "slow"]
fn restarts_in_the_middle_of_everything() {
    for seed in 0..6 {
        let mut net = Net::with_committee(4, 4, 100 + seed);
        let mut posts = Vec::new();
        for round in 0..8_u32 {
            let index = (round as usize + seed as usize) % 4;
            posts.push(net.post(index, &format!("{{\"n\":{round}}}")));
            net.run_for(37 + 91 * u64::from(round) + seed);
            net.kill(index);
            net.run_for(11 * seed);
            net.start(index);
        }
        ordered(&mut net, &posts);
        let mut all = net.nodes[0].posts();
        all.sort();
        assert_eq!(all, texts(0..8), "seed {seed}: each once");
    }
}

#[test]
fn an_uncertified_block_is_certified_after_a_restart() {
    let mut net = Net::with_committee(4, 4, 7);
    let posts = net.order_posts(0, 0..2);
    let head = net.nodes[1].driver().status().head;
    // This is the state after all nodes have crashed between the block and its certificate.
    for index in 0..4 {
        net.kill(index);
        net.nodes[index].journal.drop_last_certificate();
        net.nodes[index].committed.pop();
    }
    net.try_start(1).expect("opens with a block that waits");
    assert_eq!(net.nodes[1].driver().status().head.next(), head);
    assert_eq!(
        net.nodes[1].ledger().trx(posts[1]).map(|_| ()),
        Err(QueryError::NotFound("trx")),
        "not final yet"
    );
    for index in [0, 2, 3] {
        net.start(index);
    }
    ordered(&mut net, &posts);
    assert_eq!(net.nodes[3].driver().status().head, head, "the same block, not another one");
}

#[test]
fn a_producer_without_its_keys_follows() {
    let mut net = Net::with_committee(4, 4, 13);
    net.kill(3);
    net.nodes[3].journal.remove_secret("view-1");
    net.start(3);
    assert!(!net.nodes[3].driver().status().producing);
    net.order_posts(3, 0..3);
}

#[test]
fn a_wiped_producer_comes_back_as_a_follower() {
    let mut net = Net::with_committee(4, 4, 14);
    let posts = net.order_posts(0, 0..3);
    net.kill(2);
    net.nodes[2].journal = MemoryJournal::default();
    net.nodes[2].committed.clear();
    net.start(2);
    net.run_until("caught up", |net| net.everywhere(&posts[2]));
    assert!(!net.nodes[2].driver().status().producing);
    net.assert_agreement();
}

#[test]
fn a_producer_with_amnesia_waits_before_it_speaks() {
    let mut net = Net::with_committee(4, 4, 15);
    net.order_posts(0, 0..2);
    net.kill(1);
    let mut recovered = net.nodes[1].journal.recover();
    recovered.notes.retain(|(topic, ..)| *topic == Topic::Group);
    recovered.amnesia = true;
    let epoch = net.nodes[0].driver().status().epoch;
    net.try_start_with(1, recovered).expect("opens");
    assert!(net.nodes[1].driver().replica().core().is_none(), "silent at first");
    net.run_until("it takes part again", |net| net.nodes[1].driver().replica().core().is_some());
    let core = net.nodes[1].driver().replica().core().map(quorate_consensus::core::Core::epoch);
    assert!(core > Some(epoch.next()), "two epochs later");
    net.run_until("the others have come to its epoch", |net| {
        net.nodes[1].driver().status().epoch > epoch.next().next()
    });
    // Now the others need it for a quorum.
    net.kill(3);
    net.order_posts(0, 2..4);
}

/// With an old status the producer could begin in an epoch in which it has already voted.
#[test]
#[ignore = "slow"]
fn what_was_said_before_the_loss_does_not_end_an_amnesia() {
    let mut net = Net::after_old_statuses();
    assert!(net.nodes[1].driver().replica().core().is_none(), "still silent");
    net.run_until("answers end it", |net| net.nodes[1].driver().replica().core().is_some());
}

#[test]
#[ignore = "slow"]
fn an_unreadable_journal_delays_a_decision() {
    let mut net = Net::with_committee(4, 4, 16);
    let head = net.nodes[1].driver().status().head;
    net.nodes[1].journal.set_unreadable(true);
    let posts = post_all(&mut net, 0, 0..2);
    net.run_until("the others order", |net| net.nodes[0].has(&posts[1]));
    net.run_for(5_000);
    assert_eq!(net.nodes[1].driver().status().head, head);
    net.nodes[1].journal.set_unreadable(false);
    ordered(&mut net, &posts);
}
