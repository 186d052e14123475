//! Reliable broadcast alone: thresholds, totality, and one vote for each sender.

use std::collections::BTreeSet;

use quorate_consensus::committee::Committee;
use quorate_consensus::core::Topic;
use quorate_consensus::evidence::Fault;
use quorate_consensus::honeybadger::message::BroadcastMessage::{Echo, Init, Ready};
use quorate_consensus::honeybadger::message::{BroadcastMessage, Fragment};
use quorate_consensus::honeybadger::parts::{Broadcast, Delivery, Notes, SlotContext};
use quorate_consensus::honeybadger::shards;
use quorate_consensus::limits::MAX_PROPOSAL;
use quorate_crypto::threshold::NodeIndex;
use quorate_testbed::cluster::Cluster;
use quorate_testbed::network::Flight;
use rand::RngExt;

const PROPOSER: NodeIndex = NodeIndex(0);

struct BroadcastHarness {
    cluster: Cluster<Broadcast, BroadcastMessage, Delivery>,
}

quorate_testbed::deref_to!(BroadcastHarness, cluster: Cluster<Broadcast, BroadcastMessage, Delivery>);

impl BroadcastHarness {
    fn new(n: usize, seed: u64) -> Self {
        let mut cluster = Cluster::asynchronous(n, seed, Topic::Vote);
        for me in cluster.everybody() {
            let notes = Notes::new(Topic::Vote, b"test", [1; 8]);
            let seat = SlotContext { committee: cluster.committee, me, proposer: PROPOSER, notes };
            let (broadcast, step) = Broadcast::open(seat, &[]);
            assert!(step.is_empty());
            cluster.open(me, |_, _| (broadcast, step));
        }
        Self { cluster }
    }

    fn propose(&mut self, value: &[u8]) {
        self.step(PROPOSER, |broadcast, _| broadcast.propose(value));
    }

    fn hear(&mut self, me: u16, from: u16, message: BroadcastMessage) {
        self.step(NodeIndex(me), |broadcast, _| broadcast.receive(NodeIndex(from), message));
    }

    fn run(&mut self) {
        while let Some(Flight { from, to, message, .. }) = self.network.receive() {
            self.hear(to.0, from.0, message);
        }
    }
}

fn value(n: usize, length: usize) -> Delivery {
    Delivery::Value(vec![n as u8; length].into())
}

#[test]
fn all_deliver_what_was_proposed() {
    for n in [1, 2, 3, 4, 5, 6, 7, 10, 13] {
        for length in [0, 1, 2, 5, 1_000, 65_537] {
            for seed in 0..5 {
                let mut table = BroadcastHarness::new(n, seed);
                table.propose(&vec![n as u8; length]);
                table.run();
                for member in &table.members {
                    assert_eq!(member.outputs, [value(n, length)], "n {n} length {length}");
                }
                assert_eq!(table.evidence, []);
            }
        }
    }
}

#[test]
fn the_largest_proposal_fits() {
    let mut table = BroadcastHarness::new(4, 0);
    table.propose(&vec![4; MAX_PROPOSAL]);
    table.run();
    assert!(table.members.iter().all(|member| member.outputs == [value(4, MAX_PROPOSAL)]));
    // A byte more is nobody's proposal: its shards are refused.
    let fragments = shards::split(Committee::new(4), &vec![4; MAX_PROPOSAL + 8]);
    let mut table = BroadcastHarness::new(4, 0);
    table.hear(1, 0, Init(fragments[1].clone()));
    assert_eq!(table.evidence[0].1.fault, Fault::BadShard);
}

/// All or nobody: a proposer that gives some members nothing, or another proposal.
#[test]
fn either_all_deliver_or_nobody() {
    let (mut some, mut none) = (0, 0);
    for n in [4, 7, 10] {
        for seed in 0..200 {
            let mut table = BroadcastHarness::new(n, seed);
            let committee = table.committee;
            let first = shards::split(committee, b"first");
            let second = shards::split(committee, b"the second one");
            for to in committee.members().skip(1) {
                let fragments = match table.network.rng.random_range(0..10_u8) {
                    0..=6 => &first,
                    7..=8 => &second,
                    _ => continue,
                };
                let (init, echo, ready) = (
                    Init(fragments[to.get()].clone()),
                    Echo(fragments[0].clone()),
                    Ready(fragments[0].root),
                );
                table.network.send(PROPOSER, to, init);
                table.network.send(PROPOSER, to, echo);
                if table.network.chance(50) {
                    table.network.send(PROPOSER, to, ready);
                }
            }
            table.silence(PROPOSER);
            table.run();
            let delivered: Vec<_> = table.members[1..].iter().map(|m| &m.outputs).collect();
            let distinct: BTreeSet<String> = delivered.iter().map(|d| format!("{d:?}")).collect();
            assert_eq!(distinct.len(), 1, "n {n} seed {seed}: {distinct:?}");
            if delivered[0].is_empty() { none += 1 } else { some += 1 }
        }
    }
    assert!(some > 20 && none > 20, "{some} delivered, {none} not");
}

fn fragments() -> Vec<Fragment> {
    shards::split(Committee::new(4), b"a proposal of some length")
}

fn ready_said(table: &BroadcastHarness) -> bool {
    let ready =
        |Flight { message: m, .. }: &Flight<NodeIndex, BroadcastMessage>| matches!(m, Ready(_));
    table.network.flying.iter().any(ready)
}

#[test]
fn ready_needs_n_minus_f_echo() {
    let mut table = BroadcastHarness::new(4, 0);
    let fragments = fragments();
    table.hear(1, 2, Echo(fragments[2].clone()));
    table.hear(1, 2, Echo(fragments[2].clone()));
    table.hear(1, 3, Echo(fragments[3].clone()));
    assert!(!ready_said(&table), "two senders are not three");
    table.hear(1, 0, Init(fragments[1].clone()));
    assert!(ready_said(&table), "the own ECHO is the third");
    assert_eq!(table.members[1].outputs, []);
    table.hear(1, 2, Ready(fragments[0].root));
    assert_eq!(table.members[1].outputs, []);
    table.hear(1, 3, Ready(fragments[0].root));
    assert_eq!(table.members[1].outputs.len(), 1, "its own READY is the third");
}

#[test]
fn ready_of_one_correct_member_is_amplified() {
    let mut table = BroadcastHarness::new(4, 0);
    let root = fragments()[0].root;
    table.hear(1, 2, Ready(root));
    table.hear(1, 2, Ready(root));
    assert!(!ready_said(&table));
    table.hear(1, 3, Ready(root));
    assert!(ready_said(&table));
    assert_eq!(table.members[1].outputs, [], "n - 2f shards are needed");
    table.hear(1, 2, Echo(fragments()[2].clone()));
    assert_eq!(table.members[1].outputs, []);
    table.hear(1, 3, Echo(fragments()[3].clone()));
    assert_eq!(table.members[1].outputs.len(), 1);
}

#[test]
fn a_shard_counts_only_at_its_senders_position() {
    let fragments = fragments();
    let cases: [(u16, BroadcastMessage, Fault); 5] = [
        (0, Init(fragments[2].clone()), Fault::BadShard),
        (2, Init(fragments[1].clone()), Fault::Malformed),
        (2, Echo(fragments[3].clone()), Fault::BadShard),
        (2, Echo(fragments[1].clone()), Fault::BadShard),
        (2, Echo(Fragment { path: Vec::new(), ..fragments[2].clone() }), Fault::BadShard),
    ];
    for (from, message, fault) in cases {
        let mut table = BroadcastHarness::new(4, 0);
        table.hear(1, from, message);
        assert_eq!(table.evidence[0].1.fault, fault);
        assert_eq!(table.evidence[0].1.member, NodeIndex(from));
        assert!(table.network.flying.is_empty());
    }
}

#[test]
fn a_second_vote_is_evidence() {
    let (first, second) = (fragments(), shards::split(Committee::new(4), b"another"));
    let pairs = [
        (Echo(first[2].clone()), Echo(second[2].clone())),
        (Ready(first[0].root), Ready(second[0].root)),
    ];
    for (one, other) in pairs {
        let mut table = BroadcastHarness::new(4, 0);
        table.hear(1, 2, one.clone());
        table.hear(1, 2, one);
        assert_eq!(table.evidence, []);
        table.hear(1, 2, other);
        assert_eq!(table.evidence[0].1.fault, Fault::Equivocation);
    }
}

#[test]
#[should_panic(expected = "proposes once")]
fn a_second_proposal_is_our_own_mistake() {
    let mut table = BroadcastHarness::new(4, 0);
    table.propose(b"one");
    table.propose(b"two");
}
