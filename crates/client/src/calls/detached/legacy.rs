//! Sends a large value in one request, to a node of release 0.5.0.

use std::convert::Infallible;
use std::io;
use std::pin::Pin;
use std::task::{Context, Poll};

use bytes::Bytes;
use http_body::Frame;
use quorate_ledger::governance::detached::{MAX_DETACHED_VALUE, PIECE, PieceHashes};
use reqwest::Method;
use tokio::sync::mpsc;

use super::resumable::NOT_COPIED;
use super::source::{Part, Source};
use super::upload::{Observer, UploadProgress};
use super::{Destination, OTHER_REFERENCE, TransferError, time_for};
use crate::KvApi;
use crate::answers::detached::Upload;

/// A request's body that ends with `None`. It fails if its sender goes before that, so that the node does not take the
/// bytes so far for the value.
struct Piped(mpsc::Receiver<Option<Bytes>>);

impl http_body::Body for Piped {
    type Data = Bytes;
    type Error = io::Error;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
    ) -> Poll<Option<io::Result<Frame<Bytes>>>> {
        self.0.poll_recv(cx).map(|received| match received {
            Some(part) => part.map(|bytes| Ok(Frame::data(bytes))),
            None => Some(Err(io::ErrorKind::Interrupted.into())),
        })
    }
}

/// Repeats a failed request from the first byte, while the source can rewind.
pub(super) async fn upload(
    kv: &KvApi,
    to: Destination<'_>,
    source: &mut Source,
    idempotency_key: &str,
    observer: &Observer,
) -> Result<(Upload, PieceHashes), TransferError> {
    let path = format!("{}/app/uploads?{}", kv.root(), to.query());
    let headers = [("idempotency-key", idempotency_key)];
    // A refusal in the middle of a long body would reach this client only as a broken connection.
    let question = format!("{path}&size={}", source.size().unwrap_or_default());
    kv.api().call(Method::GET, &question, Vec::new(), &headers).await?;
    let limit = time_for(source.size().unwrap_or(MAX_DETACHED_VALUE));
    let mut retry = kv.api().in_transfer().retry();
    loop {
        let (parts, body) = mpsc::channel(2);
        let request = kv.api().put_stream(&path, reqwest::Body::wrap(Piped(body)), &headers, limit);
        let mut hashes = None;
        let feeding = async {
            hashes = feed(source, &parts, observer).await?;
            std::future::pending::<Result<Infallible, TransferError>>().await
        };
        let answer = tokio::select! {
            answer = request => answer,
            failed = feeding => match failed? {},
        };
        match answer {
            Ok(answer) => {
                let upload = serde_json::from_slice::<Upload>(&answer).ok();
                return upload.zip(hashes).ok_or(TransferError::False(OTHER_REFERENCE));
            }
            // The node has already waited for a reader, and a command does not wait again.
            Err(error) if error.code() == Some(NOT_COPIED) && !kv.api().retry().follows(&error) => {
                return Err(error.into());
            }
            Err(error) if retry.follows(&error) && source.rewind() => retry.after(error).await?,
            Err(error) => return Err(error.into()),
        }
    }
}

/// Gives all bytes to a body, and returns their hashes; `None` if the request ends first.
async fn feed(
    source: &mut Source,
    parts: &mpsc::Sender<Option<Bytes>>,
    observer: &Observer,
) -> Result<Option<PieceHashes>, TransferError> {
    let mut sent = 0;
    while let Ok(room) = parts.reserve().await {
        observer(UploadProgress::Sending { sent, size: source.size() });
        match source.part(sent, PIECE).await? {
            Part::Bytes(bytes) => {
                sent += bytes.len() as u64;
                // The body still holds this part when the source makes the next one.
                room.send(Some(Bytes::copy_from_slice(&bytes)));
            }
            Part::End(hashes) => {
                room.send(None);
                return Ok(Some(hashes));
            }
        }
    }
    Ok(None)
}
