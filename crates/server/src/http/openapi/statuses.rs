//! The statuses that an answer can have.

use super::bodies::path_in_group;
use crate::http::access::Access;
use crate::routes::{Endpoint, Method};

/// What the body of an answer is.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum BodyKind {
    /// The answer that the endpoint describes.
    Answer,
    /// Why the node refuses.
    Refusal,
    /// Why the node refuses, as plain text.
    Text,
    /// There is none.
    Nothing,
}

/// The statuses of an endpoint with their bodies.
pub fn of(endpoint: &Endpoint) -> Vec<(&'static str, BodyKind)> {
    let mut all = good(endpoint).to_vec();
    let refusals = refusals(endpoint).into_iter();
    all.extend(refusals.map(|status| (status, BodyKind::Refusal)));
    if matches!(path_in_group(endpoint), "/livez" | "/readyz") {
        all.push(("503", BodyKind::Text));
    }
    all
}

fn good(endpoint: &Endpoint) -> &'static [(&'static str, BodyKind)] {
    use BodyKind::{Answer, Nothing};
    match (endpoint.method, path_in_group(endpoint)) {
        (_, "/stream" | "/app/watch" | "/parallel/{title}/stream") => {
            &[("200", Answer), ("204", Nothing)]
        }
        (_, "/startsync") => &[],
        (_, "/api/v1/ws/trx" | "/app/stream") => &[("101", Nothing)],
        (_, "/node/ready/app" | "/node/ready/gov") => &[("204", Nothing), ("503", Nothing)],
        (_, "/node/ledger_chunk" | "/node/snapshot") => &[("308", Nothing)],
        (Method::Head, "/node/primary") => &[("200", Nothing), ("308", Nothing), ("500", Nothing)],
        (Method::Put | Method::Delete, "/app/kv" | "/app/kv/{map}/{key}") | (_, "/app/batch") => {
            // 202: not committed within the time for which the caller waits. 307: the leader is elsewhere.
            &[("200", Answer), ("202", Answer), ("307", Nothing)]
        }
        (Method::Post, "/node/members" | "/node/members/nominate") => &[("202", Answer)],
        _ => &[("200", Answer)],
    }
}

/// Every path may answer 503, because the node is stopping or does not answer in time. 500 is never
/// intended, but for a write that an election of a `cft` group has undone.
fn refusals(endpoint: &Endpoint) -> Vec<&'static str> {
    let path = path_in_group(endpoint);
    let reads = matches!(endpoint.method, Method::Get | Method::Head);
    let mut all = vec!["400"];
    if endpoint.access != Access::Everybody || path == "/app/api/v1/token/refresh" {
        all.extend(["401", "403"]);
    }
    if !reads {
        all.extend(["413", "429"]);
    }
    if path == "/content" {
        all.push("409");
    }
    if is_of_service(endpoint) {
        all.push("404");
        if !reads {
            all.extend(["409", "412", "500"]);
        } else if path == "/app/kv" {
            all.push("409");
        }
    }
    if !matches!(path, "/livez" | "/readyz" | "/node/ready/app" | "/node/ready/gov") {
        all.push("503");
    }
    all
}

/// Whether an endpoint belongs to `cft` groups.
pub fn is_of_service(endpoint: &Endpoint) -> bool {
    let path = path_in_group(endpoint);
    path.starts_with("/node/") || (path.starts_with("/app/") && !path.starts_with("/app/api/v1/"))
}
