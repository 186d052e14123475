//! Mutants of Mod-SMaRt. In seeded runs the model's monitor must refuse their first wrong step, before any fork.
//!
//! Those of the rule that binds a new leader also meet the reports that make them fatal: one of four members has decided
//! epoch 5 in regency 0, and a traitor leads regency 1.

use std::collections::BTreeMap;

use quorate_consensus::committee::Committee;
use quorate_consensus::modsmart::Regency;
use quorate_consensus::modsmart::message::{Collect, Report};
use quorate_consensus::modsmart::predicates::{Choice, choose, normalised};
use quorate_crypto::hash::Digest;
use quorate_crypto::view::ViewSignature;
use quorate_ledger::encoding::ids::Epoch;
use quorate_ledger::mutants::{Mutant, activate};
use quorate_simulator::faults::Faults;
use quorate_simulator::traitor::Attack;

use crate::overlap::rushed;

const VALUE: Digest = Digest([7; 32]);

fn report(epoch: Epoch, report: Report) -> Collect {
    Collect { epoch, regency: Regency(1), report, signature: ViewSignature([0; 64]) }
}

fn accepted() -> Report {
    let first = Regency(0);
    Report { quorum_write: Some((first, VALUE)), write_set: BTreeMap::from([(VALUE, first)]) }
}

/// What these reports allow the leader to propose in epoch 5.
fn choice(shown: &[Collect]) -> Option<Choice> {
    normalised(Epoch(5), shown).and_then(|reports| choose(Committee::new(4), &reports))
}

fn frees_the_leader(mutant: Mutant, shown: &[Collect], correct: Option<Choice>) {
    assert_eq!(choice(shown), correct);
    let _awake = activate(mutant);
    assert_eq!(choice(shown), Some(Choice::Free), "another value could be decided");
}

/// The member that has decided reports from the next epoch.
#[test]
fn a_later_report_is_not_an_empty_one() {
    let nothing = |epoch| report(epoch, Report::default());
    let shown = [nothing(Epoch(5)), nothing(Epoch(6)), nothing(Epoch(5))];
    frees_the_leader(Mutant::BftLaterReportIsEmpty, &shown, None);
}

/// The member that has decided is cut off, and another has accepted the value.
#[test]
fn a_vote_in_the_first_regency_is_one() {
    let shown = [Report::default(), accepted(), Report::default()].map(|r| report(Epoch(5), r));
    frees_the_leader(Mutant::BftFirstRegencyIsNone, &shown, None);
}

#[test]
fn a_value_that_two_have_accepted_binds_the_leader() {
    let shown = [Report::default(), accepted(), accepted()].map(|r| report(Epoch(5), r));
    frees_the_leader(Mutant::BftNeverBound, &shown, Some(Choice::Bound(VALUE)));
}

/// A seed ends with its first violation, so no other property has failed before the monitor names this rule.
fn breaks_rule(mutant: Mutant, rule: &str, traitors: &[Attack], drop: f64) {
    super::hunt(mutant, 60, &["follows_model"], |seed| {
        let result = rushed(seed, traitors, Faults { drop, ..Faults::none() });
        let violation = result.violation.as_ref();
        assert!(violation.is_none_or(|it| it.detail.starts_with(rule)), "{violation:?}");
        result
    });
}

#[test]
fn an_accept_without_a_quorum_is_a_wrong_step() {
    breaks_rule(Mutant::QuorumOffByOne, "NRM-4", &[], 0.0);
}

#[test]
fn a_new_value_of_a_bound_leader_is_a_wrong_step() {
    breaks_rule(Mutant::BftNeverBound, "SYN-7", &[], 0.3);
}

#[test]
fn a_proposal_that_overlooks_the_first_regency_is_a_wrong_step() {
    breaks_rule(Mutant::BftFirstRegencyIsNone, "SYN-7", &[], 0.3);
}

#[test]
fn an_accept_before_the_certificate_is_a_wrong_step() {
    breaks_rule(Mutant::BftAcceptsBeforeCertificate, "AHD-1", &[Attack::Runner], 0.0);
}
