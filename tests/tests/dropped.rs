//! Accepted trxs that cannot take effect: real nodes tell their senders why.

use std::process::Output;
use std::time::Duration;

use futures::StreamExt as _;
use quorate_cli::cluster::{Cluster, Group, note};
use quorate_tests::{json_of, network, quorate, run};
use serde_json::{Value, json};

const LIMIT: Duration = Duration::from_secs(60);

fn at(cluster: &Cluster, node: &str, arguments: &[&str]) -> Output {
    quorate(&[arguments, &["--output", "json", "--api", &cluster.node(node).info().api]].concat())
}

async fn start(cluster: &mut Cluster, node: &str) {
    cluster.node_mut(node).start().expect("it starts");
    cluster.node_mut(node).ready().await.expect("it is ready");
}

async fn submit(cluster: &Cluster, path: &str, body: &Value) -> String {
    let answer: Value = cluster.node("p1").api().post(path, body).await.expect("accepted");
    answer["trx_id"].as_str().expect("an id").to_owned()
}

#[test]
fn a_member_that_was_denied_while_offline_hears_why_its_post_fails() {
    run(async {
        let mut cluster = network();
        cluster.start(1, 1).await.expect("the network starts");
        let mut group = Group::create(cluster.node("p1"), "denied").await.expect("a group");
        group.join(cluster.node("u1")).await.expect("it joins");
        let id = group.id.clone();
        cluster.node_mut("u1").stop().await.expect("it stops");
        let rule =
            json!({ "action": "add", "pubkey": group.member("u1").key, "trx_type": ["POST"] });
        let deny = json!({ "group_id": id, "type": "upd_dny_list", "config": rule.to_string() });
        let deny = submit(&cluster, "/api/v1/group/chainconfig", &deny).await;
        assert!(at(&cluster, "p1", &["trx", "get", &id, &deny, "--wait"]).status.success());
        cluster.node_mut("p1").kill();
        start(&mut cluster, "u1").await;
        let trx =
            cluster.node("u1").api().post_content(&id, &note("offline")).await.expect("a post");
        let url =
            cluster.node("u1").info().api.replace("http", "ws") + "/api/v1/ws/trx?dropped=true";
        let (mut socket, _) = tokio_tungstenite::connect_async(url).await.expect("a websocket");
        start(&mut cluster, "p1").await;

        let reason = "POST trxs are not allowed for this key";
        let waited = at(&cluster, "u1", &["trx", "get", &id, &trx, "--wait"]);
        assert_eq!(
            (waited.status.code(), &json_of(&waited)["reason"]),
            (Some(1), &json!("trx_dropped"))
        );
        let event = async {
            loop {
                let message = socket.next().await.expect("it stays open").expect("a message");
                if let Ok(text) = message.to_text()
                    && text.contains(&trx)
                {
                    return serde_json::from_str::<Value>(text).expect("JSON");
                }
            }
        };
        assert_eq!(tokio::time::timeout(LIMIT, event).await.expect("an event")["Reason"], reason);

        cluster.node_mut("u1").kill();
        start(&mut cluster, "u1").await;
        let api = cluster.node("u1").api();
        let error = api.trx(&id, &trx).await.expect_err("no block has it");
        assert!(error.is_dropped() && error.to_string().contains(reason), "{error}");
        let queue = api.own(&id, "pubqueue").await.expect("the list");
        let item = &queue["Data"][0];
        let shown = json!([item["Trx"]["TrxId"], item["State"], item["Reason"], item["Final"]]);
        assert_eq!(shown, json!([trx, "FAIL", reason, false]));
        let taken: Value =
            api.post("/api/v1/trx/ack", &json!({ "trx_ids": [trx] })).await.expect("ids");
        assert_eq!(taken, json!([trx]));
        assert_eq!(api.own(&id, "pubqueue").await.expect("the list")["Data"], json!([]));
        cluster.stop().await.expect("the nodes stop well");
    });
}

#[test]
fn of_payments_with_the_same_money_one_takes_effect_and_the_others_say_so() {
    run(async {
        let mut cluster = network();
        cluster.start(2, 0).await.expect("the network starts");
        let mut group =
            Group::create_of("bft", cluster.node("p1"), "payments").await.expect("a group");
        group.join(cluster.node("p2")).await.expect("it joins");
        let keys = ["p1", "p2"].map(|name| group.member(name).key.clone());
        group.produce(&["p1", "p2"]).await.expect("two producers");
        let (id, assets) = (&group.id, format!("/api/v1/group/{}/assets", group.id));
        let transfer = |action: &str, to: &str| json!({ "action": action, "asset": "gold", "amount": 10, "to": to });
        let issue = submit(&cluster, &assets, &transfer("issue", &keys[0])).await;
        assert!(at(&cluster, "p1", &["trx", "get", id, &issue, "--wait"]).status.success());
        // The group stands still, so the node accepts both payments. The post takes the epoch in
        // progress, and the payments meet in one block.
        cluster.node_mut("p2").kill();
        cluster.node("p1").api().post_content(id, &note("first")).await.expect("a post");
        let first = submit(&cluster, &assets, &transfer("pay", &keys[1])).await;
        let second = submit(&cluster, &assets, &transfer("pay", &keys[1])).await;
        start(&mut cluster, "p2").await;
        let mut ends =
            [first, second].map(|trx| at(&cluster, "p1", &["trx", "get", id, &trx, "--wait"]));
        ends.sort_by_key(|output| output.status.code());
        assert_eq!(json_of(&ends[0])["Result"]["status"], "done");
        let failed = json_of(&ends[1]);
        assert_eq!(ends[1].status.code(), Some(1));
        let result = json!({ "status": "refused", "reason": "insufficient_balance" });
        assert_eq!(failed["result"], result);
        let (api, trx) = (cluster.node("p1").api(), failed["trx_id"].as_str().expect("an id"));
        let queue = api.own(id, &format!("pubqueue?trx={trx}")).await.expect("the list");
        let item = &queue["Data"][0];
        assert_eq!(
            json!([item["State"], item["Code"], item["Final"]]),
            json!(["FAIL", "trx_refused", true])
        );
        let events =
            at(&cluster, "p1", &["stream", id, "--from", "genesis", "--type", "block", "--once"]);
        let events = String::from_utf8(events.stdout).expect("text");
        assert!(
            events.lines().any(|line| line.contains(trx) && line.contains("insufficient_balance")),
            "{events}"
        );
        let dir = tempfile::tempdir().expect("a directory");
        let file = dir.path().join("receipt.json").display().to_string();
        assert_eq!(
            json_of(&at(&cluster, "p1", &["trx", "get", id, trx, "--receipt", &file]))["Result"],
            result
        );
        let proved = quorate(&["verify", "receipt", &file, "--seed", &group.seed]);
        assert!(
            String::from_utf8_lossy(&proved.stdout).contains("the sender's balance is too low"),
            "{proved:?}"
        );
        cluster.stop().await.expect("the nodes stop well");
    });
}
