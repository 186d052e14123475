//! `quorate peer`, and joining with nothing but a seed.

use std::time::Duration;

use quorate_cli::cluster::{CftGroup, Cluster, Group, Role};
use quorate_cli::wait::{Polled, until};
use quorate_tests::{json_of, network, quorate, run};
use serde_json::{Value, json};

use crate::auditor::shown;

const LIMIT: Duration = Duration::from_secs(60);

/// Exit code and JSON of a command.
fn json_run(arguments: &[&str]) -> (i32, Value) {
    let output = quorate(&[arguments, &["--output", "json"]].concat());
    (output.status.code().expect("it ended by itself"), json_of(&output))
}

fn member<'a>(list: &'a Value, key: &str) -> &'a Value {
    let members = list["members"].as_array().expect("a list of members");
    members.iter().find(|member| member["member"] == key).unwrap_or(&Value::Null)
}

#[test]
fn a_seed_leads_to_the_group_and_the_missing_are_named() {
    run(async {
        let mut cluster = network();
        // All at once, so that no node knows the address of another.
        for name in ["p1", "u1", "u2"] {
            cluster.spawn(name, Role::User).expect("a node starts");
        }
        cluster.ready().await.expect("the nodes are ready");
        let api = |name: &str| cluster.node(name).info().api.clone();
        let (owner, user, alone) = (api("p1"), api("u1"), api("u2"));

        let (_, none) = json_run(&["peer", "list", "--api", &user]);
        assert_eq!((&none["peers"], &none["members"]), (&json!([]), &json!([])), "{none}");
        let (code, made) = json_run(&["group", "create", "--name", "seeded", "--api", &owner]);
        assert_eq!(code, 0, "{made}");
        let group = made["group_id"].as_str().expect("an id");
        let seed = made["seed"].as_str().expect("a seed");
        let (code, joined) = json_run(&["group", "join", seed, "--api", &user]);
        assert_eq!((code, &joined["peers"]), (0, &json!(1)), "{joined}");
        let key = joined["owner_pubkey"].as_str().expect("a key").to_owned();
        let (_, list) = json_run(&["peer", "list", "--api", &user]);
        assert_eq!(member(&list, &key)["connected"], true, "{list}");

        // A seed without the URL leads to no node, and the command says so.
        let (_, short) = json_run(&["group", "seed", group, "--no-chain-url", "--api", &owner]);
        let short = short["seed"].as_str().expect("a seed");
        let (code, lonely) = json_run(&["group", "join", short, "--api", &alone]);
        assert_eq!((code, &lonely["peers"]), (0, &json!(0)), "{lonely}");
        assert!(lonely["hint"].as_str().is_some_and(|hint| hint.contains("peer add")), "{lonely}");
        let address = cluster.node("p1").info().listen[0].clone();
        let (code, added) = json_run(&["peer", "add", &address, "--api", &alone]);
        assert_eq!((code, &added["added"][0]["connected"]), (0, &json!(true)), "{added}");

        let owner_id = cluster.node("p1").info().peer_id.clone();
        cluster.node_mut("p1").stop().await.expect("it stops well");
        let refused = || async {
            let (_, list) = json_run(&["peer", "list", "--api", &user]);
            let shown = member(&list, &key).clone();
            if shown["reason"] == "refused" {
                Polled::Done(shown)
            } else {
                Polled::NotYet(list.to_string())
            }
        };
        let shown = until("a reason", LIMIT, refused).await.expect("the missing member is named");
        assert!(shown["last_seen"].is_u64() && shown["peer_id"] == owner_id.as_str(), "{shown}");
        let human = quorate(&["peer", "list", "--api", &user]);
        let text = String::from_utf8_lossy(&human.stdout).into_owned();
        assert!(text.contains("cannot be reached") && text.contains("refused"), "{text}");

        let (code, removed) = json_run(&["peer", "remove", &owner_id, "--api", &alone]);
        assert_eq!(code, 0, "{removed}");
        let (code, again) = json_run(&["peer", "remove", &owner_id, "--api", &alone]);
        assert_eq!(code, 1, "{again}");
        let (code, bad) = json_run(&["peer", "add", "10.0.0.1:7002", "--api", &alone]);
        assert_eq!(code, 4, "{bad}");
        cluster.stop().await.expect("the others stop well");
    });
}

#[test]
fn a_bootstrap_node_of_another_network_is_named_in_the_log() {
    run(async {
        let mut cluster = network();
        cluster.spawn("bootstrap", Role::Bootstrap).expect("a node starts");
        cluster.ready().await.expect("the node is ready");
        cluster.set_settings(&[("network.name", "other")]);
        cluster.spawn("u1", Role::User).expect("a node starts");
        cluster.ready().await.expect("the node is ready");
        let named = || async {
            let log = std::fs::read_to_string(cluster.node("u1").log_path()).expect("a log");
            let told = log.contains("a bootstrap node is of no use") && log.contains("staten");
            if told { Polled::Done(()) } else { Polled::NotYet(log) }
        };
        until("the reason", LIMIT, named).await.expect("the log says why there are no peers");
        cluster.stop().await.expect("the nodes stop well");
    });
}

/// As in a container or in a closed network: the system names no name server, and the hosts file has the names.
#[test]
fn nodes_need_no_name_server() {
    run(async {
        let mut cluster = network();
        let script = "mount --bind /dev/null /etc/resolv.conf && exec \"$0\" \"$@\"";
        let wrapper = ["unshare", "--user", "--map-root-user", "--mount", "sh", "-c", script];
        let wrapper = wrapper.map(str::to_owned);
        // Both at once, so that neither knows the address of the other.
        cluster.spawn_wrapped("p1", Role::User, &wrapper).expect("a node starts");
        cluster.spawn("u1", Role::User).expect("a node starts");
        cluster.ready().await.expect("the nodes are ready");
        let address =
            cluster.node("u1").info().listen[0].replace("/ip4/127.0.0.1/", "/dns4/localhost/");
        let api = &cluster.node("p1").info().api;
        let (code, added) = json_run(&["peer", "add", &address, "--api", api]);
        assert_eq!((code, &added["added"][0]["connected"]), (0, &json!(true)), "{added}");
        cluster.stop().await.expect("they stop well");
    });
}

/// Waits until the first node warns of so many members.
async fn warns_of(cluster: &Cluster, count: usize) {
    until("the warnings", LIMIT, async || {
        let node = cluster.node("p1").api().node().await.expect("an answer").json;
        let missing = node["unreachable"].as_array().expect("a list");
        if missing.len() == count { Polled::Done(()) } else { Polled::NotYet(node.to_string()) }
    })
    .await
    .expect("in time");
}

#[test]
fn the_warnings_end_when_a_dead_member_is_taken_out() {
    run(async {
        let mut cluster = network();
        cluster.start_peers(4).await.expect("the nodes start");
        let service = CftGroup::form(cluster.nodes(), "service").await.expect("a service");
        let mut group =
            Group::create_of("bft", cluster.node("p1"), "blocks").await.expect("a group");
        let others = ["p2", "p3", "p4"].map(str::to_owned);
        for name in &others {
            group.join(cluster.node(name)).await.expect("it joins");
        }
        group.announce(&others).await.expect("announced");
        let api = cluster.node("p1").info().api.clone();
        let at_first = |arguments: &[&str]| {
            let (code, said) = json_run(&[arguments, &["--api", &api]].concat());
            assert_eq!(code, 0, "{said}");
        };
        let [two, three, four] = others.map(|name| format!("={}", group.member(&name).key));
        let [two, three, add] = [&two, &three, &four].map(|key| format!("--add{key}"));
        at_first(&["consensus", "change", &group.id, &two, &three, &add, "--wait"]);

        let address = cluster.node("p4").info().listen[0].clone();
        let address = address.split("/p2p/").next().expect("an address");
        cluster.node_mut("p4").kill();
        warns_of(&cluster, 2).await;
        // Both groups go on. The operator learns all the same which machine is gone.
        let first = cluster.node("p1").api();
        let lines = [
            "peer list".to_owned(),
            format!("group status {} --check", group.id),
            format!("group status {} --check", service.id),
            format!("member list --group {}", service.id),
        ];
        for line in &lines {
            let named = until("the address that was tried", LIMIT, async || {
                let human = shown(&first, line);
                match human.split_once("cannot be reached") {
                    Some((_, rest)) if rest.contains(address) => Polled::Done(()),
                    _ => Polled::NotYet(human),
                }
            });
            named.await.expect(line);
        }
        at_first(&["consensus", "change", &group.id, &format!("--remove{four}"), "--wait"]);
        warns_of(&cluster, 1).await;
        at_first(&[
            "member",
            "remove",
            &service.node("p4").node_id,
            "--group",
            &service.id,
            "--yes",
        ]);
        warns_of(&cluster, 0).await;
        for line in &lines {
            assert!(!shown(&first, line).contains("cannot be reached"), "{line}");
        }
        // The address book still has the dead node.
        cluster.node_mut("p1").stop().await.expect("it stops");
        cluster.node_mut("p1").start().expect("it starts again");
        cluster.node_mut("p1").ready().await.expect("it is ready");
        warns_of(&cluster, 0).await;
    });
}
