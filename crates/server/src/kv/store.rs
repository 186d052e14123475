//! The maps of a group of any kind, as the handlers of the key-value API use them.

use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use axum::extract::{FromRequestParts, RawPathParams};
use axum::http::StatusCode;
use axum::http::request::Parts;
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use quorate_ledger::ccf::maps::GENESIS;
use quorate_ledger::ids::{BlockId, TrxId};
use quorate_ledger::state::Value;
use quorate_node::groups::cft::{Service, unanswered, unexpected};
use quorate_node::node::Hosted;
use quorate_replica::cft::api::{Command, Reply, TxId, TxStatus};
use quorate_replica::kv::{Code, Consistency, Error, Op, OpResult, Wait};
use serde_json::json;

use super::target::hosted;
use super::terms::Terms;
use super::{COMMIT_WAIT_MS, Refusal, blocks};
use crate::Context;
use crate::http::access::Authorization;

/// The place in a ledger on which an answer is based.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Position {
    /// A transaction of a `cft` group.
    Entry(TxId),
    /// The last block that a read has seen.
    Block(BlockId),
    /// The trx of a write to a group with blocks.
    Trx(TrxId),
}

impl From<TxId> for Position {
    fn from(tx: TxId) -> Self {
        Self::Entry(tx)
    }
}

impl fmt::Display for Position {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Entry(tx) => tx.fmt(f),
            Self::Block(block) => block.fmt(f),
            Self::Trx(trx) => trx.fmt(f),
        }
    }
}

/// Whether a call only reads or is a transaction.
pub enum Mode {
    /// `None` selects the default of the group's kind.
    Read(Option<Consistency>),
    Write {
        idempotency: Option<Vec<u8>>,
        wait: Wait,
    },
}

/// One request to a store.
pub struct Call {
    pub ops: Vec<Op>,
    pub mode: Mode,
    /// The last position that the caller has seen.
    pub session: Option<Position>,
    /// How long the caller waits, in milliseconds, if it says so.
    pub timeout_ms: Option<u64>,
}

impl Call {
    /// How long the caller of a read waits, if it says so. The command of a write has its own limit.
    pub fn read_limit(&self) -> Option<Duration> {
        self.timeout_ms.filter(|_| matches!(self.mode, Mode::Read(_))).map(Duration::from_millis)
    }

    /// When the caller wants its answer.
    pub const fn wait(&self) -> Wait {
        match self.mode {
            Mode::Write { wait, .. } => wait,
            Mode::Read(_) => Wait::Response,
        }
    }
}

/// Whether the operations consist of gets alone.
pub fn only_gets(ops: &[Op]) -> bool {
    ops.iter().all(|op| matches!(op, Op::Get { .. }))
}

/// The value of a key, as far as this node can show it.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Content {
    Absent,
    Plain(Value),
    /// The value is encrypted to other members.
    Unreadable,
}

impl From<Option<Value>> for Content {
    fn from(value: Option<Value>) -> Self {
        value.map_or(Self::Absent, Self::Plain)
    }
}

impl Content {
    /// Sets a field of a JSON object to the value in base64 or to null, and `unreadable` if it is.
    pub fn show(&self, object: &mut serde_json::Value, field: &str) {
        object[field] = serde_json::Value::Null;
        match self {
            Self::Absent => {}
            Self::Plain(value) => object[field] = STANDARD.encode(value).into(),
            Self::Unreadable => object["unreadable"] = true.into(),
        }
    }
}

/// The result of one operation.
#[derive(Debug)]
pub enum Found {
    Done,
    Value(Content),
    /// Entries, and whether more follow.
    Range(Vec<(Vec<u8>, Content)>, bool),
}

impl From<OpResult> for Found {
    fn from(result: OpResult) -> Self {
        match result {
            OpResult::Done => Self::Done,
            OpResult::Value(value) => Self::Value(value.into()),
            OpResult::Range(entries, more) => {
                let plain = entries.into_iter().map(|(key, value)| (key, Content::Plain(value)));
                Self::Range(plain.collect(), more)
            }
        }
    }
}

/// The answer to a call that has not failed.
pub struct Answer {
    pub at: Position,
    /// 200, or 202 if the caller must still ask for the outcome.
    pub code: StatusCode,
    /// The status of a write's transaction.
    pub status: Option<TxStatus>,
    /// The block that has a write's trx.
    pub block: Option<BlockId>,
    pub results: Vec<Found>,
    /// Whether the transaction is that of an earlier call with the same idempotency key.
    pub replayed: bool,
}

impl Answer {
    /// The answer to a read.
    pub const fn read(at: Position, results: Vec<Found>) -> Self {
        Self { at, code: StatusCode::OK, status: None, block: None, results, replayed: false }
    }

    /// Converts the reply of a `cft` group.
    ///
    /// # Errors
    /// If an election has lost the transaction.
    pub fn of_reply(reply: Reply, wait: Wait) -> Result<Self, Refusal> {
        let (tx, status, results, replayed) = match reply {
            Reply::Written { tx, status, results, repeated } => {
                (tx, Some(status), results, repeated)
            }
            Reply::Read { tx, results } => (tx, None, results, false),
            other => return Err(unexpected(&other).into()),
        };
        let code = match (status, wait) {
            (Some(TxStatus::Invalid), _) => {
                let message = format!("the transaction {tx} was lost in an election");
                return Err(Refusal::lost(message).seen(tx));
            }
            (None | Some(TxStatus::Committed), _) | (_, Wait::Response) => StatusCode::OK,
            (Some(_), Wait::Committed { .. }) => StatusCode::ACCEPTED,
        };
        let results = results.into_iter().map(Found::from).collect();
        Ok(Self { at: tx.into(), code, status, block: None, results, replayed })
    }
}

/// The maps of one group, for one caller.
#[derive(Clone)]
pub struct Store {
    pub group: Hosted,
    pub pass: Authorization,
}

impl FromRequestParts<Context> for Store {
    type Rejection = Refusal;

    async fn from_request_parts(parts: &mut Parts, context: &Context) -> Result<Self, Refusal> {
        let path = RawPathParams::from_request_parts(parts, context).await;
        let path = path.map_err(|error| Refusal::input(error.to_string()))?;
        let gid = path.iter().find(|(name, _)| *name == "gid").map(|(_, id)| id);
        let pass = parts.extensions.get::<Authorization>().expect("the guard has run").clone();
        Ok(Self { group: hosted(context, gid)?, pass })
    }
}

impl Store {
    /// Whether the group is a `poa` or `bft` group. Such a group decides a write only in its block,
    /// so its writes wait for that by default.
    pub const fn has_blocks(&self) -> bool {
        self.group.service().is_none()
    }

    /// Reads a position of this kind of group.
    pub fn position(&self, text: &str) -> Option<Position> {
        if !self.has_blocks() {
            return text.parse().ok().map(Position::Entry);
        }
        let block = text.parse().ok().map(BlockId).map(Position::Block);
        block.or_else(|| TrxId::from_canonical(text).map(Position::Trx))
    }

    /// Waits until the final ledger of this node has what the session has seen, and for a linearizable
    /// read all that was final before.
    ///
    /// # Errors
    /// 503 if that takes too long or the session is lost; 403 as [`blocks::catch_up`].
    pub async fn catch_up(&self, terms: &Terms) -> Result<(), Refusal> {
        let Terms { consistency, session, timeout_ms, .. } = *terms;
        let service = match &self.group {
            Hosted::Group(group) => {
                let deadline = blocks::deadline(timeout_ms);
                return blocks::catch_up(group, &self.pass, consistency, session, deadline).await;
            }
            Hosted::Service(service) => service,
        };
        let mut latest = None;
        if consistency == Some(Consistency::Linearizable) {
            let ops = vec![Op::Get { map: Arc::from(GENESIS), key: Vec::new() }];
            let call = Call { ops, mode: Mode::Read(consistency), session, timeout_ms };
            latest = Some(self.call(call).await?.at);
        }
        for position in [session, latest] {
            if let Some(Position::Entry(tx)) = position {
                await_commit(service, tx, timeout_ms.unwrap_or(COMMIT_WAIT_MS)).await?;
            }
        }
        Ok(())
    }

    /// A call as a command for a `cft` group.
    pub fn command(&self, call: Call) -> Command {
        let Call { ops, mode, session, .. } = call;
        let session = if let Some(Position::Entry(tx)) = session { Some(tx) } else { None };
        match mode {
            Mode::Read(level) => {
                Command::Read { ops, consistency: level.unwrap_or_default(), session }
            }
            Mode::Write { idempotency, wait } => {
                Command::Write { ops, idempotency, wait, session, caller: self.pass.caller() }
            }
        }
    }

    /// Carries out a call.
    ///
    /// # Errors
    /// If the group refuses it, a condition fails, or the transaction is lost.
    pub async fn call(&self, call: Call) -> Result<Answer, Refusal> {
        let service = match &self.group {
            // The box keeps this large future out of each request to a `cft` group.
            Hosted::Group(group) => {
                let permit = &mut blocks::ResultPermit::default();
                return Box::pin(blocks::call(group, &self.pass, call, permit)).await;
            }
            Hosted::Service(service) => service,
        };
        let compared = match call.ops.as_slice() {
            [Op::CompareAndSet { map, key, .. }] => Some((Arc::clone(map), key.clone())),
            _ => None,
        };
        let (wait, limit) = (call.wait(), call.read_limit());
        let reply = service.command(self.command(call));
        let reply = match limit {
            Some(limit) => {
                tokio::time::timeout(limit, reply).await.map_err(|_| unanswered(limit))?
            }
            None => reply.await,
        };
        match (reply, compared) {
            (Err(error), Some((map, key))) if error.code == Code::PreconditionFailed => {
                let found = service.read(move |ledger| ledger.local_value(&map, &key)).await;
                let current = found.ok().flatten().map(|value| STANDARD.encode(value));
                Err(Refusal::from(error).details(json!({ "current": current })))
            }
            (reply, _) => Answer::of_reply(reply?, wait),
        }
    }
}

/// Waits until this node knows that a transaction which the caller has seen is committed.
///
/// # Errors
/// 503 if that takes too long, or an election has undone the transaction.
pub async fn await_commit(service: &Service, tx: TxId, timeout_ms: u64) -> Result<(), Refusal> {
    let (code, why) = match service.write(Command::Await { tx, timeout_ms }).await?.status {
        TxStatus::Committed => return Ok(()),
        TxStatus::Invalid => (Code::SessionConsistencyLost, "was rolled back"),
        TxStatus::Pending | TxStatus::Unknown => {
            (Code::NodeCannotHandleRequest, "is not committed on this node yet")
        }
    };
    Err(Error::new(code, format!("transaction {tx} {why}")).into())
}
