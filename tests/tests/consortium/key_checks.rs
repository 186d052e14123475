//! Conditions on keys that a transaction does not write, between members and in special groups.

use quorate_client::group::{self, Error, Options, Transaction, Write};
use quorate_crypto::cipher::SymmetricKey;
use quorate_crypto::member::MemberKey;
use quorate_ledger::chain::key_check::MapPayload;
use quorate_ledger::encoding::proto::MapWrite;
use quorate_tests::prelude::{Value, answer_to};
use tokio::sync::Barrier;

use super::firms::{Consortium, field};
use super::offline::plain_key;
use crate::strangers::signed_payload;

/// The command that orders on a condition for the price.
fn order_if(condition: &str) -> String {
    let check = format!(r#"{{"op":"check","map":"prices","key":"bolts",{condition}}}"#);
    format!(r#"kv batch '[{check},{{"op":"put","map":"orders","key":"1","value":"5"}}]'"#)
}

fn client(firms: &Consortium, node: &str) -> group::Group {
    let anchor = firms.at(node, "group anchor trade");
    group::Group::open(firms.net.api(node), field(&anchor, "anchor"), Options::default())
        .expect("an anchor")
}

/// The node's answer to an order with a check that an application has signed without asking for the revision.
async fn signed_order(firms: &Consortium, shop: &MemberKey) -> (u16, Value) {
    let ring = firms.net.api("p1").own(&firms.id, "keys").await.expect("the keys");
    let newest = ring["keys"].as_array().and_then(|keys| keys.last()).expect("a generation");
    let key = hex::decode(field(newest, "key")).expect("digits");
    let cipher = SymmetricKey::from_slice(&key).expect("a key");
    let order = MapWrite {
        map: "orders".into(),
        key: "2".into(),
        value: "5".into(),
        ..MapWrite::default()
    };
    let checks = vec![MapWrite::check_value("prices", b"nuts", None)];
    let payload = MapPayload { entries: vec![order], checks };
    let body = signed_payload(shop, (&firms.id, &cipher), &payload);
    let url = format!("{}/api/v1/node/{}/trx", firms.net.url("p1"), firms.id);
    answer_to(reqwest::Client::new().post(url).json(&body)).await
}

/// Goes off duty if the other firm is on duty. Both firms read before either writes.
async fn leave(mut client: group::Group, own: &str, other: &str, have_read: &Barrier) -> bool {
    let mut is_first_run = true;
    let work = async |tx: &mut Transaction<'_>| {
        let is_covered = tx.get("duty", other).await?.is_some();
        if std::mem::take(&mut is_first_run) {
            have_read.wait().await;
        }
        if is_covered {
            tx.delete("duty", own);
        }
        Ok::<_, Error>(is_covered)
    };
    client.transact(work).await.expect("an outcome").value
}

fn a_token_checks_a_map_that_its_member_may_not_write(firms: &Consortium) {
    firms.at("p1", "kv put prices bolts 10");
    firms.agree("kv writers set prices --member 'Alice GmbH'");
    let token =
        firms.at("p1", "token create --name bob --role post --for-group trade --member 'Bob Ltd'");
    let as_bob = |line: &str| format!("--token {} {line}", field(&token, "token"));
    let refusal = firms.refused("p1", &as_bob("kv put prices bolts 1"));
    assert!(refusal.contains("prices"), "{refusal}");
    let refusal = firms.refused("p1", &as_bob(&order_if(r#""expected":"1""#)));
    assert!(refusal.contains("operation 0"), "{refusal}");
    firms.at("p1", &as_bob(&order_if(r#""expected":"10""#)));
    assert_eq!(firms.at("p1", "kv get prices bolts")["value"], "10");
}

#[tokio::test]
async fn of_two_racing_members_one_stays_on_duty_and_a_check_needs_no_right_to_write() {
    let mut firms = Consortium::found(2, 2).await;
    firms.at("p1", "kv put duty alice yes");
    firms.at("p2", "kv put duty bob yes");
    firms.level(&[]).await;
    let have_read = Barrier::new(2);
    let (alice_left, bob_left) = tokio::join!(
        leave(client(&firms, "p1"), "alice", "bob", &have_read),
        leave(client(&firms, "p2"), "bob", "alice", &have_read),
    );
    assert_ne!(alice_left, bob_left);
    let on_duty = client(&firms, "p1").entries("duty").await.expect("the map");
    assert_eq!(on_duty.values.len(), 1);
    a_token_checks_a_map_that_its_member_may_not_write(&firms);
    firms.net.stop().await;
}

#[tokio::test]
async fn node_and_client_refuse_a_check_until_the_group_has_revision_2() {
    let mut firms = Consortium::at_revision(1, 1).await;
    firms.at("p1", "kv put prices bolts 10");
    assert!(firms.refused("p1", &order_if(r#""expected":"10""#)).contains("needs revision 2"));
    let order = [Write::put("orders", "1", "5"), Write::check("prices", "nuts").expecting(None)];
    let mut buyer = client(&firms, "p1");
    assert!(matches!(buyer.batch(&order, None).await, Err(Error::Unverifiable(_))));
    let shop = plain_key(&firms, "shop.key");
    firms.at("p1", "group application add trade shop --key-file shop.key");
    let (status, refusal) = signed_order(&firms, &shop).await;
    assert!(status == 400 && refusal.to_string().contains("needs revision 2"), "{refusal}");

    firms.at("p1", "group upgrade trade");
    let (status, sent) = signed_order(&firms, &shop).await;
    assert_eq!(status, 200, "{sent}");
    firms.at("p1", &order_if(r#""expected":"10""#));
    buyer.batch(&order, None).await.expect("the group obeys the check");
    firms.net.stop().await;
}

#[tokio::test]
#[ignore = "slow"]
async fn a_private_group_compares_what_its_producers_cannot_read() {
    let mut firms = Consortium::create(1, "--consensus bft --private").await;
    firms.at("p1", "kv put prices bolts 10");
    firms.at("p1", &order_if(r#""expected":"10""#));
    let refusal = firms.refused("p1", &order_if(r#""expected":"11""#));
    assert!(refusal.contains("operation 0"), "{refusal}");
    firms.net.stop().await;
}

#[tokio::test]
async fn no_block_gets_a_clear_check_of_a_detached_map() {
    let mut firms = Consortium::found(1, 1).await;
    let rules = firms.net.file("rules.toml");
    std::fs::write(&rules, "[map.prices]\ndetached = true\n").expect("a file");
    firms.at("p1", &format!("kv rules apply {rules}"));
    let refusal = firms.refused("p1", &order_if(r#""expected":"10""#));
    assert!(refusal.contains("takes only detached values"), "{refusal}");
    firms.at("p1", &order_if(r#""absent":true"#));
    firms.net.stop().await;
}
