//! Hands answers to their connections within a deadline and the node's budget of bytes.
//!
//! [`Downloads::guard`] wraps the body of every large or streamed answer, and hands it out in small pieces. So the node
//! sees whether a client takes them, also over HTTP/2, where one answer can stall on a connection that is alive.

use std::io;
use std::pin::Pin;
use std::sync::{Arc, Weak};
use std::task::{Context, Poll};
use std::time::{Duration, Instant};

use axum::body::{Body, Bytes, HttpBody};
use axum::response::{IntoResponse as _, Response};
use http_body::{Frame, SizeHint};
use parking_lot::Mutex;
use quorate_p2p::budget::{ByteBudget, Purpose, Share};

use super::connections::{Activity, count_cut};
use super::refusal::refusal_of;
use super::route::Manner;
use crate::ApiError;
use crate::limits::{MAX_SMALL_ANSWER, MAX_UNCOUNTED_ANSWER};

/// The size of a piece in bytes: that of an HTTP/2 frame.
const PIECE: usize = 16 * 1024;

/// The size of an answer that is in memory, for [`Downloads::guard`] behind the layer that compresses it.
#[derive(Clone, Copy)]
struct InMemory(u64);

/// Notes the size of an answer before compression hides it.
pub fn note_size(mut response: Response) -> Response {
    if let Some(size) = response.body().size_hint().exact() {
        response.extensions_mut().insert(InMemory(size));
    }
    response
}

/// Whether the node refuses a read because of the size of its answer.
pub fn lacks_room(budget: &ByteBudget, size: usize) -> bool {
    let lacks = size > MAX_SMALL_ANSWER && budget.is_used_up(Purpose::Answers);
    if lacks {
        count_cut("no_room");
    }
    lacks
}

/// The answers that clients have not taken completely.
pub struct Downloads {
    budget: ByteBudget,
    open: Mutex<Vec<Weak<Download>>>,
}

impl Downloads {
    /// A node that sends no answer.
    pub fn new(budget: ByteBudget) -> Self {
        Self { budget, open: Mutex::default() }
    }

    /// The same answer with a deadline and a share of the budget. `read` is the manner of a request that
    /// has changed nothing. Only such a request can still be refused.
    pub fn guard(&self, answer: Response, read: Option<Manner>, to: &Arc<Activity>) -> Response {
        let noted = answer.extensions().get::<InMemory>().map(|size| size.0);
        let size = noted.or(answer.body().size_hint().exact()).map(|size| size as usize);
        if answer.body().is_end_stream() || size.is_some_and(|size| size <= MAX_UNCOUNTED_ANSWER) {
            return answer;
        }
        let in_memory = size.unwrap_or_default();
        if let Some(manner) = read
            && lacks_room(&self.budget, in_memory)
        {
            return refusal(&answer, manner);
        }
        answer.map(|body| {
            let share = self.budget.forced(Purpose::Answers, in_memory);
            let download = Arc::new(Download {
                connection: Arc::clone(to),
                budget: self.budget.clone(),
                source: Mutex::new(Some(Source { body, rest: Bytes::new(), in_memory, share })),
                waits_since: Mutex::new(Some(Instant::now())),
            });
            self.open.lock().push(Arc::downgrade(&download));
            Body::new(Pieces(download))
        })
    }

    /// Ends every answer whose client has taken no piece for longer than `patience`.
    pub fn end_overdue(&self, patience: Duration) {
        let mut open = self.open.lock();
        open.retain(|download| download.strong_count() > 0);
        let downloads: Vec<_> = open.iter().filter_map(Weak::upgrade).collect();
        drop(open);
        for download in downloads {
            download.end_if_overdue(patience);
        }
    }
}

/// The answer 503 in place of `answer`. A page of another site may read it if it may read `answer`.
fn refusal(answer: &Response, manner: Manner) -> Response {
    let mut refusal = if manner == Manner::Kv {
        refusal_of(ApiError::overloaded()).into_response()
    } else {
        ApiError::overloaded().into_response()
    };
    let cors =
        answer.headers().iter().filter(|(name, _)| name.as_str().starts_with("access-control-"));
    refusal.headers_mut().extend(cors.map(|(name, value)| (name.clone(), value.clone())));
    refusal
}

/// One answer. It lives as long as the connection has its body or one of its pieces.
struct Download {
    connection: Arc<Activity>,
    budget: ByteBudget,
    /// `None` when the connection has dropped the body, or the node has ended the answer.
    source: Mutex<Option<Source>>,
    /// Since when the client has taken nothing; `None` while it waits for the node.
    waits_since: Mutex<Option<Instant>>,
}

/// What the node has yet to hand out.
struct Source {
    body: Body,
    /// The rest of the body's last frame.
    rest: Bytes,
    /// The bytes that the body holds from the start.
    in_memory: usize,
    share: Share,
}

impl Download {
    fn end_if_overdue(&self, patience: Duration) {
        let mut since = self.waits_since.lock();
        if since.is_none_or(|since| since.elapsed() <= patience) {
            return;
        }
        *since = Some(Instant::now());
        drop(since);
        let source = self.source.lock().take();
        match source {
            Some(_) => count_cut("untaken"),
            // Only the end of the connection frees the pieces that it has taken.
            None => self.connection.close("blocked"),
        }
    }
}

/// A piece that the connection has not sent yet.
struct Piece {
    bytes: Vec<u8>,
    download: Arc<Download>,
}

impl AsRef<[u8]> for Piece {
    fn as_ref(&self) -> &[u8] {
        &self.bytes
    }
}

impl Drop for Piece {
    fn drop(&mut self) {
        if let Some(since) = self.download.waits_since.lock().as_mut() {
            *since = Instant::now();
        }
    }
}

/// The body that the connection gets.
struct Pieces(Arc<Download>);

type NextFrame = Poll<Option<Result<Frame<Bytes>, axum::Error>>>;

impl Pieces {
    fn next(&self, cx: &mut Context<'_>) -> NextFrame {
        let mut source = self.0.source.lock();
        let Some(source) = source.as_mut() else {
            // The error breaks the answer, so that the client does not take its beginning for the whole.
            let ended = io::Error::from(io::ErrorKind::TimedOut);
            return Poll::Ready(Some(Err(axum::Error::new(ended))));
        };
        while source.rest.is_empty() {
            source.rest = Bytes::new();
            source.share.resize(source.in_memory);
            match Pin::new(&mut source.body).poll_frame(cx) {
                Poll::Ready(Some(Ok(frame))) if frame.is_data() => {
                    source.rest = frame.into_data().unwrap_or_default();
                }
                other => return other,
            }
            source.share.resize(source.in_memory.max(source.rest.len()));
        }
        // A slice would keep the whole frame alive after the answer has ended.
        let bytes = source.rest.split_to(source.rest.len().min(PIECE)).to_vec();
        let share = self.0.budget.forced(Purpose::Answers, bytes.len());
        let piece = Piece { bytes, download: Arc::clone(&self.0) };
        Poll::Ready(Some(Ok(Frame::data(share.attach(piece)))))
    }
}

impl HttpBody for Pieces {
    type Data = Bytes;
    type Error = axum::Error;

    fn poll_frame(self: Pin<&mut Self>, cx: &mut Context<'_>) -> NextFrame {
        let next = self.next(cx);
        *self.0.waits_since.lock() = next.is_ready().then(Instant::now);
        next
    }

    fn is_end_stream(&self) -> bool {
        let source = self.0.source.lock();
        source.as_ref().is_some_and(|source| source.rest.is_empty() && source.body.is_end_stream())
    }

    fn size_hint(&self) -> SizeHint {
        let source = self.0.source.lock();
        let left =
            |source: &Source| Some(source.body.size_hint().exact()? + source.rest.len() as u64);
        source.as_ref().and_then(left).map_or_else(SizeHint::new, SizeHint::with_exact)
    }
}

impl Drop for Pieces {
    fn drop(&mut self) {
        *self.0.source.lock() = None;
    }
}
