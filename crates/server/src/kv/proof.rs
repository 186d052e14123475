//! `GET /app/kv/{map}/{key}?prove=true`: a value with a proof that needs no trust in this node.

use std::sync::Arc;

use axum::http::StatusCode;
use quorate_ledger::proofs::ValueFile;
use quorate_node::groups::AskError;
use quorate_node::groups::cft::unexpected;
use quorate_node::node::Hosted;
use quorate_replica::api::QueryError;
use quorate_replica::cft::check_ops;
use quorate_replica::kv::Op;
use serde_json::json;

use super::store::{Position, Store};
use super::terms::Terms;
use super::{Refusal, Served, app, blocks, history, refusal_of};
use crate::ApiError;

/// Answers with the value of a key and its proof.
pub async fn serve(store: &Store, (map, key): (&str, Vec<u8>), terms: Terms) -> Served {
    let ops = vec![Op::Get { map: Arc::from(map), key: key.clone() }];
    let group = match &store.group {
        Hosted::Group(group) => group,
        Hosted::Service(service) => {
            let at = store.call(terms.read(ops)).await?.at;
            let Position::Entry(seen) = at else { return Err(unexpected(&at).into()) };
            return history::prove_write(service, seen, map, key).await;
        }
    };
    check_ops(&ops, true, None)?;
    if !store.pass.sees_key(group.id()) {
        let error =
            ApiError::forbidden("a proof contains the group's key, which this token may not read");
        return Err(refusal_of(
            error.hint("use a token of a member: `quorate token create --member`"),
        ));
    }
    store.catch_up(&terms).await?;
    blocks::reach_a_state_root(group, blocks::deadline(terms.timeout_ms)).await?;
    let map = map.to_owned();
    let proven = group.read(move |ledger| Ok((ledger.prove(&map, &key)?, ledger.view_chain()?)));
    let (proof, views) = proven.await.map_err(|error| match error {
        AskError::Query(QueryError::NoStateRoot { .. }) => {
            Refusal::from(error).renamed(StatusCode::CONFLICT, "no_state_root")
        }
        other => other.into(),
    })?;
    let mut shown = json!({ "proof": ValueFile::new(&proof, &views) });
    blocks::open(group, &proof.map, &proof.key, proof.value()).show(&mut shown, "value");
    Ok(app::answer(&shown, Position::Block(proof.header.id)))
}
