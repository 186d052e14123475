//! The tags of operations. Generators make a module or class of each.

use super::bodies::path_in_group;
use super::statuses::is_of_service;
use crate::routes::Endpoint;

/// Name and description of each tag, in the order in which viewers show them.
pub const ALL: [(&str, &str); 11] = [
    ("groups", "Create, join, list and leave groups"),
    ("posts", "Post, list posts, and follow a group"),
    ("maps", "Read, write and prove keys and values"),
    ("ledger", "Transactions, blocks, receipts and views"),
    ("consensus", "Producers of poa and bft groups, and their changes"),
    ("settings", "Permissions, users and application settings of a group"),
    ("cft", "Nodes, members and files of cft groups"),
    ("parallel", "Parallel chains and assets"),
    ("light", "For clients that sign transactions themselves"),
    ("tokens", "Tokens and the audit log"),
    ("node", "This node: health, peers, backup and tools"),
];

/// The tag of an endpoint, by the words of its path.
pub fn of(endpoint: &Endpoint) -> &'static str {
    let has = |words: &[&str]| endpoint.path.split('/').any(|word| words.contains(&word));
    if endpoint.path.starts_with("/api/v1/node/") {
        "light"
    } else if has(&["parallel", "assets"]) {
        "parallel"
    } else if has(&["commit", "tx", "receipt"]) {
        "ledger"
    } else if is_of_service(endpoint) {
        let path = path_in_group(endpoint);
        if path.starts_with("/node/") || path == "/app/api" { "cft" } else { "maps" }
    } else if has(&["token", "audit"]) {
        "tokens"
    } else if has(&["content", "stream", "ws", "pubqueue", "ack"]) {
        "posts"
    } else if has(&["chainconfig", "appconfig", "auth", "allowlist", "denylist"])
        || has(&["user", "users", "upduser", "writers"])
    {
        "settings"
    } else if has(&["consensus", "updconsensus", "committee", "epochs", "leaders"])
        || has(&["announce", "producer", "producers"])
    {
        "consensus"
    } else if has(&["trx", "block", "certified", "checkpoint", "written", "views", "genesis"])
        || has(&["witnesses", "forks"])
    {
        "ledger"
    } else if has(&["group", "groups"]) {
        "groups"
    } else {
        "node"
    }
}
