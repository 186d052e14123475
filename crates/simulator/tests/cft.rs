//! Runs `cft` groups under machine, disk and network faults.

use quorate_simulator::faults::{Faults, KINDS};
use quorate_simulator::{Options, Protocol, Report, run, run_knob};

fn options(nodes: usize, first: u64, seeds: u64) -> Options {
    Options { seeds, ..Options::new(Protocol::Cft, nodes, first) }
}

fn hold(nodes: usize, first: u64, seeds: u64) -> Report {
    let more = std::env::var("QUORATE_CFT_SEEDS").ok().and_then(|seeds| seeds.parse().ok());
    let seeds = more.unwrap_or(seeds);
    let report = run(&options(nodes, first, seeds), |_, _| {});
    assert!(report.failures.is_empty(), "{:#?}", report.failures);
    assert!(report.decisions > 20 * seeds, "only {} transactions", report.decisions);
    report
}

/// Group size and seed of schedules that have found bugs, each with what makes it hard.
const FOUND: [(usize, u64); 34] = [
    // The disk of a joiner fails once while it installs its snapshot.
    (3, 37),
    (1, 234),
    // A joiner stops between its admission and its first entry.
    (5, 99),
    // A member is down while the node joins that leads when it is back.
    (7, 69),
    // A forwarded compare-and-set is sent twice, and the first copy is refused.
    (5, 165),
    (4, 223),
    // A bit changes in the last signature of a log, which no Merkle root covers.
    (5, 33),
    // A joiner receives late refusals of its first request.
    (3, 190),
    // A member is behind, and all nodes that have its next entry leave.
    (4, 471),
    // A failing disk leaves ledger files half repaired on a node that has retired and appends no more.
    (4, 17),
    // The admission of a node is given up, and the node is added again with another certificate.
    (7, 280),
    // A leader whose log begins late sends a heartbeat to a node without entries.
    (3, 15),
    // A joiner is given a damaged snapshot.
    (5, 907),
    // A bit changes in an entry that is in the ledger files and under no signature yet.
    (5, 2825),
    // A recovered group must send nothing to nodes from before the recovery.
    (3, 12),
    (3, 34),
    // The first node of a recovered group loses power before its commit index is on the disk.
    (3, 16),
    // A group is recovered from a ledger without its beginning, and no snapshot is due.
    (3, 1063),
    (3, 1090),
    // A leader learns of a later one in the turn in which it is to send entries.
    (4, 300_253),
    // All nodes lose power after the commit that ends a configuration, and one is lost for good.
    (3, 201_055),
    // The position table of the last ledger file is written to the wrong place.
    (3, 300_618),
    // A node that joined with a snapshot has a later one, and an entry between the two changes.
    (3, 189),
    // A disk fails one read while a member examines its earlier entries.
    (3, 5011),
    // These seeds have correct behaviour that a checker can mistake for a violation.
    (3, 1611),
    (3, 1999),
    (3, 2726),
    (5, 842),
    (5, 4631),
    (4, 410),
    (1, 1359),
    (3, 873),
    (5, 200_521),
    (3, 540_994),
];

#[test]
fn seeds_that_found_bugs_hold() {
    for (nodes, seed) in FOUND {
        let report = run(&options(nodes, seed, 1), |_, _| {});
        assert!(report.failures.is_empty(), "{nodes} members: {:#?}", report.failures);
        assert!(report.decisions > 0, "{nodes} members, seed {seed}: nothing was decided");
    }
}

#[test]
fn one_member() {
    hold(1, 1, crate::share(60));
}

#[test]
#[ignore = "slow"]
fn three_members() {
    let report = hold(3, 1, crate::share(200));
    let lives = |kind| report.faults.get(kind).copied().unwrap_or_default();
    assert_eq!(lives("second_life"), lives("second_life_lived"));
    if !crate::is_long() {
        return;
    }
    // Members read their disks too rarely to be sure of a read error.
    for (kind, _) in KINDS.iter().filter(|(kind, _)| *kind != "read_error") {
        assert!(report.faults.contains_key(kind), "no {kind} in 200 seeds");
    }
    assert!(report.faults.contains_key("node_lost"), "no node has lost its disk");
    assert!(lives("second_life") > 20, "only {} groups were recovered", lives("second_life"));
}

#[test]
fn four_members() {
    hold(4, 1, crate::share(60));
}

#[test]
fn five_members() {
    hold(5, 1, crate::share(60));
}

#[test]
fn each_knob_alone() {
    for (knob, _) in Faults::KNOBS {
        for seed in 1..=crate::share(3) {
            let outcome = run_knob(&options(3, seed, 1), knob, seed);
            assert!(outcome.violation.is_none(), "{knob}, seed {seed}: {:?}", outcome.violation);
        }
    }
}

#[test]
fn the_same_seed_gives_the_same_digest() {
    // Seed 20 uses real keys.
    let (one, two) = (hold(3, 18, 5), hold(3, 18, 5));
    assert_eq!(one.digest, two.digest);
    assert_eq!(one.faults, two.faults);
    assert_ne!(one.digest, hold(3, 38, 5).digest, "another seed, another run");
}

#[test]
fn seven_members() {
    hold(7, 1, crate::share(40));
}
