//! Conditions on keys that a transaction does not write, between members and in special groups.

use quorate_client::group::{self, Error, Options, Transaction, Write};
use tokio::sync::Barrier;

use super::firms::{Consortium, field};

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

#[tokio::test]
async fn of_two_racing_members_one_stays_on_duty() {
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
    firms.net.stop().await;
}

#[tokio::test]
async fn node_and_client_refuse_a_check_until_the_group_has_revision_2() {
    let mut firms = Consortium::create(1, "--consortium --as 'Alice GmbH' --revision 1").await;
    firms.at("p1", "kv put prices bolts 10");
    assert!(firms.refused("p1", &order_if(r#""expected":"10""#)).contains("needs revision 2"));
    let order = [Write::put("orders", "1", "5"), Write::check("prices", "nuts").expecting(None)];
    let mut buyer = client(&firms, "p1");
    assert!(matches!(buyer.batch(&order, None).await, Err(Error::Unverifiable(_))));
    firms.at("p1", "group upgrade trade");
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
