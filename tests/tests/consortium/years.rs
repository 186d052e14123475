//! What a consortium meets over the years: real names, deleted keys and many applications.

use quorate_client::group::{Group, Options, Signer};
use quorate_tests::prelude::*;

use super::firms::{Consortium, PATIENT, field};

const FOUNDER: &str = "Müller GmbH";
const PARTNER: &str = "O'Brien (UK) Ltd";

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn firms_keep_their_real_names_and_their_room() {
    let mut firms = Consortium::create(2, &format!("--consortium --as '{FOUNDER}'")).await;
    let mut invite = firms.command("p1", "group invite trade --role partner --output json --name");
    let invited = json_of(&invite.arg(PARTNER).output().expect("the program starts"));
    let joined = firms.at("p2", &format!("group join {} {PATIENT}", field(&invited, "invitation")));
    assert_eq!(joined["name"], PARTNER);
    firms.partners.push("p2".to_owned());
    assert!(
        firms
            .refused("p1", "group invite trade --role reader --name 'Muller GmbH'")
            .contains("looks the same")
    );
    let decomposed = firms.read("p1", "group invite trade --role reader --name Mu\u{308}nch");
    assert!(
        decomposed.contains("U+0308: write the accent and its letter as one character"),
        "{decomposed}"
    );

    deleted_keys_leave_the_quota(&firms).await;
    a_table_has_the_first_applications_and_a_command_all(&firms).await;
    firms.net.stop().await;
}

/// A renewal has such a list if an election has ended since the owners wrote it.
#[tokio::test]
#[ignore = "slow"]
async fn a_change_that_fills_all_seats_drops_no_partner() {
    let firms = Consortium::found(5, 5).await;
    let members = || firms.at("p1", "committee show trade")["members"].as_array().cloned();
    let mut roster = members().expect("a list");
    roster.sort_by_key(|it| !it["place"].is_null());
    let listed = roster[..4].iter().map(|it| format!(" --producer {}", field(it, "member")));
    firms.agree(&format!("consensus change trade{}", String::from_iter(listed)));
    let is_seated = |it: &Value| it["member"] == roster[0]["member"] && !it["place"].is_null();
    let after = async || members().unwrap_or_default();
    assert_eq!(wait_for("the change", after, |all| all.iter().any(is_seated)).await.len(), 5);
}

async fn deleted_keys_leave_the_quota(firms: &Consortium) {
    let proposed = firms.agree("group quota trade 4KB --member 'OBrien UK Ltd'");
    let shown =
        firms.read("p1", &format!("proposal show trade {}", field(&proposed, "proposal_id")));
    assert!(shown.contains(&format!("the quota of \"{PARTNER}\"")), "{shown}");
    firms.level(&[]).await;
    for job in 0..6 {
        firms.at("p2", &format!("kv put jobs {job:0>900} todo"));
        firms.at("p2", &format!("kv delete jobs {job:0>900}"));
    }
    let own = &firms.at("p2", "group members trade")["members"][1];
    assert_eq!(
        (&own["deleted"], &own["deleted_allowance"]),
        (&json!(6 * (64 + 4 + 900 + 49)), &json!(64 << 10))
    );
    assert!(
        firms.read("p2", "group members trade").contains("6 KiB of 64 KiB in permanent records")
    );
    let refusal = firms.read("p2", &format!("kv put jobs large {}", "x".repeat(5_000)));
    assert!(
        refusal.contains("not counting its permanent records") && refusal.contains("delete values"),
        "{refusal}"
    );
}

async fn a_table_has_the_first_applications_and_a_command_all(firms: &Consortium) {
    let anchor = firms.at("p1", "group anchor trade");
    let mut own = Group::open(firms.net.api("p1"), field(&anchor, "anchor"), Options::default())
        .expect("an anchor");
    let mut last = String::new();
    for number in 1..=21 {
        let signer = Signer::generate();
        own.register(&signer, format!("Büro {number}").parse().expect("a name"))
            .await
            .expect("an application");
        last = signer.key();
    }
    assert_eq!(own.name_of(&last).await.expect("proofs"), Some(format!("{FOUNDER}/Büro 21")));
    firms.at("p1", "group application remove trade 'Muller GmbH/Buro 21'");
    let table = firms.read("p1", "group members trade");
    assert_eq!(table.matches("/Büro").count(), 20, "{table}");
    let advised = table.split('`').nth(1).expect("a command").replace('"', "'");
    let all = firms.at("p1", advised.trim_start_matches("quorate "));
    let all = all["applications"].as_array().expect("a list");
    assert_eq!((all.len(), all.iter().filter(|one| !one["removed"].is_null()).count()), (21, 1));
}
