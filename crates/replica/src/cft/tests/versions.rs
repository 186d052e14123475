//! `add` and versions, asked of a follower.

use quorate_ledger::state::MAX_VALUE;

use super::world::{World, committed, put, quiet, write};
use crate::cft::api::Reply;
use crate::kv::{Code, Op, OpResult, Wait, version_of};

pub(super) fn add(key: &str, amount: i64) -> Op {
    Op::Add { map: "records".into(), key: key.into(), amount }
}

fn set_if(key: &str, had: &str, value: Option<&str>) -> Op {
    let (version, value) =
        (version_of(had.as_bytes()).into(), value.map(|it| it.as_bytes().into()));
    Op::SetIfVersion { map: "records".into(), key: key.into(), version, value }
}

fn results(world: &mut World, node: &str, ops: Vec<Op>) -> Result<Vec<OpResult>, Code> {
    match world.answer_within(1_000, node, write(ops, committed(1_000))) {
        Ok(Reply::Written { results, .. }) => Ok(results),
        Ok(other) => panic!("{other:?}"),
        Err(error) => Err(error.code),
    }
}

#[test]
fn adds_of_all_nodes_count_once_and_answer_the_sum_at_their_place() {
    let mut world = World::three(80, quiet);
    let ask = |node| world.command(node, write(vec![add("n", 1)], committed(1_000)));
    let tickets = ["a", "b", "c", "a", "b", "c"].map(ask);
    world.run(200);
    let mut sums = tickets.map(|ticket| match &world.replies[&ticket] {
        Ok(Reply::Written { tx, results, .. }) => (tx.seqno, results.clone()),
        other => panic!("{other:?}"),
    });
    sums.sort_by_key(|(seqno, _)| *seqno);
    assert_eq!(sums.map(|(_, sum)| sum), [1, 2, 3, 4, 5, 6].map(|sum| vec![OpResult::Sum(sum)]));
    for refused in [vec![add("n", i64::MAX)], vec![add("n", 1), put("t", "six"), add("t", 1)]] {
        assert_eq!(results(&mut world, "b", refused), Err(Code::NotANumber));
    }
    assert_eq!(world.value("c", "n").as_deref(), Some("6"));
}

#[test]
fn a_version_lets_one_of_two_writers_through() {
    let mut world = World::three(81, quiet);
    assert_eq!(
        results(&mut world, "b", vec![set_if("k", "", None)]),
        Err(Code::PreconditionFailed)
    );
    world.put("a", "k", "one");
    assert!(results(&mut world, "b", vec![set_if("k", "one", Some("two"))]).is_ok());
    let late = vec![put("other", "1"), set_if("k", "one", Some("three"))];
    assert_eq!(results(&mut world, "c", late), Err(Code::PreconditionFailed));
    assert_eq!([world.value("a", "k"), world.value("a", "other")], [Some("two".into()), None]);
    assert!(results(&mut world, "c", vec![set_if("k", "two", None)]).is_ok());
    assert_eq!(world.value("a", "k"), None);
}

#[test]
fn small_requests_make_the_leader_hash_only_so_much_at_once() {
    let mut world = World::lone(82, quiet);
    world.put("a", "k", &"x".repeat(MAX_VALUE));
    let stale = || set_if("k", "", None);
    assert_eq!(results(&mut world, "a", vec![stale(); 5]), Err(Code::RequestBodyTooLarge));
    let tickets = [(); 3].map(|()| world.command("a", write(vec![stale(); 4], Wait::Response)));
    world.run(0);
    assert_eq!(tickets.map(|ticket| world.replies.contains_key(&ticket)), [true, true, false]);
    world.run(1);
    assert!(world.replies.contains_key(&tickets[2]));
}
