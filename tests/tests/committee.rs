//! Groups whose committee has a leader and chooses its successors: real nodes, changed with the command line.

use std::time::Duration;

use quorate_cli::cluster::{Cluster, Group, note};
use quorate_cli::wait::{Polled, until};
use quorate_tests::{json_of, network, quorate, run};
use serde_json::{Value, json};

const LIMIT: Duration = Duration::from_secs(60);

/// The committee as a node shows it.
async fn committee(group: &Group, node: &str) -> Value {
    group.member(node).api.own(&group.id, "committee").await.expect("an answer")
}

/// Runs a command against a node; its exit code.
fn at(cluster: &Cluster, node: &str, arguments: &[&str]) -> i32 {
    let api = cluster.node(node).info().api.clone();
    let output = quorate(&[arguments, &["--api", &api]].concat());
    output.status.code().expect("the program ended by itself")
}

/// Says the same on the nodes of producers, as their operators would.
fn vote(cluster: &Cluster, voters: &[&str], arguments: &[&str]) {
    for voter in voters {
        assert_eq!(at(cluster, voter, arguments), 0, "{voter}: {arguments:?}");
    }
}

async fn orders(group: &Group, node: &str) {
    until("the new member orders", LIMIT, || async {
        let shown = committee(group, node).await;
        let key = &group.member(node).key;
        let members = shown["members"].as_array().cloned().unwrap_or_default();
        let sits = members.iter().any(|m| m["member"] == json!(key) && m["place"].is_u64());
        if sits { Polled::Done(()) } else { Polled::NotYet(shown.to_string()) }
    })
    .await
    .expect("in time");
}

#[test]
fn a_member_is_voted_in_takes_a_seat_and_the_history_verifies_offline() {
    run(async {
        let mut cluster = network();
        cluster.start(3, 1).await.expect("the network starts");
        let mut group =
            Group::create_of("bft", cluster.node("p1"), "committee").await.expect("a group");
        for name in ["p2", "p3", "u1"] {
            group.join(cluster.node(name)).await.expect("it joins");
        }
        group.announce(&["p2", "p3", "u1"].map(str::to_owned)).await.expect("announced");
        let producers = ["p1", "p2", "p3"];
        group.change(&group.committee(&producers)).await.expect("three producers");
        let key = group.member("u1").key.clone();
        let id = group.id.clone();
        assert_eq!(at(&cluster, "p1", &["committee", "add", &id, "nobody"]), 4);
        vote(&cluster, &producers, &["committee", "add", &id, &key]);
        orders(&group, "u1").await;
        // Four members tolerate that one is away, and the one that was voted in has a vote.
        cluster.node_mut("p3").kill();
        let user = group.member("u1").api.clone();
        let trx = user.post_content(&id, &note("by four")).await.expect("a post");
        group.packaged(&user, std::slice::from_ref(&trx), LIMIT).await.expect("it is ordered");
        vote(&cluster, &["p1", "p2", "u1"], &["committee", "set", &id, "--rotate-after", "1000"]);
        until("the setting", LIMIT, || async {
            match committee(&group, "p1").await["rotate_after"].as_u64() {
                Some(1000) => Polled::Done(()),
                other => Polled::NotYet(format!("{other:?}")),
            }
        })
        .await
        .expect("in time");
        let dir = tempfile::tempdir().expect("a directory");
        let receipt = dir.path().join("receipt.json");
        let file = receipt.to_str().expect("a path");
        assert_eq!(at(&cluster, "u1", &["trx", "get", &id, &trx, "--receipt", file]), 0);
        let owner = cluster.node("p1").info().api.clone();
        let change =
            ["consensus", "change", &id, "--protocol", "poa", "--api", &owner, "--output", "json"];
        assert_eq!(json_of(&quorate(&change))["resets"], json!(["rotate_after 1000"]));
        cluster.stop().await.expect("the others stop well");
        for kind in ["receipt", "chain"] {
            let seed = &group.seed;
            let value =
                json_of(&quorate(&["verify", kind, file, "--seed", seed, "--output", "json"]));
            assert_eq!(value["ok"], true, "{kind}: {value}");
        }
    });
}
