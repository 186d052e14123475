//! `poa` proposals that name their trxs.

use quorate_consensus::committee::Committee;
use quorate_consensus::core::{Core as _, ProposalDemand, Time};
use quorate_consensus::limits::{MAX_PROPOSAL, PAST_EPOCHS};
use quorate_ledger::encoding::ids::Epoch;

use super::*;
use crate::blocks::compact::CompactMessage;
use crate::blocks::names::{StoredTrxs, Tally, Wanted};
use crate::blocks::wire::{CommitteeMessage, Inbound, VerifyContext};
use crate::executor::CheckedTrx;
use crate::executor::proposal::Proposal;
use crate::incident::tests::{TestSink, identical};
use crate::limits::{NAMED_AGAIN_MS, RESEND_MS};
use crate::testing::env;

/// Size of a post that is named, and whose block is not gossiped to producers, in bytes.
const LARGE: usize = 100_000;

/// `n` producers and a user, after the epochs of the change.
fn group(n: usize, seed: u64) -> Net {
    let mut net = Net::with_history(Protocol::Poa, n + 1, n, seed);
    net.run_for(1_000);
    net
}

fn batch(net: &Net, index: usize, text: &str) -> CheckedTrx {
    let (author, rng) =
        (net.nodes[index].driver().replica().author(), &mut env(net.now.0, net.now).rng);
    let (now, posts) =
        (crate::blocks::parts::nanoseconds(net.now), vec![text.repeat(LARGE / 4); 4]);
    author.batches(rng, now, TrxType::Post, &posts, &[], None).expect("a batch").remove(0)
}

/// Lets only these producers have a batch, which no node repeats.
fn leak(net: &mut Net, to: &[usize]) -> TrxId {
    let trx = batch(net, 4, "x");
    let packet =
        wire::encode_checked(&net.nodes[0].config.descriptor.id, std::slice::from_ref(&trx));
    for producer in to {
        net.deliver(4, *producer, packet.bytes());
    }
    trx.id
}

fn said(net: &Net, index: usize, line: &str) -> usize {
    net.nodes[index].trace.iter().filter(|text| text.contains(line)).count()
}

fn stored(net: &Net, index: usize) -> usize {
    let notes = net.nodes[index].journal.recover().notes;
    notes
        .iter()
        .filter(|(topic, key, _)| *topic == Topic::Group && key.starts_with(b"named/"))
        .count()
}

#[test]
#[ignore = "slow"]
fn a_post_reaches_a_producer_once() {
    for n in [2, 4, 7] {
        let mut net = group(n, 1);
        let ids: Vec<TrxId> = (0..8).map(|_| net.post(n, &"x".repeat(LARGE))).collect();
        let bytes: usize = net.overhear(1, 1_500).iter().map(|(_, packet)| packet.len()).sum();
        assert!(ids.iter().all(|id| net.everywhere(id)));
        assert!(bytes < 8 * LARGE * 6 / 5, "{bytes} bytes with {n} producers");
        net.assert_agreement();
    }
}

#[test]
#[ignore = "slow"]
fn a_producer_fetches_what_the_others_have_named() {
    let mut net = group(4, 2);
    let sink = TestSink::of(&mut net, 3, 2);
    let id = leak(&mut net, &[0, 1, 2]);
    let (group, views) = (net.nodes[3].config.descriptor.id, net.nodes[3].views.clone());
    let context = VerifyContext { group, views, known: None };
    let is_answer = |(_, packet): &(usize, Arc<[u8]>)| {
        let Ok(Inbound::Committee(frame)) = wire::verify::<super::votes::Message>(packet, &context)
        else {
            return false;
        };
        let mut payloads = frame.get().payloads.iter();
        payloads.any(|it| matches!(it, CommitteeMessage::Compact(CompactMessage::Trxs(_))))
    };
    assert_eq!(net.overhear(3, 2_000).into_iter().filter(is_answer).count(), 1);
    assert!(net.everywhere(&id));
    net.assert_agreement();
    identical(&sink);
}

#[test]
fn a_trx_that_one_producer_has_is_ordered_whole() {
    let mut net = group(4, 3);
    let id = leak(&mut net, &[2]);
    net.run_for(RESEND_MS - 100);
    assert!(said(&net, 2, "NAM-1") > 0 && !net.nodes[2].has(&id));
    ordered(&mut net, &[id]);
    assert!(said(&net, 2, "NAM-6") > 0);
    assert_eq!(said(&net, 0, "NAM-4"), 0, "a name that does not count is not fetched");
}

#[test]
#[ignore = "slow"]
fn a_producer_proposes_no_more_trxs_whole_than_a_proposal_holds() {
    let mut net = group(4, 3);
    let leak = |net: &mut Net| {
        net.run_for(1);
        leak(net, &[2])
    };
    let ids = Vec::from_iter((0..MAX_PROPOSAL / LARGE + 2).map(|_| leak(&mut net)));
    ordered(&mut net, &ids);
}

#[test]
#[ignore = "slow"]
fn a_decided_name_outlasts_a_crash_of_all_and_the_loss_of_one_holder() {
    for seed in 4..8 {
        let mut net = group(4, seed);
        let id = leak(&mut net, &[0, 1]);
        net.run_until("a decision waits", |net| {
            let mut replicas = net.nodes[..4].iter().map(|node| node.driver().replica());
            replicas.any(|replica| replica.ordering.lacks_named(&replica.local))
        });
        (0..4).for_each(|index| net.kill(index));
        (1..4).for_each(|index| net.start(index));
        ordered(&mut net, &[id]);
        net.assert_agreement();
    }
}

#[test]
#[ignore = "slow"]
fn named_trxs_leave_the_journal_with_their_instances() {
    let mut net = group(4, 9);
    for _ in 0..8 {
        let id = net.post(4, &"x".repeat(LARGE));
        ordered(&mut net, &[id]);
        assert!(stored(&net, 0) <= PAST_EPOCHS as usize + 2);
    }
    assert!(stored(&net, 0) > 0);
    net.run_for(5_000);
    assert_eq!(stored(&net, 0), 0);
}

#[test]
fn a_batch_that_only_its_producer_has_named_does_not_wait_for_the_interval() {
    let mut net = group(4, 10);
    net.change_with((0..4).collect(), 1, None, 60_000);
    net.await_view("slow", |view| view.number == ViewNumber(2));
    net.run_for(1_000);
    let trx = batch(&net, 4, "x");
    let packet =
        wire::encode_checked(&net.nodes[0].config.descriptor.id, std::slice::from_ref(&trx));
    let before = said(&net, 0, "NAM-1");
    net.deliver(4, 0, packet.bytes());
    net.run_until("it is named", |net| said(net, 0, "NAM-1") > before);
    let named_at = net.now;
    net.run_until("all have proposed", |net| {
        let proposed = |node: &crate::testing::Node| {
            node.driver().replica().core().expect("a producer").appetite() == ProposalDemand::Full
        };
        net.nodes[..4].iter().all(proposed)
    });
    (1..4).for_each(|index| net.deliver(4, index, packet.bytes()));
    ordered(&mut net, &[trx.id]);
    assert!(net.now < named_at.after(10_000));
}

#[test]
fn a_name_counts_once_for_each_proposal() {
    let trx = batch(&group(4, 11), 4, "x");
    let naming = |times: usize| {
        let proposal = Proposal::<&[u8]> { time_ns: 1, trxs: Vec::new() };
        [proposal.encode_naming(&vec![(trx.id, trx.leaf); times]), vec![0; 32]].concat()
    };
    for (n, proposers, counts) in [(4, 1, 0), (4, 2, 1), (3, 2, 0), (7, 2, 0), (7, 3, 1)] {
        let batches = (0..proposers).map(|index| (NodeIndex(index), naming(5))).collect();
        let tally = Tally::of(&Decision { epoch: Epoch(0), batches });
        assert_eq!(tally.counted(Committee::new(n)).count(), counts, "{proposers} of {n}");
    }
}

#[test]
fn an_answer_counts_only_if_it_was_asked_for_and_has_the_items() {
    let net = group(4, 12);
    let (trx, group) = (batch(&net, 4, "x"), net.nodes[0].config.descriptor.id);
    let counted = [((trx.id, trx.leaf), vec![NodeIndex(1), NodeIndex(2)])];
    let about = ((ViewNumber(1), Epoch(0)), true);
    let mut wanted = Wanted::new(Time(0), about, counted.into_iter(), |_| None);
    let answer = |bytes: &[u8]| [(CheckedTrx::leaf_of(bytes), Arc::from(bytes))].into();
    let mut forged = trx.bytes.to_vec();
    forged[LARGE / 2] ^= 1;
    assert_eq!(CheckedTrx::leaf_of(&forged), trx.leaf);

    let unanswered = &mut Default::default();
    let mut ask = |wanted: &mut Wanted| -> Vec<NodeIndex> {
        let due = wanted.due().expect("it lacks the trx");
        wanted.questions((due, NodeIndex(0)), unanswered, |_| false).into_keys().collect()
    };
    assert_eq!(ask(&mut wanted), [NodeIndex(1)]);
    assert!(wanted.take_answer(group, NodeIndex(3), &answer(&forged)).is_ok(), "unread");
    assert!(wanted.take_answer(group, NodeIndex(1), &answer(&forged)).is_err());
    assert!(wanted.whole().is_none());
    assert_eq!(ask(&mut wanted), [NodeIndex(1), NodeIndex(2)]);
    assert!(wanted.take_answer(group, NodeIndex(2), &answer(&trx.bytes)).is_ok());
    assert_eq!(wanted.whole().expect("it has come")[0].bytes, trx.bytes);
}

#[test]
fn a_member_that_asks_again_and_again_gets_few_answers() {
    let trx = batch(&group(4, 13), 4, "x");
    let mut stored = StoredTrxs::default();
    assert!(stored.store(Time(0), (ViewNumber(1), Epoch(7)), &[&trx]).is_some());
    assert!(stored.store(Time(0), (ViewNumber(1), Epoch(8)), &[&trx]).is_none(), "written once");
    let mut answers = |member, is_late| {
        let times = (0..4 * NAMED_AGAIN_MS).map(|ms| Time(1_000_000 + ms));
        let leaves = [trx.leaf].into();
        times
            .map(|now| stored.answer(now, NodeIndex(member), &leaves, |_| is_late).len())
            .sum::<usize>()
    };
    assert_eq!((answers(1, false), answers(2, true)), (4, 1));
}
