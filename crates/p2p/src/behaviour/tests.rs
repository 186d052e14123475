//! Gossip between two real swarms at its limits. One of them may have gossipsub's own limits, as nodes
//! of older releases do.

use std::collections::BTreeSet;
use std::time::Duration;

use futures::StreamExt as _;
use libp2p::gossipsub::{self, ConfigBuilder, IdentTopic, IdentityTransform};
use libp2p::swarm::SwarmEvent;
use libp2p::{Swarm, SwarmBuilder, noise, tcp, yamux};
use tokio::time::timeout;

use super::{COMMON_CONTROL, COMMON_RPC, Filter, MAX_GOSSIP, MAX_IDS, gossip_config, gossip_with};

type Gossip = gossipsub::Behaviour<IdentityTransform, Filter>;

/// A test that takes longer than this has failed.
const DEADLINE: Duration = Duration::from_secs(60);
/// How many messages the queue to a peer can hold.
const QUEUED: usize = 100;
/// Time between two announcements of everything that a node has.
const HEARTBEAT: Duration = Duration::from_millis(50);

fn topic() -> IdentTopic {
    IdentTopic::new(format!("user_channel_{}", uuid::Uuid::from_u128(7)))
}

/// The gossipsub limits of a node.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum Limits {
    Own,
    Gossipsub,
}

impl Limits {
    fn config(self) -> ConfigBuilder {
        let mut config = gossip_config("test");
        if self == Self::Gossipsub {
            config
                .max_transmit_size(COMMON_RPC)
                .max_control_message_size(COMMON_CONTROL)
                .max_control_messages_sent(5_000)
                .max_ihave_messages_heartbeat(10);
        }
        config
    }
}

/// A node without a mesh, so that each heartbeat announces all its messages to every peer.
fn node(limits: Limits) -> Swarm<Gossip> {
    let config = limits
        .config()
        .mesh_outbound_min(0)
        .mesh_n_low(0)
        .mesh_n(0)
        .mesh_n_high(0)
        .heartbeat_interval(HEARTBEAT)
        .history_length(10_000)
        .history_gossip(10_000)
        .build()
        .expect("good settings");
    let mut swarm = SwarmBuilder::with_new_identity()
        .with_tokio()
        .with_tcp(tcp::Config::default(), noise::Config::new, yamux::Config::default)
        .expect("a transport")
        .with_behaviour(|_| gossip_with(config).expect("good settings"))
        .expect("a behaviour")
        .with_swarm_config(|config| config.with_idle_connection_timeout(DEADLINE))
        .build();
    swarm.behaviour_mut().subscribe(&topic()).expect("subscribed");
    swarm
}

/// A node that publishes and one that listens.
struct Pair {
    from: Swarm<Gossip>,
    to: Swarm<Gossip>,
    heard: BTreeSet<Vec<u8>>,
}

impl Pair {
    async fn new(from: Limits, to: Limits) -> Self {
        let (mut from, mut to) = (node(from), node(to));
        to.listen_on("/ip4/127.0.0.1/tcp/0".parse().expect("an address")).expect("it listens");
        let address = loop {
            if let SwarmEvent::NewListenAddr { address, .. } = to.select_next_some().await {
                break address;
            }
        };
        from.dial(address).expect("dialed");
        let mut pair = Self { from, to, heard: BTreeSet::new() };
        pair.until("connected", |pair| {
            pair.from.behaviour().all_peers().any(|(_, t)| t.len() == 1)
        })
        .await;
        pair
    }

    async fn until(&mut self, what: &str, mut done: impl FnMut(&mut Self) -> bool) {
        let run = async {
            while !done(self) {
                let again = tokio::time::sleep(HEARTBEAT);
                tokio::select! {
                    _ = self.from.select_next_some() => {}
                    event = self.to.select_next_some() => {
                        if let SwarmEvent::Behaviour(gossipsub::Event::Message { message, .. }) = event {
                            self.heard.insert(message.data);
                        }
                    }
                    () = again => {}
                }
            }
        };
        timeout(DEADLINE, run).await.unwrap_or_else(|_| panic!("never: {what}"));
    }

    /// Publishes a message. If no queue has room for it, the node announces it, and the peer requests it.
    fn publish(&mut self, data: &[u8]) {
        let _ = self.from.behaviour_mut().publish(topic(), data);
    }
}

/// If an announcement is larger than the peer accepts, the peer closes the stream, and the two
/// nodes never gossip again.
#[tokio::test]
#[ignore = "slow"]
async fn more_messages_than_fit_into_an_announcement_do_not_end_gossip() {
    use Limits::{Gossipsub, Own};
    for (from, to) in [(Own, Own), (Own, Gossipsub), (Gossipsub, Own)] {
        let mut pair = Pair::new(from, to).await;
        let count = 4 * MAX_IDS;
        for n in 1..=count {
            pair.publish(&(n as u64).to_be_bytes());
            // A message for which the queue has no room is announced only, which older releases cannot do
            // for so many.
            if n % QUEUED == 0 || n == count {
                let what = format!("{from:?} to {to:?}: {n} messages");
                pair.until(&what, |pair| pair.heard.len() == n).await;
            }
        }
        // Each heartbeat announces all messages again. After five lost streams a node would stop gossiping.
        for n in 0..20 {
            let last = format!("message {n} after the others").into_bytes();
            pair.publish(&last);
            let what = format!("{from:?} to {to:?}: message {n} after the others");
            pair.until(&what, |pair| pair.heard.contains(&last)).await;
            let pause = tokio::time::Instant::now() + HEARTBEAT;
            pair.until("a heartbeat", |_| tokio::time::Instant::now() >= pause).await;
        }
    }
}

#[tokio::test]
async fn the_largest_messages_arrive_one_behind_the_other() {
    for to in [Limits::Own, Limits::Gossipsub] {
        let mut pair = Pair::new(Limits::Own, to).await;
        for n in 0..20 {
            pair.publish(&vec![n; MAX_GOSSIP]);
        }
        pair.until(&format!("all of them at {to:?}"), |pair| pair.heard.len() == 20).await;
    }
}
