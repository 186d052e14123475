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
    let mut world = World::new("bft").await;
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
    assert!(early.receipt.is_none() && early.to_string().contains("has no receipt"), "{early}");
    assert_eq!(early.refusal.key, b"bolts");

    let (map, key, value) = ("stock".into(), "bolts".into(), Some("-5".into()));
    let write =
        TestedWrite { map, key, value, add: None, sender: None, expression: None, prefix: None };
    assert!(!own.test_rules(&write).await.expect("an answer").accepted);
    assert_eq!(own.check_rule(&rules[1], None).await.expect("a page").refused[0].key, "nuts");

    let made_up = ValueRule { map: "audit".into(), ..rules[1].clone() };
    for listed in [json!([rules[0]]), json!([rules[0], rules[0]]), json!([rules[0], made_up])] {
        world
            .tell(Lie::Answer("/rules", json!({ "rules": listed, "exact": true, "strict": true })));
        assert!(matches!(own.rules().await, Err(Error::False(_))), "{listed}");
    }
    world.tell(Lie::Request("new >= 1".into(), "new >= 2".into()));
    assert!(matches!(own.set_rule("other", "", "new >= 1").await, Err(Error::False(_))));
    world.tell(Lie::None);
    own.remove_rule("stock", "").await.expect("a removal");
    own.put("stock", "bolts", "-5").await.expect("no rule");
    world.cluster.stop().await;
}

const STOCK: &str = r#"// check "sign": No "debts" in €.
(
new >= 0
) &&
// check "rises": The stock only rises.
(
old == null || new > old
) &&
// check "step": Add at most 10.
(
old == null || new <= old + 10
)"#;

fn failed_check<T: std::fmt::Debug>(outcome: Result<T, Error>) -> String {
    let error = outcome.expect_err("a check refuses it");
    let check = error.check().unwrap_or_else(|| panic!("{error}"));
    assert!(error.to_string().starts_with(&check.message), "{error}");
    check.name.clone()
}

#[tokio::test]
async fn a_refusal_keeps_its_check_on_every_way_and_after_later_writes() {
    let mut world = World::new("bft").await;
    let api = world.cluster.api("p1");
    let created = api.create_consortium("trade", "test", "Alice").await.expect("a group").answer;
    let anchor = created.anchor.expect("an anchor");
    let (signer, mut own) = (Signer::generate(), world.open(&anchor, Options::default()));
    own.register(&signer, "shop".parse().expect("a name")).await.expect("an application");
    let mut shop = world.open(&anchor, Options { signer: Some(signer), ..Options::default() });
    own.set_rule("stock", "", STOCK).await.expect("a rule");

    for (group, key) in [(&mut own, "bolts"), (&mut shop, "nuts")] {
        let put = |value: &str| vec![Write::put("stock", key, value)];
        assert_eq!(failed_check(group.batch(&put("-1"), None).await), "sign");
        group.batch(&put("1"), None).await.expect("a first value");
        assert_eq!(failed_check(group.batch(&put("15"), Some(key)).await), "step");
        // After the first of these writes the rule would accept 15, and after the second another check would fail.
        for later in ["10", "20"] {
            group.batch(&put(later), None).await.expect("a small step");
            assert_eq!(failed_check(group.batch(&put("15"), Some(key)).await), "step");
        }
        let outcomes = group.write_all(&[put("2"), put("99")], None).await;
        assert_eq!(Vec::from_iter(outcomes.into_iter().map(failed_check)), ["rises", "step"]);
    }

    let (map, key, value) = ("prices".into(), "bolts".into(), Some("5".into()));
    let sender = Some("Alice/shop".into());
    let write = TestedWrite { map, key, value, add: None, sender, expression: None, prefix: None };
    for (writer, admits) in [("Alice", false), ("Alice/*", true)] {
        world
            .cluster
            .at("p1", &["kv", "writers", "set", "prices", "--member", writer, "--group", "trade"]);
        assert_eq!(own.test_rules(&write).await.expect("an answer").accepted, admits);
        let refusal = shop.put("prices", "bolts", "5").await.err();
        assert_eq!(refusal.map(|error| error.is_not_a_writer()), (!admits).then_some(true));
    }
    world.cluster.stop().await;
}
