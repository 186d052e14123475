//! Applications that sign with their own keys, and a node that has the group's key but not theirs.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use quorate_client::group::{Error, Options, Signer, Write};
use quorate_crypto::hash::Hasher;
use quorate_crypto::member::MemberKey;
use quorate_ledger::chain::seed::Seed;
use quorate_ledger::chain::trx;
use quorate_ledger::encoding::ids::TrxId;
use quorate_ledger::encoding::proto::{Trx, TrxType};
use quorate_tests::prelude::*;

use super::{MAP, World};

async fn send(api: &Api, trx: &Trx) -> Result<Value, ApiError> {
    let body = json!({
        "type": "MAP_WRITE", "trx_id": trx.trx_id, "data": STANDARD.encode(&trx.data),
        "timestamp": trx.time_stamp.to_string(), "version": trx.version,
        "sender_pubkey": trx.sender_pubkey, "sender_sign": STANDARD.encode(&trx.sender_sign),
    });
    api.post(&format!("/api/v1/node/{}/trx", trx.group_id), &body).await
}

#[tokio::test]
async fn in_a_private_group_the_application_or_the_node_encrypts_to_the_readers() {
    let mut world = World::new("bft").await;
    let api = world.cluster.api("p1");
    let create = words("group create --name bids --consensus bft --private");
    let seed = world.cluster.at("p1", &create)["seed"].as_str().expect("a seed").to_owned();
    let id = Seed::parse_verified(&seed).expect("a seed").group.id;
    for (key, signer) in [("own", Some(Signer::generate())), ("node", None)] {
        let mut group = world.open(&seed, Options { signer: signer.clone(), ..Options::default() });
        let bid = [Write::put("bids", key, "48250").expecting(None)];
        let written = group.batch(&bid, None).await.expect("a write");
        let posted = group.post(&json!({ "by": key }), None).await.expect("a post");
        assert_eq!(written.sender, posted.sender);
        assert!(signer.is_none_or(|signer| posted.sender == Some(signer.key())));
        assert_eq!(shown(&api, &format!("kv get bids {key} --group {id}")).trim(), "48250");
        assert!(matches!(group.batch(&bid, None).await, Err(Error::Failed(_))));
        let raise = [Write::put("bids", key, "50000").expecting(Some(b"48250"))];
        assert!(matches!(group.batch(&raise, None).await, Err(Error::Unverifiable(_))));
    }
    world.cluster.stop().await;
}

#[tokio::test]
async fn the_history_names_the_application_and_a_node_cannot_write_in_its_name() {
    let mut world = World::new("bft").await;
    let (api, (id, seed)) = (world.cluster.api("p1"), world.groups[0].clone());
    let file = world.cluster.file("shop.key");
    Signer::generate().save(&file).expect("a new file");
    assert!(Signer::generate().save(&file).is_err());
    let signer = Signer::load(&file).expect("a key");
    assert!(!format!("{signer:?}").contains(&signer.secret()));
    let mut shop =
        world.open(&seed, Options { signer: Some(signer.clone()), ..Options::default() });
    let pay = [Write::put(MAP, "1001", "paid")];
    let written = shop.batch(&pay, None).await.expect("a write");
    let posted = shop.post(&json!({ "paid": 1001 }), None).await.expect("a post");
    assert_eq!([written.sender, posted.sender], [Some(signer.key()), Some(signer.key())]);
    let history: Value =
        api.get(&format!("/api/v1/group/{id}/app/history/{MAP}/1001")).await.expect("a history");
    assert_eq!(history["changes"][0]["sender"], signer.key());

    // The node takes the encrypted request of the application, and sends it again under the id of its next one.
    let group = Seed::parse_verified(&seed).expect("a seed").group;
    let own: Trx = api
        .receipt(&id, &written.transaction_id)
        .await
        .expect("a receipt")
        .encoded
        .decode("encoded")
        .expect("a receipt")
        .trx;
    let application: quorate_crypto::member::MemberPublicKey = signer.key().parse().expect("a key");
    let hasher = Hasher::new("quorate.idempotency.v1").field(group.cipher_key.as_bytes());
    let digest = hasher.field(b"next").field(application.as_bytes()).finish();
    let next = TrxId::from_random(std::array::from_fn(|place| digest.0[place]));
    let node = MemberKey::from_bytes(&[7; 32]).expect("a key");
    let copy =
        trx::build(&node, group.id, TrxType::MapWrite, own.data.clone(), next, own.time_stamp, 0);
    let mut named = Trx { sender_pubkey: signer.key(), ..copy.clone() };
    named.sender_sign = node.sign(&named.digest()).0.to_vec();
    for forged in [named, Trx { trx_id: next.to_string(), ..own }] {
        assert_eq!(send(&api, &forged).await.expect_err("no signature").status(), Some(400));
    }
    send(&api, &copy).await.expect("a trx in the node's own name");
    shown(&api, &format!("trx get {id} {next} --wait"));
    let error = shop.batch(&pay, Some("next")).await.expect_err("the receipt has another sender");
    assert!(matches!(error, Error::False(why) if why.contains("not signed by")), "{error}");
    world.cluster.stop().await;
}
