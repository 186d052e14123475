//! One node with hundreds of groups, and with a thousand clients that listen.

use std::collections::BTreeSet;

use futures::StreamExt as _;
use futures::future::join_all;
use quorate_tests::prelude::*;
use tokio::task::JoinSet;
use tokio::time::timeout;
use tokio_tungstenite::tungstenite::Message;

use crate::access::open_many_files;

/// The usual limit of open files of a process.
const FILES: usize = 1024;
/// Files of ledgers that a node keeps open with this limit, and those that threads are just opening.
const MOST: usize = FILES / 4 + 16;
const GROUPS: usize = 200;
const LISTENERS: usize = 1000;
/// Posts that every listener has to get.
const POSTS: usize = 20;

/// How many files of its groups a node has open.
fn ledger_files(node: &NodeProcess) -> usize {
    let pid = node.pid().expect("the node runs");
    let files = std::fs::read_dir(format!("/proc/{pid}/fd")).expect("it is our process");
    let groups = node.dir().join("groups").canonicalize().expect("it has groups");
    // A file may be closed while this looks.
    let paths = files.filter_map(|file| std::fs::read_link(file.ok()?.path()).ok());
    paths.filter(|path| path.starts_with(&groups)).count()
}

/// Posts to each group, and waits until all posts are in blocks.
async fn use_all(api: &Api, groups: &[Group]) {
    let mut posted = Vec::new();
    for group in groups {
        posted.push(api.post_content(&group.id, &note("a post")).await.expect("a post"));
    }
    for (group, trx) in groups.iter().zip(posted) {
        group.packaged(api, &[trx], LIMIT).await.expect("the post is ordered");
    }
}

#[tokio::test]
#[ignore = "slow"]
async fn two_hundred_groups_share_a_quarter_of_the_usual_limit_of_open_files() {
    let mut cluster = network();
    let limited = format!("ulimit -n {FILES} && exec \"$0\" \"$@\"");
    let wrapper = ["sh", "-c", &limited].map(str::to_owned);
    cluster.add_wrapped("p1", Role::Producer, &wrapper).await;
    let mut groups = Vec::new();
    for n in 0..GROUPS {
        let group = Group::create(cluster.node("p1"), &format!("group {n}")).await;
        groups.push(group.expect("a group"));
    }
    use_all(&cluster.api("p1"), &groups).await;
    let open = ledger_files(cluster.node("p1"));
    assert!((GROUPS / 2..=MOST).contains(&open), "{open} files are open");

    cluster.restart("p1").await;
    let api = cluster.api("p1");
    let shown: Value = api.get("/api/v1/groups").await.expect("the groups");
    assert_eq!(shown["groups"].as_array().map(Vec::len), Some(GROUPS));
    assert_eq!(shown["unopened"], Value::Null);
    use_all(&api, &groups).await;
    let open = ledger_files(cluster.node("p1"));
    assert!((GROUPS / 2..=MOST).contains(&open), "{open} files are open");
    cluster.stop().await;
}

#[tokio::test]
#[ignore = "slow"]
async fn a_thousand_listeners_get_every_trx_while_the_groups_go_on() {
    open_many_files();
    let mut cluster = peers(1).await;
    let node = cluster.node("p1");
    let groups = join_all(["one", "two"].map(|name| Group::create(node, name))).await;
    let groups: Vec<Group> = groups.into_iter().map(|group| group.expect("a group")).collect();
    let url = format!("{}/api/v1/ws/trx", node.info().api.replacen("http", "ws", 1));
    let mut listeners = JoinSet::new();
    for _ in 0..LISTENERS {
        let opened = tokio_tungstenite::connect_async(&url).await;
        let (mut socket, _) = opened.expect("the node has room for one more websocket");
        listeners.spawn(async move {
            let mut heard = BTreeSet::new();
            while heard.len() < POSTS {
                let message = timeout(LIMIT, socket.next()).await.expect("in time");
                let Message::Text(text) = message.expect("open").expect("a message") else {
                    continue;
                };
                let trx: Value = serde_json::from_str(&text).expect("JSON");
                let id = trx["TrxId"].as_str().expect("an id").to_owned();
                assert!(heard.insert(id), "a trx comes once");
            }
            heard
        });
    }
    let api = node.api();
    let mut posted = BTreeSet::new();
    for n in 0..POSTS {
        let group = &groups[n % groups.len()];
        let trx = api.post_content(&group.id, &note(&n.to_string())).await.expect("a post");
        // Each post waits for its block, so the listeners are served while the groups order.
        group.packaged(&api, std::slice::from_ref(&trx), LIMIT).await.expect("it is ordered");
        posted.insert(trx);
    }
    for heard in listeners.join_all().await {
        assert_eq!(heard, posted);
    }
    cluster.stop().await;
}
