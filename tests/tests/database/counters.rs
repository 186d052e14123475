//! `add` and versions.

use std::collections::BTreeSet;

use futures::future::join_all;
use quorate_ledger::chain::group::Encryption;
use quorate_tests::prelude::*;

use super::{Database, Reply, op};

fn add(key: &str, amount: i64) -> Value {
    json!({ "op": "add", "map": "m", "key": key, "amount": amount })
}

fn sums(replies: &[Reply]) -> BTreeSet<i64> {
    let done = replies.iter().filter(|reply| reply.status == 200);
    let sum = |reply: &Reply| reply.json["results"][0]["sum"].as_str()?.parse().ok();
    done.map(|reply| sum(reply).expect(&reply.text)).collect()
}

impl Database {
    /// Twenty clients of two nodes add at the same time.
    async fn twenty_add(&self, amount: i64) -> Vec<Reply> {
        let nodes = ["p1", "u1"].into_iter().cycle().take(20);
        join_all(nodes.map(|node| self.batch(node, json!([add("n", amount)])))).await
    }
}

#[tokio::test]
#[ignore = "slow"]
async fn twenty_clients_share_a_counter_that_a_rule_keeps_above_zero() {
    let db = Database::new("--consensus bft", 1).await;
    db.exits(0, "p1", "kv rules set m new>0 --prefix n");
    let up = db.twenty_add(1).await;
    assert_eq!(sums(&up), (1..=20).collect());
    let blocks = BTreeSet::from_iter(up.iter().map(|reply| reply.json["block"].as_u64()));
    assert!(blocks.len() < 20, "{blocks:?}");
    let down = db.twenty_add(-3).await;
    assert_eq!(sums(&down), [2, 5, 8, 11, 14, 17].into());
    let refused = down.iter().filter(|reply| reply.json["error"]["code"] == "RefusedByRule");
    assert_eq!(refused.count(), 14);

    // A repetition has the sum of its own place, also on another node and after later writes.
    let once = "kv add m n -1 --idempotency-key once";
    assert_eq!(db.exits(0, "p1", once)["sum"], "1");
    db.exits(1, "p1", "kv rules test m n --add -1");
    let get = op("get", "n", None, None);
    let mixed = db.batch("p1", json!([get, add("n", 4), get, add("n", 5), get])).await.is(200).json;
    let before = &mixed["results"][0]["version"];
    assert!(before.is_string() && *before != mixed["version"], "{mixed}");
    assert_eq!(
        mixed["results"],
        json!([{ "value": "1", "version": before }, { "sum": "5" }, { "value": "5" }, { "sum": "10" },
            { "value": "10", "version": mixed["version"] }])
    );
    db.level().await;
    let again = db.exits(0, "u1", once);
    assert_eq!((&again["sum"], &again["replayed"]), (&json!("1"), &json!(true)));
    let history = async || db.ask("u1", "GET history/m/n?limit=1").await;
    let history = wait_for("the index", history, |reply| reply.status == 200).await.json;
    assert_eq!(history["changes"][0]["value"], "10");

    let text = json!([op("put", "text", Some("1.5"), None), add("text", 1)]);
    assert_eq!(db.batch("p1", text).await.is(409).json["error"]["code"], "NotANumber");
    db.exits(0, "p1", "kv put m text 1.5");
    db.exits(1, "p1", "kv rules test m text --add 1");

    db.found_chain().await;
    db.exits(0, "p1", "para follow GROUP store");
    for amount in [5, -7] {
        let trx = db.exits(0, "p1", &format!("para put GROUP store m c --add {amount}"));
        let id = trx["trx_id"].as_str().expect("a trx");
        db.exits(0, "p1", &format!("para trx GROUP store {id} --wait"));
    }
    assert_eq!(db.exits(0, "p1", "para get GROUP store m c")["value"], "-2");
}

#[tokio::test]
#[ignore = "slow"]
async fn a_version_guards_a_value_from_the_upgrade_on() {
    let db = Database::of_format_4(Encryption::Private, |ledger| {
        ledger.put("m", "k", "old");
    })
    .await;
    db.exits(1, "p1", "kv get m k --show-version");
    let if_match = async |line: &str, version: &Value| {
        db.send("p1", line, &[("if-match", &version.to_string())]).await
    };
    db.exits(0, "p1", "group upgrade GROUP");
    db.batch("p1", json!([add("n", 1)])).await.is(400);
    assert_eq!(db.exits(0, "p1", "kv add public:m n -1")["sum"], "-1");

    let version = || db.exits(0, "p1", "kv get m k")["version"].clone();
    let converted = version();
    let cached = [("if-none-match", &*format!("W/{converted}"))];
    assert_eq!(db.send("p1", "GET kv/m/k", &cached).await.is(304).text, "");
    let answer = if_match("PUT kv/m/k old", &converted).await.is(200);
    let written = answer.json["version"].clone();
    assert_eq!(answer.etag, written.to_string());
    assert!(written == version() && written != converted);
    assert_eq!(db.ask("p1", "GET kv/m").await.json["entries"][0]["version"], written);
    db.send("p1", "GET kv/m/k", &cached).await.is(200);
    let lost = if_match("DELETE kv/m/k", &converted).await.is(412);
    assert_eq!(lost.json["error"]["details"]["current_version"], written);
    if_match("PUT kv/m/k?absent=true new", &written).await.is(400);
    if_match("PUT kv/m/k new", &json!("abc")).await.is(400);

    let written = written.as_str().expect("a version");
    db.exits(0, "p1", &format!("kv delete m k --if-version {written}"));
    db.exits(0, "p1", "kv put m k old");
    db.exits(1, "p1", &format!("kv put m k new --if-version {written}"));
    assert_eq!(db.ask("p1", "GET kv/m/k").await.text, "old");
}
