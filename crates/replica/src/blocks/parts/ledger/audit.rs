//! Checks a stored state of a stopped node against its certified block and the views.

use std::sync::Arc;

use quorate_consensus::core::Topic;
use quorate_crypto::keygen::KeyGeneration;
use quorate_ledger::chain::block::Block;
use quorate_ledger::chain::certificate::Certificate;
use quorate_ledger::chain::group::{GenesisDocuments, GroupDescriptor};
use quorate_ledger::chain::header::BlockHeader;
use quorate_ledger::chain::view_chain::Link;
use quorate_ledger::encoding::codec::Canonical as _;
use quorate_ledger::encoding::ids::BlockId;
use quorate_ledger::proofs::checkpoint::{CertifiedCheckpoint, StateError, StateProof};
use quorate_ledger::state::State;
use quorate_ledger::state::checkpoint::Segments;

use super::before::LedgerPrefix;
use crate::blocks::parts::genesis::GENESIS_NOTE;
use crate::blocks::query::link_in;
use crate::executor;

/// Why a stored state is not proved.
#[derive(Debug, thiserror::Error)]
pub enum AuditError {
    /// The state or its proof is wrong.
    #[error(transparent)]
    State(#[from] StateError),
    /// The node lacks a part of the proof.
    #[error("block {0}, which proves the state, cannot be read")]
    Unreadable(BlockId),
    /// The state fits its block, but the proof of that block's view is encrypted.
    #[error("a change of the consensus cannot be checked without the group's cipher key")]
    NoKey,
}

/// Whether a verifier takes a state from this block. It accepts a takeover only for the block that ends the view.
pub(crate) fn proves_state(header: &BlockHeader, certificate: &Certificate) -> bool {
    header.state_root().is_some()
        && (certificate.takeover().is_none() || header.next_view().is_some())
}

/// A note of the journal: topic, key and bytes.
pub(super) type Note = (Topic, Vec<u8>, Arc<[u8]>);

/// Checks the `state` after block `id`, if its file has one. `notes` are those of the journal, and `read` returns the encodings of
/// a block and its certificate. Returns `false` if there is nothing to check it against: the block proves no state,
/// or the node has to fetch the genesis documents again. `has_key` tells whether `group` has the true cipher key.
pub fn audit_state<G: KeyGeneration>(
    group: &GroupDescriptor,
    has_key: bool,
    notes: &[Note],
    id: BlockId,
    state: Option<State>,
    read: impl Fn(BlockId) -> Option<[Arc<[u8]>; 2]>,
) -> Result<bool, AuditError> {
    let certified = |id| {
        let decoded = read(id).and_then(|[block, certificate]| {
            Block::from_bytes(&block).ok().zip(Certificate::from_bytes(&certificate).ok())
        });
        decoded.ok_or(AuditError::Unreadable(id))
    };
    let (mut kept, mut documents) = (LedgerPrefix::default(), None);
    for (_, key, bytes) in notes.iter().filter(|(topic, ..)| *topic == Topic::Group) {
        kept.read(key, bytes);
        if key == GENESIS_NOTE {
            documents = GenesisDocuments::from_bytes(bytes).ok();
        }
    }
    let (Block { header, .. }, certificate) = certified(id)?;
    let Some(documents) = documents.filter(|_| proves_state(&header, &certificate)) else {
        return Ok(false);
    };
    // The root covers the state, so the proof needs no segments.
    let checkpoint = CertifiedCheckpoint { header, certificate, segments: Segments::default() };
    let state = checkpoint.checked(state)?;
    let mut links = Vec::new();
    for entry in executor::views(&state).skip(1) {
        let link = kept.link(entry.number).or_else(|| {
            let (block, certificate) = certified(entry.block).ok()?;
            link_in(&state, &entry, block, certificate).ok()
        });
        links.push(link.ok_or(AuditError::Unreadable(entry.block))?);
    }
    if !has_key && links.iter().any(|link| matches!(link, Link::Change(_))) {
        return Err(AuditError::NoKey);
    }
    StateProof { checkpoint, genesis: documents.link(), links }.verify::<G>(group)?;
    Ok(true)
}
