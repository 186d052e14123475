//! The network of a closed group: what a stranger hears, and how members reach each other without help.

use std::sync::{Arc, Mutex};

use quorate_cli::cluster::NodeSpec;
use quorate_crypto::member::MemberKey;
use quorate_ledger::chain::seed::Seed;
use quorate_ledger::encoding::ids::BlockId;
use quorate_ledger::governance::audience::Audience;
use quorate_p2p::{Delivery, Network, Settings};
use quorate_replica::blocks::admission::Admission;
use quorate_replica::blocks::wire::{self, Inbound, VerifyContext};
use quorate_tests::prelude::*;

use super::firms::{Consortium, PATIENT, field};

/// A node that knows no peer.
async fn lonely(firms: &Consortium, name: &str) -> NodeProcess {
    let spec = NodeSpec {
        binary: binary().to_owned(),
        wrapper: Vec::new(),
        name: name.to_owned(),
        role: Role::Producer,
        dir: firms.net.dir().join(name),
        listen: None,
        peers: Vec::new(),
        password: firms.net.password().to_owned(),
        log: "info".to_owned(),
        settings: vec![("network.mdns".into(), "false".into())],
    };
    let mut node = NodeProcess::spawn(spec).expect("it starts");
    node.ready().await.expect("it is ready");
    node
}

fn api_of(node: &NodeProcess) -> Api {
    Api::new(&node.info().api, None)
}

#[track_caller]
fn at(firms: &Consortium, node: &NodeProcess, line: &str) -> Value {
    let mut command = firms.command("p1", &format!("{line} --output json"));
    json_of(&command.env("QUORATE_API", &node.info().api).output().expect("it starts").succeeded())
}

/// A peer with the seed that subscribes to the group's topic at these nodes, and keeps all packets that it gets.
async fn eavesdropper(seed: &Seed, nodes: &[&NodeProcess]) -> (Network, Arc<Mutex<Vec<Vec<u8>>>>) {
    let settings = Settings {
        name: quorate_node::config::NodeConfig::default().network.name,
        version: "0",
        listen: Vec::new(),
        external: Vec::new(),
        bootstrap: nodes
            .iter()
            .map(|it| it.info().listen[0].parse().expect("an address"))
            .collect(),
        proxy: None,
        max_peers: 50,
        mdns: false,
        relay: quorate_p2p::Relaying::Off,
        relays: Vec::new(),
        closed: false,
        threads: 1,
    };
    let key = MemberKey::generate(&mut rand::rng());
    let network = Network::start(settings, &key).await.expect("it starts");
    let heard = Arc::<Mutex<Vec<Vec<u8>>>>::default();
    let kept = Arc::clone(&heard);
    let sink = move |delivery| {
        if let Delivery::Packet(packet) = delivery {
            kept.lock().expect("not poisoned").push(packet.bytes);
        }
    };
    network.set_audience(seed.group.id, &seed.group.cipher_key, Audience::Anybody);
    network.join(seed.group.id, key, Arc::new(sink)).await.expect("it subscribes");
    let has_all = || async { done_if(network.group_peers(seed.group.id).len() >= nodes.len(), "") };
    wait("the stranger's connections", has_all).await;
    (network, heard)
}

async fn remote(firms: &Consortium, token: &str, path: &str) -> reqwest::Response {
    let url = format!("{}/api/v1/{}", firms.net.url("p1"), path.replace("GID", &firms.id));
    let request = reqwest::Client::new().get(url).header("forwarded", "for=test");
    request.bearer_auth(token).send().await.expect("an answer")
}

#[tokio::test]
#[ignore = "slow"]
async fn members_find_and_reach_each_other_and_a_stranger_hears_nothing() {
    let mut firms = Consortium::found(1, 1).await;
    let (mut bob, mut carol) = (lonely(&firms, "bob").await, lonely(&firms, "carol").await);
    let invite = |name: &str| {
        let invited = firms.agree(&format!("group invite trade --name {name} --role writer"));
        field(&invited, "invitation").to_owned()
    };
    at(&firms, &bob, &format!("group join {} {PATIENT}", invite("Bob")));
    let seed_text = field(&firms.at("p1", "group seed trade"), "seed").to_owned();
    let seed = Seed::parse(&seed_text).expect("a seed");
    let (stranger, heard) = eavesdropper(&seed, &[firms.net.node("p1"), &bob]).await;

    // Carol never reaches the only producer. She joins while Bob is down, and is restarted before anybody answers.
    let (founder, invitation) = (firms.net.api("p1"), invite("Carol"));
    let forbid = json!({ "peer": firms.net.node("p1").info().peer_id });
    api_of(&carol).post::<Value>("/api/v1/forbid", &forbid).await.expect("refused");
    bob.stop().await.expect("it stops");
    api_of(&carol).join_group(&invitation, false).await.expect("the node knocks");
    carol.restart().await.expect("it is ready");
    assert_eq!(status_of(&api_of(&carol), &firms.id).await["admission"]["state"], "connecting");
    bob.restart().await.expect("it is ready");
    let has_joined = |status: &Value| status["admission"].is_null() && status["ready"] == true;
    status_when(&api_of(&carol), &firms.id, "the join", has_joined).await;
    let written = at(&firms, &carol, "kv put orders 1001 ordered");
    assert!(
        founder.trx(&firms.id, field(&written, "transaction_id")).await.expect("found").is_some()
    );
    assert_eq!(status_of(&api_of(&carol), &firms.id).await["peers"], 1);

    // All that the members have sent the stranger, also after it has asked, is that it is not invited.
    let (group, packets) = (seed.group.id, || heard.lock().expect("not poisoned").clone());
    let questions =
        [wire::encode_fetch_genesis(&group), wire::encode_fetch_blocks(&group, BlockId(1), 9)];
    let ask = || async {
        for peer in stranger.group_peers(group) {
            questions
                .iter()
                .for_each(|it| stranger.send_to_peer(group, &peer.to_bytes(), it.bytes().clone()));
        }
        done_if(packets().len() >= 4, "")
    };
    wait("the answers", ask).await;
    let context = VerifyContext { group, views: Vec::new(), known: None };
    for packet in packets() {
        let read = wire::verify::<quorate_node::groups::blocks::Message>(&packet, &context);
        assert!(matches!(read, Ok(Inbound::Admission(None, Admission::NotInvited))), "{read:?}");
    }
    stranger.stop().await;

    // The seed's token only leads to the node, where a member that has lost its ledger is served again.
    let token = seed.urls[0].jwt.as_deref().expect("a token");
    let trx = format!("trx/GID/{}", field(&written, "transaction_id"));
    for path in ["node/GID/groupctn", &trx] {
        assert_eq!(remote(&firms, token, path).await.status(), 401, "{path}");
    }
    let told: Value = remote(&firms, token, "node/GID/peers").await.json().await.expect("JSON");
    assert_eq!(told["members"].as_array().map(Vec::len), Some(1));
    at(&firms, &bob, "group leave trade --clear --yes");
    at(&firms, &bob, &format!("group join {seed_text} {PATIENT}"));
    let is_back = |status: &Value| status["head"].as_u64() >= written["block"].as_u64();
    status_when(&api_of(&bob), &firms.id, "the ledger", is_back).await;

    // The stream of a member's token ends with its removal.
    let token =
        firms.at("p1", "token create --name bob --role read --for-group trade --member Bob");
    let stream = remote(&firms, field(&token, "token"), "group/GID/stream").await;
    assert_eq!(stream.status(), 200);
    firms.agree("group remove trade Bob");
    firms.at("p1", "kv put orders afterwards secret");
    assert!(!stream.text().await.expect("the stream ends").contains("afterwards"));
    let is_removed = |status: &Value| status["admission"]["state"] == "removed";
    status_when(&api_of(&bob), &firms.id, "the removal", is_removed).await;
    firms.net.stop().await;
}
