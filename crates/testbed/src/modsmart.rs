//! The model of Mod-SMaRt: the state of a correct member, its steps, and the guard of each step.
//!
//! Two programs use it. `crates/consensus/tests/modsmart/model.rs` tries every order of these steps in a small committee,
//! and shows that none decides two values. [`Monitor`] follows a real core, and shows that it takes only these steps.
//!
//! The model calls no code of the core, not even its quorum arithmetic, so a bug there cannot excuse itself.
//! It has no timers, and says nothing about progress.

mod heard;
mod monitor;
#[cfg(test)]
mod tests;

use quorate_consensus::modsmart::Regency;
use quorate_consensus::modsmart::message::Report;
use quorate_crypto::hash::Digest;
use quorate_ledger::encoding::ids::Epoch;

pub use self::monitor::Monitor;

/// The thresholds of a committee.
#[derive(Clone, Copy, Debug)]
pub struct Quorums {
    /// `n - f`.
    pub full: usize,
    /// `f + 1`.
    pub one_correct: usize,
}

impl Quorums {
    /// The thresholds of `n` members.
    #[must_use]
    pub const fn of(n: usize) -> Self {
        let faulty = (n - 1) / 3;
        Self { full: n - faulty, one_correct: faulty + 1 }
    }
}

/// What a SYNC shows.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Opening {
    /// The epoch after the decision that it proves.
    pub current: Epoch,
    /// The reports of different members, each with the epoch in which its sender was.
    pub reports: Vec<(Epoch, Report)>,
}

impl Opening {
    /// SYN-5 to SYN-7: whether the leader may propose this value in this epoch.
    #[must_use]
    pub fn allows(&self, quorums: Quorums, epoch: Epoch, value: Digest) -> bool {
        if epoch < self.current || self.reports.iter().any(|(of, _)| *of > self.current) {
            return false;
        }
        let is_unbound = self.count(|report| report.quorum_write.is_none()) >= quorums.full;
        let current = self.reports.iter().filter(|(of, _)| *of == self.current);
        let accepted = current.filter_map(|(_, report)| report.quorum_write);
        let mut binding = accepted.filter(|(at, hash)| self.binds(quorums, *at, *hash));
        is_unbound || binding.any(|(_, hash)| hash == value || epoch > self.current)
    }

    fn binds(&self, quorums: Quorums, regency: Regency, hash: Digest) -> bool {
        let without_rival = self.count(|report| {
            report.quorum_write.is_none_or(|last| last.0 < regency || last == (regency, hash))
        });
        let writers =
            self.count(|report| report.write_set.get(&hash).is_some_and(|at| *at >= regency));
        without_rival >= quorums.full && writers >= quorums.one_correct
    }

    /// A member that reports from an earlier epoch has no votes in the current one.
    fn count(&self, holds: impl Fn(&Report) -> bool) -> usize {
        let empty = Report::default();
        let reports = self.reports.iter();
        reports
            .filter(|(of, report)| holds(if *of < self.current { &empty } else { report }))
            .count()
    }
}

/// A value in one epoch and regency, which is what a proposal or a vote names.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug)]
pub struct Ballot<V> {
    /// The epoch.
    pub epoch: Epoch,
    /// The regency.
    pub regency: Regency,
    /// The value.
    pub value: V,
}

impl<V> Ballot<V> {
    const fn round(&self) -> (Epoch, Regency) {
        (self.epoch, self.regency)
    }
}

/// The messages on which a member may act, its own included.
pub trait Knowledge<V> {
    /// The thresholds of its committee.
    fn quorums(&self) -> Quorums;
    /// Whether the member leads this regency.
    fn leads(&self, regency: Regency) -> bool;
    /// Whether a quorum has asked for this regency, or has reported or decided in it.
    fn is_elected(&self, regency: Regency) -> bool;
    /// Whether the regency's leader has proposed this.
    fn is_proposed(&self, ballot: Ballot<V>) -> bool;
    /// How many members have said WRITE for this.
    fn writes(&self, ballot: Ballot<V>) -> usize;
    /// How many members have said ACCEPT for this.
    fn accepts(&self, ballot: Ballot<V>) -> usize;
    /// Whether a quorum has accepted a value in this regency before this epoch.
    fn has_decision_before(&self, epoch: Epoch, regency: Regency) -> bool;
    /// Whether a SYNC of the regency [allows](Opening::allows) this.
    fn has_sync_for(&self, ballot: Ballot<V>) -> bool;
    /// Whether the member's replica has applied all epochs before this one.
    fn has_applied_before(&self, epoch: Epoch) -> bool;
}

/// A step of a correct member.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Action<V> {
    /// It puts a regency in force.
    Install(Regency),
    /// It says PROPOSE.
    Propose(Ballot<V>),
    /// It says WRITE.
    Write(Ballot<V>),
    /// It says ACCEPT.
    Accept(Ballot<V>),
    /// It decides by the ACCEPTs of any regency, and begins the next epoch.
    Decide(Ballot<V>),
}

/// The state of a correct member. A crash loses none of it.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Debug)]
pub struct Member<V> {
    /// The epoch in progress.
    pub epoch: Epoch,
    /// The regency in force.
    pub regency: Regency,
    /// Its WRITEs, oldest first.
    pub writes: Vec<Ballot<V>>,
    /// Its ACCEPTs, oldest first.
    pub accepts: Vec<Ballot<V>>,
    /// Its last PROPOSE.
    pub proposed: Option<Ballot<V>>,
}

impl<V: Copy + Eq + Into<Digest>> Member<V> {
    /// A member that has said nothing.
    #[must_use]
    pub const fn new(epoch: Epoch) -> Self {
        Self { epoch, regency: Regency(0), writes: Vec::new(), accepts: Vec::new(), proposed: None }
    }

    /// The guard of a step.
    ///
    /// # Errors
    /// The rule that forbids the step.
    pub fn check(&self, action: Action<V>, known: &impl Knowledge<V>) -> Result<(), &'static str> {
        let demand = |holds: bool, rule: &'static str| if holds { Ok(()) } else { Err(rule) };
        let now = (self.epoch, self.regency);
        let has_written = self.writes.last().is_some_and(|last| last.round() == now);
        let has_accepted = self.accepts.last().is_some_and(|last| last.round() == now);
        let quorum = known.quorums().full;
        match action {
            Action::Install(regency) => {
                demand(regency > self.regency, "SYN-4: it returns to an earlier regency")?;
                demand(known.is_elected(regency), "SYN-3: no quorum has asked for the regency")
            }
            Action::Propose(ballot) => {
                demand(known.leads(ballot.regency), "NRM-1: it does not lead")?;
                if ballot.round() == (self.epoch.next(), self.regency) {
                    demand(has_accepted, "AHD-2: it has not said ACCEPT in the epoch before")?;
                } else {
                    demand(ballot.round() == now, "NRM-1: it is in another epoch or regency")?;
                    demand(!has_written, "NRM-1: it has written another value")?;
                }
                let is_first = self.proposed.is_none_or(|last| last.round() != ballot.round());
                demand(is_first, "NRM-1: it has proposed another value")?;
                demand(is_open(ballot, known), "SYN-7: no SYNC allows the value")
            }
            Action::Write(ballot) => {
                demand(ballot.round() == now, "NRM-3: it is in another epoch or regency")?;
                demand(!has_written, "NRM-3: it has written another value")?;
                demand(known.is_proposed(ballot), "NRM-2: the leader has not proposed the value")?;
                demand(is_open(ballot, known), "SYN-7: no SYNC allows the value")
            }
            Action::Accept(ballot) => {
                demand(ballot.round() == now, "NRM-4: it is in another epoch or regency")?;
                demand(!has_accepted, "NRM-4: it has accepted another value")?;
                demand(self.writes.last() == Some(&ballot), "NRM-4: it has not written the value")?;
                demand(known.writes(ballot) >= quorum, "NRM-4: no quorum has written the value")?;
                demand(known.has_applied_before(ballot.epoch), "AHD-1: its ledger is behind")
            }
            Action::Decide(ballot) => {
                demand(ballot.epoch == self.epoch, "NRM-5: it is in another epoch")?;
                demand(known.accepts(ballot) >= quorum, "NRM-5: no quorum has accepted the value")
            }
        }
    }

    /// The effect of a step.
    pub fn apply(&mut self, action: Action<V>) {
        match action {
            Action::Install(regency) => self.regency = regency,
            Action::Propose(ballot) => self.proposed = Some(ballot),
            Action::Write(ballot) => self.writes.push(ballot),
            Action::Accept(ballot) => self.accepts.push(ballot),
            Action::Decide(ballot) => self.epoch = ballot.epoch.next(),
        }
    }

    /// SYN-4: what the member reports of an epoch to the leader of `regency`.
    #[must_use]
    pub fn report(&self, epoch: Epoch, regency: Regency) -> Report {
        let is_earlier = |vote: &&Ballot<V>| vote.epoch == epoch && vote.regency < regency;
        let mut report = Report::default();
        for vote in self.writes.iter().filter(is_earlier) {
            report.write_set.insert(vote.value.into(), vote.regency);
        }
        let last = self.accepts.iter().rfind(is_earlier);
        report.quorum_write = last.map(|vote| (vote.regency, vote.value.into()));
        report
    }
}

/// SYN-7, SYN-8: whether the regency is open for this value.
fn is_open<V>(ballot: Ballot<V>, known: &impl Knowledge<V>) -> bool {
    ballot.regency == Regency(0)
        || known.has_decision_before(ballot.epoch, ballot.regency)
        || known.has_sync_for(ballot)
}
