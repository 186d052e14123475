//! A rule that checks the form of an id and rounds an amount, before and after the upgrade to revision 3.

use quorate_ledger::encoding::revision::Revision;
use quorate_tests::prelude::*;

use super::firms::{Consortium, PATIENT};

const RULES: &str = r#"
[map.invoices.check.container]
rule = "key.matches('^[A-Z]{4}[0-9]{7}$')"
message = "A container number has four letters and seven digits."

[map.invoices.check.tax]
rule = "new.tax == math.round(new.net * 0.19 * 100) / 100"
message = "The tax is 19 percent, rounded to cents."
"#;

#[tokio::test]
async fn patterns_and_rounding_work_after_the_upgrade() {
    let mut firms = Consortium::at_revision(2, 2).await;
    firms.admit("p2", "partner").await;
    std::fs::write(firms.net.dir().join("rules.toml"), RULES).expect("room for a file");
    let why = firms.refused("p1", "kv rules apply rules.toml");
    assert!(why.contains("`matches` needs revision 3"), "{why}");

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

    let put = |key: &str, tax: &str| format!(r#"kv put invoices {key} {{"net":2.50,"tax":{tax}}}"#);
    for (line, words) in
        [(put("ABCU123456", "0.48"), "seven digits"), (put("ABCU1234567", "0.47"), "to cents")]
    {
        let why = firms.refused("p2", &line);
        assert!(why.contains(words), "{why}");
    }
    firms.at("p2", &put("ABCU1234567", "0.48"));
    firms.net.stop().await;
}
