//! No route can be added without a decision about the access log.

use std::collections::BTreeSet;

use quorate_node::node::NodeKind;

use crate::http::access::Access;
use crate::http::route::{Body, Endpoint, Method, Recorded};
use crate::{kv, routes};

/// The routes that [need a decision](needs_decision) and are not recorded, by their reason. The log still records
/// their rejections. A path leaves out the prefix `/api/v1/group/{gid}`.
const UNRECORDED: &[(&str, &[&str])] = &[
    (
        "they read values that all members have",
        &["Get /app/kv", "Get /app/kv/{map}/{key}", "Post /api/v1/node/groupctn/{gid}"],
    ),
    (
        "they write to a ledger, and their handlers report each erasure mark",
        &[
            "Put /app/kv",
            "Put /app/kv/{map}/{key}",
            "Post /app/batch",
            "Post /app/writes",
            "Get /app/stream",
            "Post /api/v1/node/{gid}/trx",
            "Post /api/v1/node/trx/{gid}",
        ],
    ),
    (
        "they write to a ledger, and cannot erase",
        &[
            "Delete /app/kv",
            "Delete /app/kv/{map}/{key}",
            "Post /content",
            "Post /posts",
            "Post /parallel/{title}/write",
            "Post /api/v1/node/{gid}/announce",
            "Post /api/v1/node/announce/{gid}",
        ],
    ),
    (
        "they only bring data to the node, or continue a sharing whose beginning is recorded",
        &[
            "Post /app/uploads",
            "Patch /app/resumable/{upload}",
            "Delete /app/resumable/{upload}",
            "Post /app/resumable/{upload}/completion",
            "Post /api/v1/witnesses/add-checkpoint",
        ],
    ),
    (
        "they change nothing of the node or its groups, and return no private data",
        &[
            "Get /app/uploads",
            "Get /app/copies",
            "Get /app/erasures",
            "Get /app/resumable/{upload}",
            "Options /app/resumable",
            "Post /idempotency",
            "Post /rules/check",
            "Post /rules/test",
            "Post /startsync",
            "Post /node/members/plan",
            "Post /api/v1/group/producer",
            "Post /api/v1/node/getchaindata/{gid}",
            "Post /api/v1/tools/pubkeytoaddr",
            "Post /api/v1/tools/seedurlextend",
            "Post /api/v1/trx/ack",
        ],
    ),
];

fn name_of(endpoint: &Endpoint) -> String {
    let path = endpoint.path.strip_prefix("/api/v1/group/{gid}").unwrap_or(&endpoint.path);
    format!("{:?} {path}", endpoint.method)
}

/// Whether a route may change something, or may return a file, a key or a detached value.
fn needs_decision(endpoint: &Endpoint) -> bool {
    let is_of_detached = |other: &Endpoint| name_of(other) == name_of(endpoint);
    !(endpoint.reads && matches!(endpoint.method, Method::Get | Method::Head))
        || endpoint.bodies.iter().any(|body| matches!(body, Body::Bytes))
        || endpoint.access.is_local()
        || endpoint.access == Access::Generations
        || kv::detached::endpoints().iter().any(is_of_detached)
}

#[test]
fn every_route_that_changes_something_or_returns_private_data_is_recorded() {
    let endpoints = routes::endpoints(NodeKind::Full);
    let unrecorded = endpoints.iter().filter(|it| it.recorded.is_none() && needs_decision(it));
    let listed = UNRECORDED.iter().flat_map(|(_, routes)| routes.iter().copied().map(String::from));
    let (found, listed) =
        (BTreeSet::from_iter(unrecorded.map(name_of)), BTreeSet::from_iter(listed));
    let odd = Vec::from_iter(found.symmetric_difference(&listed));
    assert!(odd.is_empty(), "declare how these are recorded, or update UNRECORDED: {odd:?}");
}

#[test]
fn the_manual_lists_every_download() {
    let page = concat!(env!("CARGO_MANIFEST_DIR"), "/../../docs/details/access-log.md");
    let page = std::fs::read_to_string(page).expect("the page");
    for endpoint in routes::endpoints(NodeKind::Full) {
        if let Some(Recorded::Download(name)) = endpoint.recorded {
            assert!(page.contains(&format!("`{name}`")), "{name}");
        }
    }
}
