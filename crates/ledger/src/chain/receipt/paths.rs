//! The trees of a block, built once for the receipts and claims of any number of its items.

use std::cell::OnceCell;

use super::{ItemClaim, Receipt};
use crate::chain::block::{BatchLeaf, Block, ItemLeaf, Run, TrxLeaf, with_places};
use crate::chain::certificate::Certificate;
use crate::chain::legacy::result_tree;
use crate::chain::trx::batch::Batch;
use crate::encoding::merkle::MerkleTree;

/// Makes receipts and claims of a block's items. The items of a batch are hashed when the first of them is asked for.
#[derive(Debug)]
pub struct ItemPaths<'a> {
    block: &'a Block,
    trxs: MerkleTree,
    /// For each trx the place of its first item.
    firsts: Vec<u32>,
    batches: Vec<OnceCell<Option<Hashed<'a>>>>,
    /// Empty before format 5.
    runs: Vec<Run>,
    results: MerkleTree,
}

#[derive(Debug)]
struct Hashed<'a> {
    batch: Batch<'a>,
    items: Vec<&'a [u8]>,
    tree: MerkleTree,
}

impl<'a> ItemPaths<'a> {
    /// Builds the trees over transactions and results.
    #[must_use]
    pub fn new(block: &'a Block) -> Self {
        let runs = block.salting.as_ref().map(|it| Run::all(&it.secret, &block.results));
        Self {
            block,
            trxs: block.trx_tree(),
            firsts: with_places(&block.trxs).map(|(first, _)| first).collect(),
            batches: block.trxs.iter().map(|_| OnceCell::new()).collect(),
            results: runs.as_deref().map_or_else(|| result_tree(&block.results), Run::tree),
            runs: runs.unwrap_or_default(),
        }
    }

    /// The claim of the item at a place, which leaves its content closed. `None` before format 5.
    #[must_use]
    pub fn claim(&self, place: u32) -> Option<ItemClaim> {
        let index = self.firsts.partition_point(|first| *first <= place).checked_sub(1)?;
        let run_index = self.runs.partition_point(|run| run.last < place);
        Some(ItemClaim {
            index: index as u32,
            run: *self.runs.get(run_index)?,
            run_index: run_index as u32,
            run_path: self.results.proof(run_index)?,
            leaf: self.leaf(index, place)?,
            path: self.trxs.proof(index)?,
            disclosed: Vec::new(),
        })
    }

    fn leaf(&self, index: usize, place: u32) -> Option<ItemLeaf> {
        let (trx, first) = (&self.block.trxs[index], self.firsts[index]);
        if !trx.is_envelope() {
            let content = *self.block.salting.as_ref()?.contents.get(index)?;
            return (place == first)
                .then(|| ItemLeaf::Single(TrxLeaf { place, trx: trx.clone(), content }));
        }
        let hashed = self.batches[index].get_or_init(|| {
            let batch = trx.batch()?;
            Some(Hashed { batch, items: batch.stored_items().collect(), tree: batch.tree() })
        });
        let (Hashed { batch, items, tree }, at) = (hashed.as_ref()?, (place - first) as usize);
        Some(ItemLeaf::InBatch(BatchLeaf {
            first,
            head: batch.head,
            signature: batch.signature,
            index: at.try_into().ok()?,
            stored: items.get(at)?.to_vec(),
            path: tree.proof(at)?,
        }))
    }

    /// The receipt of the item at a place, in any format.
    #[must_use]
    pub fn receipt(&self, place: u32, certificate: &Certificate) -> Option<Receipt> {
        if self.block.salting.is_some() {
            return Some(Receipt::of_claim(
                self.claim(place)?,
                self.block.header.clone(),
                certificate.clone(),
            ));
        }
        Receipt::legacy(self.block, (&self.trxs, &self.results), place, certificate.clone())
    }
}
