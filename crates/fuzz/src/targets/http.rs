//! The HTTP API of a real node: parameters in paths, queries, headers and bodies, and the lines of
//! the websocket `/app/stream`.
//!
//! The fuzzer chooses among routes and cannot write a path. Routes that make the node call an
//! address are not among them, so nothing leaves the process.

use std::time::Duration;

use futures::{SinkExt as _, StreamExt as _};
use percent_encoding::{NON_ALPHANUMERIC, percent_encode};
use reqwest::header::HeaderValue;
use reqwest::{Method, RequestBuilder, StatusCode};
use serde_json::{Value, json};
use tokio_tungstenite::tungstenite::Message;

use crate::fixtures::node::{RUNTIME, Running};
use crate::fixtures::{golden, group};
use crate::input::{id_of, join, parts, tagged};

/// The ends of the routes with side effects that the fuzzer may call. All routes with `GET` are
/// allowed besides, except the one that stops the node.
const WRITES: [&str; 24] = [
    "/app/kv",
    "/app/kv/{map}/{key}",
    "/app/batch",
    "/rules/test",
    "/rules/check",
    "/node/members/plan",
    "/tools/pubkeytoaddr",
    "/tools/seedurlextend",
    "/group/{gid}/content",
    "/group/{gid}/committee",
    "/group/{gid}/assets",
    "/group/announce",
    "/group/appconfig",
    "/group/upduser",
    "/parallel/{title}/write",
    "/node/{gid}/trx",
    "/node/{gid}/announce",
    "/node/trx/{gid}",
    "/node/groupctn/{gid}",
    "/node/getchaindata/{gid}",
    "/node/announce/{gid}",
    "/trx/ack",
    "/keystore/signtx",
    "/token/refresh",
];

/// The headers that the API reads, with a usual value each.
const HEADERS: [(&str, &str); 14] = [
    ("authorization", "Bearer a.b.c"),
    ("origin", "http://localhost:3000"),
    ("host", "localhost:8002"),
    ("range", "bytes=0-9"),
    ("last-event-id", "1:0"),
    ("idempotency-key", "once"),
    ("if-none-match", "*"),
    ("x-forwarded-for", "127.0.0.1"),
    ("accept", "application/json"),
    ("content-type", "text/plain"),
    ("x-quorate-session", "2.3"),
    ("want-repr-digest", "sha-256=1"),
    ("if-match", "\"1.0\""),
    ("content-encoding", "identity"),
];

/// A request may ask the node to wait for a commit. The target waits this long for the status.
const PATIENCE: Duration = Duration::from_secs(1);

/// Streams never end, so the target reads a body only this long.
const READING: Duration = Duration::from_millis(20);

struct Fixture {
    node: Running,
    /// `METHOD /path/{with}/{parameters}`, and its description in OpenAPI.
    routes: Vec<(String, Value)>,
    document: Value,
}

thread_local! {
    static FIXTURE: Fixture = {
        let node = Running::start();
        let document = node.json(Method::GET, "/openapi.json", &Value::Null);
        let mut routes = Vec::new();
        for (path, methods) in document["paths"].as_object().expect("paths") {
            for (method, operation) in methods.as_object().expect("methods") {
                let reads = method == "get" && !path.ends_with("/quit");
                if reads || WRITES.iter().any(|end| path.ends_with(end)) {
                    routes.push((format!("{} {path}", method.to_uppercase()), operation.clone()));
                }
            }
        }
        Fixture { node, routes, document }
    };
}

/// Puts the ids of this run where the input has `GID` and `TRX`.
fn with_ids(node: &Running, group: &str, bytes: &[u8]) -> Vec<u8> {
    match str::from_utf8(bytes) {
        Ok(text) => text.replace("GID", group).replace("TRX", &node.post).into_bytes(),
        Err(_) => bytes.to_vec(),
    }
}

/// The node answers every request, and never with 500.
///
/// The input has the route, the group and a header's number. Its parts are the query, the body,
/// the header's value, and the parameters of the path.
pub fn request(input: &[u8]) {
    let Some((&[high, low, group, header], rest)) = input.split_first_chunk() else { return };
    let [query, body, value, parameters @ ..] = &parts(rest)[..] else { return };
    FIXTURE.with(|Fixture { node, routes, .. }| {
        let Some((route, _)) = routes.iter().find(|(route, _)| id_of(route) == [high, low]) else {
            return;
        };
        let (method, template) = route.split_once(' ').expect("a method and a path");
        let (group, mut parameters) = (&node.groups[usize::from(group & 1)], parameters.iter());
        let segment = |segment: &str| match segment {
            "{gid}" => group.clone(),
            _ if segment.starts_with('{') => {
                let bytes = with_ids(node, group, parameters.next().copied().unwrap_or(b"1"));
                percent_encode(&bytes, NON_ALPHANUMERIC).to_string()
            }
            _ => segment.to_owned(),
        };
        let path = template.split('/').map(segment).collect::<Vec<_>>().join("/");
        let query = with_ids(node, group, query);
        let target = format!("{path}?{}", percent_encode(&query, percent_encoding::CONTROLS));
        let mut request = node.request(method.parse().expect("a method"), &target);
        if let (Some((name, _)), Ok(value)) =
            (HEADERS.get(usize::from(header)), HeaderValue::from_bytes(value))
        {
            request = request.header(*name, value);
        }
        assert_answered(request.body(with_ids(node, group, body)), &path);
    });
}

/// Sends a request for `path`. The node must not answer with 500, or close the connection.
pub(super) fn assert_answered(request: RequestBuilder, path: &str) {
    let (client, request) = request.timeout(PATIENCE).build_split();
    // The client resolves segments of dots, which would lead to another route.
    let Some(request) = request.ok().filter(|request| request.url().path() == path) else {
        return;
    };
    RUNTIME.block_on(async {
        match client.execute(request).await {
            Ok(answer) => {
                let (status, body) =
                    (answer.status(), tokio::time::timeout(READING, answer.bytes()).await);
                assert_ne!(status, StatusCode::INTERNAL_SERVER_ERROR, "{path}: {body:?}");
            }
            Err(error) => assert!(error.is_timeout(), "{path}: {error:?}"),
        }
    });
}

/// A plausible value for a parameter or a field.
fn example(name: &str, schema: &Value) -> Value {
    match (name, schema["type"].as_str()) {
        _ if schema["enum"].is_array() => schema["enum"][0].clone(),
        ("group_id", _) => json!("GID"),
        ("trx_id" | "start_trx", _) => json!("TRX"),
        ("transaction_id", _) => json!("2.3"),
        ("map" | "key", _) => json!(name),
        ("expression", _) => json!("new >= 0"),
        ("ops", _) => operations(),
        ("seed", _) => json!(golden::proof_text("poa/seed.txt").trim()),
        _ if name.contains("pubkey") || name == "member" => json!(group::member_key(0).public()),
        (_, Some("integer")) => json!(1),
        (_, Some("boolean")) => json!(true),
        (_, Some("array")) => json!([example("", &schema["items"])]),
        (_, Some("object")) => json!({ "a": 1 }),
        _ => json!("1"),
    }
}

fn operations() -> Value {
    json!([
        { "op": "put", "map": "map", "key": "key", "value": "value" },
        { "op": "cas", "map": "map", "key": "key", "expected": "value", "value": "next" },
        { "op": "get", "map": "map", "key": "key" },
        { "op": "delete", "map": "map", "key": "other" },
        { "op": "add", "map": "map", "key": "count", "amount": -1 },
    ])
}

fn request_seed(document: &Value, operation: &Value, with_optional: bool) -> Vec<Vec<u8>> {
    let text = |value: Value| value.as_str().map_or_else(|| value.to_string(), str::to_owned);
    let (mut query, mut in_path) = (Vec::new(), Vec::new());
    for parameter in operation["parameters"].as_array().into_iter().flatten() {
        let name = parameter["name"].as_str().unwrap_or_default();
        let value = text(example(name, &parameter["schema"]));
        match parameter["in"].as_str() {
            Some("path") if name != "gid" => in_path.push(value.into_bytes()),
            Some("query") if with_optional || parameter["required"] == true => {
                query.push(format!("{name}={value}"))
            }
            _ => {}
        }
    }
    let schema = &operation["requestBody"]["content"]["application/json"]["schema"];
    let named =
        schema["$ref"].as_str().and_then(|path| document.pointer(path.trim_start_matches('#')));
    let fields = named.unwrap_or(schema)["properties"].as_object().into_iter().flatten();
    let body: Value = fields.map(|(name, schema)| (name.clone(), example(name, schema))).collect();
    [vec![query.join("&").into_bytes(), body.to_string().into_bytes(), Vec::new()], in_path]
        .concat()
}

pub fn request_seeds() -> Vec<Vec<u8>> {
    FIXTURE.with(|Fixture { routes, document, .. }| {
        let mut seeds = Vec::new();
        for (number, (route, operation)) in routes.iter().enumerate() {
            for (group, with_optional) in [(0, false), (1, false), (number as u8 & 1, true)] {
                let mut parts = request_seed(document, operation, with_optional);
                let header = if with_optional { number % HEADERS.len() } else { HEADERS.len() };
                parts[2] =
                    HEADERS.get(header).map(|(_, value)| (*value).into()).unwrap_or_default();
                seeds.push([&id_of(route)[..], &[group, header as u8], &join(&parts)].concat());
            }
        }
        seeds
    })
}

/// The node answers the lines of a message with lines of JSON, and then still serves the socket.
pub fn websocket(input: &[u8]) {
    const LAST: u64 = 987_654_321_987;
    let Some((&group, lines)) = input.split_first() else { return };
    let last = json!({ "id": LAST, "ops": [{ "op": "get", "map": "map", "key": "key" }] });
    let message = format!("{}\n{last}", String::from_utf8_lossy(lines));
    FIXTURE.with(|Fixture { node, .. }| {
        let group = &node.groups[usize::from(group & 1)];
        let url = format!("ws://{}/api/v1/group/{group}/app/stream", node.address());
        RUNTIME.block_on(async {
            let (mut socket, _) = tokio_tungstenite::connect_async(url).await.expect("a websocket");
            socket.send(Message::text(message)).await.expect("an open socket");
            loop {
                let answers = socket.next().await.expect("an open socket").expect("a message");
                for line in answers.to_text().expect("text").lines() {
                    if serde_json::from_str::<Value>(line).expect("a line of JSON")["id"] == LAST {
                        return;
                    }
                }
            }
        });
    });
}

pub fn websocket_seeds() -> Vec<Vec<u8>> {
    FIXTURE.with(|_| ());
    let write = json!({ "id": 1, "ops": operations(), "wait": "committed", "timeout_ms": 50, "idempotency_key": "once" });
    let get = json!([{ "op": "get", "map": "map", "key": "a2V5" }]);
    let read = json!({ "id": 2, "ops": get, "encoding": "base64", "consistency": "local", "session": "2.3" });
    let set = json!([{ "op": "set_if_version", "map": "map", "key": "key", "version": "1.0", "value": "1" }]);
    let set = json!({ "id": 3, "ops": set });
    (0..2)
        .flat_map(|group| {
            [tagged(group, format!("{write}\n{read}\n{set}")), tagged(group, read.to_string())]
        })
        .collect()
}
