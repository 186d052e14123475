//! Lets a node join with a seed alone: the seed names URLs of nodes of the group, with a token. While the
//! group has no peers, this node asks those nodes where the members are.
//!
//! It calls only the seed's URLs, without redirects, and reads only small answers. A member's own
//! signature proves at which peer it is. This node tries all other addresses in an answer, and the handshake
//! shows which peer is there.

use std::sync::Arc;
use std::time::Duration;

use backon::{BackoffBuilder as _, ExponentialBuilder};
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use libp2p::multiaddr::Protocol;
use libp2p::{Multiaddr, PeerId};
use quorate_ledger::chain::seed::{ChainUrl, Seed};
use quorate_ledger::encoding::ids::GroupId;
use quorate_ledger::governance::audience::Audience;
use reqwest::{Client, Url, redirect};
use serde::{Deserialize, Serialize};
use tokio::time::timeout;

use crate::limits::{MAX_SEED_ADDRESSES, MAX_SEED_ANSWER, MAX_SEED_MEMBERS};
use crate::presence::Presence;
use crate::swarm::{SwarmCommand, split_peer};
use crate::{Network, Proxy, is_loopback, known, now_ms};

/// The pauses between rounds while no peer of the group is connected.
const PAUSES: ExponentialBuilder = ExponentialBuilder::new()
    .with_min_delay(Duration::from_secs(1))
    .with_max_delay(Duration::from_secs(60))
    .without_max_times();
/// How often this node checks whether the group has lost all its peers.
const WATCH: Duration = Duration::from_secs(5);
/// How long a node may take to answer.
const TIMEOUT: Duration = Duration::from_secs(10);

/// What a node tells callers with a token for its group.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct Introduction {
    /// Name of its network.
    pub network: String,
    /// Its peer id.
    pub peer_id: String,
    /// Its own addresses.
    #[serde(deserialize_with = "known::addresses")]
    pub addresses: Vec<Multiaddr>,
    /// Signed presence items of the group's members, in base64, its own first.
    pub members: Vec<String>,
}

/// The result of asking a URL.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SeedLookup {
    /// The URL, without its token.
    pub url: String,
    /// When, milliseconds since the Unix epoch.
    pub time_ms: u64,
    /// Members that it named.
    pub members: usize,
    /// Why the answer did not help; `None` if it did.
    pub error: Option<String>,
}

impl Network {
    /// What this node tells others about a group of which it is a member.
    #[must_use]
    pub fn introduction(&self, group: GroupId) -> Introduction {
        let groups = self.shared.groups.read();
        let Some(member) = groups.get(&group) else { return Introduction::default() };
        let mut items: Vec<&Presence> = member.table.iter().collect();
        let connected = |item: &Presence| member.peers.contains(&item.peer);
        items.sort_unstable_by_key(|item| (!connected(item), std::cmp::Reverse(item.time_ms)));
        // Only members learn where the other members of a closed group are.
        let is_closed = matches!(member.door.rule.audience, Audience::Members(_));
        let others = items.iter().map(|item| &item.raw).filter(|_| !is_closed);
        let items = member.item.iter().chain(others).take(MAX_SEED_MEMBERS);
        Introduction {
            network: self.name.to_string(),
            peer_id: self.local.to_string(),
            addresses: self.announced_addresses(),
            members: items.map(|item| STANDARD.encode(item)).collect(),
        }
    }

    /// Asks the nodes in the seed whenever the group has no peers, until this node leaves the group. Must be
    /// called inside a runtime.
    pub fn ask_seed(&self, group: GroupId, seed: &str) {
        // The seed was checked when the group was joined.
        let urls = Seed::parse(seed).map(|seed| seed.urls).unwrap_or_default();
        let mark = self.shared.groups.read().get(&group).map(|member| Arc::clone(&member.stay));
        let Some(mark) = mark.filter(|_| !urls.is_empty()) else { return };
        let client = || {
            Proxy::for_requests(self.proxy.as_deref(), Client::builder())
                .redirect(redirect::Policy::none())
                .timeout(TIMEOUT)
                .user_agent(concat!("quorate/", env!("CARGO_PKG_VERSION")))
        };
        // Only `https:` URLs need the certificates of the system, which some machines lack.
        let secure =
            |url: &ChainUrl| Url::parse(&url.base).is_ok_and(|url| url.scheme() == "https");
        let with_system = urls.iter().any(secure).then(|| client().build().ok()).flatten();
        match with_system.map_or_else(|| client().tls_certs_only([]).build(), Ok) {
            Ok(client) => drop(tokio::spawn(keep_asking(self.clone(), client, group, urls, mark))),
            Err(error) => tracing::warn!(%group, %error, "the nodes of the seed cannot be queried"),
        }
    }

    /// Whether the group has not been left since it was joined with this mark.
    pub(crate) fn stays(&self, group: GroupId, mark: &Arc<()>) -> bool {
        let groups = self.shared.groups.read();
        let here = groups.get(&group).is_some_and(|member| Arc::ptr_eq(&member.stay, mark));
        here && !*self.shared.stopped.borrow()
    }

    /// Waits for this time, or until the network stops.
    pub(crate) async fn pause(&self, time: Duration) {
        let mut stopped = self.shared.stopped.subscribe();
        // In either case the caller checks whether the network has stopped.
        let _ = timeout(time, stopped.wait_for(|stop| *stop)).await;
    }

    fn note_asked(&self, group: GroupId, asked: Vec<SeedLookup>) {
        if let Some(member) = self.shared.groups.write().get_mut(&group) {
            member.asked = asked;
        }
    }

    /// The results of the last requests to the nodes in a group's seed. Empty if none was necessary.
    #[must_use]
    pub fn asked(&self, group: GroupId) -> Vec<SeedLookup> {
        self.shared.groups.read().get(&group).map(|m| m.asked.clone()).unwrap_or_default()
    }
}

async fn keep_asking(
    network: Network,
    client: Client,
    group: GroupId,
    urls: Vec<ChainUrl>,
    mark: Arc<()>,
) {
    let mut pauses = PAUSES.build();
    while network.stays(group, &mark) {
        if !network.group_peers(group).is_empty() {
            pauses = PAUSES.build();
            network.pause(WATCH).await;
            continue;
        }
        let mut all = Vec::new();
        for url in &urls {
            let result = ask(&network, &client, group, url).await;
            all.push(SeedLookup {
                url: url.base.chars().filter(|c| !c.is_control()).take(256).collect(),
                time_ms: now_ms(),
                members: *result.as_ref().unwrap_or(&0),
                error: result.err(),
            });
        }
        network.note_asked(group, all);
        network.pause(pauses.next().expect("the pauses do not end")).await;
    }
}

/// Asks one node; returns how many members it named.
async fn ask(
    network: &Network,
    client: &Client,
    group: GroupId,
    url: &ChainUrl,
) -> Result<usize, String> {
    let base = Url::parse(&url.base).map_err(|error| format!("not a URL: {error}"))?;
    if !matches!(base.scheme(), "http" | "https") {
        let scheme = base.scheme();
        return Err(format!(
            "{scheme} URLs cannot be queried: pass an address to `quorate peer add`"
        ));
    }
    let path = format!("{}/api/v1/node/{group}/peers", url.base.trim_end_matches('/'));
    let mut request = client.get(path);
    if let Some(token) = &url.jwt {
        request = request.bearer_auth(token);
    }
    let mut response = Proxy::send(network.proxy.as_deref(), request).await?;
    if !response.status().is_success() {
        return Err(match response.status().as_u16() {
            401 | 403 => "it refuses the seed's token: ask for a new seed".to_owned(),
            404 => "it is not in the group".to_owned(),
            status => format!("it answered {status}"),
        });
    }
    let mut body = Vec::new();
    while let Some(part) = response.chunk().await.map_err(|error| innermost(&error))? {
        if body.len() + part.len() > MAX_SEED_ANSWER {
            return Err("its answer is too long".to_owned());
        }
        body.extend_from_slice(&part);
    }
    let answer: Introduction =
        serde_json::from_slice(&body).map_err(|_| "this is not the API of a node".to_owned())?;
    take(network, group, &base, answer)
}

/// Learns the members and addresses in an answer, and dials them.
fn take(
    network: &Network,
    group: GroupId,
    base: &Url,
    answer: Introduction,
) -> Result<usize, String> {
    let peer: PeerId =
        answer.peer_id.parse().map_err(|_| "this is not the API of a node".to_owned())?;
    if peer == network.local {
        return Err(
            "the URL leads back to this node: the node that created the seed must set api.public_url, and create a \
             new seed"
                .to_owned(),
        );
    }
    if answer.network != *network.name {
        let theirs: String = answer.network.chars().filter(|c| !c.is_control()).take(64).collect();
        return Err(format!(
            "its network is named {theirs:?}, this node's {:?}: set network.name",
            network.name
        ));
    }
    let items =
        answer.members.iter().take(MAX_SEED_MEMBERS).filter_map(|item| STANDARD.decode(item).ok());
    let items = items.filter_map(|item| Presence::open(&item, now_ms()));
    let members: Vec<Presence> = items.filter(|item| item.group == group).collect();
    let count = members.len();
    for item in members {
        network.try_command(SwarmCommand::Heard(item));
    }
    let said =
        answer.addresses.iter().take(MAX_SEED_ADDRESSES).map(|address| split_peer(address).0);
    let mut addresses: Vec<Multiaddr> = said.collect();
    // A node behind port forwarding or in a container does not know the address at which others reach it. The
    // host of its URL is that address.
    let seen: Vec<Multiaddr> = addresses.iter().filter_map(|a| at_host(a, base)).collect();
    // If the node is on another machine, its loopback addresses would lead to this one.
    let near = seen.iter().any(is_loopback);
    addresses.retain(|address| near || !is_loopback(address));
    addresses.extend(seen);
    addresses.sort_unstable();
    addresses.dedup();
    network.try_command(SwarmCommand::Try(peer, addresses));
    Ok(count)
}

/// The same port at the host of a URL.
fn at_host(address: &Multiaddr, url: &Url) -> Option<Multiaddr> {
    let host = url.host_str()?;
    let bare = host.trim_start_matches('[').trim_end_matches(']');
    let host = match bare.parse::<std::net::IpAddr>() {
        Ok(ip) => Protocol::from(ip),
        Err(_) => Protocol::Dns(bare.to_owned().into()),
    };
    address.replace(0, |_| Some(host))
}

/// The last cause of an error: "connection refused" says more than "error sending request".
pub(crate) fn innermost(error: &dyn std::error::Error) -> String {
    let mut cause = error;
    while let Some(next) = cause.source() {
        cause = next;
    }
    cause.to_string().chars().filter(|c| !c.is_control()).take(200).collect()
}

#[cfg(test)]
mod tests {
    use super::{Introduction, at_host};
    use libp2p::Multiaddr;
    use reqwest::Url;

    #[test]
    fn a_node_is_looked_for_at_the_host_of_its_url() {
        let address: Multiaddr = "/ip4/172.17.0.2/udp/7002/quic-v1".parse().expect("an address");
        for (url, expected) in [
            ("http://node.example:8002/x", "/dns/node.example/udp/7002/quic-v1"),
            ("https://10.1.2.3", "/ip4/10.1.2.3/udp/7002/quic-v1"),
            ("http://[::1]:8002", "/ip6/::1/udp/7002/quic-v1"),
        ] {
            let found = at_host(&address, &Url::parse(url).expect("a URL"));
            assert_eq!(found.expect("it has a host").to_string(), expected);
        }
    }

    #[test]
    fn an_address_of_a_later_release_does_not_spoil_the_others() {
        let answer = r#"{"network": "test", "peer_id": "x", "members": [],
            "addresses": ["/carrier-pigeon/7", "/ip4/10.0.0.1/tcp/7002", 5]}"#;
        let answer: Introduction = serde_json::from_str(answer).expect("an answer");
        let good: Multiaddr = "/ip4/10.0.0.1/tcp/7002".parse().expect("an address");
        assert_eq!(answer.addresses, [good]);
    }
}
