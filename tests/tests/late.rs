//! Nodes that join a group with a long ledger, and nodes that remove old blocks.

use std::time::Duration;

use quorate_cli::cluster::{Cluster, Group};
use quorate_cli::wait::{Polled, until};
use quorate_tests::{json_of, network, quorate, quorate_with, run};
use serde_json::{Value, json};

const LIMIT: Duration = Duration::from_secs(120);
/// More blocks than lie between three stored states.
const BLOCKS: u64 = 600;

pub fn told(arguments: &[&str]) -> Value {
    let output = quorate(arguments);
    assert!(output.status.success(), "{arguments:?}: {output:?}");
    serde_json::from_slice(&output.stdout).expect("an object")
}

pub async fn status(cluster: &Cluster, node: &str, group: &Group, name: &str) -> u64 {
    let status = cluster.node(node).api().own(&group.id, "status").await.unwrap_or_default();
    status[name].as_u64().unwrap_or(0)
}

/// Waits until a field of the node's status is at least this.
pub async fn reaches(cluster: &Cluster, node: &str, group: &Group, name: &str, least: u64) {
    until("the node has come so far", LIMIT, || async {
        let now = status(cluster, node, group, name).await;
        if now >= least { Polled::Done(()) } else { Polled::NotYet(format!("{name} is {now}")) }
    })
    .await
    .expect("in time");
}

#[test]
fn a_node_joins_with_a_state_and_another_removes_old_blocks() {
    run(async {
        let mut cluster = network();
        let archive = cluster.dir().join("archive").display().to_string();
        cluster.set_settings(&[("archive.to", &archive)]);
        cluster.start(1, 2).await.expect("the network starts");
        let group =
            Group::create_in(Some(3), "bft", cluster.node("p1"), "long").await.expect("a group");
        let api = cluster.node("p1").info().api.clone();
        // A file of blocks is removed as a whole, and has 4 MiB.
        let text = "x".repeat(20_000);
        let mut posted = 0;
        while status(&cluster, "p1", &group, "head").await < BLOCKS {
            cluster
                .node("p1")
                .api()
                .post_content(&group.id, &json!({ "n": posted, "text": text }))
                .await
                .expect("posted");
            posted += 1;
        }
        let late = cluster.node("u1").info().api.clone();
        told(&[
            "group",
            "join",
            &group.seed,
            "--from-checkpoint",
            "--api",
            &late,
            "--output",
            "json",
        ]);
        reaches(&cluster, "u1", &group, "head", BLOCKS).await;
        let first = status(&cluster, "u1", &group, "first").await;
        assert!(first > 1, "it begins with a state");
        let refused = quorate(&["announce", &group.id, "--as", "producer", "--api", &late]);
        assert!(!refused.status.success(), "it cannot be a producer");
        cluster
            .node("u1")
            .api()
            .post_content(&group.id, &json!({ "n": "late" }))
            .await
            .expect("it posts");
        reaches(&cluster, "u1", &group, "head", BLOCKS + 1).await;

        let prune = ["group", "prune", &group.id, "--api", &api, "--output", "json"];
        let refused = quorate(&prune);
        let why = String::from_utf8_lossy(&refused.stdout).into_owned();
        assert!(why.contains("quorate archive"), "the archive lacks these blocks: {refused:?}");
        told(&["archive", "--api", &api, "--output", "json"]);
        let pruned = told(&prune);
        assert!(pruned["first"].as_u64().is_some_and(|first| first > 1), "{pruned}");
        assert!(!quorate(&["block", "get", &group.id, "1", "--api", &api]).status.success());
        let backup = cluster.dir().join("backup").display().to_string();
        assert!(!quorate(&["backup", &backup, "--api", &api]).status.success());
        let log = cluster.node("p1").log_tail();
        assert!(log.contains("removed the first blocks"), "{log}");
        told(&["backup", &backup, "--ledgers", "none", "--api", &api, "--output", "json"]);
        for name in ["p1", "u1"] {
            let node = cluster.node_mut(name);
            node.kill();
            node.start().expect("it starts again");
            node.ready().await.expect("it is ready");
        }
        cluster
            .node("p1")
            .api()
            .post_content(&group.id, &json!({ "n": "after" }))
            .await
            .expect("it posts");
        reaches(&cluster, "u1", &group, "head", BLOCKS + 2).await;
        // No node has the first blocks now. This one takes them from the archive.
        let new = cluster.node("u2").info().api.clone();
        told(&["group", "join", &group.seed, "--api", &new, "--output", "json"]);
        reaches(&cluster, "u2", &group, "head", BLOCKS + 2).await;
        assert_eq!(status(&cluster, "u2", &group, "first").await, 1, "it has all blocks");
        // What a reader gets who wants everything: the state, then the posts that are left.
        let all = quorate(&[
            "stream", &group.id, "--from", "genesis", "--once", "--api", &late, "--output", "json",
        ]);
        let text = String::from_utf8(all.stdout).expect("text");
        assert!(text.lines().any(|line| line.contains("\"after\"")), "{text}");
        let missing =
            format!("\"event\":\"missing\",\"data\":{{\"first\":1,\"last\":{}}}", first - 1);
        assert!(text.lines().next().is_some_and(|line| line.contains(&missing)), "{text}");
        let shown = quorate(&["ledger", "show", &group.id, "1", "--api", &late]);
        let why = String::from_utf8_lossy(&shown.stderr).into_owned();
        assert!(!shown.status.success() && why.contains(&format!("begins with {first}")), "{why}");

        // The producer is lost. The archive has a state that it has stored, and the blocks that it had removed.
        told(&["archive", "--api", &api, "--output", "json"]);
        let head = status(&cluster, "p1", &group, "head").await;
        cluster.node_mut("p1").kill();
        let dir = cluster.node("p1").dir().to_owned();
        std::fs::remove_dir_all(&dir).expect("removed");
        let peer = cluster.node("p1").info().peer_id.clone();
        let restored = quorate_with(
            &[
                "restore",
                "--from-archive",
                &archive,
                "--node",
                &peer,
                "--data-dir",
                &dir.display().to_string(),
                "--output",
                "json",
            ],
            &[("QUORATE_KEYSTORE_PASSWORD", cluster.password())],
        );
        let restored = json_of(&restored);
        let last = restored["groups"][0]["blocks"].as_u64();
        let last = last.unwrap_or_else(|| panic!("no ledger: {restored}"));
        assert!(last >= 512 && last <= head, "{restored}");
        cluster.node_mut("p1").start().expect("it starts again");
        cluster.ready().await.expect("it is ready");
        reaches(&cluster, "p1", &group, "head", head).await;
        assert_eq!(status(&cluster, "p1", &group, "first").await, 1, "it has all blocks again");
        told(&["restore", "--resume", &group.id, "--api", &api, "--output", "json"]);
        let last = json!({ "n": "last" });
        cluster.node("p1").api().post_content(&group.id, &last).await.expect("it posts");
        reaches(&cluster, "u2", &group, "head", head + 1).await;

        // With format 4 the node that has begun with a state can order.
        for changed in [true, false] {
            let upgraded =
                told(&["group", "upgrade", &group.id, "--api", &api, "--output", "json"]);
            assert_eq!(
                upgraded,
                json!({ "group_id": group.id, "block_format": 4, "changed": changed })
            );
        }
        reaches(&cluster, "u1", &group, "block_format", 4).await;
        super::checkpoints::add_producer(&cluster, "u1", &group).await;
        cluster.stop().await.expect("it stops well");
    });
}

#[test]
fn a_member_gets_blocks_only_with_the_permission() {
    run(async {
        let mut cluster = network();
        cluster.start(1, 1).await.expect("the network starts");
        let group = Group::create(cluster.node("p1"), "closed").await.expect("a group");
        let (owner, joiner) = (cluster.node("p1").api(), cluster.node("u1").api());
        let set = async |kind: &str, config: Value| {
            let body = json!({ "group_id": group.id, "type": kind, "config": config.to_string() });
            let _: Value = owner.post("/api/v1/group/chainconfig", &body).await.expect("changed");
        };
        let mode = "follow_alw_list";
        set("set_trx_auth_mode", json!({ "trx_type": "REQ_BLOCK", "trx_auth_mode": mode })).await;
        reaches(&cluster, "p1", &group, "head", 1).await;
        let url = joiner.url().to_owned();
        told(&["group", "join", &group.seed, "--api", &url, "--output", "json"]);
        until("it is refused", LIMIT, || async {
            let status = joiner.own(&group.id, "status").await.unwrap_or_default();
            if status["refused"].is_string() {
                Polled::Done(())
            } else {
                Polled::NotYet(status.to_string())
            }
        })
        .await
        .expect("in time");
        let shown = quorate(&["group", "status", &group.id, "--api", &url]);
        let shown = String::from_utf8_lossy(&shown.stdout).into_owned();
        assert!(shown.contains("lacks blocks") && shown.contains("REQ_BLOCK"), "{shown}");
        let key = joiner.group(&group.id).await.expect("it has the group").user_pubkey;
        let rule = json!({ "action": "add", "pubkey": key, "trx_type": ["REQ_BLOCK"] });
        set("upd_alw_list", rule).await;
        reaches(&cluster, "u1", &group, "head", 2).await;
        let status = joiner.own(&group.id, "status").await.expect("a status");
        assert!(status["refused"].is_null(), "{status}");
        cluster.stop().await.expect("the nodes stop well");
    });
}
