//! Partners whose clocks are wrong, and answers that are fresh without a clock.

use std::os::unix::fs::FileExt as _;

use quorate_client::at::format_time;
use quorate_node::clock::now_ns;
use quorate_tests::prelude::*;

use super::firms::{Consortium, PATIENT, field};

const CREATE: &str = "--consortium --as 'Alice GmbH'";

/// Makes the clock of a running node so many seconds ahead.
pub(super) fn set_clock(firms: &Consortium, node: &str, ahead: i64) {
    let path = firms.net.dir().join(format!("{node}.clock"));
    let file = std::fs::OpenOptions::new().write(true).open(path).expect("the node has a clock");
    file.write_all_at(&ahead.to_ne_bytes(), 0).expect("written");
}

/// Waits until a node's findings about clocks are about these members.
async fn names(firms: &Consortium, node: &str, members: &[Option<String>]) {
    let api = firms.net.api(node);
    let named = async || {
        let findings =
            |status: quorate_client::answers::own::GroupStatus| status.health.findings.into_iter();
        let status = api.status(&firms.id).await;
        status.map(|it| {
            Vec::from_iter(
                findings(it.answer).filter(|it| it.code == "wrong_clock").map(|it| it.member),
            )
        })
    };
    wait_ok("the wrong clocks", named, |named| named == members).await;
}

#[tokio::test]
#[cfg_attr(not(target_os = "linux"), ignore = "requires Linux")]
async fn a_partner_whose_clock_is_wrong_is_named_and_passes_no_deadline() {
    let net = crate::clocks::start(&[("p1", 0), ("p2", 0), ("p3", 0)]).await;
    let mut firms = Consortium::create_on(net, CREATE);
    for node in ["p2", "p3"] {
        firms.admit(node, "partner").await;
    }
    firms.ordered_by("p1", &["p1", "p2", "p3"]).await;
    firms.at("p1", &format!("kv put bids lot 100 {PATIENT}"));
    let anchor = field(&firms.at("p1", "group anchor trade"), "anchor").to_owned();
    let then = format!("kv get bids lot --at {} --anchor {anchor}", format_time(now_ns()));
    let before = firms.at("p1", &then)["at"].clone();
    for (node, ahead) in [("p1", -3_600), ("p2", 3_600), ("p3", -3_600), ("p2", -3_600)] {
        set_clock(&firms, node, ahead);
        let key = firms.key(node).await;
        for at in ["p1", "p2", "p3"] {
            names(&firms, at, &[Some(key.clone())]).await;
        }
        firms.at(node, &format!("kv put bids lot 999 {PATIENT}"));
        set_clock(&firms, node, 0);
        names(&firms, "p1", &[]).await;
    }
    assert_eq!(firms.at("p1", &then)["at"], before);
    let read = firms.read("p1", &format!("kv get bids lot --anchor {anchor}"));
    assert!(read.contains("999") && !read.contains("ahead"), "{read}");
}

#[tokio::test]
#[ignore = "slow"]
async fn partners_whose_clocks_were_fast_remove_a_dead_one_at_the_true_time() {
    let net = crate::clocks::start(&[("p1", 0), ("p2", 0), ("p3", 0)]).await;
    let mut firms = Consortium::create_on(net, CREATE);
    for node in ["p2", "p3"] {
        firms.admit(node, "partner").await;
    }
    firms.ordered_by("p1", &["p1", "p2", "p3"]).await;
    for node in ["p2", "p3"] {
        set_clock(&firms, node, 365 * 86_400);
        firms.at(node, &format!("kv put bids lot 1 {PATIENT}"));
        set_clock(&firms, node, 0);
        names(&firms, "p1", &[]).await;
    }
    firms.net.stop_node("p1").await;
    firms.approve("p3", &firms.at("p2", "group remove trade 'Alice GmbH'"));
    firms.ordered_by("p2", &["p2", "p3"]).await;
    let anchor = firms.at("p2", "group anchor trade");
    firms.at("p2", &format!("kv put bids lot 2 {PATIENT}"));
    let read = firms.read("p2", &format!("kv get bids lot --anchor {}", field(&anchor, "anchor")));
    assert!(read.contains("verified") && !read.contains("ahead"), "{read}");
}

#[tokio::test]
#[cfg_attr(not(target_os = "linux"), ignore = "requires Linux")]
async fn after_a_fast_founder_a_newcomer_is_told_and_only_a_nonce_shows_freshness() {
    let net = crate::clocks::start(&[("p1", 365 * 86_400), ("p2", 0)]).await;
    let firms = Consortium::create_on(net, CREATE);
    set_clock(&firms, "p1", 0);
    let invited = firms.agree("group invite trade --name Bob --role partner");
    let joined = firms.at("p2", &format!("group join {} {PATIENT}", field(&invited, "invitation")));
    assert!(joined["warnings"].to_string().contains("quorate group create"), "{joined}");
    let anchor = format!("--anchor {}", field(&joined, "anchor"));
    let [old, new] = ["0", "1"].map(|digit| format!("{anchor} --nonce {}", digit.repeat(64)));
    firms.at("p2", &format!("kv put licences 7 valid {PATIENT}"));
    firms.at("p2", &format!("kv get licences 7 --prove old.json {old}"));
    firms.at("p2", &format!("kv put licences 7 revoked {PATIENT}"));
    firms.at("p2", &format!("kv get licences 7 --prove new.json {new}"));

    assert!(
        firms.read("p2", &format!("verify old.json {anchor}")).contains("ahead of this machine")
    );
    assert!(
        firms.refused("p2", &format!("verify old.json {anchor} --max-age 1")).contains("ahead")
    );
    assert!(firms.refused("p2", &format!("verify old.json {new}")).contains("nonce"));
    assert_eq!(firms.at("p2", &format!("verify new.json {new}"))["value"], "revoked");
    firms.at("p2", &format!("kv history licences 7 --prove history.json {new}"));
    firms.at("p2", &format!("verify history.json {new}"));
    assert!(firms.refused("p2", &format!("verify history.json {old}")).contains("nonce"));
    for (command, age) in [("get", 0), ("get", 60), ("history", 0)] {
        let read = firms.read("p2", &format!("kv {command} licences 7 {anchor} --max-age {age}"));
        assert!(read.contains("revoked") && !read.contains("ahead"), "{read}");
    }
}
