//! Checks the requests and responses of clients against the committed log. The log gives the order,
//! so these checks take linear time. As an independent check,
//! [`crate::properties::linearizability`] also searches short histories.
//!
//! Every write also puts its own row into [`MARKS`], so that the checker can count how often it was
//! executed.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use quorate_consensus::raft::Seqno;
use quorate_ledger::service::stamp::Caller;
use quorate_ledger::state::Value;
use quorate_replica::cft::api::{Command, Reply, TxId, TxStatus};
use quorate_replica::kv::{Code, Consistency, Error, Op, OpResult, Wait};

use super::Checker;
use crate::properties::Violation;
use crate::properties::linearizability::{Call, RegisterCall, check_map};

/// The map from the number of an operation to the number of the attempt that was executed.
pub const MARKS: &str = "public:marks";
/// Maximum number of operations on a key for the linearizability search, which can take exponential
/// time.
const SEARCHED: usize = 24;

/// A client's request.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Request {
    /// A write transaction.
    Write {
        /// Its operations, without the mark.
        ops: Vec<Op>,
        /// Whether it has an idempotency key, so that the client may retry it.
        again: bool,
        /// The stage at which the node answers.
        wait: Wait,
    },
    /// A read-only request.
    Read {
        /// What to read.
        ops: Vec<Op>,
        /// The consistency level.
        consistency: Consistency,
    },
}

/// The outcome of an operation, as its client knows it.
#[derive(Clone, PartialEq, Eq, Debug)]
enum OperationResult {
    /// The client has no final answer.
    Open,
    /// The node has answered with this transaction and these results.
    Done(TxId, Vec<OpResult>),
    /// A compare-and-set failed, so nothing was written.
    Compared,
}

#[derive(Debug)]
struct Operation {
    wish: Request,
    invoked: u64,
    /// When the client got the final answer: the latest time at which the operation can have taken
    /// effect.
    returned: Option<u64>,
    /// Number of writes known to be committed when it began.
    floor: usize,
    session: Option<TxId>,
    attempts: u64,
    /// The attempts whose outcome the client does not know.
    unknown: BTreeSet<u64>,
    fate: OperationResult,
    /// The transaction ids that answers have named.
    told: BTreeSet<TxId>,
}

/// What a client does next.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum ClientAction {
    /// The operation has ended. The value is the last transaction that it saw.
    Over(Option<TxId>),
    /// The attempt had no effect, so the client may retry.
    Again,
    /// The outcome is unknown. The client may retry a read, or a write with an idempotency key.
    Unknown,
    /// The client's session is no longer valid.
    Lost,
}

/// The operations of all clients, with their answers.
#[derive(Debug, Default)]
pub struct History {
    operations: Vec<Operation>,
    /// Number of writes known to be committed.
    floor: usize,
    /// The operations whose answers can be checked only when more is committed.
    unsettled: Vec<usize>,
    /// The final statuses that clients have seen: `true` for committed, `false` for invalid.
    final_status: BTreeMap<TxId, bool>,
    /// Linearizable reads answered.
    reads: u64,
    /// Writes known to be committed.
    writes: u64,
    /// Number of operations that began before the last recovery. Their clients have stopped
    /// waiting.
    former: usize,
    /// The time of the last recovery, and the value of every key at that time.
    recovered: (u64, BTreeMap<MapKey, Value>),
}

fn wrong(property: &'static str, text: String) -> Result<(), Violation> {
    Err(Violation::new(property, text))
}

/// A map name and a key.
type MapKey = (String, Vec<u8>);
/// An operation on one key.
type KeyCall = Call<RegisterCall<Value>>;

/// Key of an operation's mark.
fn mark(operation: usize) -> Vec<u8> {
    (operation as u64).to_be_bytes().to_vec()
}

/// The property that a violation of real-time order breaks.
const REAL_TIME: &str = "linearizable";

impl History {
    /// Linearizable reads answered, and writes known to be committed.
    #[must_use]
    pub const fn answered(&self) -> (u64, u64) {
        (self.reads, self.writes)
    }

    /// Records a recovery. The checker's committed log survives, and every other transaction that a
    /// client has heard of becomes invalid.
    pub fn begin_again(&mut self, now: u64, checker: &Checker) {
        self.former = self.operations.len();
        self.unsettled.clear();
        let told = self.operations.iter().flat_map(|operation| operation.told.iter().copied());
        for tx in told.chain(self.final_status.keys().copied()).collect::<Vec<_>>() {
            let is_left = checker.committed_at(tx.seqno).is_some_and(|made| made.view == tx.view);
            self.final_status.insert(tx, is_left);
        }
        self.floor = checker.kv().writes_up_to(checker.committed().len() as Seqno);
        let state = checker.kv().state();
        let of = |map: &str| -> Vec<(MapKey, Value)> {
            let values = state.iter(map);
            values.map(|(key, value)| ((map.to_owned(), key.to_vec()), value.clone())).collect()
        };
        self.recovered = (now, state.maps().flat_map(of).collect());
    }

    /// Records the start of an operation, and returns its number.
    pub fn begin(&mut self, wish: Request, session: Option<TxId>, now: u64) -> usize {
        self.operations.push(Operation {
            wish,
            invoked: now,
            returned: None,
            floor: self.floor,
            session,
            attempts: 0,
            unknown: BTreeSet::new(),
            fate: OperationResult::Open,
            told: BTreeSet::new(),
        });
        self.operations.len() - 1
    }

    /// The next attempt at an operation: its command, and the number of the attempt.
    pub fn attempt(&mut self, number: usize) -> (Command, u64) {
        let operation = &mut self.operations[number];
        operation.attempts += 1;
        // A comparison that failed before may succeed now.
        if operation.fate == OperationResult::Compared {
            operation.fate = OperationResult::Open;
            operation.returned = None;
        }
        let attempt = operation.attempts;
        operation.unknown.insert(attempt);
        let command = match &operation.wish {
            Request::Write { ops, again, wait } => {
                let mut ops = ops.clone();
                // A retry with an idempotency key must repeat the same request.
                let value = if *again { 0 } else { attempt };
                let value: Value = Arc::from(value.to_be_bytes().as_slice());
                ops.push(Op::Put { map: MARKS.into(), key: mark(number), value });
                Command::Write {
                    caller: Caller::Local,
                    ops,
                    idempotency: again.then(|| format!("op-{number}").into_bytes()),
                    wait: *wait,
                    session: operation.session,
                    shares: false,
                }
            }
            Request::Read { ops, consistency } => Command::Read {
                ops: ops.clone(),
                consistency: *consistency,
                session: operation.session,
            },
        };
        (command, attempt)
    }

    /// Whether the client may retry an operation whose outcome is unknown.
    #[must_use]
    pub fn may_try_again(&self, number: usize) -> bool {
        match &self.operations[number].wish {
            Request::Write { again, .. } => *again,
            Request::Read { .. } => true,
        }
    }

    /// Checks and records the answer to an attempt.
    ///
    /// # Errors
    /// If the answer contradicts the log or an earlier answer.
    pub fn answer(
        &mut self,
        (number, attempt): (usize, u64),
        result: &Result<Reply, Error>,
        now: u64,
        checker: &Checker,
    ) -> Result<ClientAction, Violation> {
        match result {
            Ok(Reply::Written { tx, status, results, repeated }) => {
                self.written((number, *tx, *status, *repeated), results, now, checker)
            }
            Ok(Reply::Read { tx, results }) => self.read(number, *tx, results, now, checker),
            Ok(other) => {
                let text = format!("operation {number} was answered {other:?}");
                Err(Violation::new("truthful_answers", text))
            }
            Err(error) => Ok(self.refused(number, attempt, error, now)),
        }
    }

    fn refused(&mut self, number: usize, attempt: u64, error: &Error, now: u64) -> ClientAction {
        let operation = &mut self.operations[number];
        let unknown = matches!(
            error.code,
            Code::TransactionReplicationFailed
                | Code::TransactionCommitAttemptsExceedLimit
                | Code::InternalError
        );
        if unknown {
            return ClientAction::Unknown;
        }
        operation.unknown.remove(&attempt);
        match error.code {
            Code::SessionConsistencyLost => ClientAction::Lost,
            Code::PreconditionFailed if operation.unknown.is_empty() => {
                operation.fate = OperationResult::Compared;
                operation.returned = Some(now);
                ClientAction::Over(None)
            }
            Code::PreconditionFailed
            | Code::InvalidInput
            | Code::IdempotencyKeyReused
            | Code::RequestBodyTooLarge => ClientAction::Over(None),
            _ => ClientAction::Again,
        }
    }

    fn written(
        &mut self,
        (number, tx, status, repeated): (usize, TxId, TxStatus, bool),
        results: &[OpResult],
        now: u64,
        checker: &Checker,
    ) -> Result<ClientAction, Violation> {
        self.says(tx, status, checker)?;
        let operation = &mut self.operations[number];
        operation.told.insert(tx);
        if status == TxStatus::Invalid {
            return Ok(ClientAction::Lost);
        }
        if let OperationResult::Done(before, _) = &operation.fate
            && *before != tx
            && checker.committed_at(before.seqno).is_some_and(|made| made.view == before.view)
        {
            if status != TxStatus::Committed {
                // The answer comes from a deposed leader that has not noticed the election yet.
                return Ok(ClientAction::Over(Some(*before)));
            }
            let text = format!("operation {number} is transaction {before} and {tx}");
            return Err(Violation::new("exactly_once", text));
        }
        operation.fate =
            OperationResult::Done(tx, if repeated { Vec::new() } else { results.to_vec() });
        self.unsettled.push(number);
        if status == TxStatus::Committed {
            self.operations[number].returned = Some(now);
            self.writes += 1;
            let floor = self.operations[number].floor;
            self.is_after(number, tx.seqno, floor, checker)?;
            self.floor = self.floor.max(checker.kv().writes_up_to(tx.seqno));
        }
        self.settle(checker)?;
        Ok(ClientAction::Over(Some(tx)))
    }

    fn is_after(
        &self,
        number: usize,
        seqno: Seqno,
        floor: usize,
        checker: &Checker,
    ) -> Result<(), Violation> {
        let place = checker.kv().writes_up_to(seqno);
        if place >= floor {
            return Ok(());
        }
        let operation = &self.operations[number];
        wrong(
            REAL_TIME,
            format!(
                "operation {number} (from {} us on) took place after {place} writes, when {floor} \
                 were done before it began: {:?}",
                operation.invoked, operation.wish
            ),
        )
    }

    fn read(
        &mut self,
        number: usize,
        tx: TxId,
        results: &[OpResult],
        now: u64,
        checker: &Checker,
    ) -> Result<ClientAction, Violation> {
        let operation = &mut self.operations[number];
        let consistency = match operation.wish {
            Request::Read { consistency, .. } => consistency,
            Request::Write { .. } => {
                let text = format!("operation {number} is a write, and was answered as a read");
                return Err(Violation::new("truthful_answers", text));
            }
        };
        operation.unknown.clear();
        operation.fate = OperationResult::Done(tx, results.to_vec());
        operation.returned = Some(now);
        let is_committed = checker.is_committed(tx) || tx.seqno == 0;
        if consistency != Consistency::Local && !is_committed {
            let text = format!("operation {number} reads transaction {tx}, not committed");
            return Err(Violation::new("truthful_answers", text));
        }
        self.unsettled.push(number);
        if consistency == Consistency::Linearizable {
            self.reads += 1;
            let floor = self.operations[number].floor;
            self.is_after(number, tx.seqno, floor, checker)?;
            self.floor = self.floor.max(checker.kv().writes_up_to(tx.seqno));
        }
        self.settle(checker)?;
        Ok(ClientAction::Over(Some(tx)))
    }

    /// Checks and records a transaction status that a client has received.
    ///
    /// # Errors
    /// If it contradicts the log or an earlier final status.
    pub fn says(&mut self, tx: TxId, status: TxStatus, checker: &Checker) -> Result<(), Violation> {
        let known = checker.committed_at(tx.seqno);
        let committed = match status {
            TxStatus::Committed => true,
            TxStatus::Invalid => false,
            TxStatus::Pending | TxStatus::Unknown => return Ok(()),
        };
        if committed && !checker.is_committed(tx) {
            let known = known.map(|made| made.view);
            return wrong("status", format!("{tx} is committed, they say; there is {known:?}"));
        }
        if !committed && known.is_some_and(|made| made.view == tx.view) {
            return wrong("status", format!("{tx} is invalid, they say; it is committed"));
        }
        let before = *self.final_status.entry(tx).or_insert(committed);
        if before != committed {
            return wrong("status", format!("{tx} was committed or invalid, and is the other now"));
        }
        Ok(())
    }

    /// Checks the answers whose seqnos the committed log has now reached.
    ///
    /// # Errors
    /// If an answer contradicts the log.
    pub fn settle(&mut self, checker: &Checker) -> Result<(), Violation> {
        let committed = checker.committed().len() as Seqno;
        for number in std::mem::take(&mut self.unsettled) {
            let OperationResult::Done(tx, _) = &self.operations[number].fate else { continue };
            if tx.seqno > committed {
                self.unsettled.push(number);
            } else {
                self.judge(number, checker)?;
            }
        }
        Ok(())
    }

    /// Checks the answer to an operation whose seqno the committed log has reached.
    fn judge(&self, number: usize, checker: &Checker) -> Result<(), Violation> {
        let operation = &self.operations[number];
        let OperationResult::Done(tx, results) = &operation.fate else { return Ok(()) };
        let made = checker.committed_at(tx.seqno);
        if tx.seqno > 0 && made.is_none_or(|made| made.view != tx.view) {
            // The transaction was rolled back, so no node may have reported it as committed.
            return match self.final_status.get(tx) {
                Some(true) => {
                    wrong("no_acknowledged_loss", format!("{tx} was committed, and is not there"))
                }
                _ => Ok(()),
            };
        }
        self.keeps_its_session(number, *tx, checker)?;
        match &operation.wish {
            Request::Write { ops, .. } => {
                let own = made.and_then(|made| made.writes.get(MARKS, &mark(number)));
                if own.is_none() {
                    let text = format!("operation {number} is not in transaction {tx}, as it says");
                    return wrong("truthful_answers", text);
                }
                if results.is_empty() {
                    return Ok(());
                }
                self.gave(number, ops, results, (tx.seqno - 1, true), checker)
            }
            Request::Read { ops, .. } => {
                self.gave(number, ops, results, (tx.seqno, false), checker)
            }
        }
    }

    /// Checks that a node has not answered from a log that has lost the session's last transaction.
    fn keeps_its_session(
        &self,
        number: usize,
        tx: TxId,
        checker: &Checker,
    ) -> Result<(), Violation> {
        let Some(seen) = self.operations[number].session else { return Ok(()) };
        let there = checker.committed_at(seen.seqno).is_some_and(|made| made.view == seen.view);
        let behind = tx.seqno < seen.seqno && tx.view <= seen.view;
        if there || behind || seen.seqno == 0 {
            return Ok(());
        }
        let text = format!("operation {number} of a session that has seen {seen} is {tx}");
        wrong("session_order", format!("{text}, after which {seen} cannot be"))
    }

    /// Compares results with the maps after the entry `at` and the operation's own earlier writes.
    fn gave(
        &self,
        number: usize,
        ops: &[Op],
        results: &[OpResult],
        (at, own): (Seqno, bool),
        checker: &Checker,
    ) -> Result<(), Violation> {
        let property = if own { "truthful_answers" } else { "prefix_reads" };
        let expected = results.len() == ops.len() || (own && results.len() == ops.len() + 1);
        if !expected {
            let text = format!("operation {number}: {} results of {ops:?}", results.len());
            return wrong(property, text);
        }
        let mut written: BTreeMap<(&str, &[u8]), Option<&Value>> = BTreeMap::new();
        for (op, result) in ops.iter().zip(results) {
            let good = match (op, result) {
                (Op::Get { map, key }, OpResult::Value(found)) => {
                    let before = || checker.kv().get(map, key, at);
                    let now = written.get(&(&**map, key.as_slice())).copied();
                    found.as_ref() == now.unwrap_or_else(before)
                }
                (Op::Range { map, from, to, limit }, OpResult::Range(found, more)) => {
                    let mut all = checker.kv().range(map, from, to.as_deref(), at);
                    for ((of, key), value) in &written {
                        let inside = *of == &**map
                            && *key >= from.as_slice()
                            && to.as_deref().is_none_or(|to| *key < to);
                        match value {
                            Some(value) if inside => {
                                all.insert(key.to_vec(), Value::clone(value));
                            }
                            None if inside => {
                                all.remove(*key);
                            }
                            _ => {}
                        }
                    }
                    let limit = *limit as usize;
                    *more == (all.len() > limit)
                        && all.into_iter().take(limit).eq(found.iter().cloned())
                }
                (Op::Put { .. } | Op::Delete { .. } | Op::CompareAndSet { .. }, OpResult::Done) => {
                    true
                }
                _ => false,
            };
            if !good {
                let text = format!("operation {number}, after {at}: {op:?} gave {result:?}");
                return wrong(property, text);
            }
            match op {
                Op::Put { map, key, value } => {
                    written.insert((map, key), Some(value));
                }
                Op::Delete { map, key } => {
                    written.insert((map, key), None);
                }
                Op::CompareAndSet { map, key, expected, value } => {
                    let before = written.get(&(&**map, key.as_slice())).copied();
                    let before = before.unwrap_or_else(|| checker.kv().get(map, key, at));
                    if before != expected.as_ref() {
                        let text = format!("operation {number}, after {at}: {op:?} was done");
                        return wrong(property, text);
                    }
                    written.insert((map, key), value.as_ref());
                }
                Op::Get { .. }
                | Op::Range { .. }
                | Op::Signed(_)
                | Op::Add { .. }
                | Op::Check { .. }
                | Op::SetIfVersion { .. } => {}
            }
        }
        Ok(())
    }

    /// The final check, once all members have the same commit index: no acknowledged write is lost,
    /// none is executed twice, and no refused write is executed.
    ///
    /// # Errors
    /// The violated property.
    pub fn examine(&mut self, checker: &Checker) -> Result<(), Violation> {
        self.settle(checker)?;
        for (tx, committed) in &self.final_status {
            let made = checker.committed_at(tx.seqno);
            if *committed && made.is_none_or(|made| made.view != tx.view) {
                return wrong("no_acknowledged_loss", format!("{tx} was committed, and is gone"));
            }
            if !*committed && made.is_some_and(|made| made.view == tx.view) {
                return wrong("status", format!("{tx} was invalid, and is committed"));
            }
        }
        let mut marks: BTreeMap<Vec<u8>, Vec<(Seqno, Option<Value>)>> = BTreeMap::new();
        for made in checker.committed() {
            for (_, key, value) in made.writes.iter().filter(|(map, ..)| *map == MARKS) {
                marks.entry(key.to_vec()).or_default().push((made.seqno, value.cloned()));
            }
        }
        for (number, operation) in self.operations.iter().enumerate() {
            let done = marks.get(&mark(number)).map_or(&[][..], Vec::as_slice);
            let Request::Write { again, .. } = &operation.wish else { continue };
            let values: BTreeSet<_> = done.iter().map(|(_, value)| value).collect();
            if values.len() < done.len() || (*again && done.len() > 1) {
                let places: Vec<Seqno> = done.iter().map(|(seqno, _)| *seqno).collect();
                return wrong("exactly_once", format!("operation {number} is at {places:?}"));
            }
            let nothing = operation.unknown.is_empty() && operation.told.is_empty();
            if nothing && !done.is_empty() {
                let text = format!("operation {number} was refused, and is at {}", done[0].0);
                return wrong("truthful_answers", text);
            }
        }
        self.search()
    }

    /// Searches for a linearization of the operations on each key that has a short history.
    fn search(&self) -> Result<(), Violation> {
        let mut calls: BTreeMap<MapKey, Vec<((), KeyCall)>> = BTreeMap::new();
        let (since, values) = &self.recovered;
        for operation in &self.operations[self.former..] {
            for (place, done) in operation.calls() {
                let (invoked, returned) = (operation.invoked, operation.returned);
                let call = Call { invoked, returned, operation: done };
                let first = || {
                    let operation = RegisterCall::Write(Some(values.get(&place)?.clone()));
                    Some(((), Call { invoked: *since, returned: Some(*since), operation }))
                };
                let before = || first().into_iter().collect();
                calls.entry(place.clone()).or_insert_with(before).push(((), call));
            }
        }
        for ((map, key), calls) in calls.iter().filter(|(_, calls)| calls.len() <= SEARCHED) {
            if let Err(((), error)) = check_map(calls) {
                let key = String::from_utf8_lossy(key);
                return wrong("linearizable", format!("{map} {key}: {error}"));
            }
        }
        Ok(())
    }
}

impl Operation {
    /// The operation's calls on single keys that take part in the linearizability search.
    fn calls(&self) -> Vec<(MapKey, RegisterCall<Value>)> {
        let at = |map: &Arc<str>, key: &Vec<u8>| (map.to_string(), key.clone());
        match &self.wish {
            Request::Write { ops, wait, .. } => {
                // An unanswered write may have taken effect, or may still do so.
                let possible = !self.unknown.is_empty() || !self.told.is_empty();
                // Without waiting for the commit, a comparison can fail on a value that is later
                // rolled back.
                let waits = *wait != Wait::Response;
                let compared = waits && self.fate == OperationResult::Compared && ops.len() == 1;
                ops.iter()
                    .filter(|_| possible || compared)
                    .filter_map(|op| match op {
                        Op::Put { map, key, value } if possible => {
                            Some((at(map, key), RegisterCall::Write(Some(Value::clone(value)))))
                        }
                        Op::Delete { map, key } if possible => {
                            Some((at(map, key), RegisterCall::Write(None)))
                        }
                        Op::CompareAndSet { map, key, expected, value } => {
                            let done = match (self.returned.is_some(), compared) {
                                (true, false) => Some(true),
                                (_, true) => Some(false),
                                (false, false) => None,
                            };
                            let (expected, new) = (expected.clone(), value.clone());
                            let call = RegisterCall::CompareAndSet { expected, new, done };
                            Some((at(map, key), call))
                        }
                        _ => None,
                    })
                    .collect()
            }
            Request::Read { ops, consistency: Consistency::Linearizable } => {
                let OperationResult::Done(_, results) = &self.fate else { return Vec::new() };
                let pairs = ops.iter().zip(results);
                pairs
                    .filter_map(|(op, result)| match (op, result) {
                        (Op::Get { map, key }, OpResult::Value(found)) => {
                            Some((at(map, key), RegisterCall::Read(found.clone())))
                        }
                        _ => None,
                    })
                    .collect()
            }
            Request::Read { .. } => Vec::new(),
        }
    }
}
