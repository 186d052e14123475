//! Two of three owners end a view that has lost one of its two or three producers.

use quorate_consensus::core::{Durable as _, Record};
use quorate_crypto::hash::Digest;
use quorate_ledger::chain::certificate::{Takeover, TakeoverDraft};
use quorate_ledger::chain::generation::Generations as _;
use quorate_ledger::governance;

use super::late::follows;
use super::owners::OFFLINE;
use super::takeover::all_agree_again;
use super::*;
use crate::blocks::api::GroupConfig;
use crate::blocks::change::ChangeMessage;
use crate::blocks::change::motion::Motion;
use crate::blocks::govern::{Admission, Intent};
use crate::blocks::query::change::TakeoverStanding;
use crate::limits::OFFER_PATIENCE_MS;
use crate::testing::config;

impl Node {
    pub(super) fn takeover(&self) -> Option<TakeoverStanding> {
        self.ledger().takeover().expect("readable")
    }

    /// The owners that have signed the certificate of the head.
    fn signers(&self) -> usize {
        let takeover = self.chain().certificate.as_ref().and_then(|it| it.takeover());
        takeover.map_or(0, |takeover| takeover.signers().count())
    }
}

impl Net {
    /// Lets two owners agree on these producers.
    pub(super) fn agree(&mut self, [proposer, other]: [usize; 2], producers: &[usize]) {
        let id = self.propose_change(proposer, producers);
        self.approve(other, &id);
    }

    pub(super) fn await_draft(&mut self, index: usize) -> TakeoverDraft {
        let draft = |net: &Self| net.nodes[index].takeover()?.draft;
        self.run_until("the file for owners", |net| draft(net).is_some());
        TakeoverDraft::from_bytes(&draft(self).expect("it is there").to_bytes())
            .expect("it is read")
    }

    pub(super) fn hand_in(
        &mut self,
        index: usize,
        draft: &TakeoverDraft,
    ) -> Result<Reply, CommandError> {
        self.ask(
            index,
            Command::SignTakeover(draft.header().hash(), Box::new(draft.takeover().clone())),
        )
    }

    pub(super) fn send_motion(&mut self, from: usize, to: usize, motion: &Motion) {
        let (group, message) =
            (motion.block.header.group, ChangeMessage::Takeover(Box::new(motion.clone())));
        let packet =
            wire::encode_member(&group, &member(from as u64), &self.nodes[to].key(), &message);
        self.deliver(from, to, packet.bytes());
    }

    /// Starts a node that joins by a state, with a seed whose anchor has this head.
    fn join_from(&mut self, anchor_head: BlockId) -> usize {
        let config = config(self.nodes.len() as u64);
        self.join_with(GroupConfig { from_checkpoint: true, anchor_head, ..config })
    }

    /// Runs until a node has a motion, and returns it.
    pub(super) fn await_motion(&mut self, index: usize) -> Motion {
        let motion = |net: &Self| net.nodes[index].driver().replica().changing.motion().cloned();
        self.run_until("a motion", |net| motion(net).is_some());
        motion(self).expect("it is there")
    }

    /// Makes a running producer vote for a block with a stray post, as if a faulty one had made it decide that.
    pub(super) fn decide_alone(&mut self, index: usize, number: u8) -> Digest {
        let block = self.nodes[index].build(&self.stray_post(number), |_| ());
        let mut recovered = self.nodes[index].journal.recover();
        let key = crate::blocks::parts::ledger::PENDING_NOTE;
        recovered.notes.retain(|(_, known, _)| known != key);
        recovered.notes.push((Topic::Group, key.to_vec(), block.to_bytes().into()));
        self.kill(index);
        self.try_start_with(index, recovered).expect("opens");
        block.hash()
    }
}

#[test]
fn two_partners_go_on_without_the_founder_and_one_alone_does_not() {
    for protocol in Protocol::ELIGIBLE {
        let mut net = Net::owned(protocol, 3, 3, &[0, 1, 2], 40);
        net.kill(0);
        let id = net.propose_change(2, &[1, 2]);
        net.assert_view_stays(1);
        net.approve(1, &id);
        net.await_producers(&[1, 2]);
        let block = &net.nodes[1].committed.last().expect("a head").1;
        let kinds: Vec<_> = block.trxs.iter().filter_map(Trx::trx_type).collect();
        assert_eq!((kinds, net.nodes[1].signers()), (vec![TrxType::Govern, TrxType::Consensus], 2));
        all_agree_again(&mut net, 0);
    }
}

#[test]
fn it_works_when_the_producer_stops_after_the_approval_and_all_restart_again_and_again() {
    let mut net = Net::owned(Protocol::Bft, 4, 3, &[0, 1, 3], 41);
    let id = net.propose_change(3, &[0, 2]);
    net.approve(0, &id);
    net.run_until("approved", |net| {
        governance::approved_change(&net.nodes[0].chain().state).is_some()
    });
    net.kill(1);
    net.loss = 20;
    // Each survivor loses its memory right after each of its steps.
    let mut seen = [None, None, None, None];
    while net.nodes[0].chain().view().number == ViewNumber(1) {
        let step = |node: &Node| {
            node.takeover().map(|it| (it.awaited.len(), it.takeover.signatures.len()))
        };
        let has_moved =
            |net: &Net| [0, 2, 3].into_iter().find(|at| step(&net.nodes[*at]) != seen[*at]);
        net.run_until("a step", |net| has_moved(net).is_some() || net.nodes[0].signers() > 0);
        if let Some(index) = has_moved(&net) {
            seen[index] = step(&net.nodes[index]);
            net.restart(index);
        }
    }
    net.loss = 0;
    net.await_producers(&[0, 2]);
    assert_eq!(net.nodes[3].signers(), 2, "the owner that orders nothing has signed");
    all_agree_again(&mut net, 1);
}

#[test]
fn one_of_two_partners_needs_the_signature_of_the_offline_owner() {
    let mut net = Net::owned(Protocol::Bft, 2, 2, &[0, 1, OFFLINE], 42);
    net.kill(1);
    net.agree([0, OFFLINE], &[0]);
    net.assert_view_stays(1);
    let mut draft = net.await_draft(0);
    assert!(draft.words(ToString::to_string)[1].ends_with(&format!(": {}.", net.nodes[0].key())));
    net.hand_in(0, &draft).expect_err("it has only the node's own signature");
    assert!(!draft.sign(&member(9)) && draft.sign(&member(OFFLINE as u64)));
    net.restart(0);
    net.hand_in(0, &draft).expect("it is the same takeover");
    net.await_producers(&[0]);
    all_agree_again(&mut net, 1);
}

#[test]
fn a_producer_that_returns_in_the_middle_ends_the_view_without_the_owners() {
    for protocol in Protocol::ELIGIBLE {
        let mut net = Net::owned(protocol, 2, 2, &[0, OFFLINE], 43);
        net.kill(1);
        net.agree([0, OFFLINE], &[0]);
        let hash = net.await_draft(0).header().hash();
        net.start(1);
        net.await_producers(&[0]);
        assert_eq!((net.nodes[1].chain().head.hash, net.nodes[0].signers()), (hash, 0));
        all_agree_again(&mut net, 1);
    }
}

#[test]
fn the_block_for_which_one_survivor_has_voted_comes_first() {
    for (voter, producers) in [(1, &[0, 1][..]), (0, &[0, 1]), (1, &[0])] {
        let mut net = Net::owned(Protocol::Bft, 3, 3, &[0, 1, 2], 44);
        net.kill(2);
        let (id, voted) = (net.nodes[0].head().next(), net.decide_alone(voter, 1));
        net.agree([0, 1], producers);
        net.await_producers(producers);
        assert_eq!(net.nodes[1].ledger().block(id).expect("certified").block.hash(), voted);
        all_agree_again(&mut net, 2);
    }
}

#[test]
fn a_former_sole_owner_gives_no_state_to_a_node_whose_anchor_has_the_new_owners() {
    let mut net = Net::owned(Protocol::Poa, 2, 2, &[0, 1], 49);
    net.store_states_every(1);
    let handover = net.nodes[0].head();
    net.order_posts(0, 0..1);
    net.kill(1);
    // The founder certifies the next block alone, from the last one in which it was the only owner.
    let [base, next] = [handover.0 - 1, handover.0 + 1]
        .map(|id| net.nodes[0].ledger().block(BlockId(id)).expect("certified"));
    let (header, votes) = (&next.block.header, base.certificate.signatures);
    let takeover = Takeover::by_founder(&member(0), base.block.header, votes, &header.hash());
    let alone = Certificate::taken_over(&net.votes_for(&[0], &next.view, header), 2, takeover);
    let bytes = alone.expect("it has a vote").to_bytes().into();
    net.nodes[0].journal.drop_last_certificate();
    net.nodes[0].journal.append(&[Record::Certificate { id: header.id, bytes }]).expect("stored");

    let warned = net.join_from(handover);
    net.run_for(3 * OFFER_PATIENCE_MS);
    assert!(net.nodes[warned].head() <= handover);
    let unwarned = net.join_from(BlockId(handover.0 - 1));
    net.run_until("an earlier anchor allows it", |net| {
        net.nodes[unwarned].driver().status().head == header.id
    });
}

#[test]
fn a_node_joins_after_a_takeover_of_two_blocks_whichever_its_anchor_names() {
    let mut net = Net::owned(Protocol::Bft, 3, 3, &[0, 1, 2], 50);
    net.store_states_every(1);
    net.kill(2);
    let base = net.nodes[0].head();
    net.decide_alone(1, 1);
    net.agree([0, 1], &[0, 1]);
    net.await_producers(&[0, 1]);
    net.order_posts(0, 0..1);
    // The silent producer can have had all votes for the block after the base.
    for (anchor, takes_state) in [(base, true), (base.next(), false), (net.nodes[0].head(), true)] {
        let late = net.join_from(anchor);
        follows(&mut net, late);
        assert_eq!(net.nodes[late].driver().status().first > BlockId(1), takes_state, "{anchor}");
    }
}

#[test]
fn survivors_that_have_voted_differently_wait_until_an_operator_decides() {
    let mut net = Net::owned(Protocol::Bft, 3, 3, &[0, 1, 2], 45);
    net.kill(2);
    let (head, voted) = (net.nodes[0].head(), [0, 1].map(|at| net.decide_alone(at, at as u8 + 1)));
    net.agree([0, 1], &[0, 1]);
    net.assert_view_stays(1);
    assert_eq!([net.nodes[0].head(), net.nodes[1].head()], [head; 2], "a vote was given up");
    assert_eq!(net.nodes[1].takeover().expect("it waits").dissenters, [net.nodes[0].key()]);
    net.ask(1, Command::GiveUpVote(voted[0])).expect_err("that is not its vote");
    net.ask(1, Command::GiveUpVote(voted[1])).expect("it is");
    net.await_producers(&[0, 1]);
    assert_eq!(net.nodes[1].ledger().block(head.next()).expect("certified").block.hash(), voted[0]);
}

#[test]
fn a_producer_does_not_put_off_its_removal_by_false_progress_and_false_heads() {
    let mut net = Net::owned(Protocol::Bft, 3, 3, &[0, 1, 2], 47);
    let view = Arc::clone(net.nodes[2].chain().view());
    let key = net.nodes[2].view_key(view.number);
    net.kill(2);
    net.agree([0, 1], &[0, 1]);
    let end = net.now.after(3 * crate::limits::HANDOVER_LATEST_MS);
    while net.nodes[0].chain().view().number == view.number {
        assert!(net.now < end, "the producer stays");
        let (head, epoch) =
            (net.nodes[0].chain().head, net.nodes[0].driver().status().epoch.next());
        let status = wire::Status {
            epoch,
            head: head.id,
            hash: head.hash,
            resend_from: None,
            challenge: None,
            answer: None,
            heard: None,
        };
        let status =
            wire::encode_payload::<super::votes::Message>(&wire::CommitteeMessage::Status(status));
        let frame =
            wire::encode_committee(&view.group, view.number, NodeIndex(2), &key, &[&status]);
        let claim = wire::encode_head(&view.group, BlockId(1_000), &head.hash, epoch);
        for to in 0..2 {
            net.deliver(2, to, frame.bytes());
            net.deliver(2, to, claim.bytes());
        }
        net.run_for(2_000);
    }
    net.await_producers(&[0, 1]);
}

/// The group is closed, so each removal also makes a new group key.
#[test]
fn a_removal_ends_the_view_though_an_election_waits_for_the_removed_producer() {
    for stops_first in [true, false] {
        let mut net = Net::owned(Protocol::Bft, 3, 3, &[0, 1, 2], 48);
        let partner = |at: usize| Admission {
            key: net.nodes[at].key(),
            name: ["Alice", "Bob", "Carol"][at].parse().expect("a name"),
            role: governance::Role::Partner,
        };
        let id = net.propose(0, Intent::Close((0..3).map(partner).collect()));
        net.approve(1, &id);
        net.await_proposal(&id, |record| record.status == governance::Status::Done);
        if stops_first {
            net.kill(0);
        }
        let id = net.propose(1, Intent::Remove(net.nodes[0].key()));
        net.approve(2, &id);
        if !stops_first {
            let is_elected = |net: &Net| {
                net.nodes[1].ledger().committee().is_ok_and(|it| it.0.elected.is_some())
            };
            net.run_until("the removal has begun an election", is_elected);
            net.kill(0);
        }
        net.await_producers(&[1, 2]);
        assert_eq!(net.nodes[1].signers(), 2);
        net.order_posts(2, 0..2);
        assert_eq!(net.nodes[1].chain().keys.in_force().0, 2);
    }
}

/// Node 1 lies, node 0 stays a producer, and node 3 is an owner that orders nothing.
#[test]
fn a_lying_survivor_gets_no_second_block_signed() {
    let mut net = Net::owned(Protocol::Bft, 4, 3, &[0, 1, 3], 46);
    net.kill(2);
    net.agree([1, 0], &[0, 1]);
    let first = net.await_motion(1);
    net.cut.insert(1);
    net.run_for(10);
    let (replica, journal) = (net.nodes[1].driver().replica(), &net.nodes[1].journal);
    let second = replica
        .changing
        .own_motion(&replica.context(), net.now.after(1), journal)
        .expect("another block");
    assert_ne!(first.block, second.block);
    net.kill(1);
    let signed = |motion: &Motion| {
        let mut motion = motion.clone();
        motion.consent(&member(1));
        motion.takeover.sign(&member(1), &motion.block.hash());
        motion
    };
    net.send_motion(1, 3, &signed(&second));
    assert_eq!(net.nodes[3].takeover(), None, "an owner has signed without the correct keeper");
    net.send_motion(1, 0, &first);
    net.send_motion(1, 0, &signed(&second));
    let own = net.nodes[0].takeover().map(|own| own.hash);
    assert_eq!(own, Some(first.block.hash()), "a keeper has consented twice");
    net.send_motion(1, 0, &signed(&first));
    assert_eq!(net.nodes[0].chain().head.hash, first.block.hash());
}

#[cfg(feature = "mutants")]
#[test]
fn the_bugs_of_takeovers_are_caught() {
    use quorate_ledger::mutants::Mutant;

    use super::owners::fails_with;
    fails_with(
        Mutant::TakeoverByOneOwner,
        one_of_two_partners_needs_the_signature_of_the_offline_owner,
    );
    fails_with(Mutant::TakeoverAgainstVote, a_lying_survivor_gets_no_second_block_signed);
    fails_with(Mutant::TakeoverWithoutConsent, a_lying_survivor_gets_no_second_block_signed);
}
