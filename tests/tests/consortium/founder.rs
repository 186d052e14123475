//! The founder is one partner among the others.

use quorate_tests::prelude::*;

use super::firms::{Consortium, PATIENT, field};

#[tokio::test]
async fn the_founder_alone_changes_nothing_and_the_others_go_on_without_it() {
    let mut firms = Consortium::found(3, 3).await;
    firms.partners.rotate_left(1);
    firms.agree("kv writers set tracking --member 'Bob Ltd'");
    firms.at("p2", "kv put tracking 1001 delivered");
    firms.level(&[]).await;

    let standing = || {
        let [owners, members, rules] =
            ["group owners show trade", "group members trade", "kv writers list"]
                .map(|line| firms.at("p2", line));
        json!([
            owners,
            members,
            rules["rules"],
            firms.at("p2", "consensus show trade")["producers"]
        ])
    };
    let before = standing();
    let attempts = [
        "kv writers remove tracking",
        "kv writers set tracking --everyone",
        "consensus change trade --producer 'Alice GmbH'",
        "group owners set trade --owner 'Alice GmbH'",
        "group owners set trade --threshold 1",
        "group remove trade 'Bob Ltd'",
        "group role trade 'Bob Ltd' reader",
        "group quota trade 1B --member 'Bob Ltd'",
        "group invite trade --name 'Straw Man' --role partner",
    ];
    let proposed = attempts.map(|line| firms.at("p1", &format!("{line} {PATIENT}")));
    for (line, proposed) in attempts.iter().zip(&proposed) {
        assert_eq!(
            (&proposed["status"], &proposed["proposal"]["stored"]),
            (&json!("open"), &json!(true)),
            "{line}"
        );
        // Its own vote does not count twice.
        firms.refused("p1", &format!("proposal approve trade {}", field(proposed, "proposal_id")));
    }
    firms.refused("p1", "kv put tracking 1001 lost");
    firms.level(&[]).await;
    assert_eq!(standing(), before);

    // The others put the founder out. What it has proposed ends with that, even if one of them approves it later.
    firms.agree("group remove trade 'Alice GmbH'");
    firms.partners.pop();
    for node in ["p2", "p3"] {
        firms.ordered_by(node, &["p2", "p3"]).await;
    }
    firms.refused("p3", &format!("proposal approve trade {}", field(&proposed[0], "proposal_id")));
    for line in attempts {
        // The founder's node may lack the block of the removal, and take the request.
        firms.refused("p1", &format!("{line} --wait --timeout 0"));
    }
    firms.agree("kv writers set invoices --member 'Carol SA'");
    firms.level(&[]).await;
    assert_eq!(firms.at("p3", "proposal list trade")["proposals"], json!([]));
    assert_eq!(firms.at("p3", "kv get tracking 1001")["value"], "delivered");
    firms.refused("p3", "kv put tracking 1001 lost");
    let owners = firms.read("p3", "group owners show trade");
    assert!(owners.contains("2 of 2") && !owners.contains("Alice"), "{owners}");

    let left = firms.read("p3", "group leave trade");
    assert!(
        left.contains("one of 2 owners")
            && left.contains("group remove")
            && left.contains("\"Carol SA\""),
        "{left}"
    );
    firms.net.stop().await;
}
