//! Transactions: the last commit, their status, and their receipts.

use std::sync::Arc;
use std::time::Duration;

use axum::extract::RawQuery;
use axum::http::{HeaderValue, StatusCode, header};
use axum::response::{IntoResponse as _, Response};
use quorate_client::answers::error::Cause;
use quorate_node::node::Hosted;
use quorate_node::stream::index::first_after;
use quorate_replica::cft::api::{Command, TxId, TxStatus, View};
use quorate_replica::kv::{Code, Error, Wait};
use serde_json::json;

use crate::http::input::Params;
use crate::kv::store::Store;
use crate::kv::terms::wait_of;
use crate::kv::{
    Refusal, Served, ServiceTarget, TRANSACTION, blocks, json as to_json, status_name, tx_header,
};

/// When a client should ask again for a receipt that does not exist yet.
const RETRY: Duration = Duration::from_secs(1);

/// The first view of the history that the caller wants.
fn history(params: &Params) -> Result<Option<View>, Refusal> {
    let since = params.get("view_history_since").map(|text| {
        text.parse::<View>().ok().filter(|view| *view > 0).ok_or_else(|| {
            Refusal::parameter("view_history_since must be the number of a view, from 1")
        })
    });
    match (params.get("view_history"), since.transpose()?) {
        (Some("true"), None) => Ok(Some(1)),
        (None | Some("false"), since) => Ok(since),
        (Some("true"), Some(_)) => {
            Err(Refusal::parameter("either view_history or view_history_since, not both"))
        }
        (Some(_), _) => Err(Refusal::parameter("view_history must be `true` or `false`")),
    }
}

/// `GET /node/commit`, `GET /app/commit`
pub async fn commit(store: Store, params: Params) -> Served {
    let service = match &store.group {
        Hosted::Service(service) => service,
        Hosted::Group(group) => {
            let head = group.read(|ledger| ledger.head()).await?;
            return Ok(to_json(&json!({ "transaction_id": head.to_string(), "block": head })));
        }
    };
    let history_since = history(&params)?;
    let answer = service.read(move |ledger| {
        Ok((ledger.commit()?, history_since.map(|since| ledger.view_history(since)).transpose()?))
    });
    let (tx, history) = answer.await.map_err(|error| match error.code {
        // CCF also answers 404 if the parameter names a view that does not exist.
        Code::ResourceNotFound => Refusal::parameter(error.message).status(StatusCode::NOT_FOUND),
        _ => error.into(),
    })?;
    let mut shown = json!({ "transaction_id": tx.to_string() });
    if let Some(history) = history {
        let list: Vec<String> = history.iter().map(TxId::to_string).collect();
        shown["view_history"] = json!(list);
    }
    Ok(to_json(&shown))
}

fn transaction(params: &Params) -> Result<TxId, Refusal> {
    let text = params.get("transaction_id").ok_or_else(|| {
        Refusal::parameter("transaction_id is missing").hint("?transaction_id=VIEW.SEQNO")
    })?;
    text.parse().map_err(|_| {
        Refusal::parameter(format!("`{text}` is no transaction id"))
            .cause(Cause::InvalidTransactionId)
    })
}

/// `GET /node/tx`, `GET /app/tx`
pub async fn status(store: Store, params: Params, RawQuery(query): RawQuery) -> Served {
    let wait = wait_of(query.as_deref().unwrap_or_default())?;
    let service = match &store.group {
        Hosted::Service(service) => service,
        Hosted::Group(group) => {
            let id = params.get("transaction_id").unwrap_or_default();
            return Ok(to_json(&blocks::status(group, id, wait).await?));
        }
    };
    let tx = transaction(&params)?;
    let status = match wait {
        Wait::Response => service.read(move |ledger| ledger.tx_status(tx)).await?,
        Wait::Committed { timeout_ms } => {
            service.write(Command::Await { tx, timeout_ms }).await?.status
        }
    };
    let shown = json!({ "transaction_id": tx.to_string(), "status": status_name(status) });
    Ok(to_json(&shown))
}

/// Waits for the commit of a transaction if the caller wants that. Returns an answer for the caller
/// if the commit does not come in time.
async fn ready(target: &ServiceTarget, tx: TxId, wait: Wait) -> Result<Option<Response>, Refusal> {
    let Wait::Committed { timeout_ms } = wait else { return Ok(None) };
    let status = target.service.write(Command::Await { tx, timeout_ms }).await?.status;
    match status {
        // For an invalid transaction, the query for the receipt returns the right error.
        TxStatus::Committed | TxStatus::Invalid => Ok(None),
        TxStatus::Pending | TxStatus::Unknown => {
            let name = status_name(status);
            let shown = json!({ "transaction_id": tx.to_string(), "status": name });
            let retry = HeaderValue::from(RETRY.as_secs());
            let headers = [(header::RETRY_AFTER, retry), (TRANSACTION, tx_header(tx))];
            Ok(Some((StatusCode::ACCEPTED, headers, to_json(&shown)).into_response()))
        }
    }
}

/// The error for a missing receipt. A receipt never changes, but a missing one may exist later, so
/// this error is not cached.
async fn no_receipt(target: &ServiceTarget, tx: TxId, error: Error) -> Refusal {
    let refusal = Refusal::from(error.clone()).seen(tx);
    match error.code {
        Code::TransactionPendingOrUnknown => {
            refusal.not_cached().hint("ask again, or with ?wait=committed")
        }
        // The transaction is committed, but this node began with a later snapshot. Or the
        // transaction is itself a signature.
        Code::ResourceNotFound => {
            let group = Hosted::Service(Arc::clone(&target.service));
            match first_after(&group, tx.seqno.saturating_sub(1)).await {
                Ok(first) if first > tx.seqno => refusal.not_cached().pruned(first).hint(
                    "what is older than this node's ledger another node has, or a directory of \
                     service.ledger.read_only_directories",
                ),
                _ => refusal.not_cached().hint("a signature has a receipt in JSON only"),
            }
        }
        _ => refusal,
    }
}

/// `GET /node/receipt`, `GET /app/receipt`
pub async fn receipt(target: ServiceTarget, params: Params, RawQuery(query): RawQuery) -> Served {
    let tx = transaction(&params)?;
    if let Some(not_yet) =
        ready(&target, tx, wait_of(query.as_deref().unwrap_or_default())?).await?
    {
        return Ok(not_yet);
    }
    match target.service.read(move |ledger| ledger.receipt(tx)).await {
        Ok(text) => {
            let kind = HeaderValue::from_static("application/json");
            let headers = [(header::CONTENT_TYPE, kind), (TRANSACTION, tx_header(tx))];
            Ok((headers, text).into_response())
        }
        Err(error) => Err(no_receipt(&target, tx, error).await),
    }
}

/// `GET /node/receipt/cose`, `GET /app/receipt/cose`
pub async fn cose_receipt(
    target: ServiceTarget,
    params: Params,
    RawQuery(query): RawQuery,
) -> Served {
    let tx = transaction(&params)?;
    if let Some(not_yet) =
        ready(&target, tx, wait_of(query.as_deref().unwrap_or_default())?).await?
    {
        return Ok(not_yet);
    }
    match target.service.read(move |ledger| ledger.cose_receipt(tx)).await {
        Ok(bytes) => {
            let kind = HeaderValue::from_static("application/cose");
            let headers = [(header::CONTENT_TYPE, kind), (TRANSACTION, tx_header(tx))];
            Ok((headers, bytes).into_response())
        }
        Err(error) => Err(no_receipt(&target, tx, error).await),
    }
}

#[cfg(test)]
mod tests {
    use super::history;
    use crate::http::input::Params;

    #[test]
    fn the_history_is_asked_for_in_one_way() {
        for (query, expected) in [
            ("", Ok(None)),
            ("view_history=false", Ok(None)),
            ("view_history=true", Ok(Some(1))),
            ("view_history_since=7", Ok(Some(7))),
            ("view_history=true&view_history_since=7", Err(())),
            ("view_history=yes", Err(())),
            ("view_history_since=0", Err(())),
            ("view_history_since=x", Err(())),
        ] {
            assert_eq!(history(&Params::parse(query)).map_err(|_| ()), expected, "{query}");
        }
    }
}
