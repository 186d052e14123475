//! Groups of the older block formats become groups of format 5.

use quorate_cli::cluster::same_blocks;

use super::*;

async fn upgrade_from(net: &mut Net, format: u8) {
    let mut written = None;
    let group = net.old_group("p1", OldGroup::of_format(format), |ledger| {
        written = Some((ledger.put("orders", "1001", "paid"), ledger.head()));
    });
    let mut group = group.await;
    let (trx, height) = written.expect("a write");
    group.join(net.node("p2")).await.expect("it joins");
    // Any consensus change raises the format to 4, so only then can the group have a second producer.
    let producers = if format == 4 { 2 } else { 1 };
    if producers == 2 {
        group.produce(&["p1", "p2"]).await.expect("both produce");
    }
    group.level().await.expect("one head");
    let (id, owner, partner) = (&group.id, net.api("p1"), net.api("p2"));
    let file = |name: &str| net.file(&format!("{name}-{format}.json"));
    let [receipt, block, value] = ["receipt", "block", "value"].map(file);
    let at_partner = |line: String| net.try_at("p2", &words(&line)).succeeded();
    let holds = |line: String| told(&words(&line));
    assert_eq!(proof(&partner, id, "").await.1["code"], "old_format");
    let (before, seed) = (anchor_at(&partner, id), shown(&partner, &format!("group seed {id}")));

    let refused = json_of(&net.try_at("p2", &["group", "upgrade", id]));
    assert_eq!(refused["reason"], "not_owner", "{refused}");
    let upgraded = object(&owner, &format!("group upgrade {id}"));
    assert_eq!((&upgraded["block_format"], &upgraded["changed"]), (&json!(5), &json!(true)));
    group.level().await.expect("both have the upgrade");
    post_ordered(&group, &partner, &note("new")).await;
    same_blocks(&group, group.level().await.expect("one head")).await.expect("one history");

    // The present fixes the past, and no new file has the key.
    let anchor = anchor_at(&partner, id);
    let fetched = [
        format!("trx get {id} {trx} --receipt {receipt}"),
        format!("block get {id} {height} --bundle {block}"),
        format!("kv get orders 1001 --prove {value} --group {id}"),
    ];
    for line in fetched {
        assert!(!at_partner(format!("{line} --anchor {anchor}")).errors().contains("warning"));
    }
    holds(format!("verify receipt {receipt} --anchor {anchor}"));
    holds(format!("verify block {block} --anchor {anchor}"));
    holds(format!("verify value {value} --anchor {anchor} --map orders --key 1001 --value paid"));

    // An anchor from before leads across the upgrade. Only the seed opens the end of formats 1 and 2.
    at_partner(format!("kv get orders 1001 --prove {value} --group {id} --anchor {before}"));
    let trust = if format < 3 {
        format!("--seed {}", seed.trim_end())
    } else {
        format!("--anchor {before}")
    };
    assert_eq!(holds(format!("verify value {value} {trust}"))["signatures"], producers);
}

#[tokio::test]
#[ignore = "slow"]
async fn groups_of_all_older_formats_upgrade_and_then_prove_their_past() {
    let mut net = peers(2).await;
    for format in 1..=4 {
        upgrade_from(&mut net, format).await;
    }
    net.stop().await;
}
