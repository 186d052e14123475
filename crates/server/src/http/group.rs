//! The group that a path names.

use std::sync::Arc;

use axum::extract::{FromRequestParts, Path};
use axum::http::request::Parts;
use axum::response::{IntoResponse as _, Response};
use quorate_node::groups::blocks::Group;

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
