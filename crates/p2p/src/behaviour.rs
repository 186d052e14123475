//! The libp2p protocols of a node.

#![expect(
    unreachable_code,
    reason = "the derive of `NetworkBehaviour` wraps events that cannot occur"
)]

use std::time::Duration;

use libp2p::connection_limits::ConnectionLimits;
use libp2p::gossipsub::{
    AllowAllSubscriptionFilter, IdentityTransform, MaxCountSubscriptionFilter, MessageAuthenticity,
    MessageId, ValidationMode,
};
use libp2p::identity::Keypair;
use libp2p::kad::store::MemoryStore;
use libp2p::swarm::NetworkBehaviour;
use libp2p::swarm::behaviour::toggle::Toggle;
use libp2p::{
    StreamProtocol, allow_block_list, connection_limits, gossipsub, identify, kad, mdns, ping,
    relay,
};
use quorate_crypto::hash::sha256;

use crate::limits::{MAX_HANDSHAKES, MAX_TOPICS, MAX_WAITING_GOSSIP};
use crate::swarm::{PING, PING_TIMEOUT};
use crate::{NetworkError, Relaying, Settings, relays};

// A peer that receives more than it accepts in one gossipsub RPC drops the stream, and after five lost
// streams neither side gossips to the other until they connect again. So this node sends only RPCs that every
// node accepts, including nodes with gossipsub's own limit for control data.

/// Largest gossip message, bytes. Larger packets travel on streams.
pub const MAX_GOSSIP: usize = COMMON_RPC - READ_AHEAD;
/// Largest RPC that every node accepts, in bytes.
const COMMON_RPC: usize = 1024 * 1024;
/// Room between a message and the limit of its RPC, bytes: gossipsub reads 8 KiB at a time and compares
/// everything that it has read and not decoded with the limit, also the beginning of the next RPC.
/// Topic, tags and lengths take less than 100 bytes more.
const READ_AHEAD: usize = 16 * 1024;
/// Largest RPC that this node accepts, in bytes: one of [`COMMON_RPC`], and what is read ahead of
/// it.
const MAX_RPC: usize = COMMON_RPC + READ_AHEAD;

/// Bytes of control data (announced and requested message ids, subscriptions) in an RPC that every node
/// accepts: gossipsub's own limit.
const COMMON_CONTROL: usize = 16 * 1024;
/// Bytes that a message id takes in control data: a SHA-256 with its tag and length.
const ID: usize = 32 + 2;
/// Largest size of a topic in control data, in bytes: its name has 49, the rest are tags and
/// lengths.
const TOPIC: usize = 64;
/// Most messages announced to a peer in one RPC, and most requested from it between two heartbeats. If there
/// are more, each peer gets a random selection.
const MAX_IDS: usize = (COMMON_CONTROL - TOPIC) / ID;
/// Bytes of control data that this node accepts in an RPC: gossipsub's own limit of ids in one is 5,000.
const MAX_CONTROL: usize = 5_000 * ID + TOPIC;

const _: () = assert!(MAX_TOPICS * TOPIC <= MAX_CONTROL, "subscriptions fit into an RPC");
/// Most RPCs with announced messages taken from a peer between two heartbeats: it sends one for each
/// group.
const MAX_ANNOUNCEMENTS: usize = MAX_TOPICS;

/// Gossip is dropped if its sending could not begin within this time.
const PUBLISH_TIMEOUT: Duration = Duration::from_secs(2);

/// When this node receives a message larger than this, it tells its peers that it has it. For a
/// smaller one, telling them costs about as much as receiving the message twice.
const WORTH_A_WORD: usize = 16 * 1024;

/// A filter that limits how many topics a peer can subscribe to.
pub type Filter = MaxCountSubscriptionFilter<AllowAllSubscriptionFilter>;

/// All protocols of a node.
#[derive(NetworkBehaviour)]
pub struct Behaviour {
    pub limits: connection_limits::Behaviour,
    pub blocked: allow_block_list::Behaviour<allow_block_list::BlockedPeers>,
    pub ping: ping::Behaviour,
    pub identify: identify::Behaviour,
    pub kad: kad::Behaviour<MemoryStore>,
    pub gossip: gossipsub::Behaviour<IdentityTransform, Filter>,
    pub mdns: Toggle<mdns::tokio::Behaviour>,
    pub streams: libp2p_stream::Behaviour,
    /// Uses relays.
    pub relayed: relay::client::Behaviour,
    /// Is a relay.
    pub relay: Toggle<relay::Behaviour>,
}

/// A protocol of this network.
pub fn protocol(network: &str, name: &str) -> StreamProtocol {
    StreamProtocol::try_from_owned(format!("/quorate/{network}/{name}"))
        .expect("it begins with a slash")
}

impl Behaviour {
    /// Sets up the protocols for a node.
    ///
    /// # Errors
    /// [`NetworkError::Setup`] if a protocol refuses its settings or mDNS its sockets.
    pub fn new(
        key: &Keypair,
        settings: &Settings,
        relayed: relay::client::Behaviour,
        relay: Option<relay::Config>,
    ) -> Result<Self, NetworkError> {
        let setup = |error: String| NetworkError::Setup(error);
        let peer = key.public().to_peer_id();
        let kad_protocol = protocol(&settings.name, "kad/1");
        let mut kad = kad::Config::new(kad_protocol.clone());
        kad.set_query_timeout(Duration::from_secs(10));
        kad.set_provider_record_ttl(Some(Duration::from_secs(3600)));
        // The swarm task publishes the records more often. This is only the fallback.
        kad.set_provider_publication_interval(Some(Duration::from_secs(900)));
        let mut kad = kad::Behaviour::with_config(peer, MemoryStore::new(peer), kad);
        kad.set_mode(Some(kad::Mode::Server));

        let mdns = if settings.mdns {
            let config = mdns::Config::default();
            let behaviour = mdns::tokio::Behaviour::new(config, peer);
            Some(behaviour.map_err(|error| setup(format!("mDNS: {error}")))?)
        } else {
            None
        };
        let identify =
            identify::Config::new(protocol(&settings.name, "id/1").to_string(), key.public())
                .with_agent_version(format!("quorate/{}", settings.version))
                .with_push_listen_addr_updates(true)
                // Only the announced addresses, because peers refuse a message of more than 4 KiB.
                .with_hide_listen_addrs(true)
                // No cache, because the swarm task has better addresses: a peer also names some at which only
                // its own machine reaches it, and one wrong answer ends a dial.
                .with_cache_size(0);
        let relayed_peers =
            if settings.relay == Relaying::Anybody { relays::MAX_RESERVATIONS } else { 0 };
        let peers = settings.max_peers.saturating_add(relayed_peers);
        let limits = ConnectionLimits::default()
            .with_max_pending_incoming(Some(MAX_HANDSHAKES))
            .with_max_pending_outgoing(Some(64))
            .with_max_established(Some(peers.saturating_mul(2)))
            .with_max_established_per_peer(Some(4));
        Ok(Self {
            limits: connection_limits::Behaviour::new(limits),
            blocked: allow_block_list::Behaviour::default(),
            ping: ping::Behaviour::new(
                ping::Config::new().with_interval(PING).with_timeout(PING_TIMEOUT),
            ),
            identify: identify::Behaviour::new(identify),
            kad,
            gossip: gossip(settings).map_err(setup)?,
            mdns: mdns.into(),
            streams: libp2p_stream::Behaviour::new(),
            relayed,
            relay: relay.map(|config| relay::Behaviour::new(peer, config)).into(),
        })
    }
}

fn gossip(settings: &Settings) -> Result<gossipsub::Behaviour<IdentityTransform, Filter>, String> {
    let config = gossip_config(&settings.name).build().map_err(|error| error.to_string())?;
    gossip_with(config)
}

/// Messages are anonymous and identified by their content, so the same block published by four
/// producers is one message. This node passes a message on only after it has checked it.
fn gossip_config(network: &str) -> gossipsub::ConfigBuilder {
    let mut config = gossipsub::ConfigBuilder::default();
    config
        .protocol_id_prefix(format!("/quorate/{network}/meshsub"))
        .validation_mode(ValidationMode::Anonymous)
        .validate_messages()
        .message_id_fn(|message| MessageId::new(&sha256(&message.data).0))
        .max_transmit_size(MAX_RPC)
        .max_control_message_size(MAX_CONTROL)
        .max_control_messages_sent(MAX_IDS)
        .max_ihave_messages_heartbeat(MAX_ANNOUNCEMENTS)
        .heartbeat_initial_delay(Duration::from_millis(200))
        .publish_queue_duration(PUBLISH_TIMEOUT)
        .connection_handler_queue_len(MAX_WAITING_GOSSIP)
        .idontwant_message_size_threshold(WORTH_A_WORD);
    config
}

fn gossip_with(
    config: gossipsub::Config,
) -> Result<gossipsub::Behaviour<IdentityTransform, Filter>, String> {
    let filter = MaxCountSubscriptionFilter {
        filter: AllowAllSubscriptionFilter {},
        max_subscribed_topics: MAX_TOPICS,
        max_subscriptions_per_request: MAX_TOPICS,
    };
    gossipsub::Behaviour::new_with_subscription_filter(
        MessageAuthenticity::Anonymous,
        config,
        filter,
    )
    .map_err(str::to_owned)
}

#[cfg(test)]
mod tests;
