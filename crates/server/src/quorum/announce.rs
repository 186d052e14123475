//! Announcements of members.

use axum::Json;
use axum::extract::{Path, State};
use quorate_ledger::announce::MAX_MEMO;
use quorate_ledger::proto::{ActionType, AnnounceItem, AnnounceType};
use quorate_node::groups::blocks::Group;
use serde_json::{Value, json};

use super::content::to_json;
use crate::http::input::JsonInput;
use crate::{ApiError, Context, HandlerResult};

pub const ACTIONS: &[&str] = &["add", "remove"];
pub const TYPES: &[&str] = &["user", "producer"];

/// `POST /api/v1/group/announce`
pub async fn announce(State(ctx): State<Context>, input: JsonInput) -> HandlerResult {
    let id = input.group_id()?;
    let action = input.one_of("action", ACTIONS)?;
    let kind = input.one_of("type", TYPES)?;
    let memo = input.text("memo")?;
    if memo.len() > MAX_MEMO {
        let text = format!("memo must be a maximum of {MAX_MEMO} bytes in length");
        return Err(ApiError::invalid(text));
    }
    let group = ctx.group_of(id)?;
    let action = if action == "add" { ActionType::Add } else { ActionType::Remove };
    let kind = if kind == "user" { AnnounceType::AsUser } else { AnnounceType::AsProducer };
    let (item, trx_id) = group.announce(action, kind, memo).await?;
    Ok(Json(shown(&item, &json!(trx_id))))
}

/// An announcement that was sent, as the answer shows it.
pub fn shown(item: &AnnounceItem, trx_id: &Value) -> Value {
    let content = item.content.clone().unwrap_or_default();
    json!({
        "group_id": item.group_id,
        "sign_pubkey": content.sign_pubkey,
        "encrypt_pubkey": content.encrypt_pubkey,
        "type": AnnounceType::try_from(content.r#type).unwrap_or_default().as_str_name(),
        "action": ActionType::try_from(item.action).unwrap_or_default().as_str_name(),
        "sign": hex::encode(&item.signature),
        "trx_id": trx_id,
    })
}

/// The announced members of a kind.
pub async fn announced(group: &Group, kind: AnnounceType) -> Result<Vec<AnnounceItem>, ApiError> {
    Ok(group.read(move |ledger| ledger.announced(kind)).await?)
}

/// The key of the member that an item announces.
pub fn key_of(item: &AnnounceItem) -> &str {
    item.content.as_ref().map_or("", |content| content.sign_pubkey.as_str())
}

async fn list(ctx: &Context, gid: &str, kind: AnnounceType, key: Option<&str>) -> HandlerResult {
    let group = ctx.group(gid)?;
    let items = announced(&group, kind).await?;
    let wanted = items.iter().filter(|item| key.is_none_or(|key| key_of(item) == key));
    let list: Result<Vec<Value>, ApiError> = wanted.map(to_json).collect();
    let list = list?;
    if let Some(key) = key
        && list.is_empty()
    {
        return Err(ApiError::missing(format!("{key} is not announced, not found")));
    }
    let name = if kind == AnnounceType::AsProducer { "producers" } else { "users" };
    Ok(Json(json!({ name: list })))
}

/// `GET /api/v1/group/:gid/announced/producers`
pub async fn producers(State(ctx): State<Context>, Path(gid): Path<String>) -> HandlerResult {
    list(&ctx, &gid, AnnounceType::AsProducer, None).await
}

/// `GET /api/v1/group/:gid/announced/users`
pub async fn users(State(ctx): State<Context>, Path(gid): Path<String>) -> HandlerResult {
    list(&ctx, &gid, AnnounceType::AsUser, None).await
}

/// `GET /api/v1/group/:gid/announced/producer/:pubkey`
pub async fn producer(
    State(ctx): State<Context>,
    Path((gid, key)): Path<(String, String)>,
) -> HandlerResult {
    list(&ctx, &gid, AnnounceType::AsProducer, Some(&key)).await
}

/// `GET /api/v1/group/:gid/announced/user/:pubkey`
pub async fn user(
    State(ctx): State<Context>,
    Path((gid, key)): Path<(String, String)>,
) -> HandlerResult {
    list(&ctx, &gid, AnnounceType::AsUser, Some(&key)).await
}
