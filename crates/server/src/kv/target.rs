//! Finds the group to which a request goes.

use std::sync::Arc;

use axum::extract::{FromRequestParts, RawPathParams};
use axum::http::StatusCode;
use axum::http::request::Parts;
use quorate_client::answers::error::Cause;
use quorate_ledger::cft::stamp;
use quorate_ledger::ids::GroupId;
use quorate_ledger::proto::{MapWrite, TrxType};
use quorate_node::groups::Hosted;
use quorate_node::groups::blocks::Group;
use quorate_node::groups::cft::CftGroup;
use quorate_node::kv::{self, Caller};
use quorate_node::node::Node;
use quorate_replica::blocks::api::CommandError;

use super::Refusal;
use crate::Context;
use crate::http::access::{Authorization, members};
use crate::http::error::RECOVER;
use crate::http::input::in_path;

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

    fn may_see_key(&self, group: GroupId) -> bool {
        self.sees_key(group)
    }

    fn may_send(
        &self,
        group: &Group,
        kind: TrxType,
        writes: &[MapWrite],
    ) -> Result<(), CommandError> {
        members::check_sender(self, group, kind, writes)
    }

    fn stamp(&self) -> stamp::Caller {
        let name = self.grant().map(|grant| grant.claims.name.as_str().into());
        name.map_or(stamp::Caller::Local, stamp::Caller::Token)
    }
}

/// A service, and the other parameters of the path.
pub struct CftTarget {
    /// The node.
    pub node: Node,
    /// The service.
    pub cft: Arc<CftGroup>,
    /// The beginning of the service's paths. Empty for the main service.
    pub root: String,
    path: RawPathParams,
}

/// The service of a group. If none is named, the main service of the node.
///
/// # Errors
/// If there is no such service, or the group is of another kind.
pub fn find(context: &Context, gid: Option<&str>) -> Result<Arc<CftGroup>, Refusal> {
    match hosted(context, gid)? {
        Hosted::Cft(cft) => Ok(cft),
        Hosted::Group(_) => Err(Refusal::new(
            StatusCode::BAD_REQUEST,
            "wrong_protocol",
            "this group is not of the kind cft",
            "a poa or bft group is used through /api/v1/group/{group_id}/app/kv, /content, /receipt and /consensus",
        )),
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
                "create or join a cft group, name one with service.group, or use \
                 /api/v1/group/{group_id}/...",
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
                    "mend the cause and join it again by its seed, or ask another node"
                },
            )),
            None => Err(Refusal::not_found(format!("this node is in no group {gid}"))
                .hint("GET /api/v1/groups lists the groups of this node")),
        },
    }
}

impl FromRequestParts<Context> for CftTarget {
    type Rejection = Refusal;

    async fn from_request_parts(parts: &mut Parts, context: &Context) -> Result<Self, Refusal> {
        let path = RawPathParams::from_request_parts(parts, context).await;
        let path = path.map_err(|error| Refusal::input(error.to_string()))?;
        let gid = in_path(&path, "gid");
        let cft = find(context, gid)?;
        let root = gid.map(|gid| format!("/api/v1/group/{gid}")).unwrap_or_default();
        Ok(Self { node: context.node.clone(), cft, root, path })
    }
}

impl CftTarget {
    /// The service's health on this node.
    pub fn health(&self) -> quorate_client::answers::own::Health {
        self.node.health().of(&Hosted::Cft(Arc::clone(&self.cft)))
    }

    /// A parameter of the path.
    pub fn parameter(&self, name: &str) -> &str {
        in_path(&self.path, name).unwrap_or_default()
    }
}
