//! A service without its quorum names the missing nodes; a service that makes progress names none.

use super::world::{World, quiet};
use crate::api::Awaited;

/// What a node reports that it waits for, and which nodes it names as missing.
fn named(world: &World, name: &str) -> Option<(Awaited, Vec<String>, Option<usize>, usize)> {
    let waiting = world.driver(name).status().waiting_for?;
    let name_of = |id| ["a", "b", "c"].into_iter().find(|name| world.id(name) == id);
    let missing = waiting.members.iter().map(|missing| name_of(missing.member).expect("a node"));
    let mut missing: Vec<String> = missing.map(str::to_owned).collect();
    missing.sort();
    Some((waiting.what, missing, waiting.there, waiting.needed))
}

fn calm(world: &mut World, names: &[&str], ms: u64) {
    for _ in 0..ms / 100 {
        world.run(100);
        names.iter().for_each(|name| assert_eq!(named(world, name), None, "{name}"));
    }
}

#[test]
fn a_service_without_its_quorum_names_who_is_missing() {
    for seed in 80..84 {
        let mut world = World::three(seed, quiet);
        world.put("a", "k", "1");
        calm(&mut world, &["a", "b", "c"], 5_000);
        let gone = world.leader().expect("one leads");
        world.kill(&gone);
        let left: Vec<&str> = ["a", "b", "c"].into_iter().filter(|name| *name != gone).collect();
        // An ordinary election must not raise an alarm.
        calm(&mut world, &left, 5_000);
        world.kill(left[0]);
        world.run(10_000);
        let mut missing = vec![gone.clone(), left[0].to_owned()];
        missing.sort();
        assert_eq!(
            named(&world, left[1]),
            Some((Awaited::Election, missing, Some(1), 2)),
            "{seed}"
        );
        world.resume(&gone);
        world.run(5_000);
        calm(&mut world, &[&gone, left[1]], 3_000);
    }
}

#[test]
fn a_node_that_is_not_admitted_says_so() {
    let mut world = World::lone(85, quiet);
    world.join("b", false);
    world.run(1_000);
    assert_eq!(named(&world, "b"), None);
    world.run(30_000);
    assert_eq!(named(&world, "b"), Some((Awaited::Join, vec![], None, 1)));
    world.add("b");
    assert_eq!(named(&world, "b"), None);
}
