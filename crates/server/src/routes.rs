//! All paths of the API, each with its handler, its callers and its description.

use std::borrow::Cow;

use axum::routing::MethodRouter;
use quorate_node::node::NodeKind;

use super::access::Access;
use crate::Context;
use crate::http::openapi::answers::Describe;
use crate::own::{
    backup, checkpoint, committee, health, incident, parallel, peers, status, stream, tokens,
    users, witnesses, writers,
};
use crate::quorum::{
    announce, config, consensus, content, groups, keystore, ledger, light, network, older_light,
    producers, pubqueue, refused, watch,
};

/// A method.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Method {
    /// GET
    Get,
    /// POST
    Post,
    /// PUT
    Put,
    /// DELETE
    Delete,
    /// HEAD
    Head,
}

/// A field of a request, or a query parameter.
#[derive(Clone, Copy, Debug)]
pub struct Field {
    /// Its name.
    pub name: &'static str,
    /// `string`, `integer`, `boolean`, `array` or `object`. `any`: a string, whose type the handler checks
    /// itself.
    pub kind: &'static str,
    /// Whether it is required.
    pub required: bool,
}

/// One path with one method.
#[derive(Clone)]
pub struct Endpoint {
    /// The path as axum writes it. A trailing slash is also accepted.
    pub path: Cow<'static, str>,
    /// Its method.
    pub method: Method,
    /// Who may call it.
    pub access: Access,
    /// What it does, in one line.
    pub summary: &'static str,
    /// Fields of the body (POST) or query parameters (all others).
    pub fields: &'static [Field],
    /// What the answer contains, in one line.
    pub answer: &'static str,
    /// The schema of the answer, if its handler returns JSON of a type.
    pub schema: Option<Describe>,
    /// The function that handles requests.
    pub handler: MethodRouter<Context>,
}

/// A required field.
pub const fn must(name: &'static str, kind: &'static str) -> Field {
    Field { name, kind, required: true }
}

/// An optional field.
pub const fn may(name: &'static str, kind: &'static str) -> Field {
    Field { name, kind, required: false }
}

/// One line of a table of routes: method and path, access, handler, summary, fields, answer.
macro_rules! endpoint {
    ($method:ident $path:literal, $access:ident, $handler:path, $summary:literal,
     [$($field:expr),*], $answer:literal) => {
        $crate::routes::endpoint!($method $path, $access, $handler, $summary,
            const { &[$($field),*] }, $answer)
    };
    (GET $($rest:tt)*) => { $crate::routes::endpoint!(@ Get, get, $($rest)*) };
    (POST $($rest:tt)*) => { $crate::routes::endpoint!(@ Post, post, $($rest)*) };
    (PUT $($rest:tt)*) => { $crate::routes::endpoint!(@ Put, put, $($rest)*) };
    (HEAD $($rest:tt)*) => { $crate::routes::endpoint!(@ Head, head, $($rest)*) };
    (DELETE $($rest:tt)*) => { $crate::routes::endpoint!(@ Delete, delete, $($rest)*) };
    (@ $method:ident, $route:ident, $path:literal, $access:ident, $handler:path, $summary:literal,
     $fields:expr, $answer:literal) => {
        $crate::routes::Endpoint {
            path: ::std::borrow::Cow::Borrowed($path),
            method: $crate::routes::Method::$method,
            access: $crate::http::access::Access::$access,
            summary: $summary,
            fields: $fields,
            answer: $answer,
            schema: {
                #[allow(unused_imports, reason = "lists do without it")]
                use $crate::http::openapi::answers::Plain as _;
                $crate::http::openapi::answers::of(&$handler).describe()
            },
            handler: ::axum::routing::$route($crate::http::boxed::BoxedHandler::new($handler)),
        }
    };
}

pub(crate) use endpoint;

/// The paths of a node of this kind.
pub fn endpoints(kind: NodeKind) -> Vec<Endpoint> {
    let mut all = of_the_node();
    all.extend(health::endpoints());
    all.extend(peers::endpoints());
    all.extend(refused::endpoints());
    all.extend(tokens::endpoints());
    if kind == NodeKind::Full {
        all.extend(backup::endpoints());
        all.extend(incident::endpoints());
        all.extend(of_groups());
        all.extend(of_ledgers());
        all.extend(of_consensus());
        all.extend(parallel::endpoints());
        all.extend(stream::endpoints());
        all.extend(of_settings());
        all.extend(users::endpoints());
        all.extend(witnesses::endpoints());
        all.extend(writers::endpoints());
        all.extend(of_light_nodes());
        all.extend(older_light::endpoints());
        all.extend(keystore::endpoints());
        all.extend(producers::endpoints());
        all.extend(pubqueue::endpoints());
    }
    all
}

fn of_the_node() -> Vec<Endpoint> {
    vec![
        endpoint!(GET "/api/v1/node", Overview, network::node, "The node", [],
            "node_id, node_publickey, node_status, node_type, node_version, release, commit, disk_warning, peers {protocol: [id]}"),
        endpoint!(GET "/api/v1/network", Operate, network::network, "Its place in the network", [],
            "peer_id, eth_addr, nat_type, nat_enabled, addrs, groups [{GroupId, GroupName, Peers}], node"),
        endpoint!(POST "/api/v1/network/peers", Operate, network::add_peers,
            "Connects to the multiaddrs of a JSON array", [], "succ_count, err_count, error {address: why}"),
        endpoint!(POST "/api/v1/network/relay", Operate, network::reserve,
            "Reserves a place at the relays of a JSON array, so that others reach this node through them",
            [], "ok"),
        endpoint!(GET "/metrics", Monitor, network::metrics, "Metrics", [], "Prometheus text"),
        endpoint!(GET "/openapi.json", Everybody, network::openapi, "This document", [], "OpenAPI"),
        endpoint!(GET "/api/quit", Stop, network::quit, "Ends the node", [], "message"),
        endpoint!(GET "/relay/quit", Stop, network::quit, "Ends the node, at the path of quorum's relay nodes", [], "message"),
        endpoint!(POST "/api/v1/tools/pubkeytoaddr", Operate, network::key_to_address,
            "Ethereum address of a public key", [must("encoded_pubkey", "string")], "addr"),
        endpoint!(POST "/api/v1/tools/seedurlextend", Operate, network::extend_seed,
            "What a seed URL says", [must("seed", "string")], "seed, urls"),
    ]
}

fn of_groups() -> Vec<Endpoint> {
    vec![
        endpoint!(POST "/api/v1/group", Operate, groups::create, "Makes a group",
            [must("group_name", "string"), must("consensus_type", "string"), may("main_group_id", "string"),
             must("encryption_type", "string"), must("app_key", "string"),
             may("include_chain_url", "boolean"), may("block_format", "integer")], "seed, group_id"),
        endpoint!(POST "/api/v2/group/join", Operate, groups::join, "Joins a group by its seed URL",
            [must("seed", "string"), may("from_checkpoint", "boolean"), may("take_over", "boolean")],
            "group_id, group_name, owner_pubkey, user_pubkey, user_encryptpubkey, consensus_type, encryption_type, cipher_key, app_key, signature"),
        endpoint!(POST "/api/v1/group/leave", Operate, groups::leave, "Leaves a group; data stay",
            [must("group_id", "string")], "group_id"),
        endpoint!(POST "/api/v1/group/clear", Operate, groups::clear,
            "Removes the data of a group that was left", [must("group_id", "string")], "group_id"),
        endpoint!(POST "/api/v1/group/{gid}/prune", Operate, groups::prune,
            "Removes the old blocks that this node can do without", [], "group_id, first: the first block left"),
        endpoint!(GET "/api/v1/groups", Overview, groups::list, "The groups of this node", [],
            "groups, by name"),
        endpoint!(GET "/api/v1/group/{gid}", Status, groups::one, "One group", [],
            "one element of groups"),
        endpoint!(GET "/api/v1/group/{gid}/seed", Chain, groups::seed, "Seed URL of a group",
            [may("include_chain_url", "boolean")], "seed"),
        endpoint!(POST "/api/v1/group/{gid}/startsync", Operate, groups::start_sync,
            "Deprecated: nodes synchronise by themselves", [], "always an error"),
        endpoint!(POST "/api/v1/group/{gid}/content", Post, content::post, "Posts a JSON object",
            [must("data", "object")], "trx_id; the trx is durable here and will be ordered"),
        endpoint!(GET "/app/api/v1/group/{gid}/content", Read, content::list,
            "Posts, decrypted",
            [may("num", "integer"), may("start_trx", "string"), may("reverse", "boolean"),
             may("include_start_trx", "boolean"), may("senders", "array"), may("with_block", "boolean")],
            "trxs; Data is base64 of the posted JSON, of {} with Unreadable if this node cannot read the post"),
        endpoint!(GET "/api/v1/ws/trx", Chain, watch::trxs,
            "Websocket: every trx as it becomes final", [may("dropped", "boolean")],
            "one trx per message; with dropped=true also the FAIL items of the pubqueue"),
        endpoint!(POST "/api/v1/group/announce", Operate, announce::announce,
            "Announces this node's member",
            [must("group_id", "string"), must("action", "string"), must("type", "string"),
             may("memo", "string")],
            "group_id, sign_pubkey, encrypt_pubkey, type, action, sign, trx_id"),
        endpoint!(GET "/api/v1/group/{gid}/announced/producers", Status, announce::producers,
            "Announced producers", [], "producers"),
        endpoint!(GET "/api/v1/group/{gid}/announced/users", Status, announce::users,
            "Announced users", [], "users"),
        endpoint!(GET "/api/v1/group/{gid}/announced/producer/{pubkey}", Status, announce::producer,
            "One announced producer", [], "producers"),
        endpoint!(GET "/api/v1/group/{gid}/announced/user/{pubkey}", Status, announce::user,
            "One announced user", [], "users"),
    ]
}

fn of_ledgers() -> Vec<Endpoint> {
    vec![
        endpoint!(GET "/api/v1/trx/{gid}/{trx_id}", Trx, ledger::trx, "One trx", [], "the trx"),
        endpoint!(GET "/api/v1/block/{gid}/{block_id}", Read, ledger::block, "One block", [],
            "the block; Quorate {hash, header, certificate} proves it"),
        endpoint!(GET "/api/v1/group/{gid}/certified/{block_id}", Read, ledger::certified,
            "One block in canonical bytes", [], "block, certificate (base64)"),
        endpoint!(GET "/api/v1/group/{gid}/written/{block_id}", Read, ledger::written,
            "What a block has written, with proof", [], "encoded (base64), block_id, writes"),
        endpoint!(GET "/api/v1/group/{gid}/checkpoint", Read, checkpoint::latest,
            "The proof of the latest stored state", [], "encoded (base64), block_id, size, segments"),
        endpoint!(GET "/api/v1/group/{gid}/checkpoint/{block_id}", Read, checkpoint::segment,
            "A segment of a stored state", [may("segment", "integer")], "encoded (base64)"),
        endpoint!(GET "/api/v1/group/{gid}/views", GroupKey, ledger::views, "The view chain", [],
            "encoded (base64), count, current"),
        endpoint!(GET "/api/v1/group/{gid}/receipt/{trx_id}", Read, ledger::receipt,
            "Proof that a trx is on the ledger", [], "encoded (base64), receipt"),
        endpoint!(GET "/api/v1/group/{gid}/genesis", Read, ledger::genesis,
            "The genesis documents", [], "encoded (base64), genesis_block, announce, proof"),
        endpoint!(GET "/api/v1/group/{gid}/status", Status, status::status,
            "Where the group stands on this node", [],
            "head, head_hash, epoch, view, protocol, leader, regency, block_format, producing, syncing, ready, pool, peers, \
             stalled, refused, waiting_for, health, witnesses, forks"),
    ]
}

fn of_consensus() -> Vec<Endpoint> {
    vec![
        endpoint!(POST "/api/v1/group/updconsensus", Operate, consensus::update,
            "The owner changes the consensus",
            [must("group_id", "string"), must("start_from_epoch", "integer"),
             must("trx_epoch_tick", "integer"), must("agreement_tick_length", "integer"),
             must("agreement_tick_count", "integer"), must("producer_pubkey", "array"),
             may("memo", "string"), may("protocol", "string"), may("block_format", "integer")],
            "group_id, Producers, start_from_epoch, trx_epoch_tick, trx_id, failable_producers, memo"),
        endpoint!(GET "/api/v1/group/{gid}/committee", Status, committee::show,
            "Who orders a bft group and who can be chosen", [],
            "view, protocol, members, faulty, rotate_after, admission, votes_needed"),
        endpoint!(POST "/api/v1/group/{gid}/committee", Operate, committee::vote,
            "Votes about the committee of a bft group",
            [must("action", "string"), may("member", "string"), may("weight", "integer"),
             may("faulty", "integer"), may("rotate_after", "integer"), may("admission", "string")],
            "group_id, trx_id, action, member"),
        endpoint!(GET "/api/v1/group/{gid}/consensus", Status, consensus::info,
            "Who orders, and how", [],
            "producers, trx_epoch_interval, proof_req_id, curr_epoch, curr_block_id, last_update"),
        endpoint!(GET "/api/v1/group/{gid}/consensus/proof/last", Status, consensus::last,
            "The latest proof", [], "result, req, repononsed_producer"),
        endpoint!(GET "/api/v1/group/{gid}/consensus/proof/history", Status, consensus::history,
            "All proofs in nonce order", [], "proofs"),
        endpoint!(GET "/api/v1/group/{gid}/consensus/proof/{req_id}", Status, consensus::by_request,
            "One proof", [], "result, req, resps, responsed_producer, repononsed_producer"),
    ]
}

fn of_settings() -> Vec<Endpoint> {
    vec![
        endpoint!(POST "/api/v1/group/chainconfig", Chain, config::chain,
            "The owner sets permissions",
            [must("group_id", "string"), must("type", "string"), must("config", "string"),
             may("memo", "string")], "group_id, owner_pubkey, signature, trx_id"),
        endpoint!(GET "/api/v1/group/{gid}/trx/auth/{trx_type}", Read, config::auth_mode,
            "Default permission of a trx type", [], "TrxType, AuthType"),
        endpoint!(GET "/api/v1/group/{gid}/trx/allowlist", Read, config::allow_list,
            "Who may", [], "entries, or null"),
        endpoint!(GET "/api/v1/group/{gid}/trx/denylist", Read, config::deny_list,
            "Who may not", [], "entries, or null"),
        endpoint!(POST "/api/v1/group/appconfig", Chain, config::app,
            "The owner sets a setting of the application",
            [must("group_id", "string"), must("action", "string"), must("name", "string"),
             must("type", "string"), may("value", "string"), may("memo", "string")],
            "group_id, signature, trx_id"),
        endpoint!(GET "/api/v1/group/{gid}/appconfig/keylist", Read, config::app_keys,
            "Names of settings", [], "[{Name, Type}]"),
        endpoint!(GET "/api/v1/group/{gid}/appconfig/{key}", Read, config::app_value,
            "One setting", [], "Name, Type, Value, OwnerPubkey, OwnerSign, Memo, TimeStamp"),
    ]
}

fn of_light_nodes() -> Vec<Endpoint> {
    vec![
        endpoint!(POST "/api/v1/node/{gid}/trx", Forward, light::send, "Sends a signed post",
            [must("trx_id", "string"), must("data", "string"), must("timestamp", "string"),
             must("version", "string"), must("sender_pubkey", "string"),
             must("sender_sign", "string")], "trx_id"),
        endpoint!(POST "/api/v1/node/{gid}/announce", Forward, light::announce,
            "Sends a signed announcement",
            [must("trx_id", "string"), must("data", "any"), must("timestamp", "string"),
             must("version", "string"), must("sender_pubkey", "string"),
             must("sender_sign", "string")],
            "group_id, sign_pubkey, encrypt_pubkey, type, action, sign, trx_id"),
        endpoint!(GET "/api/v1/node/{gid}/groupctn", Light, light::content, "Posts, encrypted",
            [may("num", "integer"), may("start_trx", "string"), may("reverse", "boolean"),
             may("include_start_trx", "boolean"), may("senders", "array")], "trxs"),
        endpoint!(GET "/api/v1/node/{gid}/info", Light, light::info, "The group", [],
            "GroupId, Owner, Epoch, LatestUpdate, Provider, Singature"),
        endpoint!(GET "/api/v1/node/{gid}/encryptpubkeys", Light, light::encrypt_keys,
            "Encryption keys of announced users", [], "keys"),
        endpoint!(GET "/api/v1/node/{gid}/auth/by/{trx_type}", Light, config::auth_mode,
            "Default permission of a trx type", [], "TrxType, AuthType"),
        endpoint!(GET "/api/v1/node/{gid}/auth/alwlist", Light, config::allow_list,
            "Who may", [], "entries, or null"),
        endpoint!(GET "/api/v1/node/{gid}/auth/denylist", Light, config::deny_list,
            "Who may not", [], "entries, or null"),
        endpoint!(GET "/api/v1/node/{gid}/appconfig/keylist", Light, config::app_keys,
            "Names of settings", [], "[{Name, Type}]"),
        endpoint!(GET "/api/v1/node/{gid}/appconfig/by/{key}", Light, config::app_value,
            "One setting", [], "as appconfig/{key}"),
        endpoint!(GET "/api/v1/node/{gid}/announced/producer", Light, announce::producers,
            "Announced producers", [], "producers"),
        endpoint!(GET "/api/v1/node/{gid}/announced/user", Light, announce::users,
            "Announced users", [], "users"),
    ]
}
