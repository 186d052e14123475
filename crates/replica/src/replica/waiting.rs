//! Finds out what the group waits for while it makes no progress, and which members are missing.
//!
//! | this node | the group counts as standing still when | members named as missing |
//! |---|---|---|
//! | a producer | no epoch has ended for [`patience`]; in `bft`, while trxs wait | producers whose part in the epoch, or vote for the block, has not arrived |
//! | a producer in `bft` | also without trxs: more than `f` producers have missed two statuses | those producers |
//! | a producer that is still silent after a start (REC-1, AMN-1) | the same | producers that have not answered it |
//! | a producer that begins in a later epoch (AMN-1) | the same | producers that send no statuses |
//! | a producer that is behind | the same | none: the node lacks blocks that others have |
//! | any other member | its trxs have waited for [`patience`] without any new block | none: only producers can tell |
//! | a participant of a consensus change | a participant does not answer | participants that do not answer |
//! | a node without the genesis documents | no peer has sent them for [`STANDSTILL_MS`] | the owner, which the seed names |

use std::collections::BTreeMap;

use quorate_consensus::committee::Committee;
use quorate_consensus::core::{Core, Time};
use quorate_crypto::member::MemberPublicKey;
use quorate_crypto::threshold::NodeIndex;
use quorate_ledger::ids::{BlockId, ViewNumber};

use super::producing::Producing;
use super::{Chain, Replica};
use crate::api::{Awaited, MissingMember, Silence, WaitingFor};
use crate::limits::{STANDSTILL_MS, STATUS_MAX_MS, STATUS_MS};

/// How long a group with this epoch interval may take from the end of one epoch to the end of the
/// next before it counts as standing still. This member proposes after up to one interval, and the
/// slowest of the others after up to one more.
const fn patience(interval_ms: u64) -> u64 {
    interval_ms.saturating_mul(2).saturating_add(STANDSTILL_MS)
}

/// The progress that this node last saw.
#[derive(Debug)]
pub(super) struct Watch {
    /// When this process began to watch.
    opened: Time,
    /// When each other producer of the view in force was last heard.
    heard: BTreeMap<MemberPublicKey, Time>,
    /// The head, whether own trxs wait, and since when own trxs have waited while this was the
    /// head.
    head: BlockId,
    trxs_wait: bool,
    trxs_wait_since: Time,
    /// Whether a peer has refused to send a block that follows the head.
    pub(super) refused: bool,
}

impl Watch {
    pub(super) fn new(now: Time) -> Self {
        let (heard, head, trxs_wait) = (BTreeMap::new(), BlockId(0), false);
        Self { opened: now, heard, head, trxs_wait, trxs_wait_since: now, refused: false }
    }

    fn missing(&self, member: MemberPublicKey) -> MissingMember {
        MissingMember { member, since: self.heard.get(&member).copied().unwrap_or(self.opened) }
    }
}

impl<C: Core> Replica<C> {
    /// Notes that a producer sent a frame with a valid signature.
    pub(super) fn heard(&mut self, view: ViewNumber, sender: NodeIndex) {
        let Some(producing) = self.producing.as_ref().filter(|p| p.view.number == view) else {
            return;
        };
        let producers = &producing.view.producers;
        let Some(member) = producers.get(sender.get()).map(|producer| producer.member) else {
            return;
        };
        self.watch.heard.insert(member, self.now);
        if self.watch.heard.len() > producers.len() {
            self.watch.heard.retain(|heard, _| producers.iter().any(|p| p.member == *heard));
        }
    }

    /// Notes the progress of this turn. Called at the end of each turn.
    pub(super) fn look_at_progress(&mut self) {
        let head = self.chain.as_ref().map_or(BlockId(0), |chain| chain.head.id);
        let trxs_wait = self.pool.has_own();
        // An idle node may have run no turn for a while before its first trx came.
        if self.watch.head != head || !trxs_wait || !self.watch.trxs_wait {
            self.watch.trxs_wait_since = self.now;
        }
        self.watch.refused &= self.watch.head == head;
        self.watch.head = head;
        self.watch.trxs_wait = trxs_wait;
    }

    /// What the group waits for; `None` while it makes progress. Called in every turn.
    pub(super) fn waiting_for(&self) -> Option<WaitingFor> {
        let Some(chain) = &self.chain else { return self.awaited_documents() };
        let order = match &self.producing {
            Some(producing) if producing.is_behind(chain.head.id) => {
                self.awaited_block(chain, producing.since_progress())
            }
            Some(producing) => {
                self.awaited_producers(producing).or_else(|| self.awaited_quorum(producing))
            }
            None => self.awaited_block(chain, self.watch.trxs_wait_since),
        };
        order.or_else(|| self.awaited_answers())
    }

    fn awaited_documents(&self) -> Option<WaitingFor> {
        let since = self.watch.opened;
        (self.now >= since.after(STANDSTILL_MS)).then(|| WaitingFor {
            what: Awaited::Join,
            since,
            members: vec![self.watch.missing(self.config.descriptor.owner)],
            there: Some(0),
            needed: 1,
        })
    }

    fn awaited_producers(&self, producing: &Producing<C>) -> Option<WaitingFor> {
        let since = producing.since_progress();
        // Without trxs a leader has nothing to propose, so the group does not wait for it.
        let idle = producing.has_leader() && self.pool.is_empty() && self.pending.is_none();
        if idle || self.now < since.after(patience(producing.view.interval_ms)) {
            return None;
        }
        let committee = producing.committee;
        let silent = |spoke: &dyn Fn(&NodeIndex) -> bool| -> Vec<NodeIndex> {
            committee.members().filter(|m| *m != producing.me && !spoke(m)).collect()
        };
        let (what, mut missing, needed) = if let Some(hold) = &producing.hold {
            let answered = |member: &NodeIndex| hold.has_answered(member);
            if self.silence() == Some(Silence::Forgotten) {
                // AMN-1 needs answers from so many others; this member itself does not count.
                let others = committee.correct().min(committee.size() - 1);
                (Awaited::Join, silent(&answered), others + 1)
            } else {
                (Awaited::Epoch, silent(&answered), committee.correct())
            }
        } else if let Some(pending) = &self.pending {
            let voted = |member: &NodeIndex| self.votes.has(pending.id(), pending.hash, *member);
            (Awaited::Certificate, silent(&voted), committee.certificate())
        } else if producing.core.as_ref().is_some_and(|core| core.epoch() > self.next_epoch) {
            // Its core knows nothing of the epoch in progress, but producers that run send statuses.
            let runs = |member: &NodeIndex| {
                let heard = self.watch.heard.get(&producing.view.producers[member.get()].member);
                heard.is_some_and(|at| at.after(2 * STATUS_MAX_MS) > self.now)
            };
            let mut missing = silent(&runs);
            missing.push(producing.me);
            (Awaited::Epoch, missing, committee.correct())
        } else {
            let awaited = producing.core.as_ref().map(C::awaited).unwrap_or_default();
            (Awaited::Epoch, awaited.into_iter().collect(), committee.correct())
        };
        let there = committee.size() - missing.len();
        // This member may not have done its part either, but nobody has to look for it.
        missing.retain(|member| *member != producing.me);
        let producers = &producing.view.producers;
        let members = missing.iter().map(|m| self.watch.missing(producers[m.get()].member));
        (!missing.is_empty()).then(|| WaitingFor {
            what,
            since,
            members: members.collect(),
            there: Some(there),
            needed,
        })
    }

    /// The producers that a group with a leader lacks for its next epoch. An idle group has no
    /// epochs, so only the statuses (STA-1) show which producers run.
    fn awaited_quorum(&self, producing: &Producing<C>) -> Option<WaitingFor> {
        let longest = 2 * producing.patience().max(STATUS_MAX_MS) + STATUS_MS;
        if !producing.has_leader() || self.now < producing.opened.after(longest) {
            return None;
        }
        let committee = producing.committee;
        let others = committee.members().filter(|member| *member != producing.me);
        let others = others.map(|m| self.watch.missing(producing.view.producers[m.get()].member));
        let members: Vec<_> =
            others.filter(|member| member.since.after(longest) <= self.now).collect();
        let (there, needed) = (committee.size() - members.len(), committee.correct());
        let since = members.iter().map(|member| member.since).max().filter(|_| there < needed)?;
        Some(WaitingFor { what: Awaited::Epoch, since, members, there: Some(there), needed })
    }

    fn awaited_block(&self, chain: &Chain, since: Time) -> Option<WaitingFor> {
        let view = chain.view();
        (self.now >= since.after(patience(view.interval_ms))).then(|| WaitingFor {
            what: Awaited::Block,
            since,
            members: Vec::new(),
            there: None,
            needed: Committee::new(view.producers.len()).correct(),
        })
    }

    /// The participants whose answers a consensus change lacks: it needs one from each.
    fn awaited_answers(&self) -> Option<WaitingFor> {
        let lacking = self.change.as_ref()?.unanswered(self.now)?;
        let there = lacking.participants - lacking.members.len();
        let members = lacking.members.into_iter();
        Some(WaitingFor {
            what: Awaited::ConsensusChange,
            since: lacking.began,
            members: members.map(|(member, since)| MissingMember { member, since }).collect(),
            there: Some(there),
            needed: lacking.participants,
        })
    }
}

#[cfg(test)]
mod tests;
