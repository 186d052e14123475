//! The further steps of a proof about the past, which needs many blocks.

use std::fmt::Display;
use std::sync::Arc;

use quorate_consensus::core::{Core, Journal};
use quorate_ledger::block::Block;
use quorate_ledger::changes::BlockWrites;
use quorate_ledger::codec::Canonical as _;
use quorate_ledger::ids::BlockId;
use quorate_ledger::proofs::proof::{Earlier, Gatherer, Goal, Ungathered};
use quorate_ledger::state::SYSTEM;

use super::super::{BlockLedger, block_bytes, storage};
use super::claim::{Material, check_place, lacking};
use super::{Draft, ProveError};
use crate::api::QueryError;
use crate::limits::{MAX_PROVED_BYTES, MAX_STREAMED_BLOCKS, STREAMED_BYTES};

/// The blocks that a draft needs next.
#[derive(Clone, Debug)]
pub struct Wanted {
    head: BlockId,
    ids: Vec<BlockId>,
}

/// Some of them as they are stored, and why the next one is not among them, if that is an error.
pub struct Read {
    blocks: Vec<(Earlier, Option<Arc<[u8]>>)>,
    failure: Option<ProveError>,
}

impl From<Ungathered> for ProveError {
    fn from(error: Ungathered) -> Self {
        match error {
            Ungathered::NoWrites(block) => Self::NoWrites(block),
            Ungathered::NoWrite(version) => Self::NoWrite(version),
            Ungathered::Converted => Self::Converted,
            Ungathered::ManyKeys => Self::LargePast,
        }
    }
}

impl Draft {
    /// The block after which [`Self::plan`] asks for successors, if it may ask for any.
    #[must_use]
    pub const fn successors_after(&self) -> Option<BlockId> {
        if let Material::Past { replaced_after, .. } = self.material {
            replaced_after
        } else {
            None
        }
    }

    /// The first step of a proof about the past, on any thread; other drafts ignore it. See [`Gatherer::plan`].
    pub fn plan(
        &mut self,
        successor: impl FnMut(&str, &[u8]) -> Option<BlockId>,
    ) -> Result<(), ProveError> {
        let Material::Past { gatherer, .. } = &mut self.material else { return Ok(()) };
        gatherer.plan(successor)?;
        check_size(gatherer)
    }

    /// What [`BlockLedger::read_wanted`] must read next, if anything.
    #[must_use]
    pub fn wanted(&self) -> Option<Wanted> {
        let Material::Past { gatherer, .. } = &self.material else { return None };
        let ids = Vec::from_iter(gatherer.wanted().take(MAX_STREAMED_BLOCKS));
        (!ids.is_empty()).then(|| Wanted { head: gatherer.head(), ids })
    }

    /// Decodes blocks that it has wanted, on any thread. A history ends before a block that the node lacks.
    pub fn take(&mut self, read: Read) -> Result<(), ProveError> {
        let Material::Past { gatherer, .. } = &mut self.material else { return Ok(()) };
        let discloser = self.keys.discloser();
        let taken = read.blocks.into_iter().try_for_each(|(earlier, writes)| {
            let writes = writes.map(|bytes| BlockWrites::from_bytes(&bytes)).transpose();
            let writes = writes.map_err(storage)?.map(|all| all.writes);
            gatherer.take(earlier, writes.as_ref(), &discloser)?;
            check_size(gatherer)
        });
        match taken.err().or(read.failure) {
            Some(ProveError::NoBlock(_) | ProveError::NoWrites(_)) if self.cut() => Ok(()),
            failure => failure.map_or(Ok(()), Err),
        }
    }

    /// Ends a history that has a write. Returns whether the draft wants no further block.
    pub fn cut(&mut self) -> bool {
        let Material::Past { gatherer, .. } = &mut self.material else { return true };
        gatherer.cut();
        matches!(gatherer.goal(), Goal::History { .. }) && gatherer.wanted().next().is_none()
    }
}

fn check_size(gatherer: &Gatherer) -> Result<(), ProveError> {
    if gatherer.bytes() > MAX_PROVED_BYTES { Err(ProveError::LargePast) } else { Ok(()) }
}

impl<C: Core, J: Journal<Error: Display>> BlockLedger<'_, C, J> {
    /// The time of a block, in nanoseconds since the Unix epoch.
    pub fn block_time(&self, id: BlockId) -> Result<i64, QueryError> {
        Ok(self.bare_header(id)?.timestamp)
    }

    pub(super) fn material_of_past(&self, map: String, goal: Goal) -> Result<Material, ProveError> {
        let chain = self.chain()?;
        let (head, state) = (chain.head.id, &chain.state);
        if map.starts_with(SYSTEM) {
            return Err(ProveError::Invalid("nothing proves the past of the group's own maps"));
        }
        let replaced_after = match &goal {
            Goal::History { key, .. } => check_place(&map, key).map(|()| None)?,
            Goal::Values { at, .. } if !(BlockId(1)..=head).contains(at) => {
                return Err(ProveError::NoBlock(*at));
            }
            Goal::Values { at, .. } if !chain.view_of(*at).format.has_history() => {
                return Err(ProveError::OldBlock(*at));
            }
            Goal::Values { key, at, .. } => {
                check_place(&map, key.as_deref().unwrap_or_default())?;
                let written = |key| state.entry(&map, key).map(|entry| entry.version.block);
                let last = key.as_deref().map_or(Some(head), written);
                // The state itself names the block of a key's last write.
                last.is_some_and(|last| last > at.next()).then_some(*at)
            }
        };
        let present = (state.clone(), chain.tree.clone().ok_or(ProveError::NoHeader)?);
        let gatherer = Box::new(Gatherer::new(head, present, map, goal));
        Ok(Material::Past { gatherer, replaced_after })
    }

    /// Reads the first of the blocks that a draft wants: about a megabyte.
    #[must_use]
    pub fn read_wanted(&self, Wanted { head, ids }: &Wanted) -> Read {
        let (mut blocks, mut size) = (Vec::new(), 0);
        let failure = ids.iter().try_for_each(|id| {
            if size < STREAMED_BYTES {
                let block = block_bytes(self.journal, *head, *id).map_err(lacking(*id))?;
                let writes = self.journal.writes(*id).map_err(storage)?;
                size += block.len() + writes.as_ref().map_or(0, |writes| writes.len());
                blocks.push((self.earlier(Block::peek(&block).map_err(storage)?, *head)?, writes));
            }
            Ok(())
        });
        Read { blocks, failure: failure.err() }
    }
}
