//! Partners that return to snapshots of their machines.

use super::firms::{Consortium, PATIENT, field};

#[tokio::test]
async fn two_partners_of_an_idle_group_return_to_snapshots_one_after_the_other() {
    let partners = ["p1", "p2", "p3", "p4"];
    let mut firms = Consortium::found(4, 4).await;
    for node in ["p1", "p2"] {
        firms.ordered_by(node, &partners).await;
        firms.net.take_copy(node).await;
        firms.is_well(node).await;
    }
    let anchor = firms.at("p3", "group anchor trade");
    firms.at("p3", &format!("kv put debts alice 1000 {PATIENT}"));
    firms.level(&[]).await;

    for node in ["p1", "p2"] {
        firms.net.set_back(node).await;
        firms.net.restart(node).await;
        firms.is_well(node).await;
    }

    // The next block needs the votes of both.
    firms.net.kill("p4");
    firms.at("p3", &format!("kv put debts alice 900 {PATIENT}"));
    let anchor = field(&anchor, "anchor");
    firms.at("p3", &format!("kv get debts alice --prove proof.json --anchor {anchor}"));
    let proved = firms.at("p3", &format!("verify value proof.json --anchor {anchor}"));
    assert_eq!(proved["value"], "900");
}
