//! Users of private groups through the API of their owner's node.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use serde_json::{Value, json};

use super::{TestNode, same_keys};

const STRANGER: &str = "AqdrgpUpRj41BBZmpcfu8VahwZ9IXx8yJl0iaCPW3b7B";

fn new_group(consensus: &str) -> Value {
    json!({ "group_name": "notes", "consensus_type": consensus, "encryption_type": "private",
        "app_key": "test_app" })
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn changes_of_users_are_refused_with_a_reason() {
    let host = TestNode::start(&[]).await;
    let (public, _) = host.create().await;
    let gid = host.good_post("/api/v1/group", new_group("poa")).await["group_id"].clone();
    let owner = host.good(&format!("/api/v1/group/{}", gid.as_str().expect("an id"))).await;
    assert_eq!(owner["encryption_type"], "PRIVATE");
    let owner = owner["owner_pubkey"].clone();
    for path in ["/api/v1/group/upduser", "/api/v1/group/user"] {
        let all = json!({ "group_id": gid, "user_pubkey": STRANGER, "action": "add" });
        for (field, value, message) in [
            ("group_id", json!(""), "group_id is a required field".to_owned()),
            ("user_pubkey", json!(""), "user_pubkey is a required field".to_owned()),
            ("action", json!("ban"), "action must be one of [add remove]".to_owned()),
            ("group_id", json!(public), "Group is not private".to_owned()),
            ("user_pubkey", json!("nonsense"), "user_pubkey is not a public key".to_owned()),
            (
                "user_pubkey",
                owner.clone(),
                "the owner reads all posts, and cannot be approved or removed".to_owned(),
            ),
            ("memo", json!("m"), format!("user <{STRANGER}> is not announced")),
            ("action", json!("remove"), format!("user <{STRANGER}> is not approved")),
        ] {
            let mut body = all.clone();
            body[field] = value;
            host.refused(path, body, &message).await;
        }
    }
    let (status, error) = host.post("/api/v1/group", new_group("cft")).await;
    assert_eq!((status.as_u16(), error["code"].as_str()), (400, Some("not_supported")), "{error}");
    let mut chain = new_group("para");
    chain["main_group_id"] = gid;
    let (status, error) = host.post("/api/v1/group", chain).await;
    assert_eq!((status.as_u16(), error["code"].as_str()), (400, Some("not_supported")), "{error}");
    host.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_approved_member_reads_later_posts_and_earlier_ones_are_empty_objects() {
    let owner = TestNode::start(&[]).await;
    let user = TestNode::start(&owner.node.listen_addrs()).await;
    let made = owner.good_post("/api/v1/group", new_group("bft")).await;
    let gid = made["group_id"].as_str().expect("an id").to_owned();
    let joined = user.good_post("/api/v2/group/join", json!({ "seed": made["seed"] })).await;
    assert_eq!(joined["encryption_type"], "private");
    let path = |rest: &str| format!("/api/v1/group/{gid}/{rest}");
    let trx =
        |answer: &Value| format!("/api/v1/trx/{gid}/{}", answer["trx_id"].as_str().expect("id"));
    user.until(&path("consensus/proof/last"), |_| true).await;

    let early = owner.good_post(&path("content"), json!({ "data": { "n": 1 } })).await;
    owner.until(&trx(&early), |_| true).await;
    let announce = json!({ "group_id": gid, "action": "add", "type": "user", "memo": "" });
    user.good_post("/api/v1/group/announce", announce).await;
    let key = joined["user_pubkey"].clone();
    owner.until(&path("announced/users"), |value| value["users"][0].is_object()).await;
    let approve = json!({ "group_id": gid, "user_pubkey": key, "action": "add", "memo": "m" });
    let approved = owner.good_post("/api/v1/group/upduser", approve).await;
    same_keys(&approved, "group_id user_pubkey action memo trx_id");
    let users = owner.until(&path("users"), |value| value["users"][0].is_object()).await;
    let listed = &users["users"][0];
    same_keys(listed, "GroupId UserPubkey EncryptPubkey ProofTrxId Memo");
    assert_eq!((&listed["UserPubkey"], &listed["ProofTrxId"]), (&key, &approved["trx_id"]));
    // What clients need that encrypt their posts themselves: the owner's key, and the user's.
    let keys = owner.good(&format!("/api/v1/node/{gid}/encryptpubkeys")).await;
    assert_eq!(keys["keys"].as_array().map(Vec::len), Some(2));
    assert_eq!(keys["keys"][1], joined["user_encryptpubkey"]);

    let late = owner.good_post(&path("content"), json!({ "data": { "n": 2 } })).await;
    user.until(&trx(&late), |_| true).await;
    let content = |list: Value| -> Vec<(Value, bool)> {
        let read = |post: &Value| {
            let data = STANDARD.decode(post["Data"].as_str().expect("data")).expect("base64");
            (serde_json::from_slice(&data).expect("JSON"), post["Unreadable"] == true)
        };
        list.as_array().expect("a list").iter().map(read).collect()
    };
    let list = format!("/app/api/v1/group/{gid}/content");
    let (first, second) = (json!({ "n": 1 }), json!({ "n": 2 }));
    let there = content(owner.good(&list).await);
    assert_eq!(there, [(first, false), (second.clone(), false)]);
    assert_eq!(content(user.good(&list).await), [(json!({}), true), (second, false)]);
    for host in [user, owner] {
        host.stop().await;
    }
}
