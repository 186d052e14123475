//! A proof discloses its item, and nothing else.

use super::*;

/// All that a verifier has learned of values and posts.
fn plaintexts(facts: Facts) -> Vec<u8> {
    let mut contents: Vec<_> = facts.keys().iter().map(|key| key.content.clone()).collect();
    let mut learned = Vec::new();
    if let Facts::Item(item) = facts {
        learned = item.plaintext.clone().unwrap_or_default();
        contents.extend(item.written("bids", b"north").ok().flatten());
    }
    learned.extend(contents.iter().filter_map(|content| content.plain()).flatten());
    learned
}

#[tokio::test]
async fn a_token_that_reads_gets_every_proof_and_never_the_groups_key() {
    let mut net = peers(1).await;
    let (group, api) = (group_of(&net, &["p1"]).await, net.api("p1"));
    let id = &group.id;
    let written = object(&api, &format!("kv put orders 1001 the-order --group {id}"));
    shown(&api, &format!("kv put salaries chief the-salary --group {id}"));
    let post = post_ordered(&group, &api, &note("the-post")).await;
    shown(&api, &format!("consensus renew {id}"));
    let made = object(&api, &format!("token create --name auditor --role read --for-group {id}"));
    let ask = async |path: String| {
        let request = reqwest::Client::new().get(format!("{}/api/v1/group/{path}", api.url()));
        answer_to(request.header("forwarded", "for=test").bearer_auth(text(&made, "token"))).await
    };
    let seed = Seed::parse(&group.seed).expect("a seed");
    let first = seed.anchor.expect("an anchor").to_string();
    let present = text(&ask(format!("{id}/anchor")).await.1, "anchor").to_owned();

    let (trx, block) = (text(&written, "transaction_id"), &written["block"]);
    for (claim, shows) in [
        ("map=orders&key=1001".to_owned(), Some("the-order")),
        ("map=orders".to_owned(), Some("the-order")),
        (format!("map=orders&key=1001&version={block}.0"), Some("the-order")),
        (format!("trx_id={trx}"), Some("the-order")),
        (format!("trx_id={post}"), Some("the-post")),
        ("map=salaries&key=".to_owned(), None),
        (format!("block_id={block}"), None),
        (String::new(), None),
    ] {
        for anchor in [None, Some(&first), Some(&present)] {
            let parameter = anchor.map(|anchor| format!("&anchor={anchor}")).unwrap_or_default();
            let (_, file) = ask(format!("{id}/proof?{claim}{parameter}")).await;
            let facts = checked(&file, &trusting(anchor.unwrap_or(&first))).facts;
            let (bytes, opened) = (bytes_in(&file), plaintexts(facts));
            assert!(!contains(&bytes, seed.group.cipher_key.as_bytes()), "{claim}");
            for secret in ["the-order", "the-salary", "the-post"] {
                let is_shown =
                    contains(&bytes, secret.as_bytes()) || contains(&opened, secret.as_bytes());
                assert_eq!(is_shown, shows == Some(secret), "{claim}: {secret}");
            }
        }
    }
    let (_, read) = ask(format!("{id}/app/kv/orders/1001?prove=true&anchor={present}")).await;
    assert_eq!(
        read["proof"],
        ask(format!("{id}/proof?map=orders&key=1001&anchor={present}")).await.1
    );
    assert_eq!(ask(format!("{id}/views")).await.0, 403);
    net.stop().await;
}

#[tokio::test]
async fn in_a_private_group_only_a_reader_opens_an_item_for_strangers() {
    let mut net = peers(2).await;
    let made = net.at("p1", &words("group create --name bids --consensus bft --private"));
    let (id, reader, other) = (text(&made, "group_id"), net.api("p1"), net.api("p2"));
    other.join_group(text(&made, "seed"), false).await.expect("joined");
    let written = object(&reader, &format!("kv put bids north the-bid --group {id}"));
    let posted = object(&reader, &format!(r#"trx post {id} {{"text":"the-bid"}} --wait"#));
    let (anchor, head) = (anchor_at(&reader, id), status_of(&reader, id).await["head"].take());
    status_when(&other, id, "it has all blocks", |status| status["head"] == head).await;
    for claim in [
        "map=bids&key=north".to_owned(),
        "map=bids".to_owned(),
        format!("map=bids&key=north&version={}.0", written["block"]),
        format!("trx_id={}", text(&written, "transaction_id")),
        format!("trx_id={}", text(&posted, "trx_id")),
    ] {
        for (api, opens) in [(&reader, true), (&other, false)] {
            let (_, file) = proof(api, id, &format!("{claim}&anchor={anchor}")).await;
            let opened = plaintexts(checked(&file, &trusting(&anchor)).facts);
            assert_eq!(contains(&opened, b"the-bid"), opens, "{claim}");
        }
    }
    net.stop().await;
}
