//! Many posts in one request.

use axum::extract::Request;
use axum::response::{IntoResponse as _, Response};
use axum::{Extension, Json};
use quorate_client::answers::bulk::AcceptedPosts;
use quorate_node::groups::blocks::Accepted;

use crate::ApiError;
use crate::http::access::Authorization;
use crate::http::group::PathGroup;
use crate::http::headers::REPLAYED;
use crate::http::input::{self, lines};
use crate::http::refusal::Refusal;
use crate::http::terms::idempotency_key;
use crate::shared::posts::{Posts, require_sender};

/// `POST /api/v1/group/:gid/posts`
pub async fn post(
    Extension(pass): Extension<Authorization>,
    PathGroup(group): PathGroup,
    request: Request,
) -> Result<Response, ApiError> {
    let key = idempotency_key(request.headers()).map_err(Refusal::into_api)?;
    require_sender(Some(&group), request.uri().query())?;
    let posts = Posts::read(lines(&input::body(request).await?))?;
    let Accepted { ids, replayed } = posts.order(&group, &pass, key.as_deref()).await?;
    let header = replayed.then_some([(REPLAYED, "true")]);
    Ok((header, Json(AcceptedPosts { trx_ids: ids, replayed })).into_response())
}
