//! RUL-1 to RUL-4. The strongest party is the founder, whose node leads.

use prost::Message as _;
use quorate_ledger::chain::result::BreachCause;
use quorate_ledger::encoding::ids::GroupId;
use quorate_ledger::encoding::proto::{
    MapWrite, MapWriteBatch, ParallelAction, ParallelItem, ParallelPart, TrxType,
};
use quorate_ledger::governance::{self, Act, Coverage, Status};
use quorate_ledger::service::stamp::Caller;
use quorate_ledger::state::State;

use super::owners::proposing;
use super::versions::add;
use super::world::{GROUP, World, committed, put, quiet, write};
use crate::cft::api::{Command, Input, Ticket};
use crate::cft::rules::time_ns;
use crate::kv::limits::MAX_OPS;
use crate::kv::{Code, Error, Op, Wait};

fn act(map: &str, expression: Option<&str>) -> Act {
    let coverage = Coverage { map: map.into(), prefix: String::new() };
    Act::Rule { coverage, expression: expression.map(str::to_owned) }
}

impl World {
    /// Sets a rule as the founder of a group without an owners' record.
    pub(super) fn rule(&mut self, map: &str, expression: &str) {
        let proposal = self.draft(act(map, Some(expression)));
        assert_eq!(self.hand_in(&proposal, &[0]), Ok(Status::Done));
    }

    fn ruled(seed: u64, expression: &str) -> Self {
        let mut world = Self::three(seed, quiet);
        world.rule("records", expression);
        world
    }

    fn refusal(&mut self, node: &str, ops: Vec<Op>) -> Option<Error> {
        self.answer_within(10_000, node, write(ops, committed(9_000))).err()
    }

    pub(super) fn refuses(&mut self, node: &str, op: Op) -> bool {
        self.refusal(node, vec![op])
            .inspect(|it| assert_eq!(it.code, Code::RefusedByRule, "{it}"))
            .is_some()
    }

    fn send_item(&mut self, action: ParallelAction, item: ParallelItem) -> Result<(), Code> {
        let (group_id, action) = (GroupId::from_random(GROUP).to_string(), action as i32);
        self.send_signed(
            TrxType::Parallel,
            ParallelItem { group_id, action, ..item }.encode_to_vec(),
        )
    }

    fn found_chain(&mut self) {
        let item = ParallelItem {
            title: "side".into(),
            empty_block_interval: 1,
            ..ParallelItem::default()
        };
        assert_eq!(self.send_item(ParallelAction::Create, item), Ok(()));
    }

    /// Adds to the group's bolts, by a trx that also writes to the chain.
    fn add_beside_chain(&mut self, amount: i64) -> Result<(), Code> {
        let logged = MapWrite { map: "log".into(), ..MapWrite::default() };
        let writes = [("", MapWrite::add("records", b"bolts", amount)), ("side", logged)];
        let parts = writes.map(|(title, write)| ParallelPart {
            title: title.into(),
            writes: Some(MapWriteBatch { entries: vec![write] }),
        });
        self.send_item(
            ParallelAction::Write,
            ParallelItem { parts: parts.into(), ..ParallelItem::default() },
        )
    }
}

#[test]
fn every_way_to_write_is_judged_and_a_follower_names_rule_key_and_part() {
    let mut world = World::ruled(90, "new != null && new >= 0");
    assert!(governance::owners(&world.governance()).is_none(), "operators still change the nodes");
    world.put("b", "bolts", "5");
    let last = world.driver("a").ledger().last();
    let refused = world.refusal("b", vec![put("a", "1"), put("bolts", "-1")]).expect("refused");
    let words = r#"the rule for map "records" refuses key "bolts" of map "records" at "new >= 0""#;
    assert!(refused.message.starts_with(words), "{refused}");
    let broken = refused.broken.expect("details");
    assert_eq!((&broken.key[..], broken.breach.cause), (&b"bolts"[..], BreachCause::False));
    let (map, key, five) = (|| "records".into(), || b"bolts".to_vec(), b"5".as_slice());
    for op in [
        add("bolts", -6),
        Op::Delete { map: map(), key: key() },
        Op::CompareAndSet { map: map(), key: key(), expected: Some(five.into()), value: None },
        Op::SetIfVersion {
            map: map(),
            key: key(),
            version: crate::kv::version_of(five).into(),
            value: None,
        },
    ] {
        assert!(world.refuses("a", op));
    }
    let erases = Op::Delete { map: "public:quorate.rules".into(), key: b"\x07records".into() };
    assert_eq!(world.refusal("a", vec![erases]).map(|it| it.code), Some(Code::InvalidInput));
    assert_eq!(world.driver("a").ledger().last(), last, "a refusal appends nothing");
    assert_eq!(world.refusal("c", vec![add("bolts", -9), add("bolts", 4)]), None);

    world.found_chain();
    for (amount, outcome) in [(-1, Err(Code::RefusedByRule)), (7, Ok(()))] {
        assert_eq!(world.add_beside_chain(amount), outcome);
    }
    assert_eq!(world.value("c", "bolts").as_deref(), Some("7"));

    world.rule("*", "false");
    for map in ["other", "quorate.rules"] {
        assert!(world.refuses("a", Op::Put { map: map.into(), key: vec![], value: five.into() }));
    }
}

#[test]
fn the_sender_is_the_caller_of_the_node_that_was_asked() {
    let mut world = World::three(91, quiet);
    let node = hex::encode(world.id("b").0);
    world.rule(
        "records",
        &format!("sender.name == 'token:till' && sender.member == '{node}' && sender.key == ''"),
    );
    for (node, caller, passes) in
        [("b", "token:till", true), ("c", "token:till", false), ("b", "local", false)]
    {
        let (ops, caller, wait) =
            (vec![put("k", "1")], Caller::from_text(caller), committed(1_000));
        let command =
            Command::Write { ops, caller, wait, idempotency: None, session: None, shares: false };
        assert_eq!(world.answer_within(1_000, node, command).is_ok(), passes, "{node}");
    }
}

#[test]
fn the_founder_alone_neither_sets_nor_removes_a_rule_of_three_owners() {
    let mut world = World::owned(92);
    for (expression, before) in [(Some("false"), false), (None, true)] {
        let proposal = world.draft(act("records", expression));
        assert_eq!(world.hand_in(&proposal, &[0]), Ok(Status::Open));
        assert_eq!(world.refuses("a", put("k", "1")), before);
        assert_eq!(world.hand_in(&proposal, &[0, 2]), Ok(Status::Done));
        assert_eq!(world.refuses("a", put("k", "1")), !before);
    }
    for wrong in [
        act("records", Some("new >=")),
        act("records", None),
        act("public:ccf.gov.nodes.info", Some("true")),
    ] {
        assert_eq!(world.hand_in(&world.draft(wrong), &[0, 1]), Err(Code::InvalidInput));
    }
}

#[test]
fn a_rule_that_is_rolled_back_has_refused_nobody_for_good() {
    let mut world = World::three(93, quiet);
    let proposal = world.draft(act("records", Some("false")));
    world.isolate("a");
    let sets = world.signed(TrxType::Govern, proposing(&proposal, &[0]), Wait::Response);
    assert!(world.answer_after(10, "a", sets).is_ok());
    let early = world.answer_after(10, "a", write(vec![put("k", "1")], Wait::Response));
    assert_eq!(early.map_err(|error| error.code), Err(Code::RefusedByRule));
    let patient = world.command("a", write(vec![put("k", "2")], committed(30_000)));
    world.run(5_000);
    world.put("b", "other", "1");
    world.heal();
    world.run(5_000);
    assert_ne!(world.replies[&patient].as_ref().err().map(|it| it.code), Some(Code::RefusedByRule));
    assert!(!world.refuses("a", put("k", "3")));
    world.assert_alike_after(200);
}

#[test]
fn rules_outlast_the_leader_a_snapshot_and_a_recovery() {
    let mut world = World::three(94, |config| config.settings.snapshot_tx_count = 10);
    world.rule("records", "old == null");
    world.fill("a", 15, "1");
    world.kill("a");
    world.run(5_000);
    assert!(world.refuses("b", put("0", "2")));
    world.join("d", true);
    world.add("d");
    world.restart("d");
    assert!(world.member("d").expect("a member").raft_state().startup_seqno() > 0);
    world.run(500);
    let snapshotted = world.driver("d").ledger().governance(&State::new()).expect("it runs");
    assert_eq!(governance::rules(&snapshotted.expect("rows")).count(), 1);
    world.kill_all(["b", "c", "d"]);
    world.recover(world.hosts["d"].log.clone());
    world.run(500);
    assert!(world.refuses("r", put("0", "2")) && !world.refuses("r", put("new", "1")));
}

#[test]
fn time_does_not_go_back_with_the_next_leaders_clock() {
    let mut world = World::lone(95, quiet);
    let proposal = world.draft(act("records", Some("new == 0 || time >= timestamp(new)")));
    let sets = world.signed(TrxType::Govern, proposing(&proposal, &[0]), committed(100));
    assert!(world.answer_after(10, "a", sets).is_ok());
    let hour = world.env.now.after(3_600_000);
    let seconds = (hour.0 / 1_000).to_string();
    assert!(world.refuses("a", put("k", &seconds)));
    let input = Input::Command(Ticket(0), write(vec![put("k", "0")], Wait::Response));
    let leader = world.hosts.get_mut("a").and_then(|host| host.driver.as_mut()).expect("it runs");
    leader.turn(&mut crate::testing::env(0, hour), vec![input], None);
    world.restart("a");
    world.await_leader(20_000);
    assert!(!world.refuses("a", put("k", &seconds)));
    let (state, _) = world.driver("a").ledger().contents().expect("it runs");
    assert_eq!(time_ns(&state, world.env.now), hour.0 as i64 * 1_000_000);
}

#[test]
fn costly_writes_take_turns_and_a_full_request_fits_its_budget() {
    let mut world =
        World::ruled(96, "type(new) == int || new.all(a, new.all(b, new.all(c, true)))");
    let list = format!("{:?}", [0; 100]);
    let tickets =
        [(); 9].map(|()| world.command("a", write(vec![put("k", &list)], Wait::Response)));
    world.run(0);
    let answered = tickets.iter().filter(|ticket| world.replies.contains_key(ticket)).count();
    assert!((2..=6).contains(&answered), "{answered}");
    world.run(3);
    for ticket in tickets {
        let broken = world.replies[&ticket].clone().expect_err("too costly").broken;
        assert_eq!(broken.map(|it| it.breach.cause), Some(BreachCause::Budget));
    }
    let full = (0..MAX_OPS).map(|key| put(&key.to_string(), "1")).collect();
    assert_eq!(world.refusal("a", full), None);
}
