//! Changes of keys in groups of every kind: `GET /app/history` and `GET /app/watch`. In `cft` groups
//! the latest write to a key also proves its value.

use std::sync::Arc;

use axum::Extension;
use axum::extract::State;
use axum::http::StatusCode;
use axum::http::request::Parts;
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use percent_encoding::percent_decode_str;
use quorate_client::stream::{EventKind, Filter, Offset, is_hidden};
use quorate_ledger::ccf::entry::PUBLIC;
use quorate_ledger::proofs::WriteFile;
use quorate_ledger::state::check_write;
use quorate_node::groups::AskError;
use quorate_node::groups::cft::Service;
use quorate_node::node::Hosted;
use quorate_node::stream::history::{Page, Query, entries_of, page};
use quorate_node::stream::index::first_after;
use quorate_node::stream::{FinalEntry, StreamedLedger, entry};
use quorate_replica::cft::api::TxId;
use quorate_replica::kv::{Code, Error};
use serde_json::{Value, json};

use super::names::{bytes_of, map_of};
use super::store::await_commit;
use super::{COMMIT_WAIT_MS, Refusal, Served, TRANSACTION, refusal_of, target, tx_header};
use crate::http::access::Authorization;
use crate::http::input::Params;
use crate::limits::MAX_RANGE_ENTRIES;
use crate::routes::{Endpoint, Field, Kind, endpoint, may, must};
use crate::{ApiError, Context};

/// Changes in a page if the caller names no limit.
const PAGE: usize = 100;
const ORDER: Field = may("order", Kind::Word(|_| crate::http::openapi::bodies::named("Order")));

/// The paths of this module.
pub fn endpoints() -> Vec<Endpoint> {
    vec![
        endpoint!(GET "/app/history/{map}/{key}", Read, history, "The changes of a key, in pages",
            [ORDER, may("from", Text), may("limit", Integer)]; ends_with_key()),
        endpoint!(GET "/app/history", Read, history, "The changes of a key, whatever its name",
            [must("map", Text), must("key", Key), ORDER, may("from", Text), may("limit", Integer)]),
        endpoint!(GET "/app/watch", Read, watch,
            "The changes of a map, a prefix or a key, as server-sent events, from any place on",
            [must("map", Text), may("prefix", Text), may("key", Text), may("from", Text),
             may("follow", Boolean), may("state", Boolean), may("known", Integer),
             may("hashes", Boolean), may("hash", Text)];
            gives(Events).statuses(&[200, 204])
            .note("events write, missing, state, state_end, heartbeat; the id of an event is the offset to go on from")),
    ]
}

/// Keeps the code and hint of a stream's error, by which clients tell a lagging node from another history.
fn of_stream(error: ApiError) -> Refusal {
    let code = error.code;
    let (status, message, hint) = error.parts();
    let is_parameter =
        status == StatusCode::BAD_REQUEST && !matches!(code, "not_found" | "other_history");
    let code = if is_parameter { Code::InvalidQueryParameterValue.name() } else { code };
    Refusal::new(status, code, message, hint)
}

fn failed(error: AskError) -> Refusal {
    match error {
        AskError::Service(error) => error.into(),
        error => refusal_of(error.into()),
    }
}

fn indexing() -> Refusal {
    Refusal::new(
        StatusCode::SERVICE_UNAVAILABLE,
        "Indexing",
        "this node is still indexing the keys of its ledger",
        "ask again: each request goes on where the last one has stopped",
    )
}

/// The group of a request, and the path from `app/` on.
fn group_of<'a>(context: &Context, parts: &'a Parts) -> Result<(Hosted, &'a str), Refusal> {
    let path = parts.uri.path();
    let named = path.strip_prefix("/api/v1/group/").and_then(|rest| rest.split_once('/'));
    let group = target::hosted(context, named.map(|(gid, _)| gid))?;
    Ok((group, named.map_or(path.trim_start_matches('/'), |(_, rest)| rest)))
}

fn check_name(map: &str, key: &[u8]) -> Result<(), Refusal> {
    if is_hidden(map) {
        return Err(Refusal::input(format!("the node keeps no history of the map {map}")));
    }
    check_write(map, key, &[]).map_err(|error| Refusal::input(error.to_string()))
}

fn query_of(path: &str, query: &str) -> Result<Query, Refusal> {
    const HINT: &str = "/app/history?map=MAP&key=KEY, or /app/history/MAP/KEY";
    let (map, key) = match path.strip_prefix("app/history/").and_then(|rest| rest.split_once('/')) {
        Some((map, key)) => {
            (super::key::map_name(map)?.into_owned(), percent_decode_str(key).collect())
        }
        None => {
            let missing = || Refusal::parameter("the parameter `key` is missing").hint(HINT);
            let map = map_of(query).map_err(|refusal| refusal.hint(HINT))?;
            (map, bytes_of(query, "key").ok_or_else(missing)?)
        }
    };
    check_name(&map, &key)?;
    let params = Params::parse(query);
    let given = |name| params.get(name).filter(|text| !text.is_empty());
    let newest_first = match given("order") {
        None | Some("newest") => true,
        Some("oldest") => false,
        Some(_) => return Err(Refusal::parameter("order must be `newest` or `oldest`")),
    };
    let from = given("from").map(str::parse::<Offset>).transpose();
    let from = from.map_err(|error| Refusal::parameter(format!("from: {error}")))?;
    let limit = given("limit").map_or(Some(PAGE), |text| text.parse().ok());
    let limit = limit.filter(|limit| (1..=MAX_RANGE_ENTRIES as usize).contains(limit)).ok_or_else(
        || Refusal::parameter(format!("limit must be a number from 1 to {MAX_RANGE_ENTRIES}")),
    )?;
    Ok(Query { map, key, from, newest_first, limit })
}

/// `GET /app/history`
async fn history(State(context): State<Context>, parts: Parts) -> Served {
    let (group, path) = group_of(&context, &parts)?;
    let query = query_of(path, parts.uri.query().unwrap_or_default())?;
    let head = match &group {
        Hosted::Group(group) => group.read(|ledger| ledger.head()).await.map_err(failed)?.0,
        Hosted::Service(service) => service.read(|ledger| ledger.commit()).await?.seqno,
    };
    if query.from.is_some_and(|from| from.block > head) {
        return Err(Refusal::not_found(format!("the ledger ends with {head} on this node"))
            .hint("use `next` of an earlier page, or ask again when the node has caught up"));
    }
    let found = page(&group, &query, head).await.map_err(failed)?;
    let Page { changes, next, missing } = found.ok_or_else(indexing)?;
    let opener = StreamedLedger::Group(group).value_opener();
    // Decrypting the values of a private group takes long.
    let answer = tokio::task::spawn_blocking(move || {
        let changes = changes.iter().map(|change| {
            let mut data = json!(change.data(&opener));
            data["offset"] = change.offset.to_string().into();
            data["block"] = change.offset.block.into();
            data
        });
        super::json(&json!({
            "changes": changes.collect::<Vec<_>>(),
            "next": next.map(|next| next.to_string()),
            "missing": (missing > 0).then(|| json!({ "first": 1, "last": missing })),
            "head": head,
        }))
    });
    answer.await.map_err(|error| Error::new(Code::InternalError, error.to_string()).into())
}

/// `GET /app/watch`
async fn watch(
    State(context): State<Context>,
    Extension(pass): Extension<Authorization>,
    parts: Parts,
) -> Served {
    let (group, _) = group_of(&context, &parts)?;
    let query = parts.uri.query().unwrap_or_default();
    let hint = "/app/watch?map=MAP, with &prefix=PREFIX or &key=KEY";
    let filter = Filter {
        kinds: vec![EventKind::Write],
        map: Some(map_of(query).map_err(|refusal| refusal.hint(hint))?),
        prefix: bytes_of(query, "prefix").unwrap_or_default(),
        key: bytes_of(query, "key"),
        overwritten: true,
    };
    if filter.key.is_some() && !filter.prefix.is_empty() {
        return Err(Refusal::parameter("either prefix or key, not both").hint(hint));
    }
    let (ledger, params) = (StreamedLedger::Group(group.clone()), Params::parse(query));
    let request = (&parts.headers, params);
    crate::own::stream::serve_filtered(context, pass, &group, ledger, request, filter)
        .await
        .map_err(of_stream)
}

/// `GET /app/kv/{map}/{key}?prove=true` in a `cft` group, after a read that has seen `seen`.
pub async fn prove_write(service: &Arc<Service>, seen: TxId, map: &str, key: Vec<u8>) -> Served {
    check_name(map, &key)?;
    if !map.starts_with(PUBLIC) {
        return Err(Refusal::input(format!(
            "the ledger has the map {map} encrypted, so no receipt can show its values"
        ))
        .hint("a cft group proves values of maps whose names begin with `public:`"));
    }
    await_commit(service, seen, COMMIT_WAIT_MS).await?;
    let group = Hosted::Service(Arc::clone(service));
    let query = Query { map: map.to_owned(), key, from: None, newest_first: true, limit: 1 };
    let found = entries_of(&group, &query, seen.seqno).await.map_err(failed)?;
    let (numbers, missing) = found.ok_or_else(indexing)?;
    let latest = numbers.first().copied().unwrap_or_default();
    let found = entry(&StreamedLedger::Group(group.clone()), latest).await.map_err(failed)?;
    let Some(FinalEntry::Transaction { transaction, bytes, .. }) = found else {
        let first = first_after(&group, missing.max(latest)).await.map_err(failed)?;
        return Err(match first - 1 {
            0 => Refusal::not_found("no transaction has written this key")
                .hint("a cft group proves writes and deletions, but not that a key has never existed"),
            last => Refusal::not_found(format!(
                "no transaction after {last} has written this key, and this node lacks the ledger up to there"
            ))
            .pruned(first)
            .hint("ask a node that has the whole ledger, or write the value again"),
        });
    };
    let tx = transaction.id;
    let receipt = service.read(move |ledger| ledger.receipt(tx)).await?;
    let mut response = super::json(&json!({
        "value": transaction.writes.get(map, &query.key).flatten().map(|value| STANDARD.encode(value)),
        "proof": WriteFile {
            group_id: Some(service.id().to_string()),
            map: map.to_owned(),
            key: STANDARD.encode(&query.key),
            receipt: serde_json::from_str::<Value>(&receipt).unwrap_or_default(),
            entry: Some(STANDARD.encode(bytes)),
        },
    }));
    response.headers_mut().insert(TRANSACTION, tx_header(seen));
    Ok(response)
}
