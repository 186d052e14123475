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
use base64::engine::general_purpose::{STANDARD, URL_SAFE, URL_SAFE_NO_PAD};
use percent_encoding::percent_decode_str;
use quorate_ledger::ccf::maps::is_reserved;
use quorate_ledger::state;
use quorate_replica::cft::api::{
    Caller, Code, Command, Consistency, Error, Op, OpResult, TxId, TxStatus, Wait,
};

use super::names::{bytes_of, map_of};
use super::target::find;
use super::{
    COMMIT_WAIT_MS, MAX_WAIT_MS, REPLAYED, Refusal, Served, TRANSACTION, idempotency, refusal_of,
    session, status_name, tx_header,
};
use crate::api::access::{Access, allowed};
use crate::api::{Context, input};
use crate::groups::cft::{Service, Written, unexpected};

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
    let service = find(context, gid)?;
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
        Method::GET | Method::HEAD => read(&service, &parts.headers, query, &map, key).await,
        Method::PUT | Method::DELETE => {
            if let Some(elsewhere) = redirection(context, &service, parts) {
                return Ok(elsewhere);
            }
            if is_reserved(&map) {
                return Err(Refusal::reserved(&map));
            }
            let value = match parts.method {
                Method::PUT => {
                    let bytes = pass.receive(context, body).await.map_err(refusal_of)?;
                    Some(state::Value::from(&*bytes))
                }
                _ => None,
            };
            write((&service, pass.caller()), &parts.headers, query, Arc::from(&*map), key, value)
                .await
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
pub fn redirection(context: &Context, service: &Service, parts: &Parts) -> Option<Response> {
    if !context.node.inner().config.service.redirect {
        return None;
    }
    let live = service.live();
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

/// When the caller of a write wants its answer.
pub fn wait_of(query: &str) -> Result<Wait, Refusal> {
    let mut committed = false;
    let mut timeout_ms = COMMIT_WAIT_MS;
    for (name, value) in pairs(query) {
        match (name, value) {
            ("wait", "committed") => committed = true,
            ("wait", "response" | "") => committed = false,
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

fn options(query: &str) -> Result<WriteOptions, Refusal> {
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
    Ok(WriteOptions { wait: wait_of(query)?, condition })
}

async fn write(
    (service, caller): (&Service, Caller),
    headers: &HeaderMap,
    query: &str,
    map: Arc<str>,
    key: Vec<u8>,
    value: Option<state::Value>,
) -> Served {
    let options = options(query)?;
    let conditional = options.condition.is_some();
    let again = conditional.then(|| (map.to_string(), key.clone()));
    let op = match (options.condition, value) {
        (Some(expected), value) => Op::CompareAndSet { map, key, expected, value },
        (None, Some(value)) => Op::Put { map, key, value },
        (None, None) => Op::Delete { map, key },
    };
    let command = Command::Write {
        ops: vec![op],
        idempotency: idempotency(headers)?,
        wait: options.wait,
        caller,
        session: session(headers)?,
    };
    match service.write(command).await {
        Ok(Written { tx, status, repeated, .. }) => written(tx, status, repeated, options.wait),
        Err(error) if error.code == Code::PreconditionFailed => {
            let found = match again {
                Some((map, key)) => found_instead(service, map, key).await,
                None => serde_json::Value::Null,
            };
            Err(Refusal::from(error).details(serde_json::json!({ "current": found })))
        }
        Err(error) => Err(error.into()),
    }
}

/// The value that a key has instead of the one that a conditional write expected, in base64.
async fn found_instead(service: &Service, map: String, key: Vec<u8>) -> serde_json::Value {
    match service.read(move |ledger| ledger.local_value(&map, &key)).await {
        Ok(Some(value)) => STANDARD.encode(value).into(),
        _ => serde_json::Value::Null,
    }
}

/// The status of an answer to a write.
///
/// # Errors
/// If the transaction was lost.
pub fn outcome(tx: TxId, status: TxStatus, wait: Wait) -> Result<StatusCode, Refusal> {
    match (status, wait) {
        (TxStatus::Invalid, _) => {
            let message = format!("the transaction {tx} was lost in an election");
            let refusal = Refusal::from(Error::new(Code::TransactionInvalid, message));
            Err(refusal.status(StatusCode::INTERNAL_SERVER_ERROR).seen(tx))
        }
        (TxStatus::Committed, _) | (_, Wait::Response) => Ok(StatusCode::OK),
        (TxStatus::Pending | TxStatus::Unknown, Wait::Committed { .. }) => Ok(StatusCode::ACCEPTED),
    }
}

fn written(tx: TxId, status: TxStatus, repeated: bool, wait: Wait) -> Served {
    let code = outcome(tx, status, wait)?;
    let mut body = String::with_capacity(72);
    let name = status_name(status);
    write!(body, r#"{{"transaction_id":"{tx}","status":"{name}"}}"#).expect("a text takes all");
    let mut response = Response::new(Body::from(body));
    *response.status_mut() = code;
    let headers = response.headers_mut();
    headers.insert(header::CONTENT_TYPE, HeaderValue::from_static("application/json"));
    headers.insert(TRANSACTION, tx_header(tx));
    if repeated {
        headers.insert(REPLAYED, HeaderValue::from_static("true"));
    }
    Ok(response)
}

/// How recent the state must be that a read sees.
pub fn consistency(query: &str) -> Result<Consistency, Refusal> {
    match pairs(query).filter(|(name, _)| *name == "consistency").last() {
        None | Some((_, "linearizable")) => Ok(Consistency::Linearizable),
        Some((_, "committed")) => Ok(Consistency::Committed),
        Some((_, "local")) => Ok(Consistency::Local),
        Some(_) => {
            Err(Refusal::parameter("consistency must be `linearizable`, `committed` or `local`"))
        }
    }
}

async fn read(
    service: &Arc<Service>,
    headers: &HeaderMap,
    query: &str,
    map: &str,
    key: Vec<u8>,
) -> Served {
    let command = Command::Read {
        ops: vec![Op::Get { map: Arc::from(map), key: key.clone() }],
        consistency: consistency(query)?,
        session: session(headers)?,
    };
    let (tx, results) = service.look_up(command).await?;
    if pairs(query).any(|pair| pair == ("prove", "true")) {
        return Box::pin(super::history::prove_write(service, tx, map, key)).await;
    }
    match results.into_iter().next() {
        Some(OpResult::Value(Some(value))) => {
            let mut response = Response::new(Body::from(Bytes::from_owner(value)));
            let headers = response.headers_mut();
            let kind = HeaderValue::from_static("application/octet-stream");
            headers.insert(header::CONTENT_TYPE, kind);
            headers.insert(TRANSACTION, tx_header(tx));
            Ok(response)
        }
        Some(OpResult::Value(None)) => {
            let refusal = Refusal::not_found("the map has no such key").seen(tx);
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
        let read = options("wait=committed&timeout_ms=5&expected=YQ").expect("good");
        assert_eq!(read.wait, Wait::Committed { timeout_ms: 5 });
        assert_eq!(read.condition, Some(Some(std::sync::Arc::from(b"a".as_slice()))));
        assert_eq!(options("absent=true").expect("good").condition, Some(None));
        assert_eq!(options("expected=YQ%3D%3D").expect("good").condition, read.condition);
        let plain = options("").expect("good");
        assert_eq!((plain.wait, plain.condition), (Wait::Response, None));
        for bad in ["wait=soon", "timeout_ms=x", "timeout_ms=600001", "expected=%", "absent=maybe"]
        {
            assert!(options(bad).is_err(), "{bad}");
        }
    }
}
