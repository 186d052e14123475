//! An exhaustive search over the steps of [the model](quorate_testbed::modsmart), with four members of which one is a
//! traitor. For every set of reports that it meets, it also checks that the real [`choose`] allows no more than the model.
//!
//! # The state
//! What each of the three correct members has voted, in which regency and epoch it is, and where it was when each
//! regency began for it. Messages are not kept: what was said can arrive at any later time or never, so
//! everything that was ever said can be used in every transition. That covers all losses, delays and
//! duplicates, and crashes, since members remember exactly this.
//!
//! # The traitor
//! It leads every regency, so it also does whatever a correct leader might do. It proposes any value to anybody,
//! as far as a SYNC allows it: it picks the reports and adds one of its own, with anything in it. Its
//! WRITE and ACCEPT stand behind every value. It has members install regencies whenever it likes.
//! Early proposals (AHD-2) are among its choices. No ledger holds an ACCEPT back (AHD-1), which would only remove states.

use std::collections::BTreeMap;
use std::sync::Mutex;

use quorate_consensus::committee::Committee;
use quorate_consensus::modsmart::Regency;
use quorate_consensus::modsmart::message::{Collect, Report};
use quorate_consensus::modsmart::predicates::{Choice, choose, normalised};
use quorate_crypto::hash::Digest;
use quorate_crypto::view::ViewSignature;
use quorate_ledger::encoding::ids::Epoch;
use quorate_testbed::modsmart::{Action, Ballot, Knowledge, Member, Opening, Quorums};
use stateright::{Checker, HasDiscoveries, Model, Property};

/// Most regencies of a run.
const REGENCIES: usize = 3;

/// Two values are enough to break agreement.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug)]
enum Value {
    A,
    B,
}

const VALUES: [Value; 2] = [Value::A, Value::B];

impl From<Value> for Digest {
    fn from(value: Value) -> Self {
        Self([value as u8; 32])
    }
}

#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Debug)]
struct Correct {
    member: Member<Value>,
    /// The epoch in which each regency began, up to the one in force.
    since: [Epoch; REGENCIES],
}

type State = [Correct; 3];

/// For each correct member, the reports that it may have sent to one leader.
type Reported = Vec<Vec<(Epoch, Report)>>;

/// A mistake of the synchronization phase.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum Mistake {
    /// A quorum write in regency 0 counts as none.
    ZeroIsNothing,
    /// A report from after the current epoch counts as empty.
    LaterIsEmpty,
}

/// What is explored.
struct LeaderChangeModel {
    /// Thresholds. A committee of two has the quorum of `f + 1` for four members.
    committee: Committee,
    mistake: Option<Mistake>,
    regencies: u64,
    /// Epochs in which members vote. They can go on to one more.
    epochs: u64,
    most: usize,
    /// The results of [`Self::can_open`].
    known: Mutex<BTreeMap<Question, bool>>,
}

/// Whether the traitor can make a SYNC for `current` that allows `ballot`.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct Question {
    ballot: Ballot<Value>,
    current: Epoch,
    reported: Reported,
}

/// Everything that was said in a state, and everything that the traitor can add.
struct Said<'a> {
    model: &'a LeaderChangeModel,
    state: &'a State,
}

impl Said<'_> {
    fn decides(&self, epoch: Epoch, regency: Regency, value: Value) -> bool {
        self.accepts(Ballot { epoch, regency, value }) >= self.quorums().full
    }

    fn is_decided(&self, epoch: Epoch, value: Value) -> bool {
        (0..self.model.regencies).any(|at| self.decides(epoch, Regency(at), value))
    }
}

impl Knowledge<Value> for Said<'_> {
    fn quorums(&self) -> Quorums {
        self.model.quorums()
    }

    fn leads(&self, _: Regency) -> bool {
        false
    }

    fn is_elected(&self, regency: Regency) -> bool {
        regency.0 < self.model.regencies
    }

    fn is_proposed(&self, ballot: Ballot<Value>) -> bool {
        ballot.epoch.0 < self.model.epochs
    }

    fn writes(&self, ballot: Ballot<Value>) -> usize {
        1 + self.state.iter().filter(|it| it.member.writes.contains(&ballot)).count()
    }

    fn accepts(&self, ballot: Ballot<Value>) -> usize {
        1 + self.state.iter().filter(|it| it.member.accepts.contains(&ballot)).count()
    }

    fn has_decision_before(&self, epoch: Epoch, regency: Regency) -> bool {
        (0..epoch.0).any(|of| VALUES.iter().any(|value| self.decides(Epoch(of), regency, *value)))
    }

    /// The member has reached the ballot's epoch, so all earlier decisions have proofs.
    fn has_sync_for(&self, ballot: Ballot<Value>) -> bool {
        (0..=ballot.epoch.0).map(Epoch).any(|current| {
            let reporters = self.state.iter().filter(|it| it.member.regency >= ballot.regency);
            let mut reported: Reported =
                reporters.map(|it| self.model.reports(it, ballot.regency, current)).collect();
            reported.sort_unstable();
            let question = Question { ballot, current, reported };
            let mut known = self.model.known.lock().expect("one thread searches");
            *known.entry(question).or_insert_with_key(|it| self.model.can_open(it))
        })
    }

    fn has_applied_before(&self, _: Epoch) -> bool {
        true
    }
}

impl LeaderChangeModel {
    fn new(regencies: u64, epochs: u64) -> Self {
        assert!(regencies as usize <= REGENCIES, "the state has room for it");
        Self {
            committee: Committee::new(4),
            mistake: None,
            regencies,
            epochs,
            most: usize::MAX,
            known: Mutex::default(),
        }
    }

    fn quorums(&self) -> Quorums {
        Quorums::of(self.committee.size())
    }

    /// The reports that a member may have sent in a regency. A SYNC for `current` reads only the epoch of the others.
    fn reports(&self, of: &Correct, regency: Regency, current: Epoch) -> Vec<(Epoch, Report)> {
        let mut report = of.member.report(current, regency);
        if self.mistake == Some(Mistake::ZeroIsNothing) {
            report.quorum_write = report.quorum_write.filter(|(at, _)| *at > Regency(0));
        }
        let epochs = (of.since[regency.0 as usize].0..=of.member.epoch.0).map(Epoch);
        let sent = epochs.map(|epoch| match self.mistake {
            _ if epoch == current => (epoch, report.clone()),
            Some(Mistake::LaterIsEmpty) => (current, Report::default()),
            _ => (epoch, Report::default()),
        });
        sent.collect()
    }

    /// The traitor's reports: any quorum write or none, and all or nothing written.
    fn lies(regency: Regency, current: Epoch) -> Vec<(Epoch, Report)> {
        let last = Regency(regency.0 - 1);
        let full = BTreeMap::from(VALUES.map(|value| (Digest::from(value), last)));
        let mut lies = Vec::new();
        for write_set in [full, BTreeMap::new()] {
            lies.push((current, Report { quorum_write: None, write_set: write_set.clone() }));
            for at in 0..regency.0 {
                for value in VALUES {
                    let quorum_write = Some((Regency(at), Digest::from(value)));
                    lies.push((current, Report { quorum_write, write_set: write_set.clone() }));
                }
            }
        }
        lies
    }

    /// Tries each SYNC with at most one report of each member.
    fn can_open(&self, question: &Question) -> bool {
        let Question { ballot, current, .. } = *question;
        let lies = Self::lies(ballot.regency, current);
        let mut openings = vec![Opening { current, reports: Vec::new() }];
        for choices in question.reported.iter().chain([&lies]) {
            let mut longer = Vec::new();
            for opening in &openings {
                for report in choices {
                    let reports = opening.reports.iter().chain([report]).cloned().collect();
                    longer.push(Opening { current, reports });
                }
            }
            openings.extend(longer);
        }
        openings.iter().any(|opening| {
            let allows = opening.allows(self.quorums(), ballot.epoch, ballot.value.into());
            assert!(allows || !self.core_allows(opening, ballot), "{ballot:?} after {opening:?}");
            allows
        })
    }

    fn core_allows(&self, opening: &Opening, ballot: Ballot<Value>) -> bool {
        let collect = |(epoch, report): &(Epoch, Report)| Collect {
            epoch: *epoch,
            regency: ballot.regency,
            report: report.clone(),
            signature: ViewSignature([0; 64]),
        };
        let collects: Vec<Collect> = opening.reports.iter().map(collect).collect();
        let reports = normalised(opening.current, &collects).unwrap_or_default();
        choose(self.committee, &reports).is_some_and(|choice| {
            ballot.epoch > opening.current
                || [Choice::Free, Choice::Bound(ballot.value.into())].contains(&choice)
        })
    }

    /// Whether the reports of all correct members always let the next leader go on.
    fn sound(&self, state: &State) -> bool {
        let current = state.iter().map(|it| it.member.epoch).max().unwrap_or_default();
        let reports = state.each_ref().map(|it| it.member.report(current, Regency(self.regencies)));
        choose(self.committee, &reports).is_some()
    }

    /// Explores everything within the bounds, or until what is looked for is found.
    fn explore(self, wanted: HasDiscoveries) -> Findings {
        let most = self.most;
        let checker = self.checker().finish_when(wanted).target_state_count(most);
        let checker = checker.spawn_bfs().join();
        let found = checker.discoveries();
        let states = checker.unique_state_count();
        let path = |name: &&'static str| {
            Some(format!("{name}: {:#?}", found.get(*name)?.clone().into_vec()))
        };
        let violated = RULES.iter().filter_map(path).collect();
        let seen = SIGHTS.into_iter().filter(|name| found.contains_key(name)).collect();
        Findings { states, violated, seen }
    }
}

/// What must hold in every state.
const RULES: [&str; 2] = ["agreement", "soundness"];
/// What must be seen in some state.
const SIGHTS: [&str; 2] = ["decides after a change", "decides again after a change"];

struct Findings {
    states: usize,
    /// Rules that a state breaks, with the way there.
    violated: Vec<String>,
    seen: Vec<&'static str>,
}

impl Model for LeaderChangeModel {
    type State = State;
    type Action = (usize, Action<Value>);

    fn init_states(&self) -> Vec<State> {
        let new = |_| Correct { member: Member::new(Epoch(0)), since: [Epoch(0); REGENCIES] };
        vec![std::array::from_fn(new)]
    }

    /// Offers each member every vote and decision within the bounds, so that the guards alone choose.
    fn actions(&self, state: &State, actions: &mut Vec<Self::Action>) {
        let said = Said { model: self, state };
        for (who, Correct { member, .. }) in state.iter().enumerate() {
            let mut offer = |action: Action<Value>| {
                if member.check(action, &said).is_ok() {
                    actions.push((who, action));
                }
            };
            offer(Action::Install(member.regency.next()));
            for epoch in (0..self.epochs).map(Epoch) {
                for regency in (0..self.regencies).map(Regency) {
                    for value in VALUES {
                        let ballot = Ballot { epoch, regency, value };
                        offer(Action::Write(ballot));
                        offer(Action::Accept(ballot));
                        offer(Action::Decide(ballot));
                    }
                }
            }
        }
    }

    fn next_state(&self, state: &State, (who, action): Self::Action) -> Option<State> {
        let mut next = state.clone();
        let Correct { member, since } = &mut next[who];
        member.apply(action);
        if let Action::Install(regency) = action {
            since[regency.0 as usize] = member.epoch;
        }
        // The correct members are alike.
        next.sort_unstable();
        Some(next)
    }

    fn properties(&self) -> Vec<Property<Self>> {
        fn after(model: &LeaderChangeModel, state: &State, again: bool) -> bool {
            let said = Said { model, state };
            let decides = |at, value| said.decides(Epoch(0), Regency(at), value);
            VALUES.into_iter().any(|value| decides(0, value) == again && decides(1, value))
        }
        vec![
            Property::always(RULES[0], |model: &Self, state: &State| {
                let said = Said { model, state };
                let both = |epoch| VALUES.iter().all(|value| said.is_decided(Epoch(epoch), *value));
                !(0..model.epochs).any(both)
            }),
            Property::always(RULES[1], |table: &Self, state: &State| table.sound(state)),
            Property::sometimes(SIGHTS[0], |table: &Self, state: &State| {
                after(table, state, false)
            }),
            Property::sometimes(SIGHTS[1], |table: &Self, state: &State| after(table, state, true)),
        ]
    }
}

fn holds(name: &str, table: LeaderChangeModel) {
    let Findings { states, violated, seen } = table.explore(HasDiscoveries::AnyFailures);
    eprintln!("{name}: {states} states");
    assert!(violated.is_empty(), "{}", violated.join("\n"));
    assert_eq!(seen, SIGHTS, "the model is no good if nothing happens in it");
}

fn breaks_agreement(name: &str, table: LeaderChangeModel) {
    let findings = table.explore(HasDiscoveries::AllOf([RULES[0]].into()));
    eprintln!("{name}: seen after {} states", findings.states);
    let found = findings.violated.iter().any(|violated| violated.starts_with(RULES[0]));
    assert!(found, "{name}: two values are never decided");
}

#[test]
#[ignore = "slow"]
fn no_schedule_of_two_changes_decides_two_values() {
    holds("three regencies", LeaderChangeModel::new(3, 1));
}

#[test]
fn no_schedule_over_two_epochs_decides_two_values() {
    holds("two epochs", LeaderChangeModel::new(2, 2));
}

#[test]
#[ignore = "takes minutes: make sim-long"]
fn large_model_no_schedule_of_two_changes_over_two_epochs_decides_two_values() {
    let most = 20_000_000;
    holds(
        "three regencies, two epochs",
        LeaderChangeModel { most, ..LeaderChangeModel::new(3, 2) },
    );
}

#[test]
fn a_quorum_of_f_plus_1_is_seen_to_be_wrong() {
    breaks_agreement(
        "f + 1",
        LeaderChangeModel { committee: Committee::new(2), ..LeaderChangeModel::new(2, 1) },
    );
}

#[test]
fn regency_0_taken_for_nothing_is_seen_to_be_wrong() {
    let mistake = Some(Mistake::ZeroIsNothing);
    breaks_agreement("regency 0", LeaderChangeModel { mistake, ..LeaderChangeModel::new(2, 1) });
}

#[test]
fn later_reports_taken_for_empty_are_seen_to_be_wrong() {
    let mistake = Some(Mistake::LaterIsEmpty);
    breaks_agreement(
        "later reports",
        LeaderChangeModel { mistake, ..LeaderChangeModel::new(2, 1) },
    );
}
