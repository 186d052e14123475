//! What a chain of block format 5 knows of its past: the edge of the history, and the last takeover.

use quorate_consensus::core::{Record, Topic};
use quorate_consensus::image::Image;
use quorate_crypto::hash::Digest;
use quorate_ledger::chain::block::Block;
use quorate_ledger::chain::certificate::{Certificate, Takeover};
use quorate_ledger::chain::consensus_change::Contract;
use quorate_ledger::chain::group::GroupDescriptor;
use quorate_ledger::chain::header::BlockHeader;
use quorate_ledger::chain::history::is_blanked;
use quorate_ledger::encoding::codec::Canonical as _;
use quorate_ledger::encoding::ids::BlockId;
use quorate_ledger::encoding::proto::{Trx, TrxType};
use quorate_ledger::state::StateTree;

use super::{Chain, Ledger};
use crate::blocks::block_maker::{Lineage, LinkError};
use crate::blocks::history::Edge;
use crate::blocks::parts::Out;
use crate::executor::{self, RuleContext};

/// Note of [`Topic::Group`] with the edge of the history at the last stored state, or later.
pub(crate) const EDGE_NOTE: &[u8] = b"history";

pub(super) fn edge_note(edge: &Edge) -> Record {
    Record::Note { topic: Topic::Group, key: EDGE_NOTE.to_vec(), bytes: edge.to_bytes().into() }
}

/// Where format 5 begins in a ledger.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Image)]
pub(crate) struct Origin {
    /// The block with the upgrade; 0 in a group that was founded in format 5.
    pub(crate) block: BlockId,
    /// The number `L` of the upgrade.
    pub(crate) blanked: u64,
}

impl Chain {
    /// Notes where format 5 begins, once a view has it.
    pub(super) fn find_origin(&mut self) {
        if self.origin.is_some() || !self.view().format.proves_history() {
            return;
        }
        let first = &self.views[self.views.partition_point(|view| !view.format.proves_history())];
        let request = executor::proof(&self.state, first.nonce).and_then(|proof| proof.bundle.req);
        let (block, blanked) = (first.parent.0, request.map_or(0, |it| Contract::of(&it).blanked));
        self.origin = Some(Origin { block, blanked });
        self.edge.take_if(|edge| edge.blanked() != blanked);
        if self.head.id == BlockId(0) {
            self.edge = Some(Edge::new(self.head.hash, blanked));
        }
    }

    /// Whether a history with this `L` has zeros in place of a block's hash. Before the upgrade, its block is still
    /// to come.
    pub(crate) fn is_blank(&self, id: BlockId, blanked: u64) -> bool {
        is_blanked(id, blanked, self.origin.map_or(BlockId(u64::MAX), |origin| origin.block))
    }

    /// Appends the new head to the edge. Returns the records of the tiles that it fills.
    pub(super) fn extend_edge(&mut self, header: &BlockHeader, hash: Digest) -> Vec<Record> {
        let is_blank = self.edge.as_ref().is_some_and(|it| self.is_blank(header.id, it.blanked()));
        let Some(edge) = &mut self.edge else { return Vec::new() };
        let leaf = if is_blank { Digest::default() } else { hash };
        edge.push(leaf, header.digest().unwrap_or_default())
    }

    /// The root of the state before block 1, which follows from the genesis documents.
    pub(crate) fn genesis_root(&self) -> Digest {
        StateTree::of(&executor::genesis_state(&self.documents)).root()
    }

    /// The last block that a takeover has made; 0 if none.
    pub(crate) fn last_takeover(&self) -> BlockId {
        let commitments = self.header.as_ref().and_then(BlockHeader::commitments);
        commitments.map_or(BlockId(0), |commitments| commitments.last_takeover)
    }

    /// TKO-3: whether the owners have taken the head over, and have yet to end the view.
    pub(crate) fn is_being_taken_over(&self) -> bool {
        let takeover = self.certificate.as_ref().and_then(|certificate| certificate.takeover());
        takeover.is_some() && self.head.view == self.view().number
    }

    /// TKO-14: whether the head has ended a view by a takeover that the verifiers of release 0.5.0 never take.
    pub(crate) fn lacks_ordinary_block(&self) -> bool {
        let taken = self.certificate.as_ref().filter(|it| it.takeover().is_some());
        taken.is_some_and(|certificate| {
            let ended = self.view_of(self.head.id);
            ended.number < self.view().number
                && (certificate.signatures.is_empty()
                    || !Takeover::is_needed(ended.producers.len(), 1))
        })
    }

    /// What the next header says of the past. `None` if it has format 5 and this node lacks the edge.
    pub(crate) fn lineage(&self, descriptor: &GroupDescriptor) -> Option<Lineage> {
        if self.origin.is_none() {
            return Some(Lineage::default());
        }
        let owners = executor::next_owners(&RuleContext {
            descriptor,
            state: &self.state,
            keys: &self.keys,
        })
        .digest();
        Some(Lineage {
            history: self.edge.as_ref()?.root(),
            owners,
            last_takeover: self.last_takeover(),
        })
    }

    /// Checks what the next block says of the past, if it has format 5. A node without the edge takes the history
    /// on the word of the certificate, which only a block that waits for votes lacks.
    pub(crate) fn check_lineage(
        &self,
        block: &Block,
        certificate: Option<&Certificate>,
    ) -> Result<(), LinkError> {
        let header = &block.header;
        let Some(said) = header.commitments() else { return Ok(()) };
        if self.edge.as_ref().map_or(certificate.is_none(), |edge| edge.root() != said.history) {
            return Err(LinkError("history"));
        }
        match certificate.map(Certificate::takeover) {
            Some(Some(takeover)) => self.check_mark(block, takeover),
            // TKO-9: enough producers have returned in time.
            Some(None) if self.allows_takeover() && is_marked(block) => Ok(()),
            _ if said.last_takeover == self.last_takeover() => Ok(()),
            _ => Err(LinkError("last takeover")),
        }
    }

    /// Checks what the next block says of the past before this node signs for its takeover.
    pub(crate) fn check_takeover(
        &self,
        block: &Block,
        takeover: &Takeover,
    ) -> Result<(), LinkError> {
        if self.edge.as_ref().is_none_or(|edge| Some(edge.root()) != block.header.history()) {
            return Err(LinkError("history"));
        }
        self.check_mark(block, takeover)
    }

    /// TKO-2, TKO-3: the owners take over one ordinary block at most, and then one that is marked.
    fn check_mark(&self, block: &Block, takeover: &Takeover) -> Result<(), LinkError> {
        let base = takeover.base.hash();
        let is_first = base == self.head.hash;
        let is_second = self.header.as_ref().is_some_and(|head| head.previous == base);
        let said = block.header.commitments().map(|said| said.last_takeover);
        let is_ordinary = is_first && said == Some(self.last_takeover());
        let holds = is_ordinary || ((is_first || is_second) && is_marked(block));
        if holds { Ok(()) } else { Err(LinkError("last takeover")) }
    }
}

/// TKO-3: whether a block names itself as the last takeover, and has only what ends the view.
fn is_marked(block: &Block) -> bool {
    let kinds: Vec<_> = block.trxs.iter().take(3).filter_map(Trx::trx_type).collect();
    block.header.commitments().is_some_and(|said| said.last_takeover == block.header.id)
        && block.header.next_view().is_some()
        && matches!(kinds[..], [TrxType::Consensus] | [TrxType::Govern, TrxType::Consensus])
}

impl Ledger {
    /// Takes the edge of all blocks up to the head, and records it.
    pub(crate) fn set_edge(&mut self, edge: Edge, out: &mut Out) {
        assert_eq!(edge.size(), self.head_id().0 + 1, "the edge ends with the head");
        out.record(edge_note(&edge));
        self.change_chain().edge = Some(edge);
    }

    /// Drops an edge that was made for an upgrade with another `L`.
    pub(crate) fn drop_edge(&mut self) {
        self.change_chain().edge = None;
    }
}
