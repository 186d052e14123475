//! One key of a map: `PUT`, `GET` and `DELETE /app/kv/{map}/{key}`, or `/app/kv?map=&key=`.
//!
//! Clients use this path tens of thousands of times a second. So it parses only what is necessary,
//! copies the body only once (into the value that the ledger keeps), and writes the answer without
//! a serializer.

use std::borrow::Cow;
use std::fmt::Write as _;
use std::net::SocketAddr;
use std::sync::Arc;

use axum::body::{Body, Bytes};
use axum::extract::Request;
use axum::http::request::Parts;
use axum::http::{HeaderMap, HeaderValue, Method, StatusCode, header};
use axum::response::{IntoResponse as _, Response};
use base64::Engine as _;
use base64::engine::general_purpose::{URL_SAFE, URL_SAFE_NO_PAD};
use percent_encoding::percent_decode_str;
use quorate_ledger::ccf::maps::is_reserved;
use quorate_ledger::state;
use quorate_replica::cft::api::{Consistency, Op, TxStatus, Wait};

use super::names::{bytes_of, map_of};
use super::store::{Answer, Call, Content, Found, Mode, Store};
use super::target::hosted;
use super::{
    COMMIT_WAIT_MS, MAX_WAIT_MS, REPLAYED, Refusal, Served, TRANSACTION, idempotency, refusal_of,
    status_name, tx_header,
};
use crate::api::access::{Access, allowed};
use crate::api::{Context, input};
use crate::groups::cft::unexpected;

const AT_ROOT: &str = "/app/kv/";
const OF_GROUP: &str = "/api/v1/group/";

/// The parts of a path: the group (`None`: the main service), the map and the key, as the path has
/// them.
fn place(path: &str) -> Option<(Option<&str>, &str, &str)> {
    let (gid, rest) = match path.strip_prefix(AT_ROOT) {
        Some(rest) => (None, rest),
        None => {
            let (gid, rest) = path.strip_prefix(OF_GROUP)?.split_once('/')?;
            (Some(gid), rest.strip_prefix(&AT_ROOT[1..])?)
        }
    };
    let (map, key) = rest.split_once('/')?;
    (!map.is_empty() && !key.is_empty() && !key.contains('/')).then_some((gid, map, key))
}

/// The group in a path whose query names map and key.
fn place_in_query(path: &str) -> Option<Option<&str>> {
    let path = path.strip_suffix('/').unwrap_or(path);
    if path == AT_ROOT.trim_end_matches('/') {
        return Some(None);
    }
    let (gid, rest) = path.strip_prefix(OF_GROUP)?.split_once('/')?;
    (rest == AT_ROOT.trim_matches('/')).then_some(Some(gid))
}

/// Whether a path names a key.
pub fn is_key(path: &str) -> bool {
    place(path).is_some()
}

/// Answers a request for a key.
pub async fn serve(context: &Context, peer: SocketAddr, request: Request) -> Response {
    let (parts, body) = request.into_parts();
    let answer = answer(context, peer, &parts, body).await;
    let mut response = answer.unwrap_or_else(Refusal::into_response);
    if response.status() == StatusCode::METHOD_NOT_ALLOWED {
        let methods = HeaderValue::from_static("GET,HEAD,PUT,DELETE");
        response.headers_mut().insert(header::ALLOW, methods);
    }
    response
}

async fn answer(context: &Context, peer: SocketAddr, parts: &Parts, body: Body) -> Served {
    let (path, query) = (parts.uri.path(), parts.uri.query().unwrap_or_default());
    let (gid, name) = match (place(path), place_in_query(path)) {
        (Some((gid, map, key)), _) => (gid, Some((map, key))),
        (None, Some(gid)) => (gid, None),
        (None, None) => return Err(Refusal::not_found("the path names no key")),
    };
    // The fast path does not go through the router and its guard.
    let reads = matches!(parts.method, Method::GET | Method::HEAD);
    let access = if reads { Access::ServiceRead } else { Access::Post };
    let pass = allowed(context, access, peer.ip(), gid, parts).map_err(refusal_of)?;
    let store = Store { group: hosted(context, gid)?, pass };
    let (map, key) = match name {
        Some((map, key)) => (map_name(map)?, percent_decode_str(key).collect()),
        None => {
            let key = bytes_of(query, "key").ok_or_else(|| {
                Refusal::parameter("the parameter `key` is missing")
                    .hint("/app/kv?map=MAP&key=KEY, or /app/kv/MAP/KEY")
            })?;
            (Cow::Owned(map_of(query)?), key)
        }
    };
    match parts.method {
        Method::GET | Method::HEAD => read(&store, &parts.headers, query, &map, key).await,
        Method::PUT | Method::DELETE => {
            if let Some(elsewhere) = redirection(context, &store, parts) {
                return Ok(elsewhere);
            }
            if is_reserved(&map) {
                return Err(Refusal::reserved(&map));
            }
            let value = match parts.method {
                Method::PUT => {
                    let bytes = store.pass.receive(context, body).await.map_err(refusal_of)?;
                    Some(state::Value::from(&*bytes))
                }
                _ => None,
            };
            write(&store, &parts.headers, query, Arc::from(&*map), key, value).await
        }
        _ => Err(Refusal::method(
            "a key takes PUT, GET and DELETE",
            "POST /app/batch does several things at once",
        )),
    }
}

/// The name of a map in a path.
pub fn map_name(text: &str) -> Result<Cow<'_, str>, Refusal> {
    percent_decode_str(text).decode_utf8().map_err(|_| Refusal::input("a map's name is UTF-8"))
}

/// A request's body.
///
/// # Errors
/// If it is too large, or does not come.
pub async fn body_of(body: Body) -> Result<Bytes, Refusal> {
    input::bytes_of(body).await.map_err(refusal_of)
}

/// The answer that redirects a write to the leader, if this node is configured to redirect.
pub fn redirection(context: &Context, store: &Store, parts: &Parts) -> Option<Response> {
    if !context.node.inner().config.service.redirect {
        return None;
    }
    let live = store.group.service()?.live();
    let address = if live.leads() { None } else { live.leader_address() }?;
    let path = parts.uri.path_and_query().map_or("/", |path| path.as_str());
    let location = HeaderValue::try_from(context.node.url_at(address) + path).ok()?;
    Some((StatusCode::TEMPORARY_REDIRECT, [(header::LOCATION, location)]).into_response())
}

/// The options in the query of a write.
struct WriteOptions {
    wait: Wait,
    condition: Option<Option<state::Value>>,
}

fn pairs(query: &str) -> impl Iterator<Item = (&str, &str)> {
    let pairs = query.split('&').filter(|pair| !pair.is_empty());
    pairs.map(|pair| pair.split_once('=').unwrap_or((pair, "")))
}

/// When a caller wants its answer: at once, unless it says otherwise.
pub fn wait_of(query: &str) -> Result<Wait, Refusal> {
    wait_or(query, false)
}

/// When a caller wants its answer. `committed` tells whether it waits by default.
pub fn wait_or(query: &str, mut committed: bool) -> Result<Wait, Refusal> {
    let mut timeout_ms = COMMIT_WAIT_MS;
    for (name, value) in pairs(query) {
        match (name, value) {
            ("wait", "committed") => committed = true,
            ("wait", "response") => committed = false,
            ("wait", "") => {}
            ("wait", _) => {
                return Err(Refusal::parameter("wait must be `committed` or `response`"));
            }
            ("timeout_ms", text) => {
                let number = text.parse().ok().filter(|ms| *ms <= MAX_WAIT_MS);
                timeout_ms = number.ok_or_else(|| {
                    Refusal::parameter(format!("timeout_ms must be a number up to {MAX_WAIT_MS}"))
                })?;
            }
            _ => {}
        }
    }
    Ok(if committed { Wait::Committed { timeout_ms } } else { Wait::Response })
}

fn options(query: &str, waits: bool) -> Result<WriteOptions, Refusal> {
    let mut condition = None;
    for (name, text) in pairs(query) {
        match name {
            "absent" if text == "true" => condition = Some(None),
            "absent" if text == "false" => {}
            "absent" => return Err(Refusal::parameter("absent must be `true` or `false`")),
            "expected" => {
                let text = percent_decode_str(text).decode_utf8_lossy();
                let engine = if text.ends_with('=') { &URL_SAFE } else { &URL_SAFE_NO_PAD };
                let value = engine.decode(&*text);
                let value = value.map_err(|_| Refusal::parameter("expected is not base64url"))?;
                condition = Some(Some(value.into()));
            }
            _ => {}
        }
    }
    Ok(WriteOptions { wait: wait_or(query, waits)?, condition })
}

async fn write(
    store: &Store,
    headers: &HeaderMap,
    query: &str,
    map: Arc<str>,
    key: Vec<u8>,
    value: Option<state::Value>,
) -> Served {
    let options = options(query, store.has_blocks())?;
    let op = match (options.condition, value) {
        (Some(expected), value) => Op::CompareAndSet { map, key, expected, value },
        (None, Some(value)) => Op::Put { map, key, value },
        (None, None) => Op::Delete { map, key },
    };
    let mode = Mode::Write { idempotency: idempotency(headers)?, wait: options.wait };
    let answer = store.call(Call { ops: vec![op], mode, session: store.session(headers)? }).await?;
    Ok(written(&answer, None))
}

/// The response to a write. `results` is the JSON of a batch's results.
pub fn written(answer: &Answer, results: Option<&str>) -> Response {
    let Answer { at, code, status, block, replayed, .. } = *answer;
    let mut body = String::with_capacity(112);
    let name = status_name(status.unwrap_or(TxStatus::Committed));
    write!(body, r#"{{"transaction_id":"{at}","status":"{name}""#).expect("a text takes all");
    if let Some(block) = block {
        write!(body, r#","block":{block}"#).expect("a text takes all");
    }
    if let Some(results) = results {
        body.extend([r#","results":"#, results]);
    }
    body.push('}');
    let mut response = Response::new(Body::from(body));
    *response.status_mut() = code;
    let headers = response.headers_mut();
    headers.insert(header::CONTENT_TYPE, HeaderValue::from_static("application/json"));
    headers.insert(TRANSACTION, tx_header(at));
    if replayed {
        headers.insert(REPLAYED, HeaderValue::from_static("true"));
    }
    response
}

/// How recent the state must be that a read sees, if the caller says so.
pub fn consistency(query: &str) -> Result<Option<Consistency>, Refusal> {
    match pairs(query).filter(|(name, _)| *name == "consistency").last() {
        None => Ok(None),
        Some((_, "linearizable")) => Ok(Some(Consistency::Linearizable)),
        Some((_, "committed")) => Ok(Some(Consistency::Committed)),
        Some((_, "local")) => Ok(Some(Consistency::Local)),
        Some(_) => {
            Err(Refusal::parameter("consistency must be `linearizable`, `committed` or `local`"))
        }
    }
}

async fn read(store: &Store, headers: &HeaderMap, query: &str, map: &str, key: Vec<u8>) -> Served {
    let (consistency, session) = (consistency(query)?, store.session(headers)?);
    match pairs(query).filter(|(name, _)| *name == "prove").last() {
        None | Some((_, "false")) => {}
        Some((_, "true")) => {
            return Box::pin(super::proof::serve(store, (map, key), consistency, session)).await;
        }
        Some(_) => return Err(Refusal::parameter("prove must be `true` or `false`")),
    }
    let (ops, mode) = (vec![Op::Get { map: Arc::from(map), key }], Mode::Read(consistency));
    let Answer { at, results, .. } = store.call(Call { ops, mode, session }).await?;
    match results.into_iter().next() {
        Some(Found::Value(Content::Plain(value))) => {
            let mut response = Response::new(Body::from(Bytes::from_owner(value)));
            let headers = response.headers_mut();
            let kind = HeaderValue::from_static("application/octet-stream");
            headers.insert(header::CONTENT_TYPE, kind);
            headers.insert(TRANSACTION, tx_header(at));
            Ok(response)
        }
        Some(Found::Value(Content::Unreadable)) => Err(Refusal::new(
            StatusCode::FORBIDDEN,
            "Unreadable",
            "the value is not encrypted to this node's member",
            "a member reads the values written after the owner has approved it: `quorate group user add`",
        ).seen(at)),
        Some(Found::Value(Content::Absent)) => {
            let refusal = Refusal::not_found("the map has no such key").seen(at);
            Err(refusal.hint("GET /app/kv/{map} lists the keys of a map"))
        }
        other => Err(unexpected(&other).into()),
    }
}

#[cfg(test)]
mod tests {
    use quorate_replica::cft::api::Wait;

    use super::{options, place, place_in_query};

    #[test]
    fn paths_of_keys_are_told_from_others() {
        for (path, expected) in [
            ("/app/kv/m/k", Some((None, "m", "k"))),
            ("/app/kv/public:a%2Fb/%00", Some((None, "public:a%2Fb", "%00"))),
            ("/api/v1/group/G/app/kv/m/k", Some((Some("G"), "m", "k"))),
            ("/app/kv/m", None),
            ("/app/kv/m/", None),
            ("/app/kv//k", None),
            ("/app/kv/m/k/l", None),
            ("/api/v1/group/G/content", None),
            ("/api/v1/group/", None),
            ("/app/api/v1/group/G/content", None),
        ] {
            assert_eq!(place(path), expected, "{path}");
        }
        for (path, expected) in [
            ("/app/kv", Some(None)),
            ("/app/kv/", Some(None)),
            ("/api/v1/group/G/app/kv", Some(Some("G"))),
            ("/app/kv/m", None),
            ("/api/v1/group/G/app", None),
        ] {
            assert_eq!(place_in_query(path), expected, "{path}");
        }
    }

    #[test]
    fn options_of_a_write() {
        let read = options("wait=committed&timeout_ms=5&expected=YQ", false).expect("good");
        assert_eq!(read.wait, Wait::Committed { timeout_ms: 5 });
        assert_eq!(read.condition, Some(Some(std::sync::Arc::from(b"a".as_slice()))));
        assert_eq!(options("absent=true", false).expect("good").condition, Some(None));
        assert_eq!(options("expected=YQ%3D%3D", false).expect("good").condition, read.condition);
        let plain = options("", false).expect("good");
        assert_eq!((plain.wait, plain.condition), (Wait::Response, None));
        for bad in ["wait=soon", "timeout_ms=x", "timeout_ms=600001", "expected=%", "absent=maybe"]
        {
            assert!(options(bad, false).is_err(), "{bad}");
        }
    }
}
