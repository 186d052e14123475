//! Anchors and the proofs of block format 5 on real nodes. In each test a party tries what it must not be able to do.

mod disclosure;
mod owner;
mod upgrade;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use prost::Message as _;
use quorate_cli::output::text;
use quorate_crypto::cipher::SymmetricKey;
use quorate_crypto::member::MemberKey;
use quorate_ledger::chain::key_check::MapPayload;
use quorate_ledger::chain::seed::Seed;
use quorate_ledger::chain::trx;
use quorate_ledger::encoding::ids::TrxId;
use quorate_ledger::encoding::proto::{MapWrite, TrxType};
use quorate_ledger::proofs::Trust;
use quorate_ledger::proofs::anchored::{Facts, ProofFile, ProvedClaim};
use quorate_tests::prelude::*;

/// A `bft` group of format 5 that the first of these nodes owns and orders.
async fn group_of(net: &Net, nodes: &[&str]) -> Group {
    let mut group = Group::create_of("bft", net.node(nodes[0]), "trade").await.expect("a group");
    for node in &nodes[1..] {
        group.join(net.node(node)).await.expect("a node joins");
    }
    group
}

fn anchor_at(api: &Api, group: &str) -> String {
    shown(api, &format!("group anchor {group}")).trim_end().to_owned()
}

/// The status and the body of an answer of `/proof`.
async fn proof(api: &Api, group: &str, query: &str) -> (u16, Value) {
    let (status, body) = get(api, &format!("/api/v1/group/{group}/proof?{query}")).await;
    (status, serde_json::from_str(&body).expect("every answer is JSON"))
}

fn trusting(anchor: &str) -> Trust {
    Trust::anchor(anchor.parse().expect("an anchor"))
}

#[track_caller]
fn checked(file: &Value, trust: &Trust) -> ProvedClaim {
    let parsed: ProofFile = serde_json::from_value(file.clone()).expect("a proof file");
    parsed.check(trust).unwrap_or_else(|error| panic!("{error}: {file}"))
}

/// The bytes of the proof in a file.
pub(crate) fn bytes_in(file: &Value) -> Vec<u8> {
    STANDARD.decode(text(file, "proof")).expect("base64")
}

pub(crate) fn contains(bytes: &[u8], part: &[u8]) -> bool {
    bytes.windows(part.len()).any(|window| window == part)
}

/// The request with which an application sends a write that it has encrypted and signed itself.
pub(crate) fn signed_write(
    sender: &MemberKey,
    group: (&str, &SymmetricKey),
    (map, key, value): (&str, &str, &str),
) -> Value {
    let write =
        MapWrite { map: map.into(), key: key.into(), value: value.into(), ..MapWrite::default() };
    signed_payload(sender, group, &MapPayload::from(vec![write]))
}

/// As [`signed_write`], for any writes and key checks.
pub(crate) fn signed_payload(
    sender: &MemberKey,
    group: (&str, &SymmetricKey),
    payload: &MapPayload,
) -> Value {
    signed_trx(sender, group, TrxType::MapWrite, &payload.encode_to_vec())
}

/// As [`signed_write`], for an encoded payload of any type.
pub(crate) fn signed_trx(
    sender: &MemberKey,
    (group, cipher): (&str, &SymmetricKey),
    kind: TrxType,
    payload: &[u8],
) -> Value {
    let data = trx::encrypt_payload(cipher, &mut rand::rng(), payload);
    let (group, now) = (group.parse().expect("an id"), quorate_node::clock::now_ns());
    let id = TrxId(uuid::Uuid::new_v4());
    let signed = trx::build(sender, group, kind, data, id, now, trx::expiry(now));
    json!({
        "type": kind.as_str_name(),
        "trx_id": signed.trx_id,
        "data": STANDARD.encode(signed.data),
        "timestamp": signed.time_stamp.to_string(),
        "expired": signed.expired.to_string(),
        "version": signed.version,
        "sender_pubkey": signed.sender_pubkey,
        "sender_sign": STANDARD.encode(signed.sender_sign),
    })
}

#[tokio::test]
async fn an_application_writes_under_its_own_key_and_no_other_can_use_its_name() {
    let mut net = peers(1).await;
    let (group, api) = (group_of(&net, &["p1"]).await, net.api("p1"));
    let (id, seed) = (&group.id, Seed::parse(&group.seed).expect("a seed"));
    let [shop, other] = [(); 2].map(|()| MemberKey::generate(&mut rand::rng()));
    let name = shop.public().to_string();
    shown(&api, &format!("kv writers set orders --member {name} --group {id}"));
    let send = async |body: &Value| {
        let request = reqwest::Client::new().post(format!("{}/api/v1/node/{id}/trx", api.url()));
        let token = seed.urls[0].jwt.as_deref().expect("a token");
        answer_to(request.header("forwarded", "for=test").bearer_auth(token).json(body)).await
    };
    let write =
        |sender| signed_write(sender, (id, &seed.group.cipher_key), ("orders", "7", "paid"));

    assert_eq!(send(&write(&other)).await.1["cause"], "not_a_writer");
    let mut in_its_name = write(&other);
    in_its_name["sender_pubkey"] = json!(name);
    assert_eq!(send(&in_its_name).await.0, 400);
    assert!(
        !net.try_at("p1", &words(&format!("kv put orders 7 lost --group {id}"))).status.success()
    );

    let signed = write(&shop);
    let (status, sent) = send(&signed).await;
    assert_eq!(status, 200, "{sent}");
    let trx = text(&sent, "trx_id");
    everywhere(&group, &[trx.to_owned()]).await;
    assert_eq!(send(&signed).await.1["cause"], "trx_id_taken");
    assert_eq!(shown(&api, &format!("kv get orders 7 --group {id}")), "paid");
    for line in ["kv history orders 7", "kv watch orders --from genesis --once"] {
        let printed = shown(&api, &format!("{line} --group {id} --output json"));
        assert!(printed.contains(&name) && printed.contains(trx), "{printed}");
    }
    let anchor = anchor_at(&api, id);
    let file = proof(&api, id, &format!("trx_id={trx}&anchor={anchor}")).await.1;
    let Facts::Item(item) = checked(&file, &trusting(&anchor)).facts else { panic!("{file}") };
    assert_eq!(item.trx.sender_pubkey, name);
    net.stop().await;
}

#[tokio::test]
async fn groups_of_every_kind_have_anchors_and_their_seeds_carry_them() {
    let mut net = peers(1).await;
    let first = net.old_group("p1", OldGroup::of_format(1), |_| {}).await;
    let fourth = net.old_group("p1", OldGroup::of_format(4), |_| {}).await;
    let service = net.service("anchored").await;
    let newest = net.group("poa", "anchored", &["p1"]).await;
    let api = net.api("p1");
    for (id, seed, format, kind) in [
        (first.id, first.seed, json!(1), 1),
        (fourth.id, fourth.seed, json!(4), 1),
        (service.id, service.seed, Value::Null, 2),
        (newest.id, newest.seed, json!(5), 3),
    ] {
        let found = object(&api, &format!("group anchor {id}"));
        assert_eq!((&found["format"], &found["producers"]), (&format, &json!(1)), "{found}");
        let anchor = Seed::parse(&seed).expect("a seed").anchor.expect("an anchor");
        assert_eq!(
            (anchor.kind as u8, anchor.group.to_string().into()),
            (kind, found["group_id"].clone())
        );
    }
    net.stop().await;
}

#[tokio::test]
async fn a_request_that_names_no_single_claim_is_refused() {
    let mut net = peers(1).await;
    let (group, api) = (group_of(&net, &["p1"]).await, net.api("p1"));
    let foreign = anchor_at(&api, &group_of(&net, &["p1"]).await.id);
    for (query, status, code) in [
        ("key=k", 400, "invalid_request"),
        ("map=m&key=k&key_hex=6b", 400, "invalid_request"),
        ("map=m&key=k&key=l", 400, "invalid_request"),
        ("map=m&key_hex=6", 400, "invalid_request"),
        ("map=m&block_id=1", 400, "invalid_request"),
        ("map=m&version=1.0", 400, "invalid_request"),
        ("map=m&key=k&version=1", 400, "invalid_request"),
        ("map=quorate.group", 400, "invalid_request"),
        ("anchor=", 400, "invalid_request"),
        ("ancor=qa1_", 400, "invalid_request"),
        ("links=0", 400, "invalid_request"),
        ("nonce=00", 400, "invalid_request"),
        ("block_id=0", 400, "invalid_request"),
        ("block_id=99", 400, "not_found"),
        ("map=m&key=k&version=1.0", 400, "not_found"),
        ("trx_id=7b9f3c1e-0000-4000-8000-000000000000", 400, "not_found"),
        (&format!("anchor={foreign}"), 409, "other_history"),
    ] {
        let (found, body) = proof(&api, &group.id, query).await;
        assert_eq!((found, text(&body, "code")), (status, code), "{query}: {body}");
    }
    net.stop().await;
}
