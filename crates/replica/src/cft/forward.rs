//! Keeps commands that only the leader can carry out until it has answered.
//!
//! A node sends a command to the leader as soon as it knows one. It sends the command again when
//! another node leads or no answer comes. A write has an idempotency key, either its caller's or a
//! new one, so that it takes effect only once however often it is sent. A member change is sent
//! only once.
//!
//! A refusal promises that the command has not taken effect and never will. So the leader handles
//! each copy of a command only once ([`ReceivedForwards`]). If a node has sent a write more than once, it does
//! not rely on the refusal of one leader, because another leader may have carried the write out.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use quorate_consensus::core::Time;
use quorate_consensus::image::Image;

use super::api::{Command, PeerRef, Ticket};
use super::limits::{FORWARD_ATTEMPTS, FORWARD_RETRY_MS, MAX_REFUSALS};
use super::waits::WaiterId;
use crate::kv::{Code, Error};

/// A command that waits for the leader.
#[derive(Clone, PartialEq, Eq, Debug, Image)]
pub struct Forward {
    /// The caller that waits for the answer.
    pub ticket: Ticket,
    /// The command.
    pub command: Command,
    deadline: Time,
    attempts: u32,
    due: Option<Time>,
}

impl Forward {
    /// Whether some leader may have carried out this write, whatever another one answers. That is
    /// so if it was sent more than `sent` times.
    pub const fn is_doubtful(&self, sent: u32) -> bool {
        self.attempts > sent && matches!(self.command, Command::Write { .. })
    }

    /// The time until which its caller waits.
    pub const fn deadline(&self) -> Time {
        self.deadline
    }
}

/// All commands that wait for the leader.
#[derive(Debug, Default, Image)]
pub struct Forwards {
    next: u64,
    waiting: BTreeMap<u64, Forward>,
    unsent: BTreeSet<u64>,
    /// When each command must be looked at again.
    due: BTreeSet<(Time, u64)>,
    /// Writes that the leader has answered before their commit, and whose callers wait on this
    /// node.
    early: BTreeMap<u64, WaiterId>,
}

impl Forwards {
    /// Ids begin with `first`, a random number. So answers to commands from before a restart match
    /// none of the new ones.
    pub fn new(first: u64) -> Self {
        Self { next: first, ..Self::default() }
    }

    /// How many commands wait.
    pub fn len(&self) -> usize {
        self.waiting.len()
    }

    /// Adds a command.
    pub fn add(&mut self, ticket: Ticket, command: Command, deadline: Time) {
        self.next = self.next.wrapping_add(1);
        let forward = Forward { ticket, command, deadline, attempts: 0, due: Some(deadline) };
        self.waiting.insert(self.next, forward);
        self.unsent.insert(self.next);
        self.due.insert((deadline, self.next));
    }

    /// Removes and returns all commands that have not been sent, because this node leads now.
    pub fn take_unsent(&mut self) -> Vec<Forward> {
        let unsent = std::mem::take(&mut self.unsent);
        unsent.into_iter().filter_map(|id| self.take(id)).collect()
    }

    /// Whether any command has not been sent.
    pub fn has_unsent(&self) -> bool {
        !self.unsent.is_empty()
    }

    /// The commands to be sent to the leader now.
    pub fn send(&mut self, now: Time) -> Vec<(u64, Command)> {
        let mut sent = Vec::new();
        for id in std::mem::take(&mut self.unsent) {
            let Some(forward) = self.waiting.get_mut(&id) else { continue };
            forward.attempts += 1;
            let due = now.after(FORWARD_RETRY_MS).min(forward.deadline);
            if let Some(before) = forward.due.replace(due) {
                self.due.remove(&(before, id));
            }
            self.due.insert((due, id));
            sent.push((id, forward.command.clone()));
        }
        sent
    }

    /// Marks commands to be sent again, because another node leads or the node that was asked does
    /// not. Returns refusals for those that must not be sent twice.
    pub fn again(&mut self, only: Option<u64>) -> Vec<(Ticket, Error)> {
        let ids: Vec<u64> = match only {
            Some(id) => vec![id],
            None => self.waiting.keys().copied().filter(|id| !self.unsent.contains(id)).collect(),
        };
        ids.into_iter().filter_map(|id| self.retry(id)).collect()
    }

    fn retry(&mut self, id: u64) -> Option<(Ticket, Error)> {
        let forward = self.waiting.get(&id)?;
        let once = matches!(forward.command, Command::Member(_) | Command::Nominate);
        let code = if once {
            Code::TransactionReplicationFailed
        } else if forward.attempts >= FORWARD_ATTEMPTS {
            Code::TransactionCommitAttemptsExceedLimit
        } else {
            self.unsent.insert(id);
            return None;
        };
        let forward = self.take(id)?;
        Some((forward.ticket, Error::new(code, "the leader's answer was lost")))
    }

    /// Removes a command, because it is answered.
    pub fn take(&mut self, id: u64) -> Option<Forward> {
        let forward = self.waiting.remove(&id)?;
        self.unsent.remove(&id);
        if let Some(due) = forward.due {
            self.due.remove(&(due, id));
        }
        Some(forward)
    }

    /// Returns refusals for the commands whose time is over. Marks those without an answer to be sent again, unless
    /// the link to the leader `is_late`.
    pub fn expire(&mut self, now: Time, is_late: bool) -> Vec<(Ticket, Error)> {
        let mut refused = Vec::new();
        while let Some((at, id)) = self.due.first().copied().filter(|(at, _)| *at <= now) {
            self.due.remove(&(at, id));
            let Some(forward) = self.waiting.get_mut(&id) else { continue };
            forward.due = None;
            if now < forward.deadline {
                let again = if is_late { now.after(FORWARD_RETRY_MS) } else { forward.deadline };
                let due = again.min(forward.deadline);
                forward.due = Some(due);
                self.due.insert((due, id));
                if !is_late {
                    refused.extend(self.retry(id));
                }
                continue;
            }
            let error = if forward.attempts == 0 {
                Error::new(Code::PrimaryNotFound, "no leader is known")
            } else {
                Error::new(Code::TransactionReplicationFailed, "the leader did not answer")
            };
            refused.extend(self.take(id).map(|forward| (forward.ticket, error)));
        }
        refused
    }

    /// Notes that the leader has answered before the commit, for which `waiter` waits.
    pub fn answered_early(&mut self, id: u64, waiter: WaiterId) {
        self.early.insert(id, waiter);
    }

    /// The waiter of a write that the leader has answered before the commit.
    pub fn waiter(&self, id: u64) -> Option<WaiterId> {
        self.early.get(&id).copied()
    }

    /// Notes that the caller of such a write has its answer.
    pub fn decided(&mut self, id: u64) {
        self.early.remove(&id);
    }

    /// When a command must be looked at next.
    pub fn wake(&self) -> Option<Time> {
        self.due.first().map(|(at, _)| *at)
    }
}

/// Identifies a command of another node: the node that has forwarded it, and its id there.
type ForwardId = (PeerRef, u64);

/// Forwarded commands that this node has taken as the leader.
#[derive(Debug, Default, Image)]
pub struct ReceivedForwards {
    /// Commands without an answer. Each of them is among the waiters or the reads.
    open: BTreeSet<ForwardId>,
    refused: BTreeMap<ForwardId, Error>,
    order: VecDeque<ForwardId>,
}

/// What to do with a forwarded command.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum ForwardStatus {
    /// Carry it out.
    New,
    /// Nothing: the answer will follow.
    Open,
    /// Send the earlier refusal again.
    Refused(Error),
}

impl ReceivedForwards {
    /// Notes that a command has arrived, and tells what to do with it.
    pub fn take(&mut self, peer: &PeerRef, id: u64) -> ForwardStatus {
        let source = (peer.clone(), id);
        if let Some(error) = self.refused.get(&source) {
            return ForwardStatus::Refused(error.clone());
        }
        if self.open.insert(source) { ForwardStatus::New } else { ForwardStatus::Open }
    }

    /// Notes that a command is answered, or never will be. Final refusals are remembered. That this
    /// node does not lead is no final refusal.
    pub fn answered(&mut self, peer: &PeerRef, id: u64, refusal: Option<&Error>) {
        let source = (peer.clone(), id);
        if !self.open.remove(&source) {
            return;
        }
        let Some(error) = refusal.filter(|error| error.code != Code::PrimaryNotFound) else {
            return;
        };
        self.order.push_back(source.clone());
        self.refused.insert(source, error.clone());
        while self.order.len() > MAX_REFUSALS {
            let oldest = self.order.pop_front();
            oldest.and_then(|oldest| self.refused.remove(&oldest));
        }
    }

    /// How many refusals are remembered.
    pub fn len(&self) -> usize {
        self.order.len()
    }
}
