//! Gives the generations of a group's key to the applications and verifying clients of a member.

use axum::{Extension, Json};
use quorate_client::answers::ledger::{GroupKey, GroupKeys};
use quorate_ledger::govern;
use quorate_ledger::keyring::{Generation, Generations as _};
use quorate_ledger::trx::Sender;

use crate::ApiError;
use crate::http::access::Authorization;
use crate::http::group::PathGroup;

/// `GET /api/v1/group/:gid/keys`
pub async fn keys(
    PathGroup(group): PathGroup,
    Extension(pass): Extension<Authorization>,
) -> Result<Json<GroupKeys>, ApiError> {
    let holder = pass.grant().and_then(|grant| grant.holder.as_ref());
    let holder = holder.map(|holder| Sender::parse(&holder.member));
    // A token ends a moment after the block that removes its member. So keys and member come from one state.
    let read = group.read(move |ledger| {
        let state = ledger.state()?;
        let remains = |sender: Sender| {
            let standing = govern::standing(state, &govern::address_of(&sender));
            standing.is_some_and(|standing| standing.removed.is_none())
        };
        Ok((ledger.key_ring()?.clone(), holder.is_none_or(|holder| holder.is_some_and(remains))))
    });
    let (ring, is_member) = read.await?;
    if ring.in_force() > Generation::SEED && !is_member {
        let error = ApiError::forbidden("only members of the group get its keys");
        return Err(error.hint("the token must belong to a member or to a registered application"));
    }
    let keys = ring.used().map(|(generation, block, key)| GroupKey {
        generation: generation.0,
        key: key.clone(),
        first_block: block.0,
    });
    let (group_id, generation) = (group.id().to_string(), ring.in_force().0);
    Ok(Json(GroupKeys { group_id, generation, keys: keys.collect() }))
}
