//! The verifying client and the rules for values.

use quorate_client::answers::rules::ValueRule;
use quorate_client::calls::rules::TestedWrite;
use quorate_client::group::{BreachCause, Error, Options, RefusedByRule, Signer, Write};
use quorate_tests::prelude::*;

use super::{Lie, World};

fn refused(error: Error) -> RefusedByRule {
    let Error::RefusedByRule(refused) = error else { panic!("{error}") };
    *refused
}

#[tokio::test]
async fn rules_and_their_refusals_are_proved() {
    let mut world = World::of(peers(1).await, "bft", Some(5)).await;
    let api = world.cluster.api("p1");
    let created = api.create_consortium("trade", "test", "Alice").await.expect("a group").answer;
    let anchor = created.anchor.expect("an anchor");
    let (signer, mut own) = (Signer::generate(), world.open(&anchor, Options::default()));
    own.register(&signer, "shop".parse().expect("a name")).await.expect("an application");
    let mut shop = world.open(&anchor, Options { signer: Some(signer), ..Options::default() });
    own.put("stock", "nuts", "-1").await.expect("a write");
    let by_shop = r#"sender.name == "Alice/shop" && sender.member == "Alice""#;
    own.set_rule("orders", "eu/", by_shop).await.expect("a rule");
    own.set_rule("stock", "", "new >= 0").await.expect("a rule");
    let rules = own.rules().await.expect("proofs");
    assert_eq!(Vec::from_iter(rules.iter().map(|it| &it.expression[..])), [by_shop, "new >= 0"]);

    shop.put("orders", "eu/1", "ordered").await.expect("the rule names the application");
    let writes = [Write::put("stock", "bolts", "1"), Write::put("orders", b"eu/\xff", "ordered")];
    let RefusedByRule { refusal, receipt } =
        refused(own.batch(&writes, None).await.expect_err("a rule"));
    assert_eq!((&refusal.map[..], &refusal.key[..]), ("orders", &b"eu/\xff"[..]));
    assert_eq!(
        (refusal.rule.expect("a rule").prefix, refusal.cause),
        ("eu/".into(), BreachCause::False)
    );
    let (id, file) =
        (receipt.expect("a receipt").transaction_id, world.cluster.dir().join("receipt.json"));
    let path = format!("/api/v1/group/{}/proof?trx_id={id}", created.group_id);
    std::fs::write(&file, api.get::<Value>(&path).await.expect("a proof").to_string())
        .expect("a file");
    let file = file.to_str().expect("a path");
    let report = world.cluster.at("p1", &["verify", "receipt", file, "--anchor", &anchor]);
    assert_eq!(
        report["transaction"]["refusal"]["rule"],
        json!({ "map": "orders", "prefix": "eu/" })
    );

    let early = refused(own.put("stock", "bolts", "-5").await.expect_err("a rule"));
    assert!(early.receipt.is_none() && early.to_string().contains("the node's word"), "{early}");
    assert_eq!(early.refusal.key, b"bolts");

    let (map, key, value) = ("stock".into(), "bolts".into(), Some("-5".into()));
    let write =
        TestedWrite { map, key, value, add: None, sender: None, expression: None, prefix: None };
    assert!(!own.test_rules(&write).await.expect("an answer").accepted);
    assert_eq!(own.check_rule(&rules[1], None).await.expect("a page").refused[0].key, "nuts");

    let made_up = ValueRule { map: "audit".into(), ..rules[1].clone() };
    for listed in [json!([rules[0]]), json!([rules[0], rules[0]]), json!([rules[0], made_up])] {
        world.tell(Lie::Answer("/rules", json!({ "rules": listed })));
        assert!(matches!(own.rules().await, Err(Error::False(_))), "{listed}");
    }
    world.tell(Lie::Request("new >= 1".into(), "new >= 2".into()));
    assert!(matches!(own.set_rule("other", "", "new >= 1").await, Err(Error::False(_))));
    world.tell(Lie::None);
    own.remove_rule("stock", "").await.expect("a removal");
    own.put("stock", "bolts", "-5").await.expect("no rule");
    world.cluster.stop().await;
}
