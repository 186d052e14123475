//! Consensus changes in a group with several owners.

use quorate_crypto::member::{MemberKey, MemberPublicKey};
use quorate_ledger::chain::consensus_change::{
    ChangeParams, Contract, MAX_NUMBER, build_bundle, build_request,
};
use quorate_ledger::encoding::ids::Epoch;
use quorate_ledger::encoding::proto::ChangeConsensusReq;
use quorate_ledger::governance::{self, Message, Status, Verdict, Vote};

use super::*;
use crate::blocks::change::{ChangeMessage, Wish};
use crate::blocks::govern::{Intent, Request, Terms};
use crate::limits::{APPROVAL_NS, NONCE_WINDOW};

pub(super) type ProposalId = quorate_crypto::hash::Digest;

/// The index of the owner whose key is on no node.
pub(super) const OFFLINE: usize = 50;

fn key(index: usize) -> MemberPublicKey {
    member(index as u64).public()
}

impl Net {
    /// A group that the first `n` of `size` nodes order, and that two of these owners govern.
    pub(super) fn owned(
        protocol: Protocol,
        size: usize,
        n: usize,
        owners: &[usize],
        seed: u64,
    ) -> Self {
        let mut net = Self::with_history(protocol, size, n, seed);
        net.hand_over(0, owners);
        net
    }

    pub(super) fn hand_over(&mut self, from: usize, owners: &[usize]) {
        let keys = owners.iter().map(|index| key(*index)).collect();
        let id = self.propose(from, Intent::Owners { keys, producers: false, threshold: 2 });
        for owner in owners.iter().filter(|owner| **owner != from) {
            self.await_proposal(&id, |_| true);
            if self.status_of(from, &id) == Some(Status::Open) {
                self.approve(*owner, &id);
                self.await_proposal(&id, |record| {
                    record.votes.iter().any(|it| it.key == key(*owner))
                });
            }
        }
        self.await_proposal(&id, |record| record.status == Status::Done);
    }

    fn status_of(&self, index: usize, id: &ProposalId) -> Option<Status> {
        governance::proposal(&self.nodes[index].chain().state, id).map(|record| record.status)
    }

    pub(super) fn await_proposal(
        &mut self,
        id: &ProposalId,
        wanted: impl Fn(&governance::Record) -> bool,
    ) {
        self.run_until("the proposal", |net| {
            let mut running = net.nodes.iter().filter(|node| node.driver.is_some());
            running.all(|node| {
                governance::proposal(&node.chain().state, id).is_some_and(|it| wanted(&it))
            })
        });
    }

    pub(super) fn propose(&mut self, index: usize, intent: Intent) -> ProposalId {
        match self.ask(index, Command::Govern(Box::new(Request::Act(intent, Terms::default())))) {
            Ok(Reply::Proposed { proposal, .. }) => proposal,
            other => panic!("no proposal: {other:?}"),
        }
    }

    pub(super) fn propose_change(&mut self, index: usize, producers: &[usize]) -> ProposalId {
        let producers = producers.iter().map(|index| key(*index)).collect();
        let wish = Wish::keeping(self.nodes[index].chain().view(), Epoch(1), producers);
        self.propose(index, Intent::Change(Wish { agreement_tick_count: 30, ..wish }))
    }

    /// Lets an owner approve as soon as its node knows the proposal. The first running node hands in an offline vote.
    pub(super) fn approve(&mut self, owner: usize, id: &ProposalId) {
        let runs = |index: &usize| self.nodes[*index].driver.is_some();
        let at = if owner == OFFLINE {
            (0..self.nodes.len()).find(runs).expect("a node")
        } else {
            owner
        };
        let known = |net: &Self| {
            let (replica, chain) = (net.nodes[at].driver().replica(), net.nodes[at].chain());
            replica
                .waiting_proposals(chain)
                .remove(id)
                .or_else(|| governance::proposal(&chain.state, id))
        };
        self.run_until("the owner sees the proposal", |net| known(net).is_some());
        let request = if owner == OFFLINE {
            let mut record = known(self).expect("it is known");
            let verdict = record.proposal.consent(&key(owner)).expect("an owner");
            record.votes.push(Vote::sign(&member(owner as u64), id, verdict));
            Request::Send(Message::Propose {
                proposal: Box::new(record.proposal),
                votes: record.votes,
            })
        } else {
            Request::Vote(*id, Verdict::Approve)
        };
        self.ask(at, Command::Govern(Box::new(request))).expect("the vote is taken");
    }

    /// Runs until exactly these nodes order at all running nodes.
    pub(super) fn await_producers(&mut self, producers: &[usize]) {
        let wanted = || producers.iter().map(|index| key(*index));
        self.await_view("the producers", |view| {
            view.producers.iter().map(|it| it.member).eq(wanted())
        });
    }

    /// Checks that no node leaves the view in force within half a minute.
    pub(super) fn assert_view_stays(&mut self, view: u64) {
        self.run_for(30_000);
        for node in self.nodes.iter().filter(|node| node.driver.is_some()) {
            assert_eq!(node.chain().view().number, ViewNumber(view), "the view has changed");
        }
    }

    /// A request that a key has signed for these producers.
    fn request(&self, signer: &MemberKey, nonce: u64, producers: &[usize]) -> ChangeConsensusReq {
        let params = ChangeParams {
            req_id: uuid::Uuid::from_u128(nonce.into()),
            group: self.nodes[0].config.descriptor.id,
            nonce,
            producers: producers.iter().map(|index| key(*index)).collect(),
            agreement_tick_length_ms: 1_000,
            agreement_tick_count: 1_000,
            start_from_epoch: 1,
            epoch_tick_ms: 500,
            contract: Contract { format: Some(Format::WITH_HISTORY), ..Contract::default() },
        };
        build_request(signer, &params)
    }

    /// Lets a node send its request and a FAILED result of it to all others, as a program without checks would.
    fn force(&mut self, from: usize, request: &ChangeConsensusReq) {
        let (signer, group) = (member(from as u64), self.nodes[0].config.descriptor.clone());
        let bundle = build_bundle(ChangeResult::Failed, request, Vec::new()).encode_to_vec();
        let (mut rng, now) = (env(1, self.now).rng, crate::blocks::parts::nanoseconds(self.now));
        let data = trx::encrypt_payload(&group.cipher_key, &mut rng, &bundle);
        let id = TrxId::from_random([request.nonce as u8 | 1; 16]);
        let result =
            trx::build(&signer, group.id, TrxType::Consensus, data, id, now, trx::expiry(now));
        let message = ChangeMessage::Request(Box::new(request.clone()));
        for to in 0..self.nodes.len() {
            self.deliver(
                from,
                to,
                wire::encode_member(&group.id, &signer, &key(to), &message).bytes(),
            );
            self.gossip(from, to, &result);
        }
    }

    /// The SUCCESS with which the sole owner would make itself the only producer. No other node has seen it.
    fn withheld_result(&mut self) -> Trx {
        let before = self.nodes[0].journal.copy();
        self.cut.insert(0);
        self.change(vec![0], 1);
        let result = self.nodes[0].ledger().waiting().expect("readable")[0].0.trx.clone();
        self.kill(0);
        self.nodes[0].journal = before;
        self.run_for(1_000);
        self.cut.clear();
        self.start(0);
        result
    }
}

/// Checks that a test fails with a deliberate bug.
#[cfg(feature = "mutants")]
pub(super) fn fails_with(mutant: quorate_ledger::mutants::Mutant, test: fn()) {
    let _awake = quorate_ledger::mutants::activate(mutant);
    assert!(std::panic::catch_unwind(test).is_err(), "{mutant:?} is not caught");
}

#[test]
fn the_proposer_runs_a_change_once_it_is_approved_and_auditors_follow() {
    for protocol in Protocol::ELIGIBLE {
        let mut net = Net::owned(protocol, 3, 2, &[1, 2], 30);
        let id = net.propose_change(2, &[1]);
        net.await_proposal(&id, |_| true);
        net.force(2, &net.request(&member(2), 2 + NONCE_WINDOW, &[1]));
        assert_eq!(net.nodes[1].driver().replica().changing.newest_nonce(), 0, "it takes part");
        net.kill(2);
        net.approve(1, &id);
        net.await_proposal(&id, |record| record.status == Status::Done);
        net.start(2);
        net.await_producers(&[1]);
        let chain = net.nodes[0].chain();
        assert!(chain.certificate.as_ref().is_some_and(|it| it.takeover().is_none()));
        assert_eq!(governance::approved_change(&chain.state), None);
        assert_eq!(net.nodes[0].proven_views().len(), 3);
        super::takeover::all_agree_again(&mut net, 1);
    }
}

#[test]
fn the_founder_changes_nothing_after_it_has_handed_the_group_over() {
    let mut net = Net::with_history(Protocol::Bft, 3, 3, 31);
    net.order_posts(0, 0..1);
    let result = net.withheld_result();
    let kept = net.nodes[1].build(&result, |_| ());
    net.hand_over(0, &[0, 1, 2]);
    (0..3).for_each(|to| net.gossip(0, to, &result));
    net.assert_view_stays(1);

    // Even all producers together cannot put it into a block.
    let (chain, replica) = (net.nodes[1].chain(), net.nodes[1].driver().replica());
    let header = BlockHeader { timestamp: chain.head.timestamp, ..kept.header.clone() };
    let block = Arc::new(Block { header, ..Block::clone(&kept) });
    let refused = replica.local.execute_block::<BlsGeneration, _>(
        &net.nodes[1].journal,
        &replica.local.config.descriptor,
        block,
        &|_| None,
    );
    let why = refused.expect("readable").expect_err("it is not approved");
    assert!(why.contains("have not approved"), "{why}");
}

#[test]
fn no_owner_blocks_changes_by_its_nonces_or_results() {
    let mut net = Net::with_history(Protocol::Bft, 3, 3, 32);
    // While it is the only owner, participants follow it as far as its nonces may go.
    net.force(0, &net.request(&member(0), MAX_NUMBER, &[0, 1, 2]));
    net.run_for(3_000);
    let last = ChangeMessage::Request(Box::new(net.request(&member(0), 1 + NONCE_WINDOW, &[1, 2])));
    net.deliver(
        0,
        1,
        wire::encode_member(&net.nodes[0].chain().view().group, &member(0), &key(1), &last).bytes(),
    );
    assert_eq!(net.nodes[1].driver().replica().changing.newest_nonce(), 1 + NONCE_WINDOW);
    net.hand_over(0, &[0, 1, 2]);
    let id = net.propose_change(1, &[2, 1]);
    net.approve(2, &id);
    for nonce in [2, 2 + NONCE_WINDOW, 3 + NONCE_WINDOW, MAX_NUMBER] {
        net.force(0, &net.request(&member(0), nonce, &[0, 1, 2]));
    }
    net.await_producers(&[2, 1]);
    assert_eq!(net.nodes[1].ledger().proofs().expect("readable").len(), 3);
}

/// A group in which node 1 has had its change approved, and is down.
fn approved_but_not_run(seed: u64) -> Net {
    let mut net = Net::owned(Protocol::Bft, 3, 1, &[0, 1, 2], seed);
    net.announce(1, AnnounceType::AsProducer);
    net.await_candidates(2);
    net.run_for(1_000);
    let id = net.propose_change(1, &[1]);
    net.await_proposal(&id, |_| true);
    net.kill(1);
    net.approve(0, &id);
    net.await_proposal(&id, |record| record.status == Status::Done);
    net
}

#[test]
fn an_approval_ends_when_the_owners_change() {
    let mut net = approved_but_not_run(33);
    net.hand_over(0, &[0, 2]);
    net.start(1);
    net.assert_view_stays(1);
}

#[test]
fn an_approval_ends_after_a_day() {
    let mut net = approved_but_not_run(34);
    net.nodes.iter_mut().for_each(|node| node.ahead_ms = APPROVAL_NS / 1_000_000 + 1_000);
    net.start(1);
    net.assert_view_stays(1);
    assert_eq!(net.nodes[1].driver().status().pool, 0, "its result waits for ever");
}

#[test]
fn a_later_approval_replaces_a_change_and_one_from_before_that_fails() {
    let mut net = approved_but_not_run(35);
    net.announce(2, AnnounceType::AsProducer);
    net.await_candidates(3);
    net.run_for(1_000);
    let [first, rival] = [0, 2].map(|index| net.propose_change(index, &[2, 0]));
    net.approve(2, &first);
    net.await_producers(&[2, 0]);
    net.approve(0, &rival);
    net.await_proposal(&rival, |record| matches!(record.status, Status::Failed(_)));
    net.start(1);
    net.assert_view_stays(2);
}

#[cfg(feature = "mutants")]
#[test]
fn the_bugs_of_changes_are_caught() {
    use quorate_ledger::mutants::Mutant;
    fails_with(
        Mutant::ChangeByFounder,
        the_founder_changes_nothing_after_it_has_handed_the_group_over,
    );
    fails_with(Mutant::ChangeWithAnyNonce, no_owner_blocks_changes_by_its_nonces_or_results);
    fails_with(Mutant::ChangeApprovalStays, an_approval_ends_when_the_owners_change);
}
