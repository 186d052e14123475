//! All paths of a service. Each exists under a group and at the root.

use std::net::SocketAddr;

use axum::extract::{ConnectInfo, Request, State};
use axum::response::Response;

use super::{app, key, stream};
use crate::Context;
use crate::ccf::{files, members, state, tx};
use crate::routes::{Endpoint, Field, endpoint, may, must};

/// The beginnings of a service's paths.
const ROOTS: [&str; 2] = ["", "/api/v1/group/{gid}"];

async fn key(
    State(context): State<Context>,
    ConnectInfo(peer): ConnectInfo<SocketAddr>,
    request: Request,
) -> Response {
    key::serve(&context, peer, request).await
}

const TX: &[Field] =
    &[must("transaction_id", "string"), may("wait", "string"), may("timeout_ms", "integer")];
pub(crate) const WRITE: &[Field] = &[
    may("wait", "string"),
    may("timeout_ms", "integer"),
    may("expected", "string"),
    may("absent", "boolean"),
];
const MEMBERS: &[Field] = &[may("add", "array"), may("remove", "array")];
pub(crate) const READ: &[Field] = &[may("consistency", "string"), may("prove", "boolean")];
const RANGE: &[Field] = &[
    may("prefix", "string"),
    may("value_bytes", "integer"),
    may("from", "string"),
    may("to", "string"),
    may("limit", "integer"),
    may("encoding", "string"),
    may("consistency", "string"),
];
const NAMED: &[Field] = &[
    must("map", "string"),
    may("key", "string"),
    may("prove", "boolean"),
    may("prefix", "string"),
    may("value_bytes", "integer"),
    may("from", "string"),
    may("to", "string"),
    may("limit", "integer"),
    may("encoding", "string"),
    may("consistency", "string"),
];
const NAMED_WRITE: &[Field] = &[
    must("map", "string"),
    must("key", "string"),
    may("wait", "string"),
    may("timeout_ms", "integer"),
    may("expected", "string"),
    may("absent", "boolean"),
];
const BATCH: &[Field] = &[must("ops", "array"), may("encoding", "string")];
const NODES: &[Field] = &[may("host", "string"), may("port", "string"), may("status", "string")];
const SINCE: &[Field] = &[may("since", "integer")];
const HISTORY: &[Field] = &[may("view_history", "boolean"), may("view_history_since", "integer")];

fn of_applications() -> Vec<Endpoint> {
    vec![
        endpoint!(PUT "/app/kv/{map}/{key}", Post, key, "Writes a key; the body is the value",
            WRITE, "transaction_id, status"),
        endpoint!(DELETE "/app/kv/{map}/{key}", Post, key, "Removes a key", WRITE,
            "transaction_id, status"),
        endpoint!(GET "/app/kv/{map}/{key}", ServiceRead, key, "Reads a key", READ,
            "the value, raw"),
        endpoint!(GET "/app/kv/{map}", ServiceRead, app::range, "Reads keys in order", RANGE,
            "entries [{key, value}], next"),
        endpoint!(GET "/app/kv", ServiceRead, app::named,
            "Reads a key, or keys in order, whatever the names", NAMED,
            "the value, raw; without key: entries [{key, value}], next"),
        endpoint!(PUT "/app/kv", Post, key, "Writes a key, whatever its name", NAMED_WRITE,
            "transaction_id, status"),
        endpoint!(DELETE "/app/kv", Post, key, "Removes a key, whatever its name", NAMED_WRITE,
            "transaction_id, status"),
        endpoint!(GET "/app/maps", ServiceRead, app::maps, "The maps that have keys",
            [may("from", "string"), may("limit", "integer")],
            "maps [{name, keys, encrypted, system}], next"),
        endpoint!(POST "/app/batch", ServiceRead, app::batch,
            "Several operations, all or nothing; writes need the role post", BATCH,
            "transaction_id, status, results"),
        endpoint!(GET "/app/stream", ServiceRead, stream::open,
            "Websocket: many requests under way at once, one per line of a message; writes need the role post", [],
            "for each line: id, transaction_id, status, results; or id, error"),
        endpoint!(GET "/app/api", ServiceStatus, state::api, "This document", [], "OpenAPI"),
    ]
}

/// The paths that exist under both `/app` and `/node`.
fn of_transactions() -> Vec<Endpoint> {
    vec![
        endpoint!(GET "/commit", ServiceStatus, tx::commit, "The last committed transaction",
            HISTORY, "transaction_id, view_history?"),
        endpoint!(GET "/tx", ServiceStatus, tx::status, "Status of a transaction", TX,
            "transaction_id, status"),
        endpoint!(GET "/receipt", ServiceRead, tx::receipt, "Receipt of a transaction", TX,
            "the receipt"),
        endpoint!(GET "/receipt/cose", ServiceRead, tx::cose_receipt,
            "Receipt of a transaction in COSE", TX, "COSE_Sign1"),
    ]
}

fn of_nodes() -> Vec<Endpoint> {
    vec![
        endpoint!(GET "/node/consensus", ServiceStatus, state::consensus,
            "Consensus, as this node sees it", [],
            "details {configs, acks, membership_state, leadership_state?, retirement_phase?, primary_id, current_view, ticking, reconfiguration_type, learners}"),
        endpoint!(GET "/node/network", ServiceStatus, state::network, "The service", [],
            "service_status, service_certificate, current_view, primary_id, recovery_count, service_data, current_service_create_txid"),
        endpoint!(GET "/node/network/nodes", ServiceStatus, state::nodes, "Its nodes", NODES,
            "nodes [{node_id, status, primary, rpc_interfaces, node_data, last_written}]"),
        endpoint!(GET "/node/network/nodes/self", ServiceStatus, state::own_node, "This node", [],
            "a node"),
        endpoint!(GET "/node/network/nodes/primary", ServiceStatus, state::primary_node,
            "The leader", [], "a node"),
        endpoint!(GET "/node/network/nodes/{node}", ServiceStatus, state::one_node, "One node", [],
            "a node"),
        endpoint!(DELETE "/node/network/nodes/{node}", Operate, state::forget,
            "Forgets a node whose retirement is complete", [], "true"),
        endpoint!(GET "/node/network/removable_nodes", ServiceStatus, state::removable,
            "Nodes that may be switched off", [], "nodes, blocked [{node_id, phase, reason}]"),
        endpoint!(GET "/node/state", ServiceStatus, state::state, "State of this node", [],
            "node_id, state, last_signed_seqno, startup_seqno, stop_notice"),
        endpoint!(GET "/node/primary", ServiceStatus, state::primary, "200 if this node leads", [],
            "nothing"),
        endpoint!(HEAD "/node/primary", ServiceStatus, state::head_primary,
            "200 if this node leads, else 308 to the leader", [], "nothing"),
        endpoint!(GET "/node/ready/app", ServiceStatus, state::ready,
            "204 if applications are served", [], "nothing"),
        endpoint!(GET "/node/ready/gov", ServiceStatus, state::ready, "204 if operators are served",
            [], "nothing"),
        endpoint!(GET "/node/version", ServiceStatus, state::version, "The program", [],
            "ccf_version, version"),
        endpoint!(GET "/node/metrics", ServiceStatus, state::metrics,
            "Figures of this node in the group", [],
            "role, view, last_transaction_id, committed_transaction_id, uncommitted, stalled"),
        endpoint!(GET "/node/api", ServiceStatus, state::api, "This document", [], "OpenAPI"),
        endpoint!(GET "/node/ledger_chunk", ServiceRead, files::find_chunk,
            "308 to the ledger file with an entry", SINCE, "nothing"),
        endpoint!(GET "/node/ledger_chunk/{name}", ServiceRead, files::chunk_file,
            "A committed ledger file", [], "the file"),
        endpoint!(GET "/node/snapshot", ServiceRead, files::find_snapshot,
            "308 to the latest snapshot", SINCE, "nothing"),
        endpoint!(GET "/node/snapshot/{name}", ServiceRead, files::snapshot_file,
            "A committed snapshot", [], "the file"),
    ]
}

fn of_operators() -> Vec<Endpoint> {
    vec![
        endpoint!(GET "/node/members", ServiceStatus, members::list, "The members, for operators",
            [],
            "nodes [{node_id, status, leader, match, behind, address, peer_id, phase?}], quorum, tolerates, change, health"),
        endpoint!(POST "/node/members", Operate, members::start, "Changes the members", MEMBERS,
            "change"),
        endpoint!(POST "/node/members/plan", Operate, members::plan, "What a change would mean",
            MEMBERS,
            "quorum_before, quorum_after, tolerates_before, tolerates_after, nodes_after, warnings, possible, reason?"),
        endpoint!(GET "/node/members/change", ServiceStatus, members::change,
            "The change under way, or the last one", [], "change"),
        endpoint!(DELETE "/node/members/change", Operate, members::abort, "Gives the change up", [],
            "change"),
        endpoint!(POST "/node/members/nominate", Operate, members::nominate,
            "The leader hands over", [], "nominated"),
    ]
}

/// All paths of services.
pub fn endpoints() -> Vec<Endpoint> {
    let under = |root: &str, endpoint: &Endpoint| Endpoint {
        path: format!("{root}{}", endpoint.path).into(),
        ..endpoint.clone()
    };
    let mut all = of_applications();
    all.extend(of_transactions().iter().map(|endpoint| under("/app", endpoint)));
    all.extend(super::history::endpoints());
    all.extend(of_nodes());
    all.extend(of_transactions().iter().map(|endpoint| under("/node", endpoint)));
    all.extend(of_operators());
    all.iter().flat_map(|endpoint| ROOTS.map(|root| under(root, endpoint))).collect()
}
