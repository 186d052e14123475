//! The rules for the values of maps.

use std::sync::Arc;

use axum::extract::{Path, State};
use axum::{Extension, Json};
use quorate_client::answers::consortium::OwnersAct;
use quorate_client::answers::error::Cause;
use quorate_client::answers::rules::{RuleCheck, RuleTest, ValueRule, ValueRules};
use quorate_ledger::govern::{self, Coverage};
use quorate_ledger::proto::{MapWrite, MapWriteOp};
use quorate_ledger::state::{SYSTEM, check_write};
use quorate_node::groups::Hosted;
use quorate_node::groups::blocks::Group;
use quorate_node::kv::rules::{self, Draft};
use quorate_replica::blocks::govern::Intent;

use super::members::unused;
use super::{DRAFT, Directory, EXPIRES_IN, MEMO, propose, terms};
use crate::http::access::Authorization;
use crate::http::input::{ExactInput, JsonInput};
use crate::routes::{Endpoint, endpoint, may, must};
use crate::{ApiError, Context};

const ACTIONS: &[&str] = &["set", "remove"];

pub fn endpoints() -> Vec<Endpoint> {
    vec![
        endpoint!(GET "/api/v1/group/{gid}/rules", Read, list, "The rules for the values of maps"),
        endpoint!(POST "/api/v1/group/{gid}/rules", Chain, change, "Proposes to set or remove a rule for values",
            [must("action", OneOf(ACTIONS)), must("map", Text), may("prefix", Text), may("expression", Text),
             MEMO, EXPIRES_IN, DRAFT]; act("change rules")),
        endpoint!(POST "/api/v1/group/{gid}/rules/test", Read, test, "What the rules, or a draft, would say to a write",
            [must("map", Text), may("key", Text), may("value", Text), may("sender", Text),
             may("expression", Text), may("prefix", Text)]),
        endpoint!(POST "/api/v1/group/{gid}/rules/check", Read, check, "The entries that a draft of a rule would refuse",
            [must("map", Text), may("prefix", Text), must("expression", Text), may("from", Text)]),
    ]
}

fn invalid(message: impl Into<String>) -> ApiError {
    ApiError::invalid(message.into())
        .cause(Cause::InvalidRule)
        .hint("docs/reference/rules.md describes rules")
}

fn with_rules(hosted: &Hosted) -> Result<&Arc<Group>, ApiError> {
    match hosted {
        Hosted::Group(group) => Ok(group),
        Hosted::Cft(_) => {
            Err(invalid("a cft group has no rules for values: they need a poa or bft group"))
        }
    }
}

fn coverage(input: &JsonInput) -> Result<Coverage, ApiError> {
    Ok(Coverage { map: input.required_text("map")?, prefix: input.text("prefix")? })
}

fn draft(group: &Group, input: &JsonInput) -> Result<Draft, ApiError> {
    Draft::new(group, coverage(input)?, &input.required_text("expression")?).map_err(invalid)
}

/// `GET /api/v1/group/:gid/rules`
async fn list(
    State(ctx): State<Context>,
    Path(gid): Path<String>,
) -> Result<Json<ValueRules>, ApiError> {
    let hosted = ctx.hosted(&gid)?;
    let state = with_rules(&hosted)?.read(|ledger| ledger.state().cloned()).await?;
    let shown = |(Coverage { map, prefix }, source): (_, &str)| ValueRule {
        map,
        prefix,
        expression: source.to_owned(),
    };
    let mut rules: Vec<_> = govern::rules(&state).map(shown).collect();
    rules.sort_by(|a, b| a.map.cmp(&b.map));
    Ok(Json(ValueRules { rules }))
}

/// `POST /api/v1/group/:gid/rules`
async fn change(
    State(ctx): State<Context>,
    Extension(pass): Extension<Authorization>,
    Path(gid): Path<String>,
    ExactInput(input): ExactInput,
) -> Result<Json<OwnersAct>, ApiError> {
    let (terms, action) = (terms(&pass, &input)?, input.one_of("action", ACTIONS)?);
    let (hosted, Coverage { map, prefix }) = (ctx.hosted(&gid)?, coverage(&input)?);
    let group = with_rules(&hosted)?;
    let expression = if action == "remove" {
        unused(&input, &action, &["expression"])?;
        None
    } else {
        draft(group, &input)?;
        Some(input.text("expression")?)
    };
    propose(&hosted, Intent::Rule { map, prefix, expression }, terms).await
}

/// `POST /api/v1/group/:gid/rules/test`
async fn test(
    State(ctx): State<Context>,
    Path(gid): Path<String>,
    ExactInput(input): ExactInput,
) -> Result<Json<RuleTest>, ApiError> {
    let (hosted, Coverage { map, prefix }) = (ctx.hosted(&gid)?, coverage(&input)?);
    let (group, key, value) = (with_rules(&hosted)?, input.text("key")?, input.text("value")?);
    check_write(&map, key.as_bytes(), value.as_bytes())
        .map_err(|error| ApiError::invalid(error.to_string()))?;
    let draft = input.value("expression").map(|_| draft(group, &input)).transpose()?;
    if map.starts_with(SYSTEM) {
        return Err(invalid("only the group itself writes this map"));
    }
    if !key.starts_with(&prefix) || (draft.is_none() && !prefix.is_empty()) {
        return Err(invalid("a prefix belongs to a draft, and the key must begin with it"));
    }
    let sender = input.value("sender").map(|_| Directory::of(&hosted).key(&input.text("sender")?));
    let op = input.value("value").map_or(MapWriteOp::Delete, |_| MapWriteOp::Put) as i32;
    let write = MapWrite { map, key: key.into(), value: value.into(), op, ..MapWrite::default() };
    Ok(Json(rules::test(group, sender.transpose()?, write, draft).await?))
}

/// `POST /api/v1/group/:gid/rules/check`
async fn check(
    State(ctx): State<Context>,
    Path(gid): Path<String>,
    ExactInput(input): ExactInput,
) -> Result<Json<RuleCheck>, ApiError> {
    let hosted = ctx.hosted(&gid)?;
    let group = with_rules(&hosted)?;
    if coverage(&input)?.map == Coverage::ALL_MAPS {
        return Err(invalid("a check reads one map: name each in turn"));
    }
    let from = hex::decode(input.text("from")?)
        .map_err(|_| ApiError::invalid("from must be `next` of an answer"))?;
    Ok(Json(rules::check(group, draft(group, &input)?, from).await?))
}
