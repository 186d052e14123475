//! Which members and tokens read and write which values.

use quorate_tests::run;
use serde_json::{Value, json};

use super::Database;
use crate::private::files_with;

impl Database {
    /// Makes these members the only producers.
    async fn hand_over(&self, nodes: &[&str]) {
        let mut line = "consensus change GROUP --wait".to_owned();
        for node in nodes {
            self.exits(0, node, "announce GROUP --as producer --wait");
            line += &format!(" --producer {}", self.key(node));
        }
        self.exits(0, "p1", &line);
        self.level().await;
    }

    /// Checks that the files of all nodes have the values of public maps, and no other ones.
    async fn check_files(&mut self) {
        self.exits(0, "p1", "kv put public:m k plain-value");
        self.exits(0, "p1", "kv put m last secret-last");
        self.cluster.stop().await.expect("the nodes stop");
        assert!(!files_with(self.cluster.dir(), "plain-value").is_empty());
        for value in ["secret-1", "secret-last"] {
            assert_eq!(files_with(self.cluster.dir(), value).first(), None);
        }
    }
}

#[test]
fn a_producer_of_a_private_group_decides_conditions_on_values_that_it_cannot_read() {
    run(async {
        let mut db = Database::new("--consensus bft --private", 2).await;
        db.hand_over(&["u2"]).await;
        db.exits(0, "p1", "kv put m early secret-1");
        db.exits(0, "u1", "announce GROUP --as user --wait");
        db.level().await;
        db.exits(0, "p1", &format!("group user add GROUP {} --wait", db.key("u1")));
        db.exits(0, "p1", "kv put m k secret-1");
        db.exits(0, "u1", "kv cas m k secret-2 --expected secret-1");
        db.exits(1, "p1", "kv cas m k secret-3 --expected secret-1");
        db.exits(1, "u2", "kv cas m k guessed --expected secret-2");
        assert_eq!(db.ask("u2", "GET kv/m/k").await.is(403).json["error"]["code"], "Unreadable");
        assert_eq!(db.ask("u2", "GET kv/m/k?prove=true").await.is(200).json["unreadable"], true);
        assert_eq!(
            db.ask("u1", "GET kv/m?encoding=utf8").await.json["entries"],
            json!([{ "key": "early", "value": null, "unreadable": true }, { "key": "k", "value": "secret-2" }])
        );
        db.exits(0, "p1", &format!("group user remove GROUP {} --wait", db.key("u1")));
        db.exits(0, "p1", "kv cas m k secret-3 --expected secret-2");
        db.ask("u1", "GET kv/m/k?consistency=linearizable").await.is(403);
        db.check_files().await;
    });
}

#[test]
fn tokens_and_lists_limit_readers_and_writers() {
    run(async {
        let mut db = Database::new("--consensus bft", 1).await;
        db.exits(0, "u1", "kv put m k secret-1");
        let token = |name: &str, flags: &str| {
            let made = db.exits(
                0,
                "p1",
                &format!("token create --name {name} --for-group GROUP --role {flags}"),
            );
            format!("Bearer {}", made["token"].as_str().expect("a token"))
        };
        let member = token("member", &format!("post --member {}", db.key("u1")));
        let lines = [
            "GET kv/m/k",
            "GET kv/m",
            "GET maps",
            "PUT kv/m/t v",
            "GET kv/m/k?consistency=linearizable",
            "GET kv/m/k?prove=true",
        ];
        let seed = db
            .group
            .seed
            .split("jwt%3D")
            .nth(1)
            .and_then(|rest| rest.split(['&', '%', '|']).next());
        let seed = format!("Bearer {}", seed.expect("a token"));
        for (bearer, allowed) in [
            (seed, 0),
            (token("n", "node"), 0),
            (token("r", "read"), 3),
            (token("p", "post"), 5),
            (member.clone(), 6),
        ] {
            for (at, line) in lines.iter().enumerate() {
                let reply = db
                    .send("p1", line, &[("authorization", &bearer), ("forwarded", "for=test")])
                    .await;
                assert_eq!(reply.status, if at < allowed { 200 } else { 403 }, "{allowed} {line}");
            }
        }
        let rule = json!({ "action": "add", "pubkey": db.key("u1"), "trx_type": ["MAP_WRITE"] });
        let deny =
            json!({ "group_id": db.group.id, "type": "upd_dny_list", "config": rule.to_string() });
        let sent: Value =
            db.group.owner().api.post("/api/v1/group/chainconfig", &deny).await.expect("accepted");
        db.end_of("u1", sent["trx_id"].as_str().expect("a trx")).await;
        db.ask("u1", "PUT kv/m/k v").await.is(403);
        db.send("p1", "PUT kv/m/k v", &[("authorization", &member), ("forwarded", "for=test")])
            .await
            .is(403);
        db.check_files().await;
    });
}

#[test]
fn a_block_records_the_refusal_of_a_write_whose_node_lacked_the_rule() {
    run(async {
        let mut db = Database::new("--consensus poa", 1).await;
        assert!(
            db.exits(4, "u1", "kv writers set m --everyone").to_string().contains(db.key("p1"))
        );
        db.cluster.node_mut("u1").kill();
        db.exits(0, "p1", &format!("kv writers set * --member {}", db.key("p1")));
        db.cluster.node_mut("p1").kill();
        db.start("u1").await;
        let key = [("idempotency-key", "k")];
        let sent = db.send("u1", "PUT kv/m/k?wait=response v", &key).await.is(202);
        db.start("p1").await;
        let end = db.end_of("u1", &sent.at).await;
        assert_eq!([&end["status"], &end["reason"]], ["Invalid", "not_a_writer"]);
        for (headers, block) in [(&key[..], &end["block"]), (&[], &Value::Null)] {
            let refused = db.send("u1", "PUT kv/m/k v", headers).await.is(403);
            assert_eq!(refused.json["error"]["cause"], "not_a_writer");
            assert_eq!(&refused.json["error"]["details"]["block"], block);
            assert!(refused.text.contains(db.key("p1")), "{refused:?}");
        }
        db.ask("u1", "GET kv/m/k?consistency=linearizable").await.is(404);
    });
}

#[test]
fn the_committee_votes_on_writers_without_the_owner() {
    run(async {
        let db = Database::new("--consensus bft", 2).await;
        db.hand_over(&["u1", "u2"]).await;
        let line = format!("kv writers set m --prefix a/ --member {}", db.key("u1"));
        let first = db.exits(0, "u1", &line);
        assert_eq!(
            (&first["rules"], &first["votes"][0]["voters"]),
            (&json!([]), &json!([db.key("u1")]))
        );
        db.exits(0, "u2", "kv put m a/1 v");
        assert_eq!(db.exits(0, "u2", &line)["rules"][0]["writers"], json!([db.key("u1")]));
        assert!(db.exits(4, "u2", "kv put m a/1 v").to_string().contains("a vote of 2"));
        db.exits(0, "u1", "kv put m a/1 v");
        db.exits(0, "p1", "kv put m b/1 v");
        db.exits(1, "p1", "kv writers remove m");
        db.exits(0, "p1", "kv writers remove m --prefix a/");
        db.exits(0, "p1", "kv put m a/1 v");
    });
}
