//! Agreement over the proofs of a consensus change.

use std::collections::BTreeMap;

use quorate_consensus::committee::Committee;
use quorate_consensus::core::{Topic, Verified};
use quorate_consensus::honeybadger::message::{
    AgreementMessage, BroadcastMessage, ProofMessage, SlotMessage, Values,
};
use quorate_consensus::honeybadger::{ProofAgreement, ProofOutcome, shards};
use quorate_crypto::hash::Digest;
use quorate_crypto::threshold::NodeIndex;
use quorate_testbed::cluster::Cluster;
use quorate_testbed::network::Flight;
use rand::RngExt;

const INSTANCE: Digest = Digest([4; 32]);
const PREFIX: &[u8] = b"change/7/";

struct ProofHarness {
    cluster: Cluster<ProofAgreement, ProofMessage, ProofOutcome>,
}

quorate_testbed::deref_to!(ProofHarness, cluster: Cluster<ProofAgreement, ProofMessage, ProofOutcome>);

fn proof(me: NodeIndex) -> Vec<u8> {
    vec![me.0 as u8 + 1; 700]
}

impl ProofHarness {
    fn new(n: usize, seed: u64) -> Self {
        let mut table = Self { cluster: Cluster::asynchronous(n, seed, Topic::Change) };
        for me in table.everybody() {
            table.start(me, INSTANCE);
        }
        table
    }

    fn propose_all(&mut self) {
        self.everybody().into_iter().for_each(|me| self.propose(me));
    }

    fn start(&mut self, me: NodeIndex, instance: Digest) {
        let n = self.committee.size();
        self.open(me, |env, votes| {
            ProofAgreement::open(env, n, me, instance, Topic::Change, PREFIX, &votes)
        });
    }

    fn propose(&mut self, me: NodeIndex) {
        self.step(me, |agreement, env| agreement.propose(env, &proof(me)));
    }

    fn deliver(&mut self) -> bool {
        let Some(Flight { from, to, message, .. }) = self.network.receive() else { return false };
        self.step(to, |agreement, env| agreement.receive(env, from, Verified::assume(message)));
        true
    }

    /// The tick is over for all.
    fn give_up_all(&mut self) {
        for me in self.everybody() {
            self.step(me, ProofAgreement::give_up);
        }
        while self.deliver() {}
    }

    fn ask_again(&mut self) {
        for to in self.everybody() {
            for other in self.everybody() {
                self.step(other, |agreement, _| agreement.resend(to));
            }
        }
    }

    /// The common outcome of the correct, if they have one.
    fn outcome(&self) -> Option<ProofOutcome> {
        let outcomes: Vec<Option<&ProofOutcome>> =
            self.correct().iter().map(|me| self.decision(*me)).collect();
        let known = outcomes.iter().flatten().next().copied();
        assert!(outcomes.iter().flatten().all(|o| Some(*o) == known), "all end the same");
        if outcomes.iter().all(Option::is_some) { known.cloned() } else { None }
    }
}

fn all(n: usize) -> ProofOutcome {
    let members = (0..n as u16).map(NodeIndex);
    ProofOutcome::All(members.map(|me| (me, proof(me))).collect::<BTreeMap<_, _>>())
}

#[test]
fn all_proofs_are_agreed_on() {
    for n in [1, 2, 3, 4, 5, 7, 10] {
        for seed in 0..30 {
            let mut table = ProofHarness::new(n, seed);
            table.propose_all();
            while table.deliver() {}
            assert_eq!(table.outcome(), Some(all(n)), "n {n} seed {seed}");
        }
    }
}

/// Unlike an epoch, n - f proofs are not enough: without the tick nothing is given up.
#[test]
fn a_late_proof_is_waited_for() {
    let mut table = ProofHarness::new(4, 8);
    for me in table.everybody().into_iter().skip(1) {
        table.propose(me);
    }
    while table.deliver() {}
    assert_eq!(table.outcome(), None);
    table.propose(NodeIndex(0));
    while table.deliver() {}
    assert_eq!(table.outcome(), Some(all(4)));
}

#[test]
fn a_silent_participant_is_missing_after_the_tick() {
    for n in [4, 7] {
        for seed in 0..40 {
            let mut table = ProofHarness::new(n, seed);
            let silent = NodeIndex((seed as usize % n) as u16);
            table.silence(silent);
            table.propose_all();
            while table.deliver() {}
            assert_eq!(table.outcome(), None);
            table.give_up_all();
            assert_eq!(table.outcome(), Some(ProofOutcome::Missing(vec![silent])));
        }
    }
}

/// Ticks that are over at different moments, and a liar: whatever comes out, it is one outcome.
#[test]
fn early_ticks_and_liars_split_nobody() {
    let (mut complete, mut missing) = (0, 0);
    for seed in 0..300 {
        let mut table = ProofHarness::new(4, seed);
        let liar = NodeIndex((seed % 4) as u16);
        if seed % 3 == 0 {
            table.traitors.insert(
                liar,
                Box::new(|from, to, mut message, rng| {
                    let committee = Committee::new(4);
                    let lie = rng.random_bool(0.5);
                    match &mut message.body {
                        SlotMessage::Broadcast(BroadcastMessage::Init(fragment))
                            if message.proposer == from && to.0 % 2 == 0 =>
                        {
                            *fragment =
                                shards::split(committee, b"two-faced").swap_remove(to.get());
                        }
                        SlotMessage::Agreement(
                            AgreementMessage::BVal { value, .. }
                            | AgreementMessage::Aux { value, .. }
                            | AgreementMessage::Term { value, .. },
                        ) => *value = lie,
                        SlotMessage::Agreement(AgreementMessage::Conf { values, .. }) => {
                            *values = Values::one(lie);
                        }
                        _ => {}
                    }
                    vec![message]
                }),
            );
        }
        for me in table.everybody() {
            if seed % 3 != 1 || me != liar {
                table.propose(me);
            }
        }
        for me in table.everybody() {
            for _ in 0..table.network.rng.random_range(0..150_u8) {
                table.deliver();
            }
            table.step(me, ProofAgreement::give_up);
        }
        while table.deliver() {}
        match table.outcome() {
            Some(ProofOutcome::All(_)) => complete += 1,
            Some(ProofOutcome::Missing(members)) => {
                assert!(!members.is_empty());
                missing += 1;
            }
            None => panic!("seed {seed} does not end"),
        }
    }
    assert!(complete > 30 && missing > 30, "{complete} complete, {missing} missing");
}

#[test]
fn a_proof_that_is_no_value_is_missing() {
    let mut table = ProofHarness::new(4, 0);
    let liar = NodeIndex(2);
    let tree = {
        let shard = |i: u8| vec![i; 10];
        let shards: Vec<Vec<u8>> = (0..4).map(shard).collect();
        (quorate_ledger::encoding::merkle::MerkleTree::from_leaves(&shards), shards)
    };
    table.traitors.insert(
        liar,
        Box::new(move |from, to, mut message, _| {
            if let SlotMessage::Broadcast(
                BroadcastMessage::Init(fragment) | BroadcastMessage::Echo(fragment),
            ) = &mut message.body
                && message.proposer == from
            {
                // INIT is at the receiver's position, ECHO at the sender's; sending both for each is
                // simplest: only INIT is needed here.
                fragment.root = tree.0.root();
                fragment.shard = tree.1[to.get()].clone().into();
                fragment.path = tree.0.proof(to.get()).unwrap();
            }
            vec![message]
        }),
    );
    table.propose_all();
    while table.deliver() {}
    table.give_up_all();
    assert_eq!(table.outcome(), Some(ProofOutcome::Missing(vec![liar])));
}

#[test]
fn restarts_change_nothing() {
    for n in [1, 2, 4] {
        for seed in 0..80 {
            let mut table = ProofHarness::new(n, seed);
            for round in 0..4 {
                table.propose_all();
                for _ in 0..table.network.rng.random_range(0..40 * n) {
                    table.deliver();
                }
                for me in table.everybody() {
                    if round % 2 == 0 || table.network.chance(50) {
                        table.crash(me);
                    }
                }
                for me in table.everybody() {
                    if !table.is_up(me) {
                        table.start(me, INSTANCE);
                    }
                }
            }
            table.propose_all();
            for _ in 0..10 {
                while table.deliver() {}
                table.ask_again();
            }
            assert_eq!(table.outcome(), Some(all(n)), "n {n} seed {seed}");
        }
    }
}

/// The next attempt is another instance: what was said in the last one neither binds nor disturbs.
#[test]
fn attempts_are_separate() {
    let mut table = ProofHarness::new(4, 2);
    table.propose_all();
    for _ in 0..40 {
        table.deliver();
    }
    let next = Digest([5; 32]);
    for me in table.everybody() {
        table.start(me, next);
        let old = table.members[me.get()].disk.notes();
        assert!(old.iter().all(|(_, bytes)| bytes.starts_with(&next.0[..8])), "old notes go");
        table.propose(me);
    }
    while table.deliver() {}
    assert_eq!(table.outcome(), Some(all(4)));
    assert!(table.everybody().iter().all(|me| table.core(*me).instance() == next));
}
