//! Records members and replays them. The simulator does so under faults, and with real keys.

use std::sync::Arc;

use super::world::World;
use crate::incident::tests::{TestSink, identical, replayed};
use crate::incident::{Form, Position};

fn record(world: &mut World, name: &str) -> Arc<TestSink> {
    let (sink, host) = (TestSink::new(200), world.hosts.get_mut(name).expect("a host"));
    host.driver.as_mut().expect("it runs").record(Box::new(Arc::clone(&sink)));
    sink
}

#[test]
fn a_replay_is_identical_through_a_join_from_a_snapshot_a_full_disk_and_an_election() {
    let mut world = World::three(1, |config| {
        (config.trace, config.recent_entries, config.settings.snapshot_tx_count) = (true, 4, 10);
    });
    let mut sinks = ["a", "b"].map(|name| (name, record(&mut world, name))).to_vec();
    (0..30).for_each(|n| _ = world.put("b", &format!("key {n}"), "value"));
    world.join("d", true);
    sinks.push(("d", record(&mut world, "d")));
    world.add("d");
    assert!(world.member("d").expect("a member").raft_state().startup_seqno() > 0);
    let full = world.driver("b").log().full.clone();
    full.set(true);
    world.put("a", "while b is full", "value");
    world.run(1_000);
    full.set(false);
    world.isolate("a");
    world.run(5_000);
    let tx = world.put("b", "after the election", "value");
    world.run(500);
    for (name, sink) in &sinks {
        let (result, member) = (identical(sink), world.member(name).expect("a member"));
        assert!(result.run == result.turns && result.memories > 5, "{name}: {result:?}");
        assert_eq!(result.state, Some(member.store().committed().digest()), "{name}");
    }
    for form in [Form::Secrets, Form::Outline] {
        let file = sinks[1].1.file(form);
        let at = |until: &str| replayed(&file, Some(until)).expect("readable");
        let position = at(&format!("seqno={}", tx.seqno)).last.expect("a turn").position;
        assert!(matches!(position, Position::Log { committed, .. } if committed.view == tx.view));
        assert!(at("rule=RAFT-17").turns < at(&format!("view={}", tx.view)).turns);
        assert!(at(&format!("view={}", tx.view)).reached && !at("block=1").reached);
        let has_value = memchr::memmem::find(&file, b"after the election").is_some();
        assert_eq!(has_value, form == Form::Secrets);
    }
}
