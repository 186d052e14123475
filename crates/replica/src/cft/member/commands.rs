//! Commands: writes, reads, waits, and the leader's answers to forwarded commands.

use quorate_consensus::core::{Env, Time};
use quorate_consensus::raft::{Event, Refusal};
use quorate_ledger::mutants::{Mutant, mutated};
use quorate_ledger::service::ccf::TxId;
use quorate_ledger::service::stamp::Caller;
use rand_core::Rng as _;

use super::reads::{AfterConfirmation, PendingRead};
use super::writes::{Draft, may_share};
use super::{Member, refused};
use crate::cft::api::{Command, Reply, Ticket, TxStatus};
use crate::cft::execute::{ReadState, check};
use crate::cft::keys::Keys;
use crate::cft::limits::{MAX_FORWARDS, MAX_QUEUED, MAX_WAITERS};
use crate::cft::waits::{Origin, PendingAnswer, Waiter};
use crate::kv::limits::MAX_WAIT_MS;
use crate::kv::{Code, Consistency, Error, Op, OpResult, Wait, execute};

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
        Op::Check { map, key, expected } => {
            let compared = expected.value().or(op.expected_version().map(str::as_bytes));
            map.len() + key.len() + compared.map_or(0, <[u8]>::len)
        }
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
    pub(super) fn forward(&mut self, env: &mut Env, origin: Origin, mut command: Command) {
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
            Origin::Local(_) => Error::new(
                Code::TooManyPendingTransactions,
                "too many requests are waiting for a leader",
            ),
            Origin::Remote(..) => Error::new(Code::PrimaryNotFound, "this node is not the leader"),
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

    /// Carries out a write now, or queues it for the next batch. Writes that may share an entry meet in the queue, and
    /// leave it at the end of the turn at the earliest.
    fn write_or_queue(&mut self, env: &mut Env, origin: Origin, command: Command) {
        let gathers = may_share(&command) && self.leads() && !self.retires();
        if !gathers && !self.queues(&command) {
            let mut draft = Draft::default();
            self.write(env, &mut draft, origin, command);
            return self.append_draft(env, draft);
        }
        if self.queued.len() >= origin.limit(MAX_QUEUED) {
            let message = "too many writes are queued at the leader";
            let error = Error::new(Code::TooManyPendingTransactions, message);
            return self.reply(&origin, Err(error));
        }
        self.queued.push_back((origin, command));
    }

    /// Carries out queued writes that no longer have to wait.
    pub(super) fn write_queued(&mut self, env: &mut Env) {
        let mut draft = Draft::default();
        while let Some((_, command)) = self.queued.front()
            && !self.queues(command)
        {
            let Some((origin, command)) = self.queued.pop_front() else { break };
            self.write(env, &mut draft, origin, command);
        }
        self.append_draft(env, draft);
    }

    /// Checks that the transaction that a session has seen was not rolled back. In its own view a
    /// leader's log decides that.
    pub(super) fn check_session(&self, session: Option<TxId>) -> Result<(), Error> {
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

    /// Answers a write that is in the log, at once or after its commit.
    pub(super) fn respond(
        &mut self,
        origin: Origin,
        tx: TxId,
        deadline: Option<Time>,
        answer: PendingAnswer,
    ) {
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
        if self.waits.len() >= waiter.origin.limit(MAX_WAITERS) {
            let error =
                Error::new(Code::TooManyPendingTransactions, "too many callers are waiting");
            return self.reply(&waiter.origin, Err(error));
        }
        self.waits.add(waiter);
    }

    /// Refuses a request that the state does not allow. A caller that waits for commits gets this
    /// answer only when the state that was read is committed and this node is known to have led
    /// since.
    pub(super) fn refuse_by_state(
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
    pub(super) fn answer_by_state(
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
        let results = execute(&view, ops)?.results;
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
                let message = "this node is no longer the leader; nothing was written";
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
