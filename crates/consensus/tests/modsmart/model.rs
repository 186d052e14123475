//! A model of the normal and the synchronization phase: four members of which one is a traitor, explored state by
//! state. What a leader may propose is decided by the real [`choose`].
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

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Mutex;

use quorate_consensus::committee::Committee;
use quorate_consensus::modsmart::Regency;
use quorate_consensus::modsmart::message::Report;
use quorate_consensus::modsmart::predicates::{Choice, choose};
use quorate_crypto::hash::Digest;
use stateright::{Checker, HasDiscoveries, Model, Property};

/// Most regencies and voting epochs of a run.
const REGENCIES: usize = 3;
const EPOCHS: usize = 2;

/// A vote in one epoch and regency.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug)]
enum Vote {
    None,
    Wrote(bool),
    Accepted(bool),
}

impl Vote {
    fn wrote(self, value: bool) -> bool {
        self == Self::Wrote(value) || self.accepted(value)
    }

    fn accepted(self, value: bool) -> bool {
        self == Self::Accepted(value)
    }
}

/// Votes in one epoch, by regency.
type Votes = [Vote; REGENCIES];

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug)]
struct Member {
    epoch: usize,
    regency: usize,
    /// The epoch in which each regency began, up to the one in force.
    since: [usize; REGENCIES],
    votes: [Votes; EPOCHS],
}

type State = [Member; 3];

/// A transition: a member, and what it is afterwards.
type Action = (usize, Member);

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
    regencies: usize,
    /// Epochs in which members vote. They can go on to one more.
    epochs: usize,
    most: usize,
    /// What a SYNC with these reports of correct members allows, in this regency: bits of the values.
    known: Mutex<BTreeMap<(usize, Vec<Votes>), u8>>,
}

const VALUES: [bool; 2] = [false, true];

const fn bit(value: bool) -> u8 {
    1 << value as u8
}

fn hash(value: bool) -> Digest {
    Digest([bit(value); 32])
}

impl LeaderChangeModel {
    fn new(regencies: usize, epochs: usize) -> Self {
        assert!(regencies <= REGENCIES && epochs <= EPOCHS, "the state has room for it");
        Self {
            committee: Committee::new(4),
            mistake: None,
            regencies,
            epochs,
            most: usize::MAX,
            known: Mutex::default(),
        }
    }

    /// Votes of correct members that are enough, as the traitor's is always there.
    fn needed(&self) -> usize {
        self.committee.correct() - 1
    }

    /// What a member reports of its votes in an epoch, to the leader of `regency`.
    fn report(&self, votes: &Votes, regency: usize) -> Report {
        let mut report = Report::default();
        for (at, vote) in votes.iter().enumerate().take(regency) {
            let at = Regency(at as u64);
            if let Vote::Wrote(value) | Vote::Accepted(value) = vote {
                report.write_set.insert(hash(*value), at);
            }
            if let Vote::Accepted(value) = vote {
                report.quorum_write = Some((at, hash(*value)));
            }
        }
        if self.mistake == Some(Mistake::ZeroIsNothing) {
            report.quorum_write = report.quorum_write.filter(|(at, _)| *at > Regency(0));
        }
        report
    }

    /// The traitor's reports: any quorum write or none, and all or nothing written.
    fn lies(regency: usize) -> Vec<Report> {
        let last = Regency(regency as u64 - 1);
        let full = BTreeMap::from(VALUES.map(|value| (hash(value), last)));
        let mut lies = Vec::new();
        for write_set in [full, BTreeMap::new()] {
            lies.push(Report { quorum_write: None, write_set: write_set.clone() });
            for at in 0..regency as u64 {
                for value in VALUES {
                    let quorum_write = Some((Regency(at), hash(value)));
                    lies.push(Report { quorum_write, write_set: write_set.clone() });
                }
            }
        }
        lies
    }

    /// What a SYNC with these reports of correct members allows, with or without one of the traitor.
    fn allows(&self, regency: usize, mut said: Vec<Votes>) -> u8 {
        said.sort_unstable();
        let key = (regency, said);
        if let Some(known) = self.known.lock().expect("nobody panics here").get(&key) {
            return *known;
        }
        let honest: Vec<Report> = key.1.iter().map(|votes| self.report(votes, regency)).collect();
        let lies = Self::lies(regency).into_iter().map(Some).chain([None]);
        let choices = lies.filter_map(|lie| {
            let reports: Vec<Report> = honest.iter().cloned().chain(lie).collect();
            choose(self.committee, &reports)
        });
        let bits = choices.fold(0, |bits, choice| {
            bits | match choice {
                Choice::Free => bit(false) | bit(true),
                Choice::Bound(bound) => {
                    VALUES.into_iter().find(|v| hash(*v) == bound).map_or(0, bit)
                }
            }
        });
        self.known.lock().expect("nobody panics here").insert(key, bits);
        bits
    }

    /// What the leader may propose to a member.
    fn proposals(&self, state: &State, me: &Member) -> u8 {
        let all = bit(false) | bit(true);
        if me.regency == 0 {
            return all;
        }
        let mut bits = 0;
        for current in 0..=me.epoch {
            let proven =
                current == 0 || VALUES.iter().any(|v| self.decided(state, current - 1, *v));
            if !proven {
                continue;
            }
            let mut sets = vec![Vec::new()];
            for member in state.iter().filter(|member| member.regency >= me.regency) {
                let reports = self.reports(member, me.regency, current);
                let more = |set: &Vec<Votes>| {
                    let with = |report: &Votes| set.iter().chain([report]).copied().collect();
                    reports.iter().map(with).collect::<Vec<Vec<Votes>>>()
                };
                let longer: Vec<Vec<Votes>> = sets.iter().flat_map(more).collect();
                sets.extend(longer);
            }
            for set in sets.into_iter().filter(|set| set.len() >= self.needed()) {
                let allowed = self.allows(me.regency, set);
                bits |= if allowed != 0 && current < me.epoch { all } else { allowed };
            }
        }
        bits
    }

    /// What reports of a member can be used as in a SYNC for `current`.
    fn reports(&self, member: &Member, regency: usize, current: usize) -> BTreeSet<Votes> {
        let nothing = [Vote::None; REGENCIES];
        let reported = member.since[regency]..=member.epoch;
        let used = reported.filter_map(|epoch| match epoch.cmp(&current) {
            std::cmp::Ordering::Less => Some(nothing),
            std::cmp::Ordering::Equal => Some(member.votes.get(epoch).copied().unwrap_or(nothing)),
            std::cmp::Ordering::Greater => {
                (self.mistake == Some(Mistake::LaterIsEmpty)).then_some(nothing)
            }
        });
        let mut used: BTreeSet<Votes> = used.collect();
        // Votes in the regency and later are not in its reports.
        used = used
            .into_iter()
            .map(|mut votes| {
                votes[regency..].fill(Vote::None);
                votes
            })
            .collect();
        used
    }

    fn decided(&self, state: &State, epoch: usize, value: bool) -> bool {
        (0..self.regencies).any(|at| {
            let accepted = |member: &&Member| member.votes[epoch][at].accepted(value);
            state.iter().filter(accepted).count() >= self.needed()
        })
    }

    /// Whether the reports of all correct members always let the next leader go on.
    fn sound(&self, state: &State) -> bool {
        let current = state.iter().map(|member| member.epoch).max().unwrap_or_default();
        let report = |member: &Member| match member.votes.get(current) {
            Some(votes) if member.epoch == current => self.report(votes, REGENCIES),
            _ => Report::default(),
        };
        choose(self.committee, &state.map(|member| report(&member))).is_some()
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
    type Action = Action;

    fn init_states(&self) -> Vec<State> {
        let votes = [[Vote::None; REGENCIES]; EPOCHS];
        vec![[Member { epoch: 0, regency: 0, since: [0; REGENCIES], votes }; 3]]
    }

    fn actions(&self, state: &State, actions: &mut Vec<Action>) {
        for (who, me) in state.iter().enumerate() {
            if me.regency + 1 < self.regencies {
                let mut next = *me;
                next.regency += 1;
                next.since[next.regency] = me.epoch;
                actions.push((who, next));
            }
            if me.epoch == self.epochs {
                continue;
            }
            if VALUES.iter().any(|value| self.decided(state, me.epoch, *value)) {
                actions.push((who, Member { epoch: me.epoch + 1, ..*me }));
            }
            let (epoch, at) = (me.epoch, me.regency);
            let mut vote = |vote| {
                let mut next = *me;
                next.votes[epoch][at] = vote;
                actions.push((who, next));
            };
            match me.votes[epoch][at] {
                Vote::None => {
                    let allowed = self.proposals(state, me);
                    let values = VALUES.into_iter().filter(|value| allowed & bit(*value) != 0);
                    values.for_each(|value| vote(Vote::Wrote(value)));
                }
                Vote::Wrote(value) => {
                    let wrote = state.iter().filter(|other| other.votes[epoch][at].wrote(value));
                    if wrote.count() >= self.needed() {
                        vote(Vote::Accepted(value));
                    }
                }
                Vote::Accepted(_) => {}
            }
        }
    }

    fn next_state(&self, state: &State, (who, member): Action) -> Option<State> {
        let mut next = *state;
        next[who] = member;
        // The correct members are alike.
        next.sort_unstable();
        Some(next)
    }

    fn properties(&self) -> Vec<Property<Self>> {
        fn after(table: &LeaderChangeModel, state: &State, again: bool) -> bool {
            let decides = |at: usize, value| {
                let accepted = state.iter().filter(|member| member.votes[0][at].accepted(value));
                accepted.count() >= table.needed()
            };
            VALUES.into_iter().any(|value| decides(0, value) == again && decides(1, value))
        }
        vec![
            Property::always(RULES[0], |table: &Self, state: &State| {
                let both = |epoch| VALUES.iter().all(|value| table.decided(state, epoch, *value));
                !(0..table.epochs).any(both)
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
