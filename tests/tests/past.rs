//! Plain reads of the past agree with what the present was then: across an upgrade, in a `cft` group and in a chain.

use std::collections::BTreeMap;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use quorate_client::calls::kv::{KeyRange, WriteOptions};
use quorate_client::{At, KvApi};
use quorate_ledger::encoding::proto::TrxType;
use quorate_tests::prelude::*;

use crate::consortium::firms::field;

type Map = BTreeMap<Vec<u8>, Option<Vec<u8>>>;

const KEYS: [&str; 5] = ["", "a", "a\0", "b", "c"];

/// The map, key and value of each write of step `n`. `None` deletes the key.
fn writes_of(n: usize) -> Vec<(&'static str, &'static str, Option<String>)> {
    let write = |(place, key): (usize, &'static str)| match (n * (place + 2) + n / 3 + place) % 4 {
        0 => Some(("m", key, None)),
        1 => None,
        _ => Some(("m", key, Some(format!("{n}{key}")))),
    };
    let other = ("other", "a", Some("x".to_owned()));
    KEYS.into_iter().enumerate().filter_map(write).chain([other]).collect()
}

/// Makes the first steps in a ledger of an old format. Returns the block of each, and the map after it.
fn old_steps(ledger: &mut OldLedger, count: usize) -> Vec<(u64, Map)> {
    let mut map = Map::new();
    let step = |n| {
        let writes = writes_of(n);
        let writes =
            Vec::from_iter(writes.iter().map(|(map, key, value)| (*map, *key, value.as_deref())));
        ledger.send(ledger.sign(TrxType::MapWrite, &ledger.payload(&writes), None));
        for (_, key, value) in writes.into_iter().filter(|write| write.0 == "m") {
            match value {
                Some(value) => map.insert(key.into(), Some(value.into())),
                None => map.remove(key.as_bytes()),
            };
        }
        (ledger.head(), map.clone())
    };
    (0..count).map(step).collect()
}

/// Puts and deletes some keys in one transaction. Returns its block or seqno, and the map after it.
async fn step(kv: &KvApi, n: usize) -> (u64, Map) {
    let ops = Vec::from_iter(writes_of(n).into_iter().map(|(map, key, value)| match value {
        Some(value) => json!({ "op": "put", "map": map, "key": key, "value": value }),
        None => json!({ "op": "delete", "map": map, "key": key }),
    }));
    let written = kv.batch(&ops, &WriteOptions::default()).await.expect("a write");
    let seqno = || written.transaction_id.split_once('.')?.1.parse().ok();
    let listed = kv.list("m", KeyRange::default(), 9, None).await.expect("a list");
    (written.block.or_else(seqno).expect("a place"), listed.entries.into_iter().collect())
}

async fn compare(kv: &KvApi, states: &[(u64, Map)]) {
    for (block, then) in states {
        let (at, mut found, mut from) = (At::Block(*block), Map::new(), None::<String>);
        loop {
            let range = KeyRange { from: from.as_deref(), ..KeyRange::default() };
            let page = kv.list_at("m", range, 2, (at, None)).await.expect("a page").found;
            found.extend(page.entries);
            from = page.token;
            if from.is_none() {
                break;
            }
        }
        assert_eq!(found, *then, "after {block}");
        for key in KEYS {
            let value = kv.read_at("m", key, at, None).await.expect("a value").found;
            assert_eq!(
                value.map(|it| it.body),
                then.get(key.as_bytes()).cloned().flatten(),
                "{key:?} after {block}"
            );
        }
    }
}

#[tokio::test]
async fn each_block_has_what_was_read_after_it() {
    let mut net = peers(1).await;
    let mut old_states = Vec::new();
    let old =
        net.old_group("p1", OldGroup::of_format(4), |ledger| old_states = old_steps(ledger, 6));
    let blocks = old.await.id;
    let (api, service) = (net.api("p1"), net.service("raft").await.id);
    compare(&KvApi::new(api.clone(), Some(&blocks)), &old_states).await;
    shown(&api, &format!("group upgrade {blocks}"));
    for (id, mut states) in [(&blocks, old_states), (&service, Vec::new())] {
        let kv = KvApi::new(api.clone(), Some(id));
        for n in states.len()..12 {
            states.push(step(&kv, n).await);
        }
        compare(&kv, &states).await;

        let change = &object_of(&api, &format!("/api/v1/group/{id}/app/history/other/a?limit=4"))
            .await["changes"][3];
        let time = At::Time(field(change, "time").parse().expect("nanoseconds"));
        let found = kv.list_at("m", KeyRange::default(), 9, (time, None)).await.expect("a list");
        assert!(found.block >= states[8].0, "{found:?}");
        for (rest, status, word) in [
            ("kv/m/a?at=", 400, "at: expected"),
            ("kv/m/a?at=1&at=2", 400, "two values"),
            ("kv/m/a?at=2&prove=true", 400, "does not accept `at`"),
            ("maps?at=2", 400, "does not support"),
            ("kv/quorate.maps?at=2", 400, "no past"),
            ("kv/m?at=99999", 409, "NoSuchBlock"),
            ("kv/m?at=2200-01-01T02:00+02:00", 409, "in the future"),
        ] {
            let (found, body) = get(&api, &format!("/api/v1/group/{id}/app/{rest}")).await;
            assert!(found == status && body.contains(word), "{rest}: {found} {body}");
        }
        if *id == blocks {
            let (found, body) =
                get(&api, &format!("/api/v1/group/{id}/proof?map=m&at={}", states[2].0)).await;
            assert!(found == 409 && body.contains("before_upgrade"), "{body}");
        }
    }

    shown(&api, &format!("para create {blocks} store --wait"));
    let (chain, mut heights) = (format!("{blocks} store stock"), Vec::new());
    for write in ["apples 5", "pears 1", "apples 4"] {
        let sent = object(&api, &format!("para put {chain} {write}"));
        let done =
            object(&api, &format!("para trx {blocks} store {} --wait", field(&sent, "trx_id")));
        heights.push(done["height"].as_u64().expect("a height"));
    }
    assert_eq!(object(&api, &format!("para get {chain} apples --at {}", heights[1]))["value"], "5");
    let absent = format!("para get {chain} pears --at {} --api {}", heights[0], api.url());
    let said = quorate(&words(&absent)).errors();
    assert!(said.contains(&format!("`quorate para keys {chain}`")), "{said}");
    let keys = format!("/api/v1/group/{blocks}/parallel/store/keys?map=stock&at={}", heights[0]);
    let only = json!([{ "key": STANDARD.encode("apples"), "value": STANDARD.encode("5") }]);
    assert_eq!(object_of(&api, &keys).await["entries"], only);
    net.stop().await;
}

async fn object_of(api: &Api, path: &str) -> Value {
    api.get(path).await.expect("an answer")
}
