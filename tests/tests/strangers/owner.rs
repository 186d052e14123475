//! What the owner, and whoever passes a seed on, cannot do alone.

use futures::StreamExt as _;
use quorate_ledger::proofs::MaxAge;

use super::*;

fn verifies(file: &str, trust: &str) -> bool {
    outcome(&words(&format!("verify value {file} {trust} --map accounts --key alice"))).0 == 0
}

#[tokio::test]
async fn the_owners_old_backup_passes_no_later_anchor() {
    let mut net = peers(3).await;
    let group = group_of(&net, &["p1", "p2"]).await;
    let (id, owner, partner, file) =
        (&group.id, net.api("p1"), net.api("p2"), net.file("proof.json"));
    let put = |api, value| shown(api, &format!("kv put accounts alice {value} --group {id}"));
    let prove = |api| shown(api, &format!("kv get accounts alice --prove {file} --group {id}"));
    put(&owner, 0);
    net.stop_node("p1").await;
    says(Command::new("cp").args(["-a", &net.data_dir("p1"), &net.file("first-day")]));
    net.restart("p1").await;

    group.produce(&["p1", "p2"]).await.expect("both produce");
    put(&partner, 100);
    let (anchor, seed) =
        (anchor_at(&partner, id), shown(&partner, &format!("group seed {id} --no-chain-url")));
    let (head, seed) = (group.level().await.expect("one head"), seed.trim_end());
    prove(&partner);
    let said = told(&words(&format!("verify value {file} --seed {}", group.seed)));
    assert_eq!((&said["value"], &said["signatures"]), (&json!("100"), &json!(2)), "{said}");
    assert!(verifies(&file, &format!("--anchor {anchor}")));

    // The idle group vouches for its head without a block, and only for this nonce.
    let query = format!("map=accounts&key=alice&anchor={anchor}&nonce={}", "07".repeat(32));
    let fresh = proof(&partner, id, &query).await.1;
    let max_age = Some(MaxAge { seconds: 0, now_ns: i64::MAX });
    let trust = |nonce| Trust { nonce: Some([nonce; 32]), max_age, ..trusting(&anchor) };
    assert_eq!(checked(&fresh, &trust(7)).block.id.0, head);
    assert!(serde_json::from_value::<ProofFile>(fresh).expect("a file").check(&trust(8)).is_err());
    assert_eq!(group.level().await.expect("one head"), head);
    net.stop_node("p2").await;
    assert_eq!(
        proof(&owner, id, &query).await.1["code"],
        "not_fresh",
        "the owner alone is too few"
    );

    // The owner goes back to its first day, and makes another view 1 and more blocks than the group has.
    net.stop_node("p1").await;
    std::fs::remove_dir_all(net.data_dir("p1")).expect("removed");
    std::fs::rename(net.file("first-day"), net.data_dir("p1")).expect("renamed");
    net.restart("p1").await;
    assert_eq!(proof(&owner, id, &format!("anchor={anchor}")).await.1["code"], "behind");

    // A newcomer with the partner's seed finds only the owner's node, and shows nothing of its shorter ledger.
    let newcomer = net.api("p3");
    let url = newcomer.url().replace("http", "ws") + "/api/v1/ws/trx";
    let (mut socket, _) = tokio_tungstenite::connect_async(url).await.expect("a websocket");
    newcomer.join_group(seed, false).await.expect("joined");
    let status = status_when(&newcomer, id, "a block", |it| it["head"].as_u64() > Some(0)).await;
    assert_eq!(status["health"]["ready"], false, "{status}");
    let paths = "app/kv/accounts/alice app/kv/accounts proof?map=accounts&key=alice anchor owners members names \
                 proposals views keys stream?from=genesis&follow=false";
    let paths = paths.split(' ').map(|path| format!("/api/v1/group/{id}/{path}"));
    let paths =
        paths.chain([format!("/api/v1/block/{id}/1"), format!("/app/api/v1/group/{id}/content")]);
    let ask = async |path: String| (get(&newcomer, &path).await, path);
    for ((code, body), path) in futures::future::join_all(paths.map(ask)).await {
        assert!(code == 503 && body.contains("which its seed specifies"), "{path}: {code} {body}");
    }
    let passed_on = shown(&newcomer, &format!("group seed {id} --no-chain-url"));
    let anchor_of = |seed: &str| Seed::parse(seed.trim_end()).expect("a seed").anchor;
    assert_eq!(anchor_of(&passed_on), anchor_of(seed));

    shown(&owner, &format!("consensus renew {id}"));
    for _ in 0..head {
        put(&owner, 1_000_000);
    }
    assert_eq!(proof(&owner, id, &format!("anchor={anchor}")).await.1["code"], "other_history");
    prove(&owner);
    assert!(
        verifies(&file, &format!("--seed {}", group.seed)),
        "the first seed knows only the owner"
    );
    assert!(!verifies(&file, &format!("--anchor {anchor}")));
    assert!(!verifies(&file, &format!("--seed {seed}")));

    status_when(&newcomer, id, "it notices", |status| status["health"]["state"] == "other_history")
        .await;
    for line in ["kv get accounts alice", "kv put accounts bob 1"] {
        let refused = net.try_at("p3", &words(&format!("{line} --group {id}")));
        assert!(refused.printed().contains("conflicts with its seed"), "{refused:?}");
    }
    net.stop().await;
    while let Some(Ok(message)) = socket.next().await {
        assert!(!message.is_text(), "{message}");
    }
}

#[tokio::test]
async fn an_edited_seed_does_not_end_the_privacy_of_a_group() {
    let mut net = peers(2).await;
    let made = net.at("p1", &words("group create --name bids --consensus bft --private"));
    let (id, mut seed) =
        (text(&made, "group_id"), Seed::parse(text(&made, "seed")).expect("a seed"));
    seed.group.encryption = quorate_ledger::chain::group::Encryption::Public;
    let api = net.api("p2");
    let join = async |seed: &Seed| api.join_group(&seed.to_url().expect("a seed"), false).await;
    assert!(join(&seed).await.is_err());
    seed.owner_sign = None;
    assert!(join(&seed).await.is_err());
    seed.anchor = None;
    join(&seed).await.expect("it looks like a seed of quorum");
    status_when(&api, id, "it notices", |status| status["health"]["state"] == "wrong_seed").await;
    let refused = api.post_content(id, &note("48250")).await.expect_err("the node sends nothing");
    assert!(refused.to_string().contains("seed"), "{refused}");
    let refused =
        json_of(&net.try_at("p2", &words(&format!("kv put bids north 48250 --group {id}"))));
    assert_eq!(refused["reason"], "wrong_seed", "{refused}");
    net.stop().await;
}
