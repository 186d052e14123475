use quorate_ledger::chain::view::Protocol;

use super::costs::Costs;
use super::{Demand, Prediction, Scenario, TimedWorld, WhatIfError, predict};
use crate::world::MS;
use crate::world::conditions::Conditions;

fn scenario(nodes: usize) -> Scenario {
    Scenario {
        protocol: Protocol::Poa,
        consortium: false,
        nodes,
        conditions: Conditions {
            regions: vec!["here".to_owned(), "there".to_owned()],
            rtt_ms: vec![vec![1.0, 40.0], vec![40.0, 1.0]],
            bandwidth_mbit: 1_000,
            jitter_percent: 10,
            one_machine: false,
        },
        cores: 2,
        costs: Costs::invented(250),
        demand: Demand::UnderWay(100),
        trx_bytes: 250,
        interval_ms: 500,
        warm_up: 2,
        blocks: 4,
        crash: false,
        seed: 1,
    }
}

/// The main path with a light load.
fn consortium(nodes: usize) -> Scenario {
    let demand = Demand::UnderWay(10);
    Scenario { protocol: Protocol::Bft, consortium: true, demand, ..scenario(nodes) }
}

fn of(scenario: &Scenario) -> Prediction {
    predict(scenario, |_| {}).expect("blocks are made")
}

#[test]
#[ignore = "slow"]
fn the_same_seed_and_table_give_the_same_prediction() {
    for nodes in [4, 7] {
        let scenario = Scenario { crash: true, ..scenario(nodes) };
        let first = of(&scenario);
        assert_eq!(first, of(&scenario));
        assert_eq!((first.nodes, first.blocks), (nodes, 4));
        assert!(first.trx_per_second > 0.0 && first.latency_p50_ms > 0.0);
        let recovery = first.recovery.expect("a crash was asked for");
        assert!(recovery.down_ms >= 3_000.0 && recovery.catch_up_ms > 0.0);
    }
}

#[test]
fn an_idle_group_neither_sends_frames_nor_syncs() {
    let _memory = quorate_testbed::signatures::stand_in();
    let mut world = TimedWorld::new(&scenario(4));
    let [early, late] = [(); 2].map(|()| {
        world.pass(10_000 * MS).expect("all properties hold");
        let work = world.nodes.iter().map(|node| (node.line.sent, node.disk.wear().syncs));
        work.collect::<Vec<_>>()
    });
    assert_eq!(early, late);
}

#[test]
fn a_consortium_writes_under_its_rule_and_replaces_a_crashed_leader() {
    let prediction = of(&Scenario { crash: true, ..consortium(4) });
    // `bft` does not wait for the interval of 500 ms.
    assert!(prediction.latency_p50_ms < 400.0 && prediction.trx_per_second > 0.0, "{prediction:?}");
    let recovery = prediction.recovery.expect("a crash was asked for");
    assert!((500.0..recovery.down_ms).contains(&recovery.gap_ms), "{prediction:?}");
}

#[test]
#[ignore = "slow"]
fn a_consortium_pays_the_costs_of_writes() {
    for protocol in Protocol::ELIGIBLE {
        let cheap = Scenario { protocol, ..consortium(4) };
        let mut dear = cheap.clone();
        dear.costs.put_order *= 100;
        let first = of(&cheap);
        assert_eq!(first, of(&cheap));
        assert!(of(&dear).busy_percent > first.busy_percent, "{first:?}");
    }
}

#[test]
fn distant_partners_make_a_block_in_fewer_than_four_delays() {
    let cities = include_str!("../../../../../vectors/cities.toml");
    let conditions = Conditions::parse(cities).expect("the file is good");
    let demand = Demand::Rate(50);
    let prediction = of(&Scenario { conditions, demand, warm_up: 10, blocks: 20, ..consortium(4) });
    assert!(prediction.block_ms < 4.0 * 20.0, "{prediction:?}");
}

#[test]
fn each_protocol_pays_for_its_signatures() {
    for protocol in Protocol::ELIGIBLE {
        let cheap = Scenario { protocol, demand: Demand::UnderWay(10), ..scenario(4) };
        let mut dear = cheap.clone();
        dear.costs.frame_verify *= 50;
        dear.costs.vote_verify += dear.costs.frame_verify - cheap.costs.frame_verify;
        let [cheap, dear] = [cheap, dear].map(|it| of(&it).threads.swap_remove(2));
        assert_eq!(dear.kind, "verifying");
        assert!(dear.percent > 5.0 * cheap.percent, "{dear:?} {cheap:?}");
    }
}

#[test]
fn farther_away_is_slower() {
    let near = scenario(4);
    let mut far = near.clone();
    far.conditions.rtt_ms = vec![vec![1.0, 400.0], vec![400.0, 1.0]];
    let (near, far) = (of(&near), of(&far));
    assert!(far.latency_p50_ms > near.latency_p50_ms, "{far:?} {near:?}");
    assert!(far.trx_per_second < near.trx_per_second, "{far:?} {near:?}");
}

#[test]
#[ignore = "slow"]
fn a_narrower_line_carries_less() {
    let wide = Scenario { demand: Demand::UnderWay(600), blocks: 2, ..scenario(4) };
    let mut narrow = wide.clone();
    narrow.conditions.bandwidth_mbit = 1;
    let (wide, narrow) = (of(&wide), of(&narrow));
    assert!(narrow.trx_per_second < wide.trx_per_second / 2.0, "{narrow:?} {wide:?}");
    assert!(narrow.sent_mbit_most <= 1.1, "{narrow:?}");
}

#[test]
fn dearer_operations_and_fewer_cores_are_slower() {
    let cheap = Scenario { demand: Demand::UnderWay(600), blocks: 2, cores: 1, ..scenario(4) };
    let mut dear = cheap.clone();
    dear.costs.trx_verify *= 100;
    dear.costs.trx_order *= 100;
    let (cheap, dear) = (of(&cheap), of(&dear));
    assert!(dear.trx_per_second < cheap.trx_per_second, "{dear:?} {cheap:?}");
    assert!(dear.busy_percent > cheap.busy_percent, "{dear:?} {cheap:?}");
}

#[test]
#[ignore = "slow"]
fn one_machine_shares_its_cores_with_the_clients() {
    let apart = Scenario { demand: Demand::Rate(400), ..scenario(4) };
    let together = Scenario { conditions: Conditions::loopback(), cores: 1, ..apart.clone() };
    let (apart, together) = (of(&apart), of(&together));
    assert!(together.busy_percent > apart.busy_percent, "{together:?} {apart:?}");
    assert!((together.trx_per_second - 400.0).abs() < 80.0, "{together:?}");
    assert_eq!(together.rate, Some(400));
}

#[test]
#[ignore = "slow"]
fn who_comes_back_catches_up_when_its_links_are_there() {
    let soon = Scenario { crash: true, ..scenario(4) };
    let mut late = soon.clone();
    late.costs.link_wait += 400_000_000;
    let mut far = soon.clone();
    // One near peer would be enough to catch up.
    far.conditions.rtt_ms = vec![vec![100.0; 2]; 2];
    let [soon, late, far] =
        [soon, late, far].map(|it| of(&it).recovery.expect("a crash was asked for"));
    assert!(late.catch_up_ms > soon.catch_up_ms + 300.0, "{late:?} {soon:?}");
    assert!(far.catch_up_ms > soon.catch_up_ms + 100.0, "{far:?} {soon:?}");
}

#[test]
fn what_makes_no_sense_is_refused() {
    let refused = |scenario: Scenario| predict(&scenario, |_| {}).expect_err("refused");
    assert_eq!(refused(scenario(3)), WhatIfError::Nodes(3));
    assert_eq!(refused(scenario(101)), WhatIfError::Nodes(101));
    let none = Scenario { demand: Demand::UnderWay(0), ..scenario(4) };
    assert_eq!(refused(none), WhatIfError::Zero("load"));
    let flood = Scenario { demand: Demand::Rate(1_000_001), ..scenario(4) };
    assert_eq!(refused(flood), WhatIfError::Rate(1_000_001));
    let raft = Scenario { protocol: Protocol::Cft, ..scenario(4) };
    assert_eq!(refused(raft), WhatIfError::Protocol(Protocol::Cft));
    let other = Scenario { trx_bytes: 100, ..scenario(4) };
    assert!(refused(other).to_string().contains("measure again"));
    let mut wrong = scenario(4);
    wrong.conditions.rtt_ms.pop();
    assert!(refused(wrong).to_string().starts_with("rtt_ms"));
}
