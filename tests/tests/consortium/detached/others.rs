//! What a partner gets with a program of its own, above all one that is no reader.

use std::sync::{Arc, Mutex};

use quorate_crypto::hash::Digest;
use quorate_crypto::member::MemberPublicKey;
use quorate_ledger::chain::seed::Seed;
use quorate_ledger::encoding::codec::Reader;
use quorate_ledger::encoding::ids::{Address, GroupId};
use quorate_ledger::governance::audience::Audience;
use quorate_ledger::governance::detached::{
    Blob, BlobId, MAX_DETACHED_VALUE, Manifest, Reference, Series, readers_digest,
};
use quorate_node::config::Secret;
use quorate_node::keystore::Keystore;
use quorate_p2p::{Delivery, Network, Settings, Transfer};
use quorate_replica::detached::wire::{Refusal, Reply, Request, Row};
use quorate_tests::prelude::*;
use tokio::sync::watch;

use super::super::firms::{Consortium, PATIENT, field};
use super::{FOR_BOB, MIB, random};

/// A member's own program, with the keys of its stopped node.
struct Own {
    network: Network,
    group: GroupId,
    key: MemberPublicKey,
    alice: MemberPublicKey,
    heard: Arc<Mutex<Vec<u8>>>,
}

impl Own {
    async fn instead_of(firms: &mut Consortium, node: &str) -> Self {
        firms.net.stop_node(node).await;
        let seed = Seed::parse(field(&firms.at("p1", "group seed trade"), "seed")).expect("a seed");
        let (dir, password) =
            (Path::new(&firms.net.data_dir(node)).join("keystore"), firms.net.password());
        let keystore = Keystore::open(dir, &Secret::new(password), None).expect("it opens");
        let (group, alice) = (seed.group.id, firms.key("p1").await.parse().expect("a key"));
        let member = keystore.group_keys(group).expect("its keys").member;
        let settings = Settings {
            name: quorate_node::config::NodeConfig::default().network.name,
            version: "0",
            listen: Vec::new(),
            external: Vec::new(),
            bootstrap: vec![firms.net.node("p1").info().listen[0].parse().expect("an address")],
            proxy: None,
            max_peers: 50,
            mdns: false,
            relay: quorate_p2p::Relaying::Off,
            relays: Vec::new(),
            closed: false,
            threads: 1,
        };
        let network = Network::start(settings, &keystore.node_key().expect("a key"))
            .await
            .expect("it starts");
        let (key, heard) = (member.public(), Arc::<Mutex<Vec<u8>>>::default());
        let kept = Arc::clone(&heard);
        let sink = move |delivery| {
            if let Delivery::Packet(packet) = delivery {
                kept.lock().expect("not poisoned").extend(packet.bytes);
            }
        };
        network.set_audience(
            group,
            &seed.group.cipher_key,
            Audience::Members(Arc::new([key, alice].into())),
        );
        network.join(group, member, Arc::new(sink)).await.expect("it subscribes");
        let own = Self { network, group, key, alice, heard };
        let ask = async || own.ask(&Request::Ask(Vec::new())).await.is_some();
        wait_for("an answer of Alice's node", ask, |answers| *answers).await;
        own
    }

    /// The first message with which Alice's node answers.
    async fn ask(&self, request: &Request) -> Option<Vec<u8>> {
        let mut transfer = self.network.open_transfer(self.group, &self.alice).await.ok()?;
        transfer.send(&request.encode(self.group)).await.ok()?;
        transfer.receive(2 * MIB).await.ok()
    }

    /// How many of the two ways to ask for a large value give something.
    async fn gets(&self, row: Row) -> usize {
        let blobs = self.ask(&Request::Fetch(vec![row])).await.map(|it| Reply::decode(&it));
        let piece = self.ask(&Request::Pieces(row, vec![0])).await;
        usize::from(matches!(blobs, Some(Ok(Reply::Blobs(some))) if !some.is_empty()))
            + usize::from(piece.is_some_and(|piece| piece.len() == MIB))
    }

    /// Whether Alice's node relays her value for `reader`, if the request claims these readers.
    async fn is_relayed(
        &self,
        firms: &Consortium,
        (key, reader): (&str, Address),
        claimed: &[Address],
    ) -> bool {
        let found = firms.at("p1", &format!("kv get files {key} --reference"));
        let reference = Reference::decode(field(&found, "value").as_bytes()).expect("a reference");
        let (mut named, mut readers) = ([self.alice.address(), reader], claimed.to_vec());
        named.sort_unstable();
        readers.sort_unstable();
        let BlobId { series, name, .. } = BlobId::new(
            self.row(firms, key).0,
            &reference.commitment,
            &readers_digest(&named),
            reference.size,
        );
        let piece = self.ask(&Request::Relay { series, name, readers, pieces: vec![0] }).await;
        piece.is_some_and(|piece| piece.len() == MIB)
    }

    /// The row of a value of Alice.
    fn row(&self, firms: &Consortium, key: &str) -> Row {
        let found = firms.at("p1", &format!("kv get files {key} --reference"));
        let version = field(&found, "version").parse().expect("a version");
        (Series::new("files", key.as_bytes(), self.alice.address()), version)
    }
}

#[tokio::test]
async fn a_partner_that_is_no_reader_gets_nothing_and_a_removed_one_no_more() {
    let mut firms = Consortium::found(4, 4).await;
    firms.ordered_by("p1", &["p1", "p2", "p3", "p4"]).await;
    let secret = random(MIB + 1);
    firms.attach("p1", "offer", &secret, FOR_BOB);
    firms.attach("p1", "price", b"1200", FOR_BOB);
    firms.attach("p1", "again", b"1200", FOR_BOB);
    firms.attach("p1", "terms", &secret, "--reader 'Carol SA'");
    firms.level(&[]).await;
    assert!(firms.refused("p4", "kv get files price").contains("can read this value"));
    assert!(!firms.blob_dir("p4").exists() || firms.holds_nothing("p4"));
    let reference =
        |key| firms.at("p4", &format!("kv get files {key} --reference"))["value"].clone();
    let (price, again) = (reference("price"), reference("again"));
    let text = |value: &Value| value.as_str().expect("a text").to_owned();
    assert_ne!(text(&price)[..80], text(&again)[..80]);

    // The commitment under a key of Dave, as it is and with his own name.
    for copied in [
        text(&price),
        text(&price).replace("Bob Ltd", "Dave Inc").replace(r#"r":"Alice GmbH"#, r#"r":"Dave Inc"#),
    ] {
        firms.refused("p4", &format!("kv put files mine '{copied}'"));
    }
    let token = firms
        .at("p1", "token create --name dave --role read --for-group trade --member 'Dave Inc'");
    let url = format!(
        "{}/api/v1/group/{}/app/detached?map=files&key=price",
        firms.net.url("p1"),
        firms.id
    );
    let request = reqwest::Client::new().get(url).header("forwarded", "for=test");
    assert_eq!(answer_to(request.bearer_auth(field(&token, "token"))).await.0, 403);

    let carol = Own::instead_of(&mut firms, "p3").await;
    firms.attach("p1", "later", &secret, FOR_BOB);
    let terms = carol.row(&firms, "terms");
    assert_eq!(carol.gets(terms).await, 2);
    for key in ["offer", "price", "later"] {
        let row = carol.row(&firms, key);
        assert_eq!(carol.gets(row).await, 0, "{key}");
        assert_eq!(carol.gets((Series { writer: carol.key.address(), ..row.0 }, row.1)).await, 0);
    }
    let bob: MemberPublicKey = firms.key("p2").await.parse().expect("a key");
    let [alice, bob, own] = [carol.alice, bob, carol.key].map(|key| key.address());
    assert!(carol.is_relayed(&firms, ("terms", own), &[alice, own]).await);
    for claimed in [&[alice, bob][..], &[alice, own], &[alice, bob, own], &[]] {
        assert!(!carol.is_relayed(&firms, ("offer", bob), claimed).await, "{claimed:?}");
    }
    let heard = carol.heard.lock().expect("not poisoned").clone();
    assert!(
        !heard.is_empty() && heard.len() < MIB && !heard.windows(16).any(|it| it == &secret[..16])
    );
    uploads_are_bounded(&carol).await;

    firms.partners.retain(|node| node != "p3");
    let removal = firms.at("p1", "group remove trade 'Carol SA'");
    for node in ["p2", "p4"] {
        firms.approve(node, &removal);
    }
    firms.at(
        "p1",
        &format!("proposal show trade {} --wait {PATIENT}", field(&removal, "proposal_id")),
    );
    assert_eq!(carol.gets(terms).await, 0);
    assert!(!carol.is_relayed(&firms, ("terms", own), &[alice, own]).await);
    assert_eq!(firms.at("p1", "kv copies files terms")["former"], 1);
    firms.net.stop().await;
}

/// Carol announces values that no write names.
async fn uploads_are_bounded(carol: &Own) {
    let offer = async |writer, number: u8| {
        let hashes = vec![number; Manifest::encoded_length(MAX_DETACHED_VALUE)];
        let manifest =
            Manifest::read(&mut Reader::new(&hashes), MAX_DETACHED_VALUE).expect("a manifest");
        let series = Series::new("files", &[number], writer);
        let blob = Blob {
            series,
            readers: Digest::default(),
            after: 1,
            until: i64::MAX,
            manifest,
            bytes: vec![],
        };
        let answer = carol.ask(&Request::Keep(vec![blob])).await.expect("an answer");
        Reply::decode(&answer).expect("a reply")
    };
    assert!(offer(carol.alice.address(), 0).await == Reply::Refused(Refusal::Stranger));
    for number in 0..4 {
        assert!(matches!(offer(carol.key.address(), number).await, Reply::Lacks(_)));
    }
    assert!(offer(carol.key.address(), 4).await == Reply::Refused(Refusal::TooManyUploads));
}

#[tokio::test]
#[ignore = "slow"]
async fn a_reader_asks_only_for_the_pieces_that_it_lacks_after_a_cut_and_a_kill() {
    let mut firms = Consortium::found(2, 2).await;
    let bob = Own::instead_of(&mut firms, "p2").await;
    let bytes = random(3 * MIB);
    let keep = Request::Keep(vec![Blob {
        series: Series::new("files", b"plan", bob.key.address()),
        readers: readers_digest(&[]),
        after: 1,
        until: i64::MAX,
        manifest: Manifest::of(rand::random(), &bytes),
        bytes: Vec::new(),
    }]);
    let lacking = async || match Reply::decode(&bob.ask(&keep).await?) {
        Ok(Reply::Lacks(pieces)) => Some(pieces),
        _ => None,
    };
    for (number, piece) in (0..).zip(bytes.chunks(MIB)) {
        if number == 2 {
            firms.net.kill("p1");
            firms.net.restart("p1").await;
            wait_for("the restarted node", lacking, Option::is_some).await;
        }
        let mut transfer =
            bob.network.open_transfer(bob.group, &bob.alice).await.expect("it opens");
        transfer.send(&keep.encode(bob.group)).await.expect("sent");
        let answer = transfer.receive(MIB).await.expect("an answer");
        assert_eq!(answer, Reply::Lacks(Vec::from_iter(number..3)).encode());
        transfer.send(piece).await.expect("sent");
        let rest = Some(Vec::from_iter(number + 1..3));
        wait_for("the stored piece", lacking, |pieces| *pieces == rest).await;
    }
    firms.net.stop().await;
}

/// Gives the header of a value at once, and its only piece when the test sends that.
async fn serve_late(
    mut transfer: Transfer,
    header: Vec<u8>,
    mut piece: watch::Receiver<Vec<u8>>,
) -> Option<()> {
    loop {
        let message = transfer.receive(MIB).await.ok()?;
        let (_, request) = Request::decode(&message).expect("a request");
        let answer = match request {
            Request::Fetch(_) => header.clone(),
            Request::Pieces(..) => piece.wait_for(|it| !it.is_empty()).await.ok()?.clone(),
            _ => return None,
        };
        transfer.send(&answer).await.ok()?;
    }
}

#[tokio::test]
#[ignore = "slow"]
async fn a_request_for_a_range_hears_that_the_node_is_still_fetching() {
    let mut firms = Consortium::found(1, 2).await;
    firms.admit("p2", "writer").await;
    let bytes = random(MIB);
    firms.attach("p1", "plan", &bytes, FOR_BOB);
    let bob = Own::instead_of(&mut firms, "p2").await;
    let header = bob.ask(&Request::Fetch(vec![bob.row(&firms, "plan")])).await.expect("a header");
    let (give, piece) = watch::channel(Vec::new());
    tokio::spawn(async move {
        while let Some((_, transfer)) = bob.network.next_transfer().await {
            tokio::spawn(serve_late(transfer, header.clone(), piece.clone()));
        }
    });
    firms.net.kill("p1");
    std::fs::remove_dir_all(firms.blob_dir("p1")).expect("Bob has the last copy");
    firms.net.restart("p1").await;

    let path = format!("/api/v1/group/{}/app/detached?map=files&key=plan", firms.id);
    let url = format!("{}{path}", firms.net.url("p1"));
    let range = || reqwest::Client::new().get(&url).header("range", "bytes=7-");
    let refusal = async || answer_to(range()).await.1;
    wait_for("the fetch", refusal, |it| it["error"]["code"] == "StillFetching").await;
    give.send(bytes.clone()).expect("Bob's program runs");
    let answer = range().send().await.expect("an answer");
    assert_eq!(answer.status(), 206);
    assert!(answer.bytes().await.expect("a body") == bytes[7..]);
    firms.net.stop().await;
}
