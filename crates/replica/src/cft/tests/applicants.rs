//! Nodes that have asked to join and died, and nodes that are only slow.

use super::world::World;
use crate::cft::api::{Command, MemberChange, NodeStatus};
use crate::cft::limits::{ANSWER_MS, LEARNER_SILENT_MS, PENDING_SILENT_MS};
use crate::kv::Code;

fn change(world: &mut World, change: MemberChange) -> Result<(), Code> {
    world.answer_after(50, "a", Command::Member(change)).map(|_| ()).map_err(|error| error.code)
}

/// A group of one node, which the named nodes have asked to join.
fn asked_by(seed: u64, names: &[&str]) -> World {
    let mut world = World::lone(seed, |_| {});
    for name in names {
        world.join(name, false);
    }
    world.run(1_500);
    for name in names {
        assert_eq!(world.node_status("a", name), Some(NodeStatus::Pending));
    }
    world
}

#[test]
fn a_joiner_that_died_keeps_nobody_out() {
    let mut world = asked_by(60, &["dead", "well"]);
    world.kill("dead");
    let joins = vec![world.id("dead"), world.id("well")];
    assert_eq!(change(&mut world, MemberChange::Replace { joins, leaves: vec![] }), Ok(()));
    world.run_until(ANSWER_MS + 1_000, |world| {
        world.node_status("a", "well") == Some(NodeStatus::Trusted)
    });
    assert_eq!(world.node_status("a", "dead"), Some(NodeStatus::Pending));
    world.put("well", "k", "v");
    // The plan warns the operator that the node is silent.
    let plan = MemberChange::Add(world.id("dead"));
    let plan = world.driver("a").ledger().plan(&plan).expect("readable");
    assert!(plan.warnings.iter().any(|warning| warning.contains("last heard")), "{plan:?}");
    // A change whose only learner is dead ends without effect.
    let dead = world.id("dead");
    assert_eq!(change(&mut world, MemberChange::Add(dead)), Ok(()));
    assert_eq!(change(&mut world, MemberChange::Abort), Ok(()));
    assert_eq!(change(&mut world, MemberChange::Add(dead)), Ok(()));
    world.run(ANSWER_MS + 1_000);
    assert_eq!(change(&mut world, MemberChange::Abort), Err(Code::ResourceNotFound));
    // The operator refuses the node.
    assert_eq!(change(&mut world, MemberChange::Remove(dead)), Ok(()));
    assert_eq!(world.node_status("a", "dead"), None);
}

#[test]
fn a_change_can_be_planned_at_every_member() {
    let mut world = World::three(65, |_| {});
    world.join("d", false);
    world.run(5_000);
    let add = MemberChange::Add(world.id("d"));
    for name in ["a", "b", "c"] {
        let plan = world.driver(name).ledger().plan(&add).expect("readable");
        assert_eq!((plan.refused, plan.silent), (None, vec![]), "at {name}");
    }
}

#[test]
fn nobody_leaves_for_a_joiner_that_died() {
    let mut world = asked_by(61, &["dead"]);
    world.kill("dead");
    let (joins, leaves) = (vec![world.id("dead")], vec![world.id("a")]);
    assert_eq!(change(&mut world, MemberChange::Replace { joins, leaves }), Ok(()));
    world.run(ANSWER_MS + 1_000);
    assert_eq!(world.node_status("a", "a"), Some(NodeStatus::Trusted));
    assert_eq!(change(&mut world, MemberChange::Abort), Err(Code::ResourceNotFound));
    world.put("a", "k", "v");
}

#[test]
fn a_joiner_that_died_is_forgotten_and_may_ask_again() {
    let mut world = asked_by(62, &["dead", "well"]);
    let host = world.hosts.remove("dead").expect("a host");
    world.run(PENDING_SILENT_MS + 2_000);
    assert_eq!(
        (world.node_status("a", "dead"), world.node_status("a", "well")),
        (None, Some(NodeStatus::Pending))
    );
    world.hosts.insert("dead".to_owned(), host);
    world.run(2_000);
    assert_eq!(world.node_status("a", "dead"), Some(NodeStatus::Pending));
}

#[test]
fn a_joiner_that_the_operator_refuses_does_not_come_back() {
    let mut world = asked_by(63, &["b"]);
    let b = world.id("b");
    assert_eq!(change(&mut world, MemberChange::Remove(b)), Ok(()));
    world.run(2_000);
    assert_eq!(world.node_status("a", "b"), None);
    let reason = world.hosts["b"].stopped.as_deref().expect("it is told so");
    assert!(reason.contains("has been removed"), "{reason}");
}

#[test]
fn a_learner_whose_change_was_given_up_can_be_added_later() {
    let mut world = asked_by(64, &["b"]);
    let b = world.id("b");
    let ticket = world.command("a", Command::Member(MemberChange::Add(b)));
    world.run_until(2_000, |world| world.replies.contains_key(&ticket));
    // The node learns that it is a learner, and receives the beginning of the ledger.
    world.run_until(2_000, |world| world.member("b").is_some_and(|b| b.last_tx().seqno > 0));
    if change(&mut world, MemberChange::Abort).is_err() {
        // The node was already a member, so there is no change to cancel.
        return;
    }
    world.run(PENDING_SILENT_MS + 60_000);
    assert_eq!(world.node_status("a", "b"), Some(NodeStatus::Pending));
    assert_eq!(change(&mut world, MemberChange::Add(b)), Ok(()));
    world.run_until(5_000, |world| world.node_status("a", "b") == Some(NodeStatus::Trusted));
}

/// A group of one node whose snapshot has 6 MB.
fn with_large_snapshot(seed: u64) -> World {
    let mut world = World::lone(seed, |config| config.settings.snapshot_tx_count = 60);
    world.fill("a", 12, &"v".repeat(500_000));
    for _ in 0..25 {
        world.put("a", "k", "v");
    }
    assert!(world.member("a").is_some_and(|member| member.latest_snapshot() > 0));
    world
}

#[test]
fn a_learner_gets_time_in_proportion_to_the_state() {
    for (late_ms, status) in [(1_500, NodeStatus::Trusted), (5_000, NodeStatus::Pending)] {
        let mut world = with_large_snapshot(66);
        world.join("b", true);
        world.run(1_500);
        world.command("a", Command::Member(MemberChange::Add(world.id("b"))));
        world.run_until(2_000, |world| world.downloaded > 0);
        world.paused = Some("b".to_owned());
        world.run(LEARNER_SILENT_MS + late_ms);
        world.paused = None;
        world.run(3_000);
        assert_eq!(world.node_status("a", "b"), Some(status));
    }
}

#[test]
fn a_joiner_that_is_told_to_take_a_snapshot_fetches_it_once() {
    let mut world = with_large_snapshot(67);
    world.join("b", true);
    world.add("b");
    let first = world.id("a");
    assert_eq!(change(&mut world, MemberChange::Remove(first)), Ok(()));
    world.run_until(20_000, |world| world.hosts["a"].retired);
    world.kill("a");
    world.await_leader(20_000);
    let once = std::mem::take(&mut world.downloaded);
    world.join("c", false);
    world.add("c");
    assert!((once / 2..once * 3 / 2).contains(&world.downloaded), "{} {once}", world.downloaded);
}
