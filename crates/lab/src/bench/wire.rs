//! Minimal clients for HTTP/1.1, HTTP/2, gRPC and quorate's websocket stream, and a pool of their
//! connections.

use std::cell::RefCell;
use std::collections::HashMap;
use std::fmt::Write as _;
use std::net::SocketAddr;
use std::rc::Rc;
use std::time::Duration;

use bytes::{Buf as _, Bytes, BytesMut};
use futures::{SinkExt as _, StreamExt as _};
use h2::client::SendRequest;
use http::HeaderMap;
use quorate_cli::error::CliError;
use quorate_client::answers::kv::StreamError;
use serde::Deserialize;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::TcpStream;
use tokio::sync::{Mutex, Semaphore, mpsc, oneshot};
use tokio::time::timeout;
use tokio_tungstenite::tungstenite::Message;
use tokio_tungstenite::tungstenite::protocol::WebSocketConfig;
use tokio_tungstenite::{WebSocketStream, client_async_with_config};

pub use crate::args::KvWire as Transport;

/// Connect timeout; short because all servers are local.
const CONNECT_LIMIT: Duration = Duration::from_secs(2);
/// HTTP/2 flow-control window, in bytes: more than all responses in flight on a connection.
const WINDOW: u32 = 4 * 1024 * 1024;
/// Maximum size of an HTTP/1.1 response, in bytes. It bounds a client's buffer.
const MAX_ANSWER: usize = 1024 * 1024;
/// Maximum number of headers in an HTTP/1.1 response; more than a node sends.
const MAX_HEADERS: usize = 32;
/// Path of the main service's websocket.
const STREAM: &str = "/app/stream";
/// Size of the websocket's read buffer, in bytes; small because every read zeroes it first.
const READ: usize = 16 * 1024;
/// Maximum number of requests that the client batches into one websocket message.
const MOST_ASKS: usize = 1024;
/// Number of requests in flight on a shared connection. HTTP/2 servers often allow 100 streams.
const SHARE: usize = 100;
/// The host that every request names, so that one request serves for all servers.
const HOST: &str = "127.0.0.1";

/// A request, encoded for its transport. Clones are cheap.
#[derive(Clone, Debug)]
pub enum Request {
    /// Head and body.
    Http1(Bytes),
    /// HTTP/2 without TLS and without negotiation. gRPC has its result in the trailers.
    Http2 { head: Rc<http::Request<()>>, body: Bytes, grpc: bool },
    /// The JSON that follows the request's id in a line of the websocket stream.
    Line(Bytes),
}

type Headers<'a> = &'a [(&'a str, &'a str)];

impl Request {
    /// A request for HTTP/2 if that is the transport, else for HTTP/1.1.
    pub fn http(wire: Transport, method: &str, path: &str, headers: Headers, body: &[u8]) -> Self {
        if wire == Transport::Http2 {
            return Self::http2(method, path, headers, body.to_owned(), false);
        }
        let mut head = format!("{method} {path} HTTP/1.1\r\nhost: {HOST}\r\n");
        head.extend(headers.iter().flat_map(|(name, value)| [*name, ": ", *value, "\r\n"]));
        write!(head, "content-length: {}\r\n\r\n", body.len()).expect("a text takes all");
        Self::Http1([head.as_bytes(), body].concat().into())
    }

    fn http2(method: &str, path: &str, headers: Headers, body: Vec<u8>, grpc: bool) -> Self {
        let head = http::Request::builder().method(method).uri(format!("http://{HOST}{path}"));
        let head = headers.iter().fold(head, |head, (name, value)| head.header(*name, *value));
        let head = Rc::new(head.body(()).expect("our own requests are correct"));
        Self::Http2 { head, body: body.into(), grpc }
    }

    pub fn get(path: &str) -> Self {
        Self::http(Transport::Http1, "GET", path, &[], &[])
    }

    pub fn post(path: &str, json: impl AsRef<[u8]>) -> Self {
        let headers = [("content-type", "application/json")];
        Self::http(Transport::Http1, "POST", path, &headers, json.as_ref())
    }

    /// A request with a new idempotency key.
    pub fn idempotent(method: &str, path: &str, body: &str) -> Self {
        let key = format!("{:032x}", rand::random::<u128>());
        Self::http(Transport::Http1, method, path, &[("idempotency-key", &key)], body.as_bytes())
    }

    pub fn grpc(method: &str, message: &impl prost::Message) -> Self {
        let length = u32::try_from(message.encoded_len()).expect("our own messages are small");
        // A frame has the compression flag 0, the length and the message.
        let frame = [&[0][..], &length.to_be_bytes(), &message.encode_to_vec()].concat();
        let headers = [("content-type", "application/grpc"), ("te", "trailers")];
        Self::http2("POST", method, &headers, frame, true)
    }

    /// A JSON object for the websocket stream, to which the sender adds an id.
    pub fn line(object: String) -> Self {
        Self::Line(Bytes::from(object).slice(1..))
    }
}

/// Why a request has failed.
#[derive(Debug, thiserror::Error)]
pub enum WireError {
    /// The connection cannot be made, or ended.
    #[error("connection: {0}")]
    Lost(String),
    /// The server returned an error.
    #[error("answered {status}: {said}")]
    Refused {
        /// The HTTP or gRPC status.
        status: u16,
        /// The server's error message.
        said: String,
    },
}

impl From<WireError> for CliError {
    fn from(error: WireError) -> Self {
        Self::failed(format!("the load generator: {error}"))
    }
}

fn lost(why: impl ToString) -> WireError {
    WireError::Lost(why.to_string())
}

/// The connections to one server. All its requests must have the same transport.
pub struct Pool {
    to: SocketAddr,
    /// The channels without a request in flight.
    idle: RefCell<Vec<Channel>>,
    /// Held while a shared connection is made, so that the other clients wait for it.
    connecting: Mutex<()>,
    limit: Option<Semaphore>,
}

impl Pool {
    /// `limit` is the most requests in flight.
    pub fn new(to: SocketAddr, limit: Option<usize>) -> Self {
        let limit = limit.map(Semaphore::new);
        Self { to, idle: RefCell::default(), connecting: Mutex::default(), limit }
    }

    /// Sends a request and waits for the whole answer.
    pub async fn call(&self, request: &Request) -> Result<Bytes, WireError> {
        let _permit = match &self.limit {
            Some(limit) => limit.acquire().await.ok(),
            None => None,
        };
        let idle = self.idle.borrow_mut().pop();
        let mut channel = match idle {
            Some(channel) => channel,
            // The box keeps the state of a handshake out of every client's future.
            None => Box::pin(self.connect(request)).await?,
        };
        let answer = channel.call(request).await;
        match answer {
            // The server may have ended, and with it the other connections.
            Err(WireError::Lost(_)) => self.idle.borrow_mut().clear(),
            _ => self.idle.borrow_mut().push(channel),
        }
        answer
    }

    async fn connect(&self, request: &Request) -> Result<Channel, WireError> {
        if let Request::Http1(_) = request {
            return Channel::connect(self.to, request).await;
        }
        let _connecting = self.connecting.lock().await;
        if let Some(channel) = self.idle.borrow_mut().pop() {
            return Ok(channel);
        }
        let channel = Channel::connect(self.to, request).await?;
        self.idle.borrow_mut().extend((1..SHARE).filter_map(|_| channel.share()));
        Ok(channel)
    }
}

/// A handle to a connection, for one request at a time.
enum Channel {
    /// An exclusive connection and its read buffer.
    Http1(TcpStream, BytesMut),
    /// A shared connection.
    Http2(SendRequest<Bytes>),
    /// The queue of the task that owns a shared websocket.
    Stream(mpsc::UnboundedSender<StreamRequest>),
}

impl Channel {
    /// Connects with the transport of `request`. The task of a shared connection exits when the last
    /// handle is dropped. If it fails, the requests fail.
    async fn connect(to: SocketAddr, request: &Request) -> Result<Self, WireError> {
        let late = |_| lost(format!("{to} did not accept the connection"));
        let stream =
            timeout(CONNECT_LIMIT, TcpStream::connect(to)).await.map_err(late)?.map_err(lost)?;
        stream.set_nodelay(true).map_err(lost)?;
        match request {
            Request::Http1(_) => Ok(Self::Http1(stream, BytesMut::with_capacity(16 * 1024))),
            Request::Http2 { .. } => {
                let handshake = h2::client::Builder::new()
                    .initial_window_size(WINDOW)
                    .initial_connection_window_size(WINDOW)
                    .enable_push(false)
                    .handshake(stream);
                let (send, connection) =
                    timeout(CONNECT_LIMIT, handshake).await.map_err(late)?.map_err(lost)?;
                tokio::spawn(connection);
                Ok(Self::Http2(send))
            }
            Request::Line(_) => {
                let config = WebSocketConfig::default().read_buffer_size(READ);
                let url = format!("ws://{to}{STREAM}");
                let upgrade = client_async_with_config(url, stream, Some(config));
                let (socket, _) =
                    timeout(CONNECT_LIMIT, upgrade).await.map_err(late)?.map_err(lost)?;
                let (asks, asked) = mpsc::unbounded_channel();
                tokio::spawn(converse(socket, asked));
                Ok(Self::Stream(asks))
            }
        }
    }

    /// Another handle to the same connection; `None` for HTTP/1.1.
    fn share(&self) -> Option<Self> {
        match self {
            Self::Http1(..) => None,
            Self::Http2(send) => Some(Self::Http2(send.clone())),
            Self::Stream(asks) => Some(Self::Stream(asks.clone())),
        }
    }

    async fn call(&mut self, request: &Request) -> Result<Bytes, WireError> {
        match (self, request) {
            (Self::Http1(stream, input), Request::Http1(all)) => {
                call_http1(stream, input, all).await
            }
            (Self::Http2(send), Request::Http2 { head, body, grpc }) => {
                call_http2(send, head, body, *grpc).await
            }
            (Self::Stream(asks), Request::Line(said)) => {
                let (answer, wait) = oneshot::channel();
                asks.send(StreamRequest { said: said.clone(), answer })
                    .map_err(|_| lost("the stream ended"))?;
                wait.await.map_err(|_| lost("the stream ended"))?
            }
            _ => unreachable!("the requests of a pool have one transport"),
        }
    }
}

/// A queued request for the websocket, with the channel for its response.
struct StreamRequest {
    said: Bytes,
    answer: oneshot::Sender<Result<Bytes, WireError>>,
}

/// The fields that the client reads from a response line.
#[derive(Deserialize)]
struct Answered<'a> {
    id: u64,
    #[serde(borrow)]
    status: Option<&'a str>,
    error: Option<StreamError>,
}

impl Answered<'_> {
    fn failure(&self) -> Option<WireError> {
        if let Some(error) = &self.error {
            let (status, said) = (error.status, format!("{:?}", error.body.message));
            return Some(WireError::Refused { status, said });
        }
        let open = self.status.filter(|status| *status != "Committed")?;
        Some(WireError::Refused { status: 202, said: open.to_owned() })
    }
}

/// Runs a websocket: batches the queued requests into messages and dispatches the responses. When
/// it returns, all pending requests fail.
async fn converse(
    mut socket: WebSocketStream<TcpStream>,
    mut asked: mpsc::UnboundedReceiver<StreamRequest>,
) {
    let (mut next, mut open, mut asks) = (0_u64, HashMap::new(), Vec::new());
    loop {
        let sent = tokio::select! {
            count = asked.recv_many(&mut asks, MOST_ASKS) => {
                if count == 0 {
                    // All clients are gone, so an error does not matter.
                    let _ = socket.close(None).await;
                    return;
                }
                let mut text = String::with_capacity(asks.iter().map(|a| a.said.len() + 32).sum());
                for StreamRequest { said, answer } in asks.drain(..) {
                    next += 1;
                    open.insert(next, answer);
                    let said = std::str::from_utf8(&said).expect("JSON is UTF-8");
                    writeln!(text, r#"{{"id":{next},{said}"#).expect("a text takes all");
                }
                socket.send(Message::text(text)).await.is_ok()
            }
            message = socket.next() => match message {
                Some(Ok(Message::Text(text))) => hand_out(&text.into(), &mut open),
                Some(Ok(Message::Ping(_) | Message::Pong(_))) => true,
                _ => false,
            },
        };
        if !sent {
            return;
        }
    }
}

type PendingRequests = HashMap<u64, oneshot::Sender<Result<Bytes, WireError>>>;

/// Dispatches the responses in a message. Returns `false` if a line answers no pending request.
fn hand_out(message: &Bytes, open: &mut PendingRequests) -> bool {
    for line in message.split(|byte| *byte == b'\n') {
        let Ok(answered) = serde_json::from_slice::<Answered<'_>>(line) else { return false };
        let Some(answer) = open.remove(&answered.id) else { return false };
        let result = answered.failure().map_or_else(|| Ok(message.slice_ref(line)), Err);
        // The client may have timed out.
        let _ = answer.send(result);
    }
    true
}

async fn call_http2(
    send: &SendRequest<Bytes>,
    head: &http::Request<()>,
    body: &Bytes,
    grpc: bool,
) -> Result<Bytes, WireError> {
    let mut ready = send.clone().ready().await.map_err(lost)?;
    let (answer, mut stream) = ready.send_request(head.clone(), body.is_empty()).map_err(lost)?;
    if !body.is_empty() {
        stream.send_data(body.clone(), true).map_err(lost)?;
    }
    let (head, mut body) = answer.await.map_err(lost)?.into_parts();
    let mut bytes = Bytes::new();
    while let Some(chunk) = body.data().await {
        let chunk = chunk.map_err(lost)?;
        body.flow_control().release_capacity(chunk.len()).map_err(lost)?;
        bytes = joined(bytes, chunk);
    }
    if grpc {
        let trailers = body.trailers().await.map_err(lost)?;
        let (status, said) = grpc_status(trailers.as_ref().unwrap_or(&head.headers));
        if status != 0 {
            return Err(WireError::Refused { status, said });
        }
        // The body is one uncompressed message after a prefix of 5 bytes.
        return Ok(bytes.slice(bytes.len().min(5)..));
    }
    accepted(head.status.as_u16(), bytes)
}

/// The body of an HTTP answer, if its status is 200.
fn accepted(status: u16, body: Bytes) -> Result<Bytes, WireError> {
    if status != 200 {
        return Err(WireError::Refused { status, said: String::from_utf8_lossy(&body).into() });
    }
    Ok(body)
}

/// Concatenates two chunks. The usual body of a single chunk is not copied.
fn joined(first: Bytes, second: Bytes) -> Bytes {
    if first.is_empty() {
        return second;
    }
    let mut all = BytesMut::from(first);
    all.extend_from_slice(&second);
    all.freeze()
}

fn grpc_status(headers: &HeaderMap) -> (u16, String) {
    let text = |name| headers.get(name).and_then(|v| v.to_str().ok()).unwrap_or_default();
    // gRPC treats a missing status as 2, `UNKNOWN`.
    (text("grpc-status").parse().unwrap_or(2), text("grpc-message").to_owned())
}

async fn call_http1(
    stream: &mut TcpStream,
    input: &mut BytesMut,
    request: &[u8],
) -> Result<Bytes, WireError> {
    stream.write_all(request).await.map_err(lost)?;
    input.clear();
    let mut parsed = None;
    while stream.read_buf(input).await.map_err(lost)? > 0 {
        parsed = if parsed.is_some() { parsed } else { parse_head(input)? };
        if let Some((status, head, length)) = parsed
            && input.len() >= head + length
        {
            input.advance(head);
            return accepted(status, input.split_to(length).freeze());
        }
    }
    Err(lost("the server closed it"))
}

/// Status, length of the head and of the body; `None` if the head is not complete.
fn parse_head(input: &[u8]) -> Result<Option<(u16, usize, usize)>, WireError> {
    let mut headers = [httparse::EMPTY_HEADER; MAX_HEADERS];
    let mut answer = httparse::Response::new(&mut headers);
    let strange = |what: String| lost(format!("unexpected response: {what}"));
    let head = match answer.parse(input).map_err(|e| strange(e.to_string()))? {
        httparse::Status::Complete(head) => head,
        httparse::Status::Partial if input.len() > MAX_ANSWER => {
            return Err(strange("its header is incomplete".to_owned()));
        }
        httparse::Status::Partial => return Ok(None),
    };
    let status = answer.code.unwrap_or_default();
    let length = answer.headers.iter().find(|h| h.name.eq_ignore_ascii_case("content-length"));
    let length = length.and_then(|h| std::str::from_utf8(h.value).ok()?.parse().ok());
    match length {
        _ if status == 204 => Ok(Some((status, head, 0))),
        Some(length) if length <= MAX_ANSWER => Ok(Some((status, head, length))),
        Some(length) => Err(strange(format!("{length} bytes"))),
        None => Err(strange("its length is not given".to_owned())),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_answer_is_taken_apart_when_its_head_is_complete() {
        let answer = b"HTTP/1.1 503 No\r\nContent-Length: 3\r\n\r\nabc";
        assert_eq!(parse_head(&answer[..20]).expect("no error"), None);
        assert_eq!(parse_head(answer).expect("no error"), Some((503, answer.len() - 3, 3)));
        assert!(parse_head(b"HTTP/1.1 200 OK\r\n\r\n").is_err());
        assert!(parse_head(b"something else\r\n\r\n").is_err());
    }

    #[test]
    fn a_request_is_the_same_on_both_lines() {
        let request = |wire| Request::http(wire, "PUT", "/a?b=c", &[("x-y", "z")], b"body");
        let line =
            "PUT /a?b=c HTTP/1.1\r\nhost: 127.0.0.1\r\nx-y: z\r\ncontent-length: 4\r\n\r\nbody";
        assert!(matches!(request(Transport::Http1), Request::Http1(all) if all == line));
        let Request::Http2 { head, body, .. } = request(Transport::Http2) else { panic!("HTTP/2") };
        assert_eq!(head.uri(), "http://127.0.0.1/a?b=c");
        assert_eq!(body, "body");
    }

    #[test]
    fn a_line_of_a_stream_is_an_answer_or_a_failure() {
        let failure = |line: &str| -> Option<String> {
            let answered: Answered<'_> = serde_json::from_str(line).expect("JSON");
            answered.failure().map(|error| error.to_string())
        };
        assert_eq!(failure(r#"{"id":1,"status":"Committed","results":[{}]}"#), None);
        assert_eq!(failure(r#"{"id":1,"results":[{"value":"dg=="}]}"#), None);
        let pending = failure(r#"{"id":1,"status":"Pending"}"#);
        assert_eq!(pending.as_deref(), Some("answered 202: Pending"));
        let refused = failure(r#"{"id":1,"error":{"status":503,"message":"no"}}"#);
        assert_eq!(refused.as_deref(), Some("answered 503: \"no\""));
    }

    #[test]
    fn a_missing_status_is_no_success() {
        assert_eq!(grpc_status(&HeaderMap::new()).0, 2);
    }
}
