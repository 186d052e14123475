//! Binary agreement alone: mixed inputs, adversarial order, liars, crashes, and the coin's secrecy.

use std::collections::{BTreeMap, BTreeSet};

use quorate_consensus::committee::Committee;
use quorate_consensus::core::{Step, Target, Topic};
use quorate_consensus::honeybadger::message::AgreementMessage::{Aux, BVal, Conf, Share, Term};
use quorate_consensus::honeybadger::message::{AgreementMessage, Values};
use quorate_consensus::honeybadger::parts::{
    Agreement, Coin, ESTIMATE, Notes, ParsedNote, SlotContext, Vote, VoteKind,
};
use quorate_crypto::hash::Digest;
use quorate_crypto::threshold::NodeIndex;
use quorate_testbed::cluster::{Cluster, Sent};
use quorate_testbed::journal::Note;
use quorate_testbed::keyed::KeyedKeys;
use quorate_testbed::network::Flight;
use rand::RngExt;

#[derive(Clone, Copy, PartialEq, Debug)]
enum CoinKind {
    Threshold,
    Public,
}

fn notes() -> Notes {
    Notes::new(Topic::Vote, b"test", [1; 8])
}

struct AgreementHarness {
    source: CoinKind,
    /// Makes the coins of each seed different.
    name: u64,
    cluster: Cluster<Agreement<KeyedKeys>, AgreementMessage, bool>,
    /// An adversary that shows each member the value of its own parity first.
    splits: bool,
    /// Who said CONF (or a TERM that stands for it) to whom: receiver, round.
    confirmed: BTreeMap<(NodeIndex, u64), BTreeSet<NodeIndex>>,
    terms: BTreeMap<NodeIndex, Vec<(NodeIndex, u64)>>,
    released: BTreeSet<(NodeIndex, u64)>,
    last_round: u64,
    shares: usize,
}

quorate_testbed::deref_to!(AgreementHarness, cluster: Cluster<Agreement<KeyedKeys>, AgreementMessage, bool>);

impl AgreementHarness {
    fn new(n: usize, seed: u64, source: CoinKind) -> Self {
        let mut table = Self {
            source,
            name: seed,
            cluster: Cluster::asynchronous(n, seed, Topic::Vote),
            splits: seed.is_multiple_of(2),
            confirmed: BTreeMap::new(),
            terms: BTreeMap::new(),
            released: BTreeSet::new(),
            last_round: 0,
            shares: 0,
        };
        for me in table.everybody() {
            table.start(me);
        }
        table
    }

    fn start(&mut self, me: NodeIndex) {
        let committee = self.committee;
        let notes = notes();
        let votes = self.votes(me);
        let proposer = NodeIndex(0);
        let coin = match self.source {
            CoinKind::Threshold => {
                let keys = KeyedKeys::committee(committee.size()).swap_remove(me.get());
                Coin::Threshold { keys, name: self.name.to_be_bytes().to_vec() }
            }
            CoinKind::Public => Coin::Public { seed: Digest([7; 32]), proposer },
        };
        let seat = SlotContext { committee, me, proposer, notes };
        let sent = self.open(me, |_, _| Agreement::open(seat, coin, &votes));
        self.audit(me, &sent);
    }

    /// What a member remembers.
    fn votes(&self, me: NodeIndex) -> Vec<Vote> {
        let stored = self.members[me.get()].disk.notes();
        let read = |(key, bytes): &Note| match notes().read(key, bytes) {
            ParsedNote::Vote(vote) => Some(vote),
            ParsedNote::Stale | ParsedNote::Foreign => None,
        };
        stored.iter().filter_map(read).collect()
    }

    /// A member has one estimate in a round, also across restarts.
    fn check_estimates(&self) {
        for me in self.everybody() {
            let mut rounds = BTreeSet::new();
            for vote in self.votes(me) {
                let bval = matches!(vote.kind, VoteKind::BValFalse | VoteKind::BValTrue);
                if bval && vote.payload == [ESTIMATE] {
                    assert!(rounds.insert(vote.round), "{me} has two estimates");
                }
            }
        }
    }

    fn input(&mut self, me: NodeIndex, value: bool) {
        let sent = self.step(me, |agreement, _| agreement.input(value));
        self.audit(me, &sent);
    }

    fn hear(&mut self, me: NodeIndex, from: NodeIndex, message: AgreementMessage) {
        let sent = self.step(me, |agreement, _| agreement.receive(from, message));
        self.audit(me, &sent);
    }

    fn repeat(&mut self, me: NodeIndex, to: NodeIndex) -> Sent<AgreementMessage> {
        self.step(me, |agreement, _| {
            let mut step = Step::new();
            agreement.repeat(to, &mut step);
            step
        })
    }

    fn audit(&mut self, me: NodeIndex, sent: &[(Target, AgreementMessage)]) {
        sent.iter().for_each(|(_, message)| self.observe(me, message));
    }

    /// The coin must not be known before `n - f` members are bound by their CONF.
    fn observe(&mut self, me: NodeIndex, message: &AgreementMessage) {
        match message {
            Conf { round, .. } => {
                self.last_round = self.last_round.max(*round);
                self.confirmed.entry((me, *round)).or_default().insert(me);
            }
            Term { from, .. } => {
                self.terms.entry(me).or_default().push((me, *from));
            }
            Share { round, .. } => {
                self.shares += 1;
                // After a restart it is only said again.
                if !self.released.insert((me, *round)) {
                    return;
                }
                let mut bound = self.confirmed.get(&(me, *round)).cloned().unwrap_or_default();
                let terms = self.terms.get(&me).into_iter().flatten();
                bound.extend(terms.filter(|(_, from)| from <= round).map(|(who, _)| *who));
                assert!(bound.contains(&me), "{me} releases a share before its own CONF");
                assert!(bound.len() >= self.committee.correct(), "{me} releases too early");
            }
            _ => {}
        }
    }

    fn deliver(&mut self) -> bool {
        let favoured = |Flight { to, message, .. }: &Flight<NodeIndex, AgreementMessage>| {
            let own = to.0 % 2 == 1;
            match message {
                BVal { value, .. } | Aux { value, .. } | Term { value, .. } => *value == own,
                Conf { values, .. } => *values == Values::one(own),
                Share { .. } | AgreementMessage::Coin { .. } => true,
            }
        };
        let next = match self.network.flying.iter().position(favoured) {
            Some(at) if self.splits && !self.network.chance(6) => self.network.flying.remove(at),
            _ => self.network.receive(),
        };
        let Some(Flight { from, to, message, .. }) = next else { return false };
        match &message {
            Conf { round, .. } => {
                self.confirmed.entry((to, *round)).or_default().insert(from);
            }
            Term { from: first, .. } => {
                self.terms.entry(to).or_default().push((from, *first));
            }
            _ => {}
        }
        self.hear(to, from, message);
        true
    }

    fn ask_again(&mut self) {
        for to in self.everybody() {
            for other in self.everybody().into_iter().filter(|other| *other != to) {
                let sent = self.repeat(other, to);
                self.audit(other, &sent);
            }
        }
    }

    fn finished(&self) -> bool {
        self.correct().iter().all(|me| self.decision(*me).is_some())
    }

    /// Runs to the end and returns the common decision.
    fn run(&mut self) -> bool {
        let mut left = 300_000;
        for _ in 0..50 {
            while !self.finished() && self.deliver() {
                left -= 1;
                assert!(left > 0, "round {} and no end", self.last_round);
            }
            if self.finished() {
                break;
            }
            self.ask_again();
        }
        self.check_estimates();
        let correct = self.correct();
        let decided: BTreeSet<bool> =
            correct.iter().map(|me| *self.decision(*me).expect("all decide")).collect();
        assert_eq!(decided.len(), 1, "all decide the same");
        self.assert_no_false_evidence();
        decided.contains(&true)
    }

    fn crash(&mut self, me: NodeIndex) {
        self.cluster.crash(me);
        self.confirmed.retain(|(who, _), _| *who != me);
        self.terms.remove(&me);
    }
}

fn mixed(table: &mut AgreementHarness) {
    for me in table.everybody() {
        let value = table.network.rng.random_bool(0.5);
        table.input(me, value);
    }
}

#[test]
fn one_input_of_all_is_the_decision() {
    for source in [CoinKind::Threshold, CoinKind::Public] {
        for n in [1, 2, 3, 4, 7, 10] {
            for value in [false, true] {
                for seed in 0..20 {
                    let mut table = AgreementHarness::new(n, seed, source);
                    for me in table.everybody() {
                        table.input(me, value);
                    }
                    assert_eq!(table.run(), value);
                    assert_eq!(table.shares, 0, "the fixed coins suffice");
                }
            }
        }
    }
}

#[test]
fn mixed_inputs_end_in_any_order() {
    let mut late = 0;
    for source in [CoinKind::Threshold, CoinKind::Public] {
        for (n, seeds) in [(2, 60), (3, 60), (4, 400), (7, 80), (10, 25)] {
            for seed in 0..seeds {
                let mut table = AgreementHarness::new(n, seed, source);
                mixed(&mut table);
                table.run();
                late += usize::from(table.last_round >= 2);
            }
        }
    }
    assert!(late > 20, "{late} runs needed a real coin");
}

#[test]
fn liars_cannot_split_it() {
    let mut late = 0;
    for (n, seeds) in [(4, 400), (7, 100), (10, 20)] {
        for seed in 0..seeds {
            let mut table = AgreementHarness::new(n, seed, CoinKind::Threshold);
            for i in 0..Committee::new(n).faulty() {
                let who = NodeIndex(((seed as usize + i) % n) as u16);
                table.traitors.insert(
                    who,
                    Box::new(|_, to, message, rng| {
                        let own = to.0 % 2 == 1;
                        let lie = if rng.random_bool(0.8) { own } else { !own };
                        vec![match message {
                            BVal { round, .. } => BVal { round, value: lie },
                            Aux { round, .. } => Aux { round, value: lie },
                            Conf { round, .. } => Conf { round, values: Values::one(lie) },
                            Term { from, .. } => {
                                let from = if rng.random_bool(0.5) { 0 } else { from };
                                Term { value: lie, from }
                            }
                            Share { round, mut share } => {
                                share[0] ^= 1;
                                Share { round, share }
                            }
                            coin @ AgreementMessage::Coin { .. } => coin,
                        }]
                    }),
                );
            }
            mixed(&mut table);
            table.run();
            late += usize::from(table.last_round >= 2);
        }
    }
    assert!(late > 20, "{late} runs needed a real coin");
}

#[test]
fn crashes_change_no_decision() {
    for (n, seeds) in [(1, 10), (2, 60), (4, 300), (7, 60)] {
        for seed in 0..seeds {
            let mut table = AgreementHarness::new(n, seed, CoinKind::Threshold);
            mixed(&mut table);
            for _ in 0..4 {
                for _ in 0..table.network.rng.random_range(0..20 * n) {
                    table.deliver();
                }
                let all = table.network.chance(50);
                for me in table.everybody() {
                    if all || table.network.chance(38) {
                        table.crash(me);
                        table.start(me);
                    }
                }
            }
            table.run();
        }
    }
}

/// A member without an input learns the decision from f + 1 TERM, and f are not enough.
#[test]
fn term_of_one_correct_member_decides() {
    let mut table = AgreementHarness::new(4, 0, CoinKind::Threshold);
    let term = Term { value: false, from: 5 };
    let me = NodeIndex(0);
    let mut hear = |from| {
        table.hear(me, NodeIndex(from), term.clone());
        table.decision(me).copied()
    };
    assert_eq!(hear(1), None);
    assert_eq!(hear(1), None, "one vote for each sender");
    assert_eq!(hear(2), Some(false));
    let said: Vec<AgreementMessage> =
        table.network.flying.iter().map(|Flight { message, .. }| message.clone()).collect();
    assert!(said.contains(&term), "its own TERM counts from the same round on");
    assert!(said.contains(&BVal { round: 0, value: false }));
}

/// Two different votes of a kind are evidence; the first counts.
#[test]
fn a_second_vote_is_evidence() {
    let pairs = [
        (Aux { round: 1, value: true }, Aux { round: 1, value: false }),
        (
            Conf { round: 3, values: Values::one(true) },
            Conf { round: 3, values: Values::one(false) },
        ),
        (Term { value: true, from: 2 }, Term { value: true, from: 3 }),
    ];
    for (first, second) in pairs {
        let mut table = AgreementHarness::new(4, 0, CoinKind::Threshold);
        for (message, accused) in [(&first, 0), (&first, 0), (&second, 1)] {
            table.hear(NodeIndex(0), NodeIndex(1), message.clone());
            assert_eq!(table.evidence.len(), accused, "{message:?}");
        }
    }
}

/// Rounds too far ahead are not kept.
#[test]
fn far_rounds_cost_nothing() {
    let mut table = AgreementHarness::new(4, 0, CoinKind::Threshold);
    for round in [9, 10, 1 << 40, u64::MAX] {
        let agreement = table.members[0].core.as_mut().unwrap();
        for message in
            [BVal { round, value: true }, Aux { round, value: true }, Aux { round, value: false }]
        {
            let step = agreement.receive(NodeIndex(1), message);
            assert!(step.is_empty(), "not even kept to be compared");
        }
    }
}

/// A member that is behind gets the coin of its round from one that has passed it.
#[test]
fn laggards_get_the_coin() {
    let mut served = 0;
    for seed in 0..400 {
        let mut table = AgreementHarness::new(4, seed, CoinKind::Threshold);
        mixed(&mut table);
        let coin = |Flight { message: m, .. }: &Flight<NodeIndex, AgreementMessage>| {
            matches!(m, AgreementMessage::Coin { .. })
        };
        let mut seen = false;
        while !table.finished() && table.deliver() {
            seen |= table.network.flying.iter().any(coin);
        }
        served += usize::from(seen);
        table.run();
    }
    assert!(served > 5, "coins were forwarded in {served} runs");
}

/// Saying everything again goes to the one that asked.
#[test]
fn repeats_go_to_one() {
    let mut table = AgreementHarness::new(4, 1, CoinKind::Threshold);
    mixed(&mut table);
    table.run();
    let sent = table.repeat(NodeIndex(2), NodeIndex(1));
    assert!(!sent.is_empty());
    assert!(sent.iter().all(|(to, _)| *to == Target::One(NodeIndex(1))));
}

/// A member that has passed a round still relays BVAL in it: with a silent traitor, the last one in
/// that round needs the relays of all correct members. (Found by the model.)
#[test]
fn who_has_passed_a_round_still_relays_in_it() {
    for restarts in [false, true] {
        let mut table = AgreementHarness::new(4, 1, CoinKind::Public);
        let [a, b, c, traitor] = [0, 1, 2, 3].map(NodeIndex);
        table.silence(traitor);
        table.network.duplication = 0;
        table.stop(traitor);
        for (me, value) in [(a, false), (b, false), (c, true)] {
            table.input(me, value);
        }
        let bval = |value| BVal { round: 0, value };
        let aux = Aux { round: 0, value: false };
        let conf = Conf { round: 0, values: Values::one(false) };
        let script = [
            (a, c, bval(false)),
            (b, c, bval(false)),
            (traitor, b, bval(true)),
            (c, b, bval(true)),
            (b, a, bval(false)),
            (c, a, bval(false)),
            (c, a, aux.clone()),
            (traitor, a, aux.clone()),
            (a, c, aux.clone()),
            (traitor, c, aux),
            (c, a, conf.clone()),
            (traitor, a, conf),
        ];
        let find = |table: &AgreementHarness, from, to, message: &AgreementMessage| {
            table
                .network
                .flying
                .iter()
                .position(|f| (f.from, f.to, &f.message) == (from, to, message))
        };
        for (from, to, message) in script {
            match find(&table, from, to, &message) {
                Some(at) => drop(table.network.flying.remove(at)),
                None => assert_eq!(from, traitor, "{from} has not said {message:?}"),
            }
            table.hear(to, from, message);
        }
        let next = BVal { round: 1, value: false };
        assert!(find(&table, a, c, &next).is_some(), "the first has passed round 0");
        assert!(find(&table, a, c, &bval(true)).is_none(), "before it heard of a 1");
        if restarts {
            table.crash(a);
            table.start(a);
        }
        table.run();
    }
}
