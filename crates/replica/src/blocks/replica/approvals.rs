//! Counts the votes that wait in the pool, because a view of two or three that lacks a producer orders no proposal.
//!
//! | line | rule |
//! |---|---|
//! | APR-1 | From block format 5 on every node keeps gossiped GOVERN trxs, so that its owner can see and approve them. |
//! | APR-2 | When they have waited for [`POOL_COUNT_MS`] without a block, or for [`HANDOVER_LATEST_MS`] beside blocks that leave them out, a change counts as approved if a block of one of them alone would approve it. |
//! | APR-3 | The signer of the request sends all votes that it knows in one trx of its own. So they outlast its restart, and fit into the block of a takeover. |
//! | APR-4 | A request counts only if its nonce follows one that counts. Otherwise its signer could take the last nonce, and no other change could replace its own. |

use std::collections::BTreeMap;
use std::fmt::Display;

use quorate_consensus::core::{Core, Env, Journal, Time};
use quorate_consensus::image::Image;
use quorate_consensus::trace::Trace;
use quorate_crypto::hash::Digest;
use quorate_ledger::codec::Canonical as _;
use quorate_ledger::govern::{self, Message, Record, Tally};
use quorate_ledger::ids::{BlockId, TrxId};
use quorate_ledger::proto::{ChangeConsensusReq, TrxType};

use super::dropping::Scope;
use super::ledger::Chain;
use super::{Out, Replica};
use crate::executor::authority::{self, Authority};
use crate::executor::{self, Admitted, CheckedTrx, Payload, Refusal};
use crate::limits::{HANDOVER_LATEST_MS, POOL_COUNT_MS};

/// The consensus changes that have enough approvals in the pool.
#[derive(Clone, Default, Image)]
pub(super) struct Approvals {
    /// By ascending nonce.
    requests: Vec<ChangeConsensusReq>,
    /// For each request a trx that approves it.
    trxs: Vec<TrxId>,
    /// The head at the last turn.
    head: Option<BlockId>,
    count_at: Option<Time>,
    /// Since when that count waits.
    since: Time,
}

impl Approvals {
    pub(super) fn requests(&self) -> &[ChangeConsensusReq] {
        &self.requests
    }

    /// The trx in the pool that approves a request.
    pub(super) fn trx_for(&self, request: &ChangeConsensusReq) -> Option<&TrxId> {
        self.trxs.get(self.requests.iter().position(|known| known == request)?)
    }

    pub(super) const fn wake(&self) -> Option<Time> {
        self.count_at
    }
}

/// A trx in the pool, and the record that the state would have with its votes.
type Voting<'a> = (&'a CheckedTrx, Digest, Record);

/// Each proposal with the votes of all trxs.
fn merged(votings: &[Voting<'_>]) -> BTreeMap<Digest, Record> {
    let mut records = BTreeMap::new();
    for (_, id, record) in votings {
        let known = records.entry(*id).or_insert_with(|| record.clone());
        for vote in &record.votes {
            // The record of that trx has taken it, so this one does.
            let _ = known.add(*vote);
        }
    }
    records
}

impl<C: Core> Replica<C> {
    /// APR-1: whether this node keeps a gossiped trx.
    pub(super) fn keeps(&self, trx: &CheckedTrx) -> bool {
        self.ordering.is_producer() || self.may_have_votes(trx)
    }

    fn may_have_votes(&self, trx: &CheckedTrx) -> bool {
        trx.kind == TrxType::Govern && self.view().is_some_and(|view| view.format.has_history())
    }

    /// APR-2: notes a trx that may enter the pool.
    pub(super) fn count_later(&mut self, trx: &CheckedTrx) {
        if self.approvals.count_at.is_none() && self.may_have_votes(trx) {
            self.approvals.count_at = Some(self.now.after(POOL_COUNT_MS));
            self.approvals.since = self.now;
        }
    }

    fn governing(&self) -> impl Iterator<Item = &CheckedTrx> {
        let all = self.pool.of_kind(true).chain(self.pool.of_kind(false));
        all.map(|(_, trx)| trx).filter(|trx| trx.kind == TrxType::Govern)
    }

    /// The trxs in the pool whose votes the state would take, own ones first.
    fn votings(&self, chain: &Chain) -> Vec<Voting<'_>> {
        let (ground, now) = (Self::ground(&self.config, chain), self.time(self.now));
        let owners = govern::owners_or(&chain.state, &self.config.descriptor.owner);
        let voting = |trx| {
            let admitted = executor::admit(&ground, trx, i64::MIN).ok()?;
            let Payload::Govern(message) = &admitted.payload else { return None };
            let (offered, votes) = match &**message {
                Message::Propose { proposal, votes } => (Some(&**proposal), &votes[..]),
                Message::Vote { vote, .. } => (None, std::slice::from_ref(vote)),
                _ => return None,
            };
            let id = message.proposal_id()?;
            let record = Record::after(&chain.state, &owners, now, (&id, offered), votes).ok()?;
            Some((trx, id, record))
        };
        self.governing().filter_map(voting).collect()
    }

    /// The proposals that wait in the pool or have votes there, with these and the stored ones.
    pub(crate) fn waiting_proposals(&self, chain: &Chain) -> BTreeMap<Digest, Record> {
        merged(&self.votings(chain))
    }

    /// AUT-1: keeps a result out of the pool, unless the owners stand behind its request now and at the time `sent`.
    pub(super) fn admit_signer(
        &self,
        chain: &Chain,
        admitted: &Admitted,
        sent: i64,
    ) -> Result<(), Refusal> {
        if !chain.view().format.has_history() || !matches!(admitted.payload, Payload::Consensus(_))
        {
            return Ok(());
        }
        let (ground, time) = (
            Self::ground(&self.config, chain),
            self.pool.expiry_time(self.now, &self.ledger).max(sent),
        );
        let is_allowed = authority::request_of(&ground, admitted).is_some_and(|request| {
            self.approvals.requests.contains(request)
                || Authority::of(&ground).allows(request, time)
        });
        if is_allowed { Ok(()) } else { Err(Refusal::Unapproved) }
    }

    /// Counts if that is due, and lets the consensus change follow the approvals in state and pool.
    pub(super) fn follow_approvals<J: Journal<Error: Display>>(
        &mut self,
        env: &mut Env,
        journal: &J,
        out: &mut Out,
    ) {
        let Some(chain) = self.ledger.chain().filter(|it| it.view().format.has_history()) else {
            return;
        };
        let approvals = &mut self.approvals;
        let before = approvals.head.replace(chain.head.id);
        let mut has_changed = before != Some(chain.head.id);
        if has_changed {
            let is_urgent = before.is_none() || !approvals.requests.is_empty();
            let latest = approvals.since.after(HANDOVER_LATEST_MS);
            let later = approvals.count_at.map(|_| env.now.after(POOL_COUNT_MS).min(latest));
            approvals.count_at = if is_urgent { Some(env.now) } else { later };
        }
        if approvals.count_at.is_some_and(|at| at <= env.now) {
            self.send_known_votes(env, journal, out);
            let (requests, trxs) = self.count(journal).into_iter().unzip();
            let count_at = self.governing().next().map(|_| env.now.after(POOL_COUNT_MS));
            let counted =
                Approvals { requests, trxs, count_at, since: env.now, head: self.approvals.head };
            let before = std::mem::replace(&mut self.approvals, counted);
            if before.requests != self.approvals.requests {
                has_changed = true;
                self.sweep(Scope::System);
            }
        }
        if has_changed {
            self.wake_change(env, out);
        }
    }

    /// APR-3.
    fn send_known_votes<J: Journal<Error: Display>>(
        &mut self,
        env: &mut Env,
        journal: &J,
        out: &mut Out,
    ) {
        let Some(chain) = self.ledger.chain().filter(|chain| chain.allows_takeover()) else {
            return;
        };
        let (votings, me) = (self.votings(chain), self.config.member.public().to_string());
        let mut records = merged(&votings);
        for (trx, id, record) in &votings {
            if self.pool.is_own(&trx.id) && record.tally() == Tally::Approved {
                records.remove(id);
            }
        }
        for (id, record) in records {
            let is_own =
                record.proposal.change().is_some_and(|request| request.sender_pubkey == me);
            if !is_own || record.tally() != Tally::Approved {
                continue;
            }
            let message =
                Message::Propose { proposal: Box::new(record.proposal), votes: record.votes };
            let trx = self.sign(env, TrxType::Govern, &message.to_bytes());
            let text = match trx.and_then(|trx| self.accept(journal, trx, out)) {
                Ok(trx) => format!("trx {trx} has the votes on proposal {id}"),
                Err(error) => format!("cannot send the votes on proposal {id}: {error}"),
            };
            out.trace(Trace::said("APR-3", text));
        }
    }

    /// APR-2, APR-4.
    fn count<J: Journal>(&self, journal: &J) -> Vec<(ChangeConsensusReq, TrxId)> {
        let Some(chain) = self.ledger.chain().filter(|chain| chain.allows_takeover()) else {
            return Vec::new();
        };
        let mut approved: Vec<(ChangeConsensusReq, TrxId)> = Vec::new();
        for (trx, _, record) in self.votings(chain) {
            if let Some(request) = record.proposal.change()
                && record.tally() == Tally::Approved
                && approved.iter().all(|(known, _)| known != request)
                && let Some((_, planned)) = self.plan_alone(self.now, journal, &[trx])
            {
                let mut state = chain.state.clone();
                state.apply(&planned.writes);
                if govern::approved_change(&state).is_some_and(|it| it.request == *request) {
                    approved.push((request.clone(), trx.id));
                }
            }
        }
        approved.sort_by(|(one, _), (other, _)| {
            (one.nonce, &one.msg_hash).cmp(&(other.nonce, &other.msg_hash))
        });
        let first = *Authority::of(&Self::ground(&self.config, chain)).approvable().start();
        let mut next = first.max(self.changing.newest_nonce() + 1);
        approved.retain(|(request, _)| {
            let follows = request.nonce <= next;
            next += u64::from(request.nonce == next);
            follows
        });
        approved
    }
}
