//! A group that works although a voter cannot vote: all nodes warn of it and stay in service.

use quorate_cli::cluster::{CftGroup, Cluster, Group, note};
use quorate_cli::output::text;
use quorate_cli::wait::{Polled, until};
use quorate_client::Api;
use quorate_tests::{network, quorate, quorate_with, run};
use serde_json::Value;

use super::{LIMIT, change, gauge, get, judged, status};
use crate::auditor::shown;

/// Replaces a node by what a backup of it has.
async fn restore(cluster: &mut Cluster, name: &str) -> String {
    let (api, dir) = (cluster.node(name).api(), cluster.node(name).dir().display().to_string());
    let file = cluster.dir().join("backup").display().to_string();
    shown(&api, &format!("backup {file}"));
    cluster.node_mut(name).kill();
    std::fs::remove_dir_all(&dir).expect("removed");
    let password = [("QUORATE_KEYSTORE_PASSWORD", cluster.password())];
    let restored = quorate_with(&["restore", &file, "--data-dir", &dir], &password);
    assert!(restored.status.success(), "{restored:?}");
    cluster.node_mut(name).start().expect("it starts again");
    cluster.ready().await.expect("it is ready");
    String::from_utf8(restored.stdout).expect("a text")
}

/// Waits until the node names the voter, and checks that all its monitors agree. Returns the remedy.
async fn warns(api: &Api, group: &str, code: &str, voter: &str) -> String {
    let health = judged(api, group, |health| {
        let first = &health["findings"][0];
        first["code"] == code && first["member"] == voter && health["voters"]["spare"] == 0
    })
    .await;
    assert_eq!(health["state"], "at_risk", "{health}");
    let labels = format!("group=\"{group}\"");
    for (name, value) in [("quorate_voters_spare", 0), ("quorate_at_risk", 1), ("quorate_works", 1)]
    {
        assert_eq!(gauge(api, name, &labels).await, Some(value), "{name}");
    }
    let (code, ready) = get(api, "/readyz").await;
    assert!(code == 200 && ready.contains("at risk") && !ready.contains(voter), "{ready}");
    let remedy = text(&health["findings"][0], "remedy").to_owned();
    let said = shown(api, &format!("group status {group} --check"));
    assert!(
        said.contains("is at risk") && said.contains(voter) && said.contains(&remedy),
        "{said}"
    );
    let strict = quorate(&["group", "status", group, "--strict", "--api", api.url()]);
    assert_eq!(strict.status.code(), Some(1));
    remedy
}

fn has_a_spare(health: &Value) -> bool {
    health["at_risk"] == false && health["voters"]["spare"] == 1 && health["state"] == "ok"
}

#[test]
fn a_restored_producer_is_named_everywhere_and_votes_again_after_a_renewal() {
    run(async {
        let mut cluster = network();
        cluster.start(4, 0).await.expect("the network starts");
        let mut group = Group::create_of("bft", cluster.node("p1"), "risk").await.expect("a group");
        let names = ["p1", "p2", "p3", "p4"];
        for name in &names[1..] {
            group.join(cluster.node(name)).await.expect("a node joins");
        }
        group.announce(&names.map(str::to_owned)[1..]).await.expect("they are announced");
        group.change(&change(&group, &names)).await.expect("all produce");
        let (id, owner) = (&group.id, &group.owner().api);
        judged(owner, id, has_a_spare).await;
        shown(owner, &format!("group status {id} --strict"));
        let before = status(owner, id).await;

        let renew = format!("consensus renew {id}");
        assert!(restore(&mut cluster, "p4").await.contains(&renew));
        for member in &group.members {
            let remedy =
                warns(&member.api, id, "voter_without_keys", &group.member("p4").key).await;
            assert!(remedy.contains(&renew), "{remedy}");
        }
        shown(owner, &renew);
        for member in &group.members {
            judged(&member.api, id, has_a_spare).await;
        }
        let after = status(owner, id).await;
        for field in ["protocol", "block_format"] {
            assert_eq!(before[field], after[field]);
        }

        cluster.node_mut("p3").kill();
        let trx = owner.post_content(id, &note("without p3")).await.expect("accepted");
        group.packaged(owner, &[trx], LIMIT).await.expect("the restored producer votes");
        warns(owner, id, "voter_unreachable", &group.member("p3").key).await;
        cluster.stop().await.expect("every node stops well");
    });
}

#[test]
fn a_restored_node_of_a_service_and_a_lost_member_of_a_chain_are_named() {
    run(async {
        let mut cluster = network();
        cluster.start_peers(3).await.expect("nodes start");
        let service = CftGroup::form(cluster.nodes(), "risk").await.expect("a service forms");
        let (id, first) = (&service.id, cluster.node("p1").api());
        judged(&first, id, has_a_spare).await;

        let old = &service.node("p3").node_id;
        restore(&mut cluster, "p3").await;
        let remedy = warns(&first, id, "voter_replaced", old).await;
        assert!(remedy.contains(&format!("quorate member replace {old}")), "{remedy}");
        assert!(shown(&first, &format!("member list --group {id}")).contains(&remedy));
        assert_eq!(get(&first, "/node/ready/app").await.0, 204);
        let third = cluster.node("p3").api();
        let new = text(&status(&third, id).await, "node_id").to_owned();
        let is_listed = async || {
            let listed = shown(&first, &format!("member list --group {id} --output json"));
            if listed.contains(&new) { Polled::Done(()) } else { Polled::NotYet(listed) }
        };
        until("the new node", LIMIT, is_listed).await.expect("it asks to join");
        shown(&first, &format!("member replace {old} {new} --group {id} --yes"));
        judged(&first, id, has_a_spare).await;

        // A chain of three members needs them all, and its main group goes on without it.
        crate::parallel::found(&cluster, id, &["p1", "p2", "p3"]).await;
        judged(&first, id, |health| health["chains"]["store"]["state"] == "ok").await;
        cluster.node_mut("p2").kill();
        judged(&first, id, |health| {
            health["chains"]["store"]["state"] == "no_quorum" && health["state"] == "at_risk"
        })
        .await;
        let labels = format!("group=\"{id}\",chain=\"store\"");
        assert_eq!(gauge(&first, "quorate_voters_spare", &labels).await, Some(-1));
        cluster.stop().await.expect("every node stops well");
    });
}
