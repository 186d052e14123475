//! The peers of the node, and the members that it cannot reach.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use axum::Json;
use axum::extract::{Path, State};
use libp2p::{Multiaddr, PeerId};
use quorate_crypto::member::MemberPublicKey;
use quorate_node::node::Hosted;
use quorate_p2p::{Added, Reachability};
use serde_json::{Value, json};
use tokio::time::timeout;

use crate::http::access::Authorization;
use crate::http::input::JsonInput;
use crate::limits::MAX_ADDED_ADDRESSES;
use crate::routes::{Endpoint, endpoint, must};
use crate::{ApiError, Context, HandlerResult};

/// Longest wait for a peer that is added.
const DIAL_TIMEOUT: Duration = Duration::from_secs(10);
/// How long the list waits for a group's answer about its producers.
const QUERY_TIMEOUT: Duration = Duration::from_secs(2);

/// The paths of this module.
pub fn endpoints() -> Vec<Endpoint> {
    vec![
        endpoint!(GET "/api/v1/peers", Operate, list,
            "Connected peers, those kept in the address book, and members of groups", [],
            "peers [{peer_id, connected, address, addresses, agent, kept, groups, last_seen, tried, reason, message}], members [{group_id, member, role, connected, peer_id, last_seen, tried, reason, message}], seeds [{group_id, url, time_ms, members, error}]"),
        endpoint!(POST "/api/v1/peers", Operate, add,
            "Connects to multiaddrs, and keeps them in the address book",
            [must("addresses", "array")],
            "added [{address, peer_id, kept, connected, error}]"),
        endpoint!(POST "/api/v1/peers/remove", Operate, remove,
            "Forgets a peer's addresses and closes its connections", [must("peer_id", "string")],
            "peer_id, known"),
        endpoint!(GET "/api/v1/node/{gid}/peers", Join, introduce,
            "Where members of the group are, for a node that joins", [],
            "network, peer_id, addresses, members [signed presence item, base64]"),
    ]
}

/// Adds to a peer or member when it was last connected, and why it is not connected now.
fn with_reach(mut shown: Value, reach: &Reachability) -> Value {
    shown["connected"] = json!(reach.connected);
    shown["peer_id"] = json!(reach.peer.map(|peer| peer.to_string()));
    shown["last_seen"] = json!(reach.last_seen);
    shown["reason"] = json!(reach.reason.as_ref().map(|reason| reason.code()));
    shown["message"] = json!(reach.reason.as_ref().map(ToString::to_string));
    shown
}

/// As [`with_reach`], with the address that this node has tried in vain. Only operators get that.
fn with_address(mut shown: Value, reach: &Reachability) -> Value {
    shown["tried"] = json!(reach.address.as_ref().filter(|_| !reach.connected));
    with_reach(shown, reach)
}

/// The members that this node knows and cannot reach. Asks no group, so it answers at once.
pub fn unreachable(ctx: &Context, pass: &Authorization) -> Vec<Value> {
    let network = &ctx.node.network();
    let mut missing = Vec::new();
    for group in ctx.node.groups().into_iter().filter(|group| pass.sees(group.id())) {
        for member in network.known_members(group.id()) {
            let reach = network.reachability(group.id(), &member);
            if !reach.connected {
                let shown = json!({ "group_id": group.id(), "member": member });
                missing.push(with_reach(shown, &reach));
            }
        }
    }
    missing
}

/// The members of all groups but this node's own, with whether they can be reached.
async fn members(ctx: &Context) -> Vec<Value> {
    let network = &ctx.node.network();
    let mut all = Vec::new();
    for group in ctx.node.groups() {
        let id = group.id();
        let own = group.keys().member.public();
        let mut roles: BTreeMap<MemberPublicKey, &str> =
            network.known_members(id).into_iter().map(|member| (member, "member")).collect();
        match &group {
            Hosted::Group(group) => {
                // If the group does not answer now, the list has at least the members that the network knows.
                let query = timeout(QUERY_TIMEOUT, group.read(|ledger| ledger.consensus())).await;
                if let Ok(Ok(info)) = query {
                    let keys = info.producers.iter().map(|p| p.producer_pubkey.parse());
                    roles.extend(keys.filter_map(Result::ok).map(|key| (key, "producer")));
                }
            }
            Hosted::Service(service) if !service.live().nodes.is_empty() => {
                for node in service.live().nodes.iter().filter(|node| !node.retired_committed) {
                    let reach = network.reachability_of(&node.peer);
                    if reach.peer != Some(network.peer_id()) {
                        let member = node.node_id.to_string();
                        let shown = json!({ "group_id": id, "member": member, "role": "node" });
                        all.push(with_address(shown, &reach));
                    }
                }
                // Nodes of a service are listed by their peers; listing their keys, too, would name them
                // twice.
                continue;
            }
            Hosted::Service(_) => {}
        }
        roles.remove(&own);
        all.extend(roles.into_iter().map(|(member, role)| {
            let shown = json!({ "group_id": id, "member": member, "role": role });
            with_address(shown, &network.reachability(id, &member))
        }));
    }
    all
}

/// `GET /api/v1/peers`
async fn list(State(ctx): State<Context>) -> HandlerResult {
    let network = &ctx.node.network();
    let connected = network.peers();
    let kept = network.kept_peers();
    let ids: BTreeSet<PeerId> = connected.keys().chain(kept.keys()).copied().collect();
    let groups: Vec<_> =
        ctx.node.groups().iter().map(|g| (g.id(), network.group_peers(g.id()))).collect();
    let peers = ids.into_iter().map(|peer| {
        let info = connected.get(&peer);
        let common = groups.iter().filter(|(_, peers)| peers.contains(&peer)).map(|(id, _)| id);
        let entry = kept.get(&peer);
        let shown = json!({
            "address": info.and_then(|info| info.address.as_ref()),
            "addresses": entry.map(|entry| &entry.addresses),
            "agent": info.map(|info| &info.agent),
            "kept": entry.map(|entry| entry.kind),
            "groups": common.collect::<Vec<_>>(),
        });
        with_address(shown, &network.peer_reachability(peer))
    });
    let peers: Vec<Value> = peers.collect();
    let mut seeds = Vec::new();
    for group in ctx.node.groups() {
        for asked in network.asked(group.id()) {
            let mut shown = json!(asked);
            shown["group_id"] = json!(group.id());
            seeds.push(shown);
        }
    }
    Ok(Json(json!({ "peers": peers, "members": members(&ctx).await, "seeds": seeds })))
}

/// `POST /api/v1/peers`
async fn add(State(ctx): State<Context>, input: JsonInput) -> HandlerResult {
    let texts = input.required_texts("addresses")?;
    if texts.is_empty() || texts.len() > MAX_ADDED_ADDRESSES {
        return Err(ApiError::invalid(format!("addresses: 1 to {MAX_ADDED_ADDRESSES} multiaddrs")));
    }
    let mut addresses: Vec<Multiaddr> = Vec::new();
    for text in &texts {
        addresses.push(text.parse().map_err(|error| {
            ApiError::invalid(format!(
                "{text:?} is no multiaddr ({error}); expected /ip4/ADDRESS/tcp/PORT/p2p/ID, as the \
                 other node prints it when it starts"
            ))
        })?);
    }
    let network = &ctx.node.network();
    let dials = addresses.into_iter().map(|address| async move {
        let Added { peer, kept, error } = network.add_peer(address.clone(), DIAL_TIMEOUT).await;
        json!({
            "address": address,
            "peer_id": peer.map(|peer| peer.to_string()),
            "kept": kept,
            "connected": error.is_none(),
            "error": error,
        })
    });
    Ok(Json(json!({ "added": futures::future::join_all(dials).await })))
}

/// `POST /api/v1/peers/remove`
async fn remove(State(ctx): State<Context>, input: JsonInput) -> HandlerResult {
    let text = input.required_text("peer_id")?;
    let peer: PeerId = text.parse().map_err(|_| {
        ApiError::invalid("peer_id: expected an id like 16Uiu2HA..., as GET /api/v1/peers shows it")
    })?;
    let known = ctx.node.network().remove_peer(peer).await;
    Ok(Json(json!({ "peer_id": peer.to_string(), "known": known })))
}

/// `GET /api/v1/node/:gid/peers`
async fn introduce(State(ctx): State<Context>, Path(gid): Path<String>) -> HandlerResult {
    let group = ctx.hosted(&gid)?;
    Ok(Json(json!(ctx.node.network().introduction(group.id()))))
}
