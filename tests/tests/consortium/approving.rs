//! What an approver is asked and told: the newcomer's key, and whose vote a proposal still lacks.

use quorate_crypto::member::MemberKey;
use quorate_tests::prelude::*;

use super::firms::{Consortium, PATIENT, field};
use crate::operations::Terminal;

fn new_key() -> MemberKey {
    MemberKey::generate(&mut rand::rng())
}

/// Runs a command of `p2` at a terminal, and types `key` when it asks. Returns whether the command succeeds.
fn types_key(firms: &Consortium, line: &str, key: &str) -> bool {
    let (mut terminal, end) = Terminal::open();
    let mut command = firms.command("p2", line);
    command.stdin(end()).stderr(end()).stdout(Stdio::null());
    let mut child = command.spawn().expect("the program starts");
    // Without this end of the terminal, reading fails when the program exits and has not asked.
    drop(command);
    terminal.answer("not the proposer", key);
    child.wait().expect("the program ends").success()
}

#[tokio::test]
async fn an_approver_is_asked_for_the_key_that_the_inviter_has_named() {
    let mut firms = Consortium::found(2, 2).await;
    firms.agree("group owners set trade --bound-invitations required");
    let invite = |name: &str| {
        let key = new_key().public().to_string();
        let line = format!("group invite trade --name {name} --role reader --key {key} {PATIENT}");
        (field(&firms.at("p1", &line), "proposal_id").to_owned(), key)
    };
    let approve = |id: &str| format!("proposal approve trade {id} {PATIENT}");
    let status = |id: &str| firms.at("p2", &format!("proposal show trade {id}"))["status"].clone();

    let (id, key) = invite("Carol");
    for wrong in ["", "no key", &new_key().public().to_string()] {
        assert!(!types_key(&firms, &approve(&id), wrong), "{wrong:?}");
    }
    assert_eq!(status(&id), "open");
    assert!(types_key(&firms, &approve(&id), &key));
    assert_eq!(status(&id), "done");

    // A script goes on. The command warns it, and so does the node's answer.
    let (id, _) = invite("Dave");
    let line = format!("{} --output json", approve(&id));
    let output = firms.command("p2", &line).output().expect("the program starts");
    assert!(output.errors().contains("the inviter has chosen"), "{output:?}");
    assert!(field(&json_of(&output), "warning").contains("the inviter has chosen"));
    assert_eq!(status(&id), "done");

    let replacement = firms.at("p1", &format!("group replace trade 'Bob Ltd' {PATIENT}"));
    let id = field(&replacement, "proposal_id");
    let key = new_key().public().to_string();
    assert!(types_key(&firms, &approve(id), &key));
    let said = firms.read("p1", &format!("{} --key {key}", approve(id)));
    assert!(said.contains("status: open until Bob Ltd accepts"), "{said}");
    assert_eq!(firms.at("p1", &format!("proposal show trade {id}"))["awaited"][0]["key"], key);
    firms.net.stop().await;
}

#[tokio::test]
async fn an_offline_owner_is_asked_for_the_key_and_named_while_its_vote_is_missing() {
    let mut firms = Consortium::found(2, 2).await;
    let notary = new_key();
    std::fs::write(firms.net.file("notary.key"), hex::encode(notary.to_bytes())).expect("written");
    let notary = notary.public().to_string();
    firms.agree(&format!("group owners set trade --add {notary}"));
    let sign = |proposed: &Value, file: &str| {
        let id = field(proposed, "proposal_id");
        firms.at("p1", &format!("proposal show trade {id} --out {file}"));
        format!("proposal sign {file} --key-file notary.key")
    };

    // Two of three owners reach the present threshold, but not the one that they propose.
    let raised = firms.at("p1", &format!("group owners set trade --threshold 3 {PATIENT}"));
    assert_eq!(raised["proposal"]["votes_needed"], 2);
    let open = &firms.approve("p2", &raised)["proposal"];
    assert_eq!(open["votes_needed"], 1);
    assert_eq!(open["awaited"], json!([{ "key": notary, "name": null }]));
    for line in ["proposal list trade", "group status trade"] {
        let said = firms.read("p2", line);
        assert!(said.contains(&format!("not voted: {notary}")), "{said}");
        assert!(!said.contains("status: approved"), "{said}");
    }
    firms.at("p2", &sign(&raised, "raise.json"));
    let done = firms.at("p1", &format!("proposal approve trade raise.json {PATIENT}"));
    assert_eq!(json!([done["status"], done["proposal"]["awaited"]]), json!(["done", []]));

    let key = new_key().public().to_string();
    let invited =
        firms.at("p1", &format!("group invite trade --name Carol --role reader --key {key}"));
    let line = sign(&invited, "asked.json");
    assert!(!types_key(&firms, &line, &notary));
    assert!(types_key(&firms, &line, &key));
    let said = firms.read("p2", &sign(&invited, "warned.json"));
    assert!(said.contains("the inviter has chosen") && said.contains("signed proposal"), "{said}");
    firms.net.stop().await;
}
