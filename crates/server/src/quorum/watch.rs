//! `GET /api/v1/ws/trx`: every trx in the ledgers of this node's groups, once, when it becomes
//! final. This module also has what all websockets of the API share: pings, and the rules by which
//! the node closes them.

use std::sync::Arc;
use std::time::Duration;

use axum::Extension;
use axum::extract::ws::rejection::WebSocketUpgradeRejection;
use axum::extract::ws::{CloseFrame, Message, Utf8Bytes, WebSocket, WebSocketUpgrade, close_code};
use axum::extract::{FromRequestParts, State};
use axum::http::request::Parts;
use axum::response::Response;
use futures::{FutureExt as _, SinkExt as _};
use tokio::sync::{Semaphore, watch};
use tokio::time::{Instant, Interval, MissedTickBehavior, interval_at, timeout};

use super::feed::{FeedCursor, Missed, Texts};
use super::pubqueue::Failures;
use crate::http::access::Authorization;
use crate::http::connections::Activity;
use crate::http::input::Params;
use crate::{ApiError, Context};

/// Largest message and frame that a client may send on `/api/v1/ws/trx`, in bytes. The node ignores them.
const IGNORED_BYTES: usize = 1024;
/// The bytes of a client's ping or pong beside its payload (RFC 6455, section 5.2).
const CONTROL_HEAD: usize = 6;
/// How many bytes are collected before they are written to the connection.
const WRITE_AT_ONCE: usize = 16 * 1024;
/// How many bytes are written to one websocket before it is the next one's turn.
const WRITE_IN_TURN: usize = 64 * 1024;
/// The node closes a websocket whose peer does not take a message within this time.
const SLOWEST: Duration = Duration::from_secs(30);
/// How long the node tries to send the last message, because the peer may have stopped reading.
const GOODBYE: Duration = Duration::from_secs(2);

/// `GET /api/v1/ws/trx`
pub async fn trxs(
    State(ctx): State<Context>,
    pass: Extension<Authorization>,
    pulse: KeepAlive,
    params: Params,
    upgrade: Result<WebSocketUpgrade, WebSocketUpgradeRejection>,
) -> Result<Response, ApiError> {
    let upgrade = upgrade.map_err(|error| {
        ApiError::invalid(error.body_text())
            .hint("open it as a websocket, or read GET /api/v1/group/{group_id}/stream")
    })?;
    let reader = ctx.feed.reader();
    let failures = Failures::new(&ctx, params.flag("dropped", false)?);
    let upgrade = upgrade.max_message_size(IGNORED_BYTES).max_frame_size(IGNORED_BYTES);
    let upgrade = upgrade.read_buffer_size(IGNORED_BYTES).write_buffer_size(WRITE_AT_ONCE);
    Ok(upgrade.on_upgrade(move |socket| follow(ctx, pass.0, socket, pulse, reader, failures)))
}

async fn follow(
    ctx: Context,
    pass: Authorization,
    mut socket: WebSocket,
    mut pulse: KeepAlive,
    mut reader: FeedCursor,
    mut failures: Failures,
) {
    let mut stop = ctx.node.stop().subscribe();
    let mut token_ended = std::pin::pin!(pass.ended(&ctx));
    loop {
        tokio::select! {
            texts = next_texts(&mut reader, &mut failures) => match texts {
                Ok(_) if !pass.still_holds(&ctx) => return dismiss(socket).await,
                Ok(texts) => {
                    let begun = Instant::now();
                    if !write(&mut socket, &texts.lines, &ctx.feed.turns).await {
                        return;
                    }
                    pulse.did_not_listen_since(begun);
                }
                Err(Missed) => {
                    return close(socket, close_code::POLICY, "too slow: trxs were left out").await;
                }
            },
            message = socket.recv() => match message {
                Some(Ok(message)) => pulse.received(&message),
                _ => return,
            },
            () = &mut token_ended => return dismiss(socket).await,
            () = pulse.due() => {
                if !pulse.beat(&mut socket).await {
                    return;
                }
            }
            () = stopped(&mut stop) => {
                return close(socket, close_code::AWAY, "the node is stopping").await;
            }
        }
    }
}

/// The next messages for a websocket: trxs that have become final, or a trx or batch that the node has dropped.
async fn next_texts(
    reader: &mut FeedCursor,
    failures: &mut Failures,
) -> Result<Arc<Texts>, Missed> {
    tokio::select! {
        texts = reader.next() => texts,
        items = failures.next() => items.map(|items| reader.texts(items)).ok_or(Missed),
    }
}

/// Writes texts to a websocket. Returns `false` if its peer is gone or too slow.
async fn write(socket: &mut WebSocket, mut texts: &[Utf8Bytes], turns: &Semaphore) -> bool {
    while !texts.is_empty() {
        let turn = turns.acquire().await;
        let mut written = 0;
        let mut blocked = false;
        while let Some((text, rest)) = texts.split_first()
            && written < WRITE_IN_TURN
        {
            match socket.feed(Message::Text(text.clone())).now_or_never() {
                Some(Ok(())) => {
                    written += text.len();
                    texts = rest;
                }
                Some(Err(_)) => return false,
                // The peer has not taken the earlier messages yet.
                None => {
                    blocked = true;
                    break;
                }
            }
        }
        drop(turn);
        if blocked && !flush(socket).await {
            return false;
        }
    }
    flush(socket).await
}

async fn flush(socket: &mut WebSocket) -> bool {
    matches!(timeout(SLOWEST, socket.flush()).await, Ok(Ok(())))
}

/// Pings the peer of a websocket, and notices when it is gone or leaves a message unfinished.
pub struct KeepAlive {
    connection: Arc<Activity>,
    tick: Interval,
    heard: Instant,
    silent: Duration,
}

impl FromRequestParts<Context> for KeepAlive {
    type Rejection = ApiError;

    async fn from_request_parts(parts: &mut Parts, ctx: &Context) -> Result<Self, ApiError> {
        let connection = parts.extensions.get::<Arc<Activity>>().cloned();
        let connection =
            connection.ok_or_else(|| ApiError::internal("the request has no connection"))?;
        let (limits, now) = (ctx.connections.limits(), Instant::now());
        let mut tick = interval_at(now + limits.ping, limits.ping);
        tick.set_missed_tick_behavior(MissedTickBehavior::Delay);
        Ok(Self { connection, tick, heard: now, silent: limits.silent })
    }
}

impl KeepAlive {
    /// Notes a message of the peer. A ping or pong between the fragments of another message gives that one no
    /// further time.
    pub fn received(&mut self, message: &Message) {
        let bytes = match message {
            Message::Ping(payload) | Message::Pong(payload) => CONTROL_HEAD + payload.len(),
            Message::Text(_) | Message::Binary(_) | Message::Close(_) => usize::MAX,
        };
        if self.connection.has_finished(bytes) {
            self.heard();
        }
    }

    /// Closes a websocket from which a message could not be read. If the connection is broken, the reason is lost.
    pub async fn refuse(&self, socket: WebSocket) {
        if self.connection.lacked_room() {
            let reason =
                "the node's buffers are full: connect again later, and repeat what has no answer";
            close(socket, close_code::AGAIN, reason).await;
        } else {
            close(socket, close_code::SIZE, "a message has at most 1 MiB").await;
        }
    }

    /// Restarts the measurement of the peer's silence, for example because the node has stopped reading.
    pub fn heard(&mut self) {
        self.heard = Instant::now();
    }

    /// Notes that the node has not read since `begun`, so that this time does not count as the
    /// peer's silence.
    pub fn did_not_listen_since(&mut self, begun: Instant) {
        self.heard += begun.elapsed();
    }

    /// Waits until the next [`beat`](Self::beat) is due.
    pub async fn due(&mut self) {
        self.tick.tick().await;
    }

    /// Sends a ping. Returns `false` if the peer is gone or accepts nothing.
    pub async fn beat(&mut self, socket: &mut WebSocket) -> bool {
        let ping = socket.send(Message::Ping(Vec::new().into()));
        self.heard.elapsed() < self.silent && matches!(timeout(SLOWEST, ping).await, Ok(Ok(())))
    }
}

/// Returns when the node has to stop.
pub async fn stopped<T>(stop: &mut watch::Receiver<Option<T>>) {
    // An error means that the node has ended.
    let _ = stop.wait_for(Option::is_some).await;
}

/// Closes a websocket whose token has ended.
pub async fn dismiss(socket: WebSocket) {
    close(socket, close_code::POLICY, "the token is not valid any more").await;
}

/// Closes a websocket with a reason.
pub async fn close(mut socket: WebSocket, code: u16, reason: &'static str) {
    let message = Message::Close(Some(CloseFrame { code, reason: reason.into() }));
    // The peer may already be gone.
    let _ = timeout(GOODBYE, socket.send(message)).await;
}
