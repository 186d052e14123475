//! Who is no member reads nothing: neither a removed one, nor a holder of the seed, nor a peer without it.

use quorate_crypto::cipher::SymmetricKey;
use quorate_ledger::chain::seed::Seed;
use quorate_ledger::chain::trx::decrypt_payload;
use quorate_tests::prelude::*;

use super::firms::{Consortium, field};
use crate::strangers::contains;

/// A value of a `public:` map, which states and journals have in clear.
const BID: &str = "48250-for-the-north";

/// Whether a file below a directory has this text.
fn stores(dir: &Path, text: &str) -> bool {
    let mut paths =
        std::fs::read_dir(dir).expect("a directory").map(|entry| entry.expect("an entry").path());
    paths.any(|path| {
        if path.is_dir() {
            stores(&path, text)
        } else {
            contains(&std::fs::read(path).unwrap_or_default(), text.as_bytes())
        }
    })
}

/// The generations of the group's key that a node has.
async fn keys_at(firms: &Consortium, node: &str) -> Vec<SymmetricKey> {
    let ring = firms.net.api(node).own(&firms.id, "keys").await.expect("the keys");
    let key = |one| {
        SymmetricKey::from_slice(&hex::decode(field(one, "key")).expect("digits")).expect("a key")
    };
    ring["keys"].as_array().expect("a list").iter().map(key).collect()
}

/// Waits until the members have told a node that they do not serve it.
async fn turned_away(firms: &Consortium, node: &str) -> Value {
    let is_refused = |status: &Value| status["admission"]["failed"] == true;
    status_when(&firms.net.api(node), &firms.id, "the refusal", is_refused).await
}

#[tokio::test]
async fn only_members_get_and_decrypt_what_is_written() {
    let mut firms = Consortium::found(2, 5).await;
    firms.admit("p3", "reader").await;
    firms.at("p1", "kv put plans first shared");
    firms.level(&["p3"]).await;
    assert_eq!(firms.at("p3", "kv get plans first")["value"], "shared");
    firms.refused("p3", "kv put plans first mine");

    // A removed partner, which has ordered blocks until now, and a removed reader.
    let token =
        firms.at("p1", "token create --name bob --role read --for-group trade --member 'Bob Ltd'");
    let read_by_token = async |firms: &Consortium| {
        let url = format!("{}/api/v1/group/{}/app/kv/plans/first", firms.net.url("p1"), firms.id);
        let request = reqwest::Client::new().get(url).header("forwarded", "for=test");
        request
            .bearer_auth(field(&token, "token"))
            .send()
            .await
            .expect("an answer")
            .status()
            .as_u16()
    };
    assert_eq!(read_by_token(&firms).await, 200);
    firms.agree("group remove trade 'Carol SA'");
    firms.agree("group remove trade 'Bob Ltd'");
    firms.partners.pop();
    firms.ordered_by("p1", &["p1"]).await;
    let written = firms.at("p1", &format!("kv put public:bids north {BID}"));
    firms.at("p1", "kv put plans second confidential");
    assert!(matches!(read_by_token(&firms).await, 401 | 403));

    // A holder of the seed, and a peer that has made one from the public genesis block. Both ask for the state.
    let seed = Seed::parse(field(&firms.at("p1", "group seed trade"), "seed")).expect("a seed");
    let mut made_up = Seed { owner_sign: None, anchor: None, urls: Vec::new(), ..seed.clone() };
    made_up.group.cipher_key = SymmetricKey([0; 32]);
    for (node, seed) in [("p4", seed), ("p5", made_up)] {
        let seed = seed.to_url().expect("a URL");
        firms.net.api(node).join_group(&seed, true).await.expect("the node asks the members");
    }

    let trx = firms.net.api("p1").trx(&firms.id, field(&written, "transaction_id")).await;
    let sealed = trx.expect("an answer").expect("the trx").trx.data;
    let opens =
        |keys: Vec<SymmetricKey>| keys.iter().any(|key| decrypt_payload(key, &sealed).is_ok());
    assert!(opens(keys_at(&firms, "p1").await));
    for node in ["p2", "p3", "p4", "p5"] {
        // After a restart a node asks its peers for all that it has missed.
        firms.net.restart(node).await;
        let status = turned_away(&firms, node).await;
        assert!(status["head"].as_u64() < written["block"].as_u64(), "{node}: {status}");
        for line in ["kv get public:bids north", "kv get plans second"] {
            firms.refused(node, line);
        }
        assert!(!stores(firms.net.node(node).dir(), BID), "{node}");
    }
    // Even a member that passed the blocks on would not help them.
    for node in ["p2", "p3"] {
        assert!(!opens(keys_at(&firms, node).await), "{node}");
    }
    assert!(firms.read("p3", "group status trade").contains("removed"));
    firms.net.stop().await;
}
