//! Real nodes whose disk is lost or set back. A restored node goes on, or says what it needs, and never
//! writes a second history.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::{Command, Output};
use std::time::Duration;

use quorate_cli::cluster::{Cluster, Group, note, same_blocks};
use quorate_cli::wait::{Polled, until};
use quorate_client::Api;
use quorate_tests::{json_of, network, quorate_with, run};
use serde_json::{Value, json};

const LIMIT: Duration = Duration::from_secs(60);

async fn status(api: &Api, group: &str) -> Value {
    api.own(group, "status").await.unwrap_or_else(|error| Value::String(error.to_string()))
}

async fn wait_for(api: &Api, group: &str, what: &str, holds: impl Fn(&Value) -> bool) -> Value {
    until(what, LIMIT, || async {
        let status = status(api, group).await;
        if holds(&status) { Polled::Done(status) } else { Polled::NotYet(status.to_string()) }
    })
    .await
    .unwrap_or_else(|late| panic!("{late}"))
}

async fn post(group: &Group, name: &str, text: &str) -> String {
    group.member(name).api.post_content(&group.id, &note(text)).await.expect("acknowledged")
}

/// Waits until every post is in one block, the same on all nodes.
async fn ordered(group: &Group, posts: &[String]) {
    for member in &group.members {
        group
            .packaged(&member.api, posts, LIMIT)
            .await
            .unwrap_or_else(|error| panic!("{}: {error}", member.name));
    }
    let head = group.level().await.expect("all nodes come to the same height");
    same_blocks(group, head).await.expect("there is one history");
}

async fn formed(producers: usize, users: usize) -> (Cluster, Group) {
    let mut cluster = network();
    cluster.start(producers, users).await.expect("the network starts");
    let mut group = Group::create(cluster.node("p1"), "backup").await.expect("a group");
    let names: Vec<String> = (1..=producers).map(|n| format!("p{n}")).collect();
    let others = (1..=users).map(|n| format!("u{n}"));
    for name in names[1..].iter().cloned().chain(others) {
        group.join(cluster.node(&name)).await.expect("a node joins");
    }
    if producers > 1 {
        group.produce(&names).await.expect("all of them produce");
    }
    (cluster, group)
}

/// The program with the nodes' password.
fn quorate(cluster: &Cluster, arguments: &[&str]) -> Output {
    let password = [("QUORATE_KEYSTORE_PASSWORD", cluster.password())];
    quorate_with(&[arguments, &["--output", "json"]].concat(), &password)
}

fn text(path: &Path) -> &str {
    path.to_str().expect("a path in UTF-8")
}

fn copy(from: &Path, to: &Path) {
    let done = Command::new("cp").arg("-a").arg(from).arg(to).status().expect("cp starts");
    assert!(done.success(), "{} is copied", from.display());
}

/// Removes the data directory of a stopped node, and returns its path.
fn lose_disk(cluster: &Cluster, name: &str) -> PathBuf {
    let dir = cluster.node(name).dir().to_owned();
    fs::remove_dir_all(&dir).expect("removed");
    dir
}

async fn start(cluster: &mut Cluster, name: &str) {
    cluster.node_mut(name).start().expect("the node starts again");
    cluster.ready().await.expect("the node is ready again");
}

#[test]
fn keystore_and_descriptors_bring_the_only_producer_back() {
    run(async {
        let (mut cluster, group) = formed(1, 1).await;
        let before = post(&group, "p1", "before").await;
        ordered(&group, std::slice::from_ref(&before)).await;
        cluster.node_mut("p1").stop().await.expect("it stops");
        let dir = cluster.node("p1").dir().to_owned();
        fs::remove_dir_all(dir.join("groups")).expect("removed");
        start(&mut cluster, "p1").await;
        let api = &group.member("p1").api;
        let ready = |status: &Value| status["ready"] == true;
        wait_for(api, &group.id, "it has the group's documents again", ready).await;
        let after = post(&group, "p1", "after").await;
        ordered(&group, &[before, after]).await;
        // The same after a crash, which leaves no record of the last block.
        cluster.node_mut("p1").kill();
        fs::remove_dir_all(dir.join("groups")).expect("removed");
        start(&mut cluster, "p1").await;
        wait_for(api, &group.id, "it says what it needs", |status| {
            status["silent"].as_str().is_some_and(|why| why.contains("quorate restore --resume"))
        })
        .await;
        cluster.stop().await.expect("every node stops well");
    });
}

#[test]
fn a_backup_of_the_running_only_producer_waits_for_its_operator() {
    run(async {
        let (mut cluster, group) = formed(1, 2).await;
        let first = post(&group, "p1", "before the backup").await;
        ordered(&group, std::slice::from_ref(&first)).await;
        let file = cluster.dir().join("node.backup");
        let api = group.member("p1").api.clone();
        let saved = quorate(&cluster, &["backup", text(&file), "--api", api.url()]);
        assert!(saved.status.success(), "{saved:?}");
        let again = quorate(&cluster, &["backup", text(&file), "--api", api.url()]);
        assert_eq!(again.status.code(), Some(2), "a backup replaces nothing");
        let second = post(&group, "u1", "after the backup").await;
        ordered(&group, &[first.clone(), second.clone()]).await;
        cluster.node_mut("p1").kill();
        let dir = lose_disk(&cluster, "p1");
        let restored = quorate(&cluster, &["restore", text(&file), "--data-dir", text(&dir)]);
        let said = json_of(&restored);
        assert_eq!(said["groups"][0]["role"], "only_producer", "{said}");
        start(&mut cluster, "p1").await;
        let third = post(&group, "p1", "after the loss").await;
        let found = wait_for(&api, &group.id, "it has what the others have", |status| {
            status["silent"].is_string() && status["syncing"] == false && status["head"] != 1
        })
        .await;
        // The node follows the ledger and orders nothing until the operator confirms.
        let trx = api.trx(&group.id, &third).await.expect("an answer");
        assert!(trx.is_none(), "{found}");
        let shown = quorate(&cluster, &["group", "status", &group.id, "--api", api.url()]);
        let shown = String::from_utf8_lossy(&shown.stdout);
        assert!(shown.contains("orders nothing") && shown.contains(r#""works":false"#), "{shown}");
        let word = quorate(&cluster, &["restore", "--resume", &group.id, "--api", api.url()]);
        assert!(word.status.success(), "{word:?}");
        ordered(&group, &[first, second, third]).await;
        let word = quorate(&cluster, &["restore", "--resume", &group.id, "--api", api.url()]);
        assert_eq!(word.status.code(), Some(4), "nobody waits for it now");
        cluster.stop().await.expect("every node stops well");
    });
}

#[test]
fn a_group_of_one_node_comes_back_with_its_ledger() {
    run(async {
        let (mut cluster, group) = formed(1, 0).await;
        let first = post(&group, "p1", "nobody else has it").await;
        ordered(&group, std::slice::from_ref(&first)).await;
        cluster.node_mut("p1").stop().await.expect("it stops");
        let (dir, file) = (cluster.node("p1").dir().to_owned(), cluster.dir().join("cold.backup"));
        let settings = "api.require_token = true\nparallel.batch = 5\n";
        fs::write(dir.join("quorate.toml"), settings).expect("written");
        let saved = quorate(&cluster, &["backup", text(&file), "--data-dir", text(&dir)]);
        assert!(saved.status.success(), "{saved:?}");
        lose_disk(&cluster, "p1");
        let restored = quorate(&cluster, &["restore", text(&file), "--data-dir", text(&dir)]);
        assert_eq!(json_of(&restored)["groups"][0]["role"], "only_producer_stopped");
        let settings = fs::read_to_string(dir.join("quorate.toml")).expect("they are there");
        assert!(settings.contains("require_token = true"), "{settings}");
        assert!(settings.contains("batch = 5") && !settings.contains("password"), "{settings}");
        let left_out = json!(["data_dir", "keystore.password"]);
        assert_eq!(json_of(&restored)["settings_left_out"], left_out);
        start(&mut cluster, "p1").await;
        let second = post(&group, "p1", "goes on by itself").await;
        ordered(&group, &[first, second]).await;
        cluster.stop().await.expect("every node stops well");
    });
}

#[test]
fn a_service_of_one_node_comes_back_under_a_new_identity() {
    run(async {
        let mut cluster = network();
        cluster.start_peers(1).await.expect("a node");
        let api = cluster.node("p1").api();
        let with = |arguments: &[&str]| {
            let all = [arguments, &["--api", api.url()]].concat();
            let output = quorate(&cluster, &all);
            assert!(output.status.success(), "{arguments:?}: {output:?}");
            json_of(&output)
        };
        let group = with(&["group", "create", "--name", "service", "--consensus", "cft"]);
        let group = group["group_id"].as_str().expect("an id").to_owned();
        with(&["kv", "put", "colours", "sky", "blue"]);
        let file = cluster.dir().join("service.backup");
        with(&["backup", text(&file)]);
        with(&["kv", "put", "colours", "sky", "grey"]);
        cluster.node_mut("p1").kill();
        let dir = lose_disk(&cluster, "p1");
        let restored = quorate(&cluster, &["restore", text(&file), "--data-dir", text(&dir)]);
        assert_eq!(json_of(&restored)["groups"][0]["role"], "only_service_node");
        start(&mut cluster, "p1").await;
        let groups = api.groups().await.expect("the node answers").json.to_string();
        assert!(groups.contains("quorate recover"), "the old identity is over: {groups}");
        cluster.node_mut("p1").stop().await.expect("it stops");
        let recover = ["recover", "--data-dir", text(&dir), "--group", &group, "--yes"];
        let recovered = quorate(&cluster, &recover);
        assert!(recovered.status.success(), "{recovered:?}");
        start(&mut cluster, "p1").await;
        let found = quorate(&cluster, &["kv", "get", "colours", "sky", "--api", api.url()]);
        assert!(String::from_utf8_lossy(&found.stdout).contains("blue"), "{found:?}");
        cluster.stop().await.expect("every node stops well");
    });
}

#[test]
fn a_producer_on_an_old_copy_of_its_disk_contradicts_nothing() {
    run(async {
        let (mut cluster, group) = formed(4, 0).await;
        let first = post(&group, "p1", "before the copy").await;
        ordered(&group, std::slice::from_ref(&first)).await;
        cluster.node_mut("p2").stop().await.expect("it stops");
        let dir = cluster.node("p2").dir().to_owned();
        let old = cluster.dir().join("p2.old");
        copy(&dir, &old);
        start(&mut cluster, "p2").await;
        let mut posts = vec![first];
        for number in 0..3 {
            posts.push(post(&group, "p2", &format!("after the copy {number}")).await);
            ordered(&group, &posts).await;
        }
        // Without p3 the group needs p2 to order anything, so p2 takes part in the next epochs.
        cluster.node_mut("p3").stop().await.expect("it stops");
        posts.push(post(&group, "p1", "with its part").await);
        let three = Group {
            members: group.members.iter().filter(|m| m.name != "p3").cloned().collect(),
            ..group.clone()
        };
        ordered(&three, &posts).await;
        start(&mut cluster, "p3").await;
        ordered(&group, &posts).await;
        cluster.node_mut("p2").kill();
        fs::remove_dir_all(&dir).expect("removed");
        fs::rename(&old, &dir).expect("the old copy takes its place");
        start(&mut cluster, "p2").await;
        posts.push(post(&group, "p2", "again").await);
        // p2 learns from blocks with its own signature that its data are old.
        ordered(&group, &posts).await;
        let api = &group.member("p2").api;
        let speaks = |status: &Value| status["silent"].is_null();
        let status = wait_for(api, &group.id, "it speaks again", speaks).await;
        // p2 takes no part in the epochs in which it may have sent messages: the next two.
        let first = status["epoch"].as_u64().expect("an epoch") + 2;
        let takes_part = |status: &Value| status["epoch"].as_u64() > Some(first);
        wait_for(api, &group.id, "it takes part again", takes_part).await;
        cluster.node_mut("p3").stop().await.expect("it stops");
        posts.push(post(&group, "p1", "with its part again").await);
        ordered(&three, &posts).await;
        cluster.stop().await.expect("every node stops well");
    });
}

#[test]
fn a_backup_that_is_not_good_writes_nothing() {
    run(async {
        let (mut cluster, _) = formed(1, 0).await;
        let file = cluster.dir().join("good.backup");
        let api = cluster.node("p1").api();
        let saved = quorate(&cluster, &["backup", text(&file), "--api", api.url()]);
        assert!(saved.status.success(), "{saved:?}");
        let new = cluster.dir().join("new");
        let restore = |file: &Path, dir: &Path| {
            let result = quorate(&cluster, &["restore", text(file), "--data-dir", text(dir)]);
            assert!(!result.status.success(), "{result:?}");
            String::from_utf8(result.stdout).expect("text")
        };
        let bytes = fs::read(&file).expect("a backup");
        let bad = cluster.dir().join("bad.backup");
        fs::write(&bad, &bytes[..bytes.len() - 1]).expect("written");
        assert!(restore(&bad, &new).contains("not complete"));
        let mut altered = bytes.clone();
        let middle = altered.len() / 2;
        altered[middle] ^= 1;
        fs::write(&bad, &altered).expect("written");
        assert!(restore(&bad, &new).contains("damaged"));
        fs::write(&bad, b"something else entirely").expect("written");
        assert!(restore(&bad, &new).contains("no backup"));
        assert!(!new.exists(), "nothing was written");
        let full = cluster.node("p1").dir().to_owned();
        assert!(restore(&file, &full).contains("not empty"));
        cluster.stop().await.expect("every node stops well");
    });
}

#[test]
fn a_backup_names_the_groups_that_it_lacks() {
    run(async {
        let (mut cluster, group) = formed(1, 0).await;
        let node = cluster.node("p1");
        let (api, dir) = (node.api(), node.dir().to_owned());
        let strange = "11111111-1111-4111-8111-111111111111";
        let descriptor = dir.join(format!("descriptors/{strange}.json"));
        fs::write(&descriptor, "{").expect("written");
        for running in [true, false] {
            let file = cluster.dir().join(format!("{running}.backup"));
            let from = if running { ["--api", api.url()] } else { ["--data-dir", text(&dir)] };
            let saved = quorate(&cluster, &[&["backup", text(&file)], &from[..]].concat());
            let said = json_of(&saved);
            assert_eq!(saved.status.code(), Some(1), "{said}");
            assert_eq!(said["left_out"], json!([strange]), "{said}");
            assert!(
                said["error"]["message"].as_str().is_some_and(|m| m.contains(strange)),
                "{said}"
            );
            let new = cluster.dir().join(format!("{running}.restored"));
            let restored = quorate(&cluster, &["restore", text(&file), "--data-dir", text(&new)]);
            let said = json_of(&restored);
            assert_eq!(said["groups"][0]["group_id"], group.id.as_str(), "all the rest: {said}");
            assert_eq!(said["left_out"], json!([strange]), "{said}");
            if running {
                cluster.stop().await.expect("the node stops well");
            }
        }
    });
}
