//! Members that have lost their disk, and have only an anchor and the source of their keys.

use std::ops::RangeInclusive;

use quorate_consensus::core::{Durable as _, Time};
use quorate_ledger::encoding::proto::{CommitteeAction, CommitteeItem};
use quorate_ledger::governance::{self, Role};

use super::*;
use crate::api::PeerRef;
use crate::blocks::api::{GroupConfig, Silence};
use crate::blocks::govern::{Admission, Intent};
use crate::blocks::parts::succession::item;
use crate::blocks::seen::{Offered, Seen, archive_peer};
use crate::blocks::wire::{Inbound, InboundBlock, VerifyContext};
use crate::blocks::{KeySource, carried_over};
use crate::limits::MAX_DAILY_RENEWALS;
use crate::testing::config;

impl Net {
    /// A `bft` group that its founder orders alone. All members derive keys, and have announced themselves.
    fn deriving(format: Format, size: usize, seed: u64) -> Self {
        let mut net = Self::new(0, seed);
        for index in 0..size as u8 {
            let key_source = Some(KeySource::new([index; 32]));
            let mut config =
                GroupConfig { genesis_format: Some(format), key_source, ..config(index.into()) };
            config.descriptor.consensus = Protocol::Bft;
            net.join_with(config);
        }
        net.await_view("genesis everywhere", |_| true);
        for index in 1..size {
            net.announce(index, AnnounceType::AsProducer);
        }
        net.await_candidates(size);
        net
    }

    /// Lets the producers add or remove a member, and runs until the elected committee orders.
    fn elect(&mut self, action: CommitteeAction, member: usize) {
        let view = Arc::clone(self.nodes[0].chain().view());
        let member = self.nodes[member].key().to_string();
        let vote = CommitteeItem { member, weight: 1, ..item(&view, action) }.encode_to_vec();
        for voter in 0..view.producers.len().min(3) {
            self.submit(voter, TrxType::Committee, vote.clone()).expect("a vote");
        }
        self.await_view("the elected committee", |next| next.number > view.number);
    }

    fn seen_by(&self, index: usize) -> Seen {
        self.nodes[index].ledger().seen(None).expect("it has a ledger")
    }

    /// Starts a node from this journal and this anchor.
    pub(super) fn restore_from(
        &mut self,
        index: usize,
        journal: MemoryJournal,
        seen: Option<Seen>,
    ) {
        self.kill(index);
        let node = &mut self.nodes[index];
        (node.journal, node.config.seen, node.config.create) = (journal, seen, false);
        node.committed.clear();
        node.trace.clear();
        self.start(index);
    }

    pub(super) fn restore(&mut self, index: usize, seen: Option<Seen>) {
        self.restore_from(index, MemoryJournal::default(), seen);
    }

    /// Lets the founder, who runs alone from an old copy, make other blocks until it has passed an anchor.
    fn rewrite(&mut self, copy: &MemoryJournal, seen: &Seen) {
        for index in 1..self.nodes.len() {
            self.kill(index);
            self.nodes[index].committed.clear();
        }
        self.restore_from(0, copy.copy(), None);
        while self.nodes[0].head().0 < seen.anchor.head.0 + 9 {
            self.order_post(0, "{\"debt\":0}");
        }
        self.run_for(100);
    }

    /// Gives node 1 these blocks of the founder in one turn, in the name of a peer.
    fn hand_blocks(&mut self, from: PeerRef, ids: RangeInclusive<u64>) {
        let blocks = ids.map(|id| {
            let found = self.nodes[0].ledger().block(BlockId(id)).expect("a block");
            InboundBlock::new((found.block.to_bytes().into(), found.certificate.to_bytes().into()))
        });
        self.input(1, Input::Inbound(from, Inbound::Blocks(blocks.collect())));
    }

    fn offered_to(&self, index: usize) -> Option<Offered> {
        self.nodes[index].driver().status().regaining.map(|it| it.offered)
    }

    fn await_head_of(&mut self, index: usize, other: usize) {
        let hash = |net: &Self, at: usize| net.nodes[at].driver().status().head_hash;
        self.run_until("the true head", |net| hash(net, index) == hash(net, other));
    }
}

#[test]
fn a_backup_outlasts_elections_and_consensus_changes_of_small_committees() {
    let mut net = Net::deriving(Format::WITH_HISTORY, 4, 70);
    net.elect(CommitteeAction::Add, 1);
    let backup = net.seen_by(1);
    let goes_on = |net: &mut Net| {
        net.order_posts(1, 0..1);
        let view = net.nodes[0].chain().view().number;
        assert!(net.nodes[1].driver().replica().can_derive_key());
        net.restore(1, Some(backup));
        // The block needs the vote of the restored producer.
        net.order_posts(0, 0..1);
        assert_eq!(net.nodes[1].chain().view().number, view);
        net.restart(1);
        net.order_posts(1, 0..1);
    };
    net.elect(CommitteeAction::Add, 2);
    goes_on(&mut net);

    net.elect(CommitteeAction::Add, 3);
    assert!(
        !net.nodes[1].driver().replica().can_derive_key(),
        "a committee of four draws its keys"
    );
    net.elect(CommitteeAction::Remove, 3);
    goes_on(&mut net);

    net.change(vec![0, 1], 1);
    net.await_producers(&[0, 1]);
    goes_on(&mut net);

    net.change_to(vec![0, 1], 1, Some(Protocol::Poa));
    net.await_view("poa", |view| view.protocol == Protocol::Poa);
    assert!(!net.nodes[1].driver().replica().can_derive_key(), "its share is in no backup");
}

#[test]
fn a_derived_key_votes_only_after_the_others_have_answered_and_the_ledger_is_whole() {
    let mut net = Net::deriving(Format::WITH_HISTORY, 2, 71);
    net.elect(CommitteeAction::Add, 1);
    let elected = net.nodes[0].head();
    net.order_posts(1, 0..1);
    net.lost_votes.insert((0, 1));
    net.restore(1, None);
    net.await_view("the documents", |_| true);
    // It takes a turn in the middle of the election, and names the key that it has named before.
    (1..=elected.0).for_each(|id| net.hand_blocks(peer(0), id..=id));
    let waiting = post_all(&mut net, 0, 1..2);
    net.run_for(10_000);
    assert_eq!(net.nodes[1].driver().status().silence, Some(Silence::Forgotten));
    net.restart(1);
    net.run_for(10_000);
    assert_eq!(net.nodes[1].driver().status().silence, Some(Silence::Forgotten));
    net.lost_votes.clear();
    ordered(&mut net, &waiting);
}

#[test]
fn a_restored_producer_refuses_another_past_and_goes_on_with_an_honest_peer() {
    let mut net = Net::deriving(Format::WITH_HISTORY, 3, 72);
    let before = net.nodes[0].journal.copy();
    net.elect(CommitteeAction::Add, 1);
    net.order_post(1, "{\"debt\":1000}");
    let (seen, truth) = (net.seen_by(1), net.nodes[0].journal.copy());
    net.rewrite(&before, &seen);

    net.restore(1, Some(seen));
    let context = VerifyContext { group: seen.anchor.group, views: Vec::new(), known: None };
    for (_, packet) in net.overhear(0, 20_000) {
        let sent =
            wire::verify::<super::votes::Message>(&packet, &context).expect("it needs no view");
        assert!(matches!(sent, Inbound::FetchGenesis | Inbound::FetchTiles { .. }), "{sent:?}");
    }
    net.hand_blocks(peer(0), 1..=net.nodes[0].head().0);
    assert_eq!((net.nodes[1].head(), net.offered_to(1)), (BlockId(0), Some(Offered::OtherPast)));
    let post = Command::Submit { kind: TrxType::Post, payload: b"{}".to_vec() };
    for command in [post, Command::FreshHeads([1; 32]), Command::Resume] {
        let refused = net.ask(1, command).expect_err("it only fetches");
        assert!(refused.to_string().contains("offers a history that conflicts"), "{refused}");
    }

    net.start(2);
    net.await_head_of(1, 2);
    assert_eq!(net.nodes[1].posts(), ["{\"debt\":1000}"]);
    net.restore_from(0, truth, None);
    let post = net.post(1, "{}");
    net.run_until("it orders again", |net| net.everywhere(&post));
}

#[test]
fn a_restored_node_takes_only_a_state_of_the_past_that_it_has_seen() {
    // The true state comes before the anchor, and then after it.
    for later_posts in [0, 9] {
        let mut net = Net::deriving(Format::WITH_HISTORY, 3, 73);
        net.store_states_every(4);
        let before = net.nodes[0].journal.copy();
        while net.nodes[0].head() < BlockId(14) {
            net.order_post(0, "{\"debt\":1000}");
        }
        let seen = net.seen_by(1);
        (0..later_posts).for_each(|_| net.order_post(0, "{}"));
        net.prune(2);
        // The committee of the anchor signs both histories.
        net.rewrite(&before, &seen);

        net.nodes[1].config.from_checkpoint = true;
        net.restore(1, Some(seen));
        net.run_for(10_000);
        assert_eq!(
            (net.nodes[1].head(), net.offered_to(1)),
            (BlockId(0), Some(Offered::OtherPast))
        );

        // The founder proves the anchor by true tiles, and goes on offering its own state.
        net.cut.insert(2);
        net.start(2);
        let ids = crate::blocks::history::EarlierHashes::question(seen.anchor.head, BlockId(1));
        let ledger = net.nodes[2].ledger();
        let tree = ledger.history().expect("readable").expect("it has the history");
        let tiles: Vec<_> = ids.into_iter().filter_map(|id| Some((id, tree.tile(id)?))).collect();
        let proof = wire::encode_tiles(&seen.anchor.group, &tiles);
        for _ in 0..50 {
            net.deliver(0, 1, proof.bytes());
            net.run_for(100);
        }
        assert_eq!(net.nodes[1].head(), BlockId(0));

        net.kill(0);
        net.cut.clear();
        net.await_head_of(1, 2);
        assert!(net.nodes[1].driver().status().first > BlockId(1));
        assert_eq!(net.offered_to(1), None);
    }
}

#[test]
fn without_proofs_of_hashes_a_false_past_still_ends_before_the_anchor() {
    for format in [Format::WITH_REFUSALS, Format::WITH_HISTORY] {
        let mut net = Net::deriving(format, 2, 74);
        let before = net.nodes[0].journal.copy();
        (0..3).for_each(|_| net.order_post(0, "{\"debt\":1000}"));
        let seen = net.seen_by(1);
        net.rewrite(&before, &seen);
        net.restore(1, Some(seen));
        net.await_view("the documents", |_| true);
        net.hand_blocks(archive_peer(), 1..=net.nodes[0].head().0);
        net.run_for(10_000);
        assert_eq!(
            (net.nodes[1].head().next(), net.offered_to(1)),
            (seen.anchor.head, Some(Offered::OtherPast))
        );
    }
}

#[test]
fn a_restored_node_takes_no_other_genesis_documents() {
    let mut net = Net::deriving(Format::WITH_HISTORY, 3, 75);
    let seen = net.seen_by(0);
    net.await_head_of(2, 0);
    (0..3).for_each(|index| net.kill(index));
    (net.nodes[0].journal, net.nodes[0].committed) = Default::default();
    net.start(0);
    net.restore(1, Some(seen));
    net.run_for(5_000);
    assert!(!net.nodes[1].driver().status().ready);
    assert_eq!(net.offered_to(1), Some(Offered::OtherPast));
    net.start(2);
    net.await_head_of(1, 2);
}

#[test]
fn a_member_that_moves_to_another_history_takes_its_waiting_trxs_along() {
    for is_key_dropped in [false, true] {
        let mut net = Net::deriving(Format::WITH_HISTORY, 2, 78);
        net.await_head_of(1, 0);
        let seen = net.seen_by(0);
        net.cut.insert(1);
        let waiting = net.post(1, "{}");
        net.run_for(1_000);
        net.kill(1);
        let old = net.nodes[1].journal.recover();
        let mut journal = MemoryJournal::default();
        let keys = net.nodes[1].config.key_ring(&[]);
        let records = carried_over(&old, &keys, seen.anchor.head, is_key_dropped, Time(0));
        journal.append(&records).expect("stored");
        net.restore_from(1, journal, Some(seen));
        net.cut.clear();
        net.run_for(30_000);
        assert_eq!(net.everywhere(&waiting), !is_key_dropped);
        let reports = net.nodes[1].ledger().dropped(Some(waiting)).expect("readable");
        assert_eq!(reports.len(), usize::from(is_key_dropped));
    }
}

#[test]
fn only_the_operator_gives_up_blocks_that_no_peer_has() {
    let mut net = Net::deriving(Format::WITH_HISTORY, 2, 76);
    net.await_head_of(1, 0);
    net.kill(1);
    let copy = net.nodes[0].journal.copy();
    net.order_post(0, "{\"lost\":true}");
    net.run_for(100);
    let seen = net.seen_by(0);
    net.restore_from(0, copy, Some(seen));
    net.start(1);
    net.run_for(60_000);
    assert_eq!(
        (net.nodes[0].head().next(), net.offered_to(0)),
        (seen.anchor.head, Some(Offered::Nothing))
    );
    net.submit(0, TrxType::Post, b"{}".to_vec())
        .expect_err("it would sign a second block of that number");
    assert_eq!(net.ask(0, Command::Resume), Ok(Reply::Left));
    net.order_posts(0, 0..1);
}

#[test]
fn a_consortium_of_four_elects_new_keys_for_a_restored_producer_a_few_times_a_day() {
    let mut net = Net::owned(Protocol::Bft, 4, 4, &[0, 1], 77);
    let partner = |at: usize| Admission {
        key: net.nodes[at].key(),
        name: ["Alice", "Bob", "Carol", "Dave"][at].parse().expect("a name"),
        role: Role::Partner,
    };
    let id = net.propose(0, Intent::Close((0..4).map(partner).collect()));
    net.approve(1, &id);
    net.await_proposal(&id, |record| record.status == governance::Status::Done);
    let produces = |net: &Net| net.nodes[3].driver().status().producing;

    let (seen, view) = (net.seen_by(3), net.nodes[0].chain().view().number);
    for _ in 0..MAX_DAILY_RENEWALS {
        net.restore(3, Some(seen));
        net.run_until("new keys", produces);
    }
    net.kill(2);
    net.order_posts(0, 0..1);
    net.start(2);

    let seen = net.seen_by(3);
    net.restore(3, Some(seen));
    net.assert_view_stays(view.0 + MAX_DAILY_RENEWALS as u64);
    assert!(!produces(&net));
    net.nodes.iter_mut().for_each(|node| node.ahead_ms = 24 * 3_600_000);
    net.post(0, "{}");
    net.run_until("new keys on the next day", produces);
}
