//! Groups of the older block formats become groups of format 5.

use quorate_cli::cluster::{Poster, same_blocks};
use quorate_client::calls::quorum::ChangeOptions;

use super::*;

async fn upgrade_from(net: &Net, format: u8) {
    let protocol = if format < 3 { "poa" } else { "bft" };
    let mut group =
        Group::create_in(Some(format), protocol, net.node("p1"), "old").await.expect("a group");
    group.join(net.node("p2")).await.expect("it joins");
    group.announce(&["p2"]).await.expect("announced");
    let keep = ChangeOptions { block_format: Some(format), ..ChangeOptions::default() };
    group.change_on(&group.committee(&["p1", "p2"]), &keep).await.expect("both produce");
    let (id, owner, partner) = (&group.id, net.api("p1"), net.api("p2"));
    let file = |name: &str| net.file(&format!("{name}-{format}.json"));
    let [receipt, block, value] = ["receipt", "block", "value"].map(file);
    let at_partner = |line: String| net.try_at("p2", &words(&line)).succeeded();
    let holds = |line: String| told(&words(&line));

    let written = json_of(&at_partner(format!("kv put orders 1001 paid --group {id}")));
    let (trx, height) = (text(&written, "transaction_id"), &written["block"]);
    let warned = at_partner(format!("trx get {id} {trx} --receipt {receipt}")).errors();
    assert!(warned.contains("the group's key") && warned.contains("group upgrade"), "{warned}");
    at_partner(format!("block get {id} {height} --bundle {block}"));
    assert_eq!(proof(&partner, id, "").await.1["code"], "old_format");
    let (before, seed) = (anchor_at(&partner, id), shown(&partner, &format!("group seed {id}")));

    let refused = json_of(&net.try_at("p2", &["group", "upgrade", id]));
    assert_eq!(refused["reason"], "not_owner", "{refused}");
    let load = Poster::start(vec![owner.clone(), partner.clone()], id, Duration::from_millis(50));
    wait("posts", || async { done_if(load.count() >= 4, load.count()) }).await;
    // The posts go on while the command runs.
    let line = format!("group upgrade {id} --api {}", owner.url());
    let upgraded = tokio::task::spawn_blocking(move || told(&words(&line))).await.expect("it ends");
    assert_eq!((&upgraded["block_format"], &upgraded["changed"]), (&json!(5), &json!(true)));
    let count = load.count();
    wait("later posts", || async { done_if(load.count() >= count + 4, load.count()) }).await;
    let posted = load.finish().await.expect("the load ends");
    assert_eq!(posted.refused, 0, "{}", posted.trouble);
    everywhere(&group, &posted.trxs).await;
    same_blocks(&group, group.level().await.expect("one head")).await.expect("one history");

    // The files from before hold with the seed from before.
    holds(format!(
        "verify receipt {receipt} --seed {} --map orders --key 1001 --value paid",
        seed.trim_end()
    ));
    holds(format!("verify block {block} --seed {}", seed.trim_end()));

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
    assert_eq!(holds(format!("verify value {value} {trust}"))["signatures"], 2);
}

#[tokio::test]
#[ignore = "slow"]
async fn groups_of_all_older_formats_upgrade_under_load_and_keep_their_proofs() {
    let mut net = peers(2).await;
    futures::future::join_all((1..=4).map(|format| upgrade_from(&net, format))).await;
    net.stop().await;
}
