//! Makes the field `parties` for a claim, from a state and from the blocks that have written the claim's values.

use std::collections::{BTreeMap, BTreeSet};

use quorate_crypto::member::MemberPublicKey;

use super::rows::{Rows, written};
use super::{PartiesProof, writer_of};
use crate::chain::block::{Block, ItemLeaf};
use crate::chain::header::HEADER_BYTES;
use crate::chain::map_write::Version;
use crate::chain::receipt::{ItemClaim, ItemPaths};
use crate::chain::trx::Sender;
use crate::encoding::ids::BlockId;
use crate::encoding::limits::{MAX_CLAIMED_KEYS, MAX_PAGE_BYTES};
use crate::proofs::ProofError;
use crate::proofs::anchored::{Basis, Earlier, Facts, Proof};
use crate::state::entry::Discloser;
use crate::state::{State, StateTree};

/// A [`PartiesProof`] that is being made. The caller can finish it at any time: a value whose block it has not taken
/// gets only its account as its writer.
#[derive(Debug)]
pub struct PartiesGatherer {
    facts: Facts,
    /// The places of the items that it wants, by their blocks.
    wanted: BTreeMap<BlockId, Vec<u32>>,
    blocks: Vec<(Earlier, Vec<ItemClaim>)>,
    senders: BTreeMap<Version, Sender>,
    bytes: usize,
}

impl PartiesGatherer {
    /// Begins for the claim of a proof. It wants the newest writes.
    pub fn new(proof: &Proof) -> Result<Self, ProofError> {
        proof.claimed().map(Self::of)
    }

    /// Begins for what a proof says.
    #[must_use]
    pub fn of(mut facts: Facts) -> Self {
        let versions = BTreeSet::from_iter(written(&mut facts).map(|(version, _)| version));
        let mut wanted: BTreeMap<_, Vec<_>> = BTreeMap::new();
        for Version { block, place } in versions.into_iter().rev().take(MAX_CLAIMED_KEYS) {
            wanted.entry(block).or_default().push(place);
        }
        Self { facts, wanted, blocks: Vec::new(), senders: BTreeMap::new(), bytes: 0 }
    }

    /// The blocks that it wants, newest first.
    pub fn wanted(&self) -> impl Iterator<Item = BlockId> {
        self.wanted.keys().rev().copied()
    }

    /// Takes a block that it wants, with its path in the history of the claim's block.
    pub fn take(&mut self, earlier: Earlier, block: &Block) {
        let Some(places) = self.wanted.remove(&block.header.id) else { return };
        let (paths, mut items) = (ItemPaths::new(block), Vec::new());
        self.bytes += HEADER_BYTES + 32 * earlier.path.len();
        for item in places.into_iter().filter_map(|place| paths.claim(place)) {
            if self.bytes > MAX_PAGE_BYTES {
                self.wanted.clear();
                break;
            }
            let Some(sender) = writer_of(&item, &block.header) else { continue };
            self.senders
                .insert(Version { block: block.header.id, place: item.leaf.place() }, sender);
            self.bytes += 32 * (item.path.len() + item.run_path.len());
            self.bytes += match &item.leaf {
                ItemLeaf::Single(leaf) => leaf.trx.data.len(),
                ItemLeaf::InBatch(leaf) => leaf.stored.len() + 32 * leaf.path.len(),
            };
            items.push(item);
        }
        if !items.is_empty() {
            self.blocks.push((earlier, items));
        }
    }

    /// The field. `state` is that after the block of `basis`, or without one after the proof's own header. `committee`
    /// has the producers that can have signed that header.
    pub fn finish(
        mut self,
        basis: Option<Basis>,
        (state, tree, discloser): (&State, &StateTree, &Discloser),
        committee: &[MemberPublicKey],
    ) -> Result<PartiesProof, ProofError> {
        let mut read = BTreeSet::new();
        let mut rows = Rows::new(|map: &str, key: &[u8]| {
            read.insert((map.to_owned(), key.to_vec()));
            Ok(state.get(map, key))
        });
        rows.name(committee, &mut self.facts, &self.senders)?;
        let read = read.iter().map(|(map, key)| (map.as_str(), key.as_slice()));
        Ok(PartiesProof { basis, rows: tree.part(state, read, discloser), senders: self.blocks })
    }
}
