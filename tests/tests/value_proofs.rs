//! Proofs of values: from real nodes to `quorate verify value`, and their benchmark.

use quorate_cli::output::text;
use quorate_tests::prelude::*;

fn verify(file: &Value, seed: &str, flags: &[&str]) -> Output {
    let stored = tempfile::NamedTempFile::new().expect("a file");
    std::fs::write(stored.path(), file.to_string()).expect("written");
    let path = stored.path().to_str().expect("a path in UTF-8");
    quorate(&[&["verify", "value", path, "--seed", seed], flags].concat())
}

#[test]
fn the_command_accepts_the_valid_vectors_and_no_others() {
    let vectors: Value =
        serde_json::from_str(include_str!("../../vectors/value-proofs.json")).expect("JSON");
    let check = |case: &Value, flags: &[&str]| {
        let file = json!({ "proof": case["proof"], "views": vectors["views"] });
        verify(&file, vectors["seed"].as_str().expect("a seed"), flags)
    };
    for case in vectors["valid"].as_array().expect("a list") {
        let said = json_of(&check(case, &["--output", "json"]));
        assert_eq!(said["present"], !case["stored"].is_null(), "{said}");
        assert_eq!(
            [&said["map"], &said["key_base64"], &said["value_base64"]],
            [&case["map"], &case["key"], &case["value"]]
        );
    }
    for case in vectors["invalid"].as_array().expect("a list") {
        assert_eq!(check(case, &[]).status.code(), Some(1), "{}", case["name"]);
    }
    let expecting = |map, key, value| {
        check(&vectors["valid"][0], &["--map", map, "--key", key, "--value", value])
    };
    let text = String::from_utf8(expecting("public:stock", "bolts", "120").stdout).expect("text");
    for part in ["\"bolts\"", "\"120\"", "block 2", "2023-11-14T22:13:20Z", "about later blocks"] {
        assert!(text.contains(part), "{text}");
    }
    assert_eq!(expecting("public:other", "bolts", "120").status.code(), Some(1));
    assert_eq!(expecting("public:stock", "nuts", "120").status.code(), Some(1));
    assert_eq!(expecting("public:stock", "bolts", "121").status.code(), Some(1));
}

#[tokio::test]
#[ignore = "slow"]
async fn a_receipt_of_a_node_proves_only_what_its_own_transaction_has_written() {
    let mut cluster = peers(1).await;
    let path = cluster.file("receipt.json");
    let at = |line: &str| cluster.try_at("p1", &words(line));
    for protocol in ["poa", "bft"] {
        let made = json_of(&at(&format!("group create --name seats --consensus {protocol}")));
        let (id, seed) = (text(&made, "group_id"), text(&made, "seed"));
        let proves = |write: &str, value: &str| {
            let answer = json_of(&at(&format!("kv {write} --group {id}")));
            let trx = text(&answer, "transaction_id");
            let fetched = at(&format!("trx get {id} {trx} --receipt {path}"));
            assert!(fetched.status.success(), "{answer}: {fetched:?}");
            let claim = format!("--map seats --key 7{value}");
            json_of(&at(&format!("verify receipt {path} --seed {seed} {claim}")))["written"].take()
        };
        assert_eq!(proves("cas seats 7 taken --absent", " --value taken")["value"], "taken");
        assert_eq!(proves("put seats 7 free", " --value taken"), Value::Null);
        assert_eq!(proves("delete seats 7", "")["deleted"], true);
    }
    cluster.stop().await;
}

#[tokio::test]
async fn a_follower_proves_values_and_deletions_after_a_crash() {
    let mut cluster = peers(2).await;
    let mut files = Vec::new();
    for protocol in ["poa", "bft"] {
        let group = cluster.group(protocol, "proofs", &["p1", "p2"]).await;
        let app = format!("/api/v1/group/{}/app", group.id);
        let put = |key| json!({ "op": "put", "map": "stock", "key": key, "value": "7" });
        let delete = json!({ "op": "delete", "map": "stock", "key": "gone" });
        for ops in [json!([put("kept"), put("gone")]), json!([delete])] {
            let (path, body) = (format!("{app}/batch"), json!({ "ops": ops }));
            group.owner().api.post::<Value>(&path, &body).await.expect("written");
        }
        group.level().await.expect("one head");
        cluster.restart("p2").await;
        for (key, value) in [("kept", json!("7")), ("gone", Value::Null)] {
            let path = format!("{app}/kv/stock/{key}?prove=true");
            let mut answer: Value = cluster.api("p2").get(&path).await.expect("a proof");
            files.push((answer["proof"].take(), group.seed.clone(), value));
        }
    }
    cluster.stop().await;
    for (file, seed, value) in &files {
        let said = json_of(&verify(file, seed, &["--output", "json"]));
        assert_eq!((&said["present"], &said["value"]), (&json!(!value.is_null()), value));
    }
    assert_eq!(verify(&files[0].0, &files[2].1, &[]).status.code(), Some(1), "another seed");
}

#[tokio::test]
async fn new_and_upgraded_groups_prove_values_before_any_write() {
    let mut cluster = peers(1).await;
    let old = cluster.old_group("p1", OldGroup::of_format(3), |_| {}).await;
    let api = cluster.api("p1");
    let head = async |id: &str| api.own(id, "status").await.expect("a status")["head"].as_u64();
    shown(&api, "group upgrade old");
    let mut groups = vec![(head(&old.id).await, old)];
    for protocol in ["poa", "bft"] {
        groups.push((Some(1), cluster.group(protocol, "shop", &["p1"]).await));
    }
    for (blocks, Group { id, seed, .. }) in &groups {
        let path = format!("/api/v1/group/{id}/app/kv/orders/1001?prove=true");
        let readers = (0..4).map(|_| api.get::<Value>(&path));
        for answer in futures::future::try_join_all(readers).await.expect("proofs") {
            let said = json_of(&verify(&answer["proof"], seed, &["--output", "json"]));
            assert_eq!(said["present"], false, "{said}");
        }
        assert_eq!(head(id).await, *blocks, "one block serves all readers");
    }
    cluster.stop().await;
}

#[test]
#[ignore = "slow"]
fn the_costs_of_a_rule_and_of_a_history_are_measured() {
    let sizes = "--keys 100 --nodes 1 --clients 2 --rounds 1 --seconds 1 --versions 2";
    let said = measured(&format!("rules throughput history {sizes}"));
    for pair in [&said["throughput"][1]["per_second"], &said["history"]["median_ms"]] {
        assert!(pair[0].as_f64() > Some(0.0) && pair[1].as_f64() > Some(0.0), "{said}");
    }
}
