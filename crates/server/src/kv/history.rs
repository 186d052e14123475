//! Changes of keys in groups of every kind: `GET /app/history` and `GET /app/watch`.

use axum::Extension;
use axum::extract::State;
use axum::http::StatusCode;
use axum::http::request::Parts;
use percent_encoding::percent_decode_str;
use quorate_client::stream::{EventKind, Filter, Offset};
use quorate_node::groups::Hosted;
use quorate_node::kv::{Code, Error};
use quorate_node::stream::StreamedLedger;
use quorate_node::stream::history::{Page, Query, check_name, page};
use serde_json::json;

use super::names::{bytes_of, map_of};
use super::{Refusal, Served, target};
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

/// The group of a request, and the path from `app/` on.
fn group_of<'a>(context: &Context, parts: &'a Parts) -> Result<(Hosted, &'a str), Refusal> {
    let path = parts.uri.path();
    let named = path.strip_prefix("/api/v1/group/").and_then(|rest| rest.split_once('/'));
    let group = target::hosted(context, named.map(|(gid, _)| gid))?;
    Ok((group, named.map_or(path.trim_start_matches('/'), |(_, rest)| rest)))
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
        Hosted::Group(group) => group.read(|ledger| ledger.head()).await.map_err(Error::History)?.0,
        Hosted::Cft(service) => service.read(|ledger| ledger.commit()).await?.seqno,
    };
    if query.from.is_some_and(|from| from.block > head) {
        return Err(Refusal::not_found(format!("the ledger ends with {head} on this node"))
            .hint("use `next` of an earlier page, or ask again when the node has caught up"));
    }
    let found = page(&group, &query, head).await.map_err(Error::History)?;
    let Page { changes, next, missing } = found.ok_or(Error::Indexing)?;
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
    answer.await.map_err(|error| Refusal::of(Code::InternalError, error.to_string()))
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
