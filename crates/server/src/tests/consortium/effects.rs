//! A proposal that the ledger has as done shows what is missing of its effect.

use quorate_ledger::governance::Verdict;
use serde_json::json;

use super::{Founded, TestNode, key, text};

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_approved_change_waits_fails_its_rival_and_fails_when_its_approval_lapses() {
    let (firm, offline) = (Founded::new(json!({})).await, key(2));
    let member = TestNode::start(&firm.host.node.listen_addrs()).await;
    let joined = member.good_post("/api/v2/group/join", json!({ "seed": firm.made["seed"] })).await;
    let (own, absent) = (text(&joined["owner_pubkey"]), text(&joined["user_pubkey"]));
    member.until(&firm.path("consensus/proof/last"), |_| true).await;
    let announce = json!({ "group_id": firm.id, "action": "add", "type": "producer" });
    member.good_post("/api/v1/group/announce", announce).await;
    firm.host
        .until(&firm.path("announced/producers"), |all| all.to_string().contains(absent))
        .await;
    member.stop().await;
    firm.share_with(&offline).await;

    let body = json!({ "group_id": firm.id, "start_from_epoch": 1, "trx_epoch_tick": 500,
        "agreement_tick_length": 5000, "agreement_tick_count": 1000, "producer_pubkey": [own, absent] });
    let propose = async || {
        let made = firm.host.good_post("/api/v1/group/updconsensus", body.clone()).await;
        firm.proposal(&made, "stored").await
    };
    let (change, rival) = (propose().await, propose().await);
    firm.sign(&change["file"], &offline, Verdict::Approve).await;
    let approved = firm.proposal(&change, "ended").await;
    assert!(approved["status"] == "done" && approved["effect_waits"].is_string(), "{approved}");
    assert_eq!(firm.proposal(&rival, "ended").await["status"], "failed");

    let alone =
        firm.proposal(&firm.post("owners", json!({ "owners": [own] })).await, "stored").await;
    assert_eq!(alone["alone"], json!([own]));
    firm.sign(&alone["file"], &offline, Verdict::Approve).await;
    assert_eq!(firm.proposal(&alone, "ended").await["status"], "done");
    let lapsed = firm.proposal(&change, "ended").await;
    assert_eq!(lapsed["status"], "failed", "{lapsed}");
    assert!(text(&lapsed["repeat"]).contains(&format!("--producer {absent}")), "{lapsed}");
    firm.host.stop().await;
}
