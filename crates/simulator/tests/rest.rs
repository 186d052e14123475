//! Networks whose `poa` producers have heartbeats, and rest while nothing waits.

use quorate_simulator::traitor::{BlockTraitor, PoaTraitor};
use quorate_simulator::world::{Plan, PoaWorld, SeedResult, chains};
use quorate_simulator::{Options, Protocol, guarded, plan};
use quorate_testbed::keyed::KeyedGeneration;

use crate::share;

/// Runs a seed with heartbeats, which only the seeds of long runs have by themselves.
pub fn run(options: &Options, seed: u64) -> SeedResult {
    let _memory = quorate_testbed::signatures::stand_in();
    let plan = Plan { rests: true, conflicts: false, ..plan(options, seed) };
    guarded(|| {
        if options.chains {
            chains::run_seed(seed, PoaWorld::<PoaTraitor<KeyedGeneration>>::new(seed, plan))
        } else {
            PoaWorld::<BlockTraitor<KeyedGeneration>>::new(seed, plan).run()
        }
    })
}

#[test]
#[ignore = "slow"]
fn resting_groups_hold() {
    let (mut checked, mut leaps) = (0, 0);
    for (nodes, faulty) in [(1, 0), (2, 0), (3, 0), (4, 0), (4, 1)] {
        for seed in 1..=share(48) {
            // A group with an auditor gets block format 5.
            let audit = seed % 3 == 0;
            let result =
                run(&Options { faulty, audit, ..Options::new(Protocol::Poa, nodes, 1) }, seed);
            assert_eq!(result.violation, None, "seed {seed}, {nodes} producers, {faulty} faulty");
            checked += u64::from(result.faults.0.contains_key("rest_checked"));
            leaps += u64::from(result.faults.0.contains_key("epoch_proposed"));
        }
    }
    assert!(checked >= 3 * share(48) && leaps >= 2 * share(48), "{checked} rests, {leaps} leaps");
}

/// A misdirected write destroys the keys of a producer that runs, and the check of a lost quorum restarts it.
#[test]
fn the_epochs_go_on_without_a_producer_that_has_lost_its_keys() {
    let result = run(&Options { faulty: 0, ..Options::new(Protocol::Poa, 4, 1) }, 41);
    assert_eq!(result.violation, None);
    assert!(result.faults.0.contains_key("rest_checked"));
}
