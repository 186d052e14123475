//! What the first step of a proof reads: the ledger on the group's thread, or a copy of its head on any other.

use std::fmt::Display;
use std::sync::Arc;

use quorate_consensus::core::{Core, Journal, TileId};
use quorate_ledger::chain::certificate::BareCertificate;
use quorate_ledger::chain::header::BlockHeader;
use quorate_ledger::encoding::ids::{BlockId, TrxId, ViewNumber};
use quorate_ledger::proofs::link::Link;

use super::super::{BlockLedger, certificate};
use super::claim::{Keys, Material};
use super::{Draft, ProveError, Question};
use crate::api::QueryError;
use crate::blocks::history::{Memo, StoredTiles, Tree, WIDTH};
use crate::blocks::parts::ledger::{Chain, KnownLinks};

/// What a proof needs beyond the [`Chain`]. Most of it lies on the disk.
pub(super) trait Records {
    fn has_provable_head(&self) -> Result<bool, QueryError>;
    fn head_certificate(&self) -> Result<BareCertificate, QueryError>;
    fn keys(&self) -> Result<Keys, QueryError>;
    fn link(&self, view: ViewNumber) -> Result<Link, QueryError>;
    fn header(&self, id: BlockId) -> Result<BlockHeader, QueryError>;
    fn writes(&self, id: BlockId) -> Result<Option<Arc<[u8]>>, QueryError>;
    fn item(&self, id: TrxId) -> Result<(BlockHeader, Material), ProveError>;
}

/// A certified, durable ledger, as the prover reads it.
pub(crate) struct Source<'a> {
    pub(crate) chain: &'a Chain,
    pub(crate) history: Option<Tree<'a>>,
    pub(super) records: &'a dyn Records,
}

impl Source<'_> {
    /// The header of a block with an id from 1.
    pub(crate) fn header(&self, id: BlockId) -> Result<BlockHeader, QueryError> {
        self.records.header(id)
    }
}

impl<C: Core, J: Journal<Error: Display>> BlockLedger<'_, C, J> {
    pub(crate) fn source(&self) -> Result<Source<'_>, QueryError> {
        Ok(Source { chain: self.chain()?, history: self.history()?, records: self })
    }

    /// A copy of the head for another thread; `None` if no proof can rest on the head. The next blocks then copy the
    /// rows and nodes that they change.
    #[must_use]
    pub fn copy_head(&self) -> Option<HeadCopy> {
        let (chain, ledger) = (self.chain().ok()?, &self.replica.local().ledger);
        if !self.has_provable_head().ok()? {
            return None;
        }
        // The last full tile has just left the edge, and recent anchors lie in it. Reading it puts it into the memo.
        self.history().ok()??.leaf(BlockId(chain.head.id.next().0.saturating_sub(WIDTH as u64)));
        // A tree that is lent to the next block is made again here, once for the chain and its copy.
        chain.proving_tree()?;
        Some(HeadCopy {
            chain: chain.clone(),
            certificate: self.head_certificate().ok()?,
            keys: Records::keys(self).ok()?,
            links: ledger.known_links(),
            memo: Arc::clone(&ledger.memo),
        })
    }
}

impl<C: Core, J: Journal<Error: Display>> Records for BlockLedger<'_, C, J> {
    fn has_provable_head(&self) -> Result<bool, QueryError> {
        Ok(self.unprovable_head()?.is_none())
    }

    fn head_certificate(&self) -> Result<BareCertificate, QueryError> {
        Ok(certificate(self.journal, self.chain()?.head.id)?.bare())
    }

    fn keys(&self) -> Result<Keys, QueryError> {
        Ok(Keys::of(&self.replica.local().config, self.key_ring()?.clone()))
    }

    fn link(&self, view: ViewNumber) -> Result<Link, QueryError> {
        self.summary_link(view)
    }

    fn header(&self, id: BlockId) -> Result<BlockHeader, QueryError> {
        self.bare_header(id)
    }

    fn writes(&self, id: BlockId) -> Result<Option<Arc<[u8]>>, QueryError> {
        self.writes_of(id)
    }

    fn item(&self, id: TrxId) -> Result<(BlockHeader, Material), ProveError> {
        self.material_of_trx(id)
    }
}

/// A certified, durable head with its state, and with the tiles and links that earlier proofs have read.
pub struct HeadCopy {
    chain: Chain,
    certificate: BareCertificate,
    keys: Keys,
    links: KnownLinks,
    memo: Arc<Memo>,
}

/// What a copy answers in place of reading the journal. The prover would take `NotFound` for a pruned block, and go on.
const NOT_COPIED: QueryError = QueryError::NotReady;

impl HeadCopy {
    /// What [`BlockLedger::draft_proof`] has answered at this head. `None` if the proof needs the journal or fails: the
    /// ledger itself then has the answer or the reason.
    #[must_use]
    pub fn draft_proof(&self, question: &Question) -> Option<Draft> {
        let history = self.chain.history(self, &self.memo);
        Source { chain: &self.chain, history, records: self }.draft(question).ok()
    }
}

impl StoredTiles for HeadCopy {
    fn stored_tile(&self, _: TileId) -> Option<Arc<[u8]>> {
        None
    }
}

impl Records for HeadCopy {
    fn has_provable_head(&self) -> Result<bool, QueryError> {
        Ok(true)
    }

    fn head_certificate(&self) -> Result<BareCertificate, QueryError> {
        Ok(self.certificate.clone())
    }

    fn keys(&self) -> Result<Keys, QueryError> {
        Ok(self.keys.clone())
    }

    fn link(&self, view: ViewNumber) -> Result<Link, QueryError> {
        self.links.get(&view).cloned().ok_or(NOT_COPIED)
    }

    fn header(&self, id: BlockId) -> Result<BlockHeader, QueryError> {
        self.chain.header.as_ref().filter(|head| head.id == id).cloned().ok_or(NOT_COPIED)
    }

    fn writes(&self, _: BlockId) -> Result<Option<Arc<[u8]>>, QueryError> {
        Err(NOT_COPIED)
    }

    fn item(&self, _: TrxId) -> Result<(BlockHeader, Material), ProveError> {
        Err(NOT_COPIED.into())
    }
}
