//! A map with the 300 checks of a standard, before and after the upgrade to revision 3.

use std::fmt::Write as _;

use quorate_ledger::encoding::revision::Revision;
use quorate_tests::prelude::*;

use super::firms::{Consortium, PATIENT};

const CHECKS: usize = 300;

fn message(number: usize) -> String {
    format!("An invoice shall have the business term number {number} of the standard.")
}

fn write_rules(firms: &Consortium) {
    let mut file = String::new();
    for number in 0..CHECKS {
        let rule = format!("old != null || has(new.f{number}) && type(new.f{number}) == string");
        let message = message(number);
        writeln!(file, "[map.invoices.check.BR-{number}]\nmessage = {message:?}\nrule = {rule:?}")
            .expect("a string grows");
    }
    std::fs::write(firms.net.dir().join("rules.toml"), file).expect("room for a file");
}

fn invoice(fields: usize) -> String {
    let fields = Vec::from_iter((0..fields).map(|number| format!(r#""f{number}":"x""#)));
    format!("{{{}}}", fields.join(","))
}

fn assert_asks_for_upgrade(firms: &Consortium) {
    let long = format!("true{}", "&&true".repeat(700));
    for line in ["kv rules apply rules.toml", &format!("kv rules set invoices {long}")] {
        let why = firms.refused("p1", line);
        assert!(why.contains("4096") && why.contains("`quorate group upgrade`"), "{why:.500}");
    }
}

#[tokio::test]
async fn the_last_of_300_checks_refuses_a_write_after_the_upgrade() {
    let mut firms = Consortium::at_revision(2, 2).await;
    firms.admit("p2", "partner").await;
    write_rules(&firms);
    assert_asks_for_upgrade(&firms);

    firms.agree(&format!("group upgrade trade {PATIENT}"));
    for node in ["p1", "p2"] {
        let api = firms.net.api(node);
        status_when(&api, &firms.id, "the upgrade", |status| {
            status["revision"] == Revision::NEWEST.0
        })
        .await;
    }
    firms.agree("kv rules apply rules.toml");
    firms.level(&[]).await;

    // The checks read `old`, so a block refuses the write, and the node finds the check afterwards.
    let why = firms.refused("p2", &format!("kv put invoices 1 {}", invoice(CHECKS - 1)));
    assert!(why.contains(&message(CHECKS - 1)), "{why}");
    firms.at("p2", &format!("kv put invoices 1 {}", invoice(CHECKS)));
    let listed = firms.at("p2", "kv rules list");
    assert_eq!(listed["rules"][0]["checks"].as_array().map(Vec::len), Some(CHECKS));
    firms.net.stop().await;
}
