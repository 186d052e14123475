//! The group that a path names.

use std::sync::Arc;

use axum::extract::{FromRequestParts, Path, RawPathParams};
use axum::http::StatusCode;
use axum::http::request::Parts;
use axum::response::{IntoResponse as _, Response};
use quorate_client::answers::error::Cause;
use quorate_ledger::encoding::ids::GroupId;
use quorate_ledger::service::stamp;
use quorate_node::groups::Hosted;
use quorate_node::groups::blocks::Group;
use quorate_node::kv::{self, Caller};

use super::access::Authorization;
use super::error::RECOVER;
use super::input::in_path;
use super::refusal::Refusal;
use crate::Context;

/// The `poa` or `bft` group of a path's parameter `gid`.
pub struct PathGroup(pub Arc<Group>);

impl FromRequestParts<Context> for PathGroup {
    type Rejection = Response;

    async fn from_request_parts(parts: &mut Parts, ctx: &Context) -> Result<Self, Response> {
        #[derive(serde::Deserialize)]
        struct Named {
            gid: String,
        }
        let named = Path::<Named>::from_request_parts(parts, ctx).await;
        let named = named.map_err(|rejection| rejection.into_response())?;
        ctx.group(&named.gid).map(Self).map_err(|error| error.into_response())
    }
}

/// The maps of a request's group, with the rights of its caller.
pub type Store = kv::Store<Authorization>;

impl FromRequestParts<Context> for Store {
    type Rejection = Refusal;

    async fn from_request_parts(parts: &mut Parts, context: &Context) -> Result<Self, Refusal> {
        let path = RawPathParams::from_request_parts(parts, context).await;
        let path = path.map_err(|error| Refusal::input(error.to_string()))?;
        let gid = in_path(&path, "gid");
        let caller = parts.extensions.get::<Authorization>().expect("the guard has run").clone();
        Ok(Self { group: hosted(context, gid)?, caller })
    }
}

impl Caller for Authorization {
    fn may_write(&self, group: GroupId) -> bool {
        self.posts_to(group)
    }

    fn member(&self) -> Option<quorate_crypto::member::MemberPublicKey> {
        self.grant()?.holder.as_ref()?.member.parse().ok()
    }

    fn holder(&self, group: GroupId) -> Option<&str> {
        let holder = self.grant()?.holder.as_ref()?;
        (holder.group == group).then_some(holder.member.as_str())
    }

    /// A refreshed token keeps its name, so its holder cannot multiply its share.
    fn share(&self) -> String {
        let Some(grant) = self.grant() else { return String::new() };
        let member = grant.holder.as_ref().map_or("", |holder| holder.member.as_str());
        format!("{member} {}", grant.principal())
    }

    fn stamp(&self) -> stamp::Caller {
        let name = self.grant().map(|grant| grant.principal().into());
        name.map_or(stamp::Caller::Local, stamp::Caller::Token)
    }
}

/// A group of any kind. If none is named, the main service of the node.
///
/// # Errors
/// If this node has no such group open.
pub fn hosted(context: &Context, gid: Option<&str>) -> Result<Hosted, Refusal> {
    let Some(gid) = gid else {
        return context.node.main_service().map(Hosted::Cft).ok_or_else(|| {
            Refusal::not_found(context.node.why_no_main_service()).cause(Cause::NoMainService).hint(
                "create or join a cft group, select one with service.group, or use /api/v1/group/{group_id}/...",
            )
        });
    };
    let id: Option<GroupId> = gid.parse().ok();
    match id.and_then(|id| context.node.group(id)) {
        Some(group) => Ok(group),
        None => match id.and_then(|id| context.node.unopened(id)) {
            Some(group) => Err(Refusal::new(
                StatusCode::SERVICE_UNAVAILABLE,
                "NotOpen",
                format!("this node could not open group {gid}: {}", group.reason),
                if group.recover {
                    RECOVER
                } else {
                    "fix the cause and join it again with its seed, or ask another node"
                },
            )),
            None => Err(Refusal::not_found(format!("this node is not in group {gid}"))
                .hint("GET /api/v1/groups lists the groups of this node")),
        },
    }
}
