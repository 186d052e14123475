//! Whole replicas in a small network.

mod batches;
mod clocks;
mod committee;
mod dead_views;
mod dropping;
mod earlier_ids;
mod envelopes;
mod formats;
mod fresh;
mod generations;
mod genesis;
mod history;
mod intervals;
mod joining;
mod late;
mod leaders;
mod leaps;
mod names;
mod overlap;
mod overload;
mod owners;
mod private;
mod protocols;
mod prover;
mod refusal;
mod removals;
mod replacing;
mod restored;
mod returns;
mod revisions;
mod seeds;
mod skipping;
mod state_root;
mod takeover;
mod takeover_by_owners;
mod timely;
mod upgrade;
mod votes;
mod waiting;

use std::sync::Arc;

use prost::Message as _;
use quorate_consensus::core::{Decision, Topic};
use quorate_consensus::evidence::Fault;
use quorate_crypto::bls::BlsGeneration;
use quorate_crypto::threshold::NodeIndex;
use quorate_crypto::view::ViewKey;
use quorate_ledger::chain::block::Block;
use quorate_ledger::chain::certificate::{BlockVote, Certificate};
use quorate_ledger::chain::consensus_change::ChangeResult;
use quorate_ledger::chain::header::BlockHeader;
use quorate_ledger::chain::history::{Subtrees as _, root_from};
use quorate_ledger::chain::result::TrxResult;
use quorate_ledger::chain::trx::{self, TrxType};
use quorate_ledger::chain::view::{Protocol, View};
use quorate_ledger::encoding::codec::Canonical as _;
use quorate_ledger::encoding::format::Format;
use quorate_ledger::encoding::ids::{BlockId, TrxId, ViewNumber};
use quorate_ledger::encoding::proto::{
    AnnounceType, ChangeConsensusResult, MapWrite, MapWriteBatch, Trx,
};

use crate::api::QueryError;
use crate::blocks::OpenError;
use crate::blocks::api::{Command, CommandError, Input, Reply};
use crate::blocks::query::Certified;
use crate::blocks::{Replica, block_maker, parts, wire};
use crate::executor::Planned;
use crate::testing::{MemoryJournal, Net, Node, env, member, peer};

impl Replica<crate::testing::Core> {
    /// Executes a decision as the next block.
    fn plan(&self, journal: &MemoryJournal, decision: &Decision) -> Planned {
        self.local.plan::<BlsGeneration, _>(journal, &self.pool, decision, &[]).expect("readable")
    }
}

fn texts(numbers: std::ops::Range<u32>) -> Vec<String> {
    numbers.map(|n| format!("{{\"n\":{n}}}")).collect()
}

fn post_all(net: &mut Net, index: usize, numbers: std::ops::Range<u32>) -> Vec<TrxId> {
    texts(numbers).iter().map(|text| net.post(index, text)).collect()
}

fn ordered(net: &mut Net, posts: &[TrxId]) {
    net.run_until("ordered everywhere", |net| posts.iter().all(|id| net.everywhere(id)));
    net.assert_agreement();
}

impl Net {
    /// A group that is founded in format 5, and whose committee is the first `n` of `size` nodes.
    fn with_history(protocol: Protocol, size: usize, n: usize, seed: u64) -> Self {
        Self::with_format(Format::WITH_HISTORY, size, seed).seating(protocol, n)
    }

    /// Makes the first `n` nodes of a new group its committee.
    fn seating(mut self, protocol: Protocol, n: usize) -> Self {
        self.await_view("genesis everywhere", |_| true);
        for index in 1..n {
            self.announce(index, AnnounceType::AsProducer);
        }
        self.await_candidates(n);
        self.change_to((0..n).collect(), 1, Some(protocol));
        self.await_view("the committee is in force", |view| view.number == ViewNumber(1));
        self
    }

    /// Lets all nodes store their state every so many blocks.
    fn store_states_every(&mut self, blocks: u64) {
        for index in 0..self.nodes.len() {
            self.nodes[index].config.snapshot_blocks = blocks;
            self.restart(index);
        }
    }

    fn prune(&mut self, index: usize) {
        self.ask(index, Command::Prune { up_to: BlockId(u64::MAX) }).expect("it prunes");
    }

    /// The votes that these producers could give any block of their view.
    fn votes_for(&self, voters: &[usize], view: &View, header: &BlockHeader) -> Vec<BlockVote> {
        let vote = |index: &usize| {
            let node = &self.nodes[*index];
            let place = view.index_of(&node.key()).expect("a producer");
            BlockVote::sign(header, place, &node.view_key(view.number), &node.config.member)
        };
        voters.iter().map(vote).collect()
    }

    /// Gives a node a block, as if the owner's node had sent it.
    fn offer_block(&mut self, to: usize, block: &Block, certificate: &Certificate) {
        let pair = (block.to_bytes().into(), certificate.to_bytes().into());
        self.deliver(0, to, wire::encode_blocks(&block.header.group, &[pair]).bytes());
    }

    /// Posts [`texts`] at a node, and runs until all nodes have them and agree.
    fn order_posts(&mut self, index: usize, numbers: std::ops::Range<u32>) -> Vec<TrxId> {
        let posts = post_all(self, index, numbers);
        ordered(self, &posts);
        posts
    }

    fn order_post(&mut self, index: usize, text: &str) {
        let id = self.post(index, text);
        ordered(self, &[id]);
    }

    /// The answer to a command that is answered at once.
    fn ask(&mut self, index: usize, command: Command) -> Result<Reply, CommandError> {
        let ticket = self.command(index, command);
        self.reply(index, ticket)
    }

    fn submit(
        &mut self,
        index: usize,
        kind: TrxType,
        payload: Vec<u8>,
    ) -> Result<TrxId, CommandError> {
        match self.ask(index, Command::Submit { kind, payload })? {
            Reply::Accepted { trx_id } => Ok(trx_id),
            other => panic!("not the answer to a trx: {other:?}"),
        }
    }

    /// A post that a client without a node has signed.
    fn foreign_post(&self, id: TrxId, stamp: i64, expires: i64) -> Trx {
        let (group, mut rng) = (&self.nodes[0].config.descriptor, env(9, self.now).rng);
        let data = trx::encrypt_payload(&group.cipher_key, &mut rng, b"{}");
        trx::build(&member(9), group.id, TrxType::Post, data, id, stamp, expires)
    }

    /// A post of such a client that a block can take now.
    fn stray_post(&self, number: u8) -> Trx {
        let now = parts::nanoseconds(self.now);
        self.foreign_post(TrxId::from_random([number; 16]), now, trx::expiry(now))
    }

    fn gossip(&mut self, from: usize, to: usize, trx: &Trx) {
        let group = self.nodes[0].config.descriptor.id;
        self.deliver(from, to, wire::encode_trxs(&group, &[trx.encode_to_vec().into()]).bytes());
    }

    fn restart(&mut self, index: usize) {
        self.kill(index);
        self.start(index);
    }

    fn restart_without_snapshot(&mut self, index: usize) {
        self.kill(index);
        self.nodes[index].journal.drop_snapshot();
        self.start(index);
    }

    /// Runs until the owner knows this many members that have announced themselves as producers.
    fn await_candidates(&mut self, count: usize) {
        let known = |net: &Self| net.nodes[0].ledger().announced(AnnounceType::AsProducer);
        self.run_until("announced", |net| known(net).is_ok_and(|all| all.len() == count));
    }

    /// Runs until all running nodes are in such a view.
    fn await_view(&mut self, what: &str, wanted: impl Fn(&View) -> bool) {
        self.run_until(what, |net| {
            let mut running = net.nodes.iter().filter_map(|node| node.driver.as_ref());
            running.all(|driver| driver.replica().view().is_some_and(|view| wanted(view)))
        });
    }
}

impl Node {
    fn head(&self) -> BlockId {
        self.driver().status().head
    }

    fn chain(&self) -> &super::Chain {
        self.driver().replica().local.chain().expect("a chain")
    }

    /// The block that waits for votes.
    fn pending(&self) -> Option<Arc<Block>> {
        self.driver().replica().ordering.pending().map(|pending| Arc::clone(&pending.block))
    }

    fn view_key(&self, view: ViewNumber) -> ViewKey {
        let secret = self.journal.secret(&parts::ordering::view_keys::view_secret(view));
        ViewKey::from_seed(secret.expect("a producer has keys").first_chunk().expect("a seed"))
    }

    /// The leaf of a block, if the node can prove it by the history in its head.
    fn proven_leaf(&self, id: u64) -> Option<quorate_crypto::hash::Digest> {
        let (ledger, head) = (self.ledger(), self.chain().header.clone()?);
        let tree = ledger.history().expect("readable")?;
        let (leaf, path) = (tree.leaf(BlockId(id))?, tree.path(id, head.id.0)?);
        assert_eq!(root_from(&leaf, id, head.id.0, &path), head.history());
        Some(leaf)
    }

    /// A block after the head with this trx, which keeps all rules but may say anything of the past.
    fn build(&self, trx: &Trx, edit: impl FnOnce(&mut block_maker::Lineage)) -> Arc<Block> {
        let (replica, chain) = (self.driver().replica(), self.chain());
        let (time_ns, trxs) = (trx.time_stamp, vec![Arc::<[u8]>::from(trx.encode_to_vec())]);
        let batch = crate::executor::proposal::Proposal { time_ns, trxs }.encode();
        let (epoch, batches) = (replica.ordering.epoch(), [(NodeIndex(0), batch)].into());
        let planned = replica.plan(&self.journal, &Decision { epoch, batches });
        let mut lineage = chain.lineage(&self.config.descriptor).expect("it has the edge");
        edit(&mut lineage);
        let tree = chain.tree_after(&planned.writes);
        block_maker::build(chain.view(), (&chain.head, lineage), epoch, planned, tree).block
    }

    /// The views of the node's ledger, verified offline.
    fn proven_views(&self) -> Vec<View> {
        self.ledger().view_chain().expect("readable").verify::<BlsGeneration>().expect("holds")
    }
}

#[test]
fn one_producer_orders_posts() {
    let mut net = Net::new(1, 1);
    let first = net.post(0, "{\"n\":1}");
    let second = net.post(0, "{\"n\":2}");
    assert_eq!(net.nodes[0].journal.notes(Topic::Pool), 2, "noted before accepted");
    net.run_until("ordered", |net| net.everywhere(&first) && net.everywhere(&second));
    assert_eq!(net.nodes[0].posts(), ["{\"n\":1}", "{\"n\":2}"]);
    assert_eq!(net.nodes[0].journal.notes(Topic::Pool), 0, "packaged trxs leave the pool");
    let epoch = net.nodes[0].driver().status().epoch;
    let head = net.nodes[0].driver().status().head;
    net.run_for(5_500);
    let status = net.nodes[0].driver().status();
    assert_eq!(status.head, head, "an idle group makes no block");
    assert!(status.epoch.0 >= epoch.0 + 5, "an idle group moves its epoch");
}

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
fn four_producers_order_posts_of_a_user() {
    let mut net = Net::with_committee(5, 4, 2);
    net.order_posts(4, 0..10);
    for node in &net.nodes {
        assert_eq!(node.posts(), texts(0..10), "each once, in order");
    }
    let epoch = net.nodes[0].driver().status().epoch;
    net.run_for(3_000);
    let later = net.nodes[0].driver().status().epoch;
    assert!(later.0 >= epoch.0 + 4, "epochs go on: {epoch} to {later}");
}

#[test]
#[ignore = "slow"]
fn committees_of_two_three_and_seven_work() {
    for n in [2, 3, 7] {
        let mut net = Net::with_committee(n, n, n as u64);
        net.order_posts(n - 1, 0..3);
        assert_eq!(net.nodes[0].posts(), texts(0..3));
    }
}

#[test]
fn one_dead_of_four_does_not_stop_the_group() {
    let mut net = Net::with_committee(4, 4, 3);
    net.kill(2);
    net.order_posts(0, 0..5);
    let more = net.order_posts(3, 5..8);
    net.start(2);
    net.run_until("the dead one is back", |net| net.everywhere(&more[0]));
    assert_eq!(net.nodes[2].posts(), texts(0..8));
    // It takes part again, so the group can order when another producer dies.
    net.kill(1);
    net.order_posts(0, 8..10);
}

#[test]
fn a_silent_committee_goes_on_when_it_is_whole_again() {
    let mut net = Net::with_committee(4, 4, 4);
    net.kill(2);
    net.kill(3);
    let posts = post_all(&mut net, 0, 0..4);
    let head = net.nodes[0].driver().status().head;
    net.run_for(20_000);
    assert_eq!(net.nodes[0].driver().status().head, head, "two of four are too few");
    net.start(2);
    net.run_until("ordered", |net| posts.iter().all(|id| net.everywhere(id)));
    net.start(3);
    ordered(&mut net, &posts);
    assert_eq!(net.nodes[3].posts(), texts(0..4));
}

#[test]
fn a_partition_heals() {
    let mut net = Net::with_committee(4, 4, 5);
    net.cut.extend([1, 2]);
    let posts = post_all(&mut net, 1, 0..3);
    net.run_for(30_000);
    assert!(!net.nodes[0].has(&posts[0]));
    net.cut.clear();
    ordered(&mut net, &posts);
}

/// The node has acknowledged the posts, so it must reach the producers in another way.
#[test]
#[ignore = "slow"]
fn posts_are_ordered_though_gossip_of_their_node_reaches_nobody() {
    for (n, dead) in [(1, None), (4, None), (4, Some(2)), (7, Some(5))] {
        let mut net = Net::with_committee(n + 1, n, 17 + n as u64);
        net.muted.insert(n);
        if let Some(dead) = dead {
            net.kill(dead);
        }
        net.order_posts(n, 0..10);
        assert_eq!(net.nodes[0].posts(), texts(0..10), "each once, in order");
    }
}

#[test]
#[ignore = "slow"]
fn posts_of_a_node_that_was_cut_off_are_ordered_soon_after_it_is_back() {
    let mut net = Net::with_committee(5, 4, 18);
    net.cut.insert(4);
    let posts = post_all(&mut net, 4, 0..3);
    net.run_for(200_000);
    net.cut.clear();
    let back = net.now;
    net.input(4, Input::Connected(peer(0)));
    ordered(&mut net, &posts);
    let waited = net.now.0 - back.0;
    assert!(waited < 10_000, "pauses had grown to 30 s, and a post waited {waited} ms");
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
#[ignore = "slow"]
fn a_late_joiner_gets_everything() {
    let mut net = Net::new(1, 8);
    for n in 0..300 {
        let id = net.post(0, &format!("{{\"n\":{n}}}"));
        net.run_until("ordered", |net| net.everywhere(&id));
    }
    let joiner = net.join();
    net.run_until("caught up", |net| {
        net.nodes[joiner].driver().status().head == net.nodes[0].driver().status().head
    });
    net.assert_agreement();
    assert_eq!(net.nodes[joiner].posts(), net.nodes[0].posts());
    let state =
        |net: &Net, index: usize| net.nodes[index].driver().replica().state().unwrap().digest();
    assert_eq!(state(&net, 0), state(&net, joiner));
    let before = state(&net, 0);
    // From the snapshot, and without it.
    net.kill(0);
    net.try_start(0).expect("opens from the snapshot");
    assert_eq!(state(&net, 0), before);
    net.kill(0);
    net.nodes[0].journal.drop_snapshot();
    net.try_start(0).expect("opens from the blocks");
    assert_eq!(state(&net, 0), before);
    // A damaged block is reported, and never given to others.
    net.kill(0);
    net.nodes[0].journal.drop_snapshot();
    net.nodes[0].journal.damage_block(3);
    let error = net.try_start(0).expect_err("a damaged block");
    assert!(matches!(&error, OpenError::Damaged(what) if what.contains("block 3")), "{error}");
}

#[test]
fn documents_and_proofs_are_the_same_everywhere() {
    let net = Net::with_committee(5, 4, 9);
    let proofs = net.nodes[4].ledger().proofs().expect("readable");
    assert_eq!(proofs.len(), 2, "the genesis proof and the change");
    for node in &net.nodes {
        let others = node.ledger().proofs().expect("readable");
        assert_eq!(proofs, others);
        let views = node.proven_views();
        assert_eq!(views.last(), node.driver().replica().view().map(Arc::as_ref));
        let info = node.ledger().consensus().expect("readable");
        assert_eq!(info.producers.len(), 4);
        assert_eq!(info.view.interval_ms, 500);
        assert_eq!(info.producers[0].proof_trx_id, info.view.proof_trx_id);
    }
}

#[test]
fn receipts_verify_offline() {
    let mut net = Net::with_committee(4, 4, 10);
    let posts = net.order_posts(3, 0..3);
    let chain = net.nodes[1].ledger().view_chain().expect("readable");
    let receipt = net.nodes[2].ledger().receipt(posts[1]).expect("readable");
    receipt.verify_among(&chain.verify::<BlsGeneration>().expect("holds")).expect("verifies");
}

#[test]
fn producers_hand_over_to_a_disjoint_committee() {
    let mut net = Net::with_committee(4, 2, 11);
    for index in [2, 3] {
        net.announce(index, AnnounceType::AsProducer);
    }
    net.await_candidates(4);
    let promised = net.change(vec![2, 3], 10_000);
    net.run_until("the change is final", |net| net.everywhere(&promised));
    for (index, node) in net.nodes.iter().enumerate() {
        let status = node.driver().status();
        assert_eq!(status.view, ViewNumber(2));
        assert_eq!(status.producing, index >= 2, "node {index}");
        assert!(status.epoch.0 >= 10_000);
        let secrets = node.journal.secrets();
        let kept: Vec<_> = secrets.iter().filter(|name| name.starts_with("view-")).collect();
        let expected: &[&str] = if index >= 2 { &["view-2"] } else { &[] };
        assert_eq!(kept, expected, "keys of ended views are erased");
    }
    net.order_posts(0, 0..3);
    // The new view does not need the producers of the old one.
    net.kill(1);
    net.order_posts(0, 3..5);
    // All nodes can be opened again in the new view.
    for index in [0, 2, 3] {
        net.kill(index);
    }
    (0..4).for_each(|index| net.start(index));
    net.order_posts(1, 5..6);
    assert_eq!(net.nodes[2].posts(), texts(0..6));
}

#[test]
#[ignore = "slow"]
fn a_change_that_times_out_changes_nothing_but_the_history() {
    let mut net = Net::with_committee(4, 2, 12);
    net.announce(2, AnnounceType::AsProducer);
    net.await_candidates(3);
    net.kill(2);
    let promised = net.change(vec![0, 1, 2], 1);
    net.run_until(
        "a result",
        |net| matches!(net.nodes[3].ledger().proofs(), Ok(all) if all.len() == 3),
    );
    let proofs = net.nodes[3].ledger().proofs().expect("readable");
    assert_eq!(proofs[2].result(), ChangeConsensusResult::from(ChangeResult::Timeout));
    assert!(!net.nodes[0].has(&promised), "the promised id is for success only");
    assert_eq!(net.nodes[0].driver().status().view, ViewNumber(1));
    net.order_posts(3, 0..2);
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

#[test]
fn trxs_signed_elsewhere_are_taken_once() {
    let mut net = Net::new(2, 17);
    net.run_until("ready", |net| net.nodes[1].driver().status().ready);
    let client = member(77);
    let group = net.nodes[0].config.descriptor.id;
    let cipher = net.nodes[0].config.descriptor.cipher_key.clone();
    let mut rng = env(5, net.now).rng;
    let data = trx::encrypt_payload(&cipher, &mut rng, b"{}");
    let id = TrxId(parts::fresh_uuid(&mut env(6, net.now)));
    let stamp = parts::nanoseconds(net.now);
    let signed = trx::build(&client, group, TrxType::Post, data.clone(), id, stamp, 0);
    let submit = |trx: &Trx| Command::SubmitSigned(Box::new(trx.clone()));
    let first = net.command(1, submit(&signed));
    let again = net.command(1, submit(&signed));
    assert_eq!(net.reply(1, first), Ok(Reply::Accepted { trx_id: id }));
    assert_eq!(net.reply(1, again), net.reply(1, first), "accepted again");
    let other = trx::build(&client, group, TrxType::Post, data, id, stamp + 1, 0);
    assert_eq!(net.ask(1, submit(&other)), Err(CommandError::IdTaken { is_ordered: false }));
    let mut forged = signed.clone();
    forged.time_stamp += 1;
    assert!(matches!(net.ask(1, submit(&forged)), Err(CommandError::Invalid(_))));
    ordered(&mut net, &[id]);
    assert_eq!(net.ask(1, submit(&signed)), Err(CommandError::IdTaken { is_ordered: true }));
}

#[test]
fn a_post_has_a_limit() {
    let mut net = Net::new(1, 23);
    let limit = trx::MAX_TRX_DATA - quorate_crypto::cipher::OVERHEAD;
    for (size, good) in [(limit, true), (limit + 1, false)] {
        let payload = vec![b'x'; size];
        match net.ask(0, Command::Submit { kind: TrxType::Post, payload }) {
            Ok(Reply::Accepted { trx_id }) if good => {
                net.run_until("ordered", |net| net.everywhere(&trx_id));
            }
            Err(CommandError::Invalid(_)) if !good => {}
            other => panic!("{size} bytes: {other:?}"),
        }
    }
    let change = Command::Submit { kind: TrxType::Consensus, payload: Vec::new() };
    assert!(matches!(net.ask(0, change), Err(CommandError::Invalid(_))));
    let foreign = Command::Submit { kind: TrxType::ReqBlock, payload: Vec::new() };
    assert!(matches!(net.ask(0, foreign), Err(CommandError::Invalid(_))));
}

#[test]
#[ignore = "slow"]
fn an_own_trx_that_expires_is_signed_again() {
    let mut net = Net::with_committee(5, 4, 18);
    net.cut.insert(4);
    let id = net.post(4, "{\"n\":0}");
    net.run_for(100_000);
    net.cut.clear();
    ordered(&mut net, &[id]);
    assert_eq!(net.nodes[0].posts(), texts(0..1));
}

#[test]
fn map_writes_are_executed_and_read() {
    let mut net = Net::new(1, 19);
    let write = |value: &[u8], expected: Option<&[u8]>| MapWrite {
        map: "counters".to_owned(),
        key: b"a".to_vec(),
        op: 2,
        value: value.to_vec(),
        expected: expected.map(<[u8]>::to_vec),
    };
    for entry in [write(b"1", None), write(b"9", None), write(b"2", Some(b"1"))] {
        let payload = MapWriteBatch { entries: vec![entry] }.encode_to_vec();
        let trx_id = net.submit(0, TrxType::MapWrite, payload).expect("accepted");
        net.run_until("ordered", |net| net.everywhere(&trx_id));
    }
    let value = net.nodes[0].ledger().state().expect("ready").get("counters", b"a");
    assert_eq!(value.as_deref(), Some(&b"2"[..]), "a comparison that fails writes nothing");
}

#[test]
fn commands_before_genesis_are_refused() {
    let mut net = Net::new(1, 20);
    net.cut.insert(1);
    let joiner = net.join();
    let submit = Command::Submit { kind: TrxType::Post, payload: b"{}".to_vec() };
    assert_eq!(net.ask(joiner, submit), Err(CommandError::NotReady));
    let info = net.nodes[joiner].ledger().consensus().expect("readable");
    assert_eq!(info.view.interval_ms, 1_000);
    assert_eq!(info.producers[0].producer_pubkey, net.nodes[0].key().to_string());
    assert_eq!(net.nodes[joiner].ledger().proofs().map(|_| ()), Err(QueryError::NotReady));
    net.cut.clear();
    net.run_until("ready", |net| net.nodes[joiner].driver().status().ready);
}

#[test]
fn the_same_seed_gives_the_same_blocks() {
    let run = || {
        let mut net = Net::with_committee(4, 4, 21);
        net.order_posts(2, 0..5);
        let head = net.nodes[0].driver().status();
        (head.head, head.head_hash)
    };
    assert_eq!(run(), run());
}

#[test]
fn served_blocks_are_what_was_certified() {
    let mut net = Net::with_committee(4, 4, 22);
    net.order_posts(2, 0..2);
    let Certified { block, certificate, view } =
        net.nodes[1].ledger().block(BlockId(1)).expect("readable");
    certificate.certifies(&block.header, &view).expect("by the view that made it");
    assert_eq!(view.number, block.header.view);
    assert_eq!(block.to_bytes(), net.nodes[2].committed[0].1.to_bytes());
}

/// While a member that was away receives the blocks that it has missed, the next block arrives by
/// gossip, perhaps from the very peer that was asked.
#[test]
fn a_block_further_ahead_is_no_answer_of_whoever_was_asked() {
    let mut net = Net::with_committee(5, 4, 32);
    net.kill(4);
    for number in 0..3 {
        let posts = post_all(&mut net, 0, number..number + 1);
        net.run_until("a block", |net| (0..4).all(|i| net.nodes[i].has(&posts[0])));
    }
    net.start(4);
    let group = net.nodes[4].config.descriptor.id;
    let served = |net: &Net, id: u64| {
        let Certified { block, certificate, .. } =
            net.nodes[0].ledger().block(BlockId(id)).expect("readable");
        let pair = (block.to_bytes().into(), certificate.to_bytes().into());
        Arc::clone(wire::encode_blocks(&group, &[pair]).bytes())
    };
    let questions =
        |net: &Net| net.nodes[4].trace.iter().filter(|line| line.contains("asks for")).count();
    let tip = net.nodes[0].driver().status();
    let head = net.nodes[4].driver().status().head;
    assert!(head.0 + 2 <= tip.head.0, "it has missed blocks");
    let (next, last) = (served(&net, head.0 + 1), served(&net, tip.head.0));
    let hint = wire::encode_head(&group, tip.head, &tip.head_hash, tip.epoch);
    net.deliver(0, 4, hint.bytes());
    let asked = questions(&net);
    assert!(asked > 0, "one has been asked");
    for peer in 0..4 {
        net.deliver(peer, 4, &last);
    }
    assert_eq!(questions(&net), asked, "and will answer");
    net.deliver(0, 4, &next);
    assert_eq!(net.nodes[4].driver().status().head, head.next());
}

/// The certificate that the first three of four producers could give any block.
fn certified_by_three(net: &Net, view: &View, block: &Block) -> Certificate {
    let votes = net.votes_for(&[0, 1, 2], view, &block.header);
    Certificate::assemble(&votes, 4, block.header.format()).expect("enough have signed")
}

#[test]
fn a_fetched_block_with_a_bad_trx_is_refused_and_its_signers_are_accused() {
    let mut net = Net::with_committee(5, 4, 31);
    net.order_posts(0, 0..3);
    let group = net.nodes[4].config.descriptor.id;
    let chain = net.nodes[4].driver().replica().local.chain().expect("a chain");
    let (head, view) = (chain.head, Arc::clone(chain.view()));
    let mut rng = env(9, net.now).rng;
    let data = trx::encrypt_payload(&net.nodes[4].config.descriptor.cipher_key, &mut rng, b"{}");
    let id = TrxId(uuid::Uuid::from_u128(0x8000_4000_8000_0000_0000_0099));
    let key = &net.nodes[4].config.member;
    let mut bad = trx::build(key, group, TrxType::Post, data, id, head.timestamp, 0);
    bad.sender_sign[7] ^= 1;
    let planned = crate::executor::Planned::unchecked(head.timestamp, vec![bad]);
    let block =
        block_maker::build(&view, (&head, Default::default()), head.epoch.next(), planned, None)
            .block;
    let certificate = certified_by_three(&net, &view, &block);
    let pair = (block.to_bytes().into(), certificate.to_bytes().into());
    let packet = Arc::clone(wire::encode_blocks(&group, &[pair]).bytes());
    let hint = wire::encode_head(&group, BlockId(head.id.0 + 9), &head.hash, block.header.epoch);
    // The member checks the block itself. If it knows that it is behind, other threads check the
    // block before.
    for behind in [false, true] {
        if behind {
            net.deliver(0, 4, hint.bytes());
        }
        let node = &net.nodes[4];
        assert_eq!(node.driver().status().syncing, behind);
        let before = node.evidence.len();
        net.deliver(0, 4, &packet);
        let node = &net.nodes[4];
        assert_eq!(node.driver().status().head, head.id, "it is not applied");
        let accused: Vec<_> = node.evidence[before..].iter().map(|e| (e.member, e.fault)).collect();
        let signers = certificate.signatures.iter().map(|(index, _)| (*index, Fault::BadBlock));
        assert_eq!(accused, signers.collect::<Vec<_>>());
        assert!(node.evidence[before].detail.contains("signature is not valid"));
        assert!(!node.driver().status().syncing, "who sent it is asked no more");
    }
}
