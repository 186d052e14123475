//! Parallel chains on real nodes: members are killed, come late, disagree, and go back with their main group's ledger.

mod ledger;

use std::time::Duration;

use quorate_cli::cluster::{CftGroup, Cluster, Group, NodeProcess, NodeSpec, Role};
use quorate_cli::wait::{Polled, until};
use quorate_tests::{binary, json_of, network, quorate, run};
use serde_json::{Value, json};

const LIMIT: Duration = Duration::from_secs(60);

fn at(cluster: &Cluster, node: &str, arguments: &[&str]) -> Value {
    let api = cluster.node(node).info().api.clone();
    let output = quorate(&[arguments, &["--api", &api, "--output", "json"]].concat());
    assert!(output.status.success(), "{node}: {arguments:?}: {output:?}");
    json_of(&output)
}

/// Writes on one node and waits until others have the value, and until it is final there.
pub async fn written(cluster: &Cluster, group: &str, on: &str, value: &str, seen_by: &[&str]) {
    at(cluster, on, &["para", "put", group, "store", "stock", "apples", value]);
    for node in seen_by {
        until("the value is everywhere and final", LIMIT, || async {
            let shown = at(cluster, node, &["para", "status", group, "store"]);
            let here = &shown["here"];
            if here["state"] != "up_to_date" || here["final"] != here["height"] {
                return Polled::NotYet(shown.to_string());
            }
            let found = at(cluster, node, &["para", "get", group, "store", "stock", "apples"]);
            if found["value"] == value {
                Polled::Done(())
            } else {
                Polled::NotYet(found.to_string())
            }
        })
        .await
        .expect("in time");
    }
}

#[test]
fn members_agree_though_one_dies_and_one_comes_late() {
    run(async {
        let mut cluster = network();
        cluster.start(4, 1).await.expect("the network starts");
        let mut group = Group::create(cluster.node("p1"), "parallel").await.expect("a group");
        for name in ["p2", "p3", "p4", "u1"] {
            group.join(cluster.node(name)).await.expect("it joins");
        }
        let producers = ["p1", "p2", "p3", "p4"];
        let keys = producers.map(|name| group.member(name).key.clone());
        group.produce(&producers).await.expect("four producers");
        let id = group.id.clone();
        let mut create = vec!["para", "create", &id, "store"];
        create.extend(keys.iter().flat_map(|key| ["--member", key.as_str()]));
        at(&cluster, "p1", &create);
        until("all members know the chain", LIMIT, || async {
            let chains = producers.map(|node| at(&cluster, node, &["para", "list", &id]));
            if chains.iter().all(|list| list["chains"][0]["here"].is_object()) {
                Polled::Done(())
            } else {
                Polled::NotYet(format!("{chains:?}"))
            }
        })
        .await
        .expect("in time");
        written(&cluster, &id, "p2", "5", &producers).await;
        // Three of four are more than two thirds.
        cluster.node_mut("p3").kill();
        written(&cluster, &id, "p1", "4", &["p1", "p2", "p4"]).await;
        cluster.node_mut("p3").start().expect("it starts again");
        cluster.node_mut("p3").ready().await.expect("it is ready");
        written(&cluster, &id, "p3", "3", &producers).await;
        // A node that is no member follows the chain, and has the same.
        at(&cluster, "u1", &["para", "follow", &id, "store"]);
        until("the follower has it all", LIMIT, || async {
            let shown = at(&cluster, "u1", &["para", "status", &id, "store"]);
            let here = &shown["here"];
            if here["state"] == "no_member" && here["final"] == here["height"] {
                Polled::Done(())
            } else {
                Polled::NotYet(shown.to_string())
            }
        })
        .await
        .expect("in time");
        let blocks =
            ["p1", "u1"].map(|node| at(&cluster, node, &["para", "block", &id, "store", "3"]));
        assert_eq!(blocks[0]["hash"], blocks[1]["hash"]);
        // Height 2 was agreed on while one member was away. Anybody can check that with the seed alone.
        let dir = tempfile::tempdir().expect("a directory");
        let file = dir.path().join("final.json");
        let file = file.to_str().expect("a path");
        at(&cluster, "u1", &["para", "proof", &id, "store", "2", "--out", file]);
        cluster.stop().await.expect("they stop well");
        let verify =
            || quorate(&["verify", "final", file, "--seed", &group.seed, "--output", "json"]);
        let proof = json_of(&verify());
        assert_eq!((&proof["ok"], &proof["height"]), (&json!(true), &json!(2)), "{proof}");
        assert_eq!((&proof["agreed"], &proof["members"]), (&json!(3), &json!(4)));
        let forged = std::fs::read_to_string(file)
            .expect("written")
            .replace("\"height\": 2", "\"height\": 3");
        std::fs::write(file, forged).expect("written");
        assert!(!verify().status.success());
    });
}

/// Blocks of a chain whose members never agree.
const HALT_AFTER: u64 = 5;
/// Quick elections and commits.
const QUICK: [(&str, &str); 5] = [
    ("parallel.halt_after", "5"),
    ("service.election_timeout", "500ms"),
    ("service.message_timeout", "50ms"),
    ("parallel.send_interval", "100ms"),
    ("parallel.query_interval", "500ms"),
];

/// Founds a chain whose members are all nodes of a service, and waits until they follow it.
pub async fn found(cluster: &Cluster, id: &str, nodes: &[&str]) {
    let mut create = vec!["para".to_owned(), "create".into(), id.into(), "store".into()];
    for node in nodes {
        let groups = at(cluster, node, &["group", "list"]);
        let key = groups["groups"][0]["user_pubkey"].as_str().expect("a key").to_owned();
        create.extend(["--member".to_owned(), key]);
    }
    at(cluster, nodes[0], &create.iter().map(String::as_str).collect::<Vec<_>>());
    until("all members follow the chain", LIMIT, || async {
        let chains: Vec<_> =
            nodes.iter().map(|node| at(cluster, node, &["para", "list", id])).collect();
        if chains.iter().all(|list| list["chains"][0]["here"]["state"] == "up_to_date") {
            Polled::Done(())
        } else {
            Polled::NotYet(format!("{chains:?}"))
        }
    })
    .await
    .expect("in time");
}

#[test]
fn a_chain_over_a_cft_group_goes_back_with_a_lost_leader() {
    run(async {
        let mut cluster = network();
        cluster.set_settings(&QUICK);
        cluster.start_peers(3).await.expect("nodes start");
        let service = CftGroup::form(cluster.nodes(), "parallel").await.expect("a service");
        let (id, nodes) = (service.id.clone(), ["p1", "p2", "p3"]);
        found(&cluster, &id, &nodes).await;
        written(&cluster, &id, "p2", "1", &nodes).await;
        let leader = service.leader().await.expect("one leads").name.clone();
        let others: Vec<&str> = nodes.into_iter().filter(|name| *name != leader).collect();
        // Nobody but the leader has what it writes now.
        others.iter().for_each(|node| cluster.node_mut(node).kill());
        let api = cluster.node(&leader).api();
        let path = format!("/api/v1/group/{id}/parallel/store/write");
        let lost = tokio::spawn(async move {
            let entry = json!({ "map": "stock", "key": "apples", "value": "2" });
            let answer: Result<Value, _> = api.post(&path, &json!({ "entries": [entry] })).await;
            answer
        });
        until("the leader's chain has the value", LIMIT, || async {
            let found = at(&cluster, &leader, &["para", "get", &id, "store", "stock", "apples"]);
            if found["value"] == "2" { Polled::Done(()) } else { Polled::NotYet(found.to_string()) }
        })
        .await
        .expect("in time");
        cluster.node_mut(&leader).kill();
        others.iter().for_each(|node| cluster.node_mut(node).start().expect("it starts again"));
        for node in &others {
            cluster.node_mut(node).ready().await.expect("it is ready");
        }
        written(&cluster, &id, others[0], "3", &[]).await;
        cluster.node_mut(&leader).start().expect("it starts again");
        cluster.node_mut(&leader).ready().await.expect("it is ready");
        // All three members are needed to agree, and they agree on what the next leader wrote.
        written(&cluster, &id, others[1], "4", &nodes).await;
        assert!(lost.await.expect("it ends").is_err(), "the lost write was not acknowledged");
        let blocks = nodes.map(|node| {
            ["1", "2", "3"].map(|height| {
                at(&cluster, node, &["para", "block", &id, "store", height])["hash"].clone()
            })
        });
        assert_eq!((&blocks[0], &blocks[0]), (&blocks[1], &blocks[2]));
        // What the service has recorded as final can be checked with its certificate alone.
        let dir = tempfile::tempdir().expect("a directory");
        let path = |name: &str| dir.path().join(name).to_str().expect("a path").to_owned();
        let (file, certificate) = (path("final.json"), path("service.pem"));
        let proof = at(&cluster, "p1", &["para", "proof", &id, "store", "2", "--out", &file]);
        let recorded = proof["transaction_id"].as_str().expect("a transaction").to_owned();
        let receipt = ["tx", "receipt", &recorded, "--out", &path("receipt.json")];
        at(&cluster, "p1", &[&receipt[..], &["--service-cert", &certificate]].concat());
        let verify = || {
            let by = ["--service-cert", &certificate, "--output", "json"];
            quorate(&[&["verify", "final", &file][..], &by].concat())
        };
        let verified = json_of(&verify());
        assert_eq!((&verified["ok"], &verified["agreed"]), (&json!(true), &json!(3)), "{verified}");
        let forged = std::fs::read_to_string(&file).expect("written");
        std::fs::write(&file, forged.replace("\"height\": 2", "\"height\": 9")).expect("written");
        assert!(!verify().status.success());
        let tip = at(&cluster, "p1", &["para", "status", &id, "store"]);
        assert_eq!(tip["here"]["height"], 3, "the lost block is gone: {tip}");
        // All members crash with a block that nobody has committed yet.
        at(&cluster, "p2", &["para", "put", &id, "store", "stock", "apples", "5"]);
        nodes.iter().for_each(|node| cluster.node_mut(node).kill());
        nodes.iter().for_each(|node| cluster.node_mut(node).start().expect("it starts again"));
        cluster.ready().await.expect("they are ready");
        written(&cluster, &id, "p3", "6", &nodes).await;
        // What two of three have committed waits for the third, and becomes final when it is back.
        cluster.node_mut("p1").kill();
        for value in ["7", "8", "9"] {
            written(&cluster, &id, "p3", value, &[]).await;
        }
        until("two have committed three heights", LIMIT, || async {
            let shown = at(&cluster, "p2", &["para", "status", &id, "store"]);
            let here = &shown["here"];
            let waiting = here["committed"] == here["height"] && here["height"] == 8;
            if waiting { Polled::Done(shown) } else { Polled::NotYet(shown.to_string()) }
        })
        .await
        .map(|shown| assert_eq!(shown["here"]["final"], 5, "{shown}"))
        .expect("in time");
        cluster.node_mut("p1").start().expect("it starts again");
        cluster.node_mut("p1").ready().await.expect("it is ready");
        written(&cluster, &id, "p1", "10", &nodes).await;
        cluster.stop().await.expect("they stop well");
    });
}

#[test]
fn members_that_disagree_make_blocks_and_nothing_final() {
    run(async {
        let mut cluster = network();
        cluster.set_settings(&QUICK);
        cluster.start_peers(1).await.expect("a node starts");
        let faulty = ["env", "QUORATE_PARALLEL_WRONG_RESULTS=true"].map(str::to_owned);
        cluster.spawn_wrapped("p2", Role::Producer, &faulty).expect("a process");
        cluster.ready().await.expect("they are ready");
        let service = CftGroup::form(cluster.nodes(), "parallel").await.expect("a service");
        let (id, nodes) = (service.id.clone(), ["p1", "p2"]);
        found(&cluster, &id, &nodes).await;
        for value in ["1", "2", "3"] {
            at(&cluster, "p1", &["para", "put", &id, "store", "stock", "apples", value]);
        }
        until("both have committed their results", LIMIT, || async {
            let shown = at(&cluster, "p1", &["para", "status", &id, "store"]);
            let said = shown["next"]["commits"].as_array().map_or(0, Vec::len);
            let here = &shown["here"];
            if said == 2 && here["height"] == 3 && here["committed"] == 3 {
                Polled::Done(shown)
            } else {
                Polled::NotYet(shown.to_string())
            }
        })
        .await
        .map(|shown| {
            assert_eq!(shown["final"], Value::Null, "{shown}");
            assert_eq!(shown["here"]["state"], "no_agreement", "{shown}");
        })
        .expect("in time");
        // A chain whose members have never agreed stops.
        for value in ["4", "5", "6", "7"] {
            at(&cluster, "p1", &["para", "put", &id, "store", "stock", "apples", value]);
        }
        until("the chain has stopped", LIMIT, || async {
            let shown = at(&cluster, "p1", &["para", "status", &id, "store"]);
            let here = &shown["here"];
            let stopped = here["state"] == "never_agreed" && here["height"] == HALT_AFTER;
            if stopped { Polled::Done(()) } else { Polled::NotYet(shown.to_string()) }
        })
        .await
        .expect("in time");
        // The faulty member is repaired. What it has committed stays until its operator takes it back.
        cluster.node_mut("p2").kill();
        let mut repaired = NodeProcess::spawn(NodeSpec {
            binary: binary().to_owned(),
            wrapper: Vec::new(),
            name: "p2".to_owned(),
            role: Role::Producer,
            dir: cluster.dir().join("p2"),
            listen: None,
            peers: vec![cluster.node("p1").info().listen[0].clone()],
            password: cluster.password().to_owned(),
            log: "info".to_owned(),
            settings: QUICK.map(|(key, value)| (key.to_owned(), value.to_owned())).to_vec(),
        })
        .expect("it starts");
        repaired.ready().await.expect("it is ready");
        let api = repaired.info().api.clone();
        until("the repaired member knows the chain", LIMIT, || async {
            let output = quorate(&["para", "recommit", &id, "store", "--api", &api]);
            if output.status.success() {
                Polled::Done(())
            } else {
                Polled::NotYet(format!("{output:?}"))
            }
        })
        .await
        .expect("in time");
        until("both agree", LIMIT, || async {
            let shown = at(&cluster, "p1", &["para", "status", &id, "store"]);
            let done = shown["final"]["height"] == 7 && shown["here"]["state"] == "up_to_date";
            if done { Polled::Done(()) } else { Polled::NotYet(shown.to_string()) }
        })
        .await
        .expect("in time");
        repaired.stop().await.expect("it stops well");
        cluster.stop().await.expect("they stop well");
    });
}
