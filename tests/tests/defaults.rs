//! The group that a user gets who names no format.

use quorate_tests::prelude::*;

fn format_of(api: &Api, group: &str) -> Value {
    object(api, &format!("group anchor {group}"))["format"].clone()
}

#[tokio::test]
#[ignore = "slow"]
async fn the_obvious_command_makes_a_group_with_rules_and_proofs_for_strangers() {
    let mut net = peers(1).await;
    let api = net.api("p1");
    let told = shown(&api, "group create --name shop");
    assert!(told.contains("this is a poa group"), "{told}");

    shown(&api, "kv rules set stock new>=0 --wait --group shop");
    shown(&api, "kv add stock bolts 5 --group shop");
    let refused = net.try_at("p1", &words("kv add stock bolts -6 --group shop"));
    assert!(refused.printed().contains("rule") && !refused.status.success(), "{refused:?}");

    let (anchor, file) = (shown(&api, "group anchor shop"), net.file("bolts.json"));
    let anchor = anchor.trim();
    shown(&api, &format!("kv get stock bolts --prove {file} --anchor {anchor} --group shop"));
    let check = format!("verify value {file} --anchor {anchor} --map stock --key bolts --value 5");
    quorate(&words(&check)).succeeded();
    assert_eq!(format_of(&api, "shop"), 5);

    for protocol in ["poa", "bft"] {
        let made = api.create_group(protocol, "quorate_dev", protocol, false).await;
        let group = made.expect("a group").group_id;
        shown(&api, &format!("kv put notes a hello --group {group}"));
        assert_eq!(format_of(&api, &group), 5, "by HTTP");
    }
    net.stop().await;
}
