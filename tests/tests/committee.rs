//! Groups whose committee has a leader and chooses its successors: real nodes, changed with the command line.

use quorate_tests::prelude::*;

/// The committee as a node shows it.
async fn committee(group: &Group, node: &str) -> Value {
    group.member(node).api.own(&group.id, "committee").await.expect("an answer")
}

/// Runs a command against a node; its exit code.
fn at(cluster: &Net, node: &str, arguments: &[&str]) -> i32 {
    let api = cluster.url(node);
    let output = quorate(&[arguments, &["--api", &api]].concat());
    output.status.code().expect("the program ended by itself")
}

/// Says the same on the nodes of producers, as their operators would.
fn vote(cluster: &Net, voters: &[&str], arguments: &[&str]) {
    for voter in voters {
        assert_eq!(at(cluster, voter, arguments), 0, "{voter}: {arguments:?}");
    }
}

async fn orders(group: &Group, node: &str) {
    wait("the new member orders", || async {
        let shown = committee(group, node).await;
        let key = &group.member(node).key;
        let members = shown["members"].as_array().cloned().unwrap_or_default();
        let sits = members.iter().any(|m| m["member"] == json!(key) && m["place"].is_u64());
        done_if(sits, &shown)
    })
    .await;
}

#[tokio::test]
async fn a_member_is_voted_in_takes_a_seat_and_the_history_verifies_offline() {
    let mut cluster = bootstrapped(3, 1).await;
    let group = cluster.group("bft", "committee", &["p1", "p2", "p3", "u1"]).await;
    group.announce(&["p2", "p3", "u1"]).await.expect("announced");
    let producers = ["p1", "p2", "p3"];
    group.change(&group.committee(&producers)).await.expect("three producers");
    let key = group.member("u1").key.clone();
    let id = group.id.clone();
    assert_eq!(at(&cluster, "p1", &["committee", "add", &id, "nobody"]), 4);
    vote(&cluster, &producers, &["committee", "add", &id, &key]);
    orders(&group, "u1").await;
    // Four members tolerate that one is away, and the one that was voted in has a vote.
    cluster.kill("p3");
    let user = group.member("u1").api.clone();
    let trx = post_ordered(&group, &user, &note("by four")).await;
    vote(&cluster, &["p1", "p2", "u1"], &["committee", "set", &id, "--rotate-after", "1000"]);
    let is_set = |shown: &Value| shown["rotate_after"] == 1000;
    wait_for("the setting", async || committee(&group, "p1").await, is_set).await;
    let dir = tempfile::tempdir().expect("a directory");
    let receipt = dir.path().join("receipt.json");
    let file = receipt.to_str().expect("a path");
    assert_eq!(at(&cluster, "u1", &["trx", "get", &id, &trx, "--receipt", file]), 0);
    let bundle = cluster.file("block.json");
    let head = user.own(&id, "status").await.expect("a status")["head"].to_string();
    assert_eq!(at(&cluster, "u1", &["block", "get", &id, &head, "--bundle", &bundle]), 0);
    let owner = cluster.url("p1");
    let change =
        ["consensus", "change", &id, "--protocol", "poa", "--api", &owner, "--output", "json"];
    assert_eq!(json_of(&quorate(&change))["resets"], json!(["rotate_after 1000"]));
    cluster.stop().await;
    for (kind, file) in [("receipt", file), ("chain", &bundle)] {
        let seed = &group.seed;
        let value = json_of(&quorate(&["verify", kind, file, "--seed", seed, "--output", "json"]));
        assert_eq!(value["ok"], true, "{kind}: {value}");
    }
}
