//! Transactions: the last commit, their status, and their receipts.

use std::sync::Arc;
use std::time::Duration;

use axum::Json;
use axum::extract::RawQuery;
use axum::http::{HeaderValue, StatusCode, header};
use axum::response::IntoResponse as _;
use quorate_client::answers::error::Cause;
use quorate_client::answers::kv::{Commit, TransactionStatus};
use quorate_ledger::encoding::ids::TrxId;
use quorate_node::groups::Hosted;
use quorate_node::groups::cft::Ledger;
use quorate_node::kv::{self, Code, Local, Position, TxStatus, Wait};
use quorate_node::stream::index::first_after;
use quorate_replica::cft::api::{TxId, View};
use quorate_replica::kv::Error;

use super::target::CftTarget;
use crate::http::group::Store;
use crate::http::headers::{TRANSACTION, tx_header};
use crate::http::input::Params;
use crate::http::refusal::Refusal;
use crate::http::terms::wait_of;
use crate::kv::Served;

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
            Err(Refusal::parameter("specify either view_history or view_history_since, not both"))
        }
        (Some(_), _) => Err(Refusal::parameter("view_history must be `true` or `false`")),
    }
}

/// `GET /node/commit`, `GET /app/commit`
pub async fn commit(store: Store, params: Params) -> Result<Json<Commit>, Refusal> {
    let cft = match &store.group {
        Hosted::Cft(cft) => cft,
        Hosted::Group(group) => {
            let head = group.read(|ledger| ledger.head()).await?;
            return Ok(Json(Commit {
                transaction_id: head.to_string(),
                block: Some(head.0),
                view_history: None,
            }));
        }
    };
    let history_since = history(&params)?;
    let answer = cft.read(move |ledger| {
        Ok((ledger.commit()?, history_since.map(|since| ledger.view_history(since)).transpose()?))
    });
    let (tx, history) = answer.await.map_err(|error| match error.code {
        // CCF also answers 404 if the parameter names a view that does not exist.
        Code::ResourceNotFound => Refusal::parameter(error.message).status(StatusCode::NOT_FOUND),
        _ => error.into(),
    })?;
    let view_history = history.map(|history| history.iter().map(TxId::to_string).collect());
    Ok(Json(Commit { transaction_id: tx.to_string(), block: None, view_history }))
}

fn transaction(params: &Params) -> Result<TxId, Refusal> {
    let text = params.get("transaction_id").ok_or_else(|| {
        Refusal::parameter("transaction_id is missing").hint("?transaction_id=VIEW.SEQNO")
    })?;
    text.parse().map_err(|_| {
        Refusal::parameter(format!("`{text}` is not a transaction id"))
            .cause(Cause::InvalidTransactionId)
    })
}

/// `GET /node/tx`, `GET /app/tx`
pub async fn status(
    store: Store,
    params: Params,
    RawQuery(query): RawQuery,
) -> Result<Json<TransactionStatus>, Refusal> {
    let wait = wait_of(query.as_deref().unwrap_or_default())?;
    let write = if store.has_blocks() {
        let id = params.get("transaction_id").and_then(TrxId::from_canonical);
        Position::Trx(id.ok_or_else(|| {
            Refusal::parameter("transaction_id must be a UUID in this group")
                .cause(Cause::InvalidTransactionId)
        })?)
    } else {
        transaction(&params)?.into()
    };
    Ok(Json(store.status(write, wait).await?))
}

/// The error for a missing receipt. A receipt never changes, but a missing one may exist later, so
/// this error is not cached.
async fn no_receipt(group: &Hosted, tx: TxId, error: Error) -> Refusal {
    let refusal = Refusal::from(error.clone()).seen(tx);
    match error.code {
        Code::TransactionPendingOrUnknown => {
            refusal.not_cached().hint("retry, or use ?wait=committed")
        }
        // The transaction is committed, but this node began with a later snapshot. Or the
        // transaction is itself a signature.
        Code::ResourceNotFound => match first_after(group, tx.seqno.saturating_sub(1)).await {
            Ok(first) if first > tx.seqno => refusal.not_cached().pruned(first).hint(
                "for entries older than this node's ledger, ask another node, or add the directory that contains \
                 them to service.ledger.read_only_directories",
            ),
            _ => refusal.not_cached().hint("the receipt of a signature is only available in JSON"),
        },
        _ => refusal,
    }
}

/// `GET /node/receipt`, `GET /app/receipt`
pub async fn receipt(target: CftTarget, params: Params, query: RawQuery) -> Served {
    let read = |ledger: &Ledger<'_>, tx| ledger.receipt(tx).map(String::into_bytes);
    serve_receipt(target, &params, query, "application/json", read).await
}

/// `GET /node/receipt/cose`, `GET /app/receipt/cose`
pub async fn cose_receipt(target: CftTarget, params: Params, query: RawQuery) -> Served {
    serve_receipt(target, &params, query, "application/cose", |ledger, tx| ledger.cose_receipt(tx))
        .await
}

async fn serve_receipt(
    CftTarget { cft, .. }: CftTarget,
    params: &Params,
    RawQuery(query): RawQuery,
    media_type: &'static str,
    read: fn(&Ledger<'_>, TxId) -> Result<Vec<u8>, Error>,
) -> Served {
    let (tx, wait) = (transaction(params)?, wait_of(query.as_deref().unwrap_or_default())?);
    let store = kv::Store { group: Hosted::Cft(Arc::clone(&cft)), caller: Local };
    if wait != Wait::Response {
        let found = store.status(tx.into(), wait).await?;
        // For an invalid transaction, the query for the receipt returns the right error.
        if matches!(found.status, TxStatus::Pending | TxStatus::Unknown) {
            let headers =
                [(header::RETRY_AFTER, RETRY.as_secs().into()), (TRANSACTION, tx_header(tx))];
            return Ok((StatusCode::ACCEPTED, headers, Json(found)).into_response());
        }
    }
    match cft.read(move |ledger| read(ledger, tx)).await {
        Ok(receipt) => {
            let media_type = HeaderValue::from_static(media_type);
            let headers = [(header::CONTENT_TYPE, media_type), (TRANSACTION, tx_header(tx))];
            Ok((headers, receipt).into_response())
        }
        Err(error) => Err(no_receipt(&store.group, tx, error).await),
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
