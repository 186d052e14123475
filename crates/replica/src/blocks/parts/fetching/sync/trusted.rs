//! Checks that a state continues the blocks that this node trusts (BST-10).

use quorate_consensus::core::TileId;
use quorate_consensus::image::Image;
use quorate_crypto::hash::Digest;
use quorate_ledger::chain::header::BlockHeader;
use quorate_ledger::encoding::ids::BlockId;

use crate::blocks::api::GroupConfig;
use crate::blocks::history::{leaf_in, path_tiles};
use crate::blocks::parts::ledger::Chain;
use crate::blocks::wire::Tiles;

/// The history of a state has another block in place of a trusted one.
pub(super) struct OtherPast(pub(super) BlockId);

/// Trusted blocks that are not known to be in the history of a state, with their hashes.
#[derive(Clone, Image)]
pub(super) struct Trusted(Vec<(BlockId, Digest)>);

impl Trusted {
    /// The node's head and that of its anchor. An upgrade may have left a block before format 5 out of the history.
    pub(super) fn of(config: &GroupConfig, chain: &Chain) -> Self {
        let has_history = chain.header.as_ref().is_some_and(|head| head.history().is_some());
        let head = has_history.then_some((chain.head.id, chain.head.hash));
        let anchor = config.anchor_hash.map(|hash| (config.anchor_head, hash));
        Self(head.into_iter().chain(anchor).collect())
    }

    /// Whether the block with this header can follow them all. It then keeps those that its history has to show.
    pub(super) fn may_lead_to(&mut self, header: &BlockHeader) -> bool {
        let fits = |(id, hash): &(BlockId, Digest)| match *id {
            id if id < header.id => header.history().is_some(),
            id => id > header.id || *hash == header.hash(),
        };
        let all_fit = self.0.iter().all(fits);
        if all_fit {
            self.0.retain(|(id, _)| *id < header.id);
        }
        all_fit
    }

    pub(super) fn are_found(&self) -> bool {
        self.0.is_empty()
    }

    /// The tiles that show them in the history of a later block.
    pub(super) fn tiles(&self, later: BlockId) -> Vec<TileId> {
        let mut ids: Vec<_> = self.0.iter().flat_map(|(id, _)| path_tiles(later, *id)).collect();
        ids.sort_unstable();
        ids.dedup();
        ids
    }

    /// Looks for them in the history of a header, as far as the tiles show it.
    pub(super) fn find(&mut self, header: &BlockHeader, tiles: &Tiles) -> Result<(), OtherPast> {
        let leaf = |id| leaf_in((header.id, header.history()?), id, tiles);
        self.0.retain(|(id, hash)| leaf(*id) != Some(*hash));
        self.0
            .iter()
            .find(|(id, _)| leaf(*id).is_some())
            .map_or(Ok(()), |(id, _)| Err(OtherPast(*id)))
    }
}
