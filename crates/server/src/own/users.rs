//! The users of private groups, whom the owner approves and removes.

use axum::Json;
use axum::extract::State;
use prost::Message as _;
use quorate_client::answers::error::Cause;
use quorate_client::answers::own::{UserChange, Users};
use quorate_ledger::group::Encryption;
use quorate_ledger::proto::{ActionType, UpdGroupUserItem};
use quorate_ledger::trx::TrxType;
use quorate_node::groups::blocks::Group;
use quorate_replica::blocks::api::Command;
use quorate_replica::executor::users::{UserError, member};

use crate::http::group::PathGroup;
use crate::http::input::JsonInput;
use crate::routes::{Endpoint, endpoint, may, must};
use crate::{ApiError, Context};

/// The paths of this module. Quorum has both spellings of the first one.
pub fn endpoints() -> Vec<Endpoint> {
    vec![
        endpoint!(POST "/api/v1/group/upduser", Chain, update,
            "The owner approves or removes a user of a private group",
            [must("group_id", Text), must("user_pubkey", Text), must("action", Text),
             may("memo", Text)]; act("change users")),
        endpoint!(POST "/api/v1/group/user", Chain, update, "As upduser",
            [must("group_id", Text), must("user_pubkey", Text), must("action", Text),
             may("memo", Text)]; act("change users")),
        endpoint!(GET "/api/v1/group/{gid}/users", Read, list, "Approved users of a private group"),
    ]
}

fn is_private(group: &Group) -> bool {
    group.descriptor().encryption == Encryption::Private
}

fn not_private() -> ApiError {
    ApiError::invalid("Group is not private").hint(
        "everybody who has the seed reads this group; encryption_type private makes a private one",
    )
}

/// The error for a change of the users that the owner's node does not accept.
pub fn refused(error: &UserError) -> ApiError {
    let hint = match error {
        UserError::Key => "GET /api/v1/group/{group_id}/announced/users has the keys",
        UserError::Owner => "name the key of another member",
        UserError::NotAnnounced(_) => {
            "the user announces itself first: POST /api/v1/group/announce with type user"
        }
        UserError::NoEncryptionKey(_) => "the user announces itself again, with an age key",
        UserError::Full => "remove a user first",
        UserError::NotApproved(_) => "GET /api/v1/group/{group_id}/users lists the approved users",
        UserError::Waits(_) => "try again when that transaction is in a block",
    };
    ApiError::invalid(error.to_string()).hint(hint).cause(match error {
        UserError::NotAnnounced(_) => Some(Cause::UserNotAnnounced),
        UserError::NotApproved(_) => Some(Cause::UserNotApproved),
        _ => None,
    })
}

/// `POST /api/v1/group/upduser` and `POST /api/v1/group/user`
async fn update(
    State(ctx): State<Context>,
    input: JsonInput,
) -> Result<Json<UserChange>, ApiError> {
    let id = input.group_id()?;
    let user = input.required_text("user_pubkey")?;
    let action = input.one_of("action", &["add", "remove"])?;
    let memo = input.text("memo")?;
    let group = ctx.group_of(id)?;
    if !is_private(&group) {
        return Err(not_private());
    }
    if !group.is_owner() {
        return Err(ApiError::not_owner());
    }
    let user = member(&group.descriptor().owner, &user).map_err(|error| refused(&error))?;
    let change = if action == "add" { ActionType::Add } else { ActionType::Remove };
    let item = UpdGroupUserItem {
        group_id: id.to_string(),
        user_pubkey: user.to_string(),
        action: change as i32,
        memo,
    };
    let command = Command::Submit { kind: TrxType::User, payload: item.encode_to_vec() };
    let trx_id = group.order(command).await?.to_string();
    let UpdGroupUserItem { group_id, user_pubkey, memo, .. } = item;
    Ok(Json(UserChange {
        group_id,
        user_pubkey,
        action,
        memo,
        trx_id,
        proposed: Default::default(),
    }))
}

/// `GET /api/v1/group/:gid/users`
async fn list(PathGroup(group): PathGroup) -> Result<Json<Users>, ApiError> {
    if !is_private(&group) {
        return Err(not_private());
    }
    Ok(Json(Users { users: group.read(|ledger| ledger.users()).await? }))
}

/// The encryption keys of the members who can read new posts of a private group. `None` if the group
/// is public.
pub async fn readers(group: &Group) -> Result<Option<Vec<String>>, ApiError> {
    if !is_private(group) {
        return Ok(None);
    }
    Ok(Some(group.read(|ledger| ledger.readers()).await?))
}
