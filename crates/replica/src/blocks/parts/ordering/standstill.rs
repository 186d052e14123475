//! Names the producers that a producer waits for. [`crate::blocks::parts::waiting`] has the rules.

use quorate_consensus::core::{Core, Time};
use quorate_crypto::threshold::NodeIndex;
use quorate_ledger::chain::view::certificate_quorum;
use quorate_ledger::encoding::ids::BlockId;

use super::Ordering;
use super::producer::Producing;
use crate::api::{Awaited, MissingMember, WaitingFor};
use crate::blocks::api::Silence;
use crate::blocks::parts::ledger::Chain;
use crate::blocks::parts::waiting::{Watch, awaited_block, patience};
use crate::blocks::pool::Pool;
use crate::limits::{STATUS_MAX_MS, STATUS_MS};

impl<C: Core> Producing<C> {
    /// The time of two statuses, in milliseconds.
    pub(super) fn unheard_ms(&self) -> u64 {
        2 * self.patience().max(STATUS_MAX_MS) + STATUS_MS
    }
}

impl<C: Core> Ordering<C> {
    /// What this producer waits for; `None` while the group makes progress.
    pub(crate) fn waiting_for(
        &self,
        now: Time,
        chain: &Chain,
        pool: &Pool,
        watch: &Watch,
    ) -> Option<WaitingFor> {
        let producing = self.producing.as_ref()?;
        if producing.is_behind(chain.head.id) {
            return awaited_block(now, chain, producing.since_progress());
        }
        self.awaited_producers(now, chain.head.id, pool, watch)
            .or_else(|| self.awaited_quorum(now, watch))
    }

    fn awaited_producers(
        &self,
        now: Time,
        head: BlockId,
        pool: &Pool,
        watch: &Watch,
    ) -> Option<WaitingFor> {
        let producing = self.producing.as_ref()?;
        let since = producing.since_progress();
        // Without trxs a leader has nothing to propose, so the group does not wait for it.
        let idle = producing.has_leader() && pool.is_empty() && self.pending.is_none();
        if idle || now < since.after(patience(producing.view.interval_ms)) {
            return None;
        }
        let committee = producing.committee;
        let silent = |spoke: &dyn Fn(&NodeIndex) -> bool| -> Vec<NodeIndex> {
            committee.members().filter(|m| *m != producing.me && !spoke(m)).collect()
        };
        let (what, mut missing, needed) = if let Some(hold) = &producing.hold {
            let answered = |member: &NodeIndex| hold.has_answered(member);
            if self.silence(head) == Some(Silence::Forgotten) {
                // AMN-1 needs answers from so many others; this member itself does not count.
                let others = committee.correct().min(committee.size() - 1);
                (Awaited::Join, silent(&answered), others + 1)
            } else {
                (Awaited::Epoch, silent(&answered), committee.correct())
            }
        } else if let Some(pending) = &self.pending {
            let voted = |member: &NodeIndex| self.votes.has(pending.id(), pending.hash, *member);
            let needed = certificate_quorum(committee.size(), producing.view.format);
            (Awaited::Certificate, silent(&voted), needed)
        } else if producing.core.as_ref().is_some_and(|core| core.epoch() > self.next_epoch) {
            // Its core knows nothing of the epoch in progress, but producers that run send statuses.
            let runs = |member: &NodeIndex| {
                let heard = watch.last_heard(&producing.view.producers[member.get()].member);
                heard.is_some_and(|at| at.after(2 * STATUS_MAX_MS) > now)
            };
            let mut missing = silent(&runs);
            missing.push(producing.me);
            (Awaited::Epoch, missing, committee.correct())
        } else {
            let awaited = producing.core.as_ref().map(C::awaited).unwrap_or_default();
            (Awaited::Epoch, awaited.into_iter().collect(), committee.correct())
        };
        let there = committee.size() - missing.len();
        // This member may not have done its part either, but its operator need not look for it.
        missing.retain(|member| *member != producing.me);
        let producers = &producing.view.producers;
        let members = missing.iter().map(|m| watch.missing(producers[m.get()].member));
        (!missing.is_empty()).then(|| WaitingFor {
            what,
            since,
            members: members.collect(),
            there: Some(there),
            needed,
        })
    }

    /// The other producers that have missed two statuses (STA-1). A producer that runs and has its keys sends a
    /// status, a vote or a mark in that time, also in an idle group.
    pub(crate) fn unheard(&self, now: Time, watch: &Watch) -> impl Iterator<Item = MissingMember> {
        self.producing.iter().flat_map(move |producing| {
            let longest = producing.unheard_ms();
            let others = producing.committee.members().filter(move |m| *m != producing.me);
            let others =
                others.map(move |m| watch.missing(producing.view.producers[m.get()].member));
            others.filter(move |member| member.since.max(producing.opened).after(longest) <= now)
        })
    }

    /// The producers that a group with a leader lacks for its next epoch. An idle group has no
    /// epochs, so only the statuses show which producers run.
    fn awaited_quorum(&self, now: Time, watch: &Watch) -> Option<WaitingFor> {
        let committee = self.producing.as_ref().filter(|p| p.has_leader())?.committee;
        let members: Vec<_> = self.unheard(now, watch).collect();
        let (there, needed) = (committee.size() - members.len(), committee.correct());
        let since = members.iter().map(|member| member.since).max().filter(|_| there < needed)?;
        Some(WaitingFor { what: Awaited::Epoch, since, members, there: Some(there), needed })
    }
}
