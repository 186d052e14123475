//! Nodes that can only be reached through a relay.

use super::{Settings, anywhere, group, join_both, key, packet, settings, sink};
use crate::swarm::SETTLED;
use crate::{Network, NetworkError, Relaying, relay_of};

/// A node that other nodes cannot dial directly, because it does not listen.
async fn behind_nat(n: u8, relay: &Network) -> Network {
    let settings = settings(Vec::new(), relay.listen_addresses());
    Network::start(settings, &key(n)).await.expect("the network starts")
}

async fn relay(n: u8, serves: Relaying) -> Network {
    // The places of a relay come on top of `max_peers`.
    let settings = Settings { max_peers: 1, relay: serves, ..settings(anywhere(), Vec::new()) };
    Network::start(settings, &key(n)).await.expect("the network starts")
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn two_nodes_without_listeners_talk_through_a_relay() {
    let relay = relay(1, Relaying::Anybody).await;
    let (a, b) = (behind_nat(2, &relay).await, behind_nat(3, &relay).await);
    let through = relay_of(relay.listen_addresses()[0].clone()).expect("a whole address");
    a.reserve(through.clone()).await.expect("the relay has room");
    a.reserve(through).await.expect("it has the place already");
    let address = a.listen_addresses()[0].to_string();
    assert!(address.ends_with(&format!("/p2p-circuit/p2p/{}", a.peer_id())), "{address}");

    let (mut at_a, mut at_b) = join_both(&a, &b).await;
    b.send_to_member(group(), &key(12).public(), b"through the relay"[..].into());
    assert_eq!(packet(&mut at_a).await.0, b"through the relay");
    a.send_to_member(group(), &key(13).public(), b"and back"[..].into());
    assert_eq!(packet(&mut at_b).await.0, b"and back");
    for (node, other) in [(&a, &b), (&b, &a)] {
        assert_eq!(node.peer_reachability(other.peer_id()).through, Some(relay.peer_id()));
        assert_eq!(node.peer_reachability(relay.peer_id()).through, None);
    }
    for network in [&a, &b, &relay] {
        network.stop().await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_node_that_is_no_relay_gives_no_place() {
    let other = relay(1, Relaying::Off).await;
    let node = behind_nat(2, &other).await;
    let through = relay_of(other.listen_addresses()[0].clone()).expect("a whole address");
    let error = node.reserve(through).await.expect_err("it is no relay");
    assert!(matches!(error, NetworkError::Relay { .. }), "{error}");
    assert!(node.listen_addresses().is_empty());
    node.stop().await;
    other.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "slow"]
async fn a_relay_with_groups_keeps_more_nodes_than_max_peers() {
    let relay = relay(1, Relaying::Anybody).await;
    relay.join(group(), key(11), sink().0).await.expect("joined");
    let through = relay_of(relay.listen_addresses()[0].clone()).expect("a whole address");
    let mut nodes = Vec::new();
    for n in 2..6 {
        let node = behind_nat(n, &relay).await;
        let placed = tokio::time::timeout(30 * SETTLED, node.reserve(through.clone())).await;
        placed.expect("the relay takes the connection").expect("it has room");
        nodes.push(node);
    }
    // By then the relay has closed the connections of peers that it has no use for.
    tokio::time::sleep(3 * SETTLED).await;
    for node in &nodes {
        let lost = relay.shared.contacts.lock().get(&node.peer_id()).last_seen;
        assert_eq!(lost, None, "the relay has never lost the node");
    }
    for network in nodes.iter().chain([&relay]) {
        network.stop().await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_node_understands_that_its_relay_lacks_a_peer() {
    let relay = relay(1, Relaying::Anybody).await;
    let node = behind_nat(2, &relay).await;
    let through = relay_of(relay.listen_addresses()[0].clone()).expect("a whole address");
    node.reserve(through.clone()).await.expect("the relay has room");
    let absent = through.with_p2p(libp2p::PeerId::random()).expect("it names no peer yet");
    let error = node.dial_peer(absent).await.expect_err("the peer has no place");
    assert!(error.to_string().contains("not connected to its relay"), "{error}");
    node.stop().await;
    relay.stop().await;
}
