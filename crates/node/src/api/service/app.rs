//! Ranges of keys, and several operations as one transaction.

use std::net::SocketAddr;
use std::sync::Arc;

use axum::extract::{ConnectInfo, Request, State};
use axum::http::HeaderValue;
use axum::http::request::Parts;
use axum::response::{IntoResponse as _, Response};
use quorate_replica::cft::api::{Command, Op, OpResult, TxId};
use quorate_replica::cft::read_state;
use serde::Deserialize;
use serde_json::{Value, json};

use super::kv::{body_of, consistency, outcome, redirection, wait_of};
use super::names::{bound, bytes_of, map_of, next};
use super::ops::{Encoding, Operation, Shown, json_of, operations};
use super::{
    REPLAYED, Refusal, Served, ServiceTarget, TRANSACTION, idempotency, session, status_name,
    tx_header,
};
use crate::api::access::Authorization;
use crate::api::input::Params;
use crate::api::limits::MAX_RANGE_ENTRIES;
use crate::api::{ApiError, Context};
use crate::config::text;
use crate::groups::cft::{Written, unexpected};

fn answer(value: &Value, tx: TxId) -> Response {
    let mut response = super::json(value);
    response.headers_mut().insert(TRANSACTION, tx_header(tx));
    response
}

/// `GET /app/kv?map=`, and with `&key=` that of a key.
pub async fn named(
    State(ctx): State<Context>,
    ConnectInfo(peer): ConnectInfo<SocketAddr>,
    target: ServiceTarget,
    params: Params,
    request: Request,
) -> Served {
    if bytes_of(request.uri().query().unwrap_or_default(), "key").is_some() {
        return Ok(super::serve_key(&ctx, peer, request).await);
    }
    let (parts, _) = request.into_parts();
    let map = map_of(parts.uri.query().unwrap_or_default())?;
    list(&target, &map, &params, &parts).await
}

/// `GET /app/kv/{map}`
pub async fn range(target: ServiceTarget, params: Params, request: Request) -> Served {
    let (parts, _) = request.into_parts();
    list(&target, target.parameter("map"), &params, &parts).await
}

async fn list(target: &ServiceTarget, map: &str, params: &Params, parts: &Parts) -> Served {
    let query = parts.uri.query().unwrap_or_default();
    let (op, encoding) = range_of(map, params, query)?;
    let command = Command::Read {
        ops: vec![op],
        consistency: consistency(query)?,
        session: session(&parts.headers)?,
    };
    let (tx, results) = target.service.look_up(command).await?;
    Ok(answer(&page(&results, encoding)?, tx))
}

/// Lists a map of any state, with the parameters and the answer of `GET /app/kv?map=`.
///
/// # Errors
/// If a parameter is invalid, or an entry does not fit the encoding.
pub fn list_state(
    state: &quorate_ledger::state::State,
    map: &str,
    params: &Params,
    query: &str,
) -> Result<Value, ApiError> {
    let listed = range_of(map, params, query)
        .and_then(|(op, encoding)| page(&read_state(state, &[op])?, encoding));
    listed.map_err(Refusal::into_invalid)
}

/// The range that a query asks for, and the encoding of the answer.
fn range_of(map: &str, params: &Params, query: &str) -> Result<(Op, Encoding), Refusal> {
    let encoding = match params.get("encoding") {
        None => Encoding::Base64,
        Some(name) => Encoding::named(name)
            .ok_or_else(|| Refusal::input("encoding must be `utf8` or `base64`"))?,
    };
    let limit = match params.get("limit") {
        None => MAX_RANGE_ENTRIES,
        Some(text) => {
            let number = text.parse().ok().filter(|n| (1..=MAX_RANGE_ENTRIES).contains(n));
            number.ok_or_else(|| {
                Refusal::parameter(format!("limit must be a number from 1 to {MAX_RANGE_ENTRIES}"))
            })?
        }
    };
    let op = Op::Range {
        map: Arc::from(map),
        from: bound(query, "from").unwrap_or_default(),
        to: bound(query, "to"),
        limit,
    };
    Ok((op, encoding))
}

/// The result of a range as `entries` and `next`.
fn page(results: &[OpResult], encoding: Encoding) -> Result<Value, Refusal> {
    let [OpResult::Range(entries, more)] = results else { return Err(unexpected(&results).into()) };
    let next = entries.last().filter(|_| *more).and_then(|(key, _)| next(key));
    let shown: Result<Vec<Value>, Refusal> = entries
        .iter()
        .map(|(key, value)| {
            Ok(json!({ "key": encoding.write(key)?, "value": encoding.write(value)? }))
        })
        .collect();
    Ok(json!({ "entries": shown?, "next": next }))
}

/// The body of `POST /app/batch`.
#[derive(Deserialize)]
struct Batch<'a> {
    #[serde(borrow)]
    ops: Vec<Operation<'a>>,
    #[serde(default)]
    encoding: Encoding,
}

/// `POST /app/batch`
pub async fn batch(State(ctx): State<Context>, target: ServiceTarget, request: Request) -> Served {
    let (parts, body) = request.into_parts();
    if let Some(elsewhere) = redirection(&ctx, &target.service, &parts) {
        return Ok(elsewhere);
    }
    let body = body_of(body).await?;
    let json = text::json(&body).map_err(|error| Refusal::input(format!("JSON: {error}")))?;
    let Batch { ops, encoding } = json_of(&json)?;
    let ops = operations(ops, encoding)?;
    let wait = wait_of(parts.uri.query().unwrap_or_default())?;
    let command = Command::Write {
        ops,
        idempotency: idempotency(&parts.headers)?,
        wait,
        caller: parts.extensions.get().map(Authorization::caller).unwrap_or_default(),
        session: session(&parts.headers)?,
    };
    let Written { tx, status, results, repeated } = target.service.write(command).await?;
    let shown = results.iter().map(|result| Shown::of(result, encoding)).collect::<Result<_, _>>();
    let shown: Vec<Shown> = shown?;
    let code = outcome(tx, status, wait)?;
    let shown = json!({
        "transaction_id": tx.to_string(),
        "status": status_name(status),
        "results": shown,
    });
    let mut response = (code, answer(&shown, tx)).into_response();
    if repeated {
        response.headers_mut().insert(REPLAYED, HeaderValue::from_static("true"));
    }
    Ok(response)
}
