//! Nodes whose clocks are wrong: real processes, each with a clock of its own.

use std::path::Path;
use std::process::Command;
use std::time::Duration;

use quorate_cli::cluster::{Cluster, Group, Role, note};
use quorate_cli::wait::{Polled, until};
use quorate_client::{Api, ApiError};
use quorate_tests::{json_of, network, quorate, run};
use serde_json::Value;

const LIMIT: Duration = Duration::from_secs(60);
const DAY: i64 = 86_400;

/// Source of the library that shifts the time of day of one process.
const SHIFT: &str = include_str!("../clock.c");

/// Sets how many seconds a node's clock is ahead from its next start on.
fn set_clock(dir: &Path, name: &str, ahead: i64) {
    std::fs::write(dir.join(format!("{name}.clock")), ahead.to_ne_bytes()).expect("written");
}

/// Starts nodes with clocks that are so many seconds ahead. The first one is a bootstrap node.
async fn start(clocks: &[(&str, i64)]) -> Cluster {
    let mut cluster = network();
    let dir = cluster.dir().to_owned();
    let (source, library) = (dir.join("shift.c"), dir.join("shift.so"));
    std::fs::write(&source, SHIFT).expect("written");
    let mut compiler = Command::new("cc");
    let built = compiler.args(["-shared", "-fPIC", "-o"]).arg(&library).arg(&source).status();
    assert!(built.expect("the build needs a C compiler too").success());
    for (name, ahead) in clocks {
        set_clock(&dir, name, *ahead);
        let wrapper = [
            "env".to_owned(),
            format!("LD_PRELOAD={}", library.display()),
            format!("CLOCK={}", dir.join(format!("{name}.clock")).display()),
        ];
        cluster.spawn_wrapped(name, Role::Producer, &wrapper).expect("a node starts");
        cluster.ready().await.expect("the node is ready");
    }
    cluster
}

/// Posts, and waits until the post is in a block on all nodes.
async fn post(group: &Group, from: &str, number: u64) {
    let member = group.member(from);
    let trx =
        member.api.post_content(&group.id, &note(&number.to_string())).await.expect("accepted");
    for member in &group.members {
        let trxs = std::slice::from_ref(&trx);
        group
            .packaged(&member.api, trxs, LIMIT)
            .await
            .unwrap_or_else(|e| panic!("a post of {from}: {e}"));
    }
}

async fn clock(api: &Api, group: &str) -> Value {
    api.own(group, "status").await.expect("a status")["clock"].clone()
}

#[test]
fn members_a_day_behind_and_ahead_post_and_their_clocks_are_named() {
    run(async {
        // The first two nodes have the right time and join first: two clocks that differ do not show which is
        // wrong.
        let nodes = [("right", 0), ("good", 0), ("behind", -DAY), ("ahead", DAY), ("late", -45)];
        let mut cluster = start(&nodes).await;
        let mut group = Group::create(cluster.node("right"), "clocks").await.expect("a group");
        for (name, _) in &nodes[1..] {
            group.join(cluster.node(name)).await.expect("a node joins");
        }
        for (number, (name, _)) in nodes.iter().enumerate() {
            post(&group, name, number as u64).await;
        }
        for (name, ahead) in nodes {
            let api = &group.member(name).api;
            let said = until("a comparison with all peers", LIMIT, || async {
                let clock = clock(api, &group.id).await;
                if clock["compared_with"] == 4 {
                    Polled::Done(clock)
                } else {
                    Polled::NotYet(clock.to_string())
                }
            })
            .await
            .expect("peers say what time it is");
            assert_eq!(said["wrong"].is_string(), ahead != 0, "{name}: {said}");
            let seconds = said["ahead_of_peers_ms"].as_i64().expect("a number") / 1000;
            assert!((seconds - ahead).abs() < 60, "{name}: {said}");
        }
        cluster.stop().await.expect("all stop well");
        for (name, ahead) in nodes {
            let log = std::fs::read_to_string(cluster.node(name).log_path()).expect("a log");
            assert_eq!(log.contains("this machine's clock is"), ahead != 0, "{name}:\n{log}");
            assert!(!log.contains("banned"), "{name}:\n{log}");
            let dir = cluster.node(name).dir().display().to_string();
            let found = json_of(&quorate(&["doctor", "--data-dir", &dir, "--output", "json"]));
            let named = found["clock"].as_array().is_some_and(|list| !list.is_empty());
            assert_eq!(named, ahead != 0, "{name}: {found}");
            assert_eq!(found["ok"], true, "nothing is damaged: {found}");
        }
    });
}

/// The time of a block is never before that of its parent, so blocks keep the wrong time until it
/// has come.
#[test]
fn a_group_goes_on_after_its_producer_was_ahead() {
    run(async {
        let mut cluster = start(&[("p1", 600)]).await;
        let group = Group::create(cluster.node("p1"), "once ahead").await.expect("a group");
        post(&group, "p1", 1).await;
        cluster.stop().await.expect("it stops");
        set_clock(cluster.dir(), "p1", 0);
        cluster.node_mut("p1").start().expect("it starts again");
        cluster.ready().await.expect("it is ready");
        post(&group, "p1", 2).await;
        let clock = clock(&group.owner().api, &group.id).await;
        assert!(clock["behind_last_block_ms"].as_u64() > Some(500_000), "{clock}");
        assert!(clock["wrong"].as_str().is_some_and(|what| what.contains("last block")), "{clock}");
        cluster.stop().await.expect("it stops");
    });
}

#[test]
fn a_producer_whose_clock_is_ahead_goes_on_producing() {
    run(async {
        let mut cluster = start(&[("p1", 0), ("p2", 900)]).await;
        let mut group = Group::create(cluster.node("p1"), "ahead").await.expect("a group");
        group.join(cluster.node("p2")).await.expect("it joins");
        // From now on the group needs both nodes for every block.
        group.produce(&["p1", "p2"]).await.expect("both produce");
        for number in 0..5 {
            post(&group, if number % 2 == 0 { "p1" } else { "p2" }, number).await;
        }
        // p2 restarts, and p1 hears it again.
        cluster.node_mut("p2").kill();
        cluster.node_mut("p2").start().expect("it starts again");
        cluster.ready().await.expect("it is ready");
        post(&group, "p1", 9).await;
        cluster.stop().await.expect("all stop well");
    });
}

/// Others would take its posts for expired. Only the clock of a group's only producer is always right.
#[test]
fn a_member_whose_clock_is_too_far_behind_is_told_so() {
    run(async {
        let mut cluster = start(&[("p1", -5 * DAY), ("lost", -3 * DAY)]).await;
        let mut group = Group::create(cluster.node("p1"), "old").await.expect("a group");
        group.join(cluster.node("lost")).await.expect("it joins");
        let owner = group.owner().api.clone();
        until("a comparison of clocks", LIMIT, || async {
            match clock(&owner, &group.id).await {
                found if found["compared_with"] == 1 => Polled::Done(()),
                found => Polled::NotYet(found.to_string()),
            }
        })
        .await
        .expect("the other node says what time it is");
        post(&group, "p1", 1).await;

        // Five days pass, and only the first node notices.
        cluster.node_mut("p1").stop().await.expect("it stops");
        set_clock(cluster.dir(), "p1", 0);
        cluster.node_mut("p1").start().expect("it starts again");
        cluster.ready().await.expect("it is ready");
        let lost = &group.member("lost").api;
        let (code, message) = until("a refusal", LIMIT, || async {
            match lost.post_content(&group.id, &note("when?")).await {
                Err(ApiError::Refused { code, message, .. }) => Polled::Done((code, message)),
                other => Polled::NotYet(format!("{other:?}")),
            }
        })
        .await
        .expect("it does not take posts that nobody would order");
        assert_eq!(code, "wrong_clock");
        assert!(message.contains("behind that of its only peer"), "{message}");
        cluster.stop().await.expect("both stop well");
    });
}
