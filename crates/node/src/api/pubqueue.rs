//! The trxs that this node has sent: those that wait for their block, and the latest ones that have
//! arrived in one, until a client acknowledges them.

use std::collections::{BTreeSet, VecDeque};

use axum::Json;
use axum::extract::{Path, State};
use parking_lot::Mutex;
use quorate_ledger::ids::TrxId;
use quorate_ledger::proto::Trx;
use quorate_replica::api::{Answer as Found, Query, QueryError};
use serde_json::{Value, json};

use super::content::{trx_json, unexpected};
use super::input::{Input, Params};
use super::routes::{Endpoint, endpoint, may, must};
use super::{Answer, ApiError, Context};
use crate::group::{AskError, Group};
use crate::node::Hosted;

/// How many posts that have arrived in a block an answer has at most.
const RECENT: usize = 100;
/// Most trxs that one request acknowledges.
const MAX_IDS: usize = 1_000;
/// How many acknowledgements the node remembers. Then the oldest one is forgotten; its trx is
/// usually not among the [`RECENT`] ones any more.
const MAX_ACKNOWLEDGED: usize = 100_000;

/// The state of a trx that waits.
const PENDING: &str = "PENDING";
/// The state of a trx that is in a certified block.
const SUCCESS: &str = "SUCCESS";

/// The paths of this module.
pub fn endpoints() -> Vec<Endpoint> {
    vec![
        endpoint!(GET "/api/v1/group/{gid}/pubqueue", Read, list,
            "Trxs of this node that wait for their block, and the latest ones that have arrived",
            [may("trx", "string"), may("status", "string")],
            "GroupId, Data [{GroupId, State, RetryCount, UpdateAt, Trx, StorageType}]"),
        endpoint!(POST "/api/v1/trx/ack", Chain, acknowledge,
            "Takes trxs that have arrived out of the list", [must("trx_ids", "array")],
            "ids of those that were taken out"),
    ]
}

/// The trxs that clients have acknowledged since the node started.
#[derive(Default)]
pub struct Acknowledged(Mutex<(BTreeSet<TrxId>, VecDeque<TrxId>)>);

impl Acknowledged {
    /// Returns false if the trx was acknowledged before.
    fn add(&self, id: TrxId) -> bool {
        let (ids, order) = &mut *self.0.lock();
        if !ids.insert(id) {
            return false;
        }
        order.push_back(id);
        if order.len() > MAX_ACKNOWLEDGED
            && let Some(oldest) = order.pop_front()
        {
            ids.remove(&oldest);
        }
        true
    }

    fn has(&self, trx: &Trx) -> bool {
        trx.id().is_some_and(|id| self.0.lock().0.contains(&id))
    }
}

fn item(trx: &Trx, state: &str, repeats: u32) -> Result<Value, ApiError> {
    Ok(json!({
        "GroupId": trx.group_id,
        "State": state,
        "RetryCount": repeats,
        "UpdateAt": trx.time_stamp.to_string(),
        "Trx": trx_json(trx)?,
        "StorageType": "CHAIN",
    }))
}

/// A trx of this node's member, if it is in a certified block.
async fn arrived(group: &Group, id: TrxId) -> Result<Option<Trx>, ApiError> {
    match group.query(Query::Trx(id)).await {
        Ok(Found::Trx(trx, _)) => {
            let own = trx.sender().is_some_and(|sender| sender.is(&group.keys().member.public()));
            Ok(own.then_some(*trx))
        }
        Err(AskError::Query(QueryError::NotFound(_))) => Ok(None),
        Ok(other) => Err(unexpected(&other)),
        Err(error) => Err(error.into()),
    }
}

/// `GET /api/v1/group/:gid/pubqueue`
async fn list(State(ctx): State<Context>, Path(gid): Path<String>, params: Params) -> Answer {
    let group = ctx.group(&gid)?;
    let wanted = |state| params.get("status").is_none_or(|status| status == state);
    let only = params.get("trx");
    let mut items = Vec::new();
    if wanted(PENDING) {
        let waiting = match group.query(Query::Waiting).await? {
            Found::Waiting(waiting) => waiting,
            other => return Err(unexpected(&other)),
        };
        for (trx, repeats) in waiting {
            if only.is_none_or(|id| id == trx.trx_id) {
                items.push(item(&trx, PENDING, repeats)?);
            }
        }
    }
    if wanted(SUCCESS) {
        let found = match only {
            Some(text) => match TrxId::from_canonical(text) {
                Some(id) => arrived(&group, id).await?.into_iter().collect(),
                None => Vec::new(),
            },
            None => {
                let sender = group.keys().member.public();
                let latest = format!("senders={sender}&reverse=true&num={RECENT}");
                let found = ctx.searches.posts(&group, &Params::parse(&latest)).await?;
                found.into_iter().map(|(trx, _)| trx).collect()
            }
        };
        for trx in found.iter().filter(|trx| !ctx.acknowledged.has(trx)) {
            items.push(item(trx, SUCCESS, 0)?);
        }
    }
    Ok(Json(json!({ "GroupId": group.id(), "Data": items })))
}

/// `POST /api/v1/trx/ack`
async fn acknowledge(State(ctx): State<Context>, input: Input) -> Answer {
    let texts = input.required_texts("trx_ids")?;
    if texts.is_empty() {
        return Err(ApiError::invalid("Trx id list can not be empty"));
    }
    if texts.len() > MAX_IDS {
        return Err(ApiError::invalid(format!("at most {MAX_IDS} trxs at a time")));
    }
    let groups = ctx.node.groups();
    let mut taken = Vec::new();
    for text in texts {
        let Some(id) = TrxId::from_canonical(&text) else { continue };
        for group in &groups {
            // A node that still synchronises cannot tell, which is no reason to refuse the others.
            if let Hosted::Group(group) = group
                && let Ok(Some(_)) = arrived(group, id).await
            {
                if ctx.acknowledged.add(id) {
                    taken.push(text);
                }
                break;
            }
        }
    }
    Ok(Json(json!(taken)))
}
