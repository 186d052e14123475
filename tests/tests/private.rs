//! Private groups on real nodes: who can read which posts, and that no disk has them in clear.

use std::fs;

use prost::Message as _;
use quorate_cli::cluster::GroupNode;
use quorate_crypto::member::MemberKey;
use quorate_crypto::recipient::EncryptKey;
use quorate_lab::bench::signed::sign;
use quorate_ledger::chain::announce::{self, Announcement};
use quorate_ledger::chain::trx::encrypt_payload;
use quorate_ledger::encoding::proto::{ActionType, AnnounceType, TrxType};
use quorate_tests::prelude::*;

/// A private group. `p1` is the owner's node, and `u1`, `u2`, ... are the other members.
struct Private {
    cluster: Net,
    group: Group,
    posts: Vec<String>,
}

impl Private {
    async fn new(consensus: &str, users: usize) -> Self {
        let cluster = bootstrapped(1, users).await;
        let api = cluster.api("p1");
        let create =
            ["group", "create", "--name", "private", "--private", "--consensus", consensus];
        let created = with_password(&cluster, "p1", &create);
        let field = |name: &str| created[name].as_str().expect(name).to_owned();
        let (id, seed) = (field("group_id"), field("seed"));
        let key = api.group(&id).await.expect("the group").user_pubkey;
        let owner = GroupNode { name: "p1".to_owned(), api, key };
        Self { cluster, group: Group { id, seed, members: vec![owner] }, posts: Vec::new() }
    }

    async fn join(&mut self, name: &str) {
        self.group.join(self.cluster.node(name)).await.expect("it joins");
    }

    /// What a command tells that succeeds on a node. The group is its first argument.
    fn told(&self, node: &str, command: &[&str], rest: &[&str]) -> Value {
        with_password(&self.cluster, node, &[command, &[self.group.id.as_str()], rest].concat())
    }

    /// Why a command fails on a node.
    fn refused(&self, node: &str, command: &[&str], rest: &[&str]) -> String {
        let all = [command, &[self.group.id.as_str()], rest].concat();
        let output = quorate(&self.cluster, node, &all);
        assert!(!output.status.success(), "{all:?}: {output:?}");
        json_of(&output).to_string()
    }

    fn key(&self, name: &str) -> &str {
        &self.group.member(name).key
    }

    /// The owner approves or removes a member, and all nodes know it.
    async fn change(&self, action: &str, name: &str) {
        let changed = self.told("p1", &["group", "user", action], &[self.key(name), "--wait"]);
        assert_eq!(changed["user_pubkey"], self.key(name));
        self.group.level().await.expect("all nodes have the block");
    }

    /// Posts a note, and waits until all nodes have it.
    async fn post(&mut self, name: &str, text: &str) {
        let api = &self.group.member(name).api;
        let trx = api.post_content(&self.group.id, &note(text)).await.expect("acknowledged");
        everywhere(&self.group, std::slice::from_ref(&trx)).await;
        self.posts.push(trx);
    }

    /// The posts that a node shows, with nothing for those that it cannot read. Its stream must show
    /// the same as its list.
    async fn reads(&self, name: &str) -> Vec<Option<String>> {
        let api = &self.group.member(name).api;
        let said = |content: &Value| content["object"]["content"].as_str().map(str::to_owned);
        let listed = api.content(&self.group.id, 100, false, None).await.expect("its posts");
        let ids: Vec<&str> = listed.iter().map(|post| &*post.trx.trx_id).collect();
        assert_eq!(ids, self.posts, "posts for others are there, too");
        let texts: Vec<_> = listed
            .iter()
            .map(|post| {
                // Clients read every post like this.
                let content: Value = serde_json::from_slice(&post.trx.data).expect("JSON");
                assert_eq!(post.unreadable, content == json!({}), "{post:?}");
                said(&content)
            })
            .collect();
        let path =
            format!("/api/v1/group/{}/stream?from=genesis&type=post&follow=false", self.group.id);
        let mut events = api.events(&path).await.expect("a stream");
        let mut streamed = Vec::new();
        while let Some(event) = events.next().await.expect("the stream goes on") {
            let post: Value = serde_json::from_str(&event.data).expect("JSON");
            assert_eq!(post["unreadable"] == true, post["content"].is_null(), "{post}");
            streamed.push(said(&post["content"]));
        }
        assert_eq!(streamed, texts);
        texts
    }

    async fn assert_reads(&self, name: &str, expected: &[Option<&str>]) {
        let found = self.reads(name).await;
        let found: Vec<_> = found.iter().map(Option::as_deref).collect();
        assert_eq!(found, expected, "{name}");
    }
}

fn quorate(cluster: &Net, node: &str, command: &[&str]) -> Output {
    cluster.with_password(&[command, &["--api", &cluster.url(node), "--output", "json"]].concat())
}

fn with_password(cluster: &Net, node: &str, command: &[&str]) -> Value {
    let output = quorate(cluster, node, command).succeeded();
    json_of(&output)
}

/// The files below a directory that have this text.
pub fn files_with(dir: &Path, text: &str) -> Vec<PathBuf> {
    let mut found = Vec::new();
    for entry in fs::read_dir(dir).expect("a directory") {
        let path = entry.expect("an entry").path();
        if path.is_dir() {
            found.extend(files_with(&path, text));
        } else if let Ok(bytes) = fs::read(&path)
            && bytes.windows(text.len()).any(|part| part == text.as_bytes())
        {
            found.push(path);
        }
    }
    found
}

async fn approved_users_read_what_is_posted_meanwhile(consensus: &str) -> Private {
    let mut private = Private::new(consensus, 4).await;
    for name in ["u1", "u2", "u3"] {
        private.join(name).await;
    }
    let add = ["group", "user", "add"];
    let why = private.refused("p1", &add, &[private.key("u1")]);
    assert!(why.contains("is not announced") && why.contains("--as user"), "{why}");
    for name in ["u1", "u2", "u3"] {
        private.told(name, &["announce"], &["--as", "user", "--wait"]);
    }
    private.group.level().await.expect("the owner knows all announcements");
    let why = private.refused("u3", &add, &[private.key("u3")]);
    assert!(why.contains("Only group owner can do this"), "{why}");
    private.post("p1", "before anybody").await;
    private.change("add", "u1").await;
    private.change("add", "u2").await;
    private.post("p1", "for both users").await;
    private.post("u3", "from outside").await;
    private.change("remove", "u2").await;
    private.post("u1", "without the second").await;

    let [first, second] = ["before anybody", "for both users"].map(Some);
    let [third, fourth] = ["from outside", "without the second"].map(Some);
    private.assert_reads("p1", &[first, second, third, fourth]).await;
    private.assert_reads("u1", &[None, second, third, fourth]).await;
    private.assert_reads("u2", &[None, second, third, None]).await;
    private.assert_reads("u3", &[None, None, third, None]).await;
    let listed = private.told("u3", &["group", "user", "list"], &[]);
    assert_eq!(listed["owner"], private.key("p1"));
    assert_eq!(listed["users"][0]["UserPubkey"], private.key("u1"), "{listed}");
    assert_eq!(listed["users"].as_array().map(Vec::len), Some(1), "{listed}");
    assert_eq!(listed["asking"].as_array().map(Vec::len), Some(2), "{listed}");
    for text in [first, second, third, fourth].into_iter().flatten() {
        let found = files_with(private.cluster.dir(), text);
        assert!(found.is_empty(), "{text}: {found:?}");
    }
    let ledgers = files_with(private.cluster.dir(), &private.posts[0]);
    assert!(!ledgers.is_empty(), "the files that were searched have the posts");
    private
}

#[tokio::test]
#[ignore = "slow"]
async fn members_of_a_poa_group_read_what_they_may_also_on_other_disks_and_later() {
    let mut private = approved_users_read_what_is_posted_meanwhile("poa").await;
    private.join("u4").await;
    private.group.level().await.expect("it has all blocks");
    private.assert_reads("u4", &[None; 4]).await;
    private.change("add", "u3").await;
    private.post("p1", "for the third").await;
    let [second, third, fourth] =
        ["for both users", "from outside", "without the second"].map(Some);
    let last = Some("for the third");
    private.assert_reads("u3", &[None, None, third, None, last]).await;

    // The encryption key is in the keystore, and so in a backup.
    let file = private.cluster.file("u1.backup");
    with_password(&private.cluster, "u1", &["backup", &file, "--ledgers", "none"]);
    private.cluster.kill("u1");
    let dir = private.cluster.node("u1").dir().to_owned();
    fs::remove_dir_all(&dir).expect("removed");
    let restore = ["restore", &file, "--data-dir", dir.to_str().expect("a path in UTF-8")];
    private.cluster.with_password(&restore).succeeded();
    private.cluster.stop_node("p1").await;
    private.cluster.start_together(&["p1", "u1"]).await;
    let posts = private.posts.clone();
    for name in ["p1", "u1"] {
        let api = &private.group.member(name).api;
        private.group.packaged(api, &posts, LIMIT).await.expect("it has all posts");
    }
    private.assert_reads("u1", &[None, second, third, fourth, last]).await;
    private.assert_reads("p1", &[Some("before anybody"), second, third, fourth, last]).await;
    private.cluster.stop().await;
}

#[tokio::test]
#[ignore = "slow"]
async fn members_of_a_bft_group_read_what_they_may() {
    let mut private = approved_users_read_what_is_posted_meanwhile("bft").await;
    private.cluster.stop().await;
}

#[tokio::test]
async fn posts_that_their_readers_make_too_large_are_refused_together() {
    let mut private = Private::new("bft", 0).await;
    let (api, id) = (private.cluster.api("p1"), private.group.id.clone());
    let known = quorate_cli::commands::seed::verified(&private.group.seed).expect("a seed").group;
    for _ in 0..20 {
        let (key, rng) = (MemberKey::generate(&mut rand::rng()), &mut rand::rng());
        let user = Announcement {
            action: ActionType::Add,
            kind: AnnounceType::AsUser,
            encrypt_pubkey: EncryptKey::generate(rng).public().to_string(),
            memo: String::new(),
        };
        let item = announce::build(&key, known.id, &user).encode_to_vec();
        let data = encrypt_payload(&known.cipher_key, rng, &item);
        let trx = sign(known.id, TrxType::Announce, &key, data);
        let path = format!("/api/v1/node/{id}/announce");
        api.post::<Value>(&path, &trx.body).await.expect("accepted");
        everywhere(&private.group, &[trx.id.to_string()]).await;
        private.told("p1", &["group", "user", "add"], &[&key.public().to_string(), "--wait"]);
    }
    // The body has 12 KiB.
    let refusal = api.post_all(&id, &["{}"; 4096], None).await.expect_err("they exceed 8 MiB");
    let is_named = refusal.to_string().contains("encrypted to 21 readers");
    assert!(is_named && matches!(refusal, ApiError::Refused { status: 413, .. }), "{refusal}");
    let posts = ["a", "b"].map(|text| note(text).to_string());
    let ids = api.post_all(&id, &posts, None).await.expect("fewer fit").trx_ids;
    private.posts = Vec::from_iter(ids.iter().map(ToString::to_string));
    everywhere(&private.group, &private.posts).await;
    private.assert_reads("p1", &[Some("a"), Some("b")]).await;
    private.cluster.stop().await;
}

#[tokio::test]
async fn a_cft_group_cannot_be_private() {
    let mut cluster = peers(1).await;
    let create = ["group", "create", "--name", "service", "--private", "--consensus", "cft"];
    let refused = quorate(&cluster, "p1", &create);
    assert!(!refused.status.success(), "{refused:?}");
    let why = json_of(&refused).to_string();
    assert!(why.contains("not_supported") && why.contains("choose consensus_type"), "{why}");
    let groups = cluster.api("p1").groups().await.expect("its groups");
    assert!(groups.groups.is_empty(), "nothing is left of it");
    cluster.stop().await;
}
