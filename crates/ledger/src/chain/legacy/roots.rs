//! The roots in a header of formats 1 to 4.

use prost::Message as _;
use quorate_crypto::hash::Digest;

use crate::chain::header::Roots;
use crate::chain::result::TrxResult;
use crate::chain::view::View;
use crate::encoding::format::Format;
use crate::encoding::merkle::{MerkleTree, leaf_hash};
use crate::encoding::proto::Trx;

impl Roots {
    /// The roots of a block in this format, with zeros for that of the state; `next_view` is the view that the block
    /// makes. `None` in format 1. For format 5 see [`Block::salted`](crate::chain::block::Block::salted).
    #[must_use]
    pub fn new(format: Format, results: &[TrxResult], next_view: Option<&View>) -> Option<Self> {
        let announced = || next_view.map(View::announcement).unwrap_or_default();
        format.has_results().then(|| Self {
            result_root: result_tree(results).root(),
            checkpoint_root: Digest::default(),
            next_view: format.announces_views().then(announced),
            format: format.has_state_root().then_some(format),
            commitments: None,
        })
    }
}

/// The Merkle tree over trxs. Leaf: the trx's full protobuf encoding.
#[must_use]
pub fn trx_tree(trxs: &[Trx]) -> MerkleTree {
    MerkleTree::from_leaves(trxs.iter().map(Trx::encode_to_vec))
}

/// The Merkle tree over the results of a block's trxs, in the order of the trxs.
#[must_use]
pub fn result_tree(results: &[TrxResult]) -> MerkleTree {
    MerkleTree::from_leaf_hashes(results.iter().map(|result| leaf_hash(&result.leaf())).collect())
}
