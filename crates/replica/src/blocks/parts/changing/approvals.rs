//! Counts the votes that wait in the pool, because a view without its quorum orders no proposal.
//!
//! | line | rule |
//! |---|---|
//! | APR-1 | From block format 5 on every node keeps gossiped GOVERN trxs, so that its owner can see and approve them. |
//! | APR-2 | When they have waited for [`POOL_COUNT_MS`] without a block, or for [`HANDOVER_LATEST_MS`] beside blocks that leave them out, a change counts as approved if a block of one of them alone would approve it. |
//! | APR-3 | The signer of the request sends all votes that it knows in one trx of its own. So they outlast its restart, and fit into the block of a takeover. |
//! | APR-4 | A request counts only if its nonce follows one that counts. Otherwise its signer could take the last nonce, and no other change could replace its own. |

use std::collections::BTreeMap;

use quorate_consensus::core::{Core, Journal, Time};
use quorate_consensus::image::Image;
use quorate_crypto::hash::Digest;
use quorate_ledger::encoding::ids::{BlockId, TrxId};
use quorate_ledger::encoding::proto::{ChangeConsensusReq, TrxType};
use quorate_ledger::governance::{self, Message, Record, Tally};

use super::{Changing, Context};
use crate::blocks::parts::ledger::Chain;
use crate::blocks::parts::local::Local;
use crate::blocks::parts::mempool::Judge;
use crate::executor::authority::Authority;
use crate::executor::{self, CheckedTrx, Payload};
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

/// APR-1: whether every node keeps this trx if it is gossiped.
pub(crate) fn may_have_votes(local: &Local, trx: &CheckedTrx) -> bool {
    trx.kind == TrxType::Govern && local.view().is_some_and(|view| view.format.has_governance())
}

impl<C: Core> Context<'_, C> {
    /// The trxs in the pool whose votes the state would take, own ones first.
    fn votings<'s>(&'s self, chain: &Chain) -> Vec<Voting<'s>> {
        let (rules, now) = (self.local.rules(chain), self.local.time());
        let owners = governance::owners_or(&chain.state, &self.local.config.descriptor.owner);
        let voting = |trx: &'s CheckedTrx| {
            let admitted = trx.open(rules.descriptor, rules.keys).ok()?;
            let Payload::Govern(message) = &admitted.payload else { return None };
            let (offered, votes) = match &**message {
                Message::Propose { proposal, votes } => (Some(&**proposal), &votes[..]),
                Message::Vote { vote, .. } => (None, std::slice::from_ref(vote)),
                _ => return None,
            };
            // This reads the state, so it comes after the test above: thousands of erasure requests can wait here.
            executor::admit(&rules, trx, i64::MIN).ok()?;
            let id = message.proposal_id()?;
            let record = Record::after(&chain.state, &owners, now, (&id, offered), votes).ok()?;
            Some((trx, id, record))
        };
        self.pool.govern_trxs().filter_map(voting).collect()
    }

    /// The proposals that wait in the pool or have votes there, with these and the stored ones.
    pub(crate) fn waiting_proposals(&self, chain: &Chain) -> BTreeMap<Digest, Record> {
        merged(&self.votings(chain))
    }

    /// APR-3: the messages in which this member has to send all votes on its own requests, by proposal.
    pub(crate) fn votes_to_send(&self) -> Vec<(Digest, Message)> {
        let Some(chain) = self.local.chain().filter(|chain| chain.allows_takeover()) else {
            return Vec::new();
        };
        let (votings, me) = (self.votings(chain), self.local.me().to_string());
        let mut records = merged(&votings);
        for (trx, id, record) in &votings {
            if self.pool.is_own(&trx.id) && record.tally() == Tally::Approved {
                records.remove(id);
            }
        }
        records.retain(|_, record| {
            let is_own =
                record.proposal.change().is_some_and(|request| request.sender_pubkey == me);
            is_own && record.tally() == Tally::Approved
        });
        let message = |record: Record| Message::Propose {
            proposal: Box::new(record.proposal),
            votes: record.votes,
        };
        records.into_iter().map(|(id, record)| (id, message(record))).collect()
    }
}

impl<C: Core> Changing<C> {
    /// APR-2: notes a trx that may enter the pool.
    pub(crate) fn count_later(&mut self, local: &Local, trx: &CheckedTrx) {
        if self.approvals.count_at.is_none() && may_have_votes(local, trx) {
            self.approvals.count_at = Some(local.now.after(POOL_COUNT_MS));
            self.approvals.since = local.now;
        }
    }

    /// The rules for the pool, with the changes that have enough approvals there (APR-2).
    pub(crate) fn judge<'a>(&'a self, local: &'a Local) -> Judge<'a, C::Generation> {
        Judge::new(local, &self.approvals.requests)
    }

    /// Notes the head, and plans the next count. Returns whether the head is new.
    pub(crate) fn note_head(&mut self, now: Time, head: BlockId) -> bool {
        let approvals = &mut self.approvals;
        let before = approvals.head.replace(head);
        if before != Some(head) {
            let is_urgent = before.is_none() || !approvals.requests.is_empty();
            let latest = approvals.since.after(HANDOVER_LATEST_MS);
            let later = approvals.count_at.map(|_| now.after(POOL_COUNT_MS).min(latest));
            approvals.count_at = if is_urgent { Some(now) } else { later };
        }
        before != Some(head)
    }

    pub(crate) fn is_count_due(&self, now: Time) -> bool {
        self.approvals.count_at.is_some_and(|at| at <= now)
    }

    /// Counts the votes in the pool. Returns whether other changes are approved than before.
    pub(crate) fn recount<J: Journal>(&mut self, cx: &Context<'_, C>, journal: &J) -> bool {
        let (requests, trxs) = self.count(cx, journal).into_iter().unzip();
        let count_at = cx.pool.govern_trxs().next().map(|_| cx.local.now.after(POOL_COUNT_MS));
        let counted =
            Approvals { requests, trxs, count_at, since: cx.local.now, head: self.approvals.head };
        std::mem::replace(&mut self.approvals, counted).requests != self.approvals.requests
    }

    /// APR-2, APR-4.
    fn count<J: Journal>(
        &self,
        cx: &Context<'_, C>,
        journal: &J,
    ) -> Vec<(ChangeConsensusReq, TrxId)> {
        let Some(chain) = cx.local.chain().filter(|chain| chain.allows_takeover()) else {
            return Vec::new();
        };
        let mut approved: Vec<(ChangeConsensusReq, TrxId)> = Vec::new();
        for (trx, _, record) in cx.votings(chain) {
            if let Some(request) = record.proposal.change()
                && record.tally() == Tally::Approved
                && approved.iter().all(|(known, _)| known != request)
                && let Some((_, planned)) = cx.plan_alone(cx.local.block_clock(), journal, &[trx])
            {
                let mut state = chain.state.clone();
                state.apply(&planned.writes);
                if governance::approved_change(&state).is_some_and(|it| it.request == *request) {
                    approved.push((request.clone(), trx.id));
                }
            }
        }
        approved.sort_by(|(one, _), (other, _)| {
            (one.nonce, &one.msg_hash).cmp(&(other.nonce, &other.msg_hash))
        });
        let first = *Authority::of(&cx.local.rules(chain)).approvable().start();
        let mut next = first.max(self.newest_nonce() + 1);
        approved.retain(|(request, _)| {
            let follows = request.nonce <= next;
            next += u64::from(request.nonce == next);
            follows
        });
        approved
    }
}
