//! A recovery that was interrupted at any point can be started again, with the same result.

use std::path::Path;
use std::sync::Arc;

use axum::http::StatusCode;
use quorate_ledger::encoding::ids::GroupId;
use quorate_node::groups::cft::{CftError, Recovered, Recovery, recover};
use quorate_node::keystore::Keystore;
use quorate_node::node::{Node, NodeKind};
use tempfile::TempDir;

use super::{Service, quick, tx};
use crate::tests::{TestNode, config};

fn copy(from: &Path, to: &Path) {
    std::fs::create_dir_all(to).expect("made");
    for entry in std::fs::read_dir(from).expect("a directory") {
        let entry = entry.expect("an entry");
        let target = to.join(entry.file_name());
        if entry.path().is_dir() {
            copy(&entry.path(), &target);
        } else {
            std::fs::copy(entry.path(), target).expect("copied");
        }
    }
}

fn keystore(dir: &TempDir) -> Arc<Keystore> {
    let config = config(dir, &[]);
    let password = quorate_node::keystore::password_of(&config).expect("a password");
    let keystore = Keystore::open(config.keystore_dir(), &password, Some(2));
    Arc::new(keystore.expect("it opens"))
}

/// Recovers the group in a directory. This blocks, so it must not run on a thread of the runtime.
async fn recovered(dir: &TempDir, group: GroupId) -> Result<Recovered, CftError> {
    let recovery = Recovery {
        group,
        dir: dir.path().join("groups").join(group.to_string()),
        keystore: keystore(dir),
        config: quick(dir, &[]).service,
        rpc_address: None,
    };
    tokio::task::spawn_blocking(move || recover(recovery)).await.expect("no panic")
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_recovery_may_end_anywhere_and_is_done_again() {
    let service = Service::start().await;
    let written = tx(&service.put("/app/kv/m/k?wait=committed", "v").await);
    let gid = service.gid.clone();
    let group: GroupId = gid.parse().expect("an id");
    let dir = service.host.stop().await;
    let log = dir.path().join("groups").join(&gid);
    let before = tempfile::tempdir().expect("a directory");
    copy(&log, before.path());
    let keys = keystore(&dir);
    let old = keys.cft_keys(group).expect("reads").expect("keys");

    let first = recovered(&dir, group).await.expect("recovered");
    let new = keys.cft_keys(group).expect("reads").expect("keys");
    assert_ne!(new.node_key, old.node_key);
    assert_eq!(keys.recovering_keys(group).expect("reads"), None);

    // The recovery was interrupted after it had changed the log and before it changed the keystore. The node
    // does not open the group, and the next recovery continues with the keys that the first one had drawn.
    keys.set_recovering_keys(group, &new).expect("written");
    keys.set_cft_keys(group, &old).expect("written");
    let node = Node::start(quick(&dir, &[]), NodeKind::Full).await.expect("the node starts");
    let reason = node.unopened(group).expect("the group is not open").reason;
    assert!(reason.contains("quorate recover"), "{reason}");
    node.shutdown().await;
    drop(node);
    let again = recovered(&dir, group).await.expect("recovered");
    assert_eq!((&again.node_id, again.committed), (&first.node_id, first.committed));
    assert_eq!(again.service_certificate, first.service_certificate);
    assert_eq!(keys.cft_keys(group).expect("reads").expect("keys").node_key, new.node_key);

    // The recovery was interrupted after it had made the keys, and before it did anything else.
    std::fs::remove_dir_all(&log).expect("removed");
    copy(before.path(), &log);
    keys.set_recovering_keys(group, &new).expect("written");
    keys.set_cft_keys(group, &old).expect("written");
    let again = recovered(&dir, group).await.expect("recovered");
    assert_eq!((&again.node_id, again.committed), (&first.node_id, first.committed));

    // A ledger from before the recovery does not fit the keys from after it.
    let after = tempfile::tempdir().expect("a directory");
    copy(&log, after.path());
    std::fs::remove_dir_all(&log).expect("removed");
    copy(before.path(), &log);
    let error = recovered(&dir, group).await.expect_err("refused");
    assert!(matches!(error, CftError::OtherService { .. }), "{error}");
    assert_eq!(keys.recovering_keys(group).expect("reads"), None);
    assert_eq!(keys.cft_keys(group).expect("reads").expect("keys").node_key, new.node_key);
    std::fs::remove_dir_all(&log).expect("removed");
    copy(after.path(), &log);

    // The recovery was interrupted when only the cleaning up was left, so the node starts.
    keys.set_recovering_keys(group, &new).expect("written");
    drop(keys);
    let config = quick(&dir, &[]);
    let service = Service::on(TestNode::with(dir, config, NodeKind::Full).await, gid).await;
    assert_eq!(service.good("/node/state").await["node_id"], first.node_id);
    assert_eq!(service.get("/app/kv/m/k").await.body(), "v");
    let network = service.good("/node/network").await;
    assert_eq!(network["recovery_count"], 1);
    assert_eq!(network["service_certificate"], first.service_certificate.as_str());
    let receipt = service.good(&format!("/node/receipt?transaction_id={written}")).await;
    assert_eq!(receipt["service_endorsements"].as_array().map(Vec::len), Some(1));
    assert_eq!(service.put("/app/kv/m/l?wait=committed", "w").await.status(), StatusCode::OK);
    let dir = service.host.stop().await;
    assert_eq!(keystore(&dir).recovering_keys(group).expect("reads"), None);
}
