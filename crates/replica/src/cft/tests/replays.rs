//! Records members and replays them. The simulator does so under faults, and with real keys.

use std::sync::{Arc, Mutex};

use super::world::{World, committed, put, quiet, write};
use crate::cft::filed_entries;
use crate::incident::tests::{TestSink, identical, replayed};
use crate::incident::{Entry, Filed, Form, Position, SegmentLimits, Sink};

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

/// Keeps only what a member files.
struct Files(Arc<Mutex<Vec<Filed>>>);

impl Sink for Files {
    fn limits(&self) -> Option<SegmentLimits> {
        Some(SegmentLimits { turn_bytes: u64::MAX, age_ms: 1 << 30, memory_bytes: 1 << 30 })
    }

    fn about(&self) -> String {
        String::new()
    }

    fn filed(&mut self, filed: Vec<Filed>) {
        self.0.lock().expect("not poisoned").extend(filed);
    }

    fn append(&mut self, _: Vec<Entry>) -> bool {
        true
    }
}

#[test]
fn a_member_files_only_what_its_log_keeps_also_if_it_loses_entries() {
    let (mut world, filed) = (World::three(2, quiet), Arc::default());
    let driver = world.hosts.get_mut("a").and_then(|host| host.driver.as_mut());
    driver.expect("it runs").record(Box::new(Files(Arc::clone(&filed))));
    world.put("a", "as leader", &"kept".repeat(500));
    world.isolate("a");
    world.command("a", write(vec![put("lost", &"lost".repeat(500))], committed(100)));
    world.run(5_000);
    world.fill("b", 5, "as follower");
    world.heal();
    world.assert_alike_after(3_000);
    assert_eq!(world.value("a", "lost"), None);
    let (filed, log) = (filed.lock().expect("not poisoned"), &world.driver("a").log().entries);
    for (id, bytes) in filed.iter() {
        let kept = Vec::from_iter(filed_entries(*id).map(|seqno| &*log[seqno as usize - 1]));
        assert!(kept.concat() == **bytes, "{:?}", filed_entries(*id));
    }
    assert!(filed.iter().any(|(_, bytes)| bytes.len() > 2_000));
    assert!(filed.iter().any(|(id, _)| filed_entries(*id).count() > 1));
}
