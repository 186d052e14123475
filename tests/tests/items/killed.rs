//! `kill -9` of all producers while they take batches.

use std::sync::{Arc, Mutex};

use quorate_cli::cluster::same_blocks;
use quorate_tests::prelude::*;

use super::post_all;

/// The ids of each request that a node has acknowledged.
type Acknowledged = Arc<Mutex<Vec<Vec<String>>>>;

/// Posts to a node until the task is aborted. A request fails while the node is down.
async fn keep_posting(api: Api, group: String, acknowledged: Acknowledged) {
    let posts = Vec::from_iter((0..64).map(|n| note(&format!("post {n}"))));
    loop {
        if let Ok(ids) = post_all(&api, &group, &posts).await {
            acknowledged.lock().expect("no panic").push(ids);
        }
        tokio::time::sleep(Duration::from_millis(150)).await;
    }
}

#[tokio::test]
async fn no_acknowledged_post_is_lost_when_all_producers_are_killed() {
    let (mut net, names) = (peers(4).await, ["p1", "p2", "p3", "p4"]);
    let mut groups = Vec::new();
    for protocol in ["bft", "poa"] {
        let group = Group::create_of(protocol, net.node("p1"), protocol).await;
        let mut group = group.expect("a group");
        for name in &names[1..] {
            group.join(net.node(name)).await.expect("a node joins");
        }
        group.produce(&names).await.expect("all of them produce");
        groups.push((group, Acknowledged::default()));
    }
    let mut load = tokio::task::JoinSet::new();
    for (group, acknowledged) in &groups {
        for member in &group.members {
            load.spawn(keep_posting(member.api.clone(), group.id.clone(), acknowledged.clone()));
        }
    }
    let requests =
        |(_, acknowledged): &(Group, Acknowledged)| acknowledged.lock().expect("no panic").clone();
    for _ in 0..2 {
        let before = Vec::from_iter(groups.iter().map(|group| requests(group).len()));
        let look = async || Vec::from_iter(groups.iter().map(|group| requests(group).len()));
        let has_grown =
            |now: &Vec<usize>| now.iter().zip(&before).all(|(now, was)| *now >= was + 8);
        wait_for("acknowledged requests", look, has_grown).await;
        names.iter().for_each(|name| net.kill(name));
        net.start_together(&names).await;
    }
    load.shutdown().await;

    for entry @ (group, _) in &groups {
        let requests = requests(entry);
        everywhere(group, &Vec::from_iter(requests.iter().filter_map(|ids| ids.last().cloned())))
            .await;
        let head = group.level().await.expect("all nodes come to the same height");
        let ordered = same_blocks(group, head).await.expect("one history, and no item twice");
        for id in requests.iter().flatten() {
            assert!(ordered.contains_key(id), "acknowledged {id} is in no block");
        }
    }
    net.stop().await;
}
