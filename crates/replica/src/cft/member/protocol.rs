//! Gives Raft its events, and handles its outputs.
//!
//! When a step of Raft returns, Raft is ahead of the member by all outputs of that step. So the
//! member handles all of them, in order, before Raft gets another event. An output that calls for an
//! event queues a [`FollowUp`]. The functions that handle outputs get no [`Env`], and without one
//! they cannot call Raft.

use std::collections::VecDeque;

use quorate_consensus::core::Env;
use quorate_consensus::raft::{Event, Output as RaftOutput, Refusal, Role, Seqno};
use quorate_ledger::state::WriteSet;

use super::Member;
use crate::cft::api::Notice;
use crate::cft::filed::file_committed;
use crate::cft::keys::Keys;

/// An event that Raft gets after all outputs of its last step are handled.
enum FollowUp {
    /// The learners, as the log has them by then.
    Learners,
    /// A read with this token, which Raft has refused before.
    Read(u64),
}

impl<K: Keys> Member<K> {
    /// Gives the protocol an event, and handles everything that follows from it.
    pub(super) fn feed(&mut self, env: &mut Env, event: Event) {
        self.run(env, event, None);
    }

    /// The same for an event that appends an entry of this leader, which has these writes.
    pub(super) fn feed_entry(&mut self, env: &mut Env, event: Event, writes: WriteSet) {
        self.run(env, event, Some(writes));
    }

    /// Tells the protocol which nodes are learners.
    pub(super) fn set_learners(&mut self, env: &mut Env) {
        let event = self.restart_learners();
        self.feed(env, event);
    }

    /// The event that names the learners. Each has to show anew that it has the whole log.
    fn restart_learners(&mut self) -> Event {
        self.caught_up.clear();
        self.touched.nodes = true;
        Event::Learners(self.log.change().map(|change| change.learners()).unwrap_or_default())
    }

    /// The loop ends, because a follow-up neither commits nor changes the role, and so causes no other.
    fn run(&mut self, env: &mut Env, mut event: Event, mut own: Option<WriteSet>) {
        let mut follow_ups = VecDeque::new();
        while self.stopped.is_none() {
            let step = self.raft.step(env, event);
            self.raft_wake = step.wake();
            let (step, outputs) = step.adopt(|message| message);
            self.step.extend(step);
            for output in outputs {
                if let Err(reason) = self.on_output(output, &mut own, &mut follow_ups) {
                    return self.stop(reason);
                }
            }
            event = match follow_ups.pop_front() {
                Some(FollowUp::Learners) => self.restart_learners(),
                Some(FollowUp::Read(token)) => Event::Read(token),
                None => return,
            };
        }
    }

    /// Handles one output. Fails with the reason why the member must stop.
    fn on_output(
        &mut self,
        output: RaftOutput,
        own: &mut Option<WriteSet>,
        follow_ups: &mut VecDeque<FollowUp>,
    ) -> Result<(), String> {
        match output {
            RaftOutput::Appended(entry) => {
                let writes = match own.take() {
                    Some(writes) => writes,
                    None => self.log.check_entry(&self.keys, &entry)?,
                };
                self.touched |= self.log.append(self.now, &entry, writes)?;
            }
            RaftOutput::RolledBack { after } => {
                self.touched |= self.log.roll_back(self.now, after)?
            }
            RaftOutput::Committed(seqno) => {
                self.committed(seqno)?;
                for read in self.reads.take_early() {
                    follow_ups.push_back(FollowUp::Read(self.reads.add(read)));
                }
            }
            RaftOutput::Refused(refusal) => {
                unreachable!("only what is admitted is appended, but: {refusal}")
            }
            RaftOutput::Role { role, .. } => self.on_role(role, follow_ups),
            RaftOutput::CleanUp => self.clean_up = true,
            RaftOutput::CaughtUp(node) => {
                self.caught_up.insert(node);
            }
            RaftOutput::Retired => {
                self.role_changed = true;
                self.notice(Notice::Retired);
            }
            RaftOutput::Inconsistent(what) => self.notice(Notice::Inconsistent(what.to_owned())),
            RaftOutput::ReadReady { token, seqno } => {
                assert!(
                    seqno <= self.log.store().commit_idx(),
                    "what is committed has been executed"
                );
                if let Some(read) = self.reads.take(token) {
                    self.finish_read(read);
                }
            }
            RaftOutput::ReadRefused { token, reason } => {
                if let Some(read) = self.reads.take(token) {
                    self.read_refused(read, reason);
                }
            }
        }
        Ok(())
    }

    fn on_role(&mut self, role: Role, follow_ups: &mut VecDeque<FollowUp>) {
        self.role_changed = true;
        self.caught_up.clear();
        if role == Role::Leader {
            self.clean_up = true;
            self.applicants.lead(self.now);
            follow_ups.push_back(FollowUp::Learners);
            return;
        }
        for read in self.reads.take_early() {
            self.read_refused(read, Refusal::NotLeader);
        }
    }

    /// Applies the commit of everything up to `seqno`.
    fn committed(&mut self, seqno: Seqno) -> Result<(), String> {
        let known = self.log.store().commit_idx();
        file_committed(self.log.recent(), known + 1..seqno + 1, self.leads());
        let before = self.raft.view_at(known);
        while let Some((at, writes, touched)) = self.log.commit_next(seqno)? {
            self.touched |= touched;
            self.clean_up |= touched.nodes;
            self.take_snapshot_if_due(at, &writes)?;
        }
        let new_view = self.raft.view_at(seqno) != before;
        let raft = &self.raft;
        let decided = self.waits.decide(seqno, new_view, |tx| raft.status(tx.view, tx.seqno));
        for (waiter, status) in decided {
            self.answer_waiter(waiter, status);
        }
        let tx = self.committed_tx();
        self.notice(Notice::Committed(tx));
        Ok(())
    }
}
