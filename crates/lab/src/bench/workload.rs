//! What the clients of a load ask for, and what they make of answers and errors.

pub mod maps;
pub mod posts;

use std::time::Duration;

use bytes::Bytes;
use quorate_cli::error::Result;
use serde::Deserialize;
use uuid::Uuid;

use super::failed;
use super::wire::{Request, WireError};

/// The usual pause before a client repeats what a busy node has refused.
pub const BACK_OFF: Duration = Duration::from_millis(100);

/// The requests of a load, numbered from 0 across all clients.
pub struct Workload<'a> {
    /// The posts, writes or reads in each request.
    pub operations: usize,
    /// The number of requests after which the workload ends.
    pub requests: u64,
    pub request: Box<dyn Fn(u64) -> Result<Request> + 'a>,
    /// Judges an answer that its transport calls a success. An error ends the load.
    pub judge: Box<Judge<'a>>,
    pub on_error: Box<dyn Fn(&WireError) -> Reaction + 'a>,
}

type Judge<'a> = dyn Fn(u64, &Bytes) -> Result<Verdict> + 'a;

/// What an answer says. By default it acknowledges all operations of its request.
#[derive(Default)]
pub struct Verdict {
    /// The ids of the acknowledged trxs, for a preset that looks for them in blocks.
    pub trxs: Vec<Uuid>,
    /// The number of operations that the server has not taken.
    pub refused: usize,
}

/// What a client does when its request fails.
#[derive(Clone, Copy)]
pub enum Reaction {
    /// It ends the load with the error, because failures would distort the figures.
    Fail,
    /// It goes on with the next request.
    GiveUp,
    /// It sends the request again after this pause.
    Repeat(Duration),
}

impl<'a> Workload<'a> {
    /// An endless workload that accepts every answer and no error.
    pub fn new(operations: usize, request: impl Fn(u64) -> Request + 'a) -> Self {
        Self::fallible(operations, move |number| Ok(request(number)))
    }

    /// As [`Self::new`], for requests that may run out.
    fn fallible(operations: usize, request: impl Fn(u64) -> Result<Request> + 'a) -> Self {
        Self {
            operations,
            requests: u64::MAX,
            request: Box::new(request),
            judge: Box::new(|_, _| Ok(Verdict::default())),
            on_error: Box::new(|_| Reaction::Fail),
        }
    }

    /// Ends after so many requests.
    pub fn times(self, requests: u64) -> Self {
        Self { requests, ..self }
    }

    /// Shows each answer to `check`, with the number of its request.
    pub fn checked(self, check: impl Fn(u64, &Bytes) -> Result<()> + 'a) -> Self {
        let judge = move |number, answer: &_| check(number, answer).map(|()| Verdict::default());
        Self { judge: Box::new(judge), ..self }
    }

    /// Reads the ids of trxs from the answers. Each trx has `in_a_trx` operations.
    pub fn with_ids(self, in_a_trx: usize) -> Self {
        let operations = self.operations;
        let judge = move |_, answer: &Bytes| {
            let Accepted { trx_id, trx_ids: mut trxs, writes } =
                serde_json::from_slice(answer).map_err(failed)?;
            trxs.extend(writes.iter().filter_map(|write| write.trx_id).chain(trx_id));
            Ok(Verdict { refused: operations - trxs.len() * in_a_trx, trxs })
        };
        Self { judge: Box::new(judge), ..self }
    }

    pub fn on_error(self, reaction: impl Fn(&WireError) -> Reaction + 'a) -> Self {
        Self { on_error: Box::new(reaction), ..self }
    }

    /// Reacts so when a node is too busy for a request, and fails at all other errors.
    pub fn when_busy(self, reaction: Reaction) -> Self {
        self.on_error(move |error| match error {
            WireError::Refused { status: 429 | 503, .. } => reaction,
            _ => Reaction::Fail,
        })
    }
}

/// The ids in the answer to a request with posts or writes.
#[derive(Default, Deserialize)]
#[serde(default)]
struct Accepted {
    #[serde(alias = "transaction_id")]
    trx_id: Option<Uuid>,
    trx_ids: Vec<Uuid>,
    /// A write that the node has refused has no id.
    writes: Vec<Self>,
}
