//! Commands: writes, reads, waits, and the leader's answers to forwarded commands.

use quorate_consensus::core::{Env, Time};
use quorate_consensus::raft::{Event, Refusal};
use quorate_crypto::hash::sha256;
use quorate_ledger::ccf::TxId;
use quorate_ledger::ccf::maps::IDEMPOTENCY;
use quorate_ledger::cft::stamp::{Caller, Stamp};
use quorate_ledger::codec::Writer;
use quorate_ledger::mutants::{Mutant, mutated};
use quorate_ledger::proto::TrxType;
use quorate_ledger::state::WriteSet;
use rand_core::Rng as _;

use super::keyed::KeyedRow;
use super::reads::{AfterConfirmation, PendingRead};
use super::{Member, refused};
use crate::cft::api::{Command, NodeId, Reply, Ticket, TxStatus};
use crate::cft::execute::{ExecutionResult, ReadState, check, execute};
use crate::cft::govern::{self, Governed};
use crate::cft::keys::Keys;
use crate::cft::limits::{
    IDEMPOTENCY_FORGET, IDEMPOTENCY_MS, MAX_FORWARDS, MAX_IDEMPOTENCY, MAX_QUEUED, MAX_WAIT_MS,
    MAX_WAITERS,
};
use crate::cft::parallel;
use crate::cft::rules::{InForce, Stated};
use crate::cft::signed::SignedTrx;
use crate::cft::waits::{Origin, PendingAnswer, Waiter};
use crate::cft::wire::codec::write_ops;
use crate::cft::wire::later;
use crate::kv::{Code, Consistency, Error, Op, OpResult, Wait};

/// Approximate length of a result in a packet, in bytes.
pub(super) fn weight(result: &OpResult) -> usize {
    match result {
        OpResult::Value(value) => 16 + value.as_ref().map_or(0, |value| value.len()),
        OpResult::Range(rows, _) => {
            16 + rows.iter().map(|(key, value)| 16 + key.len() + value.len()).sum::<usize>()
        }
        OpResult::Done => 1,
        OpResult::Sum(_) => 9,
    }
}

/// Approximate length of a command in a packet, in bytes.
pub(super) fn command_weight(command: &Command) -> usize {
    let (Command::Write { ops, .. } | Command::Read { ops, .. }) = command else { return 64 };
    let op = |op: &Op| match op {
        Op::Get { map, key } | Op::Delete { map, key } => map.len() + key.len(),
        Op::Range { map, from, to, .. } => map.len() + from.len() + to.as_ref().map_or(0, Vec::len),
        Op::Put { map, key, value } => map.len() + key.len() + value.len(),
        Op::Signed(trx) => trx.len(),
        Op::Add { map, key, .. } => map.len() + key.len(),
        Op::SetIfVersion { map, key, version, value } => {
            map.len() + key.len() + version.len() + value.as_ref().map_or(0, |value| value.len())
        }
        Op::CompareAndSet { map, key, expected, value } => {
            let values = [expected, value].into_iter().flatten().map(|value| value.len());
            map.len() + key.len() + values.sum::<usize>()
        }
    };
    let caller = match command {
        Command::Write { caller: Caller::Token(name), .. } => name.len(),
        _ => 0,
    };
    160 + caller + ops.iter().map(|each| 32 + op(each)).sum::<usize>()
}

impl<K: Keys> Member<K> {
    pub(super) fn command(&mut self, env: &mut Env, origin: Origin, command: Command) {
        match command {
            Command::Write { .. } => match self.check_links() {
                // A node that does not lead must say so to one that has forwarded the write.
                Err(error) if self.leads() || matches!(origin, Origin::Local(_)) => {
                    self.reply(&origin, Err(error));
                }
                _ => self.write_or_queue(env, origin, command),
            },
            Command::Read { ops, consistency, session } => match check(&ops, true, None) {
                Ok(()) => self.read(env, origin, ops, consistency, session),
                Err(error) => self.reply(&origin, Err(error)),
            },
            Command::Await { tx, timeout_ms } => {
                let status = self.status(tx);
                let deadline = env.now.after(timeout_ms.min(MAX_WAIT_MS));
                self.wait(origin, tx, status, deadline, PendingAnswer::Status);
            }
            Command::Member(_) | Command::Nominate if !self.leads() => {
                self.forward(env, origin, command);
            }
            Command::Member(change) => {
                let result = self.change_members(env, &change);
                let status = TxStatus::Pending;
                let written = |tx| Reply::Written { tx, status, results: vec![], repeated: false };
                self.reply(&origin, result.map(written));
            }
            Command::Nominate => {
                self.feed(env, Event::Nominate);
                self.reply(&origin, Ok(Reply::Nominated));
            }
        }
    }

    /// Keeps a command for the leader. A write gets an idempotency key, so that it can be sent again.
    fn forward(&mut self, env: &mut Env, origin: Origin, mut command: Command) {
        let Some(ticket) = self.admit_forward(&origin) else { return };
        if let Command::Write { idempotency: idempotency @ None, .. } = &mut command
            && !mutated(Mutant::CftForwardUnkeyed)
        {
            let mut key = vec![0; 16];
            env.rng.fill_bytes(&mut key);
            *idempotency = Some(key);
        }
        self.keep_for_leader(ticket, command);
    }

    /// The caller whose command may wait for the leader; otherwise this refuses the command. A node
    /// that has forwarded a command gets it back, and looks for the leader itself.
    fn admit_forward(&mut self, origin: &Origin) -> Option<Ticket> {
        let error = match origin {
            Origin::Local(ticket) if self.forwards.len() < MAX_FORWARDS => return Some(*ticket),
            Origin::Local(_) => {
                Error::new(Code::TooManyPendingTransactions, "too many requests wait for a leader")
            }
            Origin::Remote(..) => Error::new(Code::PrimaryNotFound, "this node does not lead"),
        };
        self.reply(origin, Err(error));
        None
    }

    fn keep_for_leader(&mut self, ticket: Ticket, command: Command) {
        let patience = match command {
            Command::Write { wait: Wait::Committed { timeout_ms }, .. } => {
                timeout_ms.min(MAX_WAIT_MS)
            }
            _ => self.config.settings.election_timeout_ms.saturating_mul(2).saturating_add(1_000),
        };
        self.forwards.add(ticket, command, self.now.after(patience));
    }

    /// Whether this write should wait for the signatures in progress. All writes that arrive in
    /// that time are then signed, sent and made durable as one batch. Writes that are answered
    /// before their commit do not wait, and neither do those that this node forwards.
    fn awaits_batch(&self, command: &Command) -> bool {
        command.awaits_commit() && self.holds_writes()
    }

    fn queues(&self, command: &Command) -> bool {
        self.awaits_batch(command) || self.effort.is_spent()
    }

    /// When the writes go on that wait only for the allowance of another turn.
    pub(super) fn queue_wake(&self) -> Option<Time> {
        let next = self.queued.front().filter(|(_, command)| !self.awaits_batch(command));
        next.filter(|_| self.effort.is_spent()).map(|_| self.now.after(1))
    }

    /// Whether as many signatures wait for their commit as allowed, so that writes should wait for
    /// the next batch.
    pub fn holds_writes(&self) -> bool {
        self.stopped.is_none() && self.leads() && !self.retires() && self.is_signing()
    }

    /// Carries out a write now, or queues it for the next batch.
    fn write_or_queue(&mut self, env: &mut Env, origin: Origin, command: Command) {
        if !self.queues(&command) {
            return self.write(env, origin, command);
        }
        if self.queued.len() >= MAX_QUEUED {
            let message = "too many writes wait at the leader";
            let error = Error::new(Code::TooManyPendingTransactions, message);
            return self.reply(&origin, Err(error));
        }
        self.queued.push_back((origin, command));
    }

    /// Carries out queued writes that no longer have to wait.
    pub(super) fn write_queued(&mut self, env: &mut Env) {
        while let Some((_, command)) = self.queued.front()
            && !self.queues(command)
        {
            let Some((origin, command)) = self.queued.pop_front() else { break };
            self.write(env, origin, command);
        }
    }

    /// Executes a write and appends it. Answers at once, or when the write is decided.
    fn write(&mut self, env: &mut Env, origin: Origin, command: Command) {
        let Command::Write { ops, idempotency, wait, session, caller } = &command else { return };
        if let Err(error) = check(ops, false, idempotency.as_deref()) {
            return self.reply(&origin, Err(error));
        }
        if !self.leads() || self.retires() {
            return self.forward(env, origin, command);
        }
        if let Err(error) = self.may_write(*session, *wait) {
            return self.reply(&origin, Err(error));
        }
        let deadline = match wait {
            Wait::Response => None,
            Wait::Committed { timeout_ms } => Some(env.now.after((*timeout_ms).min(MAX_WAIT_MS))),
        };
        let keyed = idempotency.as_ref().map(|key| (key.as_slice(), request_digest(ops)));
        if let Some((key, request)) = keyed
            && let Some(row) =
                self.log.store().head(IDEMPOTENCY, key).and_then(|row| KeyedRow::read(row))
            && (row.tx.view == self.raft.view() || !mutated(Mutant::CftKeysOfOwnView))
        {
            return self.written_before(origin, &row, request, deadline);
        }
        let at = TxId::new(self.raft.view(), self.raft.last_idx() + 1);
        let node = match &origin {
            Origin::Local(_) => self.raft.me(),
            Origin::Remote(peer, _) => self.log.nodes().of_peer(peer).unwrap_or(NodeId([0; 32])),
        };
        let mut change = None;
        let outcome = match ops.as_slice() {
            [Op::Signed(trx)] => self.execute_signed(env.now, at, trx).map(|done| {
                change = done.change;
                ExecutionResult { writes: done.writes, results: vec![OpResult::Done] }
            }),
            ops => self.execute_plain(env.now, ops, (&node, caller)),
        };
        let outcome = match outcome {
            Ok(outcome) => outcome,
            Err(error) => return self.refuse_by_state(env, origin, error, deadline),
        };
        if outcome.writes.is_empty() {
            return self.answer_by_state(env, origin, outcome.results, deadline);
        }
        let mut writes = outcome.writes;
        if let Some((key, request)) = keyed
            && let Err(error) = self.remember_key(env.now, &mut writes, key, request)
        {
            return self.reply(&origin, Err(error));
        }
        let stamp = Stamp::new(env.now.0, &node.0, caller.clone());
        match self.append_stamped(env, writes, &stamp, true) {
            Ok(tx) => {
                if let Some(change) = &change {
                    self.follow_change(env, change);
                }
                let answer = PendingAnswer::Written { results: outcome.results, repeated: false };
                self.respond(origin, tx, deadline, answer);
            }
            Err(error) => self.reply(&origin, Err(error)),
        }
    }

    fn execute_plain(
        &mut self,
        now: Time,
        ops: &[Op],
        (node, caller): (&NodeId, &Caller),
    ) -> Result<ExecutionResult, Error> {
        let state = ReadState::Head(self.log.store());
        self.effort.count_versions(state, ops)?;
        let mut done = execute(state, ops)?;
        if let Some(rules) = InForce::at(state, now) {
            let stated = Stated::new(node, caller);
            rules.apply(&mut self.effort.judge, stated.asker(), &mut done.writes)?;
        }
        Ok(done)
    }

    fn execute_signed(&mut self, now: Time, at: TxId, trx: &[u8]) -> Result<Governed, Error> {
        let (store, group) = (self.log.store(), self.config.group);
        let trx = SignedTrx::read(trx, group, now)?;
        if trx.kind == TrxType::Govern {
            let change_rows = |change: &_| self.change_rows(now, change);
            return govern::execute(store, (group, now, at), &trx, change_rows);
        }
        let rules = InForce::at(ReadState::Head(store), now);
        let now = rules.as_ref().map_or(now, |rules| rules.time);
        let mut writes = parallel::execute(store, (group, now, at), &trx)?;
        if let Some(rules) = rules {
            rules.apply(&mut self.effort.judge, (&trx.sender).into(), &mut writes)?;
        }
        Ok(Governed { writes, change: None })
    }

    fn may_write(&self, session: Option<TxId>, wait: Wait) -> Result<(), Error> {
        if !self.log.is_open() {
            return Err(Error::new(Code::FrontendNotOpen, "the service is not open"));
        }
        self.raft.admits(&self.probe).map_err(refused)?;
        if wait != Wait::Response && self.waits.len() >= MAX_WAITERS {
            return Err(Error::new(Code::TooManyPendingTransactions, "too many callers wait"));
        }
        self.check_session(session)
    }

    /// Checks that the transaction that a session has seen was not rolled back. In its own view a
    /// leader's log decides that.
    fn check_session(&self, session: Option<TxId>) -> Result<(), Error> {
        let Some(tx) = session else { return Ok(()) };
        let lost = match self.status(tx) {
            TxStatus::Committed | TxStatus::Pending => false,
            TxStatus::Invalid => true,
            TxStatus::Unknown => self.leads(),
        };
        if lost && !mutated(Mutant::CftSessionUnchecked) {
            let message = format!("transaction {tx}, which the session has seen, was rolled back");
            return Err(Error::new(Code::SessionConsistencyLost, message));
        }
        Ok(())
    }

    /// Answers a request whose idempotency key was used before, without carrying it out again.
    fn written_before(
        &mut self,
        origin: Origin,
        row: &KeyedRow,
        request: [u8; 32],
        deadline: Option<Time>,
    ) {
        if row.request != request {
            let message = format!("the key was used for another request, transaction {}", row.tx);
            return self.reply(&origin, Err(Error::new(Code::IdempotencyKeyReused, message)));
        }
        let answer = PendingAnswer::Written { results: Vec::new(), repeated: true };
        self.respond(origin, row.tx, deadline, answer);
    }

    fn remember_key(
        &self,
        now: Time,
        writes: &mut WriteSet,
        key: &[u8],
        request: [u8; 32],
    ) -> Result<(), Error> {
        let too_large = |e: quorate_ledger::state::WriteError| {
            Error::new(Code::RequestBodyTooLarge, e.to_string())
        };
        let tx = TxId::new(self.raft.view(), self.raft.last_idx() + 1);
        let row = KeyedRow { tx, at_ms: now.0, request };
        writes.put(IDEMPOTENCY, key, row.to_value()).map_err(too_large)?;
        let known = self.log.keyed().0.len();
        let oldest = self.log.keyed().0.iter().take(IDEMPOTENCY_FORGET);
        for (at, (seqno, (old, at_ms))) in oldest.enumerate() {
            let expired = at_ms.saturating_add(IDEMPOTENCY_MS) <= now.0 && self.ages.is_old(*seqno);
            if expired || known + 1 - at > MAX_IDEMPOTENCY {
                writes.delete(IDEMPOTENCY, old.as_slice()).map_err(too_large)?;
            }
        }
        Ok(())
    }

    /// Answers a write that is in the log, at once or after its commit.
    fn respond(&mut self, origin: Origin, tx: TxId, deadline: Option<Time>, answer: PendingAnswer) {
        let mut status = self.status(tx);
        if mutated(Mutant::CftCommittedAtOnce) && deadline.is_some() {
            status = TxStatus::Committed;
        }
        let Some(deadline) = deadline else {
            let PendingAnswer::Written { results, repeated } = answer else { return };
            return self.reply(&origin, Ok(Reply::Written { tx, status, results, repeated }));
        };
        if let (Origin::Remote(..), PendingAnswer::Written { results, repeated }) =
            (&origin, &answer)
        {
            let (results, repeated) = (results.clone(), *repeated);
            self.reply(&origin, Ok(Reply::Written { tx, status, results, repeated }));
            if matches!(status, TxStatus::Committed | TxStatus::Invalid) {
                return;
            }
        }
        self.wait(origin, tx, status, deadline, answer);
    }

    fn wait(
        &mut self,
        origin: Origin,
        tx: TxId,
        status: TxStatus,
        deadline: Time,
        answer: PendingAnswer,
    ) {
        let waiter = Waiter { tx, origin, deadline, answer, forward: None };
        if matches!(status, TxStatus::Committed | TxStatus::Invalid) {
            return self.answer_waiter(waiter, status);
        }
        if self.waits.len() >= MAX_WAITERS {
            let error = Error::new(Code::TooManyPendingTransactions, "too many callers wait");
            return self.reply(&waiter.origin, Err(error));
        }
        self.waits.add(waiter);
    }

    /// Refuses a request that the state does not allow. A caller that waits for commits gets this
    /// answer only when the state that was read is committed and this node is known to have led
    /// since.
    fn refuse_by_state(
        &mut self,
        env: &mut Env,
        origin: Origin,
        error: Error,
        deadline: Option<Time>,
    ) {
        let by_state =
            matches!(error.code, Code::PreconditionFailed | Code::RefusedByRule | Code::NotANumber);
        let Some(deadline) = deadline.filter(|_| by_state) else {
            return self.reply(&origin, Err(error));
        };
        let seen = self.last_tx();
        if self.status(seen) == TxStatus::Committed {
            let then = AfterConfirmation::Answer(Err(error));
            return self.read_index(env, PendingRead { origin, then });
        }
        self.wait(origin, seen, TxStatus::Pending, deadline, PendingAnswer::Refusal(error));
    }

    /// Answers a request that has written nothing. Its transaction id is that of the last one that
    /// it may have seen.
    fn answer_by_state(
        &mut self,
        env: &mut Env,
        origin: Origin,
        results: Vec<OpResult>,
        deadline: Option<Time>,
    ) {
        let tx = self.last_tx();
        let status = self.status(tx);
        if deadline.is_some() && status == TxStatus::Committed {
            let reply = Reply::Written { tx, status, results, repeated: false };
            let then = AfterConfirmation::Answer(Ok(reply));
            return self.read_index(env, PendingRead { origin, then });
        }
        self.respond(origin, tx, deadline, PendingAnswer::Written { results, repeated: false });
    }

    fn read(
        &mut self,
        env: &mut Env,
        origin: Origin,
        ops: Vec<Op>,
        consistency: Consistency,
        session: Option<TxId>,
    ) {
        let unknown = session.is_some_and(|tx| self.status(tx) == TxStatus::Unknown);
        let elsewhere = consistency == Consistency::Linearizable || unknown;
        if elsewhere && (!self.leads() || self.retires()) {
            let command = Command::Read { ops, consistency, session };
            return self.forward(env, origin, command);
        }
        if consistency == Consistency::Linearizable && !mutated(Mutant::CftReadUnconfirmed) {
            let then = AfterConfirmation::Read { ops, session };
            return self.read_index(env, PendingRead { origin, then });
        }
        let result = self.read_now(&ops, consistency, session);
        self.reply(&origin, result);
    }

    fn read_now(
        &self,
        ops: &[Op],
        consistency: Consistency,
        session: Option<TxId>,
    ) -> Result<Reply, Error> {
        self.check_session(session)?;
        let (view, tx) = match consistency {
            Consistency::Linearizable if mutated(Mutant::CftReadUncommitted) => {
                (ReadState::Head(self.log.store()), self.last_tx())
            }
            Consistency::Local => (ReadState::Head(self.log.store()), self.last_tx()),
            _ => (ReadState::Committed(self.log.store().committed()), self.committed_tx()),
        };
        let results = execute(view, ops)?.results;
        Ok(Reply::Read { tx, results })
    }

    /// Asks the protocol to confirm that this node still leads.
    fn read_index(&mut self, env: &mut Env, read: PendingRead) {
        if self.reads.is_full() {
            let error = refused(Refusal::TooManyPendingReads);
            return self.reply(&read.origin, Err(error));
        }
        let token = self.reads.add(read);
        self.feed(env, Event::Read(token));
    }

    pub(super) fn finish_read(&mut self, read: PendingRead) {
        let result = match read.then {
            AfterConfirmation::Read { ops, session } => {
                self.read_now(&ops, Consistency::Linearizable, session)
            }
            AfterConfirmation::Answer(result) => result,
        };
        self.reply(&read.origin, result);
    }

    pub(super) fn read_refused(&mut self, read: PendingRead, reason: Refusal) {
        match (reason, read.then) {
            (Refusal::NothingCommittedYet, then) if self.leads() => {
                self.reads.keep_early(PendingRead { origin: read.origin, then });
            }
            (Refusal::TooManyPendingReads, _) => self.reply(&read.origin, Err(refused(reason))),
            (_, AfterConfirmation::Read { ops, session }) => {
                let consistency = Consistency::Linearizable;
                if let Some(ticket) = self.admit_forward(&read.origin) {
                    self.keep_for_leader(ticket, Command::Read { ops, consistency, session });
                }
            }
            (_, AfterConfirmation::Answer(_)) => {
                let message = "this node does not lead any more; nothing was written";
                self.reply(&read.origin, Err(Error::new(Code::PrimaryNotFound, message)));
            }
        }
    }

    /// Handles the leader's answer to a forwarded command. If the node that was asked no longer
    /// leads, the command is sent again when another node does, or after a while.
    pub(super) fn forwarded(&mut self, env: &mut Env, id: u64, result: Result<Reply, Error>) {
        if matches!(&result, Err(error) if error.code == Code::PrimaryNotFound) {
            return;
        }
        let Some(forward) = self.forwards.take(id) else { return };
        let result = result.map_err(later::explained);
        let origin = Origin::Local(forward.ticket);
        if forward.is_doubtful(1) {
            self.replies.doubt(forward.ticket);
        }
        let waits = matches!(forward.command, Command::Write { wait: Wait::Committed { .. }, .. });
        let (tx, results, repeated) = match result {
            Ok(Reply::Written { tx, status, results, repeated })
                if waits && !matches!(status, TxStatus::Committed | TxStatus::Invalid) =>
            {
                (tx, results, repeated)
            }
            other => return self.reply(&origin, other),
        };
        let deadline = forward.deadline().max(env.now);
        let answer = PendingAnswer::Written { results, repeated };
        let waiter = Waiter { tx, origin, deadline, answer, forward: Some(id) };
        match self.status(tx) {
            status @ (TxStatus::Committed | TxStatus::Invalid) => {
                self.answer_waiter(waiter, status);
            }
            _ => {
                let waiter = self.waits.add(waiter);
                self.forwards.answered_early(id, waiter);
            }
        }
    }
}

/// A digest of a request's operations. It shows whether an idempotency key is used for another
/// request.
fn request_digest(ops: &[Op]) -> [u8; 32] {
    let mut writer = Writer::new();
    write_ops(&mut writer, ops);
    sha256(&writer.finish()).0
}
