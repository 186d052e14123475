//! Members that restart while requests are repeated, and disks that lose data, fail or are lost.

use std::collections::BTreeSet;

use super::world::{World, compare, other_than, put, quiet, write};
use crate::cft::api::{Command, MemberChange, Reply, Ticket, TxId, TxStatus};
use crate::kv::{Code, Error, Wait};

const NAMES: [&str; 3] = ["a", "b", "c"];

/// Stops the leader and starts it again. Returns the next leader.
fn restart_leader(world: &mut World) -> String {
    let leader = world.leader().expect("one leads");
    world.restart(&leader);
    world.await_leader(20_000)
}

#[test]
fn a_refusal_holds_for_the_moment_and_is_forgotten_with_the_leader() {
    let mut world = World::three(300, quiet);
    let mut leader = world.leader().expect("one leads");
    world.put(&leader, "k", "1");
    let refused = |world: &mut World, leader: &str| {
        let reply = world.answer_within(20_000, other_than(leader), compare(7, "2", "3"));
        assert_eq!(reply.expect_err("it is not 2").code, Code::PreconditionFailed);
    };
    refused(&mut world, &leader);
    leader = restart_leader(&mut world);
    // The ledger has nothing about this key, so no node treats it as used.
    refused(&mut world, &leader);
    world.put(&leader, "k", "2");
    let reply = world.answer_within(20_000, other_than(&leader), compare(7, "2", "3"));
    let Ok(Reply::Written { tx, status: TxStatus::Committed, repeated: false, .. }) = reply else {
        panic!("{reply:?}");
    };
    // The write has taken effect, although it would be refused now. Every later leader must answer
    // so, too.
    leader = restart_leader(&mut world);
    for name in [leader.as_str(), other_than(&leader)] {
        let reply = world.answer_within(20_000, name, compare(7, "2", "3"));
        let Ok(Reply::Written { tx: again, repeated: true, .. }) = reply else {
            panic!("{reply:?}");
        };
        assert_eq!(again, tx);
    }
    let reused = world.answer_within(20_000, &leader, compare(7, "3", "4"));
    assert_eq!(reused.expect_err("another request").code, Code::IdempotencyKeyReused);
    assert_eq!(world.value(&leader, "k").as_deref(), Some("3"));
}

#[test]
fn a_write_whose_first_copy_may_come_back_with_its_leader_is_done_once() {
    for seed in 0..12 {
        let (mut world, leader) = World::led(320 + seed, quiet);
        world.put(&leader, "k", "1");
        // The leader receives the request, but nobody receives the leader. So only its disk has the
        // first copy.
        for name in NAMES.into_iter().filter(|name| *name != leader) {
            world.network.cut_links.insert((leader.clone(), name.to_owned()));
        }
        let first = world.command(other_than(&leader), compare(9, "1", "2"));
        world.run(2 + seed);
        world.kill(&leader);
        world.network.cut_links.clear();
        // In some runs the leader returns in time to lead on, in others another one has led for
        // long.
        world.run(seed * 700);
        world.resume(&leader);
        world.run(15_000);
        let mut done = BTreeSet::new();
        let mut note = |result: &Result<Reply, Error>| match result {
            Ok(Reply::Written { tx, status: TxStatus::Committed, .. }) => {
                done.insert(*tx);
            }
            Ok(Reply::Written { status: TxStatus::Invalid, .. }) => {}
            Err(error) if error.code == Code::TransactionReplicationFailed => {}
            other => panic!("seed {seed}: {other:?}"),
        };
        note(&world.replies[&first]);
        for name in NAMES {
            let reply = world.answer_within(20_000, name, compare(9, "1", "2"));
            note(&reply);
        }
        assert_eq!(done.len(), 1, "seed {seed}: {done:?}");
        assert_eq!(world.value(&leader, "k").as_deref(), Some("2"), "seed {seed}");
        world.assert_alike_after(500);
    }
}

/// All members stop. One finds everything but only a very old commit index, one cannot write at
/// first, and one has lost its disk and returns as another node. The test tries every order, with
/// each member in each role.
#[test]
fn members_restart_in_any_order_with_disks_that_forget_fail_and_are_lost() {
    const ORDERS: [[&str; 3]; 6] = [
        ["a", "b", "c"],
        ["a", "c", "b"],
        ["b", "a", "c"],
        ["b", "c", "a"],
        ["c", "a", "b"],
        ["c", "b", "a"],
    ];
    for (seed, [forgets, full, lost]) in (0..).zip(ORDERS) {
        for forgetful_first in [true, false] {
            let mut world =
                World::three(340 + seed, |config| config.settings.signature_adaptive = false);
            let sure: Vec<TxId> =
                (0..10).map(|n| world.put(NAMES[n % 3], &format!("sure {n}"), "v")).collect();
            let open: Vec<Ticket> = (0..9)
                .map(|n| {
                    let op = put(&format!("open {n}"), "v");
                    let ticket = world.command(NAMES[n % 3], write(vec![op], Wait::Response));
                    world.run(1);
                    ticket
                })
                .collect();
            world.kill_all(NAMES);
            world.hosts.remove(lost);
            world.hosts.get_mut(forgets).expect("a host").log.commit_idx = 0;
            let disk = world.hosts[full].log.full.clone();
            disk.set(true);
            let both = if forgetful_first { [forgets, full] } else { [full, forgets] };
            for name in both {
                world.resume(name);
                world.run(400);
            }
            world.run(4_000);
            assert_eq!(world.leader(), None, "one of three is no quorum");
            let ticket = world.command(full, write(vec![put("k", "v")], Wait::Response));
            world.run(1);
            let error = world.replies[&ticket].as_ref().expect_err("it cannot write");
            assert!(error.message.contains("no space left"), "{error:?}");
            disk.set(false);
            world.await_leader(20_000);
            world.join("d", false);
            world.run(1_000);
            let (joins, leaves) = (vec![world.id("d")], vec![world.id(lost)]);
            let leader = world.leader().expect("one leads");
            let replace = Command::Member(MemberChange::Replace { joins, leaves });
            world.answer_within(20_000, &leader, replace).expect("it is replaced");
            world.run(5_000);
            world.put("d", "last", "v");
            world.run(500);
            for name in [forgets, full, "d"] {
                for n in 0..10 {
                    let value = world.value(name, &format!("sure {n}"));
                    assert_eq!(value.as_deref(), Some("v"), "{name}, order {seed}");
                }
                let member = world.member(name).expect("a member");
                assert!(sure.iter().all(|tx| member.status(*tx) == TxStatus::Committed));
                // A write without a known commit may be in the ledger or not, but its status must
                // be right.
                for (n, ticket) in open.iter().enumerate() {
                    // Some nodes were killed before they had answered.
                    let Some(Ok(Reply::Written { tx, .. })) = world.replies.get(ticket) else {
                        continue;
                    };
                    let there = world.value(name, &format!("open {n}")).is_some();
                    let status = member.status(*tx);
                    assert_eq!(there, status == TxStatus::Committed, "{name}: {tx} is {status:?}");
                    assert_ne!(status, TxStatus::Pending);
                }
            }
            world.assert_alike();
        }
    }
}

/// A member that resumes executes only what follows its latest snapshot. Afterwards it still gives the
/// earlier entries to a member that lacks them, so that this one keeps the whole ledger.
#[test]
fn members_resume_with_their_latest_snapshots_and_keep_the_whole_ledger() {
    let (mut world, leader) = World::led(360, |config| {
        (config.recent_entries, config.settings.snapshot_tx_count) = (16, 20);
    });
    let behind = other_than(&leader);
    world.kill(behind);
    for value in 0..60 {
        world.put(&leader, "k", &value.to_string());
    }
    let others: Vec<_> = NAMES.into_iter().filter(|name| *name != behind).collect();
    others.iter().for_each(|name| world.kill(name));
    others.iter().for_each(|name| world.resume(name));
    for name in &others {
        let member = world.member(name).expect("a member");
        assert!(member.raft_state().startup_seqno() > 20, "{name} begins with a snapshot");
    }
    world.await_leader(20_000);
    world.resume(behind);
    world.run(10_000);
    assert_eq!(world.member(behind).expect("a member").raft_state().startup_seqno(), 0);
    assert_eq!(world.value(behind, "k").as_deref(), Some("59"));
    world.assert_alike();
}

/// Who reads the ledger waits for these moments instead of giving up.
#[test]
fn a_member_says_that_it_still_examines_its_earlier_entries() {
    let mut world = World::lone(362, |config| config.settings.snapshot_tx_count = 20);
    for value in 0..60 {
        world.put("a", "k", &value.to_string());
    }
    world.restart("a");
    let ask = |world: &World, first| {
        world.hosts["a"].driver.as_ref().expect("it runs").ledger().entries(first)
    };
    assert!(matches!(ask(&world, 1), Ok(None)));
    world.run(10);
    assert!(matches!(ask(&world, 1), Ok(Some(read)) if !read.entries.is_empty()));
}

#[test]
fn a_member_whose_disk_has_changed_an_entry_before_its_snapshot_stops() {
    let mut world = World::lone(361, |config| config.settings.snapshot_tx_count = 20);
    for value in 0..60 {
        world.put("a", "k", &value.to_string());
    }
    world.kill("a");
    let log = &mut world.hosts.get_mut("a").expect("a host").log;
    let mut bytes = log.entries[9].to_vec();
    *bytes.last_mut().expect("an entry has bytes") ^= 1;
    log.entries[9] = bytes.into();
    world.resume("a");
    world.run(10);
    let stopped = world.hosts["a"].stopped.as_deref().expect("it stops");
    assert!(stopped.contains("has changed on the disk"), "{stopped}");
}

#[test]
fn a_follower_on_a_snapshot_of_its_machine_gets_its_entries_again_from_the_same_leader() {
    let (mut world, leader) = World::led(310, quiet);
    let follower = other_than(&leader);
    world.kill(follower);
    let snapshot = world.hosts[follower].log.clone();
    world.resume(follower);
    world.put(&leader, "k", "1");
    world.assert_alike_after(2_000);

    world.kill(follower);
    world.hosts.get_mut(follower).expect("a host").log = snapshot;
    world.resume(follower);
    assert_eq!(world.value(follower, "k"), None);
    world.run_until(20_000, |world| world.value(follower, "k").is_some());
    assert_eq!(world.leader(), Some(leader));
}
