//! Erasures of detached values.

use std::str::FromStr;

use axum::Json;
use axum::http::request::Parts;
use axum::response::IntoResponse as _;
use quorate_client::answers::detached::ErasureCheck;
use quorate_client::answers::kv::{TransactionStatus, TxStatus};
use quorate_ledger::encoding::ids::BlockId;
use quorate_ledger::governance::detached::Erase;
use quorate_node::kv::detached::DetachedError;
use quorate_node::kv::{Answer, Error};

use super::{KEY, MAP, TIMEOUT, WAIT, name_of, query_of};
use crate::http::group::Store;
use crate::http::policy::Term::{Consistency, Idempotency, Session, Wait};
use crate::http::refusal::Refusal;
use crate::http::route::Kind::{Integer, Text};
use crate::http::route::{Endpoint, Field, endpoint, may};
use crate::http::terms::{pairs, parameter, terms_of};
use crate::kv::Served;
use crate::kv::key::written;
use crate::kv::marks::mark_of;

const ERASE: &[Field] = &[MAP, KEY, may("version", Text), WAIT, TIMEOUT];
const CHECK: &[Field] = &[MAP, KEY, may("until", Integer), may("signer", Text)];

/// The paths of this module.
pub fn endpoints() -> Vec<Endpoint> {
    vec![
        endpoint!(DELETE "/app/detached", Post, erase_all,
            "Erases the detached values of a key that this member has written, and those that a rule lets it erase",
            [MAP, KEY, WAIT, TIMEOUT];
            json::<TransactionStatus>().statuses(&[200, 202]).refusals(&[409, 412]).erases()
            .handler_obeys(&[Session, Consistency, Idempotency, Wait]).for_applications()),
        endpoint!(POST "/app/erasures", Post, erase,
            "Erases one `version` of a key's detached values. Without `version`, erases all versions that this \
             member may erase";
            json::<TransactionStatus>().query(ERASE).statuses(&[200, 202]).refusals(&[409, 412]).erases()
            .handler_obeys(&[Session, Consistency, Idempotency, Wait])),
        endpoint!(GET "/app/erasures", KvRead, check,
            "Checks that a key's detached values are erased: all, or those up to the block `until`. With the \
             public key of a `signer`, it instead checks that this signer's erasure marker would not replace \
             another member's value", CHECK;
            refusals(&[409])),
    ]
}

fn parsed<T: FromStr>(query: &str, name: &str, form: &str) -> Result<Option<T>, Refusal> {
    let value = parameter(query, name)?.map(str::parse).transpose();
    value.map_err(|_| Refusal::parameter(format!("{name} must be {form}")))
}

/// Tells the access log which key the request may erase.
fn note(store: &Store, request: &Erase) {
    let mark = mark_of(store, request.map.clone(), request.key.clone());
    store.caller.visit().erase(Vec::from_iter(mark));
}

/// The answer of a write. For a whole key it adds how many values the erasure has left.
async fn answered(store: &Store, request: &Erase, answer: Answer) -> Served {
    let mut response = written(&answer, None);
    let Some(block) = answer.block.filter(|_| request.version.is_none()) else {
        return Ok(response);
    };
    store.caller.visit().note_effect();
    let left = match store.require_erased(&request.map, &request.key, Some(block)).await {
        Err(Error::Detached(DetachedError::VersionsRemain { count, .. })) => count,
        checked => checked.map(|()| 0)?,
    };
    let status = TransactionStatus {
        block: Some(block.0),
        version: answer.version,
        left: Some(left),
        ..TransactionStatus::new(answer.at.to_string(), TxStatus::Committed)
    };
    *response.body_mut() = Json(status).into_response().into_body();
    Ok(response)
}

async fn erase_all(store: Store, parts: Parts) -> Served {
    let query = query_of(&parts);
    if pairs(query).any(|(name, _)| ["version", "writer", "commitment"].contains(&name)) {
        return Err(Refusal::parameter("this path erases all versions of a key")
            .hint("POST /app/erasures?map=MAP&key=KEY&version=VERSION erases one"));
    }
    let (map, key) = name_of(query)?;
    let request = Erase { map, key, version: None };
    note(&store, &request);
    let answer = store.erase_named(&request, terms_of(&store, &parts)?).await?;
    answered(&store, &request, answer).await
}

async fn erase(store: Store, request: axum::extract::Request) -> Served {
    let (parts, body) = request.into_parts();
    let query = query_of(&parts);
    // A version under a mistaken name, or in a body, must not erase all versions.
    let is_known = |name: &str| name == "consistency" || ERASE.iter().any(|it| it.name == name);
    let has_body = axum::body::to_bytes(body, 0).await.is_err();
    if has_body || pairs(query).any(|(name, _)| !is_known(name)) {
        return Err(Refusal::parameter("the request has a body, or an unknown parameter")
            .hint("specify what to erase with ?map=MAP&key=KEY&version=VERSION"));
    }
    let (map, key) = name_of(query)?;
    let version = parsed(query, "version", "BLOCK.PLACE, for example 12.0")?;
    let request = Erase { map, key, version };
    note(&store, &request);
    let answer = match store.erase_named(&request, terms_of(&store, &parts)?).await {
        // Clients use this path in place of a write of the mark, and their callers know that write's refusal.
        Err(Error::Detached(DetachedError::NotDetached)) => {
            return Err(DetachedError::NotErasable.into());
        }
        answer => answer?,
    };
    answered(&store, &request, answer).await
}

async fn check(store: Store, parts: Parts) -> Result<Json<ErasureCheck>, Refusal> {
    let query = query_of(&parts);
    let (map, key) = name_of(query)?;
    let until = parsed(query, "until", "the number of a block")?.map(BlockId);
    match (parsed(query, "signer", "a public key")?, until) {
        (None, _) => store.require_erased(&map, &key, until).await?,
        (Some(signer), None) => store.check_mark(&map, &key, signer).await?,
        (Some(_), Some(_)) => {
            return Err(Refusal::parameter("specify either `signer` or `until`, not both"));
        }
    }
    Ok(Json(ErasureCheck { passed: true }))
}
