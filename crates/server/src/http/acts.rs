//! Writes the administrative requests that the node has carried out to the [audit log](quorate_node::audit).

use std::net::IpAddr;

use axum::body::{Body, Bytes, to_bytes};
use axum::extract::Request;
use axum::http::header;
use axum::http::request::Parts;
use axum::middleware::Next;
use axum::response::Response;
use quorate_node::audit;
use serde_json::{Map, Value};

use super::access::Authorization;
use super::input::JsonInput;
use super::route::Endpoint;
use crate::limits::{MAX_AUDIT_DETAIL, MAX_AUDIT_HEADER};
use crate::{ApiError, Context};

/// The fields of a request that a record repeats, if the endpoint declares them. None of them holds a secret.
const OF_REQUEST: [&str; 44] = [
    "action",
    "add",
    "addresses",
    "all",
    "asset",
    "bound_invitations",
    "bytes",
    "config",
    "consortium",
    "draft",
    "every_ms",
    "everyone",
    "from_peer",
    "group_id",
    "group_name",
    "id",
    "key",
    "keyalias",
    "keyname",
    "link",
    "map",
    "member",
    "member_name",
    "members",
    "name",
    "origin",
    "owners",
    "peer",
    "peer_id",
    "prefix",
    "producer_pubkey",
    "producers",
    "remove",
    "role",
    "seeds",
    "seeds_of",
    "threshold",
    "title",
    "to_peer",
    "type",
    "url",
    "user_pubkey",
    "witness_id",
    "writers",
];
/// The fields of an answer that a record repeats.
const OF_ANSWER: [&str; 8] =
    ["expires_at", "group_id", "groups", "id", "ids", "proposal_id", "role", "trx_id"];

/// An administrative act that an endpoint carries out.
#[derive(Clone)]
pub struct Act {
    name: &'static str,
    fields: Vec<&'static str>,
}

impl Act {
    /// The act of an endpoint; `None` if it is not administrative.
    pub fn of(endpoint: &Endpoint) -> Option<Self> {
        let name = endpoint.act?;
        let declared = endpoint.fields.iter().map(|field| field.name);
        Some(Self { name, fields: declared.filter(|name| OF_REQUEST.contains(name)).collect() })
    }

    /// Runs the handler of an admitted request, and records the act if it succeeds. `details` has the parameters of
    /// the path.
    pub async fn run(
        self,
        context: Context,
        peer: IpAddr,
        mut details: Map<String, Value>,
        request: Request<Bytes>,
        next: Next,
    ) -> Result<Response, ApiError> {
        let (parts, body) = request.into_parts();
        let json = quorate_node::config::text::json(&body).unwrap_or_default();
        copy(&self.fields, &json, &mut details);
        let mut record = audit::act(self.name, caller(peer, &parts), Value::Null);
        if let Some(grant) = parts.extensions.get::<Authorization>().and_then(Authorization::grant)
        {
            record.token_name = Some(grant.claims.name.clone());
            record.token_id = Some(grant.id.clone());
        }
        // A task of its own goes on if the caller closes the connection. Otherwise the act could take effect without
        // its record.
        let recorded = tokio::spawn(async move {
            let answer = next.run(Request::from_parts(parts, body.into())).await;
            if !answer.status().is_success() {
                return answer;
            }
            let (head, mut body) = answer.into_parts();
            if head.headers.get(header::CONTENT_TYPE).is_some_and(|kind| kind == "application/json")
            {
                let json = to_bytes(body, usize::MAX).await.expect("the answer is in memory");
                copy(&OF_ANSWER, &json, &mut details);
                body = Body::from(json);
            }
            record.details = details.into();
            audit::store_or_warn(&context.node.config().data_dir, record).await;
            Response::from_parts(head, body)
        });
        recorded.await.map_err(|error| ApiError::internal(error.to_string()))
    }
}

/// Copies the fields with these names from a JSON object, unless they are empty.
fn copy(names: &[&str], json: &[u8], details: &mut Map<String, Value>) {
    let object = JsonInput::read(json).unwrap_or_default();
    for (name, value) in names.iter().filter_map(|name| Some((*name, object.value(name)?))) {
        let value = match value.to_string().as_str() {
            "\"\"" | "[]" => continue,
            text if text.len() > MAX_AUDIT_DETAIL => {
                text.chars().take(MAX_AUDIT_DETAIL).collect::<String>().into()
            }
            _ => value.clone(),
        };
        details.insert(name.to_owned(), value);
    }
}

/// The address of the connection, with the client that a proxy names and the page that a browser names.
fn caller(peer: IpAddr, parts: &Parts) -> String {
    let mut caller = peer.to_canonical().to_string();
    for (word, name) in [(" for ", "x-forwarded-for"), (" page ", "origin")] {
        // A proxy appends the address that it has seen. The client may have written all before it.
        let value = parts.headers.get_all(name).iter().next_back();
        if let Some(last) = value.and_then(|value| value.to_str().ok()?.rsplit(',').next()) {
            caller.push_str(word);
            caller.extend(last.trim().chars().take(MAX_AUDIT_HEADER));
        }
    }
    caller
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::http::access::Access;
    use crate::http::route::Method::Get;
    use crate::routes;
    use quorate_node::node::NodeKind;

    #[test]
    fn every_change_that_needs_an_administrator_is_recorded() {
        // These change nothing of the node or its groups.
        let exempt = ["/tools/", "/startsync", "/group/producer", "/members/plan", "/trx/ack"];
        for endpoint in &routes::endpoints(NodeKind::Full) {
            let restricted = matches!(
                endpoint.access,
                Access::Operate | Access::Archive | Access::Vote | Access::Propose | Access::Chain
            );
            let changes = endpoint.access.is_local() || (restricted && endpoint.method != Get);
            if changes && !exempt.iter().any(|part| endpoint.path.contains(part)) {
                assert!(Act::of(endpoint).is_some(), "{:?} {}", endpoint.method, endpoint.path);
            }
        }
    }
}
