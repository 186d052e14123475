//! HEI-1 to HEI-4. The strongest party changes the nodes at will, and has a key on a trusted node.

use prost::Message as _;
use quorate_crypto::member::MemberKey;
use quorate_ledger::chain::trx;
use quorate_ledger::encoding::codec::Canonical as _;
use quorate_ledger::encoding::ids::{GroupId, TrxId};
use quorate_ledger::encoding::proto::{ParallelAction, ParallelItem, TrxType};

use super::world::{GROUP, World, committed, owner, peer, quiet, write};
use crate::cft::api::{Command, MemberChange};
use crate::cft::heirs::{Heir, Line};
use crate::kv::{Code, Op};
use crate::testing::member;

const ID: GroupId = GroupId::from_random(GROUP);
const REFUSED: Result<(), Code> = Err(Code::PreconditionFailed);

/// The key of a node's member.
fn key(node: &str) -> MemberKey {
    match node {
        "a" => owner(),
        "b" => member(101),
        "c" => member(102),
        _ => member(103),
    }
}

/// Sends a trx of a node's member through the node `c`, which never retires.
fn send(world: &mut World, sender: &str, kind: TrxType, payload: Vec<u8>) -> Result<(), Code> {
    let id = TrxId::from_random(u128::from(world.env.now.0).to_be_bytes());
    let trx = trx::build(&key(sender), ID, kind, payload, id, 0, 0).encode_to_vec();
    let command = write(vec![Op::Signed(trx.into())], committed(1_000));
    world.answer_after(300, "c", command).map(drop).map_err(|error| error.code)
}

fn name(world: &mut World, sender: &str, nodes: &[&str]) -> Result<(), Code> {
    let heirs = nodes.iter().map(|node| Heir { key: key(node).public(), peer: peer(node) });
    send(world, sender, TrxType::Committee, Line(heirs.collect()).to_bytes())
}

/// The nodes whose keys can found a chain.
fn owners(world: &mut World) -> Vec<&'static str> {
    let founds = |node: &&str| {
        let create = ParallelItem {
            group_id: ID.to_string(),
            action: ParallelAction::Create as i32,
            title: format!("side{}", world.env.now.0),
            empty_block_interval: 1,
            ..ParallelItem::default()
        };
        send(world, node, TrxType::Parallel, create.encode_to_vec()).is_ok()
    };
    ["a", "b", "c", "d"].into_iter().filter(founds).collect()
}

fn retire(world: &mut World, node: &str) {
    let change = Command::Member(MemberChange::Remove(world.id(node)));
    world.answer_after(300, "c", change).expect("it retires");
    world.run(5_000);
}

#[test]
fn the_ownership_passes_along_the_line_and_to_no_other_key() {
    let mut world = World::three(80, quiet);
    world.grow(["d"]);
    assert_eq!(name(&mut world, "c", &["c"]), REFUSED);
    assert_eq!(name(&mut world, "c", &["a", "c"]), Err(Code::InvalidInput));
    assert_eq!(name(&mut world, "a", &["a", "stranger"]), REFUSED);
    assert_eq!(name(&mut world, "a", &["a", "b"]), Ok(()));
    assert_eq!(name(&mut world, "b", &["b", "d"]), Ok(()));
    assert_eq!(owners(&mut world), ["a"]);

    retire(&mut world, "a");
    assert_eq!(owners(&mut world), ["b"]);
    assert_eq!(name(&mut world, "a", &["a", "c"]), REFUSED);
    retire(&mut world, "b");
    assert_eq!(owners(&mut world), ["d"]);

    assert_eq!(name(&mut world, "d", &["d"]), Ok(()));
    retire(&mut world, "d");
    assert_eq!(name(&mut world, "c", &["c"]), REFUSED);
    assert_eq!(owners(&mut world), ["d"], "the last node does not inherit by being the last");
}

#[test]
fn a_founder_that_shares_the_group_names_no_heir() {
    assert_eq!(name(&mut World::owned(81), "a", &["a", "b"]), REFUSED);
}

#[cfg(feature = "mutants")]
#[test]
fn the_deliberate_bugs_are_caught() {
    use quorate_ledger::mutants::{Mutant, activate};
    for mutant in Mutant::HEIRS {
        let _awake = activate(mutant);
        let run = std::panic::catch_unwind(the_ownership_passes_along_the_line_and_to_no_other_key);
        assert!(run.is_err(), "{mutant:?} is not caught");
    }
}
