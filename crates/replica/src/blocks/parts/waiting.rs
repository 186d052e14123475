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
use quorate_consensus::core::Time;
use quorate_consensus::image::Image;
use quorate_crypto::member::MemberPublicKey;
use quorate_crypto::threshold::NodeIndex;
use quorate_ledger::chain::view::View;
use quorate_ledger::encoding::ids::BlockId;

use super::ledger::Chain;
use super::local::Local;
use crate::api::{Awaited, MissingMember, WaitingFor};
use crate::limits::STANDSTILL_MS;

/// How long a group with this epoch interval may take from the end of one epoch to the end of the
/// next before it counts as standing still. This member proposes after up to one interval, and the
/// slowest of the others after up to one more.
pub(crate) const fn patience(interval_ms: u64) -> u64 {
    interval_ms.saturating_mul(2).saturating_add(STANDSTILL_MS)
}

/// What a member waits for that has expected a block since `since` and cannot name producers.
pub(crate) fn awaited_block(now: Time, chain: &Chain, since: Time) -> Option<WaitingFor> {
    let view = chain.view();
    (now >= since.after(patience(view.interval_ms))).then(|| WaitingFor {
        what: Awaited::Block,
        since,
        members: Vec::new(),
        there: None,
        needed: Committee::new(view.producers.len()).correct(),
    })
}

/// The progress that this node last saw.
#[derive(Debug, Image)]
pub(crate) struct Watch {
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
    refused: bool,
}

impl Watch {
    pub(crate) fn new(now: Time) -> Self {
        let (heard, head, trxs_wait) = (BTreeMap::new(), BlockId(0), false);
        Self { opened: now, heard, head, trxs_wait, trxs_wait_since: now, refused: false }
    }

    /// Notes that a peer has refused to send the ledger.
    pub(crate) const fn note_refusal(&mut self) {
        self.refused = true;
    }

    /// Whether a peer has refused since the head last advanced.
    pub(crate) const fn is_refused(&self) -> bool {
        self.refused
    }

    /// When a frame or mark of this producer last arrived.
    pub(crate) fn last_heard(&self, member: &MemberPublicKey) -> Option<Time> {
        self.heard.get(member).copied()
    }

    pub(crate) fn missing(&self, member: MemberPublicKey) -> MissingMember {
        MissingMember { member, since: self.last_heard(&member).unwrap_or(self.opened) }
    }

    /// Notes that a frame with a valid signature, or a mark, has arrived from a producer of `view` at this time.
    pub(crate) fn heard_at(&mut self, at: Time, view: &View, sender: NodeIndex) {
        let producers = &view.producers;
        let Some(member) = producers.get(sender.get()).map(|producer| producer.member) else {
            return;
        };
        self.heard.entry(member).and_modify(|last| *last = at.max(*last)).or_insert(at);
        if self.heard.len() > producers.len() {
            self.heard.retain(|heard, _| producers.iter().any(|p| p.member == *heard));
        }
    }

    /// Notes the progress of this turn. Called at the end of each turn.
    pub(crate) fn look_at_progress(&mut self, local: &Local, trxs_wait: bool) {
        let head = local.head_id();
        // An idle node may have run no turn for a while before its first trx came.
        if self.head != head || !trxs_wait || !self.trxs_wait {
            self.trxs_wait_since = local.now;
        }
        self.refused &= self.head == head;
        self.head = head;
        self.trxs_wait = trxs_wait;
    }

    /// What a member that is no producer waits for.
    pub(crate) fn awaited_by_follower(&self, now: Time, chain: &Chain) -> Option<WaitingFor> {
        awaited_block(now, chain, self.trxs_wait_since)
    }

    /// What a node without the genesis documents waits for, if no peer has answered it.
    pub(crate) fn awaited_documents(&self, local: &Local) -> Option<WaitingFor> {
        let since = self.opened;
        (local.now >= since.after(STANDSTILL_MS)).then(|| WaitingFor {
            what: Awaited::Join,
            since,
            members: vec![self.missing(local.config.descriptor.owner)],
            there: Some(0),
            needed: 1,
        })
    }
}
