//! A member whose disk cannot be written serves what was durable before, and refuses all writes.

use super::world::{World, committed, put, quiet, write};
use crate::cft::api::{Command, Reply, TxId, TxStatus};
use crate::kv::{Code, Consistency, Error, Op, OpResult, Wait};

fn read(
    world: &mut World,
    name: &str,
    key: &str,
    consistency: Consistency,
    session: Option<TxId>,
) -> Result<Option<String>, Error> {
    let ops = vec![Op::Get { map: "records".into(), key: key.into() }];
    let reply = world.answer_after(1, name, Command::Read { ops, consistency, session })?;
    let Reply::Read { results, .. } = reply else { panic!("a read is answered as one") };
    let [OpResult::Value(value)] = &results[..] else { panic!("one value") };
    Ok(value.as_ref().map(|value| String::from_utf8_lossy(value).into_owned()))
}

#[test]
fn a_lone_node_shows_what_was_committed_before_its_disk_was_full() {
    let mut world = World::lone(71, quiet);
    let before = world.put("a", "k", "old");
    world.put("a", "l", "there");
    let full = world.driver("a").log().full.clone();
    full.set(true);
    let ops = vec![
        put("k", "new"),
        put("m", "new"),
        Op::Delete { map: "records".into(), key: "l".into() },
    ];
    let kept = world.command("a", write(ops, committed(10_000)));
    world.run(1);
    for consistency in [Consistency::Linearizable, Consistency::Committed, Consistency::Local] {
        let mut value = |key: &str| read(&mut world, "a", key, consistency, Some(before));
        assert_eq!(value("k").expect("reads go on").as_deref(), Some("old"), "{consistency:?}");
        assert_eq!(value("l").expect("reads go on").as_deref(), Some("there"));
        assert_eq!(value("m").expect("reads go on"), None);
    }
    let range = Op::Range { map: "records".into(), from: Vec::new(), to: None, limit: 9 };
    let (ops, consistency) = (vec![range], Consistency::Committed);
    let ticket = world.command("a", Command::Read { ops, consistency, session: None });
    world.run(1);
    let Ok(Reply::Read { tx, results }) = &world.replies[&ticket] else { panic!("rows") };
    assert!(matches!(&results[..], [OpResult::Range(rows, false)] if rows.len() == 2));
    assert!(*tx > before);

    let error = world
        .answer_after(1, "a", write(vec![put("n", "v")], Wait::Response))
        .expect_err("nothing can be written");
    assert_eq!(error.code, Code::NodeCannotHandleRequest);
    assert!(error.message.contains("no space left"), "{error}");

    // The member does not list the transaction that is not durable.
    let driver = world.driver("a");
    let last = driver.ledger().commit().expect("the last commit");
    let next = TxId::new(last.view, last.seqno + 1);
    assert_eq!(
        driver.answer_stalled(kept, "full").pending,
        Some(next),
        "only its caller hears of it"
    );
    let status = driver.ledger().tx_status(next);
    assert!(matches!(status, Ok(TxStatus::Unknown)), "{status:?}");
    assert!(driver.ledger().receipt(before).is_ok(), "receipts are given out");
    assert!(driver.ledger().receipt(next).is_err());
    // Streams, histories and parallel chains see the same end.
    let (state, at) = driver.ledger().contents().expect("the state");
    let values = [b"k", b"l", b"m"].map(|key| state.get("records", key).map(|value| value.len()));
    assert_eq!((at, values), (last.seqno, [Some(3), Some(5), None]));
    let entries = driver.ledger().entries(last.seqno).expect("readable").expect("examined");
    assert_eq!(entries.entries.len(), 1);
    let entries = driver.ledger().entries_at(&[last.seqno, next.seqno]).expect("readable");
    assert!(matches!(entries.expect("examined").entries[..], [Some(_), None]));
    assert!(driver.ledger().main().is_ok());
    assert!(matches!(driver.ledger().nodes(), Ok(nodes) if nodes.len() == 1));
    assert!(matches!(driver.ledger().is_ready(), Ok(false)));

    full.set(false);
    world.run(600);
    assert!(world.replies[&kept].is_ok(), "it goes on by itself");
    assert_eq!(world.value("a", "k").as_deref(), Some("new"));
    assert_eq!(world.value("a", "l"), None);
}

#[test]
fn who_may_not_lead_any_more_answers_no_linearizable_read() {
    let (mut world, leader) = World::led(72, quiet);
    let tx = world.put(&leader, "k", "v");
    world.run(200);
    world.driver(&leader).log().full.set(true);
    world.command(&leader, write(vec![put("k", "w")], Wait::Response));
    world.run(1);
    let now = read(&mut world, &leader, "k", Consistency::Committed, Some(tx));
    assert_eq!(now.expect("reads go on").as_deref(), Some("v"));
    let error = read(&mut world, &leader, "k", Consistency::Linearizable, None);
    let error = error.expect_err("another node may lead");
    assert_eq!(error.code, Code::NodeCannotHandleRequest);
    let unseen = Some(TxId::new(tx.view, tx.seqno + 100));
    let error = read(&mut world, &leader, "k", Consistency::Committed, unseen);
    assert_eq!(error.expect_err("it is not here").code, Code::NodeCannotHandleRequest);
}

#[test]
fn a_node_that_starts_on_a_full_disk_can_be_read() {
    let mut world = World::lone(73, quiet);
    world.put("a", "k", "v");
    let full = world.driver("a").log().full.clone();
    world.kill("a");
    full.set(true);
    world.resume("a");
    // The member cannot vote for itself, because a vote must be durable.
    world.run(5_000);
    let now = read(&mut world, "a", "k", Consistency::Committed, None);
    assert_eq!(now.expect("reads go on").as_deref(), Some("v"));
    assert!(read(&mut world, "a", "k", Consistency::Linearizable, None).is_err());
    full.set(false);
    world.run(5_000);
    world.put("a", "k", "w");
}
