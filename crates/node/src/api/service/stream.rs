//! `GET /app/stream`: a websocket that can have many requests in progress.
//!
//! Each message has any number of requests, one per line of JSON. So have the messages with the
//! answers, in the order in which requests are completed. With plain HTTP, parsing a request,
//! waking a task for it and sending its answer costs several times as much as the request itself.
//! Here the node reads all requests that arrive together at once, and answers all that are decided
//! together at once.
//!
//! The requests of a stream are independent, and the node may carry them out in any order.

use std::collections::HashMap;
use std::sync::Arc;
use std::time::Duration;

use axum::Extension;
use axum::extract::State;
use axum::extract::ws::rejection::WebSocketUpgradeRejection;
use axum::extract::ws::{Message, WebSocket, WebSocketUpgrade, close_code};
use axum::http::request::Parts;
use quorate_replica::cft::api::{Caller, Code, Command, Consistency, Error, Op, Reply, TxId, Wait};
use serde::{Deserialize, Serialize, Serializer};
use serde_json::json;
use tokio::sync::mpsc;
use tokio::time::{Instant, MissedTickBehavior, interval, timeout};

use super::kv::{outcome, redirection};
use super::ops::{Encoding, Operation, Shown, Text, json_of, operations};
use super::{
    COMMIT_WAIT_MS, MAX_WAIT_MS, Refusal, Served, ServiceTarget, good_idempotency_key, status_name,
};
use crate::api::access::Authorization;
use crate::api::limits::MAX_UNDER_WAY;
use crate::api::watch::{KeepAlive, close, dismiss, stopped};
use crate::api::{Context, MAX_BODY};
use crate::groups::cft::{CommandResult, ReplyChannel, Service, patience, unanswered, unexpected};

/// How many bytes are read at once. The buffer for them is cleared each time.
const READ: usize = 16 * 1024;
/// The node closes a stream whose client does not accept an answer within this time.
const SLOWEST: Duration = Duration::from_secs(30);
/// How often the node looks for requests without an answer in time.
const LOOK: Duration = Duration::from_secs(1);

/// `GET /app/stream`
pub async fn open(
    State(context): State<Context>,
    Extension(pass): Extension<Authorization>,
    target: ServiceTarget,
    parts: Parts,
    upgrade: Result<WebSocketUpgrade, WebSocketUpgradeRejection>,
) -> Served {
    let upgrade = upgrade.map_err(|error| {
        let refusal = Refusal::input(error.body_text()).status(error.status());
        refusal.hint("open it as a websocket; POST /app/batch is for a single request")
    })?;
    if let Some(elsewhere) = redirection(&context, &target.service, &parts) {
        return Ok(elsewhere);
    }
    let upgrade = upgrade.max_message_size(MAX_BODY).max_frame_size(MAX_BODY);
    let upgrade = upgrade.read_buffer_size(READ);
    let service = target.service;
    Ok(upgrade.on_upgrade(move |socket| serve(context, pass, service, socket)))
}

/// Serves a stream until it, its token or the node ends.
async fn serve(
    context: Context,
    pass: Authorization,
    service: Arc<Service>,
    mut socket: WebSocket,
) {
    let mut stop = context.node.inner().stop.subscribe();
    let (line, mut outcomes) = mpsc::unbounded_channel();
    let mut desk = Dispatcher {
        service,
        caller: pass.caller(),
        line,
        under_way: HashMap::new(),
        next: 0,
        unsaid: Vec::new(),
    };
    let mut pulse = KeepAlive::new(context.connections.limits());
    let mut look = interval(LOOK);
    look.set_missed_tick_behavior(MissedTickBehavior::Delay);
    loop {
        tokio::select! {
            Some(batch) = outcomes.recv() => {
                desk.answer(batch);
                while let Ok(batch) = outcomes.try_recv() {
                    desk.answer(batch);
                }
            }
            message = socket.recv(), if desk.under_way.len() < MAX_UNDER_WAY => match message {
                Some(Ok(message @ (Message::Text(_) | Message::Binary(_)))) => {
                    if !pass.still_holds(&context) {
                        return dismiss(socket).await;
                    }
                    pulse.heard();
                    desk.take(&message.into_data());
                }
                Some(Ok(Message::Ping(_) | Message::Pong(_))) => pulse.heard(),
                Some(Ok(Message::Close(_))) | None => return,
                // If the connection is broken, this message is lost.
                Some(Err(_)) => {
                    return close(socket, close_code::SIZE, "a message has at most 1 MiB").await;
                }
            },
            _ = look.tick() => {
                if !pass.still_holds(&context) {
                    return dismiss(socket).await;
                }
                desk.give_up(Instant::now());
            }
            () = pulse.due() => {
                // With so many requests in progress the node reads nothing, so this time does not
                // count as the client's silence.
                if desk.under_way.len() >= MAX_UNDER_WAY {
                    pulse.heard();
                }
                if !pulse.beat(&mut socket).await {
                    return;
                }
            }
            () = stopped(&mut stop) => {
                return close(socket, close_code::AWAY, "the node is stopping").await;
            }
        }
        if desk.unsaid.is_empty() {
            continue;
        }
        let said = String::from_utf8(std::mem::take(&mut desk.unsaid)).expect("JSON is UTF-8");
        if !matches!(timeout(SLOWEST, socket.send(Message::Text(said.into()))).await, Ok(Ok(()))) {
            return;
        }
    }
}

/// When the caller of a write gets its answer.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default, Deserialize)]
#[serde(rename_all = "lowercase")]
enum WaitMode {
    #[default]
    Response,
    Committed,
}

/// How recent the state must be that a read sees.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default, Deserialize)]
#[serde(rename_all = "lowercase")]
enum ReadConsistency {
    #[default]
    Linearizable,
    Committed,
    Local,
}

/// A line of a message: one transaction, or only reads.
#[derive(Deserialize)]
struct Request<'a> {
    /// The caller's number for the request, which the answer repeats.
    id: u64,
    #[serde(borrow)]
    ops: Vec<Operation<'a>>,
    #[serde(default)]
    encoding: Encoding,
    #[serde(default)]
    wait: WaitMode,
    timeout_ms: Option<u64>,
    #[serde(borrow, default)]
    idempotency_key: Option<Text<'a>>,
    #[serde(borrow, default)]
    session: Option<Text<'a>>,
    #[serde(default)]
    consistency: ReadConsistency,
}

impl Request<'_> {
    /// The command that the request stands for.
    fn command(self, caller: Caller) -> Result<Command, Refusal> {
        let ops = operations(self.ops, self.encoding)?;
        let session = self.session.map(|text| text.0.parse()).transpose();
        let session = session.map_err(|_| Refusal::input("session must be a transaction id"))?;
        if ops.iter().all(|op| matches!(op, Op::Get { .. })) {
            let consistency = match self.consistency {
                ReadConsistency::Linearizable => Consistency::Linearizable,
                ReadConsistency::Committed => Consistency::Committed,
                ReadConsistency::Local => Consistency::Local,
            };
            return Ok(Command::Read { ops, consistency, session });
        }
        let timeout_ms = self.timeout_ms.unwrap_or(COMMIT_WAIT_MS);
        if timeout_ms > MAX_WAIT_MS {
            let message = format!("timeout_ms must be a number up to {MAX_WAIT_MS}");
            return Err(Refusal::parameter(message));
        }
        let wait = match self.wait {
            WaitMode::Response => Wait::Response,
            WaitMode::Committed => Wait::Committed { timeout_ms },
        };
        let key = self.idempotency_key.map(|text| good_idempotency_key(text.0.as_bytes()));
        Ok(Command::Write { ops, idempotency: key.transpose()?, wait, session, caller })
    }
}

/// The id in a line that is no valid request.
#[derive(Deserialize)]
struct Id {
    id: Option<u64>,
}

/// The answer to a request.
#[derive(Serialize)]
struct StreamAnswer {
    id: u64,
    #[serde(serialize_with = "as_text")]
    transaction_id: TxId,
    #[serde(skip_serializing_if = "Option::is_none")]
    status: Option<&'static str>,
    results: Vec<Shown>,
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    replayed: bool,
}

fn as_text<S: Serializer>(tx: &TxId, serializer: S) -> Result<S::Ok, S::Error> {
    serializer.collect_str(tx)
}

/// A request without an answer yet.
struct PendingRequest {
    id: u64,
    encoding: Encoding,
    wait: Wait,
    limit: Duration,
    until: Instant,
}

/// Takes the requests of a stream and collects the answers.
struct Dispatcher {
    service: Arc<Service>,
    caller: Caller,
    line: ReplyChannel,
    /// Requests in progress, by the number under which the service knows them.
    under_way: HashMap<u64, PendingRequest>,
    next: u64,
    /// Answers that have not been sent, one per line.
    unsaid: Vec<u8>,
}

impl Dispatcher {
    /// Reads the requests in a message, and gives them to the service.
    fn take(&mut self, message: &[u8]) {
        let now = Instant::now();
        let mut commands = Vec::new();
        for line in message.split(|byte| *byte == b'\n') {
            if line.iter().all(u8::is_ascii_whitespace) {
                continue;
            }
            if let Some(command) = self.read(line, now) {
                commands.push((self.next, command));
            }
        }
        let numbers: Vec<u64> = commands.iter().map(|(number, _)| *number).collect();
        if let Err((taken, error)) = self.service.submit(commands, &self.line) {
            let error = Refusal::from(error);
            for number in &numbers[taken..] {
                let id = self.under_way.remove(number).map(|request| request.id);
                self.refuse(id, &error);
            }
        }
    }

    /// Reads a request, which is then in progress as number `next`. If it is invalid, it is
    /// answered at once.
    fn read(&mut self, line: &[u8], now: Instant) -> Option<Command> {
        let request: Result<Request<'_>, Refusal> = json_of(line);
        let id = match &request {
            Ok(request) => Some(request.id),
            Err(_) => json_of(line).map_or(None, |Id { id }| id),
        };
        let full = self.under_way.len() >= MAX_UNDER_WAY;
        let read = request.and_then(|request| {
            if full {
                let what = format!("more than {MAX_UNDER_WAY} requests are under way here");
                return Err(Error::new(Code::TooManyPendingTransactions, what).into());
            }
            Ok((request.id, request.encoding, request.command(self.caller.clone())?))
        });
        let (id, encoding, command) = match read {
            Ok(read) => read,
            Err(refusal) => {
                self.refuse(id, &refusal);
                return None;
            }
        };
        let wait = match &command {
            Command::Write { wait, .. } => *wait,
            _ => Wait::Response,
        };
        let limit = patience(&command);
        let until = now + limit;
        self.next += 1;
        self.under_way.insert(self.next, PendingRequest { id, encoding, wait, limit, until });
        Some(command)
    }

    /// Collects the answers to completed requests.
    fn answer(&mut self, outcomes: Vec<(u64, CommandResult)>) {
        for (number, outcome) in outcomes {
            // A request may be completed after it has already got an error for lack of an answer in
            // time.
            let Some(request) = self.under_way.remove(&number) else { continue };
            let id = request.id;
            match answer_to(request, outcome) {
                Ok(answer) => self.say(&answer),
                Err(refusal) => self.refuse(Some(id), &refusal),
            }
        }
    }

    /// Answers requests that had no answer in time.
    fn give_up(&mut self, now: Instant) {
        let late = self.under_way.extract_if(|_, request| request.until <= now);
        let late: Vec<PendingRequest> = late.map(|(_, request)| request).collect();
        for PendingRequest { id, limit, .. } in late {
            self.refuse(Some(id), &unanswered(limit).into());
        }
    }

    fn refuse(&mut self, id: Option<u64>, refusal: &Refusal) {
        let mut error = refusal.to_json();
        error["status"] = json!(refusal.http_status().as_u16());
        let mut answer = json!({ "id": id, "error": error });
        if let Some(tx) = refusal.tx() {
            answer["transaction_id"] = json!(tx.to_string());
        }
        self.say(&answer);
    }

    fn say(&mut self, answer: &impl Serialize) {
        if !self.unsaid.is_empty() {
            self.unsaid.push(b'\n');
        }
        serde_json::to_writer(&mut self.unsaid, answer).expect("a vector takes all");
    }
}

fn answer_to(request: PendingRequest, result: CommandResult) -> Result<StreamAnswer, Refusal> {
    let PendingRequest { id, encoding, wait, .. } = request;
    let (transaction_id, status, results, replayed) = match result? {
        Reply::Written { tx, status, results, repeated } => {
            outcome(tx, status, wait)?;
            (tx, Some(status_name(status)), results, repeated)
        }
        Reply::Read { tx, results } => (tx, None, results, false),
        other => return Err(unexpected(&other).into()),
    };
    let results = results.iter().map(|result| Shown::of(result, encoding));
    let results = results.collect::<Result<_, _>>()?;
    Ok(StreamAnswer { id, transaction_id, status, results, replayed })
}
