//! Deliberate bugs of the evaluator, and of the application of rules.

use quorate_ledger::mutants::{Mutant, activate};
use quorate_simulator::{Options, Protocol, run_seed};

/// Each bug shows in the trade before the faults of this seed.
const SEED: u64 = 1;

fn caught_by(mutant: Mutant) -> &'static str {
    match mutant {
        Mutant::CelOverflowWraps => "bank_balances",
        _ => "rules_decide",
    }
}

fn all_are_caught(options: &Options, mutants: impl IntoIterator<Item = Mutant>) {
    let outcome = |mutant| {
        let _awake = activate(mutant);
        (mutant, run_seed(options, SEED).violation)
    };
    let mut missed: Vec<_> = mutants.into_iter().map(outcome).collect();
    missed
        .retain(|(mutant, found)| found.as_ref().map(|it| it.property) != Some(caught_by(*mutant)));
    assert!(missed.is_empty(), "{missed:#?}");
}

fn options(protocol: Protocol) -> Options {
    Options { rules: true, ..Options::new(protocol, 3, SEED) }
}

#[test]
fn the_seed_holds_without_a_bug() {
    assert_eq!(run_seed(&options(Protocol::Bft), SEED).violation, None);
}

#[test]
fn bugs_of_the_evaluator() {
    all_are_caught(&options(Protocol::Bft), Mutant::EVALUATOR);
}

#[test]
fn bugs_in_the_application_of_rules() {
    all_are_caught(&options(Protocol::Bft), Mutant::RULES);
}
