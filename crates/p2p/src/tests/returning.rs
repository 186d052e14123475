//! Nodes connect again after restarts, after connections that died without notice, and while strangers take
//! up all connections.

use std::collections::VecDeque;
use std::net::SocketAddr;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use futures::StreamExt as _;
use libp2p::Multiaddr;
use quorate_ledger::encoding::ids::GroupId;
use tokio::io::AsyncReadExt as _;
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::watch;
use tokio::time::timeout;
use uuid::Uuid;

use super::{DEADLINE, Got, Inbox, anywhere, group, join, join_both, key, settings, sink, until};
use crate::frame::{Frame, FrameKind};
use crate::presence::Presence;
use crate::swarm::SETTLED;
use crate::{Network, NetworkError, Settings, Unreachable, now_ms};

fn two_dirs() -> [tempfile::TempDir; 2] {
    [(); 2].map(|()| tempfile::tempdir().expect("a directory"))
}

/// The addresses without the peer id, to listen on them again.
fn bare(network: &Network) -> Vec<Multiaddr> {
    network.listen_addresses().iter().map(|a| crate::swarm::split_peer(a).0).collect()
}

async fn start(n: u8, listen: Vec<Multiaddr>, bootstrap: Vec<Multiaddr>, dir: &Path) -> Network {
    let network = Network::start(settings(listen, bootstrap), &key(n)).await.expect("started");
    network.remember(dir).await.expect("running");
    network
}

/// Gossips until the other node has received it: the protocols above retransmit, too.
async fn hears(from: &Network, to: &mut Inbox, word: u8) {
    let exchange = async {
        for again in 0_u32.. {
            let packet: Vec<u8> = [&[word], &again.to_be_bytes()[..]].concat();
            from.gossip(group(), packet.into());
            let wait = async {
                while !matches!(to.recv().await, Some(Got::Packet(b, _)) if b[0] == word) {}
            };
            if timeout(Duration::from_millis(200), wait).await.is_ok() {
                return;
            }
        }
    };
    timeout(DEADLINE, exchange).await.unwrap_or_else(|_| panic!("{word} is heard"));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn restarted_nodes_meet_again_without_their_bootstrap_node() {
    let dirs = two_dirs();
    let bootstrap = super::start(1, &[]).await;
    let meet = bootstrap.listen_addresses();
    let a = start(2, anywhere(), meet.clone(), dirs[0].path()).await;
    let b = start(3, anywhere(), meet.clone(), dirs[1].path()).await;
    let _inboxes = join_both(&a, &b).await;
    let places = [bare(&a), bare(&b)];
    for network in [bootstrap, a, b] {
        network.stop().await;
    }
    let [place_a, place_b] = places;
    let a = start(2, place_a, meet.clone(), dirs[0].path()).await;
    let b = start(3, place_b, meet, dirs[1].path()).await;
    let before = b.reachability(group(), &key(12).public());
    assert_eq!(before.reason, Some(Unreachable::NotHeardOf), "the group is not joined yet");
    let _inboxes = join_both(&a, &b).await;
    let reach = b.reachability(group(), &key(12).public());
    assert_eq!((reach.connected, reach.peer), (true, Some(a.peer_id())));
    a.stop().await;
    let reason = || b.reachability(group(), &key(12).public()).reason;
    until("the reason is known", || reason() == Some(Unreachable::Refused)).await;
    assert!(b.reachability(group(), &key(12).public()).last_seen.is_some());
    b.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn who_leaves_a_group_is_not_looked_for_in_it() {
    let a = super::start(2, &[]).await;
    let b = super::start(3, &[&a]).await;
    let _inboxes = join_both(&a, &b).await;
    let known_in =
        |group| a.reachability(group, &key(13).public()).reason != Some(Unreachable::NotHeardOf);
    until("it says where its member is", || known_in(group())).await;
    b.leave(group()).await.expect("left");
    until("the others notice", || !known_in(group())).await;

    // An item arrives late. One of another group follows on the same stream, and shows when that has happened.
    let other = GroupId(Uuid::from_u128(8));
    a.join(other, key(12), sink().0).await.expect("joined");
    for group in [group(), other] {
        let payload = Presence::sign(group, &key(13), b.peer_id(), &[], now_ms()).into();
        b.links.send(a.peer_id(), Frame { kind: FrameKind::Presence, group, payload });
    }
    until("both items have arrived", || known_in(other)).await;
    assert!(!known_in(group()));

    let _inbox = join(&b, 3).await;
    until("it is known again when it comes back", || known_in(group())).await;
    a.stop().await;
    b.stop().await;
}

/// A TCP relay between two nodes that can disconnect each side separately.
struct TcpProxy {
    address: SocketAddr,
    /// While true, nothing that arrives is passed on.
    silent: watch::Sender<bool>,
    /// While true, the relay disconnects the side that dialed, and the other side does not notice.
    cut: watch::Sender<bool>,
}

impl TcpProxy {
    async fn to(target: SocketAddr) -> Self {
        let listener = TcpListener::bind("127.0.0.1:0").await.expect("a free port");
        let address = listener.local_addr().expect("bound");
        let (silent, cut) = (watch::Sender::new(false), watch::Sender::new(false));
        let (quiet, ends) = (silent.subscribe(), cut.subscribe());
        tokio::spawn(async move {
            while let Ok((near, _)) = listener.accept().await {
                if *quiet.borrow() || *ends.borrow() {
                    continue;
                }
                if let Ok(far) = TcpStream::connect(target).await {
                    tokio::spawn(carry(near, far, quiet.clone(), ends.clone()));
                }
            }
        });
        Self { address, silent, cut }
    }

    fn multiaddr(&self) -> Multiaddr {
        format!("/ip4/127.0.0.1/tcp/{}", self.address.port()).parse().expect("an address")
    }
}

/// Carries bytes both ways until one end closes, or the cable is cut or silent. A cut keeps the far end open
/// and sends it nothing.
async fn carry(
    mut near: TcpStream,
    mut far: TcpStream,
    mut silent: watch::Receiver<bool>,
    mut cut: watch::Receiver<bool>,
) {
    let ended = tokio::select! {
        _ = tokio::io::copy_bidirectional(&mut near, &mut far) => true,
        _ = silent.wait_for(|silent| *silent) => false,
        _ = cut.wait_for(|cut| *cut) => false,
    };
    if ended {
        return;
    }
    if *cut.borrow() {
        drop(near);
        // Reads until the far end closes, so that a full buffer does not reveal the cut.
        let mut rest = [0; 4096];
        while far.read(&mut rest).await.is_ok_and(|count| count > 0) {}
    } else {
        // Both ends stay open and receive nothing.
        let (mut one, mut two) = ([0; 4096], [0; 4096]);
        loop {
            let ended = tokio::select! {
                read = near.read(&mut one) => read,
                read = far.read(&mut two) => read,
            };
            if !ended.is_ok_and(|count| count > 0) {
                break;
            }
        }
    }
}

fn socket(network: &Network) -> SocketAddr {
    let address = &bare(network)[0];
    let port = address.to_string().rsplit('/').next().and_then(|port| port.parse().ok());
    SocketAddr::from(([127, 0, 0, 1], port.expect("a TCP address")))
}

/// Two members, the second of which has dialed the first through a cable.
async fn over_a_cable(dirs: [&Path; 2]) -> (Network, Network, TcpProxy, Inbox, Inbox) {
    let a = start(2, anywhere(), Vec::new(), dirs[0]).await;
    let cable = TcpProxy::to(socket(&a)).await;
    let b = start(3, anywhere(), vec![cable.multiaddr()], dirs[1]).await;
    let (mut at_a, mut at_b) = join_both(&a, &b).await;
    hears(&a, &mut at_b, 1).await;
    hears(&b, &mut at_a, 2).await;
    (a, b, cable, at_a, at_b)
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "slow"]
async fn a_line_that_falls_silent_is_replaced() {
    let dirs = two_dirs();
    let (a, b, cable, mut at_a, mut at_b) = over_a_cable([dirs[0].path(), dirs[1].path()]).await;
    cable.silent.send_replace(true);
    // Each node knows the address at which the other listens, so they can connect without the cable.
    hears(&a, &mut at_b, 3).await;
    hears(&b, &mut at_a, 4).await;
    a.stop().await;
    b.stop().await;
}

/// gossipsub announces its subscriptions only on the first connection. The first node still holds the old
/// connection when the second one dials again.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn who_comes_back_while_its_old_connection_is_still_held_hears_gossip_again() {
    let dirs = two_dirs();
    let (a, b, cable, mut at_a, mut at_b) = over_a_cable([dirs[0].path(), dirs[1].path()]).await;
    // Before that, a second connection may be one of several made at once.
    tokio::time::sleep(SETTLED).await;
    cable.cut.send_replace(true);
    // The node may be without a connection for less than a millisecond, which polling would miss.
    super::connected(&mut at_b).await;
    hears(&a, &mut at_b, 3).await;
    hears(&b, &mut at_a, 4).await;
    assert_eq!(b.group_peers(group()), [a.peer_id()]);
    a.stop().await;
    b.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn connections_that_say_nothing_do_not_keep_members_out() {
    let dirs = two_dirs();
    let a = start(2, anywhere(), Vec::new(), dirs[0].path()).await;
    let to = socket(&a);
    let mut idle = VecDeque::new();
    for _ in 0..400 {
        idle.push_back(TcpStream::connect(to).await.expect("the system accepts"));
    }
    // Peers that are disconnected connect again, faster than a handshake could time out.
    let crowd = tokio::spawn(async move {
        loop {
            tokio::time::sleep(Duration::from_millis(20)).await;
            idle.pop_front();
            idle.extend(TcpStream::connect(to).await);
        }
    });
    let b = start(3, anywhere(), a.listen_addresses(), dirs[1].path()).await;
    let _inboxes = join_both(&a, &b).await;
    crowd.abort();
    a.stop().await;
    b.stop().await;
}

/// If two nodes listened on one port, each would receive some of the connections of the other.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_port_of_another_node_is_refused_and_free_after_its_stop() {
    let listen: Vec<Multiaddr> = ["/ip4/127.0.0.1/tcp/0", "/ip4/127.0.0.1/udp/0/quic-v1"]
        .map(|text| text.parse().expect("an address"))
        .into();
    let first = Network::start(settings(listen, Vec::new()), &key(1)).await.expect("started");
    let taken = bare(&first);
    assert_eq!(taken.len(), 2);
    for address in &taken {
        let second = Network::start(settings(vec![address.clone()], Vec::new()), &key(2)).await;
        let Err(NetworkError::Listen { address: refused, why }) = second else {
            panic!("{address} is shared");
        };
        assert_eq!(&refused, address);
        assert!(why.contains("in use"), "{why}");
    }
    // When a connection ends, its port stays in TIME_WAIT.
    let other = Network::start(settings(anywhere(), first.listen_addresses()), &key(3)).await;
    let other = other.expect("started");
    until("they meet", || !first.peers().is_empty()).await;
    first.stop().await;
    let again = Network::start(settings(taken, Vec::new()), &key(1)).await.expect("free again");
    again.stop().await;
    other.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn it_is_said_why_a_peer_cannot_be_reached() {
    let here = Network::start(settings(anywhere(), Vec::new()), &key(1)).await.expect("started");
    let foreign = Settings { name: "other".to_owned(), ..settings(anywhere(), Vec::new()) };
    let foreign = Network::start(foreign, &key(2)).await.expect("started");
    let stranger =
        Network::start(settings(anywhere(), Vec::new()), &key(3)).await.expect("started");
    let told = async |peer: libp2p::PeerId, reason: Unreachable| {
        let known = || here.reachability_of(&peer.to_bytes()).reason.as_ref() == Some(&reason);
        until(&format!("{reason:?}"), known).await;
    };
    let added = here.add_peer(foreign.listen_addresses()[0].clone(), DEADLINE).await;
    assert_eq!((added.peer, added.kept), (Some(foreign.peer_id()), true));
    told(foreign.peer_id(), Unreachable::OtherNetwork("other".to_owned())).await;
    assert!(here.remove_peer(foreign.peer_id()).await);
    assert!(!here.kept_peers().contains_key(&foreign.peer_id()));

    // Another peer answers at the address of a peer that is gone.
    let gone = crate::peer_of(&key(9)).expect("a key");
    let address = bare(&stranger)[0].clone().with(libp2p::multiaddr::Protocol::P2p(gone));
    let added = here.add_peer(address, DEADLINE).await;
    assert!(added.kept && added.error.is_some(), "{added:?}");
    told(gone, Unreachable::WrongPeer(stranger.peer_id())).await;
    for network in [here, foreign, stranger] {
        network.stop().await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_peer_that_speaks_only_old_stream_protocols_is_named_as_too_old() {
    let here = super::start(1, &[]).await;
    let old_settings = Settings { version: "0.6.0", ..settings(anywhere(), Vec::new()) };
    let old_key = crate::keypair(&key(2)).expect("a key");
    let mut old = crate::swarm::build(&old_key, &old_settings, Arc::default(), &here.shared)
        .expect("a swarm");
    let mut control = old.behaviour().streams.new_control();
    let _accepted = ["packets/2", "packets/1"]
        .map(|name| control.accept(crate::behaviour::protocol("test", name)).expect("not in use"));
    let peer = old.local_peer_id().to_bytes();
    old.dial(here.listen_addresses()[0].clone()).expect("an address");
    let running = tokio::spawn(old.count());

    let is_named = || {
        let reach = here.reachability_of(&peer);
        !reach.connected && reach.reason == Some(Unreachable::TooOld("quorate/0.6.0".to_owned()))
    };
    until("the peer is disconnected and named", is_named).await;
    let reason = here.reachability_of(&peer).reason.expect("a reason");
    assert_eq!(reason.code(), "too_old");
    assert!(reason.to_string().contains("(quorate/0.6.0): update it"), "{reason}");

    running.abort();
    let updated = super::start(2, &[&here]).await;
    until("the updated peer stays", || {
        let is_identified = here.peers().values().any(|info| !info.agent.is_empty());
        is_identified && here.reachability_of(&peer).reason.is_none()
    })
    .await;
    updated.stop().await;
    here.stop().await;
}
