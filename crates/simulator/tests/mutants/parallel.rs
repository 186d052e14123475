//! Bugs of parallel chains, each caught by a scenario or by the rule that it breaks.

use std::collections::BTreeMap;

use quorate_crypto::hash::Digest;
use quorate_ledger::encoding::ids::TrxId;
use quorate_ledger::encoding::proto::{MapWriteBatch, ParallelPart};
use quorate_ledger::mutants::{Mutant, activate};
use quorate_ledger::parallel::derive::{MainTrx, taken};
use quorate_ledger::parallel::{Outcome, Point, Results, agreement};
use quorate_simulator::{Protocol, run_seed};

use crate::parallel as scenarios;

fn two_of_three_do_not_agree() {
    let outcome = |hash| Outcome {
        height: 1,
        main: Point::default(),
        hash: Digest([hash; 32]),
        results: Results::default(),
    };
    let said = BTreeMap::from([(1, outcome(1)), (2, outcome(1)), (3, outcome(2))]);
    assert_eq!(agreement(&said, 3), None);
}

fn a_title_is_compared_as_a_whole() {
    let (title, writes) = ("stores".to_owned(), Some(MapWriteBatch::default()));
    let parts = vec![ParallelPart { title, writes }];
    let trx = MainTrx { id: TrxId::from_random([1; 16]), done: true, parts, moved: None };
    assert_eq!(taken(&"store".parse().expect("a title"), &[trx]), []);
}

/// The test that catches each mutant.
const CATCHERS: [(Mutant, fn()); 9] = [
    (Mutant::ParFinalOfOne, scenarios::t3_three_of_four_agree_and_the_fourth_is_told),
    (Mutant::ParTwoThirds, two_of_three_do_not_agree),
    (Mutant::ParGapStays, scenarios::f8_what_waits_behind_a_height_without_agreement_follows_it),
    (Mutant::ParTitlePrefix, a_title_is_compared_as_a_whole),
    (Mutant::ParAnyCommitCounts, scenarios::f2_refused_commits_are_named_and_tried_again),
    (Mutant::ParHaltsLater, scenarios::f6_one_wrong_member_hurts_nobody_and_two_stop_the_agreement),
    (Mutant::ParUndoForgotten, scenarios::t6_members_go_back_with_lost_leaders_and_all_agree_again),
    (Mutant::ParMainUncompared, scenarios::a_commit_for_a_lost_main_block_does_not_become_final),
    (Mutant::ParHalfWriteStays, scenarios::f1_a_link_that_fails_for_a_minute_loses_nothing),
];

#[test]
#[ignore = "slow"]
fn every_mutant_of_parallel_chains_is_caught() {
    assert_eq!(CATCHERS.map(|(mutant, _)| mutant), Mutant::PARALLEL);
    two_of_three_do_not_agree();
    a_title_is_compared_as_a_whole();
    for (mutant, catcher) in CATCHERS {
        let _awake = activate(mutant);
        assert!(std::panic::catch_unwind(catcher).is_err(), "{mutant:?} was not caught");
    }
}

fn hunt(mutant: Mutant, protocol: Protocol, property: &str) {
    let options = scenarios::options(protocol, 200);
    super::hunt(mutant, options.seeds, &[property], |seed| run_seed(&options, seed));
}

#[test]
#[ignore = "slow"]
fn seeds_over_cft_catch_a_main_group_that_does_not_compare() {
    hunt(Mutant::ParMainUncompared, Protocol::Cft, "chain_finality");
}

#[test]
fn seeds_catch_half_of_a_write() {
    hunt(Mutant::ParHalfWriteStays, Protocol::Bft, "both_or_neither");
}

#[test]
#[ignore = "slow"]
fn seeds_over_cft_catch_half_of_a_write() {
    hunt(Mutant::ParHalfWriteStays, Protocol::Cft, "both_or_neither");
}
