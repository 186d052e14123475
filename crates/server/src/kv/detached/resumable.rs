//! Resumable uploads: `/app/resumable`.
//!
//! The bytes arrive by tus 1.0. That protocol has no result and no check of the whole file, so a *completion* follows.

use std::sync::Arc;
use std::time::Duration;

use axum::Json;
use axum::body::{Bytes, HttpBody as _};
use axum::extract::{FromRequestParts, RawPathParams, Request, State};
use axum::http::request::Parts;
use axum::http::{HeaderMap, StatusCode, header};
use axum::response::{IntoResponse as _, Response};
use quorate_client::answers::detached::tus::LENGTH;
use quorate_client::answers::detached::{Completion, OpenUpload, Progress};
use quorate_node::kv::detached::{DetachedError, Resumable};

use super::{UPLOAD, begin, destination, is_sharing, next_part, query_of, shown};
use crate::Context;
use crate::http::context::uploads::{Creation, Session};
use crate::http::group::Store;
use crate::http::input::in_path;
use crate::http::policy::Term::Idempotency;
use crate::http::refusal::Refusal;
use crate::http::route::Kind::{Integer, OneOf, Text};
use crate::http::route::{Endpoint, Field, endpoint, may, must};
use crate::http::terms::idempotency_key;
use crate::http::tus;
use crate::kv::Served;
use crate::kv::ops::json_of;

/// How long a completion waits for its result before it answers 202. No proxy or client gives up so soon.
const POLL: Duration = Duration::from_secs(5);

const VERSION: Field = must("Tus-Resumable", OneOf(&["1.0.0"]));
const SIZE: Field = may("Upload-Length", Integer);
const CREATE: &[Field] = &[VERSION, SIZE, may("Upload-Defer-Length", Integer)];
const APPEND: &[Field] = &[VERSION, must("Upload-Offset", Integer), SIZE];
const COMPLETE: &[Field] =
    &[must("size", Integer), may("sha256", Text), may("pieces_sha256", Text)];

/// The paths of this module.
pub fn endpoints() -> Vec<Endpoint> {
    vec![
        endpoint!(OPTIONS "/app/resumable", Post, describe,
            "Reports in headers which tus features the node supports"; statuses(&[204])),
        endpoint!(POST "/app/resumable", Post, create,
            "Begins a resumable upload of a detached value, by tus 1.0. With `from_map` and `from_key` it shares that \
             key's value, and needs only its completion";
            json::<OpenUpload>().query(UPLOAD).headers(CREATE).statuses(&[201]).handler_obeys(&[Idempotency])
            .shares().for_applications()),
        endpoint!(GET "/app/resumable/{upload}", Post, status,
            "Reports how many bytes of an upload the node has received. It aborts any request that is still appending";
            refusals(&[409, 413]).for_applications()),
        endpoint!(PATCH "/app/resumable/{upload}", Post, append, "Appends the body to an upload";
            headers(APPEND).streams().statuses(&[204]).handler_obeys(&[Idempotency]).for_applications()),
        endpoint!(DELETE "/app/resumable/{upload}", Post, terminate, "Cancels an upload";
            headers(&[VERSION]).statuses(&[204]).handler_obeys(&[Idempotency]).for_applications()),
        endpoint!(POST "/app/resumable/{upload}/completion", Post, complete,
            "Completes an upload whose bytes have this `size` and digest; a shared value needs no digest. Any write to \
             the key can then use the `reference` as its value", COMPLETE;
            statuses(&[200, 202]).handler_obeys(&[Idempotency])
            .note("202 while the node copies the value to another reader: retry the request").for_applications()),
    ]
}

/// The caller's upload that a path names.
struct PathUpload(Arc<Session>);

impl FromRequestParts<Context> for PathUpload {
    type Rejection = Refusal;

    async fn from_request_parts(parts: &mut Parts, context: &Context) -> Result<Self, Refusal> {
        let store = Store::from_request_parts(parts, context).await?;
        let path = RawPathParams::from_request_parts(parts, context).await;
        let path = path.map_err(|error| Refusal::input(error.to_string()))?;
        Ok(Self(context.uploads.find(&store, in_path(&path, "upload").unwrap_or_default())?))
    }
}

async fn describe(_: Store) -> Response {
    let mut response = StatusCode::NO_CONTENT.into_response();
    tus::announce(response.headers_mut());
    response
}

async fn create(State(ctx): State<Context>, store: Store, parts: Parts, body: Bytes) -> Served {
    tus::require_version(&parts.headers)?;
    if !body.is_empty() {
        return Err(Refusal::input("a request that creates an upload must have no body")
            .hint("send the bytes with PATCH to the response's `Location`"));
    }
    let is_sharing = is_sharing(&parts);
    let size =
        if is_sharing { tus::number(&parts.headers, LENGTH)? } else { tus::size(&parts.headers)? };
    let creation = Creation {
        is_sharing,
        metadata: tus::metadata(&parts.headers)?,
        to: destination(query_of(&parts), UPLOAD)?,
        size,
        idempotency_key: idempotency_key(&parts.headers)?.as_deref().map(<[u8]>::to_vec),
    };
    Session::expire_repeated(&ctx, &store, &creation).await;
    let mut upload = begin(&store, creation.to.clone(), size, &parts).await?;
    if let Some(size) = size {
        upload.set_size(size)?;
    }
    let size = upload.size();
    let offset = size.filter(|_| is_sharing).unwrap_or_default();
    let upload = Resumable::open(upload).await?;
    let id = Session::begin(&ctx, store, upload, creation).id.clone();
    // A relative URL stays right behind a proxy that changes the scheme, the host or the beginning of the path.
    let folder = if parts.uri.path().ends_with('/') { "" } else { "resumable/" };
    let location = [(header::LOCATION, format!("{folder}{id}"))];
    let headers = tus::position(offset, size, ctx.connections.limits().upload);
    Ok((StatusCode::CREATED, headers, location, Json(OpenUpload { id, offset, size }))
        .into_response())
}

async fn status(
    State(ctx): State<Context>,
    PathUpload(session): PathUpload,
) -> Result<(HeaderMap, Json<OpenUpload>), Refusal> {
    let (offset, size) = session.upload.turn().await.position()?;
    let mut headers = tus::position(offset, size, ctx.connections.limits().upload);
    if let Some(metadata) = &session.creation.metadata {
        headers.insert(tus::METADATA, metadata.clone());
    }
    Ok((headers, Json(OpenUpload { id: session.id.clone(), offset, size })))
}

fn wrong_offset(message: impl Into<String>) -> Refusal {
    let hint = "use HEAD to find out how many bytes the node has, and resume from there";
    Refusal::new(StatusCode::CONFLICT, "WrongOffset", message, hint)
}

async fn append(
    State(ctx): State<Context>,
    PathUpload(session): PathUpload,
    request: Request,
) -> Served {
    let (parts, mut body) = request.into_parts();
    tus::require_version(&parts.headers)?;
    let offset = tus::offset(&parts.headers)?;
    let size = tus::number(&parts.headers, LENGTH)?;

    let mut turn = session.upload.turn().await;
    let (received, known_size) = turn.position()?;
    if offset != received {
        return Err(wrong_offset(format!(
            "the node has {received} bytes of the upload, and not {offset}"
        )));
    }
    let found = offset.saturating_add(body.size_hint().lower());
    if let Some(stated) = known_size.or(size).filter(|stated| found > *stated) {
        return Err(DetachedError::OtherSize { stated, found }.into());
    }
    if let Some(size) = size {
        turn.set_size(size)?;
    }
    let mut superseded = std::pin::pin!(turn.superseded());
    loop {
        let part = tokio::select! {
            part = next_part(&parts, &mut body) => part?,
            () = &mut superseded => return Err(wrong_offset("a later request has taken the upload over, or it has ended")),
        };
        let Some(part) = part else { break };
        turn.write(&part).await?;
    }
    let (offset, size) = turn.position()?;
    let headers = tus::position(offset, size, ctx.connections.limits().upload);
    Ok((StatusCode::NO_CONTENT, headers).into_response())
}

async fn terminate(
    State(ctx): State<Context>,
    PathUpload(session): PathUpload,
    headers: HeaderMap,
) -> Result<StatusCode, Refusal> {
    tus::require_version(&headers)?;
    session.end(&ctx).await;
    Ok(StatusCode::NO_CONTENT)
}

async fn complete(
    PathUpload(session): PathUpload,
    body: Bytes,
) -> Result<(StatusCode, Json<Progress>), Refusal> {
    let stated: Completion = json_of(&body)?;
    let has_digest = stated.sha256.is_some() || stated.pieces_sha256.is_some();
    if session.creation.is_sharing && has_digest {
        return Err(Refusal::input("the completion of a shared value accepts no digest")
            .hint("send only `size`, and compare the commitments of the two references"));
    }
    if !session.creation.is_sharing && !has_digest {
        return Err(Refusal::input("the completion request contains no digest")
            .hint("send the SHA-256 of the whole value in hexadecimal, as `sha256`"));
    }
    let upload = session.upload.turn().await.complete(stated, POLL).await?.map(shown);
    let status = if upload.is_some() { StatusCode::OK } else { StatusCode::ACCEPTED };
    // The count of a transfer stops before the last piece, and a value without other readers has no transfer.
    let copied = if upload.is_some() { stated.size } else { session.upload.copied() };
    Ok((status, Json(Progress { copied, upload })))
}
