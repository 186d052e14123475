//! Paths of quorum that older clients and its tools use.

use axum::body::Body;
use axum::http::Request;
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use prost::Message as _;
use quorate_crypto::ethereum::Transaction;
use quorate_crypto::member::{MemberKey, recover_eth_address};
use quorate_ledger::chain::announce::{self, Announcement};
use quorate_ledger::chain::trx::{self, TrxType, encrypt_payload};
use quorate_ledger::encoding::ids::{GroupId, TrxId};
use quorate_ledger::encoding::proto::{ActionType, AnnounceType, Trx};
use quorate_node::clock::now_ns;
use quorate_node::node::NodeKind;
use serde_json::{Value, json};

use super::{TestNode, config, same_keys};

/// The parts of an RLP list whose parts are all short.
fn parts(list: &[u8]) -> Vec<&[u8]> {
    let mut rest = if list[0] < 0xf8 { &list[1..] } else { &list[2..] };
    let mut parts = Vec::new();
    while let Some(first) = rest.first() {
        let (start, length) = if *first < 0x80 { (0, 1) } else { (1, usize::from(*first) - 0x80) };
        parts.push(&rest[start..start + length]);
        rest = &rest[start + length..];
    }
    parts
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_ethereum_transaction_is_signed_for_callers_on_this_machine() {
    let host = TestNode::start(&[]).await;
    let (gid, _) = host.create().await;
    let to = "0x5aAeb6053F3E94C9b9A09f33669435E7Ef1BeAed";
    let good = json!({ "keyalias": gid, "nonce": 7, "to": to, "value": "1000000000000000000",
        "gas_limit": 21000, "gas_price": "0x4a817c800", "data": "0x0102", "chain_id": "56" });
    let path = "/api/v1/keystore/signtx";
    let signed = host.good_post(path, good.clone()).await;
    let text = signed["data"].as_str().expect("a text").strip_prefix("0x").expect("a prefix");
    let bytes = hex::decode(text).expect("hexadecimal digits");
    let parts = parts(&bytes);
    assert_eq!(parts.len(), 9);
    let transaction = Transaction {
        nonce: 7,
        gas_price: 20_000_000_000,
        gas_limit: 21_000,
        to: to.parse().expect("an address"),
        value: 1_000_000_000_000_000_000,
        data: vec![1, 2],
        chain_id: 56,
    };
    assert_eq!(parts[3], transaction.to.0);
    let v = parts[6].iter().fold(0, |sum, byte| sum * 256 + u32::from(*byte));
    let mut signature = [0; 65];
    signature[32 - parts[7].len()..32].copy_from_slice(parts[7]);
    signature[64 - parts[8].len()..64].copy_from_slice(parts[8]);
    signature[64] = u8::try_from(v - 35 - 2 * 56).expect("0 or 1");
    let sender = recover_eth_address(&transaction.signing_hash(), &signature);
    let groups = host.good("/api/v1/groups").await;
    assert_eq!(groups["groups"][0]["user_eth_addr"].as_str(), sender.as_deref());

    for (field, value, message) in [
        ("keyalias", json!(""), "both key alias and key name are empty"),
        ("keyalias", json!("default"), "no key has the name default"),
        ("to", json!(null), "to is a required field"),
        ("data", json!("0102"), "data must be 0x and hexadecimal digits"),
        ("chain_id", json!("0"), "chain_id must be from 1 to 2^64 - 1"),
        (
            "value",
            json!("010"),
            "value must be a whole number below 2^128, decimal or with 0x, not 010",
        ),
    ] {
        let mut wrong = good.clone();
        wrong[field] = value;
        host.refused(path, wrong, message).await;
    }

    let chain = json!({ "name": "all", "role": "chain", "expires_at": "2999-01-01T00:00:00Z" });
    let token = host.good_post("/app/api/v1/token", chain).await["token"].clone();
    let bearer = format!("Bearer {}", token.as_str().expect("a token"));
    let local = [("host", "127.0.0.1:8002")];
    let page = [("host", "127.0.0.1:8002"), ("origin", "https://app.example")];
    let own_page = [("host", "127.0.0.1:8002"), ("origin", "http://127.0.0.1:8002")];
    for (from, headers, token, status) in [
        ([127, 0, 0, 1], &local[..], false, 200),
        ([127, 0, 0, 1], &own_page[..], false, 200),
        ([127, 0, 0, 1], &page[..], false, 403),
        ([127, 0, 0, 1], &page[..], true, 200),
        ([192, 0, 2, 7], &local[..], true, 403),
    ] {
        let mut request = Request::post(path);
        for (name, value) in headers {
            request = request.header(*name, *value);
        }
        if token {
            request = request.header("authorization", &bearer);
        }
        let request = request.body(Body::from(good.to_string())).expect("a request");
        let (found, answer) = host.send(from, request).await;
        assert_eq!(found.as_u16(), status, "{from:?} {headers:?} {token}: {answer}");
    }
    host.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn sent_trxs_are_listed_until_they_are_acknowledged() {
    let owner = TestNode::start(&[]).await;
    let (gid, seed) = owner.create().await;
    let queue = format!("/api/v1/group/{gid}/pubqueue");
    let content = format!("/api/v1/group/{gid}/content");
    let posted = owner.good_post(&content, json!({ "data": { "n": 1 } })).await;
    let id = posted["trx_id"].clone();
    let arrived = |list: &Value| {
        list["Data"].as_array().is_some_and(|items| {
            items.iter().any(|item| item["Trx"]["TrxId"] == id && item["State"] == "SUCCESS")
        })
    };
    let list = owner.until(&queue, arrived).await;
    assert_eq!(list["GroupId"], gid.as_str());
    same_keys(&list["Data"][0], "GroupId State RetryCount UpdateAt Trx StorageType");
    let one = format!("{queue}?trx={}", id.as_str().expect("a text"));
    assert!(arrived(&owner.good(&one).await));
    let ack = json!({ "trx_ids": [id, uuid::Uuid::new_v4()] });
    assert_eq!(owner.good_post("/api/v1/trx/ack", ack.clone()).await, json!([id]));
    assert_eq!(owner.good_post("/api/v1/trx/ack", ack).await, json!([]));
    for path in [&queue, &one] {
        assert_eq!(owner.good(path).await["Data"], json!([]));
    }
    owner
        .refused("/api/v1/trx/ack", json!({ "trx_ids": [] }), "Trx id list can not be empty")
        .await;

    let user = TestNode::start(&owner.node.listen_addrs()).await;
    user.good_post("/api/v2/group/join", json!({ "seed": seed })).await;
    user.until(&format!("/api/v1/group/{gid}/status"), |status| status["head"] == 1).await;
    owner.stop().await;
    // The group has lost its only producer, so trxs wait.
    let posted = user.good_post(&content, json!({ "data": { "n": 2 } })).await;
    let list = user.good(&format!("{queue}?status=PENDING")).await;
    assert_eq!(list["Data"][0]["State"], "PENDING", "{list}");
    assert_eq!(list["Data"][0]["Trx"]["TrxId"], posted["trx_id"]);
    let ack = json!({ "trx_ids": [posted["trx_id"]] });
    assert_eq!(user.good_post("/api/v1/trx/ack", ack).await, json!([]), "it is still to be sent");
    user.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_older_producer_calls_show_who_orders_and_how_to_change_it() {
    let host = TestNode::start(&[]).await;
    let (gid, _) = host.create().await;
    let group = host.good(&format!("/api/v1/group/{gid}")).await;
    let list = host.good(&format!("/api/v1/group/{gid}/producers")).await;
    same_keys(&list[0], "ProducerPubkey OwnerPubkey OwnerSign TimeStamp BlockProduced");
    assert_eq!(list[0]["ProducerPubkey"], group["owner_pubkey"]);
    let proof = host.good(&format!("/api/v1/group/{gid}/consensus/proof/last")).await;
    let sign = STANDARD.decode(proof["req"]["SenderSign"].as_str().expect("a text"));
    assert_eq!(list[0]["OwnerSign"], hex::encode(sign.expect("base64")));
    assert_eq!(host.good(&format!("/api/v1/node/{gid}/producers")).await, list);
    let stranger = MemberKey::generate(&mut rand::rng()).public().to_string();
    let path = "/api/v1/group/producer";
    let ask = |key: &Value, action: &str| json!({ "group_id": gid, "producer_pubkey": key, "action": action });
    host.refused(path, ask(&json!(stranger), "add"), "Producer is not announced").await;
    let (status, answer) = host.post(path, ask(&group["owner_pubkey"], "add")).await;
    assert_eq!((status.as_u16(), &answer["code"]), (400, &json!("not_supported")));
    let message = answer["message"].as_str().expect("a text");
    assert!(message.ends_with(&format!("[{}]", group["owner_pubkey"])), "{message}");
    host.stop().await;
}

/// A light client with a key of its own.
struct Light {
    key: MemberKey,
    group: GroupId,
    cipher: quorate_crypto::cipher::SymmetricKey,
}

impl Light {
    fn seal(&self, plain: &[u8]) -> Vec<u8> {
        encrypt_payload(&self.cipher, &mut rand::rng(), plain)
    }

    fn sealed(&self, plain: &Value) -> String {
        STANDARD.encode(self.seal(plain.to_string().as_bytes()))
    }

    fn trx(&self, kind: TrxType, payload: &[u8]) -> Trx {
        let id = TrxId(uuid::Uuid::new_v4());
        trx::build(&self.key, self.group, kind, self.seal(payload), id, now_ns(), 0)
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn older_light_clients_post_read_and_announce() {
    let host = TestNode::start(&[]).await;
    let (gid, _) = host.create().await;
    let group: GroupId = gid.parse().expect("an id");
    let cipher = host.node.group(group).expect("it is here").descriptor().cipher_key.clone();
    let light = Light { key: MemberKey::generate(&mut rand::rng()), group, cipher };

    let post = light.trx(TrxType::Post, br#"{"hello":"light"}"#);
    let item = light.sealed(&json!({ "TrxBytes": STANDARD.encode(post.encode_to_vec()) }));
    let sent = host.good_post(&format!("/api/v1/node/trx/{gid}"), json!({ "TrxItem": item })).await;
    assert_eq!(sent["trx_id"], post.trx_id);
    host.until(&format!("/api/v1/trx/{gid}/{}", post.trx_id), |_| true).await;
    let query = json!({ "Req": { "group_id": gid, "num": 5, "start_trx": "", "reverse": "true",
        "include_start_trx": "false", "senders": [light.key.public()] } });
    let body = json!({ "Req": light.sealed(&query) });
    let list = host.good_post(&format!("/api/v1/node/groupctn/{gid}"), body).await;
    assert_eq!((list.as_array().map(Vec::len), &list[0]["TrxId"]), (Some(1), &sent["trx_id"]));
    // Clients of quorum send 0 when they want the usual number.
    let body = json!({ "Req": light.sealed(&json!({ "Req": { "num": 0 } })) });
    assert_eq!(host.good_post(&format!("/api/v1/node/groupctn/{gid}"), body).await, list);
    for path in [format!("/api/v1/node/{gid}/groupctn"), format!("/app/api/v1/group/{gid}/content")]
    {
        let posts = host.good(&format!("{path}?num=0")).await;
        assert_eq!(posts[0]["TrxId"], sent["trx_id"], "{path}");
    }

    let member = announce::build(
        &light.key,
        group,
        &Announcement {
            action: ActionType::Add,
            kind: AnnounceType::AsUser,
            encrypt_pubkey: "age1zd7ehw55e780ll8m2nuyz9275k5hzpu6h0mr2vl5dxt6ymsdsutqnusd0w".into(),
            memo: "light".to_owned(),
        },
    );
    let trx = light.trx(TrxType::Announce, &member.encode_to_vec());
    let fields = json!({ "trx_id": trx.trx_id, "data": STANDARD.encode(&trx.data),
        "timestamp": trx.time_stamp.to_string(), "version": trx.version,
        "sender_pubkey": trx.sender_pubkey, "sender_sign": STANDARD.encode(&trx.sender_sign) });
    let sent = host.good_post(&format!("/api/v1/node/{gid}/announce"), fields).await;
    assert_eq!((&sent["type"], &sent["action"]), (&json!("AS_USER"), &json!("ADD")));
    assert_eq!(sent["sign_pubkey"], light.key.public().to_string());
    host.until(&format!("/api/v1/trx/{gid}/{}", trx.trx_id), |_| true).await;
    // The older forms give the node an announcement to sign a trx for.
    let why = "a member can announce only itself, in a transaction that it has signed itself";
    let alone = json!({ "data": { "GroupId": gid } });
    host.refused(&format!("/api/v1/node/{gid}/announce"), alone, why).await;
    let alone = json!({ "Req": STANDARD.encode(light.seal(&member.encode_to_vec())) });
    host.refused(&format!("/api/v1/node/announce/{gid}"), alone, why).await;

    let data = format!("/api/v1/node/getchaindata/{gid}");
    let key = light.key.public();
    for (kind, path) in [
        ("auth_type", "auth/by/POST"),
        ("auth_allowlist", "auth/alwlist"),
        ("auth_denylist", "auth/denylist"),
        ("appconfig_listlist", "appconfig/keylist"),
        ("announced_producer", "announced/producer"),
        ("group_producer", "producers"),
    ] {
        let req = light.sealed(&json!({ "GroupId": gid, "TrxType": "POST" }));
        let answer = host.good_post(&data, json!({ "ReqType": kind, "Req": req })).await;
        assert_eq!(answer, host.good(&format!("/api/v1/node/{gid}/{path}")).await, "{kind}");
    }
    let req = light.sealed(&json!({ "GroupId": gid, "SignPubkey": key }));
    let answer = host.good_post(&data, json!({ "ReqType": "announced_user", "Req": req })).await;
    assert_eq!(answer["users"][0]["Content"]["SignPubkey"], key.to_string());
    let keys = host.good(&format!("/api/v1/node/getencryptpubkeys/{gid}")).await;
    assert_eq!(keys["keys"].as_array().map(Vec::len), Some(1));
    let info = json!({ "ReqType": "group_info", "Req": light.sealed(&json!({ "GroupId": gid })) });
    assert_eq!(host.good_post(&data, info).await["HighestHeight"], 2);
    let other = json!({ "ReqType": "group_info", "Req": STANDARD.encode([7; 40]) });
    host.refused(&data, other, "DECRYPT_DATA_FAILED").await;
    host.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_refused_peer_stays_away_until_it_is_admitted() {
    let node = TestNode::start(&[]).await;
    let other = TestNode::start(&node.node.listen_addrs()).await;
    let id = other.node.peer_id();
    let connected = |wanted: bool| {
        let id = id.clone();
        move |list: &Value| {
            let peers = list["peers"].as_array().expect("a list");
            peers.iter().any(|peer| peer["peer_id"] == id && peer["connected"] == true) == wanted
        }
    };
    node.until("/api/v1/peers", connected(true)).await;
    assert_eq!(
        node.good_post("/api/v1/forbid", json!({ "peer": id })).await,
        json!({ "ok": true })
    );
    node.until("/api/v1/peers", connected(false)).await;
    let permissions = format!("/api/v1/permissions?peer={id}");
    let denied = json!({ "AllowReserve": false, "AllowConnect": false });
    assert_eq!(node.good(&permissions).await, denied);

    let node = TestNode::open(node.stop().await, &other.node.listen_addrs(), NodeKind::Full).await;
    assert_eq!(node.good("/relay/v1/blacklist").await["peers"], json!([id]));
    let own = node.node.peer_id();
    let stranger = libp2p::PeerId::random().to_string();
    let why = "from_peer: this node keeps a list for itself only";
    node.refused("/api/v1/blacklist", json!({ "from_peer": stranger, "to_peer": id }), why).await;
    let body = json!({ "from_peer": own, "to_peer": id }).to_string();
    let request = Request::delete("/api/v1/blacklist").body(Body::from(body)).expect("a request");
    let (status, answer) = node.send([127, 0, 0, 1], request).await;
    assert_eq!((status.as_u16(), answer), (200, json!({ "ok": true })));
    node.until("/api/v1/peers", connected(true)).await;
    node.good_post("/api/v1/disconnect", json!({ "from_peer": id, "to_peer": own })).await;
    node.stop().await;
    other.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_node_has_an_address_at_a_relay() {
    let dir = tempfile::tempdir().expect("a directory");
    let mut serves = config(&dir, &[]);
    serves.network.relaying = Some(true);
    let relay = TestNode::with(dir, serves, NodeKind::Bootstrap).await;
    let node = TestNode::start(&[]).await;
    let path = "/api/v1/network/relay";
    let why = "/ip4/127.0.0.1/tcp/1: expected a relay's address, /ip4/ADDRESS/tcp/PORT/p2p/ID";
    node.refused(path, json!(["/ip4/127.0.0.1/tcp/1"]), why).await;
    let answer = node.good_post(path, json!(relay.node.listen_addrs())).await;
    assert_eq!(answer, json!({ "ok": true }));
    let network = node.good("/api/v1/network").await;
    let own = format!("/p2p/{}/p2p-circuit/p2p/{}", relay.node.peer_id(), node.node.peer_id());
    let addresses = network["addrs"].as_array().expect("a list");
    let through = addresses.iter().filter_map(Value::as_str).any(|address| address.ends_with(&own));
    assert!(through, "{network}");
    node.stop().await;
    relay.stop().await;
}
