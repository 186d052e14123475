//! Member changes: joining, replacing, retiring, snapshots for joiners.

use quorate_consensus::raft::{Phase, Role};

use quorate_ledger::service::ccf::Notary as _;

use super::world::{HashKeys, World, committed, other_than, peer, put, quiet, write};
use crate::cft::api::{Command, Input, MemberChange, NodeStatus, Removable, Reply, TxStatus};
use crate::cft::keys::Keys as _;
use crate::cft::wire::{Introduction, Packet};
use crate::kv::{Code, Wait};

#[test]
fn a_node_joins_a_group_of_one() {
    let mut world = World::lone(20, quiet);
    world.fill("a", 30, "v");
    world.join("b", false);
    world.run(1_500);
    assert_eq!(world.node_status("a", "b"), Some(NodeStatus::Pending));
    assert!(world.member("b").is_none(), "not before the operator adds it");
    world.add("b");
    assert_eq!(world.node_status("a", "b"), Some(NodeStatus::Trusted));
    world.put("b", "k", "v");
    world.assert_alike_after(500);
    let members = world.member("b").expect("it is one").raft_state().configurations().to_vec();
    assert_eq!(members[0].nodes.len(), 2);
}

#[test]
fn the_node_of_a_group_of_one_is_replaced() {
    // The new node leads at once, without waiting for its election timer.
    let mut world = World::lone(21, quiet);
    world.put("a", "k", "1");
    world.join("b", false);
    world.run(1_500);
    let (joins, leaves) = (vec![world.id("b")], vec![world.id("a")]);
    let change = MemberChange::Replace { joins, leaves };
    let plan = world.driver("a").ledger().plan(&change).expect("readable");
    assert_eq!((plan.refused, plan.quorum, plan.after), (None, 1, vec![world.id("b")]));
    world.command("a", Command::Member(change));
    let begin = world.env.now.0;
    world.run_until(3_000, |world| world.role("b") == Some(Role::Leader));
    // The joiner asks every 500 ms whether it is admitted. Nothing else may take as long as an
    // election timeout.
    assert!(world.env.now.0 - begin < 700, "{} ms", world.env.now.0 - begin);
    world.run(200);
    assert_eq!(world.phase("a"), Some(Phase::RetiredCommitted));
    assert!(world.hosts["a"].retired);
    let Removable { nodes, blocked } = world.driver("b").ledger().removable().expect("readable");
    assert_eq!((nodes.len(), nodes[0].node_id, blocked.len()), (1, world.id("a"), 0));
    world.kill("a");
    world.put("b", "k", "2");
    let forget = Command::Member(MemberChange::Forget(world.id("a")));
    assert!(world.answer_after(50, "b", forget.clone()).is_ok());
    assert_eq!(world.node_status("b", "a"), None);
    let gone = world.answer_after(50, "b", forget).expect_err("it is forgotten");
    assert_eq!(gone.code, Code::ResourceNotFound);
}

#[test]
fn a_member_cannot_be_forgotten_nor_the_last_quorum_removed() {
    let (mut world, leader) = World::led(22, quiet);
    let code = |world: &mut World, change| {
        world.answer_after(20, &leader, Command::Member(change)).map_err(|error| error.code)
    };
    let [a, b, c] = ["a", "b", "c"].map(|name| world.id(name));
    let forget = code(&mut world, MemberChange::Forget(b));
    assert_eq!(forget, Err(Code::NodeNotRetiredCommitted));
    let everybody = MemberChange::Replace { joins: vec![], leaves: vec![a, b, c] };
    assert_eq!(code(&mut world, everybody), Err(Code::QuorumLost));
    assert_eq!(code(&mut world, MemberChange::Abort), Err(Code::ResourceNotFound));
    assert_eq!(code(&mut world, MemberChange::Add(b)), Err(Code::InvalidInput));
    let stranger = world.id("z");
    assert_eq!(code(&mut world, MemberChange::Add(stranger)), Err(Code::ResourceNotFound));
    // If one of three members is dead, no other one can be removed, because the dead one would be
    // half of those left.
    let dead = ["b", "c"].into_iter().find(|name| *name != leader).expect("a follower");
    let live = ["a", "b", "c"].into_iter().find(|n| *n != leader && *n != dead).expect("another");
    world.kill(dead);
    world.run(1_500);
    let live = world.id(live);
    assert_eq!(code(&mut world, MemberChange::Remove(live)), Err(Code::QuorumLost));
    let dead = world.id(dead);
    assert!(code(&mut world, MemberChange::Remove(dead)).is_ok());
    world.run(500);
    let Removable { nodes, .. } = world.driver(&leader).ledger().removable().expect("readable");
    assert_eq!(nodes.len(), 1);
}

#[test]
fn a_change_that_cannot_finish_is_aborted() {
    let (mut world, leader) = World::led(23, quiet);
    world.join("d", false);
    world.run(1_500);
    world.kill("d");
    let d = world.id("d");
    assert!(world.answer_after(500, &leader, Command::Member(MemberChange::Add(d))).is_ok());
    let again = world.command(&leader, Command::Member(MemberChange::Add(d)));
    let ticket = world.command(&leader, Command::Member(MemberChange::Abort));
    world.run(500);
    let busy = world.replies[&again].as_ref().expect_err("one at a time");
    assert_eq!(busy.code, Code::ChangeInProgress);
    assert!(world.replies[&ticket].is_ok());
    world.put(&leader, "k", "v");
    assert_eq!(world.node_status(&leader, "d"), Some(NodeStatus::Pending));
    world.assert_alike_after(200);
}

#[test]
#[ignore = "slow"]
fn all_three_nodes_are_replaced_under_load() {
    let mut world = World::three(24, |config| config.settings.snapshot_tx_count = 300);
    world.network.delay = 1..=3;
    let mut tickets = Vec::new();
    let mut n = 0;
    let load = |world: &mut World, n: &mut u32, tickets: &mut Vec<_>, ms: u64| {
        for _ in 0..ms / 10 {
            for name in world.running() {
                if world.member(&name).is_some() && !world.hosts[&name].retired {
                    let op = put(&format!("key-{n:05}"), &n.to_string());
                    let ticket = world.command(&name, write(vec![op], committed(20_000)));
                    tickets.push((*n, ticket));
                    *n += 1;
                }
            }
            world.run(10);
        }
    };
    for (out, joiner, snapshot) in [("a", "d", false), ("b", "e", true), ("c", "f", true)] {
        world.join(joiner, snapshot);
        load(&mut world, &mut n, &mut tickets, 1_000);
        let leader = world.leader().expect("one leads");
        let (joins, leaves) = (vec![world.id(joiner)], vec![world.id(out)]);
        let change = Command::Member(MemberChange::Replace { joins, leaves });
        let ticket = world.command(&leader, change);
        for _ in 0..60 {
            load(&mut world, &mut n, &mut tickets, 100);
            if world.hosts[out].retired {
                break;
            }
        }
        assert!(world.replies[&ticket].is_ok(), "{:?}", world.replies[&ticket]);
        assert!(world.hosts[out].retired, "{out} has retired");
        world.run(200);
        world.kill(out);
        load(&mut world, &mut n, &mut tickets, 500);
    }
    world.assert_alike_after(5_000);
    let joined_late = world.member("f").expect("a member").raft_state().startup_seqno();
    assert!(joined_late > 0, "it began with a snapshot");
    let mut places = std::collections::BTreeMap::new();
    for (n, ticket) in tickets {
        match &world.replies.get(&ticket) {
            Some(Ok(Reply::Written { tx, status: TxStatus::Committed, .. })) => {
                assert!(places.insert(*tx, n).is_none(), "one transaction each");
                let value = world.value("e", &format!("key-{n:05}"));
                assert_eq!(value, Some(n.to_string()));
            }
            // The write was sent through a node that was then switched off.
            None => {}
            other => panic!("write {n}: {other:?}"),
        }
    }
    assert!(places.len() > 1_000, "{} writes", places.len());
}

#[test]
fn a_planned_retirement_of_the_leader_fails_no_write() {
    let (mut world, leader) = World::led(25, quiet);
    let node = world.id(&leader);
    world.command(&leader, Command::Member(MemberChange::Remove(node)));
    let mut tickets = Vec::new();
    let mut longest = 0;
    for n in 0..300 {
        let begin = world.env.now.0;
        let ticket =
            world.command(&leader, write(vec![put(&n.to_string(), "v")], committed(5_000)));
        world.run_until(5_000, |world| world.replies.contains_key(&ticket));
        longest = longest.max(world.env.now.0 - begin);
        tickets.push(ticket);
    }
    for ticket in tickets {
        assert_eq!(world.written(ticket).1, TxStatus::Committed);
    }
    assert!(world.hosts[&leader].retired);
    assert!(longest < 100, "{longest} ms");
}

#[test]
fn a_nominated_follower_leads_at_once() {
    let (mut world, leader) = World::led(26, quiet);
    let ticket = world.command(&leader, Command::Nominate);
    let begin = world.env.now.0;
    world.run_until(500, |world| world.leader().is_some_and(|now| now != leader));
    assert!(world.env.now.0 - begin < 50);
    assert_eq!(world.replies[&ticket], Ok(Reply::Nominated));
    let leader = world.leader().expect("another leads");
    world.put(&leader, "k", "v");
    world.assert_alike_after(200);
}

#[test]
fn a_joiner_begins_with_a_snapshot() {
    let mut world = World::lone(27, |config| config.settings.snapshot_tx_count = 50);
    for n in 0..200 {
        world.put("a", &n.to_string(), &n.to_string());
    }
    assert!(world.driver("a").log().snapshots.len() >= 2);
    world.join("b", true);
    world.add("b");
    let start = world.member("b").expect("a member").raft_state().startup_seqno();
    assert!(start > 100, "{start}");
    world.put("b", "k", "v");
    world.assert_alike_after(500);
    assert_eq!(world.value("b", "7").as_deref(), Some("7"), "from before the snapshot");
    // The node resumes from its snapshot. A third node cannot get anything older from it.
    world.restart("b");
    world.run(5_000);
    let leader = world.leader().expect("one leads");
    world.command(&leader, Command::Nominate);
    world.run(500);
    world.grow(["c"]);
    world.assert_alike_after(500);
}

/// The transactions at which a node has taken its snapshots.
fn taken(world: &World, name: &str) -> Vec<u64> {
    world.driver(name).log().snapshots.iter().map(|file| file.seqno).collect()
}

#[test]
fn a_larger_state_has_fewer_snapshots() {
    // Many chunks end because they are full.
    let (mut world, leader) = World::led(31, |config| {
        (config.settings.snapshot_tx_count, config.settings.chunk_size) = (10, 500);
    });
    world.fill(&leader, 300, "v");
    let before = taken(&world, &leader).len();
    assert!(before > 1, "a state that only grows has snapshots too");
    for _ in 0..1_200 {
        world.put(&leader, "0", "w");
    }
    world.run(1_000);
    let all = taken(&world, &leader);
    let later = &all[before..];
    assert!(later.len() > 2, "{all:?}");
    assert!(later.windows(2).all(|two| two[1] - two[0] >= 225), "{all:?}");
    assert!(["a", "b", "c"].iter().all(|name| taken(&world, name) == all));
}

#[test]
fn few_transactions_with_many_bytes_make_a_snapshot_on_all_nodes() {
    let (mut world, leader) = World::led(32, |_| {});
    let follower = if leader == "a" { "b" } else { "a" };
    let value = "x".repeat(900_000);
    for n in 0..crate::limits::SNAPSHOT_BACKLOG / 900_000 + 8 {
        world.put(&leader, &(n % 3).to_string(), &value);
        if n == 5 {
            world.restart(follower);
            world.run(500);
        }
    }
    world.run(1_000);
    let all = taken(&world, &leader);
    assert_eq!(all.len(), 1, "{all:?}");
    assert!(["a", "b", "c"].iter().all(|name| taken(&world, name) == all));
}

#[test]
fn snapshots_are_taken_by_time_too() {
    let mut world = World::three(30, |config| {
        config.settings.snapshot_tx_count = 0;
        config.settings.snapshot_interval_ms = 10_000;
        config.settings.snapshot_min_tx_count = 20;
    });
    let leader = world.leader().expect("one leads");
    world.fill(&leader, 40, "v");
    assert!(taken(&world, &leader).is_empty(), "the time is not over");
    world.run(12_000);
    assert!(taken(&world, &leader).is_empty(), "an idle group signs nothing");
    world.put(&leader, "a", "v");
    world.put(&leader, "b", "v");
    world.run(1_000);
    let first = taken(&world, &leader);
    assert_eq!(first.len(), 1);
    world.run(12_000);
    world.fill(&leader, 5, "w");
    world.run(1_000);
    assert_eq!(taken(&world, &leader), first, "too few transactions since");
    world.fill(&leader, 20, "x");
    world.run(1_000);
    let second = taken(&world, &leader);
    assert_eq!(second.len(), 2);
    for name in ["a", "b", "c"] {
        assert_eq!(taken(&world, name), second, "{name}");
        assert_eq!(world.driver(name).log().snapshots, world.driver(&leader).log().snapshots);
    }
}

#[test]
fn a_removed_node_does_not_come_back() {
    let (mut world, leader) = World::led(28, quiet);
    let out = other_than(&leader);
    let node = world.id(out);
    world.command(&leader, Command::Member(MemberChange::Remove(node)));
    world.run(1_000);
    assert!(world.hosts[out].retired);
    world.kill(out);
    world.hosts.remove(out);
    world.join(out, false);
    world.run(2_000);
    let reason = world.hosts[out].stopped.clone().expect("it is told so");
    assert!(reason.contains("removed"), "{reason}");
    let early = write(vec![put("k", "v")], Wait::Response);
    let error = world.answer_after(10, out, early).expect_err("no member");
    assert_eq!(error.code, Code::NodeCannotHandleRequest);
}

#[test]
fn a_member_that_was_down_learns_of_a_new_leader() {
    let mut world = World::three(29, quiet);
    let leader = world.await_leader(5_000);
    let old = other_than(&leader);
    world.kill(old);
    world.grow(["d"]);
    for _ in 0..50 {
        let leader = world.leader().expect("one leads");
        if leader == "d" {
            break;
        }
        world.command(&leader, Command::Nominate);
        world.run(2_000);
    }
    assert_eq!(world.leader().as_deref(), Some("d"));
    world.resume(old);
    world.run(3_000);
    world.put(old, "k", "v");
    world.run(1_000);
    assert_eq!(world.leader().as_deref(), Some("d"), "it was not disturbed");
    world.assert_alike();
}

#[test]
fn only_who_the_service_has_endorsed_is_introduced() {
    let mut world = World::three(30, quiet);
    let stranger = HashKeys::new("x");
    let statement =
        Introduction::statement(world.config("x").group, &stranger.public_key(), &peer("x"));
    let introduction = |certificate: &str, proof: Vec<u8>| {
        let certificate = certificate.to_owned();
        let public_key = stranger.public_key();
        Packet::Introduction(Box::new(Introduction { public_key, certificate, proof }))
    };
    let endorsed = world.hosts["a"].keys.endorse(&stranger.public_key(), "x", 0).expect("issued");
    let good = introduction(&endorsed, stranger.prove(&statement));
    let give = |world: &mut World, from: &str, packet: &Packet| {
        let host = world.hosts.get_mut("a").expect("a host");
        host.inputs.push(Input::Packet(peer(from), packet.clone()));
        world.run(1);
        world.member("a").expect("a member").peer_of(&world.id("x"))
    };
    let none = introduction("nobody", stranger.prove(&statement));
    assert_eq!(give(&mut world, "x", &none), None, "not endorsed");
    assert_eq!(give(&mut world, "x", &introduction(&endorsed, vec![1])), None, "no proof");
    assert_eq!(give(&mut world, "y", &good), None, "from somewhere else");
    assert_eq!(give(&mut world, "x", &good), Some(peer("x")));
    let own = world.member("a").expect("a member").peer_of(&world.id("b"));
    assert_eq!(own, Some(peer("b")), "the ledger counts");
}

/// A member was disconnected. All nodes that had the entries it needs next are gone, and those that
/// are left have joined with a snapshot.
fn behind(seed: u64) -> World {
    let mut world = World::three(seed, |config| config.settings.snapshot_tx_count = 50);
    world.put("c", "before", "1");
    world.isolate("c");
    world.fill("a", 150, "v");
    for name in ["d", "e"] {
        world.join(name, true);
        world.isolate("c");
        world.add(name);
    }
    for name in ["a", "b"] {
        let leader = world.await_leader(10_000);
        let node = world.id(name);
        world
            .answer_within(10_000, &leader, Command::Member(MemberChange::Remove(node)))
            .expect("it may leave");
        world.run_until(10_000, |world| world.hosts[name].retired);
        world.kill(name);
    }
    world.await_leader(10_000);
    world
}

#[test]
fn a_member_that_needs_what_nobody_has_begins_again_after_a_snapshot() {
    let mut world = behind(61);
    let was = world.member("c").expect("a member").raft_state().last_idx();
    let leader = world.leader().expect("one leads");
    let begins = world.member(&leader).expect("a member").raft_state().startup_seqno();
    assert!(was < begins, "{was} entries, and the leader's begin after {begins}");
    // A caller waits at the member for an answer that it can never give.
    let waiting = world.command("c", write(vec![put("lost", "1")], committed(60_000)));
    world.heal();
    world.run_until(20_000, |world| {
        let of = |name: &str| world.member(name).map(|member| member.raft_state().commit_idx());
        of("c") == of(&leader)
    });
    world.run(200);
    assert!(world.member("c").expect("a member").raft_state().startup_seqno() >= begins);
    let answer = world.replies[&waiting].as_ref();
    match answer {
        Ok(Reply::Written { status: TxStatus::Committed, .. }) => {
            assert_eq!(world.value("c", "lost").as_deref(), Some("1"));
        }
        Err(error) => assert_eq!(error.code, Code::TransactionReplicationFailed, "{error}"),
        other => panic!("{other:?}"),
    }
    world.put("c", "after", "2");
    assert_eq!(world.value("c", "before").as_deref(), Some("1"));
    assert_eq!(world.value("c", "7").as_deref(), Some("v"));
    world.assert_alike_after(200);
    // The member counts again: without it there is no quorum.
    let other = ["d", "e"].into_iter().find(|name| *name != leader).expect("two");
    world.kill(other);
    world.put("c", "more", "3");
    // It can also be restarted in this state.
    world.restart("c");
    world.put("c", "again", "4");
    world.resume(other);
    world.assert_alike_after(2_000);
}

#[test]
fn an_offer_that_cannot_be_met_makes_no_storm() {
    let mut world = behind(62);
    let (leader, peers) = (world.leader().expect("one leads"), ["d", "e"]);
    world.heal();
    // The member's disk is full, so it cannot begin again, and the leader offers it the same
    // snapshot again and again.
    world.driver("c").log().full.set(true);
    world.run(2_000);
    let before = world.network.sent;
    world.run(1_000);
    // Expected are a heartbeat every 50 ms to two nodes with its answer, and the attempts with the
    // member that is behind.
    assert!(world.network.sent - before < 400, "{} packets", world.network.sent - before);
    assert!(world.driver("c").member().is_none_or(|member| member.raft_state().commit_idx() < 100));
    world.driver("c").log().full.set(false);
    world.run(3_000);
    assert!(peers.contains(&leader.as_str()));
    world.assert_alike();
}
