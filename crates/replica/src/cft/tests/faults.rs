//! Lost leaders, lost packets, crashes.

use std::collections::BTreeMap;

use rand_core::Rng as _;

use super::world::{World, committed, compare, other_than, peer, put, quiet, write};
use crate::cft::api::{Caller, Command, Input, MemberChange, Reply, Ticket, TxId, TxStatus};
use crate::cft::limits::READ_BACK_BYTES;
use crate::cft::wire::Packet;
use crate::kv::{Code, Op, OpResult, Wait};

#[test]
fn a_report_on_another_transaction_leaves_a_forwarded_write_waiting() {
    let (mut world, leader) = World::led(60, quiet);
    let (follower, lost) = (other_than(&leader), world.put(&leader, "k", "1"));
    world.paused = Some(leader.clone());
    let ticket = world.command(follower, write(vec![put("k", "2")], committed(60_000)));
    let forwarded = |world: &World| {
        world.hosts[&leader].inputs.iter().find_map(|input| match input {
            Input::Packet(_, Packet::Forward(commands)) => Some(commands[0].0),
            _ => None,
        })
    };
    world.run_until(100, |world| forwarded(world).is_some());
    let id = forwarded(&world).expect("it has arrived");
    let (tx, status) = (TxId::new(lost.view, lost.seqno + 100), TxStatus::Pending);
    let early = Reply::Written { tx, status, results: vec![OpResult::Done], repeated: false };
    let packets = [
        Packet::Forwarded(vec![(id, Ok(early))]),
        Packet::Decided(vec![(id, lost, TxStatus::Invalid)]),
        Packet::Decided(vec![(id, tx, TxStatus::Committed)]),
    ];
    let inputs = &mut world.hosts.get_mut(follower).expect("a host").inputs;
    inputs.extend(packets.map(|packet| Input::Packet(peer(&leader), packet)));
    world.run(1);
    assert_eq!(world.written(ticket), (tx, TxStatus::Committed));
}

#[test]
fn an_unsent_suffix_goes_from_pending_to_invalid() {
    let (mut world, leader) = World::led(60, quiet);
    let session = world.put(&leader, "k", "1");
    world.isolate(&leader);
    let early = world.command(&leader, write(vec![put("k", "2")], Wait::Response));
    let late = world.command(&leader, write(vec![put("l", "2")], committed(60_000)));
    world.run(1);
    let (lost, status) = world.written(early);
    assert_eq!(status, TxStatus::Pending);
    world.run_until(20_000, |world| world.leader().is_some_and(|now| now != leader));
    let other = world.leader().expect("another leads");
    let status = |world: &World, name: &str| world.member(name).map(|member| member.status(lost));
    assert_eq!(status(&world, &leader), Some(TxStatus::Pending));
    world.put(&other, "k", "3");
    assert_eq!(status(&world, &other), Some(TxStatus::Invalid));
    assert!(!world.replies.contains_key(&late), "the old leader does not know");
    world.heal();
    world.run(3_000);
    assert_eq!(status(&world, &leader), Some(TxStatus::Invalid));
    assert_eq!(world.written(late).1, TxStatus::Invalid);
    world.assert_alike();
    // A session that has seen the lost transaction gets an error. One that has seen only committed
    // transactions continues.
    let read = |session| Command::Read {
        ops: vec![Op::Get { map: "records".into(), key: b"k".to_vec() }],
        consistency: crate::kv::Consistency::Local,
        session: Some(session),
    };
    let broken = world.command(&leader, read(lost));
    let whole = world.command(&leader, read(session));
    world.run(50);
    let error = world.replies[&broken].as_ref().expect_err("rolled back");
    assert_eq!(error.code, Code::SessionConsistencyLost);
    match &world.replies[&whole] {
        Ok(Reply::Read { results, .. }) => {
            assert_eq!(results[..], [OpResult::Value(Some(b"3"[..].into()))]);
        }
        other => panic!("{other:?}"),
    }
}

#[test]
fn an_isolated_leader_steps_down_and_answers_truthfully() {
    let (mut world, leader) = World::led(61, quiet);
    let view = world.member(&leader).expect("a member").raft_state().view();
    world.isolate(&leader);
    let late = world.command(&leader, write(vec![put("k", "1")], committed(3_000)));
    world.run(2_000);
    let member = world.member(&leader).expect("a member");
    assert!(!member.leads());
    assert_eq!(member.raft_state().view(), view, "in the same view");
    let refused = world.command(&leader, write(vec![put("l", "1")], Wait::Response));
    world.run(1_500);
    assert_eq!(world.written(late).1, TxStatus::Pending);
    world.run(3_000);
    let error = world.replies[&refused].as_ref().expect_err("nobody leads here");
    assert_eq!(error.code, Code::PrimaryNotFound);
}

#[test]
fn a_thousand_waiters_are_told_the_truth_when_the_leader_dies() {
    let (mut world, leader) = World::led(62, quiet);
    let followers: Vec<_> = ["a", "b", "c"].into_iter().filter(|name| *name != leader).collect();
    let mut tickets: BTreeMap<Ticket, String> = BTreeMap::new();
    for n in 0..1_000 {
        let name = followers[n % 2];
        let key = format!("key-{n}");
        let op = put(&key, "v");
        tickets.insert(world.command(name, write(vec![op], committed(8_000))), key);
        if n % 100 == 99 {
            world.run(1);
        }
    }
    world.kill(&leader);
    world.run(12_000);
    let mut counts = BTreeMap::new();
    let survivor = world.leader().expect("one leads");
    for (ticket, key) in tickets {
        let there = world.value(&survivor, &key).is_some();
        let kind = match &world.replies[&ticket] {
            Ok(Reply::Written { status: TxStatus::Committed, .. }) => {
                assert!(there, "{key} is committed");
                "committed"
            }
            Ok(Reply::Written { status: TxStatus::Invalid, .. }) => {
                assert!(!there, "{key} is invalid");
                "invalid"
            }
            Ok(Reply::Written { .. }) => "open",
            Err(error) => error.code.name(),
            other => panic!("{other:?}"),
        };
        *counts.entry(kind).or_insert(0) += 1;
    }
    assert_eq!(counts.values().sum::<u32>(), 1_000, "{counts:?}");
    assert!(counts["committed"] > 500, "{counts:?}");
    assert!(!counts.contains_key("open"), "{counts:?}");
    world.resume(&leader);
    world.assert_alike_after(3_000);
}

#[test]
fn a_retry_after_the_leader_died_is_not_done_twice() {
    for seed in 0..10 {
        let (mut world, leader) = World::led(100 + seed, quiet);
        let follower = other_than(&leader);
        let add = |key: u8| Command::Write {
            caller: Caller::Local,
            ops: vec![Op::Put { map: "log".into(), key: vec![key], value: vec![key].into() }],
            idempotency: Some(vec![key]),
            wait: committed(20_000),
            session: None,
            shares: false,
        };
        let tickets: Vec<_> = (0..20).map(|key| world.command(follower, add(key))).collect();
        world.run(1 + seed % 4);
        world.kill(&leader);
        world.run(10_000);
        let mut found = BTreeMap::new();
        for (key, ticket) in (0u8..).zip(&tickets) {
            match &world.replies[ticket] {
                Ok(Reply::Written { tx, status: TxStatus::Committed, .. }) => {
                    found.insert(key, *tx);
                }
                Ok(Reply::Written { status: TxStatus::Invalid, .. }) => {}
                other => panic!("{other:?}"),
            }
        }
        // The caller repeats its requests with the same keys.
        let now = world.leader().expect("one leads");
        for key in 0..20 {
            match &world.answer_within(1_000, &now, add(key)) {
                Ok(Reply::Written { tx, repeated, .. }) => {
                    assert_eq!(found.contains_key(&key), *repeated, "key {key}");
                    assert!(found.get(&key).is_none_or(|before| before == tx), "key {key}");
                }
                other => panic!("{other:?}"),
            }
        }
    }
}

/// Members crash, and packets are lost and late. Then the faults end. Nothing that was reported as
/// committed may be lost, and each counter must have been raised exactly once.
#[test]
#[ignore = "slow"]
fn nothing_committed_is_lost_under_faults() {
    for seed in 0..12 {
        let mut world = World::three(200 + seed, |config| {
            config.settings.snapshot_tx_count = 100;
            config.settings.chunk_size = 20_000;
        });
        world.network.loss = 3;
        world.network.delay = 1..=20;
        let mut tickets: BTreeMap<Ticket, u32> = BTreeMap::new();
        let mut n = 0;
        for round in 0..60 {
            for name in world.running() {
                let wait = if n % 3 == 0 { Wait::Response } else { committed(15_000) };
                let op = put(&format!("{n}"), &format!("{n}"));
                tickets.insert(world.command(&name, write(vec![op], wait)), n);
                n += 1;
            }
            let pause = world_random(&mut world) % 300;
            world.run(pause);
            let names = ["a", "b", "c"];
            let name = names[usize::try_from(world_random(&mut world) % 3).expect("small")];
            match world_random(&mut world) % 8 {
                0 if world.running().len() == 3 => world.kill(name),
                1 => world.isolate(name),
                2 => world.heal(),
                _ => {}
            }
            if round % 5 == 4 {
                resume_dead(&mut world);
            }
        }
        world.heal();
        (world.network.loss, world.network.delay) = (0, 1..=1);
        resume_dead(&mut world);
        world.run(20_000);
        let leader = world.leader().expect("one leads");
        world.put(&leader, "last", "v");
        world.assert_alike_after(500);
        let mut done = 0;
        for (ticket, n) in tickets {
            let Some(reply) = world.replies.get(&ticket) else { continue };
            let value = world.value(&leader, &n.to_string());
            match reply {
                Ok(Reply::Written { status: TxStatus::Committed, .. }) => {
                    assert_eq!(value, Some(n.to_string()), "seed {seed}");
                    done += 1;
                }
                Ok(Reply::Written { status: TxStatus::Invalid, .. }) => {
                    assert_eq!(value, None, "seed {seed}");
                }
                _ => {}
            }
        }
        assert!(done > 10, "seed {seed}: {done} writes");
    }
}

fn resume_dead(world: &mut World) {
    for name in ["a", "b", "c"] {
        if world.hosts[name].driver.is_none() {
            world.resume(name);
        }
    }
}

fn world_random(world: &mut World) -> u64 {
    world.env.rng.next_u64()
}

#[test]
fn a_joiner_whose_disk_fails_stalls_and_goes_on_when_it_has_room() {
    let mut world = World::lone(63, |config| config.settings.snapshot_tx_count = 50);
    world.fill("a", 120, "v");
    world.join("b", true);
    let full = world.driver("b").log().full.clone();
    full.set(true);
    world.run(1_000);
    let node = world.id("b");
    assert!(world.answer_after(3_000, "a", Command::Member(MemberChange::Add(node))).is_ok());
    assert!(world.driver("b").stats().failures > 1, "it tries again");
    assert_eq!(world.hosts["b"].stopped, None, "it has not given up");
    assert!(world.driver("b").status().joining);
    let error = world
        .answer_after(1, "b", write(vec![put("k", "v")], Wait::Response))
        .expect_err("no room");
    assert!(error.message.contains("no space left"), "{error:?}");
    full.set(false);
    world.run(5_000);
    assert!(world.member("b").is_some_and(|member| member.raft_state().startup_seqno() >= 50));
    world.put("b", "k", "v");
    world.assert_alike_after(500);
}

#[test]
fn a_copy_of_a_refused_write_is_not_done_later() {
    let (mut world, leader) = World::led(64, quiet);
    let follower = other_than(&leader);
    world.put(&leader, "k", "1");
    let forward = || Packet::Forward(vec![(5, compare(7, "2", "3"))]);
    let give = |world: &mut World| {
        let host = world.hosts.get_mut(&leader).expect("a host");
        host.inputs.push(Input::Packet(peer(follower), forward()));
    };
    // The second copy arrives while the first one waits, the third after it was refused.
    world.command(&leader, write(vec![put("other", "1")], Wait::Response));
    give(&mut world);
    give(&mut world);
    world.command(&leader, write(vec![put("k", "2")], Wait::Response));
    give(&mut world);
    world.run(500);
    world.put(&leader, "k", "2");
    give(&mut world);
    world.run(500);
    assert_eq!(world.value(&leader, "k").as_deref(), Some("2"), "it was refused");
}

#[test]
fn a_refusal_is_believed_only_of_a_write_that_was_sent_once() {
    let (mut world, leader) = World::led(65, quiet);
    let follower = other_than(&leader);
    world.put(&leader, "k", "1");
    let refusal = world.answer_after(500, follower, compare(7, "2", "3")).expect_err("it is not 2");
    assert_eq!(refusal.code, Code::PreconditionFailed);
    // The leader receives the request, but nobody receives the leader any more.
    for other in ["a", "b", "c"].into_iter().filter(|other| *other != leader) {
        world.network.cut_links.insert((leader.clone(), other.to_owned()));
    }
    let twice = world.command(follower, compare(7, "2", "4"));
    world.run(20_000);
    assert_ne!(world.leader().as_ref(), Some(&leader));
    let doubt = world.replies[&twice].as_ref().expect_err("it is not 2");
    assert_eq!(doubt.code, Code::TransactionReplicationFailed);
}

/// Three nodes, one of which has missed so much that the leader has to read the entries from its
/// log.
fn one_far_behind(
    seed: u64,
    settings: fn(&mut crate::cft::api::Config),
) -> (World, String, String) {
    let (mut world, leader) = World::led(seed, settings);
    let follower = other_than(&leader);
    world.kill(follower);
    world.fill(&leader, 60, "v");
    (world, leader, follower.to_owned())
}

/// An entry a few places beyond the log of a node that is down.
fn needed(world: &World, node: &str) -> u64 {
    world.hosts[node].log.entries.len() as u64 + 5
}

fn little_memory(config: &mut crate::cft::api::Config) {
    (config.recent_entries, config.settings.snapshot_tx_count) = (16, 0);
}

#[test]
fn a_leader_that_cannot_read_its_log_lets_another_lead() {
    let (mut world, leader, follower) = one_far_behind(64, little_memory);
    world.driver(&leader).log().rotten.set(needed(&world, &follower));
    world.resume(&follower);
    world.run_until(5_000, |world| world.leader().is_some_and(|now| now != leader));
    let next = world.leader().expect("another leads");
    assert!(next != leader && next != follower);
    world.assert_alike_after(1_000);
    // The node still counts for a quorum.
    world.kill(&follower);
    world.put(&next, "more", "1");
}

#[test]
fn a_leader_that_cannot_read_its_log_offers_a_snapshot() {
    fn snapshots(config: &mut crate::cft::api::Config) {
        (config.recent_entries, config.settings.snapshot_tx_count, config.settings.chunk_size) =
            (16, 10, 500);
    }
    let (mut world, leader, follower) = one_far_behind(65, snapshots);
    // All nodes that have the entries have lost them.
    for name in ["a", "b", "c"].into_iter().filter(|name| *name != follower) {
        world.driver(name).log().rotten.set(needed(&world, &follower));
    }
    world.resume(&follower);
    world.run(10_000);
    let member = world.member(&follower).expect("a member");
    assert!(member.raft_state().startup_seqno() > 0, "it began again after a snapshot");
    world.put(&leader, "more", "1");
    world.assert_alike_after(200);
}

#[test]
fn a_leader_whose_log_nobody_can_replace_does_not_hand_over_all_the_time() {
    let (mut world, leader, follower) = one_far_behind(66, little_memory);
    for name in ["a", "b", "c"].into_iter().filter(|name| *name != follower) {
        world.driver(name).log().rotten.set(needed(&world, &follower));
    }
    let view = |world: &World| world.member(&leader).expect("a member").raft_state().view();
    let before = view(&world);
    world.resume(&follower);
    world.run(20_000);
    // Two nodes can lead, and each waits four election timeouts of a second between two attempts.
    assert!(view(&world) - before <= 12, "{} views", view(&world) - before);
    let now = world.leader().expect("one leads");
    world.put(&now, "more", "1");
}

#[test]
fn a_leader_with_damage_that_nobody_needs_leads_on() {
    let (mut world, leader, follower) = one_far_behind(67, little_memory);
    // This is more than may be read from the log for one node in one turn.
    let large = "v".repeat(READ_BACK_BYTES / 16);
    for n in 0..40 {
        world.put(&leader, &format!("large {n}"), &large);
    }
    // The follower already has this entry.
    world.driver(&leader).log().rotten.set(1);
    let entry = world.driver(&leader).ledger().entries(1);
    assert_eq!(entry.expect_err("it has rotted").code, Code::InternalError);
    let view = |world: &World| world.member(&leader).expect("a member").raft_state().view();
    let before = view(&world);
    world.resume(&follower);
    world.assert_alike_after(5_000);
    assert_eq!((world.leader().as_ref(), view(&world)), (Some(&leader), before));
    assert_eq!(world.driver(&leader).stats().unreadable, 0);
}

/// Entries are read from the log when a message leaves. By then the log may hold those of the later
/// leader.
#[test]
fn a_leader_that_learns_in_one_turn_that_another_leads_sends_no_entry_as_its_own() {
    let mut world = World::three(68, quiet);
    let former = world.leader().expect("one leads");
    world.put(&former, "k", "1");
    // The former leader receives a write that is so large that it is sent at once, and then learns
    // of the next leader.
    world.paused = Some(former.clone());
    let large = "2".repeat(20_000);
    let lost = world.command(&former, write(vec![put("k", &large)], Wait::Response));
    let others = |world: &World| {
        let mut others = world.running().into_iter().filter(|name| *name != former);
        others.find(|name| world.member(name).is_some_and(|member| member.leads()))
    };
    world.run_until(20_000, |world| others(world).is_some());
    let next = others(&world).expect("another leads");
    world.put(&next, "k", "3");
    world.paused = None;
    world.run(3_000);
    assert_eq!(world.written(lost).1, TxStatus::Pending);
    assert_eq!(world.value(&former, "k").as_deref(), Some("3"));
    world.assert_alike();
}
