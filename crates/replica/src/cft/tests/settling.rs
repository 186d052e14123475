//! If a change was reported as complete, it survives the death of the node that has reported it.
//! And an old copy of a ledger does not begin a second history.

use std::collections::BTreeSet;

use quorate_consensus::raft::{NodeId, Role};
use quorate_crypto::recipient::EncryptKey;
use quorate_ledger::service::ccf::maps::SINGLE;

use super::world::{HashKeys, MemoryLog, World, secret};
use crate::cft::OpenError;
use crate::cft::api::{Begin, Command, ConsensusInfo, MemberChange, NodeStatus};
use crate::cft::nodes::SETTLED;

fn consensus(world: &World, name: &str) -> ConsensusInfo {
    world.driver(name).ledger().consensus().expect("a member")
}

/// Whether a node reports exactly these members and that the change is complete.
fn reports(world: &World, name: &str, members: &BTreeSet<NodeId>) -> bool {
    let Ok(nodes) = world.driver(name).ledger().nodes() else { return false };
    let trusted = nodes.iter().filter(|node| node.status == NodeStatus::Trusted);
    trusted.map(|node| node.node_id).collect::<BTreeSet<_>>() == *members
        && consensus(world, name).settled
}

/// A group of one gets two more members. The first member dies for ever `after_ms` after node
/// `asked` has reported that. The others must elect a leader and continue.
fn loses_its_founder(seed: u64, after_ms: u64, asked: &str) {
    let mut world = World::lone(seed, |_| {});
    world.put("a", "k", "1");
    (world.network.delay, world.network.loss) = (1..=1 + seed % 20, 3 * (seed % 3));
    for name in ["b", "c"] {
        world.join(name, seed.is_multiple_of(2));
    }
    world.run_until(10_000, |world| {
        let Ok(nodes) = world.driver("a").ledger().nodes() else { return false };
        nodes.len() == 3
    });
    let joins = vec![world.id("b"), world.id("c")];
    world.command("a", Command::Member(MemberChange::Replace { joins, leaves: vec![] }));
    let members = ["a", "b", "c"].map(|name| world.id(name)).into();
    world.run_until(30_000, |world| {
        world.member(asked).is_some() && reports(world, asked, &members)
    });
    world.run(after_ms);
    world.kill("a");
    let leader = world.await_leader(20_000);
    world.network.loss = 0;
    world.put(&leader, "k", "2");
}

#[test]
#[ignore = "slow"]
fn a_group_that_has_grown_outlives_its_founder_from_the_moment_that_is_reported() {
    for seed in 0..40 {
        for (after_ms, asked) in [(0, "a"), (seed, "a"), (0, "b"), (seed * 7 % 60, "c")] {
            loses_its_founder(seed, after_ms, asked);
        }
    }
}

#[test]
fn a_member_that_takes_over_is_alone_responsible_once_that_is_reported() {
    // Nodes report that the leader has retired only when the new member can go on without it.
    for seed in 0..40 {
        let mut world = World::lone(seed, |_| {});
        world.network.delay = 1..=1 + seed % 10;
        world.join("b", false);
        world.run(1_500);
        let (joins, leaves) = (vec![world.id("b")], vec![world.id("a")]);
        world.command("a", Command::Member(MemberChange::Replace { joins, leaves }));
        let members = [world.id("b")].into();
        world.run_until(10_000, |world| {
            let knows =
                |name: &&str| world.member(name).is_some() && reports(world, name, &members);
            ["a", "b"].iter().any(knows)
        });
        world.kill("a");
        world.run_until(10_000, |world| world.role("b") == Some(Role::Leader));
        world.put("b", "k", "1");
    }
}

#[test]
fn the_end_of_a_change_is_in_the_ledger_once() {
    let mut world = World::three(7, |_| {});
    world.run(1_000);
    let row = |world: &World| {
        let member = world.member("a").expect("a member");
        member.store().committed().get(SETTLED, &SINGLE)
    };
    let (before, last) =
        (row(&world).expect("it is written"), world.member("a").expect("one").last_tx());
    assert!(consensus(&world, "b").settled);
    world.run(5_000);
    assert_eq!(
        (row(&world), world.member("a").expect("one").last_tx()),
        (Some(before.clone()), last)
    );
    // Nodes that restart without their commit index find the end of the change in the ledger.
    for name in ["a", "b", "c"] {
        world.kill(name);
        world.hosts.get_mut(name).expect("a host").log.commit_idx = 0;
    }
    world.resume("b");
    assert_eq!(consensus(&world, "b").configs.len(), 1);
    world.resume("c");
    let leader = world.await_leader(10_000);
    world.put(&leader, "k", "1");
    assert_eq!(
        world.member(&leader).map(|m| m.store().committed().get(SETTLED, &SINGLE)),
        Some(Some(before))
    );
}

#[test]
fn an_old_copy_of_a_ledger_writes_no_second_history() {
    let mut world = World::lone(50, |_| {});
    world.put("a", "k", "1");
    world.kill("a");
    let (old, keys) = (world.hosts["a"].log.clone(), world.hosts["a"].keys.clone());
    world.resume("a");
    for n in 0..10 {
        world.put("a", "k", &n.to_string());
    }
    let last = world.member("a").expect("a member").committed_tx();
    world.kill("a");
    let resume = || Begin::Resume { secret: secret() };
    let mut copy = old.clone();
    copy.beyond = Some((last.view, last.seqno));
    let refused = world.try_open("a", keys.clone(), copy.clone(), resume());
    let Err(error @ OpenError::OldCopy { copy: found, .. }) = refused else {
        panic!("{refused:?}")
    };
    assert_eq!(found, last);
    assert!(error.to_string().contains("quorate recover"), "{error}");
    // The operator may still start a new service from the old copy. Later restarts then ignore the longer
    // copy of the files.
    world.recover(copy);
    world.run(50);
    assert!(world.member("r").expect("a member").raft_state().view() > last.view);
    world.put("r", "k", "new");
    world.kill("r");
    world.hosts.get_mut("r").expect("a host").log.beyond = Some((last.view, last.seqno));
    world.resume("r");
    // This log is not behind its files: the node was stopped before the files were copied.
    world.open("a", keys, old, resume());
}

#[test]
fn members_that_are_restored_from_old_copies_wait_for_one_that_has_the_rest() {
    let mut world = World::three(51, |_| {});
    world.put("a", "k", "1");
    world.run(500);
    world.kill_all(["b", "c"]);
    let old = ["b", "c"].map(|name| world.hosts[name].log.clone());
    world.resume_all(["b", "c"]);
    let leader = world.await_leader(10_000);
    let tx = world.put(&leader, "k", "2");
    world.run(500);
    let last = world.member("a").expect("a member").committed_tx();
    world.kill_all(["a", "b", "c"]);
    for (name, mut log) in ["b", "c"].into_iter().zip(old) {
        log.beyond = Some((last.view, last.seqno));
        world.hosts.get_mut(name).expect("a host").log = log;
        world.resume(name);
    }
    world.run(10_000);
    assert_eq!(world.leader(), None, "what is committed would be lost");
    world.resume("a");
    world.await_leader(10_000);
    assert_eq!(world.leader().as_deref(), Some("a"));
    world.put("a", "l", "3");
    world.run(500);
    assert_eq!(world.value("b", "k").as_deref(), Some("2"));
    assert!(world.member("c").expect("a member").committed_tx() > tx);
    world.assert_alike();
}

#[test]
fn a_joiner_begins_with_nothing_whatever_copies_of_the_ledger_it_can_read() {
    let mut world = World::lone(52, |_| {});
    let last = world.member("a").expect("a member").committed_tx();
    let log = MemoryLog { beyond: Some((last.view, last.seqno)), ..MemoryLog::default() };
    let encrypt = EncryptKey::generate(&mut world.env.rng);
    world.open("b", HashKeys::new("b"), log, Begin::Join { encrypt, from_snapshot: false });
    world.add("b");
    world.put("b", "k", "v");
}
