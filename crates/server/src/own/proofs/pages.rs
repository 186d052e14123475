//! The proofs of a page, a count and a whole range.

use std::fmt::Display;
use std::str::FromStr;

use axum::Json;
use axum::extract::{RawQuery, State};
use quorate_client::answers::ledger::ServedProof;
use quorate_ledger::state::index::Filter;
use quorate_ledger::state::page::{DEFAULT_ROWS, Order, PageQuery};
use quorate_node::kv::prover::{Listing, Subject};

use super::{Query, serve};
use crate::http::group::PathGroup;
use crate::http::input::Params;
use crate::http::refusal::Refusal;
use crate::http::route::Kind::{Boolean, Integer, Text, Texts};
use crate::http::route::{Field, may, must};
use crate::http::terms::pairs;
use crate::kv::names::{bytes_of, conditions_of, filter_of, map_of, range_request};
use crate::kv::routes::WHERE;
use crate::{ApiError, Context};

pub(super) const PAGE: &[Field] = &[
    may("block_id", Integer),
    may("limit", Integer),
    may("after", Text),
    may("sort", Text),
    may("index", Text),
    may("compare", Texts),
    may("descending", Boolean),
    must("map", Text),
    WHERE,
    may("prefix", Text),
    may("anchor", Text),
    may("links", Integer),
    may("nonce", Text),
    may("checkpoint", Boolean),
    may("min_cosignatures", Text),
    may("parties", Boolean),
];
/// Those of a page from `map` on.
pub(super) const COUNT: &[Field] = PAGE.split_at(7).1;
/// Those of a page from `index` on.
const WHOLE_RANGE: &[Field] = PAGE.split_at(4).1;

/// `GET /api/v1/group/:gid/proof/page`
pub(super) async fn page(
    State(ctx): State<Context>,
    PathGroup(group): PathGroup,
    RawQuery(query): RawQuery,
    params: Params,
) -> Result<Json<ServedProof>, ApiError> {
    let query = only(query.as_deref().unwrap_or_default(), PAGE)?;
    let map = map_of(query.0).map_err(Refusal::into_api)?;
    let limit = parsed(&query, "limit")?.unwrap_or(DEFAULT_ROWS);
    if query.text("index")?.is_some() {
        let request = range_request(map, query.0, &params, Some(limit));
        let subject = Subject::Range(Box::new(request.map_err(Refusal::into_api)?));
        return serve(&ctx, group, &query, &params, subject).await;
    }
    if query.text("block_id")?.is_some() {
        return Err(ApiError::invalid("block_id requires index"));
    }
    let wanted = PageQuery {
        filter: Filter {
            conditions: conditions_of(query.0, "where").map_err(Refusal::into_api)?,
            prefix: bytes_of(query.0, "prefix").unwrap_or_default(),
        },
        comparisons: conditions_of(query.0, "compare").map_err(Refusal::into_api)?,
        order: Order {
            field: parsed(&query, "sort")?,
            descending: params.flag("descending", false)?,
        },
        limit,
        after: parsed(&query, "after")?,
    };
    serve(&ctx, group, &query, &params, Subject::Page { map, query: Box::new(wanted) }).await
}

/// `GET /api/v1/group/:gid/proof/count`
pub(super) async fn count(
    State(ctx): State<Context>,
    PathGroup(group): PathGroup,
    RawQuery(query): RawQuery,
    params: Params,
) -> Result<Json<ServedProof>, ApiError> {
    let query = only(query.as_deref().unwrap_or_default(), COUNT)?;
    let map = map_of(query.0).map_err(Refusal::into_api)?;
    let filter = filter_of(query.0).map_err(Refusal::into_api)?;
    if filter.sole_condition().is_none() {
        return Err(ApiError::invalid(Filter::UNCOUNTED));
    }
    let listing = Listing { map, filter, from: Vec::new(), limit: Some(0) };
    serve(&ctx, group, &query, &params, Subject::Listing(listing)).await
}

/// What `GET /api/v1/group/:gid/proof` proves with `index`.
pub(super) fn whole_range(query: &Query<'_>, params: &Params) -> Result<Subject, ApiError> {
    only(query.0, WHOLE_RANGE).map_err(|error| {
        error.hint("with index, this path proves a whole range of the latest state, and /proof/page proves a page")
    })?;
    let request = map_of(query.0).and_then(|map| range_request(map, query.0, params, None));
    Ok(Subject::Range(Box::new(request.map_err(Refusal::into_api)?)))
}

/// Refuses all other parameters: the answer to `order=desc` or `offset=20` would pass for the page that is meant.
fn only<'a>(query: &'a str, fields: &[Field]) -> Result<Query<'a>, ApiError> {
    let known = Vec::from_iter(fields.iter().map(|field| field.name).chain(["consistency", "jwt"]));
    match pairs(query).find(|(name, _)| !known.contains(name)) {
        Some((name, _)) => Err(ApiError::invalid(format!(
            "there is no parameter `{name}`; this path accepts {}",
            known.join(", ")
        ))),
        None => Query::read(query, fields),
    }
}

fn parsed<T: FromStr<Err: Display>>(query: &Query<'_>, name: &str) -> Result<Option<T>, ApiError> {
    let value = query.text(name)?.map(|text| text.parse::<T>()).transpose();
    value.map_err(|error| ApiError::invalid(format!("{name}: {error}")))
}
