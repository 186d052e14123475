//! Witnesses of groups, and proofs of forks.

use axum::Json;
use axum::extract::{Path, State};
use quorate_client::answers::own::{ForkProof, Witness, WitnessList};
use quorate_ledger::ids::GroupId;
use quorate_node::witness::{DEFAULT_INTERVAL_MS, Pair, WitnessError};

use crate::http::input::JsonInput;
use crate::routes::{Endpoint, endpoint, may, must};
use crate::{ApiError, Context, blocking};

/// The paths of this module.
pub fn endpoints() -> Vec<Endpoint> {
    vec![
        endpoint!(GET "/api/v1/witnesses", Operate, list,
            "Which groups this node records in which others"),
        endpoint!(POST "/api/v1/witnesses", Operate, add,
            "Records the heads of a group in another group from now on",
            [must("group_id", Text), must("witness_id", Text), may("every_ms", Integer)];
            act("add witness")),
        endpoint!(POST "/api/v1/witnesses/remove", Operate, remove,
            "Stops recording a group in another; the records stay",
            [must("group_id", Text), must("witness_id", Text)]; act("remove witness")),
        endpoint!(GET "/api/v1/group/{gid}/forks/{number}", Status, fork,
            "A proof that the group has two histories; the group's status lists them"),
    ]
}

impl From<WitnessError> for ApiError {
    fn from(error: WitnessError) -> Self {
        let message = error.to_string();
        match error {
            WitnessError::Itself | WitnessError::Private => Self::invalid(message)
                .hint("choose a public group of this node that other parties order"),
            WitnessError::Interval | WitnessError::TooMany => Self::invalid(message),
            WitnessError::Unknown => Self::missing(message)
                .hint("GET /api/v1/witnesses lists the witnesses of this node"),
            WitnessError::Io(_) => Self::stalled(message),
        }
    }
}

fn pair_of(input: &JsonInput) -> Result<Pair, ApiError> {
    let (group_id, witness) =
        (input.group_id()?, input.required_text("witness_id")?.parse::<GroupId>());
    let witness_id =
        witness.map_err(|_| ApiError::invalid("witness_id must be the id of a group"))?;
    Ok(Pair { group_id, witness_id })
}

/// `GET /api/v1/witnesses`
async fn list(State(ctx): State<Context>) -> Result<Json<WitnessList>, ApiError> {
    Ok(Json(WitnessList { witnesses: ctx.node.witnesses().list(|_| true) }))
}

/// `POST /api/v1/witnesses`
async fn add(State(ctx): State<Context>, input: JsonInput) -> Result<Json<Witness>, ApiError> {
    let (pair, every_ms) =
        (pair_of(&input)?, input.number("every_ms")?.unwrap_or(DEFAULT_INTERVAL_MS));
    let group = ctx.hosted(&pair.group_id.to_string())?;
    let other = ctx.hosted(&pair.witness_id.to_string())?;
    Ok(Json(blocking(move || ctx.node.witnesses().add(&group, &other, every_ms)).await??))
}

/// `POST /api/v1/witnesses/remove`
async fn remove(State(ctx): State<Context>, input: JsonInput) -> Result<Json<Witness>, ApiError> {
    let pair = pair_of(&input)?;
    Ok(Json(blocking(move || ctx.node.witnesses().remove(pair)).await??))
}

/// `GET /api/v1/group/:gid/forks/:number`
async fn fork(
    State(ctx): State<Context>,
    Path((gid, number)): Path<(String, String)>,
) -> Result<Json<ForkProof>, ApiError> {
    let missing = || {
        ApiError::missing("this node has no such proof of a fork")
            .hint("`forks` in GET /api/v1/group/{group_id}/status lists the proofs")
    };
    let (group, number) = (ctx.hosted(&gid)?.id(), number.parse().map_err(|_| missing())?);
    let file = blocking(move || ctx.node.forks().file(group, number)).await?.ok_or_else(missing)?;
    let proof = file.and_then(|file| Ok(serde_json::from_slice(&file)?));
    Ok(Json(
        proof.map_err(|error| ApiError::internal(format!("the proof cannot be read: {error}")))?,
    ))
}
