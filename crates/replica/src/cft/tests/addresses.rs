//! The ledger gets the new address when clients reach a node at another one.

use super::world::{World, other_than, quiet};
use crate::cft::api::Config;

/// The address of node `of` for clients, as node `at` reports it from its committed state.
fn address(world: &World, at: &str, of: &str) -> Option<String> {
    let nodes = world.driver(at).ledger().nodes().expect("readable");
    let id = world.id(of);
    Some(nodes.into_iter().find(|node| node.node_id == id)?.rpc_address)
}

const NEW: &str = "elsewhere:81";

fn moved(config: &mut Config) {
    config.rpc_address = NEW.to_owned();
}

#[test]
fn a_lone_node_writes_its_new_address_down() {
    let mut world = World::lone(61, quiet);
    assert_eq!(address(&world, "a", "a").as_deref(), Some("a:80"));
    world.kill("a");
    world.settings = moved;
    world.resume("a");
    world.run_until(10_000, |world| address(world, "a", "a").as_deref() == Some(NEW));
    let last = world.member("a").expect("a member").last_tx();
    world.run(5_000);
    assert_eq!(world.member("a").expect("a member").last_tx(), last, "it is said once");
}

#[test]
fn a_follower_has_the_leader_write_its_new_address_down() {
    let (mut world, leader) = World::led(62, quiet);
    let other = other_than(&leader);
    world.kill(other);
    world.settings = moved;
    world.resume(other);
    world.run_until(10_000, |world| address(world, &leader, other).as_deref() == Some(NEW));
    world.run(500);
    let members = world.member(&leader).expect("a member").raft_state().configurations().len();
    assert_eq!(members, 1, "it is the same configuration");
    assert_eq!(address(&world, other, &leader), Some(format!("{leader}:80")));
    world.put(&leader, "k", "v");
    world.assert_alike_after(500);
}
