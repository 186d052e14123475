//! Real nodes behind lines of 2 Mbit/s with a round trip of 100 ms.

use futures::future::join_all;
use quorate_client::calls::kv::WriteOptions;
use quorate_lab::bench::lines::{Line, Lines};
use quorate_tests::prelude::*;

/// Fails unless the lines have carried at most twice the bytes that they had to since the last call.
fn assert_carried(lines: &Lines, needed: usize) {
    let carried = lines.take_carried() as usize;
    eprintln!("the lines have carried {carried} bytes for {needed}");
    lines.check_no_bypass().expect("the nodes know only the lines");
    assert!((needed / 3..2 * needed).contains(&carried), "{carried} bytes for {needed}");
}

#[test]
#[ignore = "slow"]
fn a_burst_crosses_slow_lines_about_once() {
    const POST: usize = 50_000;
    const VALUE: usize = 100_000;
    run(async {
        let (mut net, line) = (network(), Line::steady(2, 100));
        let lines = Lines::start_peers(&mut net, 4, line).await.expect("the nodes start");
        let nodes = net.nodes();
        let mut group = Group::create_of("bft", &nodes[0], "slow").await.expect("a group");
        for node in &nodes[1..] {
            group.join(node).await.expect("a node joins");
        }
        group.produce(&["p1", "p2", "p3", "p4"]).await.expect("all of them produce");
        let service = CftGroup::form(nodes, "slow").await.expect("a service forms");
        lines.take_carried();

        // Each line needs 2.4 s, which is longer than every timer that repeats something.
        let post = note(&"x".repeat(POST));
        let clients = group.members.iter().flat_map(|member| [&member.api; 12]);
        let answers = join_all(clients.map(|api| api.post_content(&group.id, &post))).await;
        let accepted: Vec<String> = answers.into_iter().flatten().collect();
        everywhere(&group, &accepted).await;
        assert_carried(&lines, 3 * POST * accepted.len());

        // A follower forwards the writes, and the leader sends them to three nodes.
        let leader = service.leader().await.expect("a leader").name.clone();
        let follower = service.nodes.iter().find(|node| node.name != leader).expect("a follower");
        let (keys, options) = (["a", "b", "c", "d", "e"], WriteOptions::default());
        let writes = keys.map(|key| follower.kv.put("m", key, vec![7; VALUE], &options));
        let written = join_all(writes).await.into_iter().flatten().count();
        service.level(&["p1", "p2", "p3", "p4"]).await.expect("all nodes have the writes");
        assert_carried(&lines, 4 * VALUE * written);
    });
}
