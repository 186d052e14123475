//! An idle `poa` group counts its epochs by heartbeats.

use quorate_tests::prelude::*;

async fn epoch(api: &Api, group: &str) -> u64 {
    api.consensus(group).await.expect("the node has the group").curr_epoch
}

/// The last epoch that a producer has really run.
async fn last_run(api: &Api, group: &str) -> Value {
    api.own(group, "epochs?num=1").await.expect("a list")["epochs"][0]["epoch"].clone()
}

/// Waits until a producer has counted three epochs without running one, and returns its epoch.
async fn rested(api: &Api, group: &str) -> u64 {
    let count = async || {
        let (run, first) = (last_run(api, group).await, epoch(api, group).await);
        let later =
            wait_for("three epochs", async || epoch(api, group).await, |it| *it >= first + 3);
        (later.await, last_run(api, group).await == run)
    };
    wait_for("epochs that nobody runs", count, |(_, rests)| *rests).await.0
}

#[tokio::test]
#[ignore = "slow"]
async fn epochs_go_on_without_being_run_and_outlast_a_crash_of_all() {
    let (mut cluster, group) = formed(2, 0).await;
    let (api, id) = (cluster.api("p2"), group.id.as_str());
    let shown = rested(&api, id).await;
    assert!(status_of(&api, id).await["epoch"].as_u64() >= Some(shown));
    let (_, metrics) = get(&api, "/metrics").await;
    let gauge = format!("quorate_epoch{{group=\"{id}\"}} ");
    let gauge = metrics.lines().find_map(|line| line.strip_prefix(&gauge)?.parse::<u64>().ok());
    assert!(gauge >= Some(shown), "{gauge:?} after {shown}");

    post_ordered(&group, &api, &note("after a rest")).await;
    let head = api.consensus(id).await.expect("the head").curr_block_id;
    let block: Value = api.get(&format!("/api/v1/block/{id}/{head}")).await.expect("the block");
    assert!(block["Epoch"].as_u64() >= Some(shown), "{block} after epoch {shown}");

    let shown = rested(&api, id).await;
    cluster.kill("p1");
    cluster.kill("p2");
    cluster.restart("p2").await;
    let api = cluster.api("p2");
    let alone = epoch(&api, id).await;
    assert!(alone >= shown, "{alone} after {shown}");
    cluster.restart("p1").await;
    wait_for("the next epoch", async || epoch(&api, id).await, |it| *it > alone).await;
    cluster.stop().await;
}
