//! The rules about writers: WRT-1 to WRT-4.

use quorate_ledger::chain::result::Reason;
use quorate_ledger::chain::view::{Producer, Protocol};
use quorate_ledger::encoding::proto::{ParallelAction, ParallelItem, ParallelPart, WritersItem};

use super::*;
use crate::executor::writers::{rules, votes};
use crate::limits::{MAX_RULE_PREFIX, MAX_RULE_VOTES, MAX_RULES};

const DONE: Option<TrxResult> = Some(TrxResult::Done);
const REFUSED: Option<TrxResult> = Some(TrxResult::Refused { reason: Reason::NotAWriter });

fn group() -> (Fixture, MemberKey) {
    with_owner(world())
}

fn with_owner(world: Fixture) -> (Fixture, MemberKey) {
    let owner = world.owner().clone();
    (world, owner)
}

fn rule(map: &str, prefix: &str, writer: Option<&MemberKey>) -> WritersItem {
    let writers = writer.iter().map(|key| key.public().as_bytes().to_vec()).collect();
    WritersItem { map: map.into(), prefix: prefix.into(), writers, ..WritersItem::default() }
}

fn puts(map: &str, keys: &[&str]) -> MapWriteBatch {
    let put = |key: &&str| MapWrite { map: map.into(), key: (*key).into(), ..MapWrite::default() };
    MapWriteBatch { entries: keys.iter().map(put).collect() }
}

impl Fixture {
    /// Orders one trx; `None` if no block takes it.
    fn result_of(&mut self, key: &MemberKey, kind: TrxType, payload: &[u8]) -> Option<TrxResult> {
        let trx = self.trx(key, kind, payload);
        let planned = self.plan(&[&[trx]]);
        self.state.apply(&planned.writes);
        planned.results.first().copied()
    }

    fn set_rule(&mut self, key: &MemberKey, item: &WritersItem) -> Option<TrxResult> {
        self.result_of(key, TrxType::Writers, &item.encode_to_vec())
    }

    fn put_keys(&mut self, key: &MemberKey, map: &str, keys: &[&str]) -> Option<TrxResult> {
        self.result_of(key, TrxType::MapWrite, &puts(map, keys).encode_to_vec())
    }
}

#[test]
fn the_rule_with_the_longest_prefix_decides() {
    let ((mut world, owner), bob) = (group(), member(1));
    let open = WritersItem { everyone: true, ..rule("m", "b/open", None) };
    for item in
        [rule("*", "", None), rule("m", "", Some(&owner)), rule("m", "b/", Some(&bob)), open]
    {
        assert_eq!(world.set_rule(&owner, &item), DONE);
    }
    for (map, key, of_owner, of_bob) in [
        ("m", "", DONE, REFUSED),
        ("m", "b", DONE, REFUSED),
        ("m", "b/", REFUSED, DONE),
        ("m", "b/z", REFUSED, DONE),
        ("m", "b/open/1", DONE, DONE),
        ("mb", "/", REFUSED, REFUSED),
    ] {
        assert_eq!(world.put_keys(&owner, map, &[key]), of_owner, "{map} {key}");
        assert_eq!(world.put_keys(&bob, map, &[key]), of_bob, "{map} {key}");
    }
    assert_eq!(world.put_keys(&bob, "m", &["b/new", "a"]), REFUSED);
    assert_eq!(world.state.get("m", b"b/new"), None);
    world.set_rule(&owner, &WritersItem { remove: true, ..rule("*", "", None) });
    assert_eq!(world.put_keys(&bob, "mb", &["/"]), DONE);
}

#[test]
fn rules_cover_the_main_part_of_a_write_to_a_chain() {
    let (mut world, owner) = group();
    let item = ParallelItem { group_id: world.descriptor().id.to_string(), ..Default::default() };
    let (action, title) = (ParallelAction::Create as i32, "store".to_owned());
    let create = ParallelItem { action, title, empty_block_interval: 4, ..item.clone() };
    assert_eq!(world.result_of(&owner, TrxType::Parallel, &create.encode_to_vec()), DONE);
    world.set_rule(&owner, &rule("closed", "", None));
    for (main, result) in [("closed", REFUSED), ("open", DONE)] {
        let parts = [("", main), ("store", "closed")].map(|(title, map)| ParallelPart {
            title: title.into(),
            writes: Some(puts(map, &["k"])),
        });
        let action = ParallelAction::Write as i32;
        let write = ParallelItem { action, parts: parts.to_vec(), ..item.clone() };
        assert_eq!(world.result_of(&owner, TrxType::Parallel, &write.encode_to_vec()), result);
    }
}

impl Fixture {
    fn list(&mut self, action: ActionType, denied: &MemberKey) {
        let owner = self.owner().clone();
        let (action, pubkey) = (action as i32, denied.public().to_string());
        let rule =
            ChainSendTrxRuleListItem { action, pubkey, r#type: vec![TrxType::MapWrite as i32] };
        let mut item = ChainConfigItem {
            group_id: self.descriptor().id.to_string(),
            r#type: ChainConfigType::UpdDnyList as i32,
            data: rule.encode_to_vec(),
            ..ChainConfigItem::default()
        };
        sign_chain_config(&owner, &mut item);
        self.order(&owner, TrxType::ChainConfig, &item.encode_to_vec());
    }
}

#[test]
fn lists_and_rules_cover_every_ledger_in_format_5_and_a_node_applies_them_in_format_4() {
    for format in [Format::WITH_REFUSALS, Format::WITH_HISTORY] {
        let ((mut world, owner), bob) = (with_owner(old_world(format)), member(1));
        let item =
            ParallelItem { group_id: world.descriptor().id.to_string(), ..Default::default() };
        let (action, title) = (ParallelAction::Create as i32, "store".to_owned());
        let create = ParallelItem { action, title, empty_block_interval: 4, ..item.clone() };
        world.order(&owner, TrxType::Parallel, &create.encode_to_vec());
        let expect = |world: &mut Fixture, parts: &[(&str, &str)], allowed: bool| {
            let part = |(title, map): &(&str, &str)| ParallelPart {
                title: (*title).into(),
                writes: Some(puts(map, &["k"])),
            };
            let (action, parts) = (ParallelAction::Write as i32, parts.iter().map(part).collect());
            let write = ParallelItem { action, parts, ..item.clone() };
            let trx = world.trx(&bob, TrxType::Parallel, &write.encode_to_vec());
            let Admitted { sender, payload, .. } = world.admit(&trx).expect("a good trx");
            let at_node =
                access::admit_writes(&world.ground(), &world.view, &world.state, &sender, &payload);
            assert_eq!(at_node.is_ok(), allowed, "{write:?}");
            let in_block = if allowed || !format.has_governance() { DONE } else { REFUSED };
            assert_eq!(world.plan(&[&[trx]]).results.first().copied(), in_block, "{write:?}");
        };
        world.list(ActionType::Add, &bob);
        expect(&mut world, &[("", "orders"), ("store", "x")], false);
        expect(&mut world, &[("store", "x")], !format.has_governance());
        world.list(ActionType::Remove, &bob);
        for (map, writer, x, y) in [
            ("x", &owner, true, true),
            ("*", &owner, false, false),
            ("store/*", &bob, true, true),
            ("store/x", &owner, false, true),
        ] {
            world.set_rule(&owner, &rule(map, "", Some(writer)));
            expect(&mut world, &[("store", "x")], x);
            expect(&mut world, &[("store", "y")], y);
        }
    }
}

#[test]
fn equal_votes_of_present_producers_change_a_rule() {
    let ((mut world, _), keys) = (group(), [1, 2, 3, 4, 5].map(member));
    let view_key = world.view.producers[0].view_key;
    let seat = |key: &MemberKey| Producer { member: key.public(), view_key };
    world.view.producers = keys[..4].iter().map(seat).collect();
    let (wanted, other) = (rule("m", "", None), rule("m", "", Some(&keys[0])));
    assert_eq!(world.set_rule(&keys[0], &wanted), None, "producers of poa do not vote");
    world.view.protocol = Protocol::Bft;
    assert_eq!(world.set_rule(&keys[4], &wanted), None, "it is no producer");
    for (voter, item) in [(0, &wanted), (0, &wanted), (1, &wanted), (1, &other), (2, &wanted)] {
        assert_eq!(world.set_rule(&keys[voter], item), DONE);
    }
    world.view.producers[0] = seat(&keys[4]);
    world.set_rule(&keys[3], &wanted);
    assert_eq!(rules(&world.state), [], "one vote is replaced, and one is of a former producer");
    world.set_rule(&keys[4], &wanted);
    assert_eq!(rules(&world.state), [wanted]);
    assert_eq!(world.state.len("quorate.writers.votes"), 0);
    for number in 0..=MAX_RULE_VOTES {
        world.set_rule(&keys[1], &rule("m", &number.to_string(), None));
    }
    assert_eq!(votes(&world.state, &world.view)[0].1.len(), MAX_RULE_VOTES);
}

#[test]
fn rules_need_format_4_and_have_limits() {
    let (mut world, owner) = group();
    for bad in [
        rule("", "", None),
        rule("*", "a", None),
        rule("m", &"a".repeat(MAX_RULE_PREFIX + 1), None),
        WritersItem { everyone: true, ..rule("m", "", Some(&owner)) },
        WritersItem { writers: vec![vec![1]], ..rule("m", "", None) },
    ] {
        assert_eq!(world.set_rule(&owner, &bad), None, "{bad:?}");
    }
    for number in 0..MAX_RULES {
        assert_eq!(world.set_rule(&owner, &rule("m", &number.to_string(), None)), DONE);
    }
    let full = Some(TrxResult::Refused { reason: Reason::TooManyRules });
    assert_eq!(world.set_rule(&owner, &rule("n", "", None)), full);
    assert_eq!(world.set_rule(&owner, &rule("m", "0", Some(&owner))), DONE);
    let (mut world, owner) = with_owner(old_world(Format::WITH_NEXT_VIEW));
    assert_eq!(world.set_rule(&owner, &rule("m", "0", None)), None);
}
