//! CRV-1 to CRV-3.

use quorate_ledger::encoding::revision::Revision;
use quorate_ledger::governance::{self, Act, Status};
use quorate_ledger::service::ccf::Transaction;
use quorate_ledger::service::ccf::maps::{NODES_INFO, node_of_key};

use super::world::{World, put, quiet};
use crate::kv::Code;

impl World {
    /// Raises the revision as the founder of a group without an owners' record.
    pub(super) fn upgrade(&mut self, revision: Revision) -> Result<Status, Code> {
        self.hand_in(&self.draft(Act::Upgrade(revision)), &[0])
    }

    /// Whether a node's log has a row at which release 0.7.0 stops: one of a node, with a key that is no id.
    fn stops_earlier_releases(&self, node: &str) -> bool {
        self.driver(node).log().entries.iter().any(|entry| {
            let writes = Transaction::decode_public(entry).expect("an entry").writes;
            writes.iter().any(|(map, key, _)| map == NODES_INFO && node_of_key(key).is_none())
        })
    }
}

#[test]
fn a_new_group_has_the_newest_revision_and_its_language() {
    let mut world = World::three(110, quiet);
    assert_eq!(governance::revision(&world.governance()), Revision::NEWEST);
    assert!(world.stops_earlier_releases("c"));
    world.rule("records", "key.matches('^[a-z]+$')");
    assert!(!world.refuses("b", put("bolts", "1")));
    assert!(world.refuses("b", put("M8", "1")));
    assert_eq!(world.upgrade(Revision::NEWEST), Err(Code::InvalidInput));
}

#[test]
fn a_stored_group_keeps_its_language_and_its_older_nodes_until_it_is_upgraded() {
    let mut world = World::three_at(111, Revision::FIRST, quiet);
    world.rule("records", "key.matches('^[a-z]+$')");
    assert!(world.refuses("b", put("bolts", "1")), "the function does not exist yet");
    for unfit in [Revision::FAIR, Revision(Revision::NEWEST.0 + 1)] {
        assert_eq!(world.upgrade(unfit), Err(Code::InvalidInput));
    }
    assert!(!world.stops_earlier_releases("c"));

    assert_eq!(world.upgrade(Revision::NEWEST), Ok(Status::Done));
    assert!(world.stops_earlier_releases("c"));
    world.kill("a");
    world.run(5_000);
    assert!(!world.refuses("b", put("bolts", "1")));
    assert!(world.refuses("b", put("M8", "1")));
}

#[test]
fn the_founder_alone_cannot_upgrade_a_group_of_three_owners() {
    let mut world = World::three_at(112, Revision::FIRST, quiet);
    world.share_ownership();
    let proposal = world.draft(Act::Upgrade(Revision::NEWEST));
    assert_eq!(world.hand_in(&proposal, &[0]), Ok(Status::Open));
    assert_eq!(governance::revision(&world.governance()), Revision::FIRST);
    assert!(!world.stops_earlier_releases("c"));
    assert_eq!(world.hand_in(&proposal, &[0, 2]), Ok(Status::Done));
    assert_eq!(governance::revision(&world.governance()), Revision::NEWEST);
}
