//! Groups under load: batch signatures, blocks for followers, and all producers killed at once.

use futures::future::try_join_all;
use quorate_ledger::encoding::ids::TrxId;
use quorate_tests::prelude::*;

#[tokio::test]
#[ignore = "slow"]
async fn only_a_node_with_the_setting_signs_posts_together() {
    let mut cluster = bootstrapped(1, 0).await;
    cluster.set_settings(&[("ledger.batch_signatures", "true")]);
    cluster.add("u1", Role::User).await;
    let group = cluster.group("poa", "load", &["p1", "u1"]).await;
    let (follower, receipt) = (&group.member("u1").api, cluster.dir().join("receipt.json"));
    let receipt = receipt.to_str().expect("UTF-8");
    let path = format!("/api/v1/group/{}/content", group.id);
    let post = json!({ "data": { "text": "x".repeat(1000) } });
    for (name, batches) in [("p1", false), ("u1", true)] {
        let posts = (0..100).map(|_| group.member(name).api.post::<Value>(&path, &post));
        let answers = try_join_all(posts).await.expect("accepted");
        let id = |answer: &Value| answer["trx_id"].as_str().expect("an id").to_owned();
        let ids: Vec<String> = answers.iter().map(id).collect();
        group.packaged(follower, &ids, Duration::from_secs(120)).await.expect("ordered");
        let mut batched = None;
        for id in &ids {
            let trx = follower.trx(&group.id, id).await.expect("an answer").expect("the trx");
            let is_item = TrxId::from_canonical(id).is_some_and(|id| id.is_reserved());
            batched = batched.or((is_item || trx.trx.shares_signature()).then_some(id));
        }
        assert_eq!(batched.is_some(), batches, "{name}");
        let id = batched.unwrap_or(&ids[0]);
        shown(follower, &format!("trx get {} {id} --receipt {receipt}", group.id));
        quorate(&["verify", "receipt", receipt, "--seed", &group.seed]).succeeded();
    }
}

#[test]
#[cfg_attr(not(target_os = "linux"), ignore = "requires Linux")]
fn no_acknowledged_post_is_lost_when_all_producers_are_killed() {
    let line = "posts single --set ledger.batch_signatures=true --kill-all --seconds 4 --rate 40 --size 8000";
    let figures = &measured(line)["runs"][0]["figures"];
    assert!(figures["posts"].as_u64() > Some(0), "{figures}");
    assert_eq!(figures["lost"], 0, "{figures}");
}

#[test]
#[ignore = "slow"]
fn the_benchmark_finds_its_posts_in_the_verified_ledger() {
    for (ways, count) in [("many --kill-all --seconds 4", 1), ("maps --seconds 1", 2)] {
        let sizes = "--nodes 1 --under-way 200 --keys 10 --in-a-request 8";
        let report = measured(&format!("posts {ways} {sizes}"));
        let runs = report["runs"].as_array().expect("runs");
        assert_eq!(runs.len(), count, "{report}");
        for figures in runs.iter().map(|run| &run["figures"]) {
            assert!(figures["posts"].as_u64() >= Some(8) && figures["lost"] == 0, "{figures}");
            assert!(figures["receipts"].as_u64() > Some(0), "{figures}");
        }
    }
}

#[test]
#[ignore = "slow"]
fn detached_values_are_measured() {
    let said = measured("detached --mib 2 --seconds 1");
    let rows = said["rows"].as_array().expect("the figures");
    assert_eq!(rows.len(), 13, "{said}");
    for row in rows {
        // On any machine, a write or a copy needs a round trip of the shortest line.
        let is_local = row["line"] == "loopback" || row["figure"].to_string().contains("reading");
        let least = if is_local { 0.0 } else { 40.0 };
        assert!(
            row["value"].as_f64() > Some(least) && row["against"].as_f64() > Some(least),
            "{row}"
        );
    }
}

#[test]
#[ignore = "slow"]
fn the_start_with_a_long_ledger_is_measured() {
    let said = measured("ledger --posts 500");
    for figure in ["blocks", "start_ms", "memory_mb", "newest_ms"] {
        assert!(said[figure].as_f64() > Some(0.0), "{said}");
    }
}

#[test]
#[ignore = "slow"]
fn distant_partners_and_etcd_are_measured_over_lines() {
    let line = "far latency lone --seconds 3";
    let etcd = root().join("target/etcd/usr/bin/etcd");
    let said = measured(&format!("{line} --against {} --etcd {}", utf8(binary()), utf8(&etcd)));
    // On any machine a write needs more than one way of a line, which takes 20 ms.
    for (row, side) in [(0, "value"), (0, "against"), (1, "against"), (2, "value")] {
        assert!(said["rows"][row][side].as_f64() > Some(30.0), "{said}");
    }
}

#[test]
#[ignore = "slow"]
fn a_consortium_is_measured_and_keeps_its_writes_when_its_partners_are_killed() {
    let line = "consortium --nodes 2 --keys 100 --readers 1 --rounds 1 --seconds 1";
    // `.ci/setup etcd` puts it there.
    let etcd = root().join("target/etcd/usr/bin/etcd");
    let said = measured(&format!("{line} --etcd {}", utf8(&etcd)));
    assert!(said["etcd_version"].as_str().is_some_and(|it| it.starts_with("3.5.")), "{said}");
    let runs = said["runs"].as_array().expect("the loads");
    assert_eq!(runs.iter().filter(|run| run["system"] == "etcd").count(), 3);
    assert!(runs.len() == 12 && runs.iter().all(|run| run["per_second"].as_f64() > Some(0.0)));
    assert!(said["verified_writes"].as_u64() > Some(256), "{said}");
    let costs = said["costs"].as_object().expect("the costs of keys and of a restart");
    assert!(costs.len() == 6 && costs.values().all(|it| it.as_f64() > Some(0.0)), "{said}");
}

#[test]
#[ignore = "slow"]
fn the_steady_load_passes_the_rule_in_each_round() {
    let line = "consortium --steady 20 --nodes 2 --keys 100 --seconds 1";
    let said = measured(line);
    let runs = said["runs"].as_array().expect("the runs");
    assert_eq!(runs.len(), 2, "{said}");
    for run in runs {
        assert!(run["failed"] == 0.0 && run["worst_second_ms"].as_f64() > Some(0.0), "{said}");
    }
}

#[test]
#[ignore = "slow"]
fn the_pages_and_writes_of_an_ordered_index_are_measured() {
    let said = measured("indexes --ordered --keys 200 --seconds 1");
    for figure in ["page_ms", "page_bytes", "cpu_us"] {
        assert!(said[figure][0].as_f64() > Some(0.0), "{said}");
    }
}

#[test]
#[ignore = "slow"]
fn the_purchasing_load_passes_the_rules_of_the_example_and_reaches_the_watchers() {
    let line = "purchasing --stock 2000 --seconds 2";
    let said = measured(line);
    assert_eq!([&said["failed"], &said["commits"]], [0, 0], "{said}");
    assert!(said["watched"].as_u64() > Some(0), "{said}");
    for kind in ["step", "read"] {
        assert!(said[kind]["p99_ms"]["value"].as_f64() > Some(0.0), "{said}");
        assert!(said[kind]["commit_p99_ms"]["ratio"].is_null(), "so small a state has no file");
    }
}
